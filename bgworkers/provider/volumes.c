/*
 * bgworkers/provider/volumes.c - see volumes.h.
 *
 * A member reports how many bytes of writesets still fit.  Writers can fill a disk between two
 * reports, so the receiver stores that as a limit for its own count of writeset bytes.
 */
#include "postgres.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "storage/fd.h"

#include "bgworkers/provider/provider_int.h"
#include "bgworkers/provider/volumes.h"
#include "core/line/direct.h"
#include "pg/condition/tests.h"
#include "pg/node/counters.h"
#include "pg/node/turn.h"
#include "pg/submit/direct.h"
#include "pg/util/guc.h"

#define MB			(INT64CONST(1024) * 1024)
#define GROWTH		2			/* bytes on disk per byte of a writeset, in tables and in the log */
#define TIGHT_BYTES	(4096 * MB) /* with less room, a busy node measures ten times as often */
#define AMPLE_BYTES	(65536 * MB)	/* enough on a volume of any size */
#define MEASURE_US	INT64CONST(1000000)

static const MgSpace unknown = {.room = MG_SPACE_ANY,.limit = {MG_SPACE_ANY, MG_SPACE_ANY}};
static MgSpace reports[MG_MEMBERS_MAX];
static MgOwnSpace own;

static int64
default_reserve(int64 size)
{
	return Min(Max(size / 20, 64 * MB), Min(size / 8, 2048 * MB));
}

int64_t
mgrepl_volumes_reserve(uint64_t volume_bytes)
{
	return mgrepl_disk_reserve_mb >= 0 ? mgrepl_disk_reserve_mb * MB :
		default_reserve((int64) volume_bytes);
}

const MgOwnSpace *
mgrepl_volumes_own(void)
{
	return &own;
}

/*
 * Equal volumes fill at almost the same time.  A node that stepped aside then would gain little,
 * and miss the DROP that frees the others.  So only a tenth of a volume counts as ample.
 */
static void
note_own_volume(const char *path, int64 size, int64 room)
{
	int64		margin = default_reserve(size);

	own.room = Min(own.room, room);
	own.is_ample = own.is_ample && room >= Max(margin, Min(size / 10, AMPLE_BYTES));
	if (mgrepl_disk_reserve_mb != 0 && margin - room > own.shortage)
	{
		own.shortage = margin - room;
		strlcpy(own.short_path, path, sizeof(own.short_path));
	}
}

/*
 * Other programs ignore the reserve, so a part of it is held in a file until the volume is nearly
 * full.  The file has no name: backups skip it, and a crash frees it.  Returns its previous size.
 */
static int64
adjust_ballast(MgVolume kind, const char *path, int64 available, int64 reserve)
{
	static int	fds[MG_VOLUME_TABLESPACE];
	static int64 sizes[MG_VOLUME_TABLESPACE];
	int64		held = sizes[kind];
	int64		wanted = Min(reserve / 2, 32 * MB);

	/* Our own writers can get down to about "held", which must not release the file. */
	if (held > 0 && (available < held / 2 || wanted == 0))
	{
		close(fds[kind]);
		sizes[kind] = 0;
	}
	else if (held == 0 && wanted > 0 && available > reserve + wanted && mgrepl_node_takes_work())
	{
		fds[kind] = BasicOpenFile(path, O_TMPFILE | O_WRONLY | O_CLOEXEC);
		if (fds[kind] >= 0 && fallocate(fds[kind], 0, 0, wanted) == 0)
			sizes[kind] = wanted;
		else if (fds[kind] >= 0)
			close(fds[kind]);
	}
	return held;
}

/* Lowers "space" to what this volume allows.  Call in the order of MgVolume. */
static void
measure(MgSpace *space, MgVolume kind, const char *path)
{
	static dev_t devices[MG_VOLUME_TABLESPACE + 1];
	static int64 rooms[MG_VOLUME_TABLESPACE + 1];
	struct stat st;
	struct statvfs fs;
	MgVolume	first = MG_VOLUME_LOG;
	int64		fits;

	if (stat(path, &st) != 0 || statvfs(path, &fs) != 0 || fs.f_blocks == 0)
		return;
	devices[kind] = st.st_dev;
	while (devices[first] != st.st_dev)
		first++;
	if (first == kind)
	{
		int64		available = (int64) ((uint64) fs.f_bavail * fs.f_frsize);
		int64		reserve = mgrepl_volumes_reserve((uint64) fs.f_blocks * fs.f_frsize);

		rooms[kind] = available - reserve +
			(kind != MG_VOLUME_TABLESPACE ? adjust_ballast(kind, path, available, reserve) : 0);
		note_own_volume(path, (int64) ((uint64) fs.f_blocks * fs.f_frsize), rooms[kind]);
	}
	if (mgrepl_disk_reserve_mb == 0)
		return;
	space->room = Min(space->room, rooms[first]);
	if (kind == MG_VOLUME_WAL && (rooms[first] > 0 || first != kind))
		return;					/* WAL is recycled, so it does not limit a transaction's size */
	fits = Max(rooms[first], 0) / (first == MG_VOLUME_LOG && first != kind ? 2 * GROWTH : GROWTH);
	for (int scope = kind == MG_VOLUME_TABLESPACE; scope < 2; scope++)
		if (fits <= space->limit[scope])
		{
			space->limit[scope] = fits;
			space->volume[scope] = kind;
		}
}

