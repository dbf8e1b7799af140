/*
 * pg/config/validate.c - see validate.h.
 *
 * ALTER SYSTEM checks one value at a time, and accepts values with which the server cannot start.
 * On all nodes at once, that would be an outage.  So "postgres -C shared_memory_size" is run on a
 * stub of the data directory.  It compares the settings with each other, and loads the libraries.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <unistd.h>

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "common/file_utils.h"
#include "miscadmin.h"
#include "replication/slot.h"
#include "storage/copydir.h"
#include "storage/fd.h"
#include "storage/latch.h"
#include "storage/pg_shmem.h"
#include "utils/timestamp.h"

#include "host/os/program.h"
#include "pg/config/files.h"
#include "pg/config/hba.h"
#include "pg/config/preload.h"
#include "pg/config/resources.h"
#include "pg/config/validate.h"
#include "pg/util/compat.h"
#include "pg/util/waits.h"
#include "sst/setting_table.h"

#define TRIAL_MS	30000
#define LIBRARIES	"shared_preload_libraries"

/* The trial reads these, and runs in another directory. */
static const char *const tls_paths[] = {
	"ssl_ca_file", "ssl_cert_file", "ssl_crl_dir", "ssl_crl_file", "ssl_dh_params_file",
	"ssl_key_file"
};

/*
 * A setting that PostgreSQL hides names a file or holds a secret, and every role can read a plain
 * entry.  The exceptions are the access rules, which are sealed, and the list of libraries.
 */
static bool
is_per_node(const struct config_generic *setting)
{
	if (!mg_setting_has(setting->name, MG_SETTING_SETTABLE) || setting->group == DEVELOPER_OPTIONS)
		return true;
	return (setting->flags & (GUC_SUPERUSER_ONLY | GUC_NO_SHOW_ALL)) != 0 &&
		strcmp(setting->name, LIBRARIES) != 0 && strcmp(setting->name, MGREPL_HBA_SETTING) != 0;
}

/* ---- would the server start? ---- */

typedef struct Trial
{
	const List *auto_conf;
	const char *changed;		/* the name of a setting, or NULL */
	const List *forced;			/* these override all files and arguments */
	const List *config;			/* all files and arguments together */
	TimestampTz until;
	long		memory_mb;
	const char *problem;		/* NULL: the server would start */
} Trial;

static bool
wait_for_output(int fd, short events, int ms)
{
	int			wanted = WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH;

	(void) WaitLatchOrSocket(MyLatch, wanted | (events != 0 ? WL_SOCKET_READABLE : 0), fd, ms,
							 MgWaitEvent(ANSWER));
	ResetLatch(MyLatch);
	CHECK_FOR_INTERRUPTS();
	return true;
}

static bool
has_time(void *arg)
{
	return GetCurrentTimestamp() < ((Trial *) arg)->until;
}

static bool
take_line(void *arg, char *line)
{
	if (line[0] != '\0' && line[strspn(line, "0123456789")] == '\0')
		((Trial *) arg)->memory_mb = strtol(line, NULL, 10);
	return false;
}

static void
make_stub(const char *stub, const List *auto_conf)
{
	(void) pg_mkdir_p(psprintf("%s/global", stub), S_IRWXU);
	copy_file("PG_VERSION", psprintf("%s/PG_VERSION", stub));
	LWLockAcquire(ControlFileLock, LW_SHARED);
	copy_file(XLOG_CONTROL_FILE, psprintf("%s/" XLOG_CONTROL_FILE, stub));
	LWLockRelease(ControlFileLock);
	mgrepl_config_write(psprintf("%s/" PG_AUTOCONF_FILENAME, stub), "", auto_conf);
}

static void
add_arguments(mg_program *program, const Trial *trial, const char *stub)
{
	ListCell   *cell;

	mg_program_add(program, "-Cshared_memory_size");
	foreach(cell, mgrepl_config_command_line())
	{
		const ConfigVariable *item = lfirst(cell);

		if (list_member_ptr(trial->config, item) && program->n_args < MG_PROGRAM_ARGS_MAX / 2)
			mg_program_add(program, "--%s=%s", item->name, item->value);
	}
	for (size_t i = 0; i < lengthof(tls_paths); i++)
	{
		const char *path = mgrepl_config_string(trial->config, tls_paths[i]);

		if (path[0] != '\0' && !is_absolute_path(path))
			mg_program_add(program, "--%s=%s/%s", tls_paths[i], DataDir, path);
	}
	foreach(cell, trial->forced)
	{
		const ConfigVariable *item = lfirst(cell);

		mg_program_add(program, "--%s=%s", item->name, item->value);
	}
	mg_program_add(program, "-D%s", stub);
	mg_program_add(program, "--data_directory=%s", stub);
	mg_program_add(program, "--config_file=%s", ConfigFileName);
	mg_program_add(program, "--mgrepl.gcache_dir=unused");
	mg_program_add(program, "--log_destination=stderr");
	mg_program_add(program, "--log_line_prefix=");
	mg_program_add(program, "--log_error_verbosity=terse");
}

