/*
 * pg/config/follow.c - see follow.h.
 *
 * STATE_FILE has the entries that were applied, this node's name, and its values of the essential
 * settings.  It lies beside postgresql.auto.conf, so a base backup copies both, and a state
 * transfer replaces neither.  It is written last: after a crash, a change is applied again.
 *
 * Appliers only store entries.  So nothing that fails here can make a node inconsistent.
 */
#include "postgres.h"

#include <signal.h>

#include "access/xact.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/lwlock.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg/config/entries.h"
#include "pg/config/files.h"
#include "pg/config/follow.h"
#include "pg/config/hba.h"
#include "pg/config/preload.h"
#include "pg/config/validate.h"
#include "pg/node/prepared_list.h"
#include "pg/node/secrets_due.h"
#include "pg/node/shmem.h"
#include "pg/util/guc.h"
#include "sst/data_files.h"
#include "sst/setting_table.h"

#define STATE_FILE		"mgrepl.settings"
#define NODE_KEY		"node"
#define STATE_HEADING	"# The cluster settings that this node has applied.  Do not edit.\n"
#define RETRY_MS		60000	/* after a failure */
#define FACT_BYTES_MAX	600

typedef struct Pass
{
	MemoryContext context;
	List	   *entries;
	const char *founding;		/* from mgrepl_config_founding() */
	List	   *state;
	List	   *errors;			/* the message for each rejected setting */
	const char *hidden_rules;	/* from mgrepl_hba_find_hidden() */
	bool		hidden_entirely;
	bool		state_changed;
	bool		needs_reload;
	TimestampTz reload_time;
	TimestampTz time;
} Pass;

static Pass latest;				/* of the notifier */
static int	workers_needed = 0;

static bool
is_same(const char *a, const char *b)
{
	return a == NULL || b == NULL ? a == b : strcmp(a, b) == 0;
}

/* Returns the next row of an essential setting, or NULL.  Begin with NULL. */
static const mg_setting_row *
next_essential(const mg_setting_row *row)
{
	for (row = row != NULL ? row + 1 : mg_setting_table; row->pattern != NULL; row++)
		if ((row->flags & MG_SETTING_ESSENTIAL) != 0)
			return row;
	return NULL;
}

/* The name of an essential setting in STATE_FILE */
static const char *
key_of(const mg_setting_row *row)
{
	return row->pattern + strlen("mgrepl.");
}

/* ---- one pass ---- */

/* An error is recorded under that name, and logged unless the previous pass had it too. */
static bool
attempt(Pass *pass, void (*step) (Pass *, const char *, const char *), const char *name,
		const char *value)
{
	MemoryContext context = CurrentMemoryContext;
	const char *volatile error = NULL;

	PG_TRY();
	{
		step(pass, name, value);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		error = CopyErrorData()->message;
		FlushErrorState();
		LWLockReleaseAll();
		AtEOXact_Files(false);
	}
	PG_END_TRY();
	if (error != NULL && !is_same(error, mgrepl_config_value(latest.errors, name)))
		ereport(WARNING, (errmsg("mgrepl: could not update \"%s\" on this node: %s", name, error)));
	pass->errors = mgrepl_config_put(pass->errors, name, error);
	return error == NULL;
}

static const char *
shown(const char *name, const char *value)
{
	return mg_setting_has(name, MG_SETTING_SECRET) ? "(secret)" : value;
}

static void
change_setting(Pass *pass, const char *name, const char *value)
{
	const ConfigVariable *old = mgrepl_config_find(mgrepl_config_read_all(), name);
	const char *file_error = mgrepl_config_file_error();

	if (mg_value_is_sealed(value))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the value must be set again, because role \"%s\" was changed or dropped",
						MG_SEAL_ROLE)));

	/* The reload would apply nothing.  But the removal of an unknown setting can be the remedy. */
	if (file_error != NULL && mgrepl_config_definition(name) != NULL)
		ereport(ERROR, (errcode(ERRCODE_CONFIG_FILE_ERROR), errmsg("%s", file_error)));
	mgrepl_config_validate(name, value);
	mgrepl_config_alter(name, value);
	pass->needs_reload = true;
	ereport(LOG,
			(value != NULL ?
			 errmsg("mgrepl: the cluster sets \"%s\" to \"%s\"", name, shown(name, value)) :
			 errmsg("mgrepl: the cluster resets \"%s\"", name),
			 old != NULL ?
			 errdetail("This node had \"%s\" (%s).", shown(name, old->value), old->filename) : 0));
}

