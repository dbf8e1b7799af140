/*
 * pg/submit/ask.h - before a statement is ordered, its node asks the others whether something
 * that only they know is against it: files that they lack (pg/ddl/extension.c), what their
 * other databases hold of a role (pg/ddl/reconcile/repair.c).
 *
 * The question is a message in the order (pg/commit/mark.h), which reaches every member and
 * nobody else; each member's notifier answers by another one.  A member that does not
 * answer in time, about to be evicted, say, is not waited for, and a transaction that has
 * changed something does not ask, because it might have to make way meanwhile.  So each
 * statement must do without an answer, too.
 *
 * What takes long is asked for in the same way, between two steps of a statement, and
 * answered when it is done (errand.h).
 *
 * Rejected: that each node tells all it has in advance.  Packages and databases come and
 * go while servers run, and the answer would be that of yesterday.
 */
#ifndef MGREPL_ASK_H
#define MGREPL_ASK_H

#include "postgres.h"

#include "core/buf.h"
#include "core/wire.h"
#include "core/writeset.h"

typedef enum MgQuestionKind
{
	MG_QUESTION_FILES = 1,		/* are these extensions there?  u16 n, n times text name, text version */
	MG_QUESTION_ROLES,			/* may these roles go?  u16 n, n times text name */
	MG_QUESTION_BUILD,			/* build your part of this index: an errand (errand.h) */
	MG_QUESTION_WAIT,			/* wait for all that use this table: an errand */
	MG_QUESTION_FACTS,			/* what is the node like?  u32 member that asks; pg/admin/facts.c answers and waits */
	MG_QUESTION_UNUSED,			/* occurs only in logs that release 1.3 wrote */
	MG_QUESTION_OVER,			/* the errand of this number need not be done any more: u8 the members have been told; no answer */
	MG_QUESTION_CLIENTS,		/* is a client connected to this database?  u32 its number */
	MG_QUESTION_IN_DATABASE,	/* an errand outside the main database: u32 its number, u8 kind, the content of that kind */
	MG_QUESTION_UNLOGGED		/* has this unlogged relation rows?  See pg/ddl/unlogged_evidence.c */
} MgQuestionKind;

typedef struct MgObjection
{
	char		member[MG_NAME_BYTES_MAX];
	char		what[NAMEDATALEN];	/* which of the names */
} MgObjection;

/* Begins a question, behind which its content follows; the buffer may hold an earlier one.  Returns its number. */
extern uint64 mgrepl_ask_begin(mg_buf *question, MgQuestionKind kind);
extern bool mgrepl_errand_is_one(int kind);

/* Waits for the answers of all members.  True: one of them objects.  Takes up to ten seconds; can be cancelled. */
extern bool mgrepl_ask(const mg_buf *question, MgObjection *objection);

/* Afterward: has every other data member of the view answered, and none objected? */
extern bool mgrepl_ask_all_agree(const mg_buf *question);

/* The same in parts: asks, perhaps once more, and returns; how many members have not answered yet. */
extern void mgrepl_ask_say(const mg_buf *body);
extern int	mgrepl_ask_silent(const mg_buf *question, MgObjection *objection);

/* That errand need not be done any more: the notifier tells the others.  Neither allocates nor fails. */
extern void mgrepl_ask_over(uint64 number);

/* Applier: a question or an answer of another node; false: the message is about something else. */
extern bool mgrepl_ask_note(const mg_event *event);

/*
 * Applier: at the turn of what it has applied, and when that is rolled back.  An errand is
 * about what a statement before it has made, which is there now and was not before.
 */
extern void mgrepl_ask_at_turn(void);
extern void mgrepl_ask_forget(void);

/* The content of a question of another node; false: later ones have taken its place. */
struct MgQuestion;
extern bool mgrepl_ask_content(uint64 number, struct MgQuestion *question, mg_reader *content);

/* Notifier: answers a question of another node.  So does the worker of an errand. */
extern void mgrepl_ask_answer(uint64 number, const char *objection);

#define MG_ASK_OVER_BYTES	11	/* of the question that ends an errand */

/* For answer.c: sends these bytes through the order; writes that question. */
extern void mgrepl_ask_send(const uint8 *body, size_t len);
extern void mgrepl_ask_put_over(uint8 body[MG_ASK_OVER_BYTES], uint64 number, bool told);

/* In an applier, or in the notifier for this node itself: keeps what a member has answered, if it was asked from here. */
extern void mgrepl_ask_note_facts(const uint8 *body, uint32 len);

/* Has this member said all of its facts (pg/admin/facts.h)?  Under status_lock. */
struct MgFacts;
extern bool mgrepl_facts_has_answered(const struct MgFacts *q, uint32 member);

#endif							/* MGREPL_ASK_H */
