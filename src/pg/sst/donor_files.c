/*
 * pg/sst/donor_files.c - see donor_files.h.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <unistd.h>

#include "common/string.h"
#include "lib/stringinfo.h"
#include "storage/fd.h"

#include "pg/condition/new_node.h"
#include "pg/sst/donor_files.h"
#include "pg/sst/swap.h"

#define HBA_FILE		"pg_hba.conf"
#define IDENT_FILE		"pg_ident.conf"
#define TEMPORARY_FILE	"pgsql_tmp.mgrepl_donor_file"

/* The first line of a certificate or key that was generated for one node begins with this. */
#define GENERATED_MARK	"Created by mgrepl"

/* ---- files ---- */

/* A file that does not exist is empty. */
static StringInfo
read_file(const char *path)
{
	StringInfo	content = makeStringInfo();
	FILE	   *file = AllocateFile(path, PG_BINARY_R);
	char		block[BLCKSZ];
	size_t		n;

	if (file == NULL && errno == ENOENT)
		return content;
	while (file != NULL && (n = fread(block, 1, sizeof(block), file)) > 0)
		appendBinaryStringInfo(content, block, (int) n);
	if (file == NULL || ferror(file) || FreeFile(file) != 0)
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not read file \"%s\": %m", path)));
	return content;
}

/* Creates the file's directory if necessary.  PostgreSQL refuses a key that others can read. */
static void
write_file(const char *path, const char *content, size_t len)
{
	char	   *directory = pstrdup(path);
	FILE	   *file = AllocateFile(TEMPORARY_FILE, PG_BINARY_W);

	if (file == NULL || fchmod(fileno(file), S_IRUSR | S_IWUSR) != 0 ||
		fwrite(content, 1, len, file) != len || FreeFile(file) != 0)
		ereport(ERROR,
				(errcode_for_file_access(), errmsg("could not write file \"%s\": %m", path)));
	get_parent_directory(directory);
	if (directory[0] != '\0')
		(void) MakePGDirectory(directory);
	(void) durable_rename(TEMPORARY_FILE, path, ERROR);
}

static char *
staged(const char *name)
{
	return psprintf(MGREPL_STAGING_DIR "/%s", name);
}

/* ---- which files ---- */

/* Do the access rules include this entry of the data directory, as a list of names or as rules? */
static bool
is_included(const char *rules, const char *entry)
{
	const char *list = psprintf("@%s", entry);
	char	   *rest = pstrdup(rules);
	char	   *line;

	while ((line = strsep(&rest, "\n")) != NULL)
	{
		line += strspn(line, " \t");
		line[strcspn(line, "#")] = '\0';
		if (strstr(line, strncmp(line, "include", strlen("include")) == 0 ? entry : list) != NULL)
			return true;
	}
	return false;
}

static bool
is_tls_file(const char *name)
{
	return pg_str_endswith(name, ".crt") || pg_str_endswith(name, ".crl") ||
		pg_str_endswith(name, ".key") || pg_str_endswith(name, ".pem");
}

/* These entries hold PostgreSQL's data, or the state of the donor's node. */
static bool
is_internal(const char *entry)
{
	for (int i = 0; i < MG_DATA_ENTRIES; i++)
		if (strcmp(entry, mg_data_entries[i]) == 0)
			return true;
	return entry[0] == '.' || strncmp(entry, "mgrepl.", strlen("mgrepl.")) == 0;
}

/* ---- taking them ---- */

static void
take_file(const char *name, bool is_wanted)
{
	struct stat st;
	StringInfo	content;

	if (!(is_wanted || is_tls_file(name)) || lstat(staged(name), &st) != 0 || !S_ISREG(st.st_mode))
		return;
	content = read_file(staged(name));
	if (strncmp(content->data, GENERATED_MARK, strlen(GENERATED_MARK)) != 0)
		write_file(name, content->data, content->len);
}

static void
take_entry(const char *entry, bool is_wanted)
{
	const char *path = staged(entry);
	struct stat st;
	DIR		   *dir;
	const struct dirent *file;

	if (lstat(path, &st) != 0 || !S_ISDIR(st.st_mode))
	{
		take_file(entry, is_wanted);
		return;
	}
	if (is_wanted)
		(void) MakePGDirectory(entry);
	dir = AllocateDir(path);
	while ((file = ReadDir(dir, path)) != NULL)
		take_file(psprintf("%s/%s", entry, file->d_name), is_wanted);
	FreeDir(dir);
}

