/*
 * pg/nontable/sequence_floor.c - see sequence_floor.h.
 *
 * Event body (MESSAGE): u8 MG_MESSAGE_FLOOR, text schema, text name, u64 value, u64 token.
 *
 * An applier waits for its turn, because the block or the name may come from an earlier writeset
 * that is not committed yet.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "pg/nontable/sequence.h"
#include "pg/nontable/sequence_floor.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/value.h"

typedef struct Floor
{
	struct Floor *next;
	Oid			relid;			/* in a backend */
	char		schema[NAMEDATALEN];	/* in an applier */
	char		name[NAMEDATALEN];
	int64		value;
	uint64		token;
} Floor;

/* In TopTransactionContext */
static Floor *floors = NULL;

static Floor *
add_floor(void)
{
	Floor	   *floor = MemoryContextAllocZero(TopTransactionContext, sizeof(Floor));

	floor->next = floors;
	floors = floor;
	return floor;
}

void
mgrepl_floor_note(Oid relid, int64 value, uint64 token)
{
	Floor	   *floor = floors;

	while (floor != NULL && floor->relid != relid)
		floor = floor->next;
	if (floor == NULL)
		floor = add_floor();
	floor->relid = relid;
	floor->value = value;
	floor->token = token;
}

void
mgrepl_floor_capture(void)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */

	for (const Floor *floor = floors; floor != NULL; floor = floor->next)
	{
		const char *name = get_rel_name(floor->relid);

		if (name == NULL)
			continue;			/* the transaction has dropped it */
		mg_buf_reset(&body);
		mg_buf_put_u8(&body, MG_MESSAGE_FLOOR);
		mg_buf_put_text(&body, get_namespace_name(get_rel_namespace(floor->relid)));
		mg_buf_put_text(&body, name);
		mg_buf_put_u64(&body, (uint64) floor->value);
		mg_buf_put_u64(&body, floor->token);
		mgrepl_capture_message(&body);
	}
}

void
mgrepl_floor_apply(mg_reader *message)
{
	Floor	   *floor = add_floor();

	mg_read_text(message, floor->schema, sizeof(floor->schema));
	mg_read_text(message, floor->name, sizeof(floor->name));
	floor->value = (int64) mg_read_u64(message);
	floor->token = mg_read_u64(message);
	if (message->bad)
		mgrepl_value_damaged("a sequence value");
}

void
mgrepl_floor_at_turn(void)
{
	if (floors != NULL)
		AcceptInvalidationMessages();
	for (const Floor *floor = floors; floor != NULL; floor = floor->next)
	{
		Oid			relid = get_relname_relid(floor->name, get_namespace_oid(floor->schema, true));

		if (OidIsValid(relid))
			mgrepl_sequence_raise_floor(relid, floor->value, floor->token);
	}
}

void
mgrepl_floor_reset(void)
{
	floors = NULL;
}