static void
write_state(Pass *pass, const char *path, const char *heading)
{
	mgrepl_config_write(path, heading, pass->state);
}

static void
remember(Pass *pass, const char *key, const char *value)
{
	if (is_same(mgrepl_config_value(pass->state, key), value))
		return;
	pass->state = mgrepl_config_put(pass->state, key, value);
	pass->state_changed = true;
}

static bool
inherit(Pass *pass, const char *name, const char *value)
{
	return value == NULL || mgrepl_config_find(mgrepl_config_read_all(), name) != NULL ||
		attempt(pass, change_setting, name, value);
}

static bool
is_copy(const List *state)
{
	return !is_same(mgrepl_config_value(state, NODE_KEY), mgrepl_node_name);
}

static void
claim_state(Pass *pass)
{
	List	   *config;

	for (const mg_setting_row *row = NULL; (row = next_essential(row)) != NULL;)
		if (is_copy(pass->state) &&
			!inherit(pass, row->pattern, mgrepl_config_value(pass->state, key_of(row))))
			return;
	config = mgrepl_config_read_all();
	for (const mg_setting_row *row = NULL; (row = next_essential(row)) != NULL;)
		remember(pass, key_of(row), mgrepl_config_value(config, row->pattern));
	remember(pass, NODE_KEY, mgrepl_node_name);
}

/* Returns the line of postgresql.auto.conf that an entry asks for, or NULL. */
static const char *
wanted_by(const Pass *pass, const ConfigVariable *entry)
{
	const char *value = mg_entry_value(entry->value);

	if (value == NULL && strcmp(entry->name, MG_FOUNDING_SETTING) == 0 &&
		mgrepl_config_find(mgrepl_config_with(NIL, NULL), entry->name) == NULL)
		return pass->founding;
	return value;
}

static void
run_pass(Pass *pass)
{
	List	   *auto_conf;
	ListCell   *cell;

	claim_state(pass);
	auto_conf = mgrepl_config_read(PG_AUTOCONF_FILENAME, DEBUG3);
	foreach(cell, pass->entries)
	{
		const ConfigVariable *entry = lfirst(cell);
		const char *wanted = wanted_by(pass, entry);
		const char *present = mgrepl_config_value(auto_conf, entry->name);

		if ((present != NULL || wanted == NULL) &&
			is_same(mgrepl_config_value(pass->state, entry->name), entry->value))
			continue;
		if (is_same(present, wanted) || attempt(pass, change_setting, entry->name, wanted))
		{
			/* The file may have been changed without a reload. */
			pass->needs_reload |= !is_same(mgrepl_config_value(latest.state, entry->name),
										   entry->value);
			remember(pass, entry->name, entry->value);
		}
	}
	(void) inherit(pass, MG_FOUNDING_SETTING, pass->founding);
	if (pass->needs_reload)
		(void) kill(PostmasterPid, SIGHUP);
	if (pass->state_changed)
		(void) attempt(pass, write_state, STATE_FILE, STATE_HEADING);
}

/* ---- new nodes ---- */

/* The notifier would be too late for the first clients, and for max_worker_processes. */
void
mgrepl_config_inherit_at_start(void)
{
	List	   *state = mgrepl_config_read(STATE_FILE, LOG);

	for (const mg_setting_row *row = NULL; is_copy(state) && (row = next_essential(row)) != NULL;)
	{
		const char *value = mgrepl_config_value(state, key_of(row));

		if (value != NULL)
			(void) set_config_option(row->pattern, value, PGC_POSTMASTER, PGC_S_DYNAMIC_DEFAULT,
									 GUC_ACTION_SET, true, LOG, false);
	}
}

bool
mgrepl_config_has_followed(void)
{
	return mgrepl_config_find(mgrepl_config_read(STATE_FILE, LOG), NODE_KEY) != NULL;
}

const char *
mgrepl_config_applied_entry(const char *name)
{
	return mgrepl_config_value(mgrepl_config_read(STATE_FILE, LOG), name);
}

void
mgrepl_config_mark_applied(const List *entries)
{
	Pass		pass = {.state = mgrepl_config_read(STATE_FILE, LOG)};
	ListCell   *cell;

	foreach(cell, entries)
	{
		const ConfigVariable *entry = lfirst(cell);

		remember(&pass, entry->name, entry->value);
	}
	if (pass.state_changed)
		write_state(&pass, STATE_FILE, STATE_HEADING);
}

