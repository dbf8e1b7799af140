/*
 * pg/identity/last_view.h - the last view in which this data was SYNCED.
 *
 * The file is part of the data, so it survives the loss of the writeset log, and backups have it.
 * Only an operator's commands use it: a restored backup must not contact the members by itself.
 */
#ifndef MGREPL_IDENTITY_LAST_VIEW_H
#define MGREPL_IDENTITY_LAST_VIEW_H

#include "postgres.h"

#include "core/wire.h"

/* The view is empty if the file is missing, unreadable or from another cluster. */
extern void mgrepl_last_view_read(const mg_uuid *cluster, mg_view *view);

/* Provider only.  A failure is logged. */
extern void mgrepl_last_view_write(const mg_view *view);

#endif							/* MGREPL_IDENTITY_LAST_VIEW_H */
