/*
 * pg/submit/ask.c - see ask.h.
 *
 * Bodies: QUESTION: u64 number (random), u8 MgQuestionKind, its content.
 * ANSWER: u64 number, u32 member, text what it objects to, or ""; more behind that is for pg/admin/facts.c.
 */
#include "postgres.h"

#include "fmgr.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/lwlock.h"
#include "utils/timestamp.h"

#include "core/wire.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/submit/ask.h"
#include "pg/submit/message.h"
#include "pg/submit/reservation.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/open_writeset.h"

#define ANSWER_WAIT_MS	10000	/* for all members together */
#define LOOK_MS			5L
#define KIND_AT			9		/* byte of a question */

StaticAssertDecl(MG_ASK_OVER_BYTES == KIND_AT + 2, "the kind, and one byte behind it");

/* ---- the node that asks ---- */

bool
mgrepl_errand_is_one(int kind)
{
	return kind == MG_QUESTION_BUILD || kind == MG_QUESTION_WAIT || kind == MG_QUESTION_OVER || kind == MG_QUESTION_IN_DATABASE;
}

uint64
mgrepl_ask_begin(mg_buf *question, MgQuestionKind kind)
{
	uint64		number;

	if (!pg_strong_random(&number, sizeof(number)))
		elog(ERROR, "could not generate a random number");
	number |= 1;				/* 0 is none */
	mg_buf_reset(question);
	mg_buf_put_u8(question, MG_MESSAGE_QUESTION);
	mg_buf_put_u64(question, number);
	if ((kind == MG_QUESTION_BUILD || kind == MG_QUESTION_WAIT) && mgrepl_database_number() != 0)
	{
		mg_buf_put_u8(question, MG_QUESTION_IN_DATABASE);
		mg_buf_put_u32(question, mgrepl_database_number());
	}
	mg_buf_put_u8(question, kind);
	return number;
}

static void
nothing_at_turn(uint64 seqno)
{
}

void
mgrepl_ask_send(const uint8 *body, size_t len)
{
	MgMessage	message = {.type = MG_EVENT_MESSAGE,.body = body,.len = (uint32) len,.at_turn = nothing_at_turn};

	(void) mgrepl_commit_message(&message);
}

void
mgrepl_ask_say(const mg_buf *body)
{
	mgrepl_ask_send(body->data, body->len);
}

/* If one objects, `objection` says so. */
int
mgrepl_ask_silent(const mg_buf *question, MgObjection *objection)
{
	uint64		number = mg_load_u64(question->data + 1);
	MgShared   *s = mgrepl_shared;
	bool		is_errand = mgrepl_errand_is_one(question->data[KIND_AT]);
	int			silent = 0;

	LWLockAcquire(s->status_lock, LW_SHARED);
	SpinLockAcquire(&s->inquiry.mutex);
	for (uint32 i = 0; i < s->n_members; i++)
	{
		const MgMemberInfo *m = &s->members[i];
		bool		answered = m->self || m->role != MG_ROLE_DATA || !m->synced || (m->desynced && !is_errand) ||
			m->silent_ms > mgrepl_suspect_timeout_ms;	/* is not waited for */

		for (int k = 0; !answered && k < MGREPL_ANSWERS_MAX; k++)
		{
			const MgAnswer *a = &s->inquiry.answers[k];

			answered = a->number == number && a->member == m->id;
			if (answered && a->objection[0] != '\0')
			{
				memcpy(objection->what, a->objection, sizeof(objection->what));
				memcpy(objection->member, m->name, sizeof(objection->member));
			}
		}
		silent += !answered;
	}
	SpinLockRelease(&s->inquiry.mutex);
	LWLockRelease(s->status_lock);
	return silent;
}

