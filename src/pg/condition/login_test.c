/*
 * pg/condition/login_test.c - see login_test.h.
 */
#include "pg/condition/login_test.h"

#include "pg/condition/store.h"

static bool is_testing = false;

void
mgrepl_login_test_begin(void)
{
	is_testing = true;
}

void
mgrepl_login_test_passed(void)
{
	is_testing = false;
	(void) mgrepl_condition_clear(MG_COND_LOGINS_FAIL);
}

/* A request to terminate the worker says nothing about logins. */
void
mgrepl_login_test_on_message(const ErrorData *error)
{
	if (is_testing && error->elevel >= ERROR &&
		ERRCODE_TO_CATEGORY(error->sqlerrcode) != ERRCODE_OPERATOR_INTERVENTION)
		(void) mgrepl_condition_raise(MG_COND_LOGINS_FAIL, (MgEvidence) {.detail = error->message});
}
