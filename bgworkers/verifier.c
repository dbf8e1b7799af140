/*
 * bgworkers/verifier.c - background verification: decides when to start a pass, and coordinates
 * it.  See docs/decisions/0029-verification-compares-pieces.md.
 *
 * All messages are writesets without keys, so every verifier reads them in the same order.  Any
 * node can coordinate a pass.  A BEGIN ends the pass before it, so only one is ever running.
 *
 *	 BEGIN
 *	 in each replicated database, one round for its privileges and for each piece of each table:
 *		 PIECE	 names the piece; each verifier arms (pg/commit/verify_shared.h) ...
 *		 READY	 ... and says so
 *		 TAKE	 each node takes a snapshot in the turn of this message, and hashes the piece
 *		 HASHES	 from each node that was ready
 *	 TABLE		 after each table, and as soon as a difference is confirmed
 *	 END		 can name one member, which then leaves as INCONSISTENT
 *
 * A difference counts if a second round shows it on the same member.  A member leaves only at the
 * end of a pass, because the donor of its rebuild might be wrong in a later table: two wrong copies
 * would then outvote the last correct one.  See choose_leaver() for the conditions.
 *
 * Damage needs no comparison: a member reports its own.  At BEGIN, each member also starts to check
 * its files (pg/admin/verify_files.h).  A damaged member leaves in its turn (core/turn.h).
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "commands/dbcommands.h"
#include "common/pg_prng.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "bgworkers/verifier.h"
#include "bgworkers/verify_evidence.h"
#include "bgworkers/verify_member.h"
#include "bgworkers/verify_visit.h"
#include "bgworkers/worker.h"
#include "pg/admin/verify_report.h"
#include "pg/node/damage.h"
#include "pg/node/database_map.h"
#include "pg/node/order.h"
#include "pg/storage/tablespaces.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/session.h"
#include "pg/util/waits.h"

#define MS					INT64CONST(1000)
#define SECOND				(1000 * MS)

#define PIECE_TARGET_US		(25 * MS)	/* the size of pieces adapts to this duration */
#define SMALL_TARGET_US		(250 * MS)	/* ... or to this one, up to SMALL_ROWS */
#define SMALL_ROWS			250
#define PIECE_ROWS_FIRST	1000
#define PIECE_ROWS_MAX		1000000
#define ROUND_COST_US		(5 * MS)	/* charged for the messages of a round ... */
#define TIMEOUT_COST_US		(500 * MS)	/* ... and for holding snapshots while a member is late */
#define VISIT_COST_US		(25 * MS)	/* charged for starting a process in another database */
#define HASHES_WAIT_US		((MG_VERIFY_WHOLE_MS + MG_VERIFY_READY_MS) * MS)
#define ROUNDS_MAX			6	/* for one piece */
#define RETRY_US			(20 * MS)
#define CHECK_POLL_MAX_US	(2 * SECOND)	/* between rounds that wait for file checks */

#define RANK_DELAY_US		(5 * SECOND)	/* between the members' attempts to begin a pass */
#define IDLE_FACTOR			24	/* lengthens the interval if nothing has been committed */
#define REQUESTED_SILENCE_US	(MG_VERIFY_SILENCE_MS * MS)
#define BACKGROUND_SILENCE_US	(1800 * SECOND) /* a background pass pauses for long */

#define NODES_MAX			32	/* distinct members during a pass; the bits of a NodeSet */

typedef uint32 NodeSet;

typedef struct Participant
{
	uint32		id;
	char		name[MG_NAME_BYTES_MAX];
	bool		silent;			/* did not answer the last round, and is not waited for */
	MgVerifyPiece evidence;		/* the last piece in which its rows differed */
} Participant;

typedef struct Comparison
{
	MgVerifyResult result;
	NodeSet		nodes;			/* those outside the majority */
	NodeSet		written;		/* those that have written to the table locally */
	bool		is_final;		/* false: the table has more pieces */
	bool		other_columns;
	uint64		seqno;
	uint64		rows;
	uint64		capacity;		/* an upper limit for the rows of the table */
	uint64		shape;
	MgVerifyKey last;
} Comparison;