bool
mgrepl_ask(const mg_buf *question, MgObjection *objection)
{
	TimestampTz until = TimestampTzPlusMilliseconds(GetCurrentTimestamp(), ANSWER_WAIT_MS);

	memset(objection, 0, sizeof(*objection));
	if (question->len > MGREPL_QUESTION_BYTES || mgrepl_capture_pending() || mgrepl_reservation_exists() ||
		mgrepl_ask_silent(question, objection) == 0)
		return false;
	mgrepl_ask_say(question);
	while (mgrepl_ask_silent(question, objection) > 0 && objection->what[0] == '\0' && GetCurrentTimestamp() < until)
		mgrepl_sleep(LOOK_MS, MG_WAIT_ANSWER);
	return objection->what[0] != '\0';
}

/* The caller holds the mutex. */
static bool
has_agreed(uint64 number, uint32 member)
{
	for (int k = 0; k < MGREPL_ANSWERS_MAX; k++)
	{
		const MgAnswer *answer = &mgrepl_shared->inquiry.answers[k];

		if (answer->number == number && answer->member == member)
			return answer->objection[0] == '\0';
	}
	return false;
}

bool
mgrepl_ask_all_agree(const mg_buf *question)
{
	uint64		number = mg_load_u64(question->data + 1);
	MgShared   *s = mgrepl_shared;
	bool		agree;

	LWLockAcquire(s->status_lock, LW_SHARED);
	SpinLockAcquire(&s->inquiry.mutex);
	agree = s->n_members > 0;
	for (const MgMemberInfo *m = s->members; m < s->members + s->n_members; m++)
		agree &= m->self || m->role != MG_ROLE_DATA || has_agreed(number, m->id);
	SpinLockRelease(&s->inquiry.mutex);
	LWLockRelease(s->status_lock);
	return agree;
}

static void
put_question(const uint8 *body, uint32 len)
{
	MgInquiry  *inquiry = &mgrepl_shared->inquiry;

	SpinLockAcquire(&inquiry->mutex);
	inquiry->questions[inquiry->tail % MGREPL_QUESTIONS_MAX].len = len;
	memcpy(inquiry->questions[inquiry->tail % MGREPL_QUESTIONS_MAX].body, body, len);
	inquiry->tail++;
	if (inquiry->tail - inquiry->head > MGREPL_QUESTIONS_MAX)
		inquiry->head++;
	SpinLockRelease(&inquiry->mutex);
	mgrepl_wake(*(volatile int *) &mgrepl_shared->notices.procno);
}

void
mgrepl_ask_put_over(uint8 body[MG_ASK_OVER_BYTES], uint64 number, bool told)
{
	body[0] = MG_MESSAGE_QUESTION;
	mg_store_u64(body + 1, number);
	body[KIND_AT] = MG_QUESTION_OVER;
	body[KIND_AT + 1] = told;
}

void
mgrepl_ask_over(uint64 number)
{
	uint8		body[MG_ASK_OVER_BYTES];

	mgrepl_ask_put_over(body, number, false);
	put_question(body, sizeof(body));
}

/* ---- in an applier ---- */

/* What it has applied and not committed asks for this; len 0: for nothing. */
static MgQuestion errand = {.len = 0};

static void
note_question(const mg_event *event, mg_reader *r)
{
	if (event->len > MGREPL_QUESTION_BYTES)
		return;
	(void) mg_read_u64(r);
	if (!mgrepl_errand_is_one(mg_read_u8(r)))
	{
		put_question(event->body, event->len);
		return;
	}
	errand.len = event->len;
	memcpy(errand.body, event->body, event->len);
}

void
mgrepl_ask_at_turn(void)
{
	if (errand.len > 0)
		put_question(errand.body, errand.len);
	errand.len = 0;
}

void
mgrepl_ask_forget(void)
{
	errand.len = 0;
}

bool
mgrepl_facts_has_answered(const MgFacts *q, uint32 member)
{
	for (uint32 i = 0; i < q->n_answered; i++)
		if (q->answered[i] == member)
			return true;
	return false;
}

