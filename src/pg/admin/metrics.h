/*
 * pg/admin/metrics.h - the state of this node for programs that ask over HTTP.
 *
 * All of it works without a database and a transaction, in any state of the node.
 */
#ifndef MGREPL_METRICS_H
#define MGREPL_METRICS_H

#include "postgres.h"
#include "lib/stringinfo.h"

#include "pg/condition/table.h"

/* The conditions because of which /health fails, or without "writes", /health/read */
extern MgConditionSet mgrepl_metrics_obstacles(bool writes);

/* The node's state, followed by a fixed text if the state does not explain a refusal. */
extern const char *mgrepl_metrics_health_text(MgConditionSet obstacles);

/* The counters of mgrepl.status and the members, in Prometheus's text format. */
extern void mgrepl_metrics_write(StringInfo to);

#endif							/* MGREPL_METRICS_H */