static const Comparison not_compared = {.result = MG_VERIFY_NOT_COMPARED,.is_final = true};

/* The pass that this node coordinates. */
static struct
{
	uint64		id;
	bool		requested;
	bool		failed;
	MgVerifyView view;			/* at the start */
	int			n_nodes;
	Participant nodes[NODES_MAX];
	int64		cost_us;		/* of the last round */
	uint32		fewest;			/* members in a comparison */
	NodeSet		diverged;		/* confirmed: rows differ */
	NodeSet		unfit;			/* must not become the majority by being copied */
	NodeSet		damaged;		/* have reported damage, in any file */
	NodeSet		unreadable;		/* are named as damaged for a table */
	uint32		tables;
	uint64		rows;
}			pass;

static MgVerifyState *const state = &mgrepl_verify_state;

static bool
is_requested(void)
{
	return pg_atomic_read_u64(&mgrepl_verify_shared->requested) >
		pg_atomic_read_u64(&mgrepl_verify_shared->served);
}

static bool
pass_continues(void)
{
	return !pass.failed && state->pass == pass.id && mgrepl_node_takes_work() &&
		(pass.requested || (mgrepl_verify_interval_s > 0 && !is_requested()));
}

/* Sends a message and handles it, as all other nodes do. */
static uint64
broadcast(mg_buf *message)
{
	uint64		seqno = mgrepl_verify_send(message);

	pass.failed |= seqno == 0;
	mgrepl_verify_serve(0);
	return seqno;
}

static int
node_index(uint32 id)
{
	MgVerifyView view;

	for (int i = 0; i < pass.n_nodes; i++)
		if (pass.nodes[i].id == id)
			return i;
	if (pass.n_nodes == NODES_MAX)
	{
		pass.failed = true;
		return 0;
	}
	pass.nodes[pass.n_nodes].id = id;
	mgrepl_verify_view(&view);
	for (int i = 0; i < view.n; i++)
		if (view.members[i].id == id)
			strlcpy(pass.nodes[pass.n_nodes].name, view.members[i].name, MG_NAME_BYTES_MAX);
	return pass.n_nodes++;
}

static NodeSet
node_bit(uint32 id)
{
	return (NodeSet) 1 << node_index(id);
}

/* ---- a round ---- */

static bool
all_are_ready(void)
{
	MgVerifyView view;

	mgrepl_verify_view(&view);
	for (const MgMemberInfo *m = view.members; m < view.members + view.n; m++)
		if (!pass.nodes[node_index(m->id)].silent && m->synced &&
			mgrepl_verify_answer_of(m->id) == NULL)
			return false;
	return true;
}

static bool
all_have_hashed(void)
{
	for (int i = 0; i < state->n_answers; i++)
		if (!state->answers[i].has_hashes)
			return false;
	return true;
}

static bool
never(void)
{
	return false;
}

static void
wait_for(bool (*condition) (void), int64 timeout_us)
{
	int64		until = mgrepl_now_us() + timeout_us;

	while (pass_continues() && !condition() && mgrepl_now_us() < until)
		mgrepl_verify_serve(until);
}

static NodeSet
nodes_with_flag(uint8 flag)
{
	NodeSet		nodes = 0;

	for (int i = 0; i < state->n_answers; i++)
		if ((state->answers[i].hashes.flags & flag) != 0)
			nodes |= node_bit(state->answers[i].member);
	return nodes;
}

