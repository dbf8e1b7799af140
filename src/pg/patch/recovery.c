/*
 * pg/patch/recovery.c - see recovery.h.
 *
 * The setting recovery_target_timeline cannot do this.  With it, PostgreSQL runs restore_command
 * for each skipped number, and about a million are skipped.
 */
#include "postgres.h"

#include "access/xlog_internal.h"
#include "access/xlogrecovery.h"
#include "commands/tablespace.h"
#include "miscadmin.h"

#include "pg/patch/patches.h"
#include "pg/patch/recovery.h"

static struct
{
	void		(*callback) (void); /* NULL once it has been called */
	TimeLineID	search_from;	/* 0: PostgreSQL chooses as usual */
	TimeLineID	parent;			/* the real value of recoveryTargetTLI, once it is replaced */
}			recovery;

void
mgrepl_recovery_watch(void (*callback) (void))
{
	if (!mgrepl_patch_is_disabled(MG_PATCH_RECOVERY))
		recovery.callback = callback;
}

void
mgrepl_recovery_skip_timelines(TimeLineID last)
{
	recovery.search_from = last;
}

/* When PerformWalRecovery() logs, the timelines to replay are already fixed. */
static void
steer_search(const char *function)
{
	if (recovery.parent == 0 && strcmp(function, "PerformWalRecovery") == 0)
	{
		recovery.parent = recoveryTargetTLI;
		recoveryTargetTLI = recovery.search_from;
	}
	else if (recovery.parent != 0 && strcmp(function, "StartupXLOG") == 0)
		recoveryTargetTLI = recovery.parent;
}

void
mgrepl_recovery_on_message(const ErrorData *edata)
{
	void		(*callback) (void) = recovery.callback;

	if (callback != NULL && MyBackendType == B_STARTUP)
	{
		recovery.callback = NULL;
		callback();
	}
	if (recovery.search_from != 0 && edata->funcname != NULL)
		steer_search(edata->funcname);
}

/* ---- tablespaces ---- */

static char *(*place_tablespace) (Oid tablespace, const char *path);

static void
redo_creation(XLogReaderState *reader, Oid tablespace, const char *path)
{
	DecodedXLogRecord *record = reader->record;
	char	   *data = record->main_data;
	uint32		len = record->main_data_len;
	uint32		new_len = offsetof(xl_tblspc_create_rec, ts_path) + strlen(path) + 1;
	xl_tblspc_create_rec *creation = palloc(new_len);

	creation->ts_id = tablespace;
	memcpy(creation->ts_path, path, strlen(path) + 1);
	record->main_data = (char *) creation;
	record->main_data_len = new_len;
	tblspc_redo(reader);
	record->main_data = data;
	record->main_data_len = len;
	pfree(creation);
}

/* An empty path means a directory in pg_tblspc. */
static void
redo_tablespace(XLogReaderState *reader)
{
	const xl_tblspc_create_rec *creation = (xl_tblspc_create_rec *) XLogRecGetData(reader);

	if ((XLogRecGetInfo(reader) & ~XLR_INFO_MASK) == XLOG_TBLSPC_CREATE &&
		creation->ts_path[0] != '\0')
		redo_creation(reader, creation->ts_id,
					  place_tablespace(creation->ts_id, creation->ts_path));
	else
		tblspc_redo(reader);
}

void
mgrepl_recovery_place_tablespaces(char *(*place) (Oid tablespace, const char *path))
{
	RmgrData   *manager = &RmgrTable[RM_TBLSPC_ID];

	if (manager->rm_redo != tblspc_redo && manager->rm_redo != redo_tablespace)
		elog(ERROR, "mgrepl: unexpected redo function for tablespaces");
	place_tablespace = place;
	if (!mgrepl_patch_is_disabled(MG_PATCH_TABLESPACE_REDO))
		manager->rm_redo = redo_tablespace;
}
