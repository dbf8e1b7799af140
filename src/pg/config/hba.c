/*
 * pg/config/hba.c - see hba.h.
 *
 * Each written line ends with MARK, so a damaged block cannot take other lines with it.
 * An included file would be simpler, but PostgreSQL 15 has no such directive.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <unistd.h>

#include "catalog/pg_authid.h"
#include "common/string.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/tuplestore.h"
#include "utils/wait_event.h"

#include "pg/config/hba.h"
#include "pg/config/hba_record.h"
#include "pg/node/upgrade.h"
#include "sst/login.h"
#include "sst/settings.h"

#define MARK			" # managed by mgreplctl hba"
#define HEADING			"# Rules of the cluster. Edits of these lines are undone." MARK "\n"
#define BLANKS			" \t"
#define RULES_BYTES_MAX	32768
#define TRANSFER_ROLES	"+" MG_TRANSFER_ROLE

PG_FUNCTION_INFO_V1(mgrepl_hba_overlaps);

static char *configured_rules;

/* PostgreSQL would show the rules to members of pg_read_all_settings, as release 1.7 expects. */
static const char *
show_rules(void)
{
	return superuser() || !mgrepl_upgrade_is_complete() ? configured_rules : "(secret)";
}

/* pg_settings would show the value in its column reset_val, whatever the show hook does. */
void
mgrepl_hba_define(void)
{
	DefineCustomStringVariable(MGREPL_HBA_SETTING, "Records to keep at the end of pg_hba.conf.",
							   "Semicolons separate the records.", &configured_rules, "",
							   PGC_SIGHUP, GUC_SUPERUSER_ONLY | GUC_NO_SHOW_ALL, NULL, NULL,
							   show_rules);
}

/* ---- checks ---- */

/*
 * Returns the first record with an error, or NULL.  A record that can never match does not prevent
 * a start or a reload, so it counts only if `strict`.
 */
static MgHbaRecord *
find_error(const List *records, bool strict)
{
	ListCell   *cell;

	foreach(cell, records)
	{
		MgHbaRecord *record = lfirst(cell);

		if (!record->is_valid || (strict && record->error != NULL))
			return record;
	}
	return NULL;
}

static char *
describe_error(const MgHbaRecord *record)
{
	return psprintf("%s, line %d: %s", record->file, record->line, record->error);
}

const char *
mgrepl_hba_start_problem(void)
{
	List	   *records;
	const MgHbaRecord *wrong;

	if (access(HbaFileName, R_OK) != 0)
		return psprintf("it could not read \"%s\": %m", HbaFileName);
	records = mgrepl_hba_read(HbaFileName);
	if (records == NIL)
		return psprintf("%s has no records", HbaFileName);
	wrong = find_error(records, false);
	return wrong != NULL ? describe_error(wrong) : NULL;
}

/* Returns why a rule cannot be shared even if PostgreSQL accepts it, or NULL. */
static const char *
why_unfit(const char *rule)
{
	const char *type = rule + (rule[0] == '"');
	bool		quoted = false;

	if (strncmp(type, "host", strlen("host")) != 0 && strncmp(type, "local", strlen("local")) != 0)
		return "it must begin with a connection type, such as \"host\"";
	if (strstr(rule, "ldapbindpasswd") != NULL || strstr(rule, "radiussecrets") != NULL)
		return "it contains a secret, which the server would write to its log";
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

/* mgreplctl hba reads the number in this message. */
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

/* Returns one record for each rule, or raises an error. */
static List *
parse_rules(const char *rules)
{
	char	   *lines = lines_of(rules);
	int			len = (int) strlen(lines);
	const MgHbaRecord *wrong;
	List	   *records;
	File		file;

	if (strlen(rules) > RULES_BYTES_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("the access rules can have at most %d bytes", RULES_BYTES_MAX)));
	if (len == 0)
		return NIL;
	file = OpenTemporaryFile(false);
	require(FileWrite(file, lines, len, 0, WAIT_EVENT_BUFFILE_WRITE) == len, "write",
			FilePathName(file));
	records = mgrepl_hba_read(FilePathName(file));
	FileClose(file);
	wrong = find_error(records, true);
	if (wrong != NULL)
		refuse_rule(wrong->line, wrong->error);
	return records;
}

