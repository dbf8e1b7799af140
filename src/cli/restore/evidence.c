/*
 * cli/restore/evidence.c - see evidence.h.
 *
 * The archive belongs to the backup if its files have the backup's system identifier, and their
 * records form one chain through the backup's checkpoint and end.
 *
 * PostgreSQL fails by itself if it misses a target.  So its word is enough for the targets that
 * only --set can give: an XID, a position, or another timeline.
 */
#include "cli/restore/evidence.h"

#include <inttypes.h>
#include <poll.h>

#include "cli/restore/archive.h"
#include "cli/restore/archive_end.h"
#include "cli/restore/times.h"

#define US_PER_S		INT64_C(1000000)

/* A file that looks damaged is read again after this pause, because its writer may be active. */
#define REREAD_MS		200

static struct
{
	cli_backup_label label;
	bool		is_deferred;
	const char *mark;			/* the target, if it is a mark */
	cli_archive_list list;

	/* what the WAL has shown so far */
	bool		has_checkpoint;
	int64_t		checkpoint_us;	/* the second in which the backup began; 0: unknown */
	bool		has_backup_end;
	bool		has_earlier_record; /* one that is not after the target time */
	bool		has_target;
	bool		target_is_in_backup;
	int64_t		last_commit_us;
	uint64_t	last_record;
	bool		has_archived_file;
	char		first_problem[CLI_WAL_PROBLEM_BYTES];

	/* where the reading has stopped */
	uint32_t	file_bytes;
	cli_wal_name next;			/* the first file whose records have not all been read */
	uint64_t	before_next;	/* the position of the record before them */
	cli_wal_name stop;			/* the file that has ended the reading */
	cli_wal_state cause;
	char		problem[CLI_WAL_PROBLEM_BYTES];
}			seen;

/* ---- reading ---- */

static bool
follows_own_timeline(const cli_restore *p)
{
	return strcmp(conf_get(&p->recovery, "recovery_target_timeline"), "current") == 0;
}

static bool
looks_for_target(const cli_restore *p)
{
	return (seen.mark != NULL || p->time != NULL) && follows_own_timeline(p);
}

/* Recovery stops after the first mark of the name, or before the first end after the time. */
static bool
is_target(const cli_restore *p, const cli_wal_record *record)
{
	if (record->kind == CLI_WAL_MARK)
		return seen.mark != NULL && strcmp(record->name, seen.mark) == 0 &&
			record->position >= seen.label.start;
	return (record->kind == CLI_WAL_COMMIT || record->kind == CLI_WAL_ABORT) && p->time != NULL &&
		record->time_us > p->time_us;
}

static void
visit_record(void *arg, const cli_wal_record *record)
{
	const cli_restore *p = arg;

	if (seen.has_target)
		return;
	if (is_target(p, record))
	{
		seen.has_target = true;
		seen.target_is_in_backup = !seen.has_backup_end;
	}
	else if (record->kind == CLI_WAL_CHECKPOINT && record->position == seen.label.checkpoint)
	{
		seen.has_checkpoint = true;
		seen.checkpoint_us = record->time_us;

		/* A standby writes no record at the end of a backup; recovery knows that point. */
		seen.has_backup_end |= seen.label.is_from_standby;
	}
	else if (record->kind == CLI_WAL_BACKUP_END && record->backup_start == seen.label.start)
		seen.has_backup_end = seen.has_checkpoint;
	else if (record->kind == CLI_WAL_COMMIT)
	{
		seen.last_commit_us = record->time_us;
		seen.has_earlier_record |= record->position >= seen.label.start;
	}
}

/* Reads the records of seen.next, and advances it if they are all intact. */
static void
read_next_file(cli_restore *p)
{
	cli_wal_scan scan = {.source = &p->wal,.visit = visit_record,.arg = p,
	.last_record = seen.before_next};
	const cli_wal_file *file = cli_wal_read(&p->wal, seen.next);

	if (file->state == CLI_WAL_READ)
		seen.file_bytes = file->first.file_bytes;
	seen.has_archived_file |= file->archived == CLI_WAL_READ;
	if (seen.first_problem[0] == '\0')
		strlcpy(seen.first_problem, file->problem, sizeof(seen.first_problem));
	seen.cause = cli_wal_scan_file(&scan, seen.next);
	seen.last_record = scan.last_record;
	seen.stop = file->name;
	strlcpy(seen.problem, file->problem, sizeof(seen.problem));
	if (seen.cause != CLI_WAL_READ)
		return;
	seen.next = cli_wal_neighbor(seen.next, 1, seen.file_bytes);
	seen.before_next = scan.last_record;
}

static bool
read_wal(cli_restore *p)
{
	cli_progress progress;
	uint64_t	bytes = 0;

	cli_progress_step(&progress, "check of the archive", NULL);
	do
	{
		read_next_file(p);
		if (seen.cause == CLI_WAL_DAMAGED && !seen.has_target)
		{
			(void) poll(NULL, 0, REREAD_MS);
			cli_wal_forget(&p->wal);
			read_next_file(p);
		}
		cli_progress_show(&progress, bytes += seen.file_bytes, 0);
	} while (seen.cause == CLI_WAL_READ && !seen.has_target &&
			 !(p->has_target && !looks_for_target(p) && seen.has_backup_end));
	cli_progress_end(&progress, seen.cause != CLI_WAL_FAILED);
	return seen.cause != CLI_WAL_FAILED;
}

