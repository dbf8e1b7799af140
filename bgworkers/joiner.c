/*
 * bgworkers/joiner.c - gets a snapshot of another node's data and has the server
 * restart with it; removes what transfers leave behind.
 *
 * A process that lives only while there is something to do, started by the
 * provider.  It touches no data of this server until the copy is whole: a copy
 * that fails, a donor that dies, this process or the machine dying leave
 * everything as it was, but for a directory that the next one removes.
 *
 * How: find out which members can be asked (pg/sst/sst.c), take the best one, compare
 * what must be equal, make sure that there is room, copy by a program, look
 * at what has come, write the journal (pg/sst/swap.c), ask the postmaster for a fast
 * shutdown.  The rest happens there.  If one donor fails the next is tried,
 * each once.
 *
 * The method "dump" goes another way: the running server is filled, by one
 * transaction, and goes on running (pg/sst/dump.h).
 *
 * Programs (host/os/program.h) are killed when the transfer ends before them, or when this
 * process dies.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "common/file_perm.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/pg_shmem.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "bgworkers/joiner.h"
#include "bgworkers/worker.h"
#include "host/os/program.h"
#include "pg/access/arrival.h"
#include "pg/admin/database_view.h"
#include "pg/admin/verify_piece.h"
#include "pg/admin/verify_report.h"
#include "pg/condition/new_node.h"
#include "pg/condition/store.h"
#include "pg/node/shmem.h"
#include "pg/node/transfer.h"
#include "pg/node/upgrade.h"
#include "pg/node/xact_status.h"
#include "pg/sst/donor_files.h"
#include "pg/sst/dump.h"
#include "pg/sst/identity.h"
#include "pg/sst/inherit.h"
#include "pg/sst/prepared.h"
#include "pg/sst/rebuild.h"
#include "pg/sst/restart.h"
#include "pg/sst/sst.h"
#include "pg/sst/swap.h"
#include "pg/util/guc.h"
#include "pg/util/names.h"
#include "pg/util/waits.h"
#include "sst/session.h"

#define POLL_MS			100

static bool transferring = false;	/* or removing what is left of earlier ones */

/* ----------------------------------------------------------------- programs */

/* A donor that must be alive while a program copies. */
typedef struct Copy
{
	PGconn	   *donor;
	mg_trouble *trouble;
	char		hint[MG_REASON_BYTES_MAX];	/* if the program fails */
} Copy;

static bool
donor_is_alive(void *arg)
{
	Copy	   *copy = arg;

	return mg_donor_is_alive(copy->donor, copy->trouble);
}

/* What tells no progress and is no hint is for the log, and the last of it the reason if the program fails. */
static bool
take_line(void *arg, char *line)
{
	static const char hint[] = "hint ";
	MgTransfer *t = &mgrepl_shared->transfer;
	Copy	   *copy = arg;
	uint64		done;
	uint64		total;

	if (mg_program_progress(line, &done, &total))
	{
		pg_atomic_write_u64(&t->bytes_done, done);
		pg_atomic_write_u64(&t->bytes_total, total);
		return true;
	}
	if (strncmp(line, hint, strlen(hint)) == 0)
	{
		strlcpy(copy->hint, line + strlen(hint), sizeof(copy->hint));
		return true;
	}
	if (strcmp(line, "waiting for checkpoint") == 0)
		return true;
	ereport(LOG, (errmsg("mgrepl joiner: %s", line)));
	return false;
}

/* Runs it to its end; false if it failed, or the donor did. */
static bool
run_program(mg_program *p, MgSst *sst, mg_trouble *trouble)
{
	Copy		copy = {.donor = sst->conn,.trouble = trouble,.hint = "See the server logs of both nodes."};
	const char *last;
	int			code;

	p->arg = &copy;
	p->goes_on = donor_is_alive;
	p->on_line = take_line;
	p->gives_way = true;
	code = mg_program_run(p);
	if (code == 0 || code == MG_PROGRAM_CALLED_OFF)
		return code == 0;
	strlcpy(trouble->hint, copy.hint, sizeof(trouble->hint));
	last = mg_program_last_line(p);
	if (last[0] != '\0')
		snprintf(trouble->error, sizeof(trouble->error), "%s", last);
	else if (code > 128)
		snprintf(trouble->error, sizeof(trouble->error), "\"%s\" was terminated by signal %d", p->path, code - 128);
	else
		snprintf(trouble->error, sizeof(trouble->error), "\"%s\" ended with exit code %d", p->path, code);
	return false;
}

