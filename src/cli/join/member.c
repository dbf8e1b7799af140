/*
 * cli/join/member.c - see member.h.
 */
#include "cli/join/member.h"

#include <netdb.h>
#include <sys/socket.h>

#include "cli/invite.h"
#include "cli/tls.h"

#define FACTS \
	"current_setting('mgrepl.cluster_name'), current_database(), " JOIN_HISTORY_SQL "," \
	" (SELECT rolname FROM pg_roles WHERE oid = 10)," \
	" (SELECT string_agg(address, ',' ORDER BY id) FROM mgrepl.members WHERE role = 'data')," \
	" current_setting('mgrepl.node_name')"

static const char invitation_sql[] =
"SELECT n.name, CASE WHEN n.invited_as IS NULL THEN n.key END,"
" n.name IN (SELECT name FROM mgrepl.members), " FACTS
" FROM mgrepl_admission.nodes n WHERE n.until > now() AND coalesce(n.invited_as, n.kind) = 'node'"
" AND '" MG_LOGIN_PREFIX "' || left(encode(n.invitation, 'hex'), 16) = $1";

/* Each database's properties, under names that both initdb and CREATE DATABASE know */
#define PROPERTIES \
	"pg_database d, to_jsonb(d) j, LATERAL (VALUES" \
	" ('encoding', pg_encoding_to_char(encoding)::text), ('lc_collate', datcollate)," \
	" ('lc_ctype', datctype), ('icu_rules', j ->> 'daticurules'), ('locale_provider'," \
	"  CASE datlocprovider WHEN 'c' THEN 'libc' WHEN 'i' THEN 'icu' ELSE 'builtin' END)," \
	" (CASE datlocprovider WHEN 'i' THEN 'icu_locale' ELSE 'builtin_locale' END," \
	"  coalesce(j ->> 'datlocale', j ->> 'daticulocale'))) p (name, value) WHERE value IS NOT NULL"

#define MAIN_IS_FROM_INITDB "current_database() IN ('postgres', 'template1')"

/* $1 is the major version of initdb. */
static const char initdb_sql[] =
"SELECT '--locale=' || datcollate FROM pg_database WHERE datname = current_database()"
" UNION ALL SELECT format('--%s=%s', replace(name, '_', '-'), value) FROM " PROPERTIES
" AND datname = CASE WHEN " MAIN_IS_FROM_INITDB " THEN current_database() ELSE 'template0' END"
" UNION ALL SELECT '--data-checksums' WHERE current_setting('data_checksums')::bool"
" UNION ALL SELECT '--no-data-checksums'"
"  WHERE NOT current_setting('data_checksums')::bool AND $1::int >= 18"
" UNION ALL SELECT '--allow-group-access' WHERE current_setting('data_directory_mode') = '0750'"
" UNION ALL SELECT format('--wal-segsize=%s',"
"  pg_size_bytes(current_setting('wal_segment_size')) >> 20)";

static const char database_sql[] =
"SELECT format('CREATE DATABASE %I TEMPLATE template0 %s', current_database(),"
" string_agg(format('%s %L', name, value), ' ')) FROM " PROPERTIES
" AND datname = current_database() HAVING NOT " MAIN_IS_FROM_INITDB;

/* ---- the session ---- */

/* The second connection verifies the member as strictly as a state transfer will. */
static PGconn *
connect_by_token(join_plan *p)
{
	cli_arrival arrival = {0};
	cli_target	target = p->target;
	PGconn	   *first = cli_token_connect(&target, &p->token, &arrival);
	PGconn	   *conn;

	if (first == NULL)
		return NULL;
	p->uses_token_login = arrival.used_login;
	target.host = PQhost(first);
	target.port = PQport(first);
	target.database = PQdb(first);
	target.user = PQuser(first);
	target.password = arrival.used_login ? arrival.login.password : NULL;
	conn = cli_tls_connect(&target);
	PQfinish(first);
	return conn;
}

static PGconn *
connect_by_address(const join_plan *p, const char *address)
{
	cli_target	target = p->target;
	char		parts[MG_ADDRESS_BYTES_MAX];

	if (p->has_one_donor)
		target.conninfo = p->donor;
	else if (strlcpy(parts, address, sizeof(parts)) >= sizeof(parts) ||
			 !mg_address_split(parts, &target.host, &target.port))
	{
		cli_error("invalid server address \"%s\"", address);
		return NULL;
	}
	return cli_tls_connect(&target);
}

bool
join_member_connect(join_plan *p, const char *address)
{
	p->member = p->invited ? connect_by_token(p) : connect_by_address(p, address);
	return p->member != NULL && cli_execute(p->member, "SET search_path = pg_catalog");
}

/* ---- the cluster ---- */

int
join_member_describe(join_plan *p, PGconn *conn)
{
	mg_login	login;

	if (p->invited)
		mg_token_login(&p->token, &login);
	p->facts = p->invited ?
		cli_query(conn, invitation_sql, 1, (const char *const[]) {login.role}) :
		cli_query(conn, "SELECT '', '', '', " FACTS, 0, NULL);
	if (p->facts == NULL)
		return CLI_NO_SERVER;
	if (PQntuples(p->facts) == 1)
	{
		if (p->invited)
			strlcpy(p->node.name, join_fact_of(p, JOIN_INVITED_NAME), sizeof(p->node.name));
		return CLI_DONE;
	}
	PQclear(p->facts);
	p->facts = NULL;
	cli_error("the token has expired, was replaced, or is for an arbitrator");
	cli_hint("Create a new one with mgreplctl invite on any member. An arbitrator uses "
			 "mgreplctl keygen --token.");
	return CLI_REFUSED;
}

