/*
 * pg/patch/decoding.c - see decoding.h.
 */
#include "postgres.h"

#include "replication/snapbuild.h"
#include "replication/walsender_private.h"
#include "tcop/tcopprot.h"
#include "utils/memutils.h"

#include "pg/patch/decoding.h"
#include "pg/patch/patches.h"
#include "pg/util/compat.h"

Node *
mgrepl_decoding_command(void)
{
	Node	   *command = NULL;

	if (debug_query_string != NULL)
		MgParseReplicationCommand(debug_query_string, command);
	return command;
}

/* The struct is the first allocation in its memory context, so a similar one tells its offset. */
static LogicalDecodingContext *
first_allocation(MemoryContext context)
{
	MemoryContext probe = AllocSetContextCreate(context, "mgrepl probe", ALLOCSET_DEFAULT_SIZES);
	char	   *first = MemoryContextAlloc(probe, sizeof(LogicalDecodingContext));
	uintptr_t	offset = (uintptr_t) first - (uintptr_t) probe;

	MemoryContextDelete(probe);
	if (offset > ALLOCSET_DEFAULT_INITSIZE - sizeof(LogicalDecodingContext))
		return NULL;
	return (LogicalDecodingContext *) ((char *) context + offset);
}

/* A second context would start the plugin twice, which pgoutput does not allow. */
LogicalDecodingContext *
mgrepl_decoding_take_context(void)
{
	MemoryContext context = CurrentMemoryContext->firstchild;
	LogicalDecodingContext *ctx;
	MemoryContext caller;

	while (context != NULL && strcmp(context->name, "Logical decoding context") != 0)
		context = context->nextchild;
	ctx = context != NULL && !mgrepl_patch_is_disabled(MG_PATCH_DECODING) ?
		first_allocation(context) : NULL;
	if (ctx == NULL || ctx->context != context || ctx->slot != MyReplicationSlot)
		elog(ERROR, "mgrepl: could not find the walsender's decoding context");
	caller = MemoryContextSwitchTo(context);
	FreeSnapshotBuilder(ctx->snapshot_builder);
	ctx->snapshot_builder = MgAllocateSnapshotBuilder(ctx->reorder,
													  ctx->slot->data.confirmed_flush);
	MemoryContextSwitchTo(caller);
	return ctx;
}