/* Returns the first line of a log, without its level. */
static char *
first_message(const char *log)
{
	char	   *line = pnstrdup(log, strcspn(log, "\n"));
	char	   *after_level = strstr(line, ":  ");

	return after_level != NULL ? after_level + strlen(":  ") : line;
}

/* The server logs an invalid value before its FATAL message, and without the position. */
static const char *
find_invalid_value(const Trial *trial, const char *log)
{
	char	   *rest = pstrdup(log);
	ListCell   *cell;

	for (const char *line; (line = strsep(&rest, "\n")) != NULL;)
		foreach(cell, trial->config)
		{
			const ConfigVariable *item = lfirst(cell);

			if (strcasestr(line, psprintf("parameter \"%s\"", item->name)) != NULL)
				return mgrepl_config_locate(item, first_message(line));
		}
	return NULL;
}

/* Returns the cause, else the FATAL message, else the last one.  A shutdown can be logged last. */
static const char *
failure_of(const Trial *trial, mg_program *program)
{
	const char *last = mg_program_last_line(program);
	const char *fatal = strstr(program->said, "FATAL:  ");
	const char *cause = mgrepl_config_file_error();

	if (cause == NULL && fatal != NULL && strstr(fatal, "contains errors") != NULL)
		cause = find_invalid_value(trial, program->said);
	return cause != NULL ? cause : first_message(fatal != NULL ? fatal : last);
}

static void
run_in_stub(Trial *trial, const char *stub)
{
	mg_program	program = {.path = my_exec_path,.goes_on = has_time,.on_line = take_line,
	.arg = trial};
	long		machine_mb = sysconf(_SC_PHYS_PAGES) / (1024L * 1024 / sysconf(_SC_PAGESIZE));
	int			result;

	make_stub(stub, trial->auto_conf);
	add_arguments(&program, trial, stub);
	trial->until = TimestampTzPlusMilliseconds(GetCurrentTimestamp(), TRIAL_MS);
	result = mg_program_run(&program);
	if (result == MG_PROGRAM_CALLED_OFF)
		trial->problem = "the test has timed out";
	else if (result != 0)
		trial->problem = failure_of(trial, &program);
	else if (trial->memory_mb > machine_mb)
		trial->problem = psprintf("it needs %ld MB of shared memory, and the machine has %ld MB",
								  trial->memory_mb, machine_mb);
}

/* Without a name, a setting counts as changed if it waits for a restart. */
static bool
is_changed(const Trial *trial, const char *name)
{
	if (trial->changed != NULL)
		return pg_strcasecmp(trial->changed, name) == 0;
	return (mgrepl_config_definition(name)->status & GUC_PENDING_RESTART) != 0;
}

/* The stub has no replication slots, but a server does not start unless it can restore its own. */
static const char *
check_slots(const Trial *trial)
{
	const char *level = mgrepl_config_value(trial->config, "wal_level");
	const char *limit = mgrepl_config_value(trial->config, "max_replication_slots");
	int			n_slots = 0;
	bool		has_logical = false;
	int			room;

	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	for (int i = 0; i < max_replication_slots; i++)
	{
		const ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];

		n_slots += slot->in_use;
		has_logical = has_logical || (slot->in_use && SlotIsLogical(slot));
	}
	LWLockRelease(ReplicationSlotControlLock);
	level = level != NULL ? level : "replica";
	if (is_changed(trial, "wal_level") &&
		(has_logical && MG_DECODING_WAL_LEVEL > WAL_LEVEL_REPLICA ?
		 pg_strcasecmp(level, "logical") != 0 :
		 n_slots > 0 && pg_strcasecmp(level, "minimal") == 0))
		return "a replication slot needs a higher level";
	if (limit == NULL || !parse_int(limit, &room, 0, NULL))
		room = MgSettingOfType(int, mgrepl_config_definition("max_replication_slots"))->boot_val;
	if (is_changed(trial, "max_replication_slots") && room < n_slots)
		return psprintf("it has %d replication slots", n_slots);
	return NULL;
}

/*
 * Tests whether a server would start with the trial's configuration, and sets "problem" if not.
 * The caller has set "auto_conf", "changed" and "forced".
 */
static void
run_trial(Trial *trial)
{
	/* The server removes what a crash leaves there. */
	char	   *stub = psprintf("%s/base/" PG_TEMP_FILES_DIR "/" PG_TEMP_FILE_PREFIX "%d.trial",
								DataDir, MyProcPid);
	mg_wait_function usual_wait = mg_wait;

	/* A changed value must also work once the argument that hides it is removed. */
	trial->config = mgrepl_config_with(trial->auto_conf, trial->changed);
	trial->problem = check_slots(trial);
	if (trial->problem != NULL)
		return;
	mg_wait = wait_for_output;
	mg_program_at_fork = PGSharedMemoryDetach;
	PG_TRY();
	{
		run_in_stub(trial, stub);
	}
	PG_FINALLY();
	{
		mg_wait = usual_wait;
		mg_program_stop();
		(void) rmtree(stub, true);
		SetLatch(MyLatch);		/* the wait may have consumed a wake-up */
	}
	PG_END_TRY();
}