void
mgrepl_hba_validate(const char *rules)
{
	(void) parse_rules(rules);
}

/* ---- hidden rules ---- */

Datum
mgrepl_hba_overlaps(PG_FUNCTION_ARGS)
{
	static const char *const effects[] = {
		[MG_HBA_EXCEPTION] = "exception", [MG_HBA_OVERLAPS] = "overlaps",
		[MG_HBA_WEAKENS] = "weakens", [MG_HBA_HIDES] = "hides"
	};
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	List	   *records = parse_rules(text_to_cstring(PG_GETARG_TEXT_PP(0)));
	ListCell   *cell;

	InitMaterializedSRF(fcinfo, 0);
	for (int later = 0; later < list_length(records); later++)
		foreach(cell, mgrepl_hba_find_overlaps(records, later))
		{
			const MgHbaOverlap *overlap = lfirst(cell);
			Datum		values[] = {Int32GetDatum(overlap->earlier), Int32GetDatum(later),
			CStringGetTextDatum(effects[overlap->effect])};
			bool		nulls[lengthof(values)] = {false};

			tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
		}
	return (Datum) 0;
}

/* The first n_own records are the node's, and the others are the cluster's rules. */
static char *
name_of(const List *records, int n_own, int index)
{
	const MgHbaRecord *record = list_nth(records, index);
	const char *slash = last_dir_separator(record->file);

	return index >= n_own ? psprintf("rule %d", index - n_own + 1) :
		psprintf("%s:%d", slash != NULL ? slash + 1 : record->file, record->line);
}

/* These lines are meant to precede every rule. */
static bool
is_for_transfers(const MgHbaRecord *record)
{
	return list_length(record->roles) == 1 && strcmp(linitial(record->roles), TRANSFER_ROLES) == 0;
}

const char *
mgrepl_hba_find_hidden(bool *entirely)
{
	int			n_rules = 0;
	int			n_own;
	List	   *records;
	StringInfoData partly;
	ListCell   *cell;

	for (const char *at = lines_of(configured_rules); *at != '\0'; at++)
		n_rules += *at == '\n';
	records = n_rules > 0 ? mgrepl_hba_read(HbaFileName) : NIL;
	n_own = Max(list_length(records) - n_rules, 0);
	initStringInfo(&partly);
	for (int i = n_own; i < list_length(records); i++)
	{
		const char *rule = name_of(records, n_own, i);
		const char *prefix = psprintf("%s%s does not reject clients that match ",
									  partly.len > 0 ? "; " : "", rule);

		foreach(cell, mgrepl_hba_find_overlaps(records, i))
		{
			const MgHbaOverlap *overlap = lfirst(cell);
			int			earlier = overlap->earlier;

			*entirely = overlap->effect == MG_HBA_HIDES;
			if (*entirely)
				return psprintf("%s is hidden by %s", rule, name_of(records, n_own, earlier));
			if (earlier >= n_own || !mgrepl_hba_rejects(list_nth(records, i)) ||
				is_for_transfers(list_nth(records, earlier)))
				continue;
			appendStringInfo(&partly, "%s%s", prefix, name_of(records, n_own, earlier));
			prefix = ", ";
		}
	}
	return partly.len > 0 ? partly.data : NULL;
}

/* ---- the file ---- */

