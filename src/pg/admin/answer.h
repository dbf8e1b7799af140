/*
 * pg/admin/answer.h - the notifier answers what other nodes have asked (ask.h).
 */
#ifndef MGREPL_ADMIN_ANSWER_H
#define MGREPL_ADMIN_ANSWER_H

#include "postgres.h"

/* A worker answers the questions that take long (pg/ddl/errand_do.h). */
extern void mgrepl_ask_answer_all(void);

#endif							/* MGREPL_ADMIN_ANSWER_H */
