/*
 * pg/groups/redirect.c - see redirect.h.
 *
 * Transaction control is acknowledged and dropped, because links follow the local transaction by
 * themselves.  Parameters become literals, so that a statement takes one round trip instead of
 * three.  libpq regards a failed PGconn as never busy, so all waiting happens in get_result().
 */
#include "postgres.h"

#include <sys/eventfd.h>

#include "executor/executor.h"
#include "foreign/foreign.h"
#include "nodes/makefuncs.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "pg/groups/key_checks.h"
#include "pg/groups/link.h"
#include "pg/groups/query.h"
#include "pg/groups/redirect.h"
#include "pg/patch/postgres_fdw.h"

#define OLDEST_VERSION	150000

typedef struct StandIn
{
	PGconn	   *conn;
	MgLink	   *link;			/* NULL: free for reuse */
	int			socket;			/* always ready */
	int			level;			/* the nesting level that postgres_fdw has asked for */
	int			local_results;	/* 2: success and the final NULL are due; 1: only that */
	PGresult   *result;

	/* In TopTransactionContext */
	List	   *prepared;		/* DefElem: name and SQL */
	char	   *declare;		/* waits for its first FETCH */
	char	   *tag;
	bool		locks_rows;
} StandIn;

static List *stand_ins = NIL;

/* postgres_fdw looks a server up directly before it connects. */
static Oid	last_server = InvalidOid;

/* The group for the scan that is starting, until postgres_fdw has asked for its user mapping */
static Oid	chosen_server = InvalidOid;

static StandIn *
find(const PGconn *conn)
{
	ListCell   *cell;

	foreach(cell, stand_ins)
		if (((StandIn *) lfirst(cell))->conn == conn)
			return lfirst(cell);
	return NULL;
}

static ForeignServer *
get_server(Oid server)
{
	last_server = server;
	return GetForeignServer(server);
}

/* postgres_fdw chooses its connection by the user mapping. */
static UserMapping *
get_user_mapping(Oid user, Oid server)
{
	if (OidIsValid(chosen_server))
		server = chosen_server;
	chosen_server = InvalidOid;
	return GetUserMapping(user, server);
}

void
mgrepl_redirect_begin_scan(Oid server, BeginForeignScan_function begin, ForeignScanState *state,
						   int flags)
{
	chosen_server = server;
	PG_TRY();
	{
		begin(state, flags);
		if (OidIsValid(chosen_server) && (flags & EXEC_FLAG_EXPLAIN_ONLY) == 0)
			elog(ERROR, "postgres_fdw has not looked up the user mapping of a scan");
	}
	PG_FINALLY();
	{
		chosen_server = InvalidOid;
	}
	PG_END_TRY();
}

static PGconn *
new_stand_in(void)
{
	StandIn    *in = NULL;
	ListCell   *cell;

	foreach(cell, stand_ins)
		if (((StandIn *) lfirst(cell))->link == NULL)
			in = lfirst(cell);
	if (in == NULL)
	{
		MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

		in = palloc0(sizeof(StandIn));
		in->conn = PQconnectStart("invalid");	/* a syntax error: contacts nothing */
		in->socket = eventfd(1, EFD_CLOEXEC);
		if (in->conn == NULL || in->socket < 0)
			elog(ERROR, "could not allocate a connection to a node group: %m");
		stand_ins = lappend(stand_ins, in);
		MemoryContextSwitchTo(caller);
	}
	in->link = mgrepl_link(last_server);
	return in->conn;
}

static PGconn *
connect_now(const char *const *keywords, const char *const *values, int expand)
{
	return mgrepl_is_group(last_server) ? new_stand_in() :
		PQconnectdbParams(keywords, values, expand);
}

static PGconn *
connect_start(const char *const *keywords, const char *const *values, int expand)
{
	return mgrepl_is_group(last_server) ? new_stand_in() :
		PQconnectStartParams(keywords, values, expand);
}

static void
finish(PGconn *conn)
{
	if (find(conn) != NULL)
		find(conn)->link = NULL;
	else
		PQfinish(conn);
}

static bool
begins(const char *sql, const char *prefix)
{
	return strncmp(sql, prefix, strlen(prefix)) == 0;
}

