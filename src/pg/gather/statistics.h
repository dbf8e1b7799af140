/*
 * pg/gather/statistics.h - mgrepl.on_all_nodes(), which returns a view of sources.h from all nodes.
 */
#ifndef MGREPL_GATHER_STATISTICS_H
#define MGREPL_GATHER_STATISTICS_H

#include "postgres.h"

#include "pg/submit/role_call.h"
#include "pg/util/work_pool.h"

/* The MgCallServer for MG_REQUEST_STATISTICS.  It starts a worker, which replies. */
extern MgDirectKind mgrepl_statistics_accept(const MgDirectMessage *request, StringInfo body,
											 StringInfo reply);

extern PGDLLEXPORT void mgrepl_statistics_main(const MgWork *work);

#endif							/* MGREPL_GATHER_STATISTICS_H */