/* Returns the time that the slowest member took. */
static int64
run_round(const MgVerifyPiece *piece)
{
	mg_buf	   *message;
	int64		slowest = 0;

	/* This pause keeps the share of working time at mgrepl.verify_rate. */
	if (!pass.requested)
		wait_for(never, pass.cost_us * (100 - mgrepl_verify_rate) / mgrepl_verify_rate);
	if (!pass_continues())
		return 0;
	while (state->n_late > 0)
		pass.nodes[node_index(state->late[--state->n_late])].silent = false;
	message = mgrepl_verify_message(MG_VERIFY_PIECE);
	mgrepl_verify_put_piece(message, piece);
	if (broadcast(message) != state->round)
		pass.failed = true;
	wait_for(all_are_ready, MG_VERIFY_READY_MS * MS);
	if (!pass_continues())
		return 0;
	pass.cost_us = all_are_ready() ? ROUND_COST_US : TIMEOUT_COST_US;
	(void) broadcast(mgrepl_verify_message(MG_VERIFY_TAKE));

	/* A member that does not answer must not delay every round. */
	for (int i = 0; i < pass.n_nodes; i++)
		pass.nodes[i].silent = mgrepl_verify_answer_of(pass.nodes[i].id) == NULL;
	wait_for(all_have_hashed, HASHES_WAIT_US);
	for (int i = 0; i < state->n_answers; i++)
		slowest = Max(slowest, (int64) Min(state->answers[i].hashes.elapsed_us, HASHES_WAIT_US));
	pass.cost_us += slowest;
	pass.damaged |= nodes_with_flag(MG_VERIFY_HAS_DAMAGE);
	pass.unfit |= pass.damaged;
	return slowest;
}

static bool
any_has_flag(uint8 flag)
{
	return nodes_with_flag(flag) != 0;
}

/* The members whose hash is not that of a strict majority. */
static NodeSet
minority(MgVerifyHash which)
{
	NodeSet		nodes = 0;

	for (int i = 0; i < state->n_answers; i++)
		if (2 * mgrepl_verify_agreeing(&state->answers[i], which) <= state->n_answers)
			nodes |= node_bit(state->answers[i].member);
	return nodes;
}

/* Judges a round in which all members have hashed the piece. */
static Comparison
judge_round(void)
{
	Comparison	c = {.seqno = state->taken_at,.result = MG_VERIFY_DEFINITION_DIFFERS};
	const MgVerifyAnswer *model = &state->answers[0];

	for (int i = 1; i < state->n_answers; i++)
		if (mgrepl_verify_agreeing(&state->answers[i], MG_HASH_EXACT) >
			mgrepl_verify_agreeing(model, MG_HASH_EXACT))
			model = &state->answers[i];
	c.written = nodes_with_flag(MG_VERIFY_WRITTEN);
	c.rows = model->hashes.rows;
	c.capacity = (uint64) model->hashes.pages * MaxHeapTuplesPerPage;
	c.shape = model->hashes.hashes[MG_HASH_SHAPE];
	c.last = model->hashes.last;
	c.nodes = minority(MG_HASH_SHAPE);
	c.other_columns = c.nodes != 0;
	c.is_final = c.other_columns || c.last.len == 0;
	if (c.other_columns)
		return c;

	c.nodes = minority(MG_HASH_EXACT);
	if (c.nodes != 0 && !any_has_flag(MG_VERIFY_ADVISORY) && minority(MG_HASH_PLATFORM) == 0)
		c.result = MG_VERIFY_ROWS_DIFFER;
	else if (c.nodes != 0 || minority(MG_HASH_LOOSE) != 0)
	{
		c.result = MG_VERIFY_ROWS_MAY_DIFFER;
		c.nodes |= minority(MG_HASH_LOOSE);
	}
	else
	{
		c.nodes = minority(MG_HASH_DEFINITION);
		c.result = c.nodes != 0 ? MG_VERIFY_DEFINITION_DIFFERS : MG_VERIFY_EQUAL;
	}
	return c;
}

/* ---- pieces and tables ---- */

static Comparison
damaged_on(NodeSet nodes)
{
	return (Comparison) {
		.result = MG_VERIFY_DAMAGED,.nodes = nodes,.seqno = state->taken_at,.is_final = true
	};
}

