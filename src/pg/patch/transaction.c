/*
 * pg/patch/transaction.c - see transaction.h.
 */
#include "postgres.h"

#include <link.h>

#include "access/xact.h"
#include "miscadmin.h"
#include "utils/memutils.h"
#include "utils/resowner.h"

#include "pg/patch/patches.h"
#include "pg/patch/portal.h"
#include "pg/patch/transaction.h"

/* Values of TransState and TBlockState, and the start of TransactionStateData, in xact.c */
#define TRANS_INPROGRESS	2
#define TBLOCK_INPROGRESS	3
#define TBLOCK_END			6

typedef struct TopState
{
	FullTransactionId xid;
	SubTransactionId subtransaction;
	char	   *name;
	int			savepoint_level;
	int			state;
	int			block_state;
	int			nesting_level;
	int			guc_nesting_level;
	MemoryContext context;
	ResourceOwner owner;
} TopState;

static TopState *top_state = NULL;

void
mgrepl_transaction_roll_back_at_commit(void)
{
	if (!mgrepl_patch_is_disabled(MG_PATCH_COMMIT_RESTART))
		mgrepl_portal_roll_back();
}

void
mgrepl_transaction_replace_block(void)
{
	MemoryContext caller = CurrentMemoryContext;
	SavedTransactionCharacteristics kept;	/* for AND CHAIN */

	if (mgrepl_patch_is_disabled(MG_PATCH_IDLE_ROLLBACK))
		return;
	HOLD_INTERRUPTS();
	SaveTransactionCharacteristics(&kept);
	AbortOutOfAnyTransaction();
	StartTransactionCommand();
	BeginTransactionBlock();
	CommitTransactionCommand();
	RestoreTransactionCharacteristics(&kept);
	MemoryContextSwitchTo(caller);
	RESUME_INTERRUPTS();
}

/* The search also reads the gaps between variables. */
__attribute__((no_sanitize_address))
static bool
is_ending_block(const TopState *s)
{
	return s->owner == TopTransactionResourceOwner && s->context == TopTransactionContext &&
		FullTransactionIdEquals(s->xid, GetTopFullTransactionIdIfAny()) &&
		s->subtransaction == TopSubTransactionId && s->name == NULL &&
		s->state == TRANS_INPROGRESS && s->block_state == TBLOCK_END &&
		s->nesting_level == 1 && s->guc_nesting_level == 1;
}

static TopState *
search_segment(char *start, size_t len)
{
	TopState   *found = NULL;

	for (size_t at = MAXALIGN(start) - (uintptr_t) start; at + sizeof(TopState) <= len;
		 at += MAXIMUM_ALIGNOF)
	{
		if (!is_ending_block((TopState *) (start + at)))
			continue;
		if (found != NULL)
			return NULL;
		found = (TopState *) (start + at);
	}
	return found;
}

/* Callback for dl_iterate_phdr().  "neighbor" is the address of a public variable of xact.c. */
static int
find_top_state(struct dl_phdr_info *info, size_t size, void *neighbor)
{
	for (int i = 0; i < info->dlpi_phnum; i++)
	{
		const ElfW(Phdr) *segment = &info->dlpi_phdr[i];
		uintptr_t	offset = (uintptr_t) neighbor - (info->dlpi_addr + segment->p_vaddr);

		if (segment->p_type == PT_LOAD && offset < segment->p_memsz)
		{
			top_state = search_segment((char *) neighbor - offset, segment->p_memsz);
			return 1;
		}
	}
	return 0;
}

bool
mgrepl_transaction_can_prepare(void)
{
	(void) GetTopTransactionId();
	if (top_state == NULL)
		(void) dl_iterate_phdr(find_top_state, &MyXactFlags);
	return top_state != NULL && is_ending_block(top_state);
}

void
mgrepl_transaction_prepare_at_commit(const char *name)
{
	top_state->block_state = TBLOCK_INPROGRESS;
	if (!PrepareTransactionBlock(name))
		elog(ERROR, "mgrepl: could not reopen the transaction block");
	CommitTransactionCommand();
}