/* ------------------------------------------------------------------ methods */

/* pg_basebackup splits a mapping at the first "=" that has no backslash before it. */
static char *
escape_mapping(const char *path)
{
	char	   *to = palloc(strlen(path) * 2 + 1);
	char	   *at = to;

	for (; *path != '\0'; path++)
	{
		if (*path == '=')
			*at++ = '\\';
		*at++ = *path;
	}
	*at = '\0';
	return to;
}

static char *
beside_server(const char *name)
{
	char		directory[MAXPGPATH];

	strlcpy(directory, my_exec_path, sizeof(directory));
	get_parent_directory(directory);
	return psprintf("%s/%s", directory, name);
}

static void
basebackup_program(mg_program *p, MgSst *sst)
{
	p->path = beside_server("pg_basebackup");
	mg_program_add(p, "--checkpoint=fast");
	mg_program_add(p, "--label=" MG_TRANSFER_LABEL "%s", mgrepl_node_name);
	if (!mgrepl_prepared_add_arguments(p))
		mg_program_add(p, "--no-manifest");
	mg_program_add(p, "--format=plain");
	if (!enableFsync)
		mg_program_add(p, "--no-sync");
	for (int i = 0; i < sst->data.n_tablespaces; i++)
		mg_program_add(p, "--tablespace-mapping=%s=%s", escape_mapping(sst->data.tablespaces[i].location),
					 escape_mapping(sst->data.tablespaces[i].place));
	if (sst->wal_place[0] != '\0')
		mg_program_add(p, "--waldir=%s", sst->wal_place);
	mg_program_basebackup(p, psprintf("%s/" MGREPL_STAGING_DIR, DataDir),
						  mg_donor_conninfo(sst->conn, psprintf("mgrepl sst %s", mgrepl_node_name)),
						  mgrepl_sst_option(sst, "password"));
}

/* How a program reaches this server: by its socket, if it has one, as its first superuser. */
static char *
own_conninfo(void)
{
	char	   *first = pstrdup(Unix_socket_directories);

	first += strspn(first, " \"");
	first[strcspn(first, ",\"")] = '\0';
	return mg_conninfo((const char *const[]) {"host", first[0] != '\0' ? first : "localhost", "port", psprintf("%d", PostPortNumber),
						"user", mgrepl_dump_here.superuser, "dbname", mgrepl_database, "application_name", "mgrepl sst", NULL});
}

/* docs/admin/state-transfer.md describes what such a program is given and what it has to do. */
static void
script_program(mg_program *p, MgSst *sst)
{
	StringInfoData map;
	char		bin[MAXPGPATH];

	strlcpy(bin, my_exec_path, sizeof(bin));
	get_parent_directory(bin);
	mg_program_env(p, "MGREPL_SST_ROLE=joiner");
	mg_program_env(p, "MGREPL_SST_ADDRESS=%s", sst->donor.sql_address);
	mg_program_env(p, "MGREPL_SST_DONOR=%s", sst->donor.name);
	mg_program_env(p, "MGREPL_SST_NODE=%s", mgrepl_node_name);
	if (mgrepl_sst_is_logical())
	{
		mg_program_env(p, "MGREPL_SST_SNAPSHOT=%s", sst->snapshot);
		mg_program_env(p, "MGREPL_SST_LOCAL=%s", own_conninfo());
	}
	else
	{
		mg_program_env(p, "MGREPL_SST_DATADIR=%s/" MGREPL_STAGING_DIR, DataDir);
		mg_program_env(p, "MGREPL_SST_WALDIR=%s", sst->wal_place);
	}
	mg_program_env(p, "MGREPL_SST_GTID=%s", sst->data.gtid);
	mg_program_env(p, "MGREPL_SST_BYTES=%llu", (unsigned long long) pg_atomic_read_u64(&mgrepl_shared->transfer.bytes_total));
	mg_program_env(p, "MGREPL_SST_CONNINFO=%s", mg_donor_conninfo(sst->conn, "mgrepl sst"));
	mg_program_env(p, "MGREPL_SST_SESSION_SQL=%s", mg_session_sql(MG_SESSION_ANY_BACKEND));
	mg_program_env(p, "MGREPL_SST_BINDIR=%s", bin);
	initStringInfo(&map);
	for (int i = 0; i < sst->data.n_tablespaces; i++)
		appendStringInfo(&map, "%s%s\t%s\t%s", i > 0 ? "\n" : "", sst->data.tablespaces[i].oid,
						 sst->data.tablespaces[i].location, sst->data.tablespaces[i].place);
	mg_program_env(p, "MGREPL_SST_TABLESPACES=%s", map.data);
	mg_program_env(p, "PGHOST=%s", mgrepl_sst_option(sst, "host"));
	mg_program_env(p, "PGPORT=%s", mgrepl_sst_option(sst, "port"));
	mg_program_env(p, "PGUSER=%s", mgrepl_sst_option(sst, "user"));
	mg_program_env(p, "PGDATABASE=%s", mgrepl_cluster_database);
	mg_program_env(p, "PGPASSFILE=%s", mgrepl_sst_option(sst, "passfile"));
	mg_program_env(p, "PGSSLMODE=%s", mgrepl_sst_option(sst, "sslmode"));
	mg_program_env(p, "MGREPL_SST_SSLPASSWORD=%s", mgrepl_sst_option(sst, "sslpassword"));
	if (mgrepl_sst_option(sst, "password")[0] != '\0')
		mg_program_env(p, "PGPASSWORD=%s", mgrepl_sst_option(sst, "password"));
}