/* Runs rounds until the piece is equal or a difference is confirmed.  Sets *elapsed_us. */
static Comparison
compare_piece(MgVerifyPiece *piece, const Comparison *known, int64 *elapsed_us)
{
	Comparison	before = *known;

	for (int round = 0; round < ROUNDS_MAX; round++)
	{
		Comparison	c;

		*elapsed_us = run_round(piece);
		if (pass_continues() && any_has_flag(MG_VERIFY_UNREADABLE))
			return damaged_on(nodes_with_flag(MG_VERIFY_UNREADABLE));
		if (!pass_continues() || mgrepl_verify_any_has_status(MG_VERIFY_SKIPPED))
			break;
		pass.fewest = Min(pass.fewest, (uint32) state->n_answers);
		if (state->n_answers < 2)
			break;
		if (mgrepl_verify_any_has_status(MG_VERIFY_SLOW))
			piece->rows = Max(piece->rows / 16, 1);
		if (mgrepl_verify_any_has_status(MG_VERIFY_SLOW) ||
			mgrepl_verify_any_has_status(MG_VERIFY_BUSY))
		{
			wait_for(never, RETRY_US << round);
			continue;
		}
		c = judge_round();

		/* Only a local change, such as a repair, explains this. */
		if (before.result >= MG_VERIFY_ROWS_MAY_DIFFER && c.result == MG_VERIFY_EQUAL)
			ereport(LOG,
					(errmsg("mgrepl: verification of %s: a difference at seqno %llu "
							"was not confirmed", mgrepl_verify_describe(&piece->name),
							(unsigned long long) before.seqno)));
		if (c.result == MG_VERIFY_EQUAL || (c.result == before.result && c.nodes == before.nodes))
			return c;
		before = c;
	}
	return not_compared;
}

static void
announce(const MgVerifyName *name, const Comparison *worst)
{
	MgVerifyView view;
	mg_buf	   *message = mgrepl_verify_message(MG_VERIFY_TABLE);
	char		names[MG_VERIFY_NODES_BYTES] = "";

	for (int i = 0; i < pass.n_nodes; i++)
		if ((worst->nodes >> i & 1) != 0 &&
			strlen(names) + strlen(pass.nodes[i].name) + 2 < sizeof(names))
		{
			strlcat(names, names[0] != '\0' ? ", " : "", sizeof(names));
			strlcat(names, pass.nodes[i].name, sizeof(names));
		}
	mgrepl_verify_view(&view);
	mg_buf_put_text(message, name->schema);
	mg_buf_put_text(message, name->table);
	mg_buf_put_u8(message, worst->result);
	mg_buf_put_u8(message, view.id == pass.view.id && pass.fewest == (uint32) view.n);
	mg_buf_put_u64(message, worst->seqno);
	mg_buf_put_text(message, names);
	mgrepl_verify_put_database(message, name);
	(void) broadcast(message);
}

static void
note_evidence(const MgVerifyPiece *piece, const Comparison *c)
{
	NodeSet		nodes = c->nodes;

	if (c->result == MG_VERIFY_DAMAGED)
		pass.unreadable |= c->nodes;
	if (c->other_columns || c->result == MG_VERIFY_ROWS_DIFFER)
		pass.unfit |= c->nodes;
	if (c->result != MG_VERIFY_ROWS_DIFFER)
		return;

	/* Local writes may be the cause, and a state transfer copies them with their record. */
	pass.unfit |= c->written;

	/* Privileges do not replace earlier evidence, because they do not always make a node leave. */
	if (mgrepl_verify_is_privileges(&piece->name))
		nodes &= ~pass.diverged;
	pass.diverged |= nodes;
	for (int i = 0; i < pass.n_nodes; i++)
		if ((nodes >> i & 1) != 0)
			pass.nodes[i].evidence = *piece;
}

static bool
is_dropped(const MgVerifyName *name)
{
	return name->database != 0 && !OidIsValid(mgrepl_database_oid_of(name->database));
}

/* On a busy node, even one row can take longer than the target, and smaller pieces do not help. */
static uint32
next_piece_rows(int64 rows, int64 elapsed_us)
{
	int64		usual = rows * PIECE_TARGET_US / Max(elapsed_us, PIECE_TARGET_US / 4);
	int64		small = rows * SMALL_TARGET_US / Max(elapsed_us, SMALL_TARGET_US / 4);

	rows = Max(usual, Min(small, SMALL_ROWS));
	return (uint32) Max(1, Min(rows, PIECE_ROWS_MAX));
}

