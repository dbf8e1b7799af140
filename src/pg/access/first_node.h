/*
 * pg/access/first_node.h - prepares the first node of a cluster with keys for its joiners.
 *
 * The node gets a certificate, the transfer role with its password and records, and
 * mgrepl.cluster_address.  mgrepl.sst_conninfo can decline parts of that: another login replaces
 * the role, and an sslmode that permits plain text replaces the certificate.
 */
#ifndef MGREPL_ACCESS_FIRST_NODE_H
#define MGREPL_ACCESS_FIRST_NODE_H

#include "postgres.h"

/* Call this before the prefix of mgrepl's settings is reserved. */
extern void mgrepl_first_node_define(void);

/*
 * In a backend that blocks no writer.  Each step is durable by itself, and the call can be repeated
 * after an error.  Steps that need a restart are only reported.
 */
extern void mgrepl_first_node_set_up(void);

/* An MgVisitor (pg/util/visit.h) */
extern PGDLLEXPORT void mgrepl_first_node_create_role(void);

#endif							/* MGREPL_ACCESS_FIRST_NODE_H */
