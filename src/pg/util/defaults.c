/*
 * pg/util/defaults.c - see defaults.h.
 *
 * PostgreSQL keeps each setting in a variable of this file, and the hooks derive the value in
 * effect.  A value that comes from the built-in default has a non-null "extra".  PostgreSQL
 * restores that with the value, so RESET, a rollback and a reload need no code here.
 */
#include "postgres.h"

#include "utils/guc.h"
#include "utils/varlena.h"

#include "core/wire.h"
#include "pg/util/compat.h"
#include "pg/util/defaults.h"
#include "pg/util/guc.h"

#define PREVIOUS_MODE		MG_MODE_OPTIMISTIC
#define PREVIOUS_DATABASES	""
#define PREVIOUS_QUORUM		MG_QUORUM_CURRENT

int			mgrepl_mode = MG_MODE_TRANSPARENT;
char	   *mgrepl_databases = NULL;
int			mgrepl_quorum = MG_QUORUM_VOTERS;

/* The settings as PostgreSQL has them, and whether each comes from the built-in default */
static struct
{
	int			mode;
	char	   *databases;
	int			quorum;
	bool		mode_is_default;
	bool		databases_is_default;
	bool		quorum_is_default;
}			configured = {.mode = MG_MODE_TRANSPARENT,.quorum = MG_QUORUM_VOTERS};

static bool uses_previous = false;

static const struct config_enum_entry mode_options[] = {
	[MG_MODE_OPTIMISTIC] = {"optimistic", MG_MODE_OPTIMISTIC, false},
	[MG_MODE_TRANSPARENT] = {"transparent", MG_MODE_TRANSPARENT, false},
	{NULL, 0, false}
};

static const struct config_enum_entry quorum_options[] = {
	[MG_QUORUM_CURRENT] = {"current", MG_QUORUM_CURRENT, false},
	[MG_QUORUM_VOTERS] = {"voters", MG_QUORUM_VOTERS, false},
	[MG_QUORUM_MEMBERS] = {"members", MG_QUORUM_MEMBERS, false},
	{NULL, 0, false}
};

bool
mgrepl_mode_is_previous_default(void)
{
	return uses_previous && configured.mode_is_default;
}

static void
derive_values(void)
{
	mgrepl_mode = mgrepl_mode_is_previous_default() ? PREVIOUS_MODE : configured.mode;
	mgrepl_databases = uses_previous && configured.databases_is_default ?
		PREVIOUS_DATABASES : configured.databases;
	mgrepl_quorum = uses_previous && configured.quorum_is_default ?
		PREVIOUS_QUORUM : configured.quorum;
}

void
mgrepl_defaults_use_previous(bool use_previous)
{
	uses_previous = use_previous;
	derive_values();
}

/* ---- hooks ---- */

static bool
note_source(void **extra, GucSource source)
{
	if (source != PGC_S_DEFAULT)
		return true;
	*extra = MgGucStrdup("default");
	return *extra != NULL;
}

static bool
check_enum(int *newval, void **extra, GucSource source)
{
	return note_source(extra, source);
}

/* Names are taken as they are typed, as in mgrepl.database. */
static bool
check_databases(char **newval, void **extra, GucSource source)
{
	List	   *names;
	ListCell   *cell;

	if (!SplitGUCList(pstrdup(*newval), ',', &names))
	{
		GUC_check_errdetail("Give * or database names separated by commas. Put a name in double "
							"quotes if it contains a space or a comma.");
		return false;
	}
	foreach(cell, names)
		if (strlen(lfirst(cell)) >= NAMEDATALEN)
		{
			GUC_check_errdetail("A database name must have 1 to %d bytes.", NAMEDATALEN - 1);
			return false;
		}
	return note_source(extra, source);
}

/* PostgreSQL stores a value only after its assign hook, so these store it themselves. */
static void
assign_mode(int value, void *extra)
{
	configured.mode = value;
	configured.mode_is_default = extra != NULL;
	derive_values();
}

static void
assign_quorum(int value, void *extra)
{
	configured.quorum = value;
	configured.quorum_is_default = extra != NULL;
	derive_values();
}

/* PostgreSQL frees the old string through its variable, so this must not store the new one. */
static void
assign_databases(const char *value, void *extra)
{
	configured.databases_is_default = extra != NULL;
	mgrepl_databases = uses_previous && extra != NULL ?
		PREVIOUS_DATABASES : unconstify(char *, value);
}

static const char *
show_mode(void)
{
	return mode_options[mgrepl_mode].name;
}

static const char *
show_databases(void)
{
	return mgrepl_databases;
}

static const char *
show_quorum(void)
{
	return quorum_options[mgrepl_quorum].name;
}

void
mgrepl_defaults_define(void)
{
	DefineCustomEnumVariable("mgrepl.mode",
							 "How this session coordinates with sessions on other nodes.",
							 "optimistic: conflicts between nodes end with SQLSTATE 40001, and "
							 "reads can be stale; transparent: writers wait for each other, reads "
							 "are current, and locks apply on all nodes.",
							 &configured.mode, MG_MODE_TRANSPARENT, mode_options,
							 PGC_USERSET, 0, check_enum, assign_mode, show_mode);
	DefineCustomStringVariable("mgrepl.databases",
							   "The further databases that are replicated: * or a list of names.",
							   "It applies when the cluster is created, and to each CREATE "
							   "DATABASE.",
							   &configured.databases, "*",
							   PGC_SIGHUP, 0, check_databases, assign_databases, show_databases);
	DefineCustomEnumVariable("mgrepl.quorum",
							 "Which nodes count in the quorum.",
							 "voters: a node that stops or is evicted keeps its votes until it is "
							 "expelled; members: it loses them; current: the cluster keeps its "
							 "rule.",
							 &configured.quorum, MG_QUORUM_VOTERS, quorum_options,
							 PGC_SIGHUP, 0, check_enum, assign_quorum, show_quorum);
}