void
mgrepl_volumes_take_report(uint32_t member, mg_reader *r)
{
	MgSpace		space = {.member = member,.room = (int64) mg_read_u64(r)};
	MgSpace    *to = NULL;
	mg_peer_info peer;

	if (!mg_node_peer_info(mgrepl_me.node, member, &peer))
		return;
	for (int scope = 0; scope < 2; scope++)
	{
		uint64		fits = mg_read_u64(r);

		space.limit[scope] = mgrepl_traffic() + (int64) (Min(fits, MG_SPACE_ANY) - peer.lag_bytes);
		space.volume[scope] = mg_read_u8(r) % (MG_VOLUME_TABLESPACE + 1);
	}
	for (MgSpace *old = reports; old < reports + MG_MEMBERS_MAX; old++)
		if (old->member == member ||
			(to == NULL && mg_view_find(mg_node_view(mgrepl_me.node), old->member) < 0))
			to = old;
	if (to != NULL && mg_reader_done(r))
		*to = space;
	mgrepl_me.status_due |= space.room < TIGHT_BYTES;
}

void
mgrepl_volumes_take_addressed(const char *bytes, size_t len)
{
	static mg_buf reply;
	char		address[MG_ADDRESS_BYTES_MAX];

	if (mg_step_aside_receive(mgrepl_turn_step_aside(), mgrepl_me.node, bytes, len,
							  own.room, &reply, address))
		mgrepl_provider_send_to(address, &reply);
}

void
mgrepl_volumes_watch(void)
{
	static int64 measured_us, busy_us, sent_us, sent_room;
	static mg_seqno committed;
	static mg_buf report;
	const mg_view *view = mg_node_view(mgrepl_me.node);
	MgSpace		space = unknown;
	bool		busy = committed != mgrepl_me.committed || mgrepl_me.now - busy_us < 2 * MEASURE_US;
	DIR		   *dir;
	const struct dirent *entry;
	char		path[MAXPGPATH];
	mg_reader	r;

	if (mgrepl_me.now - measured_us < MEASURE_US / (busy && sent_room < TIGHT_BYTES ? 10 : 1))
		return;
	measured_us = mgrepl_me.now;
	busy_us = committed != mgrepl_me.committed ? mgrepl_me.now : busy_us;
	committed = mgrepl_me.committed;
	own = (MgOwnSpace) {.room = MG_SPACE_ANY,.is_ample = true};
	measure(&space, MG_VOLUME_LOG, mgrepl_gcache_dir);
	measure(&space, MG_VOLUME_DATA, "base");
	measure(&space, MG_VOLUME_WAL, "pg_wal");
	dir = AllocateDir("pg_tblspc");
	while ((entry = ReadDirExtended(dir, "pg_tblspc", DEBUG1)) != NULL)
	{
		snprintf(path, sizeof(path), "pg_tblspc/%s", entry->d_name);
		if (entry->d_name[0] != '.')
			measure(&space, MG_VOLUME_TABLESPACE, path);
	}
	FreeDir(dir);

	/* Even an idle node with plenty of room repeats its report, which can be lost. */
	if (!busy && Min(space.room, sent_room) >= TIGHT_BYTES &&
		mgrepl_me.now - sent_us < 10 * MEASURE_US)
		return;
	sent_us = mgrepl_me.now;
	sent_room = space.room;
	mg_buf_reset(&report);
	mg_buf_put_u8(&report, MG_REPORT_SPACE);
	mg_buf_put_u64(&report, space.room);
	for (int scope = 0; scope < 2; scope++)
	{
		mg_buf_put_u64(&report, space.limit[scope]);
		mg_buf_put_u8(&report, space.volume[scope]);
	}
	mg_reader_init(&r, report.data + 1, report.len - 1);
	mgrepl_volumes_take_report(mg_node_self(mgrepl_me.node), &r);
	for (uint32 i = 0; i < view->n; i++)
	{
		mg_input	in = mgrepl_provider_input(MG_IN_DIRECT);

		in.seqno = view->members[i].id;
		in.bytes = report.data;
		in.len = report.len;
		mgrepl_provider_step(&in);
	}
}

/* Arbitrators do not count, because a majority of the data weight must be able to apply DROP. */
static int64
limit_of_majority(const MgMemberInfo *members, uint32 n, int scope)
{
	int64		best = -1;

	for (const MgMemberInfo *least = members; least < members + n; least++)
	{
		int64		margin = 0;

		for (const MgMemberInfo *m = members; m < members + n; m++)
			if (m->role == MG_ROLE_DATA)
				margin += m->space.limit[scope] >= least->space.limit[scope] &&
					(m->self || mg_node_direct_reaches(mgrepl_me.node, m->id)) ?
					m->weight : -(int64) m->weight;
		if (margin > 0)
			best = Max(best, Max(least->space.limit[scope], 0));
	}
	return best >= 0 ? best : MG_SPACE_ANY; /* a lost majority has its own error */
}

void
mgrepl_volumes_publish(void)
{
	MgShared   *s = mgrepl_shared;

	for (MgMemberInfo *m = s->members; m < s->members + s->n_members; m++)
	{
		m->space = unknown;
		for (int i = 0; i < MG_MEMBERS_MAX; i++)
			if (reports[i].member == m->id)
				m->space = reports[i];
	}
	for (int i = 0; i < 2; i++)
		pg_atomic_write_u64(&s->space_limit[i], limit_of_majority(s->members, s->n_members, i));
}

/* Only this process writes the members, so it reads them without status_lock. */
bool
mgrepl_volumes_block_writes(void)
{
	const MgShared *s = mgrepl_shared;
	int64		margin = 0;
	bool		is_full = false;

	for (const MgMemberInfo *m = s->members; m < s->members + s->n_members; m++)
	{
		if (m->self)
			is_full = m->weight > 0 && mgrepl_test_member_disk_full(m);
		if (m->role == MG_ROLE_DATA)
			margin += mgrepl_test_member_disk_full(m) ? -(int64) m->weight : m->weight;
	}
	return is_full && margin <= 0;
}