/* Deparsed SQL doubles its quotes, and has neither comments nor dollar quotes. */
static char *
bind_values(const char *sql, int n, const char *const *values, bool *locks_rows)
{
	StringInfoData out;
	char		quote = '\0';

	initStringInfo(&out);
	*locks_rows = false;
	while (*sql != '\0')
	{
		char	   *end = NULL;
		long		number = quote == '\0' && *sql == '$' ? strtol(sql + 1, &end, 10) : 0;

		if (number >= 1 && number <= n)
		{
			const char *value = values[number - 1];
			char	   *literal = value ? quote_literal_cstr(value) : pstrdup("NULL");

			appendStringInfo(&out, "(%s)", literal);
			pfree(literal);
			sql = end;
			continue;
		}
		if (*sql == quote)
			quote = '\0';
		else if (quote == '\0' && (*sql == '\'' || *sql == '"'))
			quote = *sql;
		else if (quote == '\0' && begins(sql, " FOR ") &&
				 (begins(sql + 5, "UPDATE") || begins(sql + 5, "SHARE") ||
				  begins(sql + 5, "NO KEY") || begins(sql + 5, "KEY")))
			*locks_rows = true;
		appendStringInfoCharMacro(&out, *sql++);
	}
	return out.data;
}

static int
acknowledge(StandIn *in)
{
	in->local_results = 2;
	return 1;
}

static int
forward(StandIn *in, const char *tag, const char *sql, bool writes)
{
	in->local_results = 0;
	mgrepl_link_enter(in->link, in->level);
	mgrepl_link_send(in->link, tag, sql, writes, &in->result);
	return 1;
}

/* Whatever is not known to be a read counts as a write. */
static int
run_statement(StandIn *in, const char *sql, int n, const char *const *values, bool reads)
{
	char	   *tag = mgrepl_link_tagger.first(in->link, reads);
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);
	char	   *bound = bind_values(sql, n, values, &in->locks_rows);

	MemoryContextSwitchTo(caller);
	if (begins(sql, "DECLARE "))
	{
		in->declare = bound;
		in->tag = MemoryContextStrdup(TopTransactionContext, tag);
		return acknowledge(in);
	}
	mgrepl_link_enter(in->link, in->level);
	mgrepl_key_checks_defer(in->link);
	(void) forward(in, tag, bound, true);
	pfree(bound);
	return 1;
}

static int
fetch_first(StandIn *in, const char *fetch)
{
	char	   *sql = psprintf("%s;%s", in->declare, fetch);

	pfree(in->declare);
	in->declare = NULL;
	(void) forward(in, in->tag, sql, in->locks_rows);
	pfree(in->tag);
	pfree(sql);
	return 1;
}

static DefElem *
find_prepared(const StandIn *in, const char *name)
{
	ListCell   *cell;

	foreach(cell, in->prepared)
		if (strcmp(lfirst_node(DefElem, cell)->defname, name) == 0)
			return lfirst(cell);
	elog(ERROR, "postgres_fdw has not prepared statement \"%s\"", name);
}

static int
send_query(PGconn *conn, const char *sql)
{
	StandIn    *in = find(conn);

	if (in == NULL)
		return PQsendQuery(conn, sql);
	if (begins(sql, "FETCH ") && in->declare != NULL)
		return fetch_first(in, sql);
	in->declare = NULL;
	if (begins(sql, "FETCH ") || begins(sql, "MOVE ") || begins(sql, "SELECT ") ||
		begins(sql, "EXPLAIN "))
		return forward(in, NULL, sql, false);
	if (begins(sql, "DECLARE ") || begins(sql, "TRUNCATE "))
		return run_statement(in, sql, 0, NULL, false);

	if (begins(sql, "START TRANSACTION"))
	{
		in->level = 1;
		in->prepared = NIL;
	}
	else if (begins(sql, "SAVEPOINT "))
		in->level++;
	else if (begins(sql, "RELEASE SAVEPOINT ") || begins(sql, "ROLLBACK TO SAVEPOINT "))
		in->level--;
	else if (begins(sql, "CLOSE "))
		mgrepl_link_defer(in->link, sql);
	else if (begins(sql, "DEALLOCATE pgsql_fdw"))
	{
		DefElem    *statement = find_prepared(in, strchr(sql, ' ') + 1);

		in->prepared = list_delete_ptr(in->prepared, statement);
		pfree(strVal(statement->arg));
	}
	else if (!begins(sql, "SET ") && !begins(sql, "DEALLOCATE ALL") &&
			 !begins(sql, "COMMIT TRANSACTION") && !begins(sql, "ABORT TRANSACTION"))
		elog(ERROR, "unexpected command from postgres_fdw: %.20s", sql);
	return acknowledge(in);
}