static void
verify_table(const MgVerifyName *name)
{
	MgVerifyPiece piece = {.name = *name,.rows = PIECE_ROWS_FIRST};
	Comparison	worst = {.result = MG_VERIFY_EQUAL};
	Comparison	c = {.result = MG_VERIFY_EQUAL};
	uint64		rows_max = PG_UINT64_MAX;

	while (!c.is_final)
	{
		int64		elapsed_us = 0;
		bool		is_worse;

		/* A definition that differs need not be confirmed for each piece. */
		if (c.result != MG_VERIFY_DEFINITION_DIFFERS)
			c.result = MG_VERIFY_EQUAL;

		/* A table can grow faster than it is read. */
		c = pass.rows > rows_max ? not_compared : compare_piece(&piece, &c, &elapsed_us);
		if (!pass_continues() || is_dropped(name))
			return;

		/*
		 * Privileges are not compared between major versions, which answer with different shapes.
		 * Releases before 1.7 answer as for a missing table.
		 */
		if (c.other_columns && mgrepl_verify_is_privileges(name))
			return;
		if (piece.after.len == 0)
			rows_max = pass.rows + c.capacity;
		note_evidence(&piece, &c);
		pass.rows += c.rows;
		is_worse = c.result > worst.result;
		if (is_worse)
			worst = c;
		else if (c.result == worst.result)
			worst.nodes |= c.nodes;
		if (c.is_final || (is_worse && c.result == MG_VERIFY_ROWS_DIFFER))
			announce(name, &worst);

		piece.rows = next_piece_rows(piece.rows, elapsed_us);
		piece.after = c.last;
		piece.shape = c.shape;
	}
	pass.tables += name->table[0] != '\0' && !mgrepl_verify_is_privileges(name) &&
		c.result != MG_VERIFY_NOT_COMPARED && c.result != MG_VERIFY_DAMAGED && !c.other_columns;
}

/* ---- a pass ---- */

/* Have the same members, with more than half of the number and of the weight, always agreed? */
static bool
majority_is_sound(void)
{
	MgVerifyView view;
	int			count = 0;
	int64		weight = 0;

	mgrepl_verify_view(&view);
	for (const MgMemberInfo *m = view.members; m < view.members + view.n; m++)
	{
		int			sign = (pass.unfit & node_bit(m->id)) == 0 ? 1 : -1;

		count += sign;
		weight += sign * (int64) m->weight;
	}
	return count > 0 && weight > 0 && view.id == pass.view.id && pass.fewest == (uint32) view.n;
}

/*
 * Returns the member that is to leave, or 0.  All data members must have taken part in the whole
 * pass.  The difference must still be there, since an operator may have repaired it, and no member
 * may object.  The member itself and its provider check once more.
 */
static uint32
choose_leaver(void)
{
	for (int i = 0; i < pass.n_nodes && majority_is_sound(); i++)
	{
		Participant *node = &pass.nodes[i];
		Comparison	c = {.result = MG_VERIFY_EQUAL};
		const MgVerifyAnswer *answer;
		int64		elapsed_us;

		if ((pass.diverged >> i & 1) == 0)
			continue;
		c = compare_piece(&node->evidence, &c, &elapsed_us);
		note_evidence(&state->piece, &c);
		answer = mgrepl_verify_answer_of(node->id);
		if (c.result == MG_VERIFY_ROWS_DIFFER && (c.nodes >> i & 1) != 0 && majority_is_sound() &&
			mgrepl_verify_is_outvoted(node->id, pass.view.n) &&
			!any_has_flag(MG_VERIFY_VETO) && (answer->hashes.flags & MG_VERIFY_STAYS) == 0)
			return node->id;
	}
	return 0;
}

static MemoryContext pass_context;
static MemoryContext database_context;

/* Lists an MgVerifyName without a table for each replicated database. */
static void
list_databases(void *arg)
{
	List	   *others = mgrepl_database_list();
	List	  **names = arg;
	ListCell   *cell;

	MemoryContextSwitchTo(pass_context);
	*names = list_make1(palloc0(sizeof(MgVerifyName)));
	foreach(cell, others)
	{
		const MgDatabase *database = lfirst(cell);
		const char *text = get_database_name(database->oid);
		MgVerifyName *name = palloc0(sizeof(MgVerifyName));

		name->database = database->number;
		strlcpy(name->database_name, text != NULL ? text : "", NAMEDATALEN);
		*names = lappend(*names, name);
	}
}

