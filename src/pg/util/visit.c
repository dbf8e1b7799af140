/*
 * pg/util/visit.c - see visit.h.
 */
#include "postgres.h"

#include "commands/dbcommands.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/shm_mq.h"
#include "utils/memutils.h"

#include "pg/util/clock.h"
#include "pg/util/recode.h"
#include "pg/util/visit.h"
#include "pg/util/waits.h"

#define TEXT_BYTES		512
#define QUEUE_BYTES		65536
#define SLEEP_MAX_MS	1000L

/* The dynamic shared memory segment */
typedef struct Shared
{
	char		function[NAMEDATALEN];
	bool		is_done;
	int			sqlerrcode;		/* 0: no error was reported */
	char		message[TEXT_BYTES];
	char		hint[TEXT_BYTES];
	uint64		to_worker[QUEUE_BYTES / sizeof(uint64)];
	uint64		to_caller[QUEUE_BYTES / sizeof(uint64)];
	uint64		argument[FLEXIBLE_ARRAY_MEMBER];
} Shared;

struct MgVisit
{
	MemoryContext context;		/* the caller's end lives as long as the segment */
	dsm_segment *segment;
	Shared	   *shared;
	MgWorkRequest worker;
	shm_mq_handle *in;
	shm_mq_handle *out;
	bool		has_dropped;	/* a message */
};

static MgWorkKind visitor = {.type = "mgrepl visitor",.function = "mgrepl_visitor_main"};
static MgVisit caller;

/* ---- both ends ---- */

static void
attach_queues(MgVisit *visit, shm_mq *in, shm_mq *out)
{
	shm_mq_set_receiver(in, MyProc);
	shm_mq_set_sender(out, MyProc);
	visit->in = shm_mq_attach(in, visit->segment, visit->worker.handle);
	visit->out = shm_mq_attach(out, visit->segment, visit->worker.handle);
}

/* Waits for the latch once.  Returns false if the time is over. */
static bool
sleep_within(int64 start_us, long timeout_ms)
{
	long		left_ms = timeout_ms == MG_VISIT_NO_TIMEOUT ? SLEEP_MAX_MS :
		timeout_ms - (long) ((mgrepl_now_us() - start_us) / 1000);

	if (left_ms <= 0)
		return false;
	mgrepl_sleep(Min(left_ms, SLEEP_MAX_MS), MG_WAIT_ANSWER);
	return true;
}

void
mgrepl_visit_send(MgVisit *visit, const void *data, Size len)
{
	if (shm_mq_send(visit->out, len, data, false, true) != SHM_MQ_SUCCESS)
		visit->has_dropped = true;
}

void *
mgrepl_visit_receive(MgVisit *visit, Size *len, long timeout_ms)
{
	int64		start_us = mgrepl_now_us();
	shm_mq_result result;
	Size		unused;
	void	   *data = NULL;

	do
		result = shm_mq_receive(visit->in, len != NULL ? len : &unused, &data, true);
	while (result == SHM_MQ_WOULD_BLOCK && sleep_within(start_us, timeout_ms));
	return result == SHM_MQ_SUCCESS ? data : NULL;
}

/* ---- the caller ---- */

bool
mgrepl_visit_has_exited(const MgVisit *visit)
{
	pid_t		pid;

	return GetBackgroundWorkerPid(visit->worker.handle, &pid) == BGWH_STOPPED;
}

static void
forget_at_detach(dsm_segment *segment, Datum arg)
{
	MgVisit    *visit = (MgVisit *) DatumGetPointer(arg);

	if (visit->worker.handle != NULL && !mgrepl_visit_has_exited(visit))
		TerminateBackgroundWorker(visit->worker.handle);
	MemoryContextDelete(visit->context);
}

static char *
name_of(Oid database)
{
	char	   *name = mgrepl_recode_database_name(database);

	return name != NULL ? name : psprintf("%u", database);
}

MgVisit *
mgrepl_visit_begin(Oid database, const char *function, const void *arg, Size len)
{
	return mgrepl_visit_begin_as(&visitor, database, function, arg, len);
}