static void
make_program(mg_program *p, MgSst *sst)
{
	if (strcmp(mgrepl_prepared_method(), MGREPL_SST_METHOD_BASEBACKUP) == 0)
	{
		basebackup_program(p, sst);
		return;
	}
	p->path = is_absolute_path(mgrepl_prepared_method()) ? pstrdup(mgrepl_prepared_method()) : beside_server(psprintf("mgrepl-sst-%s", mgrepl_prepared_method()));
	script_program(p, sst);
}

/* ------------------------------------------------------------- one attempt */

static void
copy_log_line(const MgSst *sst)
{
	MgTransferRow row;
	long		ms;

	(void) mgrepl_transfer_row(&row);
	ms = Max(TimestampDifferenceMilliseconds(row.copy_started_at, GetCurrentTimestamp()), 1);
	ereport(LOG,
			(errmsg("mgrepl: snapshot: copied from \"%s\" bytes=%llu ms=%ld", sst->donor.name,
					(unsigned long long) row.bytes_done, ms)));
}

/* A node that was closed for a restore can have the only copy of the commits after its target. */
static bool
keeps_old_data(void)
{
	return mgrepl_shared->transfer.keep_old || mgrepl_sst_keep_old ||
		mgrepl_condition_is_raised(MG_COND_CLOSED);
}

/* A former member is examined only if its data would be discarded, because it may be damaged. */
static bool
needs_database(void)
{
	const MgTransfer *t = &mgrepl_shared->transfer;

	return mgrepl_sst_is_logical() || t->is_unrelated || !(t->auto_rebuild || keeps_old_data());
}

