/*
 * pg/access/records.c - see records.h.
 */
#include "postgres.h"

#include <unistd.h>

#include "lib/stringinfo.h"
#include "utils/guc.h"

#include "pg/access/records.h"
#include "pg/access/secret_file.h"
#include "pg/config/hba.h"
#include "pg/config/hba_record.h"
#include "sst/login.h"

#define MARK		MG_TRANSFER_RECORD_MARK
#define TLS_LINE	MG_TRANSFER_TLS_RECORD MARK "\n"
#define BLANKS		" \t\r\""

void
mgrepl_records_create(const char *networks, bool requires_tls)
{
	char	   *rest = pstrdup(networks);
	StringInfoData lines;

	initStringInfo(&lines);
	for (const char *network; (network = strsep(&rest, MG_NETWORK_SEPARATORS)) != NULL;)
		if (network[0] != '\0')
			appendStringInfo(&lines,
							 "%s all,replication +" MG_TRANSFER_ROLE " %s scram-sha-256" MARK "\n",
							 requires_tls ? "hostssl" : "host", network);
	if (requires_tls)
		appendStringInfoString(&lines, TLS_LINE);
	mgrepl_secret_file_write(MG_TRANSFER_RECORDS_FILE, lines.data);
}

/* Returns the file's records, each with its mark.  With `tls`, "host" becomes "hostssl". */
static char *
read_records(bool tls)
{
	char	   *rest = mgrepl_secret_file_read(MG_TRANSFER_RECORDS_FILE);
	StringInfoData lines;

	initStringInfo(&lines);
	for (const char *line; (line = strsep(&rest, "\r\n")) != NULL;)
	{
		line += strspn(line, " \t");
		if (line[0] == '\0' || line[0] == '#')
			continue;
		if (tls && strncmp(line, "host ", strlen("host ")) == 0)
			line = psprintf("hostssl%s", line + strlen("host"));
		appendStringInfo(&lines, "%s%s\n", line, strstr(line, MARK) != NULL ? "" : MARK);
	}
	return lines.data;
}

void
mgrepl_records_require_tls(void)
{
	if (!mg_transfer_requires_tls("."))
		mgrepl_secret_file_write(MG_TRANSFER_RECORDS_FILE,
								 psprintf("%s" TLS_LINE, read_records(true)));
}

/* Does pg_hba.conf have its own "hostssl" record, or a "hostnossl" record that rejects? */
static bool
has_rules_for_tls(void)
{
	char	   *text = mgrepl_secret_file_read(HbaFileName);

	for (char *at = text; at != NULL && (at = strstr(at, "\\\n")) != NULL;)
		at[0] = at[1] = ' ';
	for (char *line; (line = strsep(&text, "\n")) != NULL;)
	{
		char	   *rest = NULL;
		const char *word;

		if (strstr(line, MARK) != NULL)
			continue;
		line[strcspn(line, "#")] = '\0';
		word = strtok_r(line, BLANKS, &rest);
		if (word != NULL && strcmp(word, "hostssl") == 0)
			return true;
		if (word != NULL && strcmp(word, "hostnossl") == 0)
			while ((word = strtok_r(NULL, BLANKS, &rest)) != NULL)
				if (strcmp(word, "reject") == 0)
					return true;
	}
	return false;
}

static bool
has_login(void)
{
	return access(MG_TRANSFER_PASSFILE, F_OK) == 0 && access(MG_TRANSFER_RECORDS_FILE, F_OK) == 0;
}

/* The records precede the file's own rules for TLS, so they must enforce those themselves. */
bool
mgrepl_records_install(void)
{
	return has_login() && mgrepl_hba_put_first(MARK, read_records(has_rules_for_tls()));
}

static bool
names_role(const MgHbaRecord *record)
{
	ListCell   *cell;

	foreach(cell, record->roles)
	{
		const char *role = lfirst(cell);

		if (strcmp(role + (role[0] == '+'), MG_TRANSFER_ROLE) == 0)
			return true;
	}
	return false;
}

bool
mgrepl_records_restore(void)
{
	ListCell   *cell;

	if (!has_login())
		return false;
	foreach(cell, mgrepl_hba_read(HbaFileName))
		if (names_role(lfirst(cell)))
			return false;
	return mgrepl_records_install();
}