static int
send_params(PGconn *conn, const char *sql, int n, const Oid *types, const char *const *values,
			const int *lengths, const int *formats, int format)
{
	return find(conn) ? run_statement(find(conn), sql, n, values, true) :
		PQsendQueryParams(conn, sql, n, types, values, lengths, formats, format);
}

static int
send_prepare(PGconn *conn, const char *name, const char *sql, int n, const Oid *types)
{
	StandIn    *in = find(conn);
	MemoryContext caller;

	if (in == NULL)
		return PQsendPrepare(conn, name, sql, n, types);
	caller = MemoryContextSwitchTo(TopTransactionContext);
	in->prepared = lappend(in->prepared,
						   makeDefElem(pstrdup(name), (Node *) makeString(pstrdup(sql)), -1));
	MemoryContextSwitchTo(caller);
	return acknowledge(in);
}

static int
send_prepared(PGconn *conn, const char *name, int n, const char *const *values,
			  const int *lengths, const int *formats, int format)
{
	StandIn    *in = find(conn);

	return in ? run_statement(in, strVal(find_prepared(in, name)->arg), n, values, false) :
		PQsendQueryPrepared(conn, name, n, values, lengths, formats, format);
}

static PGresult *
get_result(PGconn *conn)
{
	StandIn    *in = find(conn);
	PGresult   *result;

	if (in == NULL)
		return PQgetResult(conn);
	if (in->local_results > 0)
		return --in->local_results > 0 ? PQmakeEmptyPGresult(NULL, PGRES_COMMAND_OK) : NULL;
	mgrepl_link_receive(in->link);
	result = in->result;
	in->result = NULL;
	return result;
}

#define ANSWER(type, function, value) \
	static type answer_##function(PGconn *conn) { return find(conn) ? (value) : function(conn); }

ANSWER(PostgresPollingStatusType, PQconnectPoll, PGRES_POLLING_OK)
ANSWER(ConnStatusType, PQstatus, CONNECTION_OK)
ANSWER(PGTransactionStatusType, PQtransactionStatus, PQTRANS_IDLE)
ANSWER(int, PQconnectionUsedPassword, 1)
ANSWER(int, PQconsumeInput, 1)
ANSWER(int, PQserverVersion, OLDEST_VERSION)
ANSWER(int, PQsocket, find(conn)->socket)

#define CALL(from, to)		{(pg_funcptr_t) (from), (pg_funcptr_t) (to)}
#define ANSWERED(function)	CALL(function, answer_##function)

bool
mgrepl_redirect_install(void)
{
	const MgRedirection calls[] = {
		CALL(GetForeignServer, get_server), CALL(GetUserMapping, get_user_mapping),
		CALL(PQfinish, finish),
		CALL(PQconnectdbParams, connect_now), CALL(PQconnectStartParams, connect_start),
		CALL(PQsendQuery, send_query), CALL(PQsendQueryParams, send_params),
		CALL(PQsendPrepare, send_prepare), CALL(PQsendQueryPrepared, send_prepared),
		CALL(PQgetResult, get_result), ANSWERED(PQconnectPoll), ANSWERED(PQstatus),
		ANSWERED(PQtransactionStatus), ANSWERED(PQconnectionUsedPassword),
		ANSWERED(PQconsumeInput), ANSWERED(PQserverVersion), ANSWERED(PQsocket)
	};

	/* A version connects in one of two ways, so up to two of these functions are unused. */
	return mgrepl_fdw_redirect(calls, lengthof(calls)) >= lengthof(calls) - 2;
}
