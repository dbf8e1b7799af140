/*
 * pg/patch/heap_callbacks.c - replaces callbacks of the heap access method.
 */
#include "postgres.h"

#include "pg/patch/builtins.h"
#include "pg/patch/heap_callbacks.h"

void
mgrepl_heap_callbacks_replace(const TableAmRoutine *replacement)
{
	mgrepl_builtins_overwrite(GetHeapamTableAmRoutine(), replacement, sizeof(*replacement));
}