/* ---- explanations ---- */

static void
suggest_earlier_end(const cli_restore *p, const char *loss)
{
	char		time[CLI_TIME_BYTES];

	if (seen.last_commit_us != 0)
		cli_hint("The last commit that recovery can reach is from %s.",
				 cli_time_text(seen.last_commit_us, time));
	cli_hint("To accept %s, %s --earlier-end.", loss,
			 p->has_target ? "replace the target by" : "add");
}

/* Names a file that the archive seems to have under a name that is not read. */
static void
mention_unread_file(void)
{
	const char *name = seen.list.unread[0] != '\0' ? seen.list.unread : seen.list.unknown;

	if (name[0] != '\0')
		cli_hint("The archive has \"%s\". Only plain, compressed and partial WAL files are read "
				 "from a directory; for others, use --restore-command.", name);
}

static bool
refuse_foreign_archive(const cli_restore *p)
{
	cli_error("the archive has no WAL of this backup: %s", seen.first_problem);
	mention_unread_file();
	cli_hint("Specify the archive of the node that was backed up. If the backup is recent, wait "
			 "until its WAL is archived, or specify --source.");
	suggest_earlier_end(p, "the data of the backup alone");
	return false;
}

static bool
refuse_later_wal(const cli_restore *p, cli_wal_name later)
{
	if (!cli_wal_same_timeline(later, seen.stop))
	{
		cli_error("recovery of this backup cannot reach the end of the archive: the backup is on "
				  "timeline %.8s, but the archive continues to %s", seen.stop.text, later.text);
		cli_hint("The node was rebuilt, replaced or restored after the backup. Use a backup whose "
				 "backup_label names a file that begins with %.8s.", later.text);
	}
	else
	{
		cli_error("recovery of this backup cannot reach the end of the archive: %s, but the "
				  "archive continues to %s", seen.cause == CLI_WAL_OPEN_END ?
				  psprintf("WAL file %s is partial", seen.stop.text) : seen.problem, later.text);
		cli_hint("Use a backup whose backup_label names a file after %s, or another node's backup "
				 "and archive.", seen.stop.text);
	}
	mention_unread_file();
	suggest_earlier_end(p, "the loss of all later commits");
	return false;
}

/* ---- the end of the archive ---- */

/* Finds WAL that recovery would not read.  A node's word about its own timeline is final. */
static bool
find_later_wal(cli_restore *p, cli_wal_name *later)
{
	bool		has_source = p->source_end.text[0] != '\0';
	cli_wal_name last = has_source ? p->source_end : cli_archive_last_of(&seen.list, seen.stop);
	int			order = strcmp(last.text, seen.stop.text);

	if (order > 0 || (order == 0 && (has_source || seen.cause != CLI_WAL_OPEN_END ||
									 strstr(seen.list.unread, seen.stop.text) != NULL)))
	{
		*later = last;
		return true;
	}
	return cli_archive_find_later(&p->wal, &seen.list, seen.cause == CLI_WAL_OPEN_END ?
								  seen.next : cli_wal_neighbor(seen.stop, -1, seen.file_bytes),
								  seen.file_bytes, later);
}

static bool
check_end(cli_restore *p)
{
	bool		has_source = p->source_end.text[0] != '\0';
	cli_wal_name later;

	if (!seen.has_archived_file)
		return refuse_foreign_archive(p);
	if (!find_later_wal(p, &later))
		return false;
	if (later.text[0] != '\0')
		return refuse_later_wal(p, later);
	if (!follows_own_timeline(p))
	{
		cli_error("cannot check the end of the archive on another timeline than the backup's");
		cli_hint("Specify a target, or recovery_target_timeline = current.");
	}
	else if (!has_source && !seen.list.is_known)
	{
		cli_error("cannot show that the archive has nothing later: %s", seen.problem);
		cli_hint("A restore_command cannot tell the end of its archive from a gap. Specify --mark, "
				 "--time or --source.");
	}
	else if (!has_source && seen.list.unknown[0] != '\0')
	{
		cli_error("cannot show that the archive has nothing later: \"%s\" may contain WAL",
				  seen.list.unknown);
		cli_hint("If it has none of this node, move it out of the archive. Otherwise read the "
				 "archive with --restore-command, and specify a target.");
	}
	else
		return true;
	suggest_earlier_end(p, "that later commits may be lost");
	return false;
}

/* ---- targets ---- */

