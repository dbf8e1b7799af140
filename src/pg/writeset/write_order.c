/*
 * pg/writeset/write_order.c - see write_order.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "utils/memutils.h"

#include "pg/writeset/write_counts.h"
#include "pg/writeset/write_order.h"

/* Consecutive ordinals for rows that wait for the capture trigger */
typedef struct Range
{
	struct Range *next;
	uint32		first;
	uint32		count;
} Range;

typedef struct Statement
{
	int			nest_level;
	int64		balance;		/* mgrepl_write_counts_balance() when it began */
	int64		reserved;		/* ordinals in its ranges */
	Range	   *head;
	Range	   *tail;
} Statement;

static struct
{
	List	   *statements;		/* one for each depth; in TopTransactionContext */
	uint32		assigned;		/* the highest ordinal that was reserved or returned */
	uint32		returned;		/* the last ordinal that was returned */
	bool		differs;
}			order;

static Statement *
statement_at(int depth)
{
	if (depth == 0 || depth > list_length(order.statements))
		return NULL;
	return list_nth(order.statements, depth - 1);
}

/* Reserves ordinals for the rows that the innermost statement has written since the last call. */
static void
reserve(int depth)
{
	Statement  *statement = statement_at(depth);
	int64		count;
	Range	   *range;

	if (statement == NULL)
		return;
	count = mgrepl_write_counts_balance(statement->nest_level) - statement->balance -
		statement->reserved;
	if (count <= 0)
		return;
	range = MemoryContextAlloc(TopTransactionContext, sizeof(Range));
	*range = (Range) {.first = order.assigned + 1,.count = (uint32) count};
	if (statement->head == NULL)
		statement->head = range;
	else
		statement->tail->next = range;
	statement->tail = range;
	statement->reserved += count;
	order.assigned += range->count;
}

void
mgrepl_write_order_begin_statement(int depth)
{
	int			nest_level = GetCurrentTransactionNestLevel();
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);
	Statement  *statement;

	while (list_length(order.statements) <= depth)
		order.statements = lappend(order.statements, palloc0(sizeof(Statement)));
	MemoryContextSwitchTo(caller);
	reserve(depth);
	statement = list_nth(order.statements, depth);
	*statement = (Statement) {
		.nest_level = nest_level,.balance = mgrepl_write_counts_balance(nest_level)
	};
}

/*
 * Writes that have fired no trigger must not count as rows of the outer statements.  INSERT ... ON
 * CONFLICT makes two of them when it loses a race.
 */
void
mgrepl_write_order_end_statement(int depth)
{
	const Statement *ended = statement_at(depth + 1);
	int64		unseen;

	if (depth == 0 || ended == NULL)
		return;
	unseen = mgrepl_write_counts_balance(ended->nest_level) - ended->balance;
	for (int i = 0; i < depth; i++)
		((Statement *) list_nth(order.statements, i))->balance += unseen;
}

static uint32
hand_out(uint32 ordinal)
{
	order.differs |= ordinal < order.returned;
	order.returned = ordinal;
	return ordinal;
}

uint32
mgrepl_write_order_of_row(int depth)
{
	Statement  *statement = statement_at(depth);
	Range	   *range = statement != NULL ? statement->head : NULL;
	uint32		ordinal;

	if (range == NULL)
		return hand_out(++order.assigned);
	ordinal = range->first++;
	statement->reserved--;
	if (--range->count == 0)
	{
		statement->head = range->next;
		pfree(range);
	}
	return hand_out(ordinal);
}

uint32
mgrepl_write_order_of_message(int depth)
{
	reserve(depth);
	return hand_out(++order.assigned);
}

bool
mgrepl_write_order_differs(void)
{
	return order.differs;
}

void
mgrepl_write_order_reset(void)
{
	memset(&order, 0, sizeof(order));
}