typedef struct Listing
{
	uint32		database;
	List	   *tables;
} Listing;

static void
list_tables(void *arg)
{
	Listing    *listing = arg;

	MemoryContextSwitchTo(database_context);
	listing->tables = listing->database == 0 ? mgrepl_verify_tables(NULL) :
		mgrepl_verify_visit_tables(mgrepl_database_oid_of(listing->database));
}

/* A random start lets passes that are often interrupted reach every table. */
static int
random_start(void)
{
	return (int) (pg_prng_uint32(&pg_global_prng_state) >> 2);
}

static bool
has_more_to_do(const MgVerifyName *name)
{
	return pass_continues() && pass.fewest >= 2 && !is_dropped(name);
}

static void
verify_privileges(const MgVerifyName *database)
{
	MgVerifyName name = *database;

	strlcpy(name.schema, MG_VERIFY_PRIVILEGES_SCHEMA, NAMEDATALEN);
	strlcpy(name.table, MG_VERIFY_PRIVILEGES_TABLE, NAMEDATALEN);
	verify_table(&name);
}

/* A database whose tables cannot be listed is reported, and does not stop the pass. */
static void
verify_database(const MgVerifyName *database)
{
	Listing		listing = {.database = database->database};
	int			first = random_start();
	int			tries = 0;

	if (has_more_to_do(database))
		verify_table(database);
	while (has_more_to_do(database) && !mgrepl_verify_try(list_tables, &listing))
	{
		if (++tries == ROUNDS_MAX)
		{
			announce(database, &not_compared);
			break;
		}
		wait_for(never, RETRY_US << tries);
	}
	pass.cost_us += database->database != 0 ? VISIT_COST_US : 0;
	if (tries < ROUNDS_MAX && has_more_to_do(database))
		verify_privileges(database);
	for (int i = 0; i < list_length(listing.tables) && has_more_to_do(database); i++)
	{
		MgVerifyName *name = list_nth(listing.tables, (first + i) % list_length(listing.tables));

		name->database = database->database;
		strlcpy(name->database_name, database->database_name, NAMEDATALEN);
		verify_table(name);
	}
	MemoryContextReset(database_context);
}

/*
 * Names the damaged members that no table has shown.  A requested pass first waits for the file
 * checks.  Members report on those with their hashes, so it repeats the cheapest round.
 */
static void
report_other_damage(void)
{
	const MgVerifyPiece table_list = {.rows = 1};
	int64		pause_us = RETRY_US;
	Comparison	c;

	while (pass.requested && pass_continues() && any_has_flag(MG_VERIFY_CHECKING))
	{
		wait_for(never, pause_us);
		pause_us = Min(2 * pause_us, CHECK_POLL_MAX_US);
		(void) run_round(&table_list);
	}
	c = damaged_on(pass.damaged & ~pass.unreadable);
	if (pass_continues() && c.nodes != 0)
		announce(&table_list.name, &c);
}

static void
run_pass(void)
{
	List	   *databases = NIL;
	mg_buf	   *message = mgrepl_verify_message(MG_VERIFY_BEGIN);
	uint64		requests = pg_atomic_read_u64(&mgrepl_verify_shared->requested);
	int			first = random_start();
	uint32		leaver;

	memset(&pass, 0, sizeof(pass));
	pass.requested = requests > pg_atomic_read_u64(&mgrepl_verify_shared->served);
	mgrepl_verify_view(&pass.view);
	pass.fewest = pass.view.n;
	state->serves = 0;
	mg_buf_put_u8(message, pass.requested);
	pass.id = broadcast(message);
	if (pass.id == 0)
		return;
	state->serves = requests;
	pass.failed |= !mgrepl_verify_try(list_databases, &databases);
	for (int i = 0; i < list_length(databases); i++)
		verify_database(list_nth(databases, (first + i) % list_length(databases)));
	MemoryContextReset(pass_context);
	report_other_damage();
	leaver = pass_continues() ? choose_leaver() : 0;
	if (state->pass != pass.id)
		return;

	message = mgrepl_verify_message(MG_VERIFY_END);
	mg_buf_put_u8(message, pass_continues() && (pass.fewest >= 2 || pass.requested));
	mg_buf_put_u32(message, pass.fewest);
	mg_buf_put_u32(message, pass.tables);
	mg_buf_put_u64(message, pass.rows);
	mg_buf_put_u64(message, pass.view.id);
	mg_buf_put_u32(message, leaver);
	(void) broadcast(message);
}

