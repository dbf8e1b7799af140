/*
 * pg/identity/awaited.c - see awaited.h.
 *
 * The file must be durable before the new branch begins, when its ID is not yet known.  So it names
 * the parent branch, and has no effect if the branch never begins.
 */
#include "pg/identity/awaited.h"

#include <unistd.h>

#include "storage/fd.h"

#include "host/os/statefile.h"
#include "pg/condition/store.h"

#define AWAITED_FILE	"pg_stat/mgrepl.awaited"
#define AWAITED_VERSION 1

static struct
{
	mg_view		voters;			/* empty: none is awaited */
	uint64		parent;			/* they are awaited on the children of this branch ... */
	bool		includes_parent;	/* ... and on itself, if that was resumed, too */
}			awaited;

static bool
is_data_voter(const mg_member *member)
{
	return member->role == MG_ROLE_DATA && member->weight > 0;
}

static uint32
count_voters(const mg_view *view)
{
	uint32		n = 0;

	for (uint32 m = 0; m < mg_view_size(view); m++)
		n += is_data_voter(&view->members[m]);
	return n;
}

static bool
applies_to(MgMembership node)
{
	const mg_branch *branch = node.branch;

	return awaited.voters.n > 0 &&
		(branch->id == awaited.parent ? awaited.includes_parent : branch->parent == awaited.parent);
}

/* A new member has no weight at first, so no commit waits for its disk. */
static bool
has_majority(const mg_view *view)
{
	uint32		total = 0;
	uint32		joined = 0;

	for (uint32 m = 0; m < mg_view_size(&awaited.voters); m++)
	{
		const mg_member *voter = &awaited.voters.members[m];
		int			present = mg_view_find_name(view, voter->name);

		if (!is_data_voter(voter))
			continue;
		total += voter->weight;
		if (present >= 0 && view->members[present].weight > 0)
			joined += voter->weight;
	}
	return joined * 2 > total;
}

static void
forget(void)
{
	memset(&awaited, 0, sizeof(awaited));
	if (access(AWAITED_FILE, F_OK) == 0)
		(void) durable_unlink(AWAITED_FILE, LOG);
}

void
mgrepl_awaited_load(void)
{
	char	   *bytes = palloc(MG_STATEFILE_BYTES_MAX);
	size_t		len;
	mg_status	status = mg_statefile_read(AWAITED_FILE, bytes, MG_STATEFILE_BYTES_MAX, &len);
	mg_reader	reader;

	mg_reader_init(&reader, bytes, status == MG_OK ? len : 0);
	if (status == MG_OK && mg_read_u16(&reader) != AWAITED_VERSION)
		status = MG_E_VERSION;
	awaited.parent = mg_read_u64(&reader);
	awaited.includes_parent = mg_read_u8(&reader) != 0;
	if (status == MG_OK)
		status = mg_view_decode(&reader, &awaited.voters);
	if (status != MG_OK && status != MG_E_NOT_FOUND)
		ereport(FATAL,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("mgrepl: could not read file \"%s\": %s", AWAITED_FILE,
						mg_status_name(status)),
				 errhint("If all voters have joined since mgrepl.resume(), remove the file.")));
	pfree(bytes);
}

bool
mgrepl_awaited_begin(MgMembership node, const mg_view *voters)
{
	mg_buf		bytes = {0};
	bool		is_saved;

	/* The views since an unfinished resumption have too few voters. */
	awaited.includes_parent = applies_to(node) &&
		count_voters(voters) < count_voters(&awaited.voters);
	if (!awaited.includes_parent && !voters->keeps_votes)
	{
		forget();
		return true;
	}
	if (!awaited.includes_parent)
		awaited.voters = *voters;
	awaited.parent = node.branch->id;

	mg_buf_put_u16(&bytes, AWAITED_VERSION);
	mg_buf_put_u64(&bytes, awaited.parent);
	mg_buf_put_u8(&bytes, awaited.includes_parent);
	mg_view_encode(&bytes, &awaited.voters);
	is_saved = mg_statefile_write(AWAITED_FILE, bytes.data, bytes.len) == MG_OK;
	if (!is_saved)
		ereport(LOG,
				(errcode_for_file_access(),
				 errmsg("mgrepl: could not write file \"%s\": %m", AWAITED_FILE)));
	mg_buf_free(&bytes);
	return is_saved;
}

void
mgrepl_awaited_tend(MgMembership node)
{
	const mg_view *view = node.view;
	bool		holds;

	/* A node that is catching up can still have a view of the parent branch. */
	if (awaited.voters.n > 0 && node.is_synced &&
		(!applies_to(node) || count_voters(view) >= count_voters(&awaited.voters)))
		forget();
	holds = applies_to(node) && node.is_member && !has_majority(view);
	if (holds != mgrepl_condition_is_raised(MG_COND_RESUMING))
		mgrepl_condition_set(MG_COND_RESUMING, holds, (MgEvidence) {0});
}

bool
mgrepl_awaited_give_up(MgMembership node)
{
	bool		only_waits = mgrepl_condition_is_raised(MG_COND_RESUMING) && node.is_synced;

	/* Any other member of a running cluster refuses the bootstrap, and still needs the voters. */
	if (only_waits || (!node.is_synced && !node.is_joining))
		forget();
	mgrepl_awaited_tend(node);
	return only_waits;
}
