/*
 * pg/config/hba.c - see hba.h.
 *
 * Each written line ends with MARK, so a damaged block cannot take other lines with it.
 * An included file would be simpler, but PostgreSQL 15 has no such directive.  The rules are parsed
 * by the function behind pg_hba_file_rules, whose interface is the same in all versions.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <unistd.h>

#include "common/string.h"
#include "executor/executor.h"
#include "executor/spi.h"
#include "storage/fd.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/wait_event.h"

#include "pg/config/hba.h"
#include "pg/util/run_as.h"

#define MARK			" # managed by mgreplctl hba"
#define HEADING			"# Rules of the cluster. Edits of these lines are undone." MARK "\n"
#define BLANKS			" \t"
#define RULES_BYTES_MAX	32768

static char *configured_rules;

void
mgrepl_hba_define(void)
{
	DefineCustomStringVariable(MGREPL_HBA_SETTING, "Records to keep at the end of pg_hba.conf.",
							   "Semicolons separate the records.", &configured_rules, "",
							   PGC_SIGHUP, 0, NULL, NULL, NULL);
}

/* ---- checks ---- */

/* Runs pg_hba_file_rules() on another file. */
static void
parse_file(char *path, ReturnSetInfo *rows)
{
	LOCAL_FCINFO(call, 0);
	FmgrInfo	function;

	fmgr_info(F_PG_HBA_FILE_RULES, &function);
	InitFunctionCallInfoData(*call, &function, 0, InvalidOid, NULL, (Node *) rows);
	MG_RUN_WITH_SETTINGS(0);
	{
		MG_RUN_ASSIGN(HbaFileName, path);
		(void) FunctionCallInvoke(call);
	}
	MG_END_RUN();
}

/*
 * Returns the first error in a file and sets *line, or returns NULL.  A record that can never match
 * does not prevent a reload, so it counts only if `strict`.
 */
static const char *
find_error(char *path, bool strict, int *line)
{
	ReturnSetInfo rows = {.type = T_ReturnSetInfo,.econtext = CreateStandaloneExprContext(),
	.allowedModes = SFRM_Materialize};
	const char *found = NULL;
	TupleTableSlot *row;

	parse_file(path, &rows);
	row = MakeSingleTupleTableSlot(rows.setDesc, &TTSOpsMinimalTuple);
	while (found == NULL && tuplestore_gettupleslot(rows.setResult, true, false, row))
	{
		bool		isnull;
		bool		is_invalid = slot_attisnull(row, SPI_fnumber(rows.setDesc, "type"));
		Datum		error = slot_getattr(row, SPI_fnumber(rows.setDesc, "error"), &isnull);

		if (is_invalid || (strict && !isnull))
			found = isnull ? "the record is not valid" : TextDatumGetCString(error);
		*line = DatumGetInt32(slot_getattr(row, SPI_fnumber(rows.setDesc, "line_number"), &isnull));
	}
	ExecDropSingleTupleTableSlot(row);
	tuplestore_end(rows.setResult);
	FreeExprContext(rows.econtext, true);
	return found;
}

/* Returns why a rule cannot be shared even if PostgreSQL accepts it, or NULL. */
static const char *
why_unfit(const char *rule)
{
	bool		quoted = false;

	if (strncmp(rule, "host", strlen("host")) != 0 && strncmp(rule, "local", strlen("local")) != 0)
		return "it must begin with a connection type, such as \"host\"";
	if (strstr(rule, "ldapbindpasswd") != NULL || strstr(rule, "radiussecrets") != NULL)
		return "it contains a secret, and all roles can read the cluster's rules";
	for (const char *at = rule; *at != '\0'; at++)
	{
		quoted ^= *at == '"';
		if (*at == '\n' || *at == '\r' || (*at == '#' && !quoted))
			return "it must be one line without a comment";
		if (*at == '@' && !quoted && strchr(BLANKS ",", at[-1]) != NULL)
			return "it refers to a file, which other nodes may lack";
	}
	return quoted ? "it has an unterminated quoted string" : NULL;
}

static void
refuse_rule(int number, const char *reason)
{
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("invalid access rule %d: %s", number, reason),
			 errhint("A rule is a record of pg_hba.conf, such as "
					 "\"host all all 10.0.0.0/24 scram-sha-256\".")));
}

