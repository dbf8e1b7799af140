/*
 * pg/condition/login_test.h - the guard of the condition "logins_fail".
 *
 * A worker tests logins by connecting to a database.  A failure ends that process, so only the
 * server's log hook can see it.
 */
#ifndef MGREPL_CONDITION_LOGIN_TEST_H
#define MGREPL_CONDITION_LOGIN_TEST_H

#include "postgres.h"

/* Before and after the worker connects.  The second call clears the condition. */
extern void mgrepl_login_test_begin(void);
extern void mgrepl_login_test_passed(void);

/* From the emit_log hook.  Between those calls, an error raises the condition. */
extern void mgrepl_login_test_on_message(const ErrorData *error);

#endif							/* MGREPL_CONDITION_LOGIN_TEST_H */
