/*
 * host/log/flush.c - the log's thread: it flushes, removes files that are needed no longer,
 * and prepares the next segment, so that its owner never waits for the disk.
 */

#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/file.h>

#include "core/buf.h"
#include "host/os/clock.h"
#include "host/log/log_int.h"
#include "host/os/removal.h"

#define MARKS_SYNC_US			1000000

/* ---- the flusher ---- */

/* The log can't keep its promises any more; the first error stays. */
static void
flusher_failed(mg_log *log, int error)
{
	int			none = 0;

	atomic_compare_exchange_strong(&log->flush_error, &none, error != 0 ? error : EIO);
}

/* One that is awake looks by itself before it sleeps. */
static void
tell_owner(mg_log *log)
{
	uint64_t	one = 1;

	if (atomic_load(&log->owner_is_awake))
		return;

	/* Full only after 2^64 unseen flushes; the descriptor is readable then anyway. */
	while (write(log->event_fd, &one, sizeof(one)) < 0 && errno == EINTR)
		;
}

/*
 * Notes how far the log is durable.  If that fails the note is old, and says too
 * little: no harm.  The mutex is not held, but the owner waits for this thread
 * before it changes id or promised.
 */
static void
flusher_note(mg_log *log)
{
	log_marks	marks = {log->id, mg_log_known_durable(log), 0};
	int64_t		now = mg_clock_monotonic_us();

	(void) mg_log_marks_write(log, &marks);
	if (now - log->marks_sync_us >= MARKS_SYNC_US)
	{
		log->marks_sync_us = now;
		(void) mg_log_sync_data(log, log->marks_fd);
	}
}

/* Makes everything written so far durable.  In and out with the mutex held. */
static void
flusher_flush(mg_log *log)
{
	dirty_file *files = log->dirty;
	size_t		cap = log->dirty_cap;
	size_t		len = log->dirty_len;
	mg_seqno	target = log->written;
	bool		dir_dirty = log->dir_dirty;
	uint64_t	number = ++log->flushes_begun;

	log->dirty = log->flushing;
	log->dirty_cap = log->flushing_cap;
	log->dirty_len = 0;
	log->flushing = files;
	log->flushing_cap = cap;
	log->dir_dirty = false;
	log->flush_wanted = false;
	mg_log_unlock(log);

	if (dir_dirty && mg_log_sync_dir(log) != 0)
		flusher_failed(log, errno);
	for (size_t i = 0; i < len; i++)
	{
		if (atomic_load(&log->flush_error) == 0 && !files[i].gone)
		{
			if (mg_log_sync_data(log, files[i].fd) != 0)
				flusher_failed(log, errno);
			atomic_fetch_add(&log->flush_count, 1);
		}
		if (files[i].close_after)
			mg_close_aside(files[i].fd);
	}

	if (atomic_load(&log->flush_error) == 0)
	{
		atomic_store(&log->flushed, target);
		atomic_store(&log->flushes_done, number);
		tell_owner(log);
		flusher_note(log);
	}
	else
		tell_owner(log);
	mg_log_lock(log);
}

static void
flusher_remove(mg_log *log, const retired_file *file)
{
	char		path[PATH_BYTES_MAX];

	mg_log_path_of(log, file->segment, path);
	if (mg_unlink_aside(path) != 0 || mg_log_sync_dir(log) != 0)
	{
		flusher_failed(log, errno);
		tell_owner(log);
		return;
	}
	atomic_fetch_sub(&log->bytes, file->file_bytes);
}

/*
 * Gives the spare up; the owner makes its segments itself, and meets the error
 * (a full disk, say) there.  The file's bytes were counted when it began.
 */
static void
spare_abandon(mg_log *log)
{
	char		path[PATH_BYTES_MAX];

	mg_log_path_of_spare(log, path);
	if (log->job.fd >= 0)
		close(log->job.fd);
	unlink(path);
	atomic_fetch_sub(&log->bytes, log->segment_bytes);
	log->job = (spare_job) {.fd = -1};
	mg_log_lock(log);
	log->spare = SPARE_NONE;
	mg_log_unlock(log);
}

