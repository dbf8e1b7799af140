/*
 * pg/patch/heap_callbacks.c - replaces callbacks of the heap access method.
 */
#include "postgres.h"

#include "pg/patch/builtins.h"
#include "pg/patch/heap_callbacks.h"
#include "pg/patch/patches.h"

TableAmRoutine mgrepl_heap;

void
mgrepl_heap_callbacks_replace(const TableAmRoutine *replacement)
{
	mgrepl_heap = *GetHeapamTableAmRoutine();
	if (!mgrepl_patch_is_disabled(MG_PATCH_HEAP_CALLBACKS))
		mgrepl_builtins_overwrite(GetHeapamTableAmRoutine(), replacement, sizeof(*replacement));
}
