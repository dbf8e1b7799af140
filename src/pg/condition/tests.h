/*
 * pg/condition/tests.h - the tests and details that rows of the table refer to.
 *
 * table.h has their contract.  Other code asks gate.h.
 */
#ifndef MGREPL_CONDITION_TESTS_H
#define MGREPL_CONDITION_TESTS_H

#include "postgres.h"

#include "pg/node/shmem.h"

extern bool mgrepl_test_connections_full(void);
extern bool mgrepl_test_starting(void);
extern bool mgrepl_test_standalone(void);
extern bool mgrepl_test_not_joined(void);
extern bool mgrepl_test_inconsistent(void);
extern bool mgrepl_test_no_majority(void);
extern bool mgrepl_test_joining(void);
extern bool mgrepl_test_apply_stalled(void);
extern bool mgrepl_test_is_system_worker(void);

extern bool mgrepl_test_member_drained(const MgMemberInfo *member);
extern bool mgrepl_test_member_joining(const MgMemberInfo *member);
extern bool mgrepl_test_member_silent(const MgMemberInfo *member);
extern bool mgrepl_test_member_disk_full(const MgMemberInfo *member);
extern bool mgrepl_test_member_lagging(const MgMemberInfo *member);

extern const char *mgrepl_describe_state(void);
extern const char *mgrepl_describe_damage(void);
extern const char *mgrepl_describe_next_commit(void);

#endif							/* MGREPL_CONDITION_TESTS_H */
