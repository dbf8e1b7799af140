/*
 * cli/transfer.c - see transfer.h.
 */
#include "cli/transfer.h"

#include "host/os/clock.h"

#define POLL_MS		100
#define SECOND_US	INT64_C(1000000)

static const char transfer_sql[] =
"SELECT peer, method, phase, bytes_done, bytes_total, error"
" FROM mgrepl.transfer_progress WHERE role = 'joiner'";

enum
{
	COL_PEER, COL_METHOD, COL_PHASE, COL_DONE, COL_TOTAL, COL_ERROR
};

typedef struct watch
{
	cli_progress progress;
	char		donor[MG_NAME_BYTES_MAX];	/* the last one that was reported; "" before that */
	int64_t		moved_us;		/* the time of the last progress */
} watch;

/* The error is that of the donors that were tried before this one. */
static void
report_donor(watch *w, const PGresult *row)
{
	const char *donor = PQgetvalue(row, 0, COL_PEER);
	uint64_t	total = strtoull(PQgetvalue(row, 0, COL_TOTAL), NULL, 10);
	bool		is_dump = strcmp(PQgetvalue(row, 0, COL_METHOD), "dump") == 0;
	char		size[CLI_SIZE_BYTES];

	if (total == 0 || strcmp(donor, w->donor) == 0)
		return;
	strlcpy(w->donor, donor, sizeof(w->donor));
	if (PQgetvalue(row, 0, COL_ERROR)[0] != '\0')
		cli_error("warning: could not copy from %s", PQgetvalue(row, 0, COL_ERROR));
	cli_say("copying %s from donor %s%s", cli_size(total, size), donor,
			is_dump ? " as a dump: run no DDL meanwhile" : "");
	cli_progress_begin(&w->progress, is_dump ? "dump" : "base backup");
}

/* Returns the error that ends the wait, or NULL. */
static const char *
follow(watch *w, const PGresult *row, int timeout_s)
{
	uint64_t	before = w->progress.done;

	if (PQntuples(row) > 0)
	{
		if (strcmp(PQgetvalue(row, 0, COL_PHASE), "failed") == 0)
			return PQgetvalue(row, 0, COL_ERROR);
		if (timeout_s == 0)
			report_donor(w, row);
		cli_progress_show(&w->progress, strtoull(PQgetvalue(row, 0, COL_DONE), NULL, 10),
						  strtoull(PQgetvalue(row, 0, COL_TOTAL), NULL, 10));
	}
	if (w->progress.done > before)
		w->moved_us = mg_clock_monotonic_us();
	if (timeout_s > 0 && mg_clock_monotonic_us() - w->moved_us > timeout_s * SECOND_US)
		return "the transfer makes no progress";
	return NULL;
}

bool
cli_await_transfer(PGconn *conn, const char *name, int timeout_s)
{
	watch		w = {.moved_us = mg_clock_monotonic_us()};
	bool		good = true;

	cli_progress_step(&w.progress, "state transfer", NULL);
	while (good && PQstatus(conn) == CONNECTION_OK)
	{
		PGresult   *row = cli_exec(conn, transfer_sql);
		const char *error = follow(&w, row, timeout_s);

		if (error != NULL)
			cli_error("could not %s node \"%s\": %s",
					  timeout_s == 0 ? "copy the data to" : "rebuild", name, error);
		good = error == NULL && mg_wait(-1, 0, POLL_MS);
		PQclear(row);
	}
	w.progress.done = Max(w.progress.done, w.progress.total);
	cli_progress_end(&w.progress, good);
	return good;
}
