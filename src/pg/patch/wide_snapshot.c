/*
 * pg/patch/wide_snapshot.c - see wide_snapshot.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/snapmgr.h"

#include "pg/patch/patches.h"
#include "pg/patch/wide_snapshot.h"

#define PID_LINE	"pid:"

void
mgrepl_wide_snapshot_enable(void)
{
	if (mgrepl_patch_is_disabled(MG_PATCH_WIDE_SNAPSHOT))
		return;
	LWLockAcquire(ProcArrayLock, LW_EXCLUSIVE);
	MyProc->statusFlags |= PROC_AFFECTS_ALL_HORIZONS;
	ProcGlobal->statusFlags[MyProc->pgxactoff] = MyProc->statusFlags;
	LWLockRelease(ProcArrayLock);
}

/* From the file that ExportSnapshot() has written; 0 if there is none. */
static int
exporter_pid(const char *name)
{
	char		line[64];
	int			pid = 0;
	FILE	   *file;

	if (name[0] == '\0' || name[strspn(name, "0123456789ABCDEF-")] != '\0')
		return 0;
	file = AllocateFile(psprintf("pg_snapshots/%s", name), PG_BINARY_R);
	if (file == NULL)
		return 0;
	while (pid == 0 && fgets(line, sizeof(line), file) != NULL)
		if (strncmp(line, PID_LINE, strlen(PID_LINE)) == 0)
			pid = (int) strtol(line + strlen(PID_LINE), NULL, 10);
	(void) FreeFile(file);
	return pid;
}

/* InvalidOid unless that process is a session of this user whose snapshots are wide */
static Oid
database_of_exporter(int pid)
{
	const PGPROC *proc;
	Oid			database = InvalidOid;

	LWLockAcquire(ProcArrayLock, LW_SHARED);
	proc = BackendPidGetProcWithLock(pid);
	if (proc != NULL && (proc->statusFlags & PROC_AFFECTS_ALL_HORIZONS) != 0 &&
		proc->roleId == MyProc->roleId)
		database = proc->databaseId;
	LWLockRelease(ProcArrayLock);
	return database;
}

/*
 * ImportSnapshot() checks that the exporting transaction still runs, and compares its database with
 * MyDatabaseId.  Below SERIALIZABLE it reads no catalog and takes no lock that names a database.
 */
bool
mgrepl_wide_snapshot_import(const char *name)
{
	const Oid	own = MyDatabaseId;
	Oid			exporters;

	if (IsolationIsSerializable())
		return false;
	exporters = database_of_exporter(exporter_pid(name));
	if (!OidIsValid(exporters))
		return false;
	HOLD_INTERRUPTS();
	MyDatabaseId = exporters;
	PG_TRY();
	{
		ImportSnapshot(name);
	}
	PG_FINALLY();
	{
		MyDatabaseId = own;
	}
	PG_END_TRY();
	RESUME_INTERRUPTS();
	return true;
}
