/*
 * bgworkers/provider/base.c - what all files of the provider use: its state, the way
 * into its core, its addresses, and what it does when it cannot go on.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "storage/ipc.h"

#include "bgworkers/provider/provider_int.h"
#include "bgworkers/worker.h"
#include "host/os/clock.h"
#include "pg/identity/copy.h"
#include "pg/node/shmem.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"

Provider mgrepl_me;
volatile sig_atomic_t mgrepl_provider_shutdown_asked = false;

void
mgrepl_provider_step(const mg_input *in)
{
	mg_replica_step(&mgrepl_me.replica, in);
}

mg_input
mgrepl_provider_input(mg_input_type type)
{
	return mg_replica_input(&mgrepl_me.replica, type);
}

/* Sends an addressed message (core/line/direct.h).  The address must be valid. */
void
mgrepl_provider_send_to(const char *address, const mg_buf *message)
{
	mg_input	in = mgrepl_provider_input(MG_IN_DIRECT);

	in.text = address;
	in.bytes = message->data;
	in.len = message->len;
	mgrepl_provider_step(&in);
}

/* "gcomm://a:1,b:2?option=value" -> "a:1,b:2" */
void
mgrepl_provider_addresses_of(const char *url, char *to, size_t cap)
{
	size_t		len;

	if (strncmp(url, "gcomm://", 8) == 0)
		url += 8;
	len = strcspn(url, "?");
	if (len >= cap)
		len = cap - 1;
	memcpy(to, url, len);
	to[len] = '\0';
}

const char *
mgrepl_provider_own_address(void)
{
	return mgrepl_node_address != NULL && mgrepl_node_address[0] != '\0' ?
		mgrepl_node_address : mgrepl_listen_address;
}

/* Where clients, and joiners that want a copy, reach this server. */
void
mgrepl_provider_own_sql_address(char *to, size_t cap)
{
	if (mgrepl_sql_address[0] != '\0')
		strlcpy(to, mgrepl_sql_address, cap);
	else
		snprintf(to, cap, "%.*s:%d", (int) (strrchr(mgrepl_provider_own_address(), ':') - mgrepl_provider_own_address()), mgrepl_provider_own_address(), PostPortNumber);
}

void
mgrepl_provider_disk_is_broken(const char *what)
{
	ereport(FATAL,
			(errcode_for_file_access(),
			 errmsg("mgrepl: %s in \"%s\" failed: %m", what, mgrepl_gcache_dir),
			 errhint("This node takes no writes until the disk problem is fixed. The provider retries every second.")));
}

/*
 * An operator has to mend something.  The log says so now, and once a minute as long as it is the same; a
 * process that ended each second, to be started again, would fill it.
 */
void
mgrepl_provider_wait(MgCondition condition, const char *what, const char *reason, const char *hint)
{
	char		text[MG_REASON_BYTES_MAX];
	static char told[MG_REASON_BYTES_MAX] = "";
	static int64 told_at = 0;
	int64		now = mg_clock_monotonic_us();

	snprintf(text, sizeof(text), "%s%s", what, reason);
	if (strcmp(told, text) != 0 || now - told_at >= TELL_AGAIN_US)
	{
		strlcpy(told, text, sizeof(told));
		told_at = now;
		ereport(LOG, (errmsg("mgrepl: %s", text), errhint("%s", hint)));
	}
	mgrepl_condition_block_start(condition, (MgEvidence) {.detail = text,.remedy = hint});
	mgrepl_copy_note_blocked_start(condition);
	(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, 1000, MgWaitEvent(MAIN));
	ResetLatch(MyLatch);
	(void) mgrepl_worker_interrupts();
	if (mgrepl_provider_shutdown_asked)
		proc_exit(1);
}

/* The same, where the caller tries again afterwards.  errno must be that of the failure. */
void
mgrepl_provider_wait_for_remedy(MgCondition condition, const char *what, const char *reason, const char *hint)
{
	char	   *text;

	if (errno == ENOMEM)
		mg_out_of_memory(0);	/* the hint would mislead */
	text = psprintf("%s This node retries every second.", hint);
	mgrepl_provider_wait(condition, what, reason, text);
	pfree(text);
}

/* Beside the log, not in the data: a base backup has neither identity nor log. */
void
mgrepl_provider_file_path(char *to, size_t cap, const char *name)
{
	snprintf(to, cap, "%s/%s", mgrepl_gcache_dir, name);
}
