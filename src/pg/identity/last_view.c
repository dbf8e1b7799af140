/*
 * pg/identity/last_view.c - see last_view.h.
 */
#include "pg/identity/last_view.h"

#include "funcapi.h"
#include "storage/lwlock.h"
#include "utils/builtins.h"
#include "utils/tuplestore.h"

#include "host/log/home.h"
#include "host/os/statefile.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/util/compat.h"
#include "sst/data_files.h"

PG_FUNCTION_INFO_V1(mgrepl_last_view_rows);

void
mgrepl_last_view_read(const mg_uuid *cluster, mg_view *view)
{
	char	   *bytes = palloc(MG_STATEFILE_BYTES_MAX);
	size_t		len;
	mg_reader	reader;

	if (mg_statefile_read(MG_LAST_VIEW_FILE, bytes, MG_STATEFILE_BYTES_MAX, &len) != MG_OK)
		len = 0;
	mg_reader_init(&reader, bytes, len);
	if (mg_read_u16(&reader) != MG_LAST_VIEW_VERSION || mg_view_decode(&reader, view) != MG_OK ||
		!mg_uuid_equal(&view->uuid, cluster))
		memset(view, 0, sizeof(*view));
	pfree(bytes);
}

void
mgrepl_last_view_write(const mg_view *view)
{
	mg_buf		bytes = {0};

	mg_buf_put_u16(&bytes, MG_LAST_VIEW_VERSION);
	mg_view_encode(&bytes, view);
	if (mg_statefile_write(MG_LAST_VIEW_FILE, bytes.data, bytes.len) != MG_OK)
		ereport(LOG,
				(errcode_for_file_access(),
				 errmsg("mgrepl: could not write file \"%s\": %m", MG_LAST_VIEW_FILE)));
	mg_buf_free(&bytes);
}

Datum
mgrepl_last_view_rows(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	mg_uuid		cluster;
	mg_view		view;

	mgrepl_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	cluster = mgrepl_shared->uuid;
	LWLockRelease(mgrepl_shared->status_lock);
	mgrepl_last_view_read(&cluster, &view);
	for (const mg_member *m = view.members; m < view.members + mg_view_size(&view); m++)
	{
		Datum		values[] = {CStringGetTextDatum(m->name), CStringGetTextDatum(m->sql_address)};
		bool		nulls[] = {false, false};

		if (m->role == MG_ROLE_DATA)
			tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
	}
	return (Datum) 0;
}