/* From the checks to the journal.  False: nothing has changed, `trouble` says why. */
static bool
attempt(MgSst *sst, mg_trouble *trouble)
{
	MgTransfer *t = &mgrepl_shared->transfer;
	MgSwapPlace *places = palloc((MG_TABLESPACES_MAX + 1) * sizeof(MgSwapPlace));
	mg_program *program = palloc0(sizeof(mg_program));
	int			n_places = 0;
	char		why[MAXPGPATH * 2] = "";

	mgrepl_transfer_set_peer(sst->donor.name, mgrepl_prepared_method());
	if (!mgrepl_sst_donate(sst, trouble) ||
		!mgrepl_sst_find_places(sst, places, &n_places, trouble))
		return false;
	pg_atomic_write_u64(&t->bytes_total, sst->data.all_bytes);
	if (t->auto_rebuild && !mgrepl_rebuild_count_attempt(trouble))
	{
		mgrepl_sst_drop_places(places, n_places);
		return false;
	}
	if (!mgrepl_swap_begin(places, n_places, why, sizeof(why)))
	{
		strlcpy(trouble->error, why, sizeof(trouble->error));
		strlcpy(trouble->hint, "Check the disk that holds the data directory.", sizeof(trouble->hint));
		mgrepl_sst_drop_places(places, n_places);
		return false;
	}
	ereport(LOG,
			(errmsg("mgrepl: snapshot: copying from \"%s\" at %s method=%s bytes=%lld tablespaces=%d position=%s",
					sst->donor.name, sst->donor.sql_address, mgrepl_prepared_method(), (long long) sst->data.all_bytes,
					sst->data.n_tablespaces, sst->data.gtid)));
	mgrepl_inherit_omit_notes();
	mgrepl_transfer_set_stage(MG_TRANSFER_COPYING);
	make_program(program, sst);
	if (!run_program(program, sst, trouble) || !mgrepl_sst_verify(trouble) || !mg_donor_is_good(sst->conn, trouble))
		return false;
	if (!mgrepl_sst_is_on_branch(sst, trouble))
		return false;
	copy_log_line(sst);
	mgrepl_identity_prepare_copy();
	mgrepl_donor_files_take();
	if (!mgrepl_inherit_with_files(sst->conn, trouble))
		return false;
	mgrepl_arrival_match_tls(sst->conn);
	if (t->auto_rebuild && !mgrepl_rebuild_check_member(sst->conn, sst->donor.name, trouble))
		return false;			/* a forced bootstrap during the copy */
	if (!mgrepl_transfer_no_way_back())
		mgrepl_sst_check();		/* tells why */
	mgrepl_arrival_switch_database();
	if (!mgrepl_xact_status_before_replacement(why, sizeof(why)) ||
		!mgrepl_swap_ready(t->seeds, keeps_old_data(), why, sizeof(why)))
	{
		strlcpy(trouble->error, why, sizeof(trouble->error));
		strlcpy(trouble->hint, "Check mgrepl.sst_method and the disk.", sizeof(trouble->hint));
		return false;
	}
	return true;
}

/* The same for a dump, to the commit of what was loaded. */
static bool
attempt_dump(MgSst *sst, mg_trouble *trouble)
{
	MgTransfer *t = &mgrepl_shared->transfer;
	mg_program *program = palloc0(sizeof(mg_program));

	mgrepl_transfer_set_peer(sst->donor.name, mgrepl_prepared_method());
	if (!mgrepl_sst_donate(sst, trouble) || !mgrepl_sst_has_room(sst, trouble))
		return false;
	pg_atomic_write_u64(&t->bytes_total, sst->data.all_bytes);
	ereport(LOG,
			(errmsg("mgrepl: snapshot: loading from \"%s\" at %s method=%s bytes=%lld position=%s",
					sst->donor.name, sst->donor.sql_address, mgrepl_prepared_method(), (long long) sst->data.all_bytes, sst->data.gtid)));
	pg_atomic_write_u64(&t->epoch, sst->epoch);
	mgrepl_donor_files_fetch(sst->conn);
	if (!mgrepl_inherit_with_files(sst->conn, trouble))
		return false;
	mgrepl_arrival_match_tls(sst->conn);
	mgrepl_upgrade_begin();
	mgrepl_inherit_omit_notes();
	mgrepl_transfer_set_stage(MG_TRANSFER_COPYING);
	make_program(program, sst);
	if (!run_program(program, sst, trouble))
		return false;
	copy_log_line(sst);
	return true;
}

/* The copy is whole: the server goes down, and comes up with it.  Does not return. */
static void
restart_server(void)
{
	bool		stops = mgrepl_prepared_stops();

	ereport(LOG,
			(errmsg("mgrepl: snapshot: %s the server with the new data", stops ? "stopping" : "restarting"),
			 XLogArchivingActive() ? errhint("WAL archiving continues on a new timeline. Take a new base backup: recovery from an earlier one ends here.") : 0));
	if (stops)
		mgrepl_restart_or_stop(true);
	else
		mgrepl_restart_request();
	for (;;)
	{
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, 1000, MgWaitEvent(TRANSFER));
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
	}
}

/* ------------------------------------------------------------ all attempts */

