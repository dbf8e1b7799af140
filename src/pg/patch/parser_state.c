/*
 * pg/patch/parser_state.c - see parser_state.h.
 */
#include "postgres.h"

#include "pg/patch/parser_state.h"
#include "pg/patch/patches.h"

typedef void (*ContextCallback) (void *arg);

/* The callback has no name outside the parser. */
static ContextCallback
position_callback(void)
{
	static ContextCallback callback = NULL;

	if (callback == NULL)
	{
		ParseCallbackState position;

		setup_parser_errposition_callback(&position, NULL, -1);
		callback = position.errcallback.callback;
		cancel_parser_errposition_callback(&position);
	}
	return callback;
}

bool
mgrepl_parser_reads_constant(const ParseState **parser)
{
	const ErrorContextCallback *innermost = error_context_stack;

	if (innermost == NULL || innermost->callback != position_callback() ||
		mgrepl_patch_is_disabled(MG_PATCH_PARSER_STATE))
		return false;
	*parser = ((const ParseCallbackState *) innermost->arg)->pstate;
	return true;
}