/* Shows that no commit in the backup is after the target time. */
static bool
is_time_after_backup(cli_restore *p)
{
	int64_t		commit_us;

	if (seen.has_earlier_record ||
		(seen.checkpoint_us != 0 && p->time_us >= seen.checkpoint_us + US_PER_S))
		return true;

	/* The checkpoint has only whole seconds, so the last commit before it decides. */
	return p->time_us >= seen.checkpoint_us &&
		cli_archive_last_commit(&p->wal, cli_wal_neighbor(seen.label.first, -1, seen.file_bytes),
								&commit_us) && commit_us != 0 && commit_us <= p->time_us;
}

static bool
refuse_early_target(const cli_restore *p)
{
	char		time[CLI_TIME_BYTES];

	if (p->time != NULL)
		cli_error("the time %s is before the end of the backup", p->time);
	else
		cli_error("mark \"%s\" was set before the end of the backup", seen.mark);
	if (seen.checkpoint_us != 0)
		cli_hint("The backup began at %s.", cli_time_text(seen.checkpoint_us, time));
	cli_hint("Use an earlier backup, or a later target.");
	return false;
}

static bool
refuse_missed_target(cli_restore *p)
{
	cli_wal_name later;

	if (!seen.has_archived_file)
		return refuse_foreign_archive(p);
	if (p->time != NULL)
		cli_error("the WAL that recovery can read has no commit after %s", p->time);
	else
		cli_error("the WAL that recovery can read has no mark \"%s\"", seen.mark);
	if (!find_later_wal(p, &later))
		return false;
	if (later.text[0] != '\0')
		return refuse_later_wal(p, later);
	if (seen.cause != CLI_WAL_OPEN_END)
		cli_hint("It ends because %s.", seen.problem);
	if (seen.mark != NULL)
		cli_hint("A mark from before the backup needs an earlier backup.");
	if (p->source_end.text[0] == '\0')
		cli_hint("A recent target may not be archived yet. Repeat this command with "
				 "--source='host=HOST port=PORT' for the node that was backed up. Or run psql %s"
				 "-c 'SELECT pg_walfile_name(pg_switch_wal())' there, wait until that file is "
				 "archived, and repeat this command.",
				 p->time != NULL ? "-c 'SELECT pg_current_xact_id()' " : "");
	suggest_earlier_end(p, "all that the archive has");
	return false;
}

/* ---- entry points ---- */

static bool
check(cli_restore *p)
{
	/* The list comes first, so an active archiver cannot cause an apparent gap. */
	if (!cli_archive_make_list(&p->wal, &seen.list) || !read_wal(p))
		return false;
	if (strcmp(seen.list.highest.text, p->archive_end.text) > 0)
		p->archive_end = seen.list.highest;
	if (seen.target_is_in_backup)
		return refuse_early_target(p);
	if (!seen.has_backup_end)
	{
		cli_error("the WAL that was written during the backup is not complete: %s",
				  seen.cause == CLI_WAL_OPEN_END ? "the archive ends before" : seen.problem);
		mention_unread_file();
		cli_hint("Specify the archive of the node that was backed up, or use another backup.");
		return false;
	}
	if (p->time != NULL && !is_time_after_backup(p))
		return refuse_early_target(p);
	if (p->has_target)
		return seen.has_target || !looks_for_target(p) || refuse_missed_target(p);
	if (p->accepts_earlier_end && seen.cause != CLI_WAL_OPEN_END)
		cli_say("recovery will end because %s", seen.problem);
	return p->accepts_earlier_end || check_end(p);
}

bool
cli_evidence_check(cli_restore *p)
{
	bool		good;

	cli_wal_forget(&p->wal);
	if (seen.next.text[0] == '\0')
	{
		const char *mark = conf_get(&p->recovery, "recovery_target_name");

		if (!cli_archive_read_label(p->backup, &seen.label))
			return false;
		seen.next = seen.label.first;
		seen.mark = mark[0] != '\0' ? mark : NULL;
		seen.is_deferred = p->wal.archive == NULL &&
			cli_archive_identifier(p->wal.pgdata) != p->wal.identifier &&
			cli_wal_read(&p->wal, seen.next)->archived == CLI_WAL_ABSENT;
	}
	good = seen.is_deferred || check(p);
	cli_wal_forget(&p->wal);
	return good;
}

bool
cli_evidence_check_deferred(cli_restore *p)
{
	if (!seen.is_deferred)
		return true;
	seen.is_deferred = false;
	return cli_evidence_check(p);
}

bool
cli_evidence_check_reached(const cli_restore *p, PGconn *conn)
{
	const char *sql = "SELECT pg_last_wal_replay_lsn() - '0/0'";
	char		reached[32];

	if (p->has_target || !follows_own_timeline(p))
		return true;
	if (!cli_value(conn, sql, NULL, reached, sizeof(reached)))
	{
		cli_error("the server did not report where its recovery has ended");
		return false;
	}
	if (strtoull(reached, NULL, 10) > seen.last_record)
		return true;
	cli_error("recovery ended before the WAL that was checked, which continues to %" PRIX32 "/%"
			  PRIX32, (uint32_t) (seen.last_record >> 32), (uint32_t) seen.last_record);
	cli_hint("The archive has changed, or could not be read. See the server's log, and repeat this "
			 "command.");
	return false;
}