/* What was wrong with each, for the one message at the end. */
static void
note_trouble(StringInfo all, char *hint, const char *name, const mg_trouble *trouble)
{
	appendStringInfo(all, "%s%s: %s", all->len > 0 ? "; " : "", name, trouble->error);
	if (trouble->hint[0] != '\0')
		strlcpy(hint, trouble->hint, MG_REASON_BYTES_MAX);
	ereport(LOG, (errmsg("mgrepl: snapshot: could not transfer from \"%s\": %s", name, trouble->error)));
	mgrepl_transfer_set_error(all->data, hint);
}

/* A second copy of wrong rows could outvote the last correct one. */
static bool
is_trusted(const char *donor, mg_trouble *trouble)
{
	MgVerifyName table;

	return !mgrepl_verify_rows_differ_on(donor, &table) ||
		mg_trouble_is(trouble, "If the members have the right data, call mgrepl.rebuild().",
					  "verification found that its rows of %s differ",
					  mgrepl_verify_describe(&table));
}

/* Can the method put data into this server?  If not, the transfer has failed. */
static bool
prepare_server(void)
{
	MgTransfer *t = &mgrepl_shared->transfer;
	mg_trouble	trouble;
	char		why[MAXPGPATH * 2];

	if (mgrepl_sst_is_logical() && !mgrepl_dump_prepare(&trouble))
	{
		mgrepl_transfer_fail(psprintf("%s, and the state transfer failed: %s", t->why, trouble.error), trouble.hint);
		return false;
	}
	mgrepl_swap_discard();
	if (mgrepl_sst_is_logical())
		return true;
	if (!mgrepl_swap_possible(why, sizeof(why)))
	{
		mgrepl_transfer_fail(why, MGREPL_SWAP_HINT);
		return false;
	}
	if (OidIsValid(MyDatabaseId))
		mgrepl_examine_local_databases();
	return true;
}

static void
transfer(void)
{
	MgTransfer *t = &mgrepl_shared->transfer;
	MgSst	   *all;
	MgDonor		donors[MG_MEMBERS_MAX];
	uint32		n_donors = t->n_donors;
	StringInfoData troubles;
	mg_trouble	trouble;
	char		hint[MG_REASON_BYTES_MAX] = "";
	bool		chooses_method = mgrepl_new_node_is_prepared();
	bool		logical;
	int			n = 0;

	initStringInfo(&troubles);
	mgrepl_transfer_set_stage(MG_TRANSFER_CHOOSING);
	if (!chooses_method && !prepare_server())
		return;
	memcpy(donors, t->donors, sizeof(donors));
	mgrepl_prepared_limit_donors(donors, &n_donors);
	if (mgrepl_prepared_answer(donors, n_donors))
	{
		mgrepl_transfer_fail("mgreplctl has only asked for the members' addresses", "");
		return;
	}
	if (t->auto_rebuild && !mgrepl_rebuild_confirm(donors, &n_donors, &trouble))
	{
		mgrepl_transfer_fail(trouble.error, trouble.hint);
		return;
	}
	all = MemoryContextAllocExtended(CurrentMemoryContext, n_donors * sizeof(MgSst), MCXT_ALLOC_HUGE | MCXT_ALLOC_ZERO);
	for (uint32 i = 0; i < n_donors; i++)
	{
		memset(&trouble, 0, sizeof(trouble));
		all[n].donor = donors[i];
		if ((!t->auto_rebuild || is_trusted(donors[i].name, &trouble)) &&
			mgrepl_sst_probe(&all[n], &trouble))
			n++;
		else
			note_trouble(&troubles, hint, donors[i].name, &trouble);
	}
	qsort(all, n, sizeof(MgSst), mg_choice_compare);
	if (n > 0 && chooses_method)
	{
		mgrepl_prepared_choose_method(&all[0].choice);
		if (!prepare_server())
			return;
	}
	logical = mgrepl_sst_is_logical();
	if (n > 0)
		mgrepl_arrival_complete(all[0].donor.sql_address);
	for (MgSst *sst = all; sst < all + n; sst++)
	{
		memset(&trouble, 0, sizeof(trouble));
		if (logical && attempt_dump(sst, &trouble))
		{
			mgrepl_transfer_set_stage(MG_TRANSFER_LOADED);
			return;
		}
		if (!logical && attempt(sst, &trouble))
			restart_server();
		if (logical && pg_atomic_read_u32(&t->adopting) != MG_ADOPTING_NO)
			break;				/* its program was killed behind the COMMIT: the provider sees what that has done */
		note_trouble(&troubles, hint, sst->donor.name, &trouble);
		mgrepl_sst_close(sst);
		mgrepl_transfer_set_stage(MG_TRANSFER_CHOOSING);
		mgrepl_swap_discard();
	}
	if (troubles.len == 0)
		appendStringInfoString(&troubles, "no member is available as a donor");
	if (t->auto_rebuild)
		mgrepl_transfer_fail(psprintf("the state transfer failed: %s", troubles.data), hint);
	else
		mgrepl_transfer_fail(psprintf("%s, and the state transfer failed: %s", t->why, troubles.data), hint);
}