static void
spare_begin(mg_log *log)
{
	char		path[PATH_BYTES_MAX];

	log->job = (spare_job) {.active = true, .fd = -1};
	atomic_fetch_add(&log->bytes, log->segment_bytes);
	mg_log_path_of_spare(log, path);
	log->job.fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	if (log->job.fd < 0 || !mg_log_reserve(log->job.fd, log->segment_bytes))
		spare_abandon(log);
}

/*
 * The old name goes durably before the content is touched: a crash finds a
 * whole old segment, or none.
 */
static void
spare_begin_recycled(mg_log *log, const retired_file *file)
{
	char		from[PATH_BYTES_MAX];
	char		to[PATH_BYTES_MAX];

	mg_log_path_of(log, file->segment, from);
	mg_log_path_of_spare(log, to);
	log->job = (spare_job) {.active = true, .recycled = true, .fd = -1};
	if (rename(from, to) != 0 || mg_log_sync_dir(log) != 0)
	{
		flusher_failed(log, errno);
		tell_owner(log);
		spare_abandon(log);
		return;
	}
	log->job.filled = log->segment_bytes;
	log->job.fd = open(to, O_RDWR | O_CLOEXEC);
	if (log->job.fd < 0 ||
		!mg_log_write_bytes(log->job.fd, mg_log_zeroes, MG_SEGMENT_HEADER_BYTES, 0))
		spare_abandon(log);
}

/* Durable with its content, the spare gets the highest number, durably. */
static void
spare_finish(mg_log *log)
{
	char		from[PATH_BYTES_MAX];
	char		to[PATH_BYTES_MAX];
	uint64_t	number;
	bool		ready;

	mg_log_path_of_spare(log, from);
	if (mg_log_sync_data(log, log->job.fd) != 0)
	{
		spare_abandon(log);
		return;
	}
	do
	{
		mg_log_lock(log);
		number = ++log->number_last;
		mg_log_unlock(log);

		mg_log_path_of(log, number, to);
		if (rename(from, to) != 0 || mg_log_sync_dir(log) != 0)
		{
			/* Nothing of the log is lost, but a directory that can't be synced is the end. */
			flusher_failed(log, errno);
			tell_owner(log);
			spare_abandon(log);
			return;
		}
		memcpy(from, to, sizeof(from));

		/* The owner may have given itself a number meanwhile: then once more. */
		mg_log_lock(log);
		ready = number == log->number_last;
		if (ready)
		{
			log->spare = SPARE_READY;
			log->spare_number = number;
			log->spare_fd = log->job.fd;
			log->job = (spare_job) {.fd = -1};
		}
		mg_log_unlock(log);
	} while (!ready);
}

/* A small step, so that a flush never waits long for this. */
static void
spare_step(mg_log *log)
{
	spare_job  *job = &log->job;
	uint64_t	to = job->filled + FILL_STEP_BYTES;

	if (job->filled == log->segment_bytes)
	{
		spare_finish(log);
		return;
	}
	if (to > log->segment_bytes)
		to = log->segment_bytes;
	if (!mg_log_write_zeroes(job->fd, job->filled, to) || mg_log_sync_data(log, job->fd) != 0)
		spare_abandon(log);
	else
		job->filled = to;
}

/* The next retired segment is reused, or removed if that isn't possible.  With the mutex held. */
static void
flusher_retire(mg_log *log)
{
	retired_file file = log->retired[0];
	bool		reuse = log->spare == SPARE_WANTED && !log->job.active &&
		file.file_bytes == log->segment_bytes;

	log->retired_len--;
	memmove(log->retired, log->retired + 1, log->retired_len * sizeof(retired_file));
	mg_log_unlock(log);
	if (reuse)
		spare_begin_recycled(log, &file);
	else
		flusher_remove(log, &file);
	mg_log_lock(log);
}

