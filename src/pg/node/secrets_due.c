/*
 * pg/node/secrets_due.c - see secrets_due.h.
 *
 * The record is a file of which only the existence matters.  Base backups omit it.
 */
#include "postgres.h"

#include <unistd.h>

#include "storage/fd.h"

#include "host/os/statefile.h"
#include "pg/node/secrets_due.h"

#define DUE_FILE	"pgsql_tmp.mgrepl_secrets_due"

bool
mgrepl_secrets_are_due(void)
{
	return access(DUE_FILE, F_OK) == 0;
}

void
mgrepl_secrets_expect(void)
{
	if (mg_statefile_write(DUE_FILE, MGREPL_VERSION, strlen(MGREPL_VERSION)) != MG_OK)
		ereport(ERROR,
				(errcode_for_file_access(), errmsg("could not write file \"%s\": %m", DUE_FILE)));
}

void
mgrepl_secrets_note_applied(void)
{
	if (mgrepl_secrets_are_due())
		(void) durable_unlink(DUE_FILE, LOG);
}