/* When this node is to begin a pass.  Any message of another pass postpones it. */
static int64
next_pass_us(void)
{
	MgVerifyView view;
	int64		delay = mgrepl_verify_interval_s * SECOND;
	int64		rank_delay = 0;
	int64		early_delay;
	bool		is_running = false;

	mgrepl_verify_view(&view);
	if (view.n < 2 || !mgrepl_node_takes_work())
		return PG_INT64_MAX;
	for (const MgMemberInfo *m = view.members; m < view.members + view.n; m++)
	{
		rank_delay += m->id < view.self ? RANK_DELAY_US : 0;
		is_running |= state->open && m->id == state->coordinator && !m->self;
	}
	if (is_requested())
		return is_running && state->requested ? state->heard_us + REQUESTED_SILENCE_US : 0;
	if (delay == 0)
		return PG_INT64_MAX;
	if (is_running)
		return state->heard_us + Max(delay, BACKGROUND_SILENCE_US) + rank_delay;
	if (state->ended_at != 0 && state->ended_at == mgrepl_order_committed())
		delay *= IDLE_FACTOR;
	early_delay = mgrepl_evidence_pass_delay_us();
	return state->heard_us + Min(delay + rank_delay, early_delay);
}

static void
publish(int procno)
{
	SpinLockAcquire(&mgrepl_verify_shared->mutex);
	mgrepl_verify_shared->procno = procno;
	SpinLockRelease(&mgrepl_verify_shared->mutex);
	mgrepl_damage_set_checker(procno);
}

static void
unpublish_at_exit(int code, Datum arg)
{
	pg_atomic_write_u64(&mgrepl_verify_shared->armed, 0);
	publish(-1);
}

/* The main database can itself be on a volume that this process must attach. */
static void
wait_for_main_database(void)
{
	for (;;)
	{
		(void) mgrepl_tablespaces_tend();
		if (pg_atomic_read_u32(&mgrepl_shared->database) == MG_DATABASE_THERE)
			return;
		mgrepl_sleep(RETRY_US / MS, MG_WAIT_MAIN);
	}
}

void
mgrepl_verifier_main(Datum arg)
{
	int64		not_before = 0;

	mgrepl_worker_init("mgrepl verifier");
	wait_for_main_database();
	mgrepl_worker_connect();
	before_shmem_exit(unpublish_at_exit, (Datum) 0);
	publish(MgMyProcno());

	/* This process holds a snapshot while it waits. */
	mgrepl_session_override("mgrepl.commit_timeout", "5s");
	mgrepl_session_override("lock_timeout", MG_VERIFY_LOCK_TIMEOUT);

	pass_context = AllocSetContextCreate(TopMemoryContext, "mgrepl verify", ALLOCSET_DEFAULT_SIZES);
	database_context = AllocSetContextCreate(TopMemoryContext, "mgrepl verify database",
											 ALLOCSET_DEFAULT_SIZES);
	state->heard_us = mgrepl_now_us();
	for (;;)
	{
		mgrepl_verify_report_tend();

		/* No latch announces a commit or a change of state, hence the short wait. */
		mgrepl_verify_serve(Min(Max(next_pass_us(), not_before), mgrepl_now_us() + SECOND));
		if (mgrepl_now_us() < Max(next_pass_us(), not_before))
			continue;
		run_pass();
		not_before = pass.failed ? mgrepl_now_us() + SECOND : 0;
	}
}

void
mgrepl_verifier_register(void)
{
	mgrepl_worker_register("mgrepl verifier", "mgrepl verifier", "mgrepl_verifier_main", true, 1,
						   (Datum) 0);
}
