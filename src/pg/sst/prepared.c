/*
 * pg/sst/prepared.c - see prepared.h.
 */
#include "postgres.h"

#include "common/file_perm.h"

#include "pg/condition/new_node.h"
#include "pg/node/shmem.h"
#include "pg/sst/prepared.h"
#include "pg/sst/sst.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"

/* ---- donors ---- */

/* A donor of a later version is behind by a very large number, and no method can use it. */
void
mgrepl_prepared_choose_method(const mg_choice *donor)
{
	bool		is_earlier = donor->versions_behind > 0 && donor->versions_behind < MG_PG_MAJOR;

	pg_atomic_write_u32(&mgrepl_shared->transfer.prepared,
						is_earlier ? MG_PREPARED_FOR_DUMP : MG_PREPARED_FOR_FILES);
}

const char *
mgrepl_prepared_method(void)
{
	if (!mgrepl_new_node_is_prepared() || strcmp(mgrepl_sst_method, MGREPL_SST_METHOD_DUMP) == 0)
		return mgrepl_sst_method;
	return pg_atomic_read_u32(&mgrepl_shared->transfer.prepared) == MG_PREPARED_FOR_DUMP ?
		MGREPL_SST_METHOD_DUMP : MGREPL_SST_METHOD_BASEBACKUP;
}

void
mgrepl_prepared_limit_donors(MgDonor donors[MG_MEMBERS_MAX], uint32 *n)
{
	const mg_join_request *request = mgrepl_new_node_request();
	const char *address = mg_join_request_get(request, MG_JOIN_ONLY_DONOR);
	const char *name = mg_join_request_get(request, MG_JOIN_DONORS);

	if (address == NULL || name == NULL)
		return;
	donors[0] = (MgDonor) {0};
	strlcpy(donors[0].name, name, sizeof(donors[0].name));
	strlcpy(donors[0].sql_address, address, sizeof(donors[0].sql_address));
	*n = 1;
}

bool
mgrepl_prepared_answer(const MgDonor *donors, uint32 n)
{
	mg_join_request *answer;

	if (mg_join_request_get(mgrepl_new_node_request(), MG_JOIN_ASKS) == NULL)
		return false;
	answer = palloc0(sizeof(*answer));
	mg_join_request_add(answer, MG_JOIN_ASKS, "");
	for (uint32 i = 0; i < n; i++)
		mg_join_request_add(answer, MG_JOIN_ANSWER, donors[i].sql_address);
	if (mg_join_request_write(MG_JOIN_REQUEST_FILE, answer) != MG_OK)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not write file \"%s\": %m", MG_JOIN_REQUEST_FILE)));
	return true;
}

/* ---- directories ---- */

static bool
take_directory(const char *path, const char *hint, MgSwapPlace *place, mg_trouble *trouble)
{
	int			state = pg_check_dir(path);

	strlcpy(place->path, path, sizeof(place->path));
	if (state > 1)
		return mg_trouble_is(trouble, hint, "directory \"%s\" is not empty", path);
	if (state == 1 || (state == 0 && pg_mkdir_p(pstrdup(path), pg_dir_create_mode) == 0))
		return true;
	return mg_trouble_is(trouble, hint, "could not create directory \"%s\": %m", path);
}

/* The last mapping of a location counts. */
bool
mgrepl_prepared_place_tablespace(const char *location, MgSwapPlace *place, mg_trouble *trouble)
{
	const char *prefix = psprintf("%s=", location);
	const char *path = location;
	const char *mapping;
	size_t		at = 0;

	while ((mapping = mg_join_request_next(mgrepl_new_node_request(), MG_JOIN_TABLESPACE, &at)))
		if (strncmp(mapping, prefix, strlen(prefix)) == 0)
			path = mapping + strlen(prefix);
	return take_directory(path,
						  psprintf("Provide an empty directory of the server's user there, or "
								   "specify --tablespace-mapping=%sNEWDIR.", prefix),
						  place, trouble);
}

bool
mgrepl_prepared_place_wal(const char *path, MgSwapPlace *place, mg_trouble *trouble)
{
	return take_directory(path, "--waldir needs an absent or empty directory of the server's user.",
						  place, trouble);
}

/* ---- the copy ---- */

bool
mgrepl_prepared_add_arguments(mg_program *program)
{
	const char *argument;
	size_t		at = 0;
	bool		has_manifest = false;

	while ((argument = mg_join_request_next(mgrepl_new_node_request(), MG_JOIN_ARGUMENT, &at)))
	{
		mg_program_add(program, "%s", argument);
		has_manifest |= strncmp(argument, "--man", strlen("--man")) == 0;
	}
	return has_manifest;
}

bool
mgrepl_prepared_stops(void)
{
	return mg_join_request_get(mgrepl_new_node_request(), MG_JOIN_STOPS) != NULL;
}