/* By default the node listens where it has reached the cluster from, on the first member's port. */
static bool
choose_address(join_plan *p)
{
	const char *members = join_fact_of(p, JOIN_MEMBERS);
	const char *port = memrchr(members, ':', strcspn(members, ","));
	struct sockaddr_storage own = {0};
	socklen_t	len = sizeof(own);
	char		host[64];

	if (port == NULL || getsockname(PQsocket(p->member), (struct sockaddr *) &own, &len) != 0 ||
		own.ss_family == AF_UNIX ||
		getnameinfo((struct sockaddr *) &own, len, host, sizeof(host), NULL, 0, NI_NUMERICHOST))
		return false;
	return cli_append(p->node.listen_address, sizeof(p->node.listen_address),
					  own.ss_family == AF_INET6 ? "[%s]%.*s" : "%s%.*s", host,
					  (int) strcspn(port, ","), port) &&
		mg_address_is_valid(p->node.listen_address);
}

bool
join_member_choose_address(join_plan *p)
{
	if (p->node.listen_address[0] != '\0' || choose_address(p))
		return true;
	cli_error("could not determine the address of this machine");
	cli_hint("Specify it with --listen-address=HOST:PORT.");
	return false;
}

char *
join_member_setting(const join_plan *p, const char *name)
{
	PGresult   *row = cli_query(p->member, "SELECT current_setting($1)", 1, &name);
	char	   *value = row != NULL ? pg_strdup(PQgetvalue(row, 0, 0)) : NULL;

	PQclear(row);
	return value;
}

bool
join_member_add_initdb_options(const join_plan *p, mg_program *initdb)
{
	char		major[16];
	PGresult   *rows;

	snprintf(major, sizeof(major), "%d", p->major);
	rows = cli_query(p->member, initdb_sql, 1, (const char *const[]) {major});
	if (rows == NULL)
		return false;
	for (int i = 0; i < PQntuples(rows); i++)
		mg_program_add(initdb, "%s", PQgetvalue(rows, i, 0));
	mg_program_add(initdb, "--username=%s", join_fact_of(p, JOIN_SUPERUSER));
	PQclear(rows);
	return true;
}

PGresult *
join_member_database_statement(const join_plan *p)
{
	return cli_query(p->member, database_sql, 0, NULL);
}

/* ---- the server's login ---- */

static void
add_option(PQExpBuffer to, const char *keyword, const char *value)
{
	appendPQExpBuffer(to, "%s=", keyword);
	appendConnStrVal(to, value);
	appendPQExpBufferChar(to, ' ');
}

/* Is it neither a default of libpq, nor an option that the server or the caller chooses? */
static bool
is_passed_on(const PQconninfoOption *option)
{
	static const char *const others[] = {"host", "hostaddr", "port", "dbname", "user", "password",
		"passfile", "service", "servicefile", "replication", "application_name",
		"fallback_application_name", "client_encoding", "connect_timeout", "target_session_attrs",
	"load_balance_hosts"};

	for (size_t i = 0; i < lengthof(others); i++)
		if (strcmp(option->keyword, others[i]) == 0)
			return false;
	return option->val != NULL && option->val[0] != '\0' &&
		(option->compiled == NULL || strcmp(option->val, option->compiled) != 0);
}

/* The server has another working directory, so the names of TLS files become absolute. */
static void
add_passed_on(PQExpBuffer to, const PQconninfoOption *option)
{
	bool		may_be_file = strncmp(option->keyword, "ssl", strlen("ssl")) == 0 &&
		strcmp(option->dispchar, "*") != 0;
	char	   *path = may_be_file ? realpath(option->val, NULL) : NULL;

	add_option(to, option->keyword, path != NULL ? path : option->val);
	free(path);
}

/* With the token's login, the server obtains that of the transfer role, which does not expire. */
char *
join_member_login(const join_plan *p)
{
	PQconninfoOption *options = PQconninfo(p->member);
	PQExpBufferData login;

	initPQExpBuffer(&login);
	for (const PQconninfoOption *o = options; o != NULL && o->keyword != NULL; o++)
		if (is_passed_on(o))
			add_passed_on(&login, o);
	if (!p->uses_token_login)
		add_option(&login, "user", PQuser(p->member));
	if (!p->uses_token_login && PQconnectionUsedPassword(p->member))
		add_option(&login, "password", PQpass(p->member));
	if (p->has_one_donor)
	{
		add_option(&login, "host", PQhost(p->member));
		add_option(&login, "hostaddr", PQhostaddr(p->member));
		add_option(&login, "port", PQport(p->member));
	}
	if (options == NULL || PQExpBufferDataBroken(login))
		mg_out_of_memory(0);	/* the result would lack options such as sslmode */
	PQconninfoFree(options);
	return login.data;
}