void
mgrepl_ask_note_facts(const uint8 *body, uint32 len)
{
	MgFacts    *q = &mgrepl_shared->facts;
	int64		now = GetCurrentTimestamp();
	mg_reader	r;
	uint64		number;
	uint32		member;

	mg_reader_init(&r, body, len);
	(void) mg_read_u8(&r);
	number = mg_read_u64(&r);
	member = mg_read_u32(&r);
	(void) mg_read_u16(&r);
	(void) mg_read_u64(&r);
	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	if (number == q->number && number != 0)
	{
		bool		last = mg_read_u8(&r) != 0;

		if (!r.bad && q->len + sizeof(len) + sizeof(now) + len <= MGREPL_FACTS_BYTES)
		{
			memcpy(q->bytes + q->len, &len, sizeof(len));
			memcpy(q->bytes + q->len + sizeof(len), &now, sizeof(now));
			memcpy(q->bytes + q->len + sizeof(len) + sizeof(now), body, len);
			q->len += sizeof(len) + sizeof(now) + len;
		}
		if (last && q->n_answered < MG_MEMBERS_MAX && !mgrepl_facts_has_answered(q, member))
			q->answered[q->n_answered++] = member;
	}
	LWLockRelease(mgrepl_shared->status_lock);
}

static void
note_answer(const mg_event *event, mg_reader *r)
{
	MgInquiry  *inquiry = &mgrepl_shared->inquiry;
	MgAnswer	answer = {0};

	answer.number = mg_read_u64(r);
	answer.member = mg_read_u32(r);
	mg_read_text(r, answer.objection, sizeof(answer.objection));
	if (!r->bad && mg_reader_left(r) > 0)
		mgrepl_ask_note_facts(event->body, event->len);
	if (!mg_reader_done(r))
		return;
	SpinLockAcquire(&inquiry->mutex);
	inquiry->answers[inquiry->n_answers++ % MGREPL_ANSWERS_MAX] = answer;
	SpinLockRelease(&inquiry->mutex);
}

bool
mgrepl_ask_note(const mg_event *event)
{
	mg_reader	r;
	int			kind;

	mg_reader_init(&r, event->body, event->len);
	kind = mg_read_u8(&r);
	if (kind == MG_MESSAGE_QUESTION)
		note_question(event, &r);
	else if (kind == MG_MESSAGE_ANSWER)
		note_answer(event, &r);
	else
		return false;
	return true;
}

/* ---- the node that answers ---- */

bool
mgrepl_ask_content(uint64 number, MgQuestion *question, mg_reader *content)
{
	MgInquiry  *inquiry = &mgrepl_shared->inquiry;
	bool		found = false;

	SpinLockAcquire(&inquiry->mutex);
	for (int i = 0; i < MGREPL_QUESTIONS_MAX && !found; i++)
	{
		const MgQuestion *q = &inquiry->questions[i];

		found = q->len > KIND_AT && mg_load_u64(q->body + 1) == number && q->body[KIND_AT] != MG_QUESTION_OVER;
		if (found)
			*question = *q;
	}
	SpinLockRelease(&inquiry->mutex);
	if (!found)
		return false;
	mg_reader_init(content, question->body, question->len);
	(void) mg_read_u8(content);
	(void) mg_read_u64(content);
	if (mg_read_u8(content) == MG_QUESTION_IN_DATABASE)
		(void) mg_read_bytes(content, sizeof(uint32) + sizeof(uint8));
	return true;
}

void
mgrepl_ask_answer(uint64 number, const char *objection)
{
	static mg_buf body;

	mg_buf_reset(&body);
	mg_buf_put_u8(&body, MG_MESSAGE_ANSWER);
	mg_buf_put_u64(&body, number);
	mg_buf_put_u32(&body, mgrepl_shared->self_id);
	mg_buf_put_text(&body, objection);
	mgrepl_ask_say(&body);
}