/* Returns one marked line for each rule. */
static char *
lines_of(const char *rules)
{
	char	   *rest = pstrdup(rules);
	StringInfoData lines;
	int			n = 0;

	initStringInfo(&lines);
	for (const char *rule; (rule = strsep(&rest, ";")) != NULL;)
	{
		rule += strspn(rule, BLANKS);
		if (rule[0] == '\0')
			continue;
		n++;
		if (why_unfit(rule) != NULL)
			refuse_rule(n, why_unfit(rule));
		appendStringInfo(&lines, "%s" MARK "\n", rule);
	}
	return lines.data;
}

static void
require(bool good, const char *action, const char *path)
{
	if (!good)
		ereport(ERROR,
				(errcode_for_file_access(), errmsg("could not %s file \"%s\": %m", action, path)));
}

void
mgrepl_hba_validate(const char *rules)
{
	char	   *lines = lines_of(rules);
	int			len = (int) strlen(lines);
	const char *error;
	File		file;
	int			line;

	if (strlen(rules) > RULES_BYTES_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("the access rules can have at most %d bytes", RULES_BYTES_MAX)));
	if (len == 0)
		return;
	file = OpenTemporaryFile(false);
	require(FileWrite(file, lines, len, 0, WAIT_EVENT_BUFFILE_WRITE) == len, "write",
			FilePathName(file));
	error = find_error(FilePathName(file), true, &line);
	FileClose(file);
	if (error != NULL)
		refuse_rule(line, error);
}

/* ---- the file ---- */

/* Reads the whole file into `all`, and its unmarked lines into `own`. */
static void
read_lines(const char *path, StringInfo all, StringInfo own)
{
	FILE	   *file = AllocateFile(path, "r");
	StringInfoData line;

	require(file != NULL, "open", path);
	initStringInfo(all);
	initStringInfo(own);
	initStringInfo(&line);
	while (pg_get_line_buf(file, &line))
	{
		appendStringInfoString(all, line.data);
		if (strstr(line.data, MARK) == NULL)
			appendStringInfoString(own, line.data);
	}
	require(!ferror(file), "read", path);
	(void) FreeFile(file);
}

/* The server cannot load a file with an invalid record, or without records. */
static void
write_checked(char *path, const char *contents, mode_t mode)
{
	FILE	   *file = AllocateFile(path, "w");
	const char *error;
	int			line = 0;

	require(file != NULL && fchmod(fileno(file), mode) == 0 && fputs(contents, file) >= 0 &&
			FreeFile(file) == 0, "write", path);
	error = find_error(path, false, &line);
	if (error != NULL || line == 0)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIG_FILE_ERROR),
				 error != NULL ? errmsg("this node's pg_hba.conf has an error: %s", error) :
				 errmsg("this node's pg_hba.conf would have no records")));
}

/* Keeps the permissions, and follows a symbolic link. */
static void
replace_file(const char *path, const char *contents)
{
	char		real[PATH_MAX];
	struct stat st = {0};
	char	   *temporary;

	require(realpath(path, real) != NULL && stat(real, &st) == 0 && access(real, W_OK) == 0,
			"write", path);
	temporary = psprintf("%s.mgrepl_tmp", real);
	PG_TRY();
	{
		write_checked(temporary, contents, st.st_mode & 0777);
		(void) durable_rename(temporary, real, ERROR);
	}
	PG_FINALLY();
	{
		(void) unlink(temporary);
	}
	PG_END_TRY();
}

bool
mgrepl_hba_install(void)
{
	const char *lines = lines_of(configured_rules);
	StringInfoData present;
	StringInfoData wanted;

	read_lines(HbaFileName, &present, &wanted);
	if (lines[0] != '\0')
		appendStringInfo(&wanted, "%s" HEADING "%s",
						 wanted.len > 0 && wanted.data[wanted.len - 1] != '\n' ? "\n" : "", lines);
	if (strcmp(present.data, wanted.data) == 0)
		return false;
	mgrepl_hba_validate(configured_rules);
	replace_file(HbaFileName, wanted.data);
	ereport(LOG, (errmsg("mgrepl: updated the cluster's rules in \"%s\"", HbaFileName)));
	return true;
}