/* With the mutex held. */
static void
flusher_wait(mg_log *log)
{
	log->busy = false;
	pthread_cond_signal(&log->idle);
	mg_log_unlock(log);
	(void) sem_wait(&log->work);
	mg_log_lock(log);
}

static void *
flusher_main(void *arg)
{
	mg_log	   *log = arg;

	mg_log_lock(log);
	for (;;)
	{
		log->busy = true;
		if (log->pausing)
			flusher_wait(log);
		else if (log->flush_wanted)
			flusher_flush(log);
		else if (log->retired_len > 0)
			flusher_retire(log);
		else if (log->stop)
			break;
		else if (log->spare == SPARE_WANTED)
		{
			mg_log_unlock(log);
			if (log->job.active)
				spare_step(log);
			else
				spare_begin(log);
			mg_log_lock(log);
		}
		else
			flusher_wait(log);
	}
	mg_log_unlock(log);
	return NULL;
}

bool
mg_log_flusher_start(mg_log *log)
{
	sigset_t	all;
	sigset_t	before;
	int			rc;

	/* A new thread inherits the mask: no signal of PostgreSQL's ever lands in it. */
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	errno = 0;
	rc = pthread_create(&log->thread, NULL, flusher_main, log);
	pthread_sigmask(SIG_SETMASK, &before, NULL);

	/* The result is EAGAIN also if there is no memory for the stack.  The log is not to blame. */
	if (rc != 0 && errno == ENOMEM)
		mg_out_of_memory(0);
	log->thread_started = rc == 0;
	if (rc == 0)
		(void) pthread_setname_np(log->thread, "mgrepl flusher");
	errno = rc;
	return rc == 0;
}

/*
 * Without the mutex, for which the flusher would have to wait next.  (Behind a condition variable the C library would
 * make it call the kernel once more, to wake somebody who waits for the mutex.)
 */
void
mg_log_call_flusher(mg_log *log)
{
	(void) sem_post(&log->work);
}

/* Takes the mutex when the flusher works on nothing; it begins nothing until mg_log_unlock_idle. */
void
mg_log_lock_idle(mg_log *log)
{
	mg_log_lock(log);
	log->pausing = true;
	while (log->busy)
		pthread_cond_wait(&log->idle, &log->mutex);
}

void
mg_log_unlock_idle(mg_log *log)
{
	log->pausing = false;
	mg_log_unlock(log);
	mg_log_call_flusher(log);
}

int
mg_log_flush_fd(const mg_log *log)
{
	return log->event_fd;
}

void
mg_log_flush_seen(mg_log *log)
{
	uint64_t	count;

	while (read(log->event_fd, &count, sizeof(count)) < 0 && errno == EINTR)
		;
}

void
mg_log_owner_is_awake(mg_log *log, bool awake)
{
	atomic_store(&log->owner_is_awake, awake);
}

mg_seqno
mg_log_flushed(const mg_log *log)
{
	return atomic_load(&log->flushed);
}

bool
mg_log_damaged(const mg_log *log)
{
	return log->promised > atomic_load(&log->flushed);
}

int
mg_log_flush_error(const mg_log *log)
{
	return atomic_load(&log->flush_error);
}

uint64_t
mg_log_flush_count(const mg_log *log)
{
	return atomic_load(&log->flush_count);
}

uint64_t
mg_log_bytes(const mg_log *log)
{
	return atomic_load(&log->bytes);
}

void
mg_log_request_flush(mg_log *log)
{
	bool		call;

	mg_log_lock(log);
	call = log->written != atomic_load(&log->flushed) && !log->flush_wanted;
	log->flush_wanted = log->flush_wanted || call;
	mg_log_unlock(log);
	if (call)
		mg_log_call_flusher(log);
}