bool
mgrepl_config_affects_start(const struct config_generic *setting)
{
	return setting->context == PGC_POSTMASTER ||
		(setting->context == PGC_SIGHUP && setting->group != CUSTOM_OPTIONS);
}

const char *
mgrepl_config_start_problem(const List *auto_conf, const char *changed)
{
	Trial		trial = {.auto_conf = auto_conf,.changed = changed};

	run_trial(&trial);
	return trial.problem != NULL ? trial.problem :
		mgrepl_config_missing_resource(trial.config, trial.memory_mb);
}

const char *
mgrepl_config_trial(const List *auto_conf)
{
	Trial		trial = {.auto_conf = auto_conf};

	run_trial(&trial);
	return trial.problem;
}

static const char *
in_data_directory(const char *path)
{
	return is_absolute_path(path) ? path : psprintf("%s/%s", DataDir, path);
}

const char *
mgrepl_config_tls_problem(const char *cert, const char *key)
{
	List	   *auto_conf = mgrepl_config_read(PG_AUTOCONF_FILENAME, ERROR);
	List	   *forced = mgrepl_config_put(NIL, "ssl", "on");
	Trial		with = {.auto_conf = auto_conf,.changed = "ssl"};
	Trial		without = with;

	forced = mgrepl_config_put(forced, "ssl_cert_file", in_data_directory(cert));
	with.forced = mgrepl_config_put(forced, "ssl_key_file", in_data_directory(key));
	run_trial(&with);
	if (with.problem == NULL)
		return NULL;

	without.forced = mgrepl_config_put(NIL, "ssl", "off");
	run_trial(&without);
	if (without.problem != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIG_FILE_ERROR),
				 errmsg("could not test TLS, because the server would not start: %s",
						without.problem),
				 errhint("Correct the configuration.")));
	return with.problem;
}

/* The settings that need resources of the machine are per-node, so those are not checked. */
static void
check_start(const char *name, const char *value)
{
	List	   *auto_conf = mgrepl_config_read(PG_AUTOCONF_FILENAME, ERROR);
	Trial		trial = {.auto_conf = mgrepl_config_put(auto_conf, name, value),.changed = name};

	run_trial(&trial);
	if (trial.problem != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the server would not start after this change of \"%s\": %s", name,
						trial.problem),
				 errhint("Choose another value, or first change what it conflicts with.")));
}

/* After a reset, the list in postgresql.conf applies. */
static void
check_libraries(const char *value)
{
	if (value == NULL)
		value = mgrepl_config_value(mgrepl_config_with(NIL, NULL), LIBRARIES);
	if (mgrepl_preload_find(value) == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the server would start without mgrepl in " LIBRARIES),
				 errhint("Set the whole list, with commas and without inner quotes, as in "
						 "'mgrepl, pg_stat_statements'.")));
}

void
mgrepl_config_validate(const char *name, const char *value)
{
	const struct config_generic *setting = mgrepl_config_definition(name);

	if (setting == NULL && value == NULL)
		return;
	if (setting == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("unrecognized configuration parameter \"%s\"", name),
				 errhint("The library of an extension's parameter must be preloaded.")));

	/* A configuration file cannot have a name with two dots. */
	if (setting->context == PGC_INTERNAL || strchr(name, '.') != strrchr(name, '.') ||
		(setting->flags & (GUC_DISALLOW_IN_FILE | GUC_DISALLOW_IN_AUTO_FILE)) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_CANT_CHANGE_RUNTIME_PARAM),
				 errmsg("parameter \"%s\" cannot be changed", name)));
	if (is_per_node(setting))
		ereport(ERROR,
				(errcode(ERRCODE_CANT_CHANGE_RUNTIME_PARAM),
				 errmsg("parameter \"%s\" is a per-node setting", name),
				 errhint("Change it on each node, with ALTER SYSTEM or in postgresql.conf.")));
	if (value != NULL && strpbrk(value, "\r\n") != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the value of a cluster setting must not contain a newline")));
	if (value != NULL)
		(void) set_config_option(name, value, PGC_POSTMASTER, PGC_S_FILE, GUC_ACTION_SET, false,
								 ERROR, false);
	if (strcmp(setting->name, LIBRARIES) == 0)
		check_libraries(value);
	if (mgrepl_config_affects_start(setting))
		check_start(name, value);
}

bool
mgrepl_config_accepts(const char *name, const char *value)
{
	return set_config_option(name, value, PGC_POSTMASTER, PGC_S_FILE, GUC_ACTION_SET, false, DEBUG3,
							 false) != 0;
}