bool
mgrepl_config_take_from_donor(PGconn *donor, mg_trouble *trouble)
{
	PGresult   *rows = mg_donor_settings(donor, trouble);
	Pass		pass = {.state = mgrepl_config_read(STATE_FILE, LOG)};
	bool		is_new = pass.state == NIL;
	List	   *config = NIL;

	if (rows == NULL)
		return false;
	for (int i = 0; i < PQntuples(rows); i++)
	{
		mg_donor_setting row = mg_donor_setting_at(rows, i);
		char	   *name = pstrdup(row.name);

		if (row.value != NULL)
			config = mgrepl_config_put(config, name, pstrdup(row.value));

		/* The notifier applies these, because they need the catalog's key or founding value. */
		if (row.entry == NULL || mg_entry_is_sealed(row.entry) ||
			(mg_entry_value(row.entry) == NULL && strcmp(name, MG_FOUNDING_SETTING) == 0))
			continue;
		pass.entries = mgrepl_config_put(pass.entries, name, pstrdup(row.entry));

		/* A reset from before this node's time does not remove the node's own value. */
		if (is_new && mg_entry_value(row.entry) == NULL)
			remember(&pass, name, pstrdup(row.entry));
	}
	PQclear(rows);
	for (const mg_setting_row *row = NULL; (row = next_essential(row)) != NULL;)
	{
		const char *name = row->pattern;

		if (!inherit(&pass, name, mgrepl_config_value(config, name)))
			return mg_trouble_is(trouble, "Set it in this node's configuration.",
								 "could not take %s from the donor: %s", name,
								 mgrepl_config_value(pass.errors, name));
	}
	run_pass(&pass);
	return true;
}

static int
next_prepared_max(void)
{
	return Max(mgrepl_config_next_integer("max_prepared_transactions"),
			   mgrepl_config_next_integer("max_connections") + MG_PREPARED_SPARE);
}

int
mgrepl_config_raise_prepared_max(int needed)
{
	Pass		pass = {0};

	if (next_prepared_max() < needed)
		(void) attempt(&pass, change_setting, "max_prepared_transactions", psprintf("%d", needed));
	return next_prepared_max();
}

/* ---- the notifier ---- */

static void
renew_guard(Pass *pass, const char *name, const char *value)
{
	pass->needs_reload |= mgrepl_preload_guard();
}

/* Writes the settings that a backup would otherwise lack, unless the file has them already. */
static void
save_configuration(Pass *pass, const char *path, const char *heading)
{
	List	   *config = mgrepl_config_with(NIL, NULL);
	List	   *saved = mgrepl_config_read(path, DEBUG3);
	bool		differs = list_length(config) != list_length(saved);
	ListCell   *cell;

	foreach(cell, config)
	{
		const ConfigVariable *item = lfirst(cell);

		differs = differs || !is_same(mgrepl_config_value(saved, item->name), item->value);
	}
	if (differs && mgrepl_config_file_error() == NULL)
		mgrepl_config_write(path, heading, config);
}

static void
install_rules(Pass *pass, const char *name, const char *value)
{
	if (mgrepl_hba_install())
		(void) kill(PostmasterPid, SIGHUP);
	pass->hidden_rules = mgrepl_hba_find_hidden(&pass->hidden_entirely);
}

/* The transaction only reads, so an abort suits both a success and a recorded error. */
static void
follow_rules(Pass *pass)
{
	if (mgrepl_config_find(pass->errors, MGREPL_HBA_SETTING) != NULL)
		return;
	StartTransactionCommand();
	MemoryContextSwitchTo(pass->context);
	(void) attempt(pass, install_rules, MGREPL_HBA_SETTING, NULL);
	AbortCurrentTransaction();
	MemoryContextSwitchTo(pass->context);
}

static bool
is_due(const Pass *pass)
{
	ListCell   *cell;

	foreach(cell, pass->entries)
	{
		const ConfigVariable *entry = lfirst(cell);

		if (!is_same(mgrepl_config_value(latest.entries, entry->name), entry->value))
			return true;
	}
	return latest.context == NULL || latest.reload_time != pass->reload_time ||
		(latest.errors == NIL && !mgrepl_preload_is_guarded()) ||
		(latest.errors != NIL && TimestampDifferenceExceeds(latest.time, pass->time, RETRY_MS));
}