MgVisit *
mgrepl_visit_begin_as(MgWorkKind *kind, Oid database, const char *function, const void *arg,
					  Size len)
{
	dsm_segment *segment = dsm_create(offsetof(Shared, argument) + len, 0);
	Shared	   *shared = dsm_segment_address(segment);
	shm_mq	   *in = shm_mq_create(shared->to_caller, QUEUE_BYTES);
	shm_mq	   *out = shm_mq_create(shared->to_worker, QUEUE_BYTES);
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "mgrepl visit",
												  ALLOCSET_SMALL_SIZES);
	MemoryContext outer = MemoryContextSwitchTo(context);
	MgVisit    *visit = palloc(sizeof(MgVisit));
	MgWork		work = {.kind = kind,.database = database,.key = dsm_segment_handle(segment)};

	*visit = (MgVisit) {.context = context,.segment = segment,.shared = shared};
	on_dsm_detach(segment, forget_at_detach, PointerGetDatum(visit));
	memset(shared, 0, offsetof(Shared, to_worker));
	strlcpy(shared->function, function, sizeof(shared->function));
	memcpy(shared->argument, arg, len);
	if (mgrepl_work_start(work, &visit->worker) == MG_WORK_STARTED)
		attach_queues(visit, in, out);
	MemoryContextSwitchTo(outer);
	if (visit->worker.handle == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
				 errmsg("could not start a background worker for database \"%s\"",
						name_of(database)),
				 errhint(MG_WORK_NO_SLOT_HINT)));
	return visit;
}

void
mgrepl_visit_keep(MgVisit *visit)
{
	dsm_pin_mapping(visit->segment);
}

void
mgrepl_visit_resume(MgVisit *visit)
{
	dsm_unpin_mapping(visit->segment);
}

ErrorData *
mgrepl_visit_end(MgVisit *visit, long timeout_ms)
{
	const Shared *shared = visit->shared;
	int64		start_us = mgrepl_now_us();
	ErrorData  *error = NULL;

	shm_mq_detach(visit->in);
	shm_mq_detach(visit->out);
	while (!mgrepl_visit_has_exited(visit) && sleep_within(start_us, timeout_ms))
		;
	if (mgrepl_work_start_has_failed(&visit->worker))
	{
		error = palloc0(sizeof(ErrorData));
		error->sqlerrcode = ERRCODE_INSUFFICIENT_RESOURCES;
		error->message = pstrdup("could not start a background worker");
		error->hint = pstrdup(MG_WORK_NO_PROCESS_HINT);
	}
	else if (!shared->is_done)
	{
		bool		is_known = mgrepl_visit_has_exited(visit) && shared->sqlerrcode != 0;

		error = palloc0(sizeof(ErrorData));
		error->sqlerrcode = is_known ? shared->sqlerrcode : ERRCODE_ADMIN_SHUTDOWN;
		error->message = pstrdup(is_known ? shared->message : "the background worker has failed");
		error->hint = pstrdup(is_known && shared->hint[0] != '\0' ? shared->hint :
							  "See the server log.");
	}
	dsm_detach(visit->segment);
	return error;
}

/* A client would take 57P01 for the end of its own session. */
void
mgrepl_visit_raise(Oid database, const ErrorData *error)
{
	ereport(ERROR,
			(errcode(error->sqlerrcode != ERRCODE_ADMIN_SHUTDOWN ? error->sqlerrcode :
					 ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("in database \"%s\": %s", name_of(database), error->message),
			 errhint("%s", error->hint)));
}

void
mgrepl_visit(Oid database, const char *function)
{
	const ErrorData *error = mgrepl_visit_end(mgrepl_visit_begin(database, function, "", 0),
											  MG_VISIT_NO_TIMEOUT);

	if (error != NULL)
		mgrepl_visit_raise(database, error);
}

/* ---- the worker ---- */

MgVisit *
mgrepl_visit_caller(void)
{
	return &caller;
}

const void *
mgrepl_visit_argument(void)
{
	return caller.shared->argument;
}

/* The caller's database can have another encoding. */
static void
copy_ascii(char to[TEXT_BYTES], const char *text)
{
	strlcpy(to, text != NULL ? text : "", TEXT_BYTES);
	for (; *to != '\0'; to++)
		if (IS_HIGHBIT_SET(*to))
			*to = '?';
}

void
mgrepl_visitor_main(const MgWork *work)
{
	Shared	   *shared;

	/* The pool has not connected if the caller named a database that this node lacks. */
	caller.segment = OidIsValid(work->database) ? dsm_attach((dsm_handle) work->key) : NULL;
	if (caller.segment == NULL)
		return;
	shared = caller.shared = dsm_segment_address(caller.segment);
	MemoryContextSwitchTo(TopMemoryContext);
	attach_queues(&caller, (shm_mq *) shared->to_worker, (shm_mq *) shared->to_caller);
	PG_TRY();
	{
		((MgVisitor) load_external_function("mgrepl", shared->function, true, NULL)) ();
	}
	PG_CATCH();
	{
		const ErrorData *error;

		MemoryContextSwitchTo(TopMemoryContext);
		error = CopyErrorData();
		copy_ascii(shared->message, error->message);
		copy_ascii(shared->hint, error->hint);
		shared->sqlerrcode = error->sqlerrcode;
		PG_RE_THROW();
	}
	PG_END_TRY();
	shared->is_done = !caller.has_dropped;
}
