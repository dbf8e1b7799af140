/*
 * cli/restore/times.c - see times.h.
 *
 * Only a server with a data directory has SQL's parser of times, and none may be running.  So a
 * time in another format than that of cli_time_text() is read by a temporary single-user server.
 */
#include "cli/restore/times.h"

#include <ctype.h>
#include <inttypes.h>
#include <time.h>

#include "cli/restore/wal_file.h"

#define US_PER_S	INT64_C(1000000)

/* The second statement shows whether the time depends on the zone. */
#define SELECT_TIME \
	"SELECT (extract(epoch FROM current_setting('mgreplctl.time')::timestamptz) * 1000000)::int8" \
	" AS us;"
#define STATEMENTS	"BEGIN\n" SELECT_TIME "\nSET timezone = 'UTC-13:13'\n" SELECT_TIME "\n"

typedef struct answers
{
	int			n;
	int64_t		time_us[2];
	char		error[512];
} answers;

bool
cli_time_parse(const char *text, int64_t *time_us)
{
	struct tm	time = {0};
	struct tm	zone = {0};
	int64_t		fraction_us = 0;
	int			day;

	text += strspn(text, " ");
	text = strspn(text, "0123456789") == 4 ? strptime(text, "%Y-%m-%d", &time) : NULL;
	text = text != NULL ? strptime(text + (*text == 'T'), " %H:%M:%S", &time) : NULL;
	if (text == NULL)
		return false;
	if (*text == '.')
		for (int64_t unit = US_PER_S / 10; isdigit((unsigned char) *++text) && unit > 0; unit /= 10)
			fraction_us += (*text - '0') * unit;
	text = strcmp(text, " UTC") == 0 ? "" : strptime(text, " %z", &zone);

	/* timegm() turns a day that does not exist into one of the next month. */
	day = time.tm_mday;
	*time_us = (timegm(&time) - zone.tm_gmtoff) * US_PER_S + fraction_us;
	return text != NULL && *text == '\0' && time.tm_mday == day;
}

const char *
cli_time_text(int64_t time_us, char text[CLI_TIME_BYTES])
{
	time_t		seconds = time_us / US_PER_S;
	struct tm	time = {0};
	size_t		len;

	(void) gmtime_r(&seconds, &time);
	len = strftime(text, CLI_TIME_BYTES, "%Y-%m-%d %H:%M:%S", &time);
	snprintf(text + len, CLI_TIME_BYTES - len, ".%06d+00", (int) (time_us % US_PER_S));
	return text;
}

static bool
on_answer(void *arg, char *line)
{
	answers    *a = arg;
	const char *value = strstr(line, " us = \"");
	const char *error = strstr(line, "ERROR:  ");

	if (error != NULL && a->error[0] == '\0')
		strlcpy(a->error, error + strlen("ERROR:  "), sizeof(a->error));
	else if (value != NULL && a->error[0] == '\0' && a->n < (int) lengthof(a->time_us))
		a->time_us[a->n++] = strtoll(strchr(value, '"') + 1, NULL, 10);
	return false;
}

/* Creates a cluster in `directory`, and runs the statements in it. */
static bool
ask_server(const char *bindir, const conf *settings, const char *text, const char *directory,
		   answers *a)
{
	static const char *const names[] = {"timezone", "datestyle", "timezone_abbreviations"};
	char		path[CLI_PATH_MAX];
	mg_program	program = {.path = path};

	cli_find_program(bindir, "initdb", path);
	cli_program_add(&program, (const char *const[]) {"--no-sync", "--no-locale", "--auth=reject",
	"--wal-segsize=1", directory, NULL});
	if (mg_program_run(&program) == 0)
	{
		cli_find_program(bindir, "postgres", path);
		program = (mg_program) {.path = "/bin/sh",.on_line = on_answer,.arg = a};
		cli_program_add(&program, (const char *const[]) {"-c", "printf %s \"$0\" | \"$@\"",
		STATEMENTS, path, "--single", "-F", "-D", directory, NULL});
		mg_program_add(&program, "--mgreplctl.time=%s", text);
		for (size_t i = 0; settings != NULL && i < lengthof(names); i++)
			if (conf_get(settings, names[i]) != NULL)
				mg_program_add(&program, "--%s=%s", names[i], conf_get(settings, names[i]));
		mg_program_add(&program, "postgres");
		if (mg_program_run(&program) == 0 &&
			(a->n == (int) lengthof(a->time_us) || a->error[0] != '\0'))
			return true;
	}
	cli_error("could not evaluate the time \"%s\": %s", text, mg_program_last_line(&program));
	cli_hint("Specify it as in 2027-03-01 14:30:00+00.");
	return false;
}

bool
cli_time_evaluate(const char *bindir, const conf *settings, const char *text, int64_t *time_us)
{
	char		directory[CLI_PATH_MAX];
	answers		a = {0};
	bool		good;

	if (cli_time_parse(text, time_us))
		return true;
	if (!cli_make_scratch(directory))
		return false;
	good = ask_server(bindir, settings, text, directory, &a);
	if (!cli_directory_clear(directory, false) || !good)
		return false;
	*time_us = a.time_us[0];
	if (a.error[0] != '\0')
		cli_error("\"%s\" is not a time: %s", text, a.error);
	else if (settings == NULL && a.time_us[0] != a.time_us[1])
		cli_error("\"%s\" is not a time with a zone, such as 2027-03-01 14:30:00+00", text);
	else if (*time_us < 0)
		cli_error("the time \"%s\" is before any backup", text);
	else
		return true;
	return false;
}
