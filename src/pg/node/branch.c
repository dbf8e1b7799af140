/*
 * pg/node/branch.c - the branch of the data, as the name of a replication origin:
 * mgrepl_branch_<id>_<parent>_<seqno>.
 *
 * The origin of a superseder is mgrepl_branch_superseded_<id>_<parent>_<seqno>_<address>.  Release
 * 1.6 ignores it.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_replication_origin.h"
#include "replication/origin.h"
#include "utils/builtins.h"
#include "utils/rel.h"

#include "pg/node/branch.h"

#define PREFIX				"mgrepl_branch_"
#define SUPERSEDED_PREFIX	PREFIX "superseded_"

static char *
name_of(const char *prefix, const mg_branch *branch)
{
	return psprintf("%s%016llx_%016llx_%llu", prefix, (unsigned long long) branch->id,
					(unsigned long long) branch->parent, (unsigned long long) branch->seqno);
}

/* Returns NULL for the initial branch, which has no origin. */
static char *
branch_origin(const mg_branch *branch)
{
	return branch->id != 0 ? name_of(PREFIX, branch) : NULL;
}

/* Returns NULL if there is no superseder. */
static char *
superseder_origin(const mg_other_branch *by)
{
	if (by == NULL || by->address[0] == '\0')
		return NULL;
	return psprintf("%s_%s", name_of(SUPERSEDED_PREFIX, &by->branch), by->address);
}

/* Returns the rest of a name that begins with the prefix and a branch, or else NULL. */
static const char *
parse_name(const char *name, const char *prefix, mg_branch *branch)
{
	char	   *end;
	char	   *expected;

	if (strncmp(name, prefix, strlen(prefix)) != 0)
		return NULL;
	branch->id = strtoull(name + strlen(prefix), &end, 16);
	branch->parent = *end == '_' ? strtoull(end + 1, &end, 16) : 0;
	branch->seqno = *end == '_' ? strtoull(end + 1, &end, 10) : 0;
	expected = name_of(prefix, branch);
	return strncmp(name, expected, strlen(expected)) == 0 ? name + strlen(expected) : NULL;
}

mg_branch
mgrepl_branch_read(mg_other_branch *superseded_by)
{
	Relation	rel = table_open(ReplicationOriginRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(rel, InvalidOid, false, NULL, 0, NULL);
	HeapTuple	tuple;
	mg_branch	own = {0};

	*superseded_by = (mg_other_branch) {0};
	while ((tuple = systable_getnext(scan)) != NULL)
	{
		bool		isnull;
		Datum		value = heap_getattr(tuple, Anum_pg_replication_origin_roname,
										 RelationGetDescr(rel), &isnull);
		char	   *name = TextDatumGetCString(value);
		const char *rest;
		mg_branch	branch;

		if ((rest = parse_name(name, PREFIX, &branch)) != NULL && *rest == '\0')
			own = branch;
		else if ((rest = parse_name(name, SUPERSEDED_PREFIX, &branch)) != NULL && *rest == '_')
		{
			superseded_by->branch = branch;
			strlcpy(superseded_by->address, rest + 1, sizeof(superseded_by->address));
		}
	}
	systable_endscan(scan);
	table_close(rel, AccessShareLock);
	return own;
}

/* Either name can be NULL. */
static void
replace_origin(char *before, char *after)
{
	if (before == after || (before != NULL && after != NULL && strcmp(before, after) == 0))
		return;
	if (before != NULL)
		replorigin_drop_by_name(before, true, false);
	if (after != NULL)
		(void) replorigin_create(after);
	ForceSyncCommit();
}

void
mgrepl_branch_write(const mg_branch *branch, const mg_other_branch *superseded_by)
{
	mg_other_branch superseded_before;
	mg_branch	before = mgrepl_branch_read(&superseded_before);

	replace_origin(branch_origin(&before), branch_origin(branch));
	replace_origin(superseder_origin(&superseded_before), superseder_origin(superseded_by));
}