/* Appends the lines that do or do not admit mgreplctl. */
static void
append_lines(StringInfo to, const char *text, bool of_mgreplctl)
{
	while (*text != '\0')
	{
		size_t		len = strcspn(text, "\n");
		const char *line = pnstrdup(text, len + 1);

		if (pg_str_endswith(line, MG_JOIN_LOGIN_MARK) == of_mgreplctl)
			appendStringInfoString(to, line);
		text += strlen(line);
	}
}

/* Returns the donor's rules.  mgreplctl must be able to log in after the restart too. */
static const char *
take_rules(const char *name)
{
	const char *rules = read_file(staged(name))->data;
	StringInfo	merged = makeStringInfo();

	append_lines(merged, read_file(name)->data, true);
	append_lines(merged, rules, false);
	if (rules[0] != '\0')
		write_file(name, merged->data, merged->len);
	return rules;
}

/* The server would not start without a list of names that its rules refer to. */
static void
require_lists(const char *rules)
{
	char	   *rest = pstrdup(rules);
	char	   *line;
	char	   *word;

	while ((line = strsep(&rest, "\n")) != NULL)
	{
		line[strcspn(line, "#\"")] = '\0';
		while ((word = strsep(&line, " \t\r,")) != NULL)
			if (word[0] == '@' && word[1] != '\0' && access(word + 1, R_OK) != 0)
				ereport(ERROR,
						(errcode_for_file_access(),
						 errmsg("could not read file \"%s\", which the donor's access rules "
								"refer to: %m", word + 1),
						 errhint("Provide that file on this machine, or keep it in the donor's "
								 "data directory with a name that ends in \".conf\".")));
	}
}

bool
mgrepl_donor_files_are_requested(void)
{
	return mg_join_request_get(mgrepl_new_node_request(), MG_JOIN_TAKES_FILES) != NULL;
}

void
mgrepl_donor_files_take(void)
{
	const char *rules;
	DIR		   *dir;
	const struct dirent *entry;

	if (!mgrepl_donor_files_are_requested())
		return;
	rules = psprintf("%s\n%s", take_rules(HBA_FILE), take_rules(IDENT_FILE));
	dir = AllocateDir(MGREPL_STAGING_DIR);
	while ((entry = ReadDir(dir, MGREPL_STAGING_DIR)) != NULL)
		if (!is_internal(entry->d_name) && strcmp(entry->d_name, HBA_FILE) != 0 &&
			strcmp(entry->d_name, IDENT_FILE) != 0)
			take_entry(entry->d_name, is_included(rules, entry->d_name));
	FreeDir(dir);
	require_lists(rules);
}

static void
stage_file(const char *name, const char *escaped)
{
	size_t		len;
	unsigned char *content = PQunescapeBytea((const unsigned char *) escaped, &len);

	if (content == NULL)
		ereport(ERROR, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	if (!path_is_relative_and_below_cwd(name) || strstr(name, "/..") != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_NAME),
				 errmsg("invalid file name from the donor: \"%s\"", name)));
	write_file(staged(name), (const char *) content, len);
	PQfreemem(content);
}

void
mgrepl_donor_files_fetch(PGconn *donor)
{
	mg_trouble	trouble;
	PGresult   *files;

	if (!mgrepl_donor_files_are_requested())
		return;
	files = mg_donor_rows(donor, "SELECT name, content FROM mgrepl.transfer_files()", &trouble);
	if (files == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_CONNECTION_FAILURE),
				 errmsg("could not read the donor's files: %s", trouble.error)));
	(void) MakePGDirectory(MGREPL_STAGING_DIR);
	for (int i = 0; i < PQntuples(files); i++)
		if (!PQgetisnull(files, i, 1))
			stage_file(PQgetvalue(files, i, 0), PQgetvalue(files, i, 1));
	PQclear(files);
	mgrepl_donor_files_take();
	mgrepl_swap_discard();
}
