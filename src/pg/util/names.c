/*
 * pg/util/names.c - see names.h.
 *
 * PostgreSQL never assigns or frees the value of a PGC_POSTMASTER setting after the start.  A
 * reload only compares it with the files, so an adopted name is not reported as a pending restart.
 */
#include "postgres.h"

#include <sys/mman.h>

#include "core/base.h"
#include "pg/util/guc.h"
#include "pg/util/names.h"

typedef struct Names
{
	char		node[MG_NAME_BYTES_MAX];
	char		cluster[MG_NAME_BYTES_MAX];
	char		database[MG_NAME_BYTES_MAX];
} Names;

char	   *mgrepl_cluster_database = NULL;

void
mgrepl_names_change(char *variable, const char *value)
{
	strlcpy(variable, value, MG_NAME_BYTES_MAX);
}

void
mgrepl_names_share(void)
{
	Names	   *names = mmap(NULL, sizeof(Names), PROT_READ | PROT_WRITE,
							 MAP_SHARED | MAP_ANONYMOUS, -1, 0);

	if (names == MAP_FAILED)
		ereport(FATAL,
				(errcode(ERRCODE_OUT_OF_MEMORY),
				 errmsg("could not map anonymous shared memory: %m")));
	mgrepl_names_change(names->node, mgrepl_node_name);
	mgrepl_names_change(names->cluster, mgrepl_cluster_name);
	mgrepl_names_change(names->database, mgrepl_database);
	mgrepl_node_name = names->node;
	mgrepl_cluster_name = names->cluster;
	mgrepl_cluster_database = names->database;
}
