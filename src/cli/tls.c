/*
 * cli/tls.c - see tls.h.
 *
 * A member's options are read over the first connection to it.  They can be trusted only if that
 * connection is authenticated, which is why the token itself demands channel binding.
 */
#include "cli/tls.h"

#include <stdlib.h>
#include <string.h>

#include "cli/place.h"
#include "sst/donor.h"

#define OPTIONS_MAX	128			/* of libpq */
#define LEVELS_MAX	3

/*
 * The options that verify a server, with their values in ascending strictness.  An option without
 * levels names a file, for which the user's choice takes precedence.
 */
typedef struct rule
{
	const char *keyword;
	const char *levels[LEVELS_MAX];
} rule;

static const rule rules[] = {
	{"sslmode", {"require", "verify-ca", "verify-full"}},
	{"channel_binding", {"require"}},
	{"ssl_min_protocol_version", {"TLSv1.2", "TLSv1.3"}},
	{"sslrootcert", {NULL}},
	{"sslcrl", {NULL}},
	{"sslcrldir", {NULL}}
};

#define RULE_COUNT (sizeof(rules) / sizeof(rules[0]))

static const char *
value_of(const PQconninfoOption *options, const char *keyword)
{
	for (const PQconninfoOption *o = options; o != NULL && o->keyword != NULL; o++)
		if (o->val != NULL && strcmp(o->keyword, keyword) == 0)
			return o->val;
	return "";
}

static int
strictness(const rule *r, const char *value)
{
	for (int i = 0; i < LEVELS_MAX && r->levels[i] != NULL; i++)
		if (strcasecmp(value, r->levels[i]) == 0)
			return i + 1;
	return r->levels[0] == NULL && value[0] != '\0';
}

bool
cli_tls_is_required(const char *conninfo)
{
	PQconninfoOption *options = PQconninfoParse(conninfo, NULL);
	bool		required = strictness(&rules[0], value_of(options, "sslmode")) > 0 ||
		strcmp(value_of(options, "channel_binding"), "require") == 0;

	PQconninfoFree(options);
	return required;
}

/* The options of --dbname, which may be a plain name.  NULL if they are invalid. */
static PQconninfoOption *
parse_target(const cli_target *target)
{
	const char *given = target->conninfo != NULL ? target->conninfo : "";
	PQconninfoOption *options = PQconninfoParse(given, NULL);
	char	   *named;

	if (options != NULL || strchr(given, '=') != NULL || strstr(given, "://") != NULL)
		return options;
	named = mg_conninfo((const char *const[]) {"dbname", given, NULL});
	options = PQconninfoParse(named, NULL);
	free(named);
	return options;
}

static const char *
effective_value(const PQconninfoOption *given, const PQconninfoOption *defaults,
				const char *keyword)
{
	const char *value = value_of(given, keyword);

	return value[0] != '\0' ? value : value_of(defaults, keyword);
}

/* TLS_NO_ROOT is adopted and dropped as the member has it, unless the user verifies servers. */
static bool
replaces(const rule *r, const char *value, const char *own, const char *own_mode)
{
	if (strcmp(own, TLS_NO_ROOT) == 0)
		return strcmp(value, own) != 0;
	if (strcmp(value, TLS_NO_ROOT) == 0)
		return own[0] == '\0' && strictness(&rules[0], own_mode) <= 1;
	return strictness(r, value) > strictness(r, own);
}

/*
 * Add the options of `conninfo` that are stricter than the target's, and return whether there were
 * any.  `defaults` supplies what the target omits.  An invalid target is left for libpq to refuse.
 */
static bool
tighten(cli_target *target, const PQconninfoOption *defaults, const char *conninfo)
{
	PQconninfoOption *given = parse_target(target);
	PQconninfoOption *wanted = PQconninfoParse(conninfo, NULL);
	const char *pairs[2 * (OPTIONS_MAX + RULE_COUNT) + 1] = {NULL};
	int			n = 0;
	bool		changed = false;

	for (int i = 0; given != NULL && i < OPTIONS_MAX && given[i].keyword != NULL; i++)
		if (given[i].val != NULL)
		{
			pairs[n++] = given[i].keyword;
			pairs[n++] = given[i].val;
		}
	for (const rule *r = rules; given != NULL && r < rules + RULE_COUNT; r++)
	{
		const char *own = effective_value(given, defaults, r->keyword);
		const char *value = value_of(wanted, r->keyword);

		if (!replaces(r, value, own, effective_value(given, defaults, "sslmode")))
			continue;
		pairs[n++] = r->keyword;	/* the later of two values counts */
		pairs[n++] = value;
		changed = true;
	}
	if (changed)
		target->conninfo = mg_conninfo(pairs);
	PQconninfoFree(wanted);
	PQconninfoFree(given);
	return changed;
}

void
cli_tls_require_binding(cli_target *target)
{
	PQconninfoOption *given = parse_target(target);
	PQconninfoOption *defaults = PQconndefaults();

	/* A service's sslmode is not known yet, and may be stricter.  Channel binding implies TLS. */
	if (value_of(given, "service")[0] != '\0')
		(void) tighten(target, NULL, "channel_binding=require");
	else
		(void) tighten(target, defaults, TLS_BOUND_OPTIONS);
	PQconninfoFree(defaults);
	PQconninfoFree(given);
}

bool
cli_tls_member_options(PGconn *conn, char to[CLI_TEXT_MAX])
{
	if (cli_value(conn, "SELECT coalesce((SELECT setting FROM pg_catalog.pg_settings"
				  " WHERE name OPERATOR(pg_catalog.=) 'mgrepl.sst_conninfo'), '')",
				  NULL, to, CLI_TEXT_MAX))
		return true;
	cli_error("could not read mgrepl.sst_conninfo of the member at %s", PQhost(conn));
	return false;
}

/* Connect without the role that ALTER ROLE ... SET ROLE may have chosen, which hides settings. */
static PGconn *
connect_as_user(const cli_target *target)
{
	PGconn	   *conn = cli_connect(target);
	mg_trouble	trouble;

	if (conn == NULL || mg_donor_as_user(conn, &trouble))
		return conn;
	cli_trouble(conn, &trouble);
	PQfinish(conn);
	return NULL;
}

PGconn *
cli_tls_connect(cli_target *target)
{
	PGconn	   *conn = connect_as_user(target);
	char		wanted[CLI_TEXT_MAX];
	PQconninfoOption *used;
	bool		changed;

	if (conn == NULL || PQhostaddr(conn)[0] == '\0')
		return conn;
	if (!cli_tls_member_options(conn, wanted))
	{
		PQfinish(conn);
		return NULL;
	}
	used = PQconninfo(conn);
	changed = tighten(target, used, wanted);
	PQconninfoFree(used);
	if (!changed)
		return conn;
	PQfinish(conn);
	conn = connect_as_user(target);
	if (conn == NULL)
		cli_hint("The TLS options in the member's mgrepl.sst_conninfo also apply to this command. "
				 "If the root certificate has another path on this machine, set PGSSLROOTCERT.");
	return conn;
}