/* Reads the whole file into `all`, and lines without `mark` into `own`.  Returns their numbers. */
static List *
read_lines(const char *path, const char *mark, StringInfo all, StringInfo own)
{
	FILE	   *file = AllocateFile(path, "r");
	List	   *numbers = NIL;
	StringInfoData line;

	require(file != NULL, "open", path);
	initStringInfo(all);
	initStringInfo(own);
	initStringInfo(&line);
	for (int number = 1; pg_get_line_buf(file, &line); number++)
	{
		appendStringInfoString(all, line.data);
		if (strstr(line.data, mark) != NULL)
			continue;
		appendStringInfoString(own, line.data);
		numbers = lappend_int(numbers, number);
	}
	require(!ferror(file), "read", path);
	(void) FreeFile(file);
	return numbers;
}

/* The server cannot load a file with an invalid record, or without records. */
static void
write_checked(char *path, const char *contents, mode_t mode, const List *own_lines)
{
	FILE	   *file = AllocateFile(path, "w");
	List	   *records;
	MgHbaRecord *wrong;

	require(file != NULL && fchmod(fileno(file), mode) == 0 && fputs(contents, file) >= 0 &&
			FreeFile(file) == 0, "write", path);
	records = mgrepl_hba_read(path);
	wrong = find_error(records, false);

	/* Report the position in the present file, because this one is removed. */
	if (wrong != NULL && strcmp(wrong->file, path) == 0 && wrong->line <= list_length(own_lines))
	{
		wrong->file = HbaFileName;
		wrong->line = list_nth_int(own_lines, wrong->line - 1);
	}
	if (wrong != NULL || records == NIL)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIG_FILE_ERROR),
				 wrong != NULL ?
				 errmsg("this node's pg_hba.conf has an error: %s", describe_error(wrong)) :
				 errmsg("this node's pg_hba.conf would have no records")));
}

/* Keeps the permissions, and follows a symbolic link. */
static void
replace_file(const char *path, const char *contents, const List *own_lines)
{
	char		real[PATH_MAX];
	struct stat st = {0};
	char	   *temporary;

	require(realpath(path, real) != NULL && stat(real, &st) == 0 && access(real, W_OK) == 0,
			"write", path);
	temporary = psprintf("%s.mgrepl_tmp", real);
	PG_TRY();
	{
		write_checked(temporary, contents, st.st_mode & 0777, own_lines);
		(void) durable_rename(temporary, real, ERROR);
	}
	PG_FINALLY();
	{
		(void) unlink(temporary);
	}
	PG_END_TRY();
}

/* Serializes the writers of the file.  The lock names no existing object. */
static void
lock_file(void)
{
	LockSharedObject(AuthIdRelationId, InvalidOid, 0, ExclusiveLock);
}

bool
mgrepl_hba_put_first(const char *mark, const char *lines)
{
	StringInfoData present;
	StringInfoData own;
	List	   *own_lines;
	const char *wanted;
	bool		differs;

	lock_file();
	own_lines = read_lines(HbaFileName, mark, &present, &own);
	wanted = psprintf("%s%s", lines, own.data);
	for (const char *at = lines; (at = strchr(at, '\n')) != NULL; at++)
		own_lines = lcons_int(0, own_lines);
	differs = strcmp(present.data, wanted) != 0;
	if (differs)
		replace_file(HbaFileName, wanted, own_lines);
	UnlockSharedObject(AuthIdRelationId, InvalidOid, 0, ExclusiveLock);
	return differs;
}

bool
mgrepl_hba_install(void)
{
	const char *lines = lines_of(configured_rules);
	StringInfoData present;
	StringInfoData wanted;
	List	   *own_lines;

	lock_file();
	own_lines = read_lines(HbaFileName, MARK, &present, &wanted);
	if (lines[0] != '\0')
		appendStringInfo(&wanted, "%s" HEADING "%s",
						 wanted.len > 0 && wanted.data[wanted.len - 1] != '\n' ? "\n" : "", lines);
	if (strcmp(present.data, wanted.data) == 0)
		return false;
	mgrepl_hba_validate(configured_rules);
	replace_file(HbaFileName, wanted.data, own_lines);
	ereport(LOG, (errmsg("mgrepl: updated the cluster's rules in \"%s\"", HbaFileName)));
	return true;
}