void
mgrepl_config_watch(void)
{
	MemoryContext caller = CurrentMemoryContext;
	MgNodeState state = mgrepl_node_state();
	bool		has_caught_up = mgrepl_node_takes_work();
	Pass		pass = {.reload_time = PgReloadTime,.time = GetCurrentTimestamp()};

	/*
	 * A restored backup must keep the settings that isolate it.  During a transfer, the joiner has
	 * applied newer entries than this node's data has.
	 */
	if ((state != MG_NODE_JOINER && state != MG_NODE_JOINED && !has_caught_up) ||
		mgrepl_transfer_stage_runs(mgrepl_transfer_stage()))
		return;
	pass.context = AllocSetContextCreate(TopMemoryContext, "mgrepl settings", ALLOCSET_SMALL_SIZES);
	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	MemoryContextSwitchTo(pass.context);
	pass.entries = mgrepl_config_entries();
	pass.founding = mgrepl_config_founding();
	mgrepl_config_watch_secrets();
	PopActiveSnapshot();
	CommitTransactionCommand();
	MemoryContextSwitchTo(pass.context);
	if (is_due(&pass))
	{
		MemoryContext previous = latest.context;

		pass.state = mgrepl_config_read(STATE_FILE, LOG);
		(void) attempt(&pass, renew_guard, "session_preload_libraries", NULL);
		run_pass(&pass);
		if (pass.needs_reload)
			ProcessConfigFile(PGC_SIGHUP);	/* the next answer must know the pending restarts */
		follow_rules(&pass);
		(void) attempt(&pass, save_configuration, MG_CONFIGURATION_FILE,
					   "# A copy of this node's settings for its backups.  Editing it has no "
					   "effect.\n");
		latest = pass;
		pass.context = previous;
	}
	if (has_caught_up)
		mgrepl_secrets_note_applied();
	MemoryContextSwitchTo(caller);
	if (pass.context != NULL)
		MemoryContextDelete(pass.context);
}

/* ---- reporting ---- */

void
mgrepl_config_need_workers(int n)
{
	workers_needed = n;
}

static bool
lacks_workers(void)
{
	return mgrepl_databases[0] != '\0' && max_worker_processes < workers_needed;
}

/* "state" or "state|detail" */
static const char *
state_of(const char *name, const char *wanted, const List *config)
{
	const struct config_generic *setting = mgrepl_config_definition(name);
	const ConfigVariable *own = mgrepl_config_find(config, name);
	const char *error = mgrepl_config_value(latest.errors, name);

	if (error != NULL)
		return psprintf("rejected|%s", error);
	if (wanted != NULL && own != NULL && !mgrepl_config_is_equal(name, own->value, wanted))
		return psprintf("overridden|%s (%s)", shown(name, own->value), own->filename);

	/* A reload applies nothing if a file has an error.  A revoked rule would then stay in force. */
	if (strcmp(name, MGREPL_HBA_SETTING) == 0 &&
		strcmp(own != NULL ? own->value : "", GetConfigOption(name, false, false)) != 0)
		return "rejected|the configuration was not reloaded; see pg_file_settings";
	if (strcmp(name, MGREPL_HBA_SETTING) == 0 && latest.hidden_rules != NULL)
		return psprintf("%s|%s", latest.hidden_entirely ? "overridden" : "applied",
						latest.hidden_rules);
	if ((setting != NULL && (setting->status & GUC_PENDING_RESTART) != 0) ||
		(strcmp(name, "mgrepl.databases") == 0 && lacks_workers()))
		return "pending restart";
	return "applied";
}

List *
mgrepl_config_facts(void)
{
	List	   *config = mgrepl_config_read_all();
	List	   *facts = mgrepl_config_put(NIL, "lacks workers", lacks_workers() ? "yes" : "no");
	ListCell   *cell;

	foreach(cell, latest.entries)
	{
		const ConfigVariable *entry = lfirst(cell);
		char	   *state = pstrdup(state_of(entry->name, mg_entry_value(entry->value), config));

		state[pg_mbcliplen(state, (int) strlen(state), FACT_BYTES_MAX)] = '\0';
		facts = mgrepl_config_put(facts, psprintf("entry %.63s %lld", entry->name,
												  strtoll(entry->value, NULL, 10)), state);
	}
	return facts;
}
