/*
 * pg/node/damage.h - whether this node's data files are damaged.
 * See docs/decisions/0071-damage-names-its-node.md.
 *
 * Any process can record a finding, and the provider saves it (bgworkers/provider/damage.h).  It
 * lasts until the verifier disproves it (bgworkers/verify_evidence.h), the data is replaced, or
 * mgrepl.clear_damage() succeeds.  The module also carries requests for a file check, which the
 * verifier executes (pg/admin/verify_files.h).
 *
 * No function here allocates memory, takes an LWLock or raises an error, so error hooks can
 * call them.
 */
#ifndef MGREPL_NODE_DAMAGE_H
#define MGREPL_NODE_DAMAGE_H

#include "postgres.h"

#include "core/base.h"
#include "pg/patch/error_texts.h"

extern Size mgrepl_damage_shmem_size(void);
extern void mgrepl_damage_shmem_init(void);

/* ---- the finding of this node ---- */

typedef enum MgDamageKind
{
	MG_DAMAGE_OTHER = 0,
	MG_DAMAGE_PAGE,				/* the reason names an invalid page */
	MG_DAMAGE_IO				/* the reason names a page or file that could not be read */
} MgDamageKind;

typedef enum MgRetest
{
	MG_RETEST_BAD_PAGES = 0,	/* a page is still unreadable or invalid, or has been zeroed */
	MG_RETEST_COMPARE,			/* only a comparison with other nodes can tell */
	MG_RETEST_INTACT			/* there were only I/O errors, and the pages are valid now */
} MgRetest;

/* "reason" must contain no row values.  It replaces the reason of an earlier finding. */
extern void mgrepl_damage_record(const char *reason, MgDamageKind kind);

/* Reads the pages of the finding again. */
extern MgRetest mgrepl_damage_retest(void);

/* Does the finding consist of I/O errors, and is it too recent to give up on the storage? */
extern bool mgrepl_damage_may_pass(void);

extern MgDamageKind mgrepl_damage_kind_of(const ErrorData *error);

/* Records a finding, and returns true, if the error is at least as strong as "least". */
extern bool mgrepl_damage_record_error(const ErrorData *error, MgDamageEvidence least);

/* For emit_log_hook: examines the errors that sessions and other processes log. */
extern void mgrepl_damage_on_message(const ErrorData *error);

extern bool mgrepl_is_damaged(void);

/* Returns false if there is no finding, and otherwise copies its latest reason. */
extern bool mgrepl_damage_reason(char reason[MG_REASON_BYTES_MAX]);

/* The number of calls of mgrepl_damage_record() since the server started. */
extern uint64 mgrepl_damage_count(void);

/* Removes the finding.  Returns false instead if mgrepl_damage_count() is no longer "count". */
extern bool mgrepl_damage_clear(uint64 count);

/* ---- the file check ---- */

typedef enum MgCheckPace
{
	MG_CHECK_NONE = 0,
	MG_CHECK_BACKGROUND,		/* limited by mgrepl.verify_rate */
	MG_CHECK_URGENT				/* at full speed, because a process waits for it */
} MgCheckPace;

/*
 * Requests a check of all files, and returns the number of the request.  An urgent request makes
 * a running check start again.  A background request is ignored while a check is running.
 */
extern uint64 mgrepl_damage_request_check(MgCheckPace pace);

/* Has a check ended that began after this request? */
extern bool mgrepl_damage_check_is_done(uint64 request);

/* Is an urgent check in progress?  False if the verifier is absent, or stalled for five minutes. */
extern bool mgrepl_damage_check_is_running(void);

/* Verifier: registers its process number, or -1 when it exits. */
extern void mgrepl_damage_set_checker(int procno);

/* Verifier: returns the pace of the pending check, and sets *request to its number. */
extern MgCheckPace mgrepl_damage_pending_check(uint64 *request);

/* Verifier: the check for this request has made progress, or has ended. */
extern void mgrepl_damage_check_advanced(uint64 request, bool has_ended);

#endif							/* MGREPL_NODE_DAMAGE_H */
