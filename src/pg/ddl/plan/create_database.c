/*
 * pg/ddl/plan/create_database.c - see create_database.h.
 *
 * PostgreSQL does not remove the files of a CREATE DATABASE that is rolled back or interrupted by
 * a crash.  So an empty file names the OID beforehand, and bgworkers/databases.c looks after it.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "storage/fd.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"

#include "core/wire.h"
#include "pg/ddl/plan/create_database.h"
#include "pg/ddl/plan/databases.h"
#include "pg/ddl/plan/replicated_database.h"
#include "pg/node/database_map.h"
#include "pg/node/shmem.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/run_as.h"

#define EMPTY_TEMPLATE	"template0"
#define NUMBER_OPTION	"mgrepl_number"
#define TEMPLATE_OPTION	"mgrepl_template"
#define BEGUN_DIR		"base"	/* a state transfer copies it */
#define BEGUN_PREFIX	"mgrepl_new_database."
#define BEGUN_SUBID		4		/* in the tag of a lock on a database */

static bool has_begun = false;

static char *
begun_path(Oid database)
{
	return psprintf(BEGUN_DIR "/" BEGUN_PREFIX "%u", database);
}

static void
remove_option(CreatedbStmt *stmt, const char *name)
{
	ListCell   *cell;

	foreach(cell, stmt->options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, name) == 0)
			stmt->options = foreach_delete_current(stmt->options, cell);
}

static void
set_option(CreatedbStmt *stmt, const char *name, Node *value)
{
	remove_option(stmt, name);
	stmt->options = lappend(stmt->options, makeDefElem(pstrdup(name), value, -1));
}

static void
choose_oid(CreatedbStmt *stmt)
{
	Oid			database = mgrepl_database_free_oid();
	int			fd;

	LockSharedObject(DatabaseRelationId, database, BEGUN_SUBID, ExclusiveLock);
	has_begun = true;
	fd = OpenTransientFile(begun_path(database), O_WRONLY | O_CREAT);
	if (fd < 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not create file \"%s\": %m", begun_path(database))));
	(void) CloseTransientFile(fd);
	set_option(stmt, "oid", (Node *) makeFloat(psprintf("%u", database)));
}

static void
require_new_release(void)
{
	if (pg_atomic_read_u32(&mgrepl_shared->own_sequences) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot create a replicated database during the upgrade from mgrepl 1.0"),
				 errhint("Finish the upgrade, or remove the name from mgrepl.databases.")));
}

/* The contents of a template that is not replicated can differ between the nodes. */
static void
choose_template(CreatedbStmt *stmt)
{
	const char *name = mgrepl_database_template_of(stmt);

	if (strcmp(name, EMPTY_TEMPLATE) == 0 || OidIsValid(mgrepl_database_further(name)) ||
		!OidIsValid(get_database_oid(name, true)))
		return;
	if (mgrepl_database_option(stmt, "template") != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("template database \"%s\" is not replicated", name),
				 errdetail("Database \"%s\" would have different contents on each node.",
						   stmt->dbname),
				 errhint("Use template0 or a replicated database as the template.")));
	ereport(NOTICE,
			(errmsg("using template0, because \"%s\" is not replicated", name)));
	set_option(stmt, "template", (Node *) makeString(EMPTY_TEMPLATE));
}

PlannedStmt *
mgrepl_database_begin_create(const PlannedStmt *statement)
{
	PlannedStmt *copy = copyObject(unconstify(PlannedStmt *, statement));
	CreatedbStmt *stmt = castNode(CreatedbStmt, copy->utilityStmt);

	if (!(mgrepl_guc_lists_database(stmt->dbname) ||
		  (strncmp(stmt->dbname, MG_ADDING_PREFIX, strlen(MG_ADDING_PREFIX)) == 0 &&
		   superuser())) ||
		!mgrepl_database_may_create())
		return NULL;
	require_new_release();
	choose_template(stmt);
	if (mgrepl_database_option(stmt, "oid") == NULL)
		choose_oid(stmt);
	return copy;
}

char *
mgrepl_database_finish_create(const PlannedStmt *statement)
{
	const CreatedbStmt *stmt = castNode(CreatedbStmt, statement->utilityStmt);
	char	   *sql = mgrepl_database_created(stmt);
	uint32		number = mgrepl_database_map_add(get_database_oid(stmt->dbname, false), 0);

	mgrepl_database_statement_set_pending(true);
	return psprintf("%s " NUMBER_OPTION " %u " TEMPLATE_OPTION " %s", sql, number,
					quote_literal_cstr(mgrepl_database_template_of(stmt)));
}

static void
lock_template(const char *name)
{
	Oid			database = mgrepl_database_further(name);

	if (OidIsValid(database))
		mgrepl_database_evict_from_template(database);
	else if (strcmp(name, EMPTY_TEMPLATE) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("template database \"%s\" is not replicated on this node", name)));
}

/* The origin has checked the privileges. */
bool
mgrepl_database_apply_create(const CreatedbStmt *given)
{
	const char *number = mgrepl_database_option(given, NUMBER_OPTION);
	char	   *template = mgrepl_database_option(given, TEMPLATE_OPTION);
	CreatedbStmt *stmt;

	if (number == NULL || template == NULL)
		return false;
	mgrepl_database_put_aside(given->dbname);	/* with the privileges of the statement's role */
	stmt = copyObject(unconstify(CreatedbStmt *, given));
	remove_option(stmt, NUMBER_OPTION);
	remove_option(stmt, TEMPLATE_OPTION);
	set_option(stmt, "template", (Node *) makeString(template));
	MG_RUN_AS(BOOTSTRAP_SUPERUSERID, MG_RUN_DEFINER);
	{
		lock_template(template);
		choose_oid(stmt);
		(void) mgrepl_database_map_add(createdb(make_parsestate(NULL), stmt),
									   (uint32) strtoul(number, NULL, 10));
	}
	MG_END_RUN();
	return true;
}

/* ---- files of a CREATE DATABASE that did not commit ---- */

List *
mgrepl_database_list_begun(void)
{
	DIR		   *dir = AllocateDir(BEGUN_DIR);
	const struct dirent *entry;
	List	   *oids = NIL;

	while ((entry = ReadDir(dir, BEGUN_DIR)) != NULL)
		if (strncmp(entry->d_name, BEGUN_PREFIX, strlen(BEGUN_PREFIX)) == 0)
			oids = lappend_oid(oids, atooid(entry->d_name + strlen(BEGUN_PREFIX)));
	FreeDir(dir);
	return oids;
}

void
mgrepl_database_await_begun(Oid database)
{
	LockSharedObject(DatabaseRelationId, database, BEGUN_SUBID, ExclusiveLock);
}

void
mgrepl_database_forget_begun(Oid database)
{
	if (unlink(begun_path(database)) != 0 && errno != ENOENT)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not remove file \"%s\": %m", begun_path(database))));
}

void
mgrepl_database_statement_end(void)
{
	if (has_begun)
	{
		pg_atomic_write_u32(&mgrepl_shared->database_work, 1);
		mgrepl_wake(*(volatile int *) &mgrepl_shared->notices.procno);
	}
	has_begun = false;
	mgrepl_database_statement_set_pending(false);
}
