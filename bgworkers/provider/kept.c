/*
 * bgworkers/provider/kept.c - see kept.h.
 *
 * The record overrides the permit for an automatic rebuild (mark.c), whichever was written first.
 * An unreadable record still counts, with unknown seqnos.
 */
#include "bgworkers/provider/kept.h"

#include "storage/fd.h"

#include "bgworkers/provider/provider_int.h"
#include "host/os/statefile.h"
#include "pg/node/counters.h"
#include "pg/node/shmem.h"
#include "pg/util/guc.h"

#define KEPT_FILE		"kept"
#define KEPT_VERSION	1
#define REPORT_US		USECS_PER_SEC

typedef struct Record
{
	uint64		version;
	mg_seqno	first;			/* 0: nothing is kept */
	mg_seqno	last;
} Record;

static struct
{
	Record		record;
	int64		report_at;
}			kept;

void
mgrepl_kept_load(void)
{
	char		path[MAXPGPATH];
	size_t		len = 0;
	mg_status	status;

	mgrepl_provider_file_path(path, sizeof(path), KEPT_FILE);
	status = mg_statefile_read(path, &kept.record, sizeof(Record), &len);
	if (status == MG_E_NOT_FOUND)
		kept.record = (Record) {0};
	else if (status != MG_OK || len != sizeof(Record) || kept.record.version != KEPT_VERSION)
		kept.record = (Record) {KEPT_VERSION, 1, Max(mgrepl_me.position.seqno, 1)};
}

void
mgrepl_kept_record(mg_seqno first, mg_seqno last)
{
	char		path[MAXPGPATH];
	Record		record = {KEPT_VERSION, first, last};

	if (mgrepl_kept_exists())
	{
		record.first = Min(first, kept.record.first);
		record.last = Max(last, kept.record.last);
	}
	if (record.first == kept.record.first && record.last == kept.record.last)
		return;
	mgrepl_provider_file_path(path, sizeof(path), KEPT_FILE);
	if (mg_statefile_write(path, &record, sizeof(record)) != MG_OK)
		mgrepl_provider_disk_is_broken("recording the transactions that the cluster lacks");
	kept.record = record;
	mgrepl_me.status_due = true;
	ereport(WARNING,
			(errmsg("mgrepl: the cluster lacks transactions of this node, from seqno %llu to %llu",
					(unsigned long long) record.first, (unsigned long long) record.last),
			 errdetail("Clients may have seen them commit. This node keeps its data, and is not "
					   "rebuilt automatically."),
			 errhint("%s", MGREPL_KEPT_HINT)));
}

void
mgrepl_kept_follow_core(void)
{
	mg_kept		found;

	if (mg_node_own_kept(mgrepl_me.node, &found))
		mgrepl_kept_record(found.first, found.last);
}

bool
mgrepl_kept_exists(void)
{
	return kept.record.first != 0;
}

void
mgrepl_kept_forget(void)
{
	char		path[MAXPGPATH];

	mgrepl_provider_file_path(path, sizeof(path), KEPT_FILE);
	if (unlink(path) == 0)
		fsync_fname(mgrepl_gcache_dir, true);
	else if (errno != ENOENT)
		mgrepl_provider_disk_is_broken("removing the record of kept transactions");
	kept.record = (Record) {0};
}

bool
mgrepl_kept_report_is_due(void)
{
	return mgrepl_kept_exists() && mgrepl_me.now >= kept.report_at;
}

void
mgrepl_kept_report(const char *addresses)
{
	mg_input	in = mgrepl_provider_input(MG_IN_KEPT);

	/* A crash can fall between the record and the mark.  The node then compares itself again. */
	if (pg_atomic_read_u64(&mgrepl_shared->apply_failed) == 0)
	{
		mgrepl_kept_forget();
		return;
	}
	kept.report_at = mgrepl_me.now + REPORT_US;
	in.text = addresses;
	in.offset = kept.record.first;
	in.total = kept.record.last;
	mgrepl_provider_step(&in);
	mgrepl_me.replica.again = true;
}

void
mgrepl_kept_publish(void)
{
	mg_kept		reports[MG_MEMBERS_MAX + 1];
	uint32		n = mg_node_kept_elsewhere(mgrepl_me.node, reports);
	char	   *text = mgrepl_shared->kept_by;
	size_t		cap = sizeof(mgrepl_shared->kept_by);
	uint64		count = 0;

	if (mgrepl_kept_exists())
	{
		reports[n] = (mg_kept) {.first = kept.record.first,.last = kept.record.last};
		strlcpy(reports[n++].name, mgrepl_node_name, MG_NAME_BYTES_MAX);
	}
	text[0] = '\0';
	for (uint32 i = 0; i < n; i++)
	{
		size_t		len = strlen(text);

		snprintf(text + len, cap - len, "%s\"%s\" has seqnos %llu to %llu", i > 0 ? ", " : "",
				 reports[i].name, (unsigned long long) reports[i].first,
				 (unsigned long long) reports[i].last);
		count = Max(count, reports[i].last - reports[i].first + 1);
	}
	pg_atomic_write_u64(&mgrepl_shared->counters[MG_COUNTER_MISSING_SEQNOS], count);
}