/* -------------------------------------------------------------------- life */

/* Also when this process is told to end: nothing goes on without it. */
static void
at_exit(int code, Datum arg)
{
	mg_program_stop();
	if (mgrepl_swap_phase() == MG_SWAP_COPY)
		mgrepl_swap_discard();
	if (transferring && mgrepl_transfer_stage_runs(mgrepl_transfer_stage()) && mgrepl_transfer_stage() != MG_TRANSFER_LOADED &&
		(mgrepl_transfer_stage() != MG_TRANSFER_SWAPPING || mgrepl_swap_phase() != MG_SWAP_READY))
		mgrepl_transfer_fail("the transfer was interrupted",
							 mgrepl_shared->transfer.auto_rebuild ? "" : "Call mgrepl.join() again.");
	pg_atomic_write_u32(&mgrepl_shared->transfer.joiner_pid, 0);
}

static void
transfer_or_fail(void)
{
	MemoryContext context = CurrentMemoryContext;

	PG_TRY();
	{
		transfer();
	}
	PG_CATCH();
	{
		ErrorData  *error;

		MemoryContextSwitchTo(context);
		error = CopyErrorData();
		EmitErrorReport();
		FlushErrorState();
		AbortOutOfAnyTransaction();
		MemoryContextSwitchTo(context);
		mg_program_stop();
		mgrepl_swap_discard();
		mgrepl_transfer_fail(error->message, error->hint != NULL ? error->hint : "");
	}
	PG_END_TRY();
}

/* A transfer can be ordered while what is left of an earlier one is being removed. */
static void
take_turn(void)
{
	uint32		nobody = 0;

	while (!pg_atomic_compare_exchange_u32(&mgrepl_shared->transfer.joiner_pid, &nobody, (uint32) MyProcPid))
	{
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, POLL_MS, MgWaitEvent(TRANSFER));
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
		nobody = 0;
	}
}

void
mgrepl_joiner_main(const MgWork *work)
{
	ereport(LOG, (errmsg("mgrepl joiner: started pid=%d", MyProcPid)));
	mg_wait = mgrepl_sst_wait;
	mg_program_at_fork = PGSharedMemoryDetach;	/* else a server that starts after a crash finds it in use */
	take_turn();
	before_shmem_exit(at_exit, (Datum) 0);
	MemoryContextSwitchTo(AllocSetContextCreate(TopMemoryContext, "mgrepl joiner", ALLOCSET_DEFAULT_SIZES));

	if (mgrepl_transfer_stage() == MG_TRANSFER_ORDERED)
	{
		transferring = true;
		if (needs_database())
			mgrepl_worker_connect();
		transfer_or_fail();
	}
	else
	{
		if (mgrepl_swap_has_leftovers())
			mgrepl_swap_discard();
		if (work->args[0] != 0)
			mgrepl_swap_discard_old();
	}
	proc_exit(0);
}

/* In the provider */
static struct
{
	MgWorkRequest request;
	bool		discard_old;
}			latest;

bool
mgrepl_joiner_start(bool discard_old)
{
	static MgWorkKind joiner = {.type = "mgrepl joiner",.function = "mgrepl_joiner_main"};
	MgWork		work = {.kind = &joiner,.args = {discard_old}};

	latest.discard_old = discard_old;
	return mgrepl_work_start_watched(work, &latest.request) == MG_WORK_STARTED;
}

bool
mgrepl_joiner_start_has_failed(bool *discard_old)
{
	*discard_old = latest.discard_old;
	return mgrepl_work_take_failure(&latest.request);
}
