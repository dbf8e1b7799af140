/*
 * pg/catalog/unlogged_gate.c - see unlogged_gate.h.
 *
 * An empty file records that a relation is closed.  It needs no flush, because a crash empties the
 * relation.  Only statements that use a pending relation look for the file.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/parallel.h"
#include "catalog/pg_authid.h"
#include "commands/copy.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "storage/bufmgr.h"
#include "storage/fd.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/catalog/unlogged.h"
#include "pg/catalog/unlogged_gate.h"
#include "pg/node/order.h"
#include "pg/util/guc.h"
#include "pg/util/run_as.h"
#include "pg/writeset/ready.h"

#define CLOSED_PREFIX	"unlogged_closed."
#define ROWS_PREFIX		"unlogged_rows."

static char *
closed_path(Oid relid)
{
	return psprintf("%s/" CLOSED_PREFIX "%u.%u", mgrepl_gcache_dir, MyDatabaseId, relid);
}

static bool
is_closed(Oid relid)
{
	return access(closed_path(relid), F_OK) == 0 || errno != ENOENT;
}

void
mgrepl_unlogged_close(Oid relid)
{
	int			fd = OpenTransientFile(closed_path(relid), O_WRONLY | O_CREAT);

	if (fd < 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not create file \"%s\": %m", closed_path(relid))));
	(void) CloseTransientFile(fd);
}

void
mgrepl_unlogged_forget_closed(void)
{
	DIR		   *dir = AllocateDir(mgrepl_gcache_dir);
	const struct dirent *file;

	while ((file = ReadDir(dir, mgrepl_gcache_dir)) != NULL)
		if (strncmp(file->d_name, CLOSED_PREFIX, strlen(CLOSED_PREFIX)) == 0)
			(void) unlink(psprintf("%s/%s", mgrepl_gcache_dir, file->d_name));
	FreeDir(dir);
}

static void
refuse(Relation relation)
{
	const char *name = RelationGetRelationName(relation);
	const char *qualified =
		quote_qualified_identifier(get_namespace_name(RelationGetNamespace(relation)), name);

	if (relation->rd_rel->relkind == RELKIND_SEQUENCE)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot use unlogged sequence \"%s\"", name),
				 errdetail("Other nodes may have generated the same values."),
				 errhint("Run ALTER SEQUENCE %s SET LOGGED on the node where it has advanced "
						 "furthest.", qualified)));
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("cannot use unlogged table \"%s\"", name),
			 errdetail("Other nodes may have other rows in it. To see this node's rows, set "
					   "mgrepl.dirty_reads to on."),
			 errhint("Run ALTER TABLE %s SET LOGGED on the node whose rows you want to keep.",
					 qualified)));
}

void
mgrepl_unlogged_require_open(Relation relation, MgUnloggedUse use)
{
	if (likely(relation->rd_rel->relpersistence != RELPERSISTENCE_UNLOGGED) ||
		!RELKIND_HAS_STORAGE(relation->rd_rel->relkind) || IsParallelWorker() ||
		(use == MG_UNLOGGED_READ && mgrepl_dirty_reads) || !mgrepl_ddl_is_replicated_here() ||
		!mgrepl_unlogged_is_ruled_out() || !mgrepl_unlogged_is_pending(RelationGetRelid(relation)))
		return;
	if (is_closed(RelationGetRelid(relation)) ||
		(use != MG_UNLOGGED_WRITTEN && RelationGetNumberOfBlocks(relation) == 0))
		refuse(relation);
}

/* The name contains this node's position, so a repeated attempt replaces its own file. */
void
mgrepl_unlogged_save_rows(Oid relid)
{
	CopyStmt   *copy = makeNode(CopyStmt);
	uint64		rows;

	if (!mgrepl_unlogged_has_rows(relid))
		return;
	copy->relation = makeRangeVar(get_namespace_name(get_rel_namespace(relid)),
								  get_rel_name(relid), -1);
	copy->filename = make_absolute_path(psprintf("%s/" ROWS_PREFIX "%u.%u." UINT64_FORMAT,
												 mgrepl_gcache_dir, MyDatabaseId, relid,
												 (uint64) mgrepl_order_committed()));
	PushActiveSnapshot(GetLatestSnapshot());
	MG_RUN_AS(BOOTSTRAP_SUPERUSERID, MG_RUN_RESTRICTED | MG_RUN_SERVER_ENCODING);
	{
		mgrepl_run_set("DateStyle", "ISO");
		mgrepl_run_set("IntervalStyle", "postgres");
		mgrepl_run_set("extra_float_digits", "1");
		DoCopy(make_parsestate(NULL), copy, 0, 0, &rows);
	}
	MG_END_RUN();
	PopActiveSnapshot();
	fsync_fname(copy->filename, false);
	fsync_fname(mgrepl_gcache_dir, true);
	ereport(LOG,
			(errmsg("mgrepl: saved the rows of unlogged table \"%s.%s\" in file \"%s\"",
					copy->relation->schemaname, copy->relation->relname, copy->filename),
			 errdetail("A statement of another node replaces them."),
			 errhint("COPY FROM reads the file. Remove it when it is no longer needed.")));
	free(copy->filename);
}
