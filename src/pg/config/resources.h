/*
 * pg/config/resources.h - checks the addresses, paths and huge pages that a configuration needs.
 *
 * The postmaster claims these after the point at which the trial of validate.c ends.
 */
#ifndef MGREPL_CONFIG_RESOURCES_H
#define MGREPL_CONFIG_RESOURCES_H

#include "postgres.h"

#include "nodes/pg_list.h"

/*
 * Returns why this machine could not start a server with that configuration (files.h) and that
 * much shared memory, or NULL.  It can wait for the system's name resolution.
 */
extern const char *mgrepl_config_missing_resource(const List *config, long memory_mb);

/* Could the server listen there?  The host can be "*", and port 0 is any free one. */
extern bool mgrepl_config_can_bind(const char *host, int port);

/* Could it create files there, after creating the last component if necessary?  Sets errno. */
extern bool mgrepl_config_can_use_directory(const char *directory);

#endif							/* MGREPL_CONFIG_RESOURCES_H */
