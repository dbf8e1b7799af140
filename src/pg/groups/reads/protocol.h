/*
 * pg/groups/reads/protocol.h - what a query node and a member of a group say about snapshots.
 *
 * postgres_fdw sends one statement for each shard.  The query node numbers its snapshots, and
 * starts each message with a comment, the tag.  After MG_TAG, it has:
 *
 *		READ OPEN ...;OWN REQUEST
 *
 * OPEN are the numbers of all open snapshots.  The member takes a snapshot for each when it first
 * sees it, so a cursor or an outer query does not see what later statements write.  It releases
 * those that are no longer listed.  OWN is the number of the client's statement, or 0.  READ is the
 * same, or 0 if the message needs the latest snapshot, as a change by ctid does.
 *
 * A snapshot's pending transactions are those that a query cluster had prepared in the group when
 * the snapshot was taken.  REQUEST is empty, or is one of these:
 *
 * check SERIAL	 Waits briefly for the pending transactions that can affect the plan, and adds them
 *				 to the snapshot.  If one remains, answers "skipped SERIAL" with the pending ones,
 *				 and does not execute the statement.
 * with XID ...	 Waits for these pending transactions, and adds them to the snapshot.  The others
 *				 stay invisible.
 * report		 Answers "complete MICROSECONDS" with the pending transactions and the last commits
 *				 (pg/commit/group_commits.h).  At REPEATABLE READ, first replaces the snapshot of
 *				 the transaction.
 *
 * An answer is the value of MG_ANSWER in a ParameterStatus message.  It lists a transaction as
 * XID/TOKEN, with the XID 0 for a commit.  A member sets an empty value early in each connection.
 * One of release 1.7 sets none, and ignores the tag from the semicolon on.
 */
#ifndef MGREPL_GROUPS_PROTOCOL_H
#define MGREPL_GROUPS_PROTOCOL_H

#define MG_TAG				"/*snapshot "
#define MG_TAG_END			"*/ "

/* With this tag, the member catches up and replaces the snapshot of the whole transaction. */
#define MG_TAG_RENEW		MG_TAG "renew" MG_TAG_END

#define MG_REQUEST_CHECK	"check"
#define MG_REQUEST_WITH		"with"
#define MG_REQUEST_REPORT	"report"

#define MG_ANSWER			"mgrepl.snapshot"
#define MG_ANSWER_SKIPPED	"skipped"
#define MG_ANSWER_COMPLETE	"complete"

/* The longest wait for a decided transaction that is still prepared */
#define MG_DECIDED_WAIT_MS	10000

#endif							/* MGREPL_GROUPS_PROTOCOL_H */
