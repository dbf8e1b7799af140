/*
 * bgworkers/status_page.h - the data behind the status page, bgworkers/page.html.
 *
 * Only the HTTP worker uses this module, and the history is in its private memory.  The endpoint
 * has no authentication.  So the data has names, numbers and fixed texts only, and never an
 * error message, a key or a statement.
 */
#ifndef MGREPL_STATUS_PAGE_H
#define MGREPL_STATUS_PAGE_H

#include "postgres.h"

#include "lib/stringinfo.h"

/* Takes a sample if one is due.  Returns the milliseconds until the next one. */
extern long mgrepl_status_page_sample(void);

/* Appends the current state and the history as JSON. */
extern void mgrepl_status_page_write(StringInfo to);

#endif							/* MGREPL_STATUS_PAGE_H */
