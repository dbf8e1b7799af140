/*
 * cli/restore/target.c - see target.h.
 */
#include "cli/restore/target.h"

#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "cli/restore/archive.h"
#include "cli/restore/times.h"

#define TIME_SETTING	"recovery_target_time"

static const char *const targets[] = {
	"recovery_target", "recovery_target_lsn", "recovery_target_name", TIME_SETTING,
	"recovery_target_xid"
};

bool
cli_recovery_is_setting(const char *name)
{
	return strcasecmp(name, "restore_command") == 0 ||
		strncasecmp(name, "recovery_target", strlen("recovery_target")) == 0;
}

/* The server rejects any recovery target, even an empty one, after one has been set. */
static bool
move_settings(cli_restore *p)
{
	conf	   *given = &p->node.settings;
	bool		good = (p->mark == NULL || conf_set(given, "recovery_target_name", p->mark)) &&
		(p->time == NULL || conf_set(given, TIME_SETTING, p->time)) &&
		conf_set(&p->recovery, "recovery_target_action", "promote") &&
		conf_set(&p->recovery, "recovery_target_timeline", "current");

	for (size_t i = 0; good && i < lengthof(targets); i++)
	{
		const char *value = conf_get(given, targets[i]);

		if (value == NULL || value[0] == '\0')
			good = conf_set(&p->recovery, targets[i], "");
	}
	for (conf_setting *s = given->list; good && s < given->list + given->n; s++)
		if (s->value != NULL && cli_recovery_is_setting(s->name))
			good = conf_set(&p->recovery, s->name, s->value) && conf_set(given, s->name, NULL);
	if (!good)
		cli_error("there are too many settings");
	return good;
}

/* A restore_command from --set has precedence, as all settings from there have. */
static bool
choose_archive(cli_restore *p)
{
	const char *setting = conf_get(&p->recovery, "restore_command");
	char	   *fetch;
	bool		good;

	p->wal = (cli_wal_source) {.pgdata = p->node.server.pgdata,.backup = p->backup,
		.identifier = cli_archive_identifier(p->backup),
	.command = setting != NULL ? pg_strdup(setting) : p->command};
	if (p->wal.command == NULL && p->archive == NULL)
	{
		cli_error("restore needs either --archive=DIR or --restore-command=COMMAND");
		return false;
	}
	if (p->wal.command == NULL && ((p->wal.archive = realpath(p->archive, NULL)) == NULL ||
								   access(p->wal.archive, R_OK | X_OK) != 0))
	{
		cli_error("could not open archive \"%s\": %m", p->archive);
		return false;
	}
	if (access(cli_own_path(), X_OK) != 0)
	{
		cli_error("the server cannot run \"%s\", which reads the archive: %m", cli_own_path());
		return false;
	}
	fetch = cli_wal_fetch_command(&p->wal);
	good = conf_set(&p->recovery, "restore_command", fetch);
	free(fetch);
	return good;
}

/* The server gets the time in one format, because its setting accepts fewer than SQL does. */
static bool
read_time(cli_restore *p, const cli_saved *config)
{
	static const char *const names[] = {"timezone", "datestyle", "timezone_abbreviations"};
	static char text[CLI_TIME_BYTES];
	const char *given = conf_get(&p->recovery, TIME_SETTING);
	conf		settings = {.n = 0};
	bool		good;

	if (given[0] == '\0')
		return true;
	for (size_t i = 0; i < lengthof(names); i++)
	{
		const char *value = conf_get(&p->node.settings, names[i]);

		if (value != NULL || (value = cli_saved_get(config, names[i], NULL)) != NULL)
			(void) conf_set(&settings, names[i], value);
	}
	good = cli_time_evaluate(p->node.server.bindir, &settings, given, &p->time_us);
	conf_free(&settings);
	p->time = cli_time_text(p->time_us, text);
	return good && conf_set(&p->recovery, TIME_SETTING, p->time);
}

bool
cli_target_plan(cli_restore *p, const cli_saved *config)
{
	int			n_targets = 0;

	if (!move_settings(p))
		return false;
	for (size_t i = 0; i < lengthof(targets); i++)
		n_targets += conf_get(&p->recovery, targets[i])[0] != '\0';
	p->has_target = n_targets > 0;
	if (n_targets > 1)
		cli_error("more than one recovery target is specified");
	else if (p->has_target && p->accepts_earlier_end)
		cli_error("--earlier-end cannot be used with a recovery target");
	else
		return choose_archive(p) && read_time(p, config);
	return false;
}
