/*
 * core/group/save.c - what a node must not forget: its identity, its promises,
 * the newest view, which processes have led its epochs, and its branch.
 *
 * How: these are one small block of bytes that the owner keeps durable (MG_FX_SAVE).
 * What was promised holds in the next life. state.c says what a node makes of it when
 * it starts.
 */
#include "core/group/group.h"

#define STATE_VERSION			1
#define STATE_VERSION_VOTERS	2	/* a view keeps votes; release 1.4 must not resume from it */

/* The node refuses the releases before this number, and must not run them either. */
#define STATE_VERSION_REQUIRING(release)	(STATE_VERSION_VOTERS + (release))
#define STATE_VERSION_MAX		STATE_VERSION_REQUIRING(MG_RELEASE)

/*
 * Frames carry a hash of the cluster's name, UUID and branch, so that those of others are
 * ignored.  On the initial branch it is the hash that earlier releases compute.
 */
uint64_t
mg_state_hash(const mg_node *node, uint64_t branch)
{
	uint64_t	h = node->name_hash;

	if (!mg_uuid_is_zero(&node->uuid))
		for (size_t i = 0; i < sizeof(node->uuid.bytes); i++)
			h = mg_mix64(h ^ node->uuid.bytes[i]);
	return branch != 0 ? mg_mix64(h ^ branch) : h;
}

void
mg_state_rehash(mg_node *node)
{
	node->cluster_hash = mg_state_hash(node, node->branches.sought);
}

static uint16_t
version_for(const mg_node *node)
{
	if (node->upgrade.oldest_release > 0)
		return (uint16_t) STATE_VERSION_REQUIRING(node->upgrade.oldest_release);
	return node->latest.keeps_votes || node->old.keeps_votes ? STATE_VERSION_VOTERS : STATE_VERSION;
}

void
mg_state_save(mg_node *node)
{
	mg_buf	   *b = &node->fx->bytes;
	size_t		at = b->len;
	mg_effect  *fx;

	mg_buf_put_u16(b, version_for(node));
	mg_buf_put(b, node->uuid.bytes, sizeof(node->uuid.bytes));
	mg_buf_put_u32(b, node->self);
	mg_buf_put_u32(b, node->life);
	mg_buf_put_u64(b, node->promised);
	mg_buf_put_u32(b, node->voted);
	mg_buf_put_u64(b, node->arbitrated_epoch);
	mg_buf_put_u64(b, node->arbitrated);
	mg_buf_put_u64(b, node->known_upto);
	mg_buf_put_u64(b, node->doubt);
	mg_buf_put_u64(b, node->at_seqno);
	mg_buf_put_u64(b, node->at_epoch);
	mg_view_encode(b, &node->latest);
	mg_view_encode(b, &node->old);
	for (int i = 0; i < MG_LIVES_MAX; i++)
		mg_buf_put_u64(b, node->lives[i]);
	mg_history_encode(b, &node->history);
	if (node->branches.own.id != 0 || node->branches.sought != 0)
	{
		/* Without this, earlier releases can still read the state. */
		mg_buf_put_u64(b, node->branches.sought);
		mg_branch_encode(b, &node->branches.own);
	}
	fx = mg_fx_add(node, MG_FX_SAVE);
	fx->at = at;
	fx->len = b->len - at;
}

bool
mg_state_format_is_unknown(const void *bytes, size_t len)
{
	return len >= 2 && mg_load_u16(bytes) > STATE_VERSION_MAX;
}

static bool
read_version(mg_reader *r)
{
	uint16_t	version = mg_read_u16(r);

	return version >= STATE_VERSION && version <= STATE_VERSION_MAX;
}

bool
mg_state_cluster(const void *bytes, size_t len, mg_uuid *uuid)
{
	mg_reader	r;

	mg_reader_init(&r, bytes, len);
	if (!read_version(&r))
		return false;
	mg_read_copy(&r, uuid->bytes, sizeof(uuid->bytes));
	return !r.bad;
}

void
mg_state_restore(mg_node *node, const void *bytes, size_t len)
{
	mg_reader	r;
	mg_uuid		uuid;
	mg_member_id self,
				voted;
	uint32_t	life;
	uint64_t	promised,
				arbitrated_epoch;
	mg_seqno	arbitrated,
				known_upto;
	uint64_t	doubt;
	mg_seqno	at_seqno;
	uint64_t	at_epoch;
	mg_view		latest,
				old;
	uint64_t	lives[MG_LIVES_MAX] = {0};
	mg_history	history;
	uint64_t	sought;
	mg_branch	branch;

	if (node->state != MG_STATE_OPEN || node->self != 0)
		return;
	mg_reader_init(&r, bytes, len);
	if (!read_version(&r))
	{
		mg_fx_log(node, "group: the saved state has an unsupported version: this node joins as a new member");
		return;
	}
	mg_read_copy(&r, uuid.bytes, sizeof(uuid.bytes));
	self = mg_read_u32(&r);
	life = mg_read_u32(&r);
	promised = mg_read_u64(&r);
	voted = mg_read_u32(&r);
	arbitrated_epoch = mg_read_u64(&r);
	arbitrated = mg_read_u64(&r);
	known_upto = mg_read_u64(&r);
	doubt = mg_read_u64(&r);
	at_seqno = mg_read_u64(&r);
	at_epoch = mg_read_u64(&r);
	if (r.bad || mg_view_decode(&r, &latest) != MG_OK || mg_view_decode(&r, &old) != MG_OK)
		r.bad = true;
	for (int i = 0; i < MG_LIVES_MAX && !r.bad && mg_reader_left(&r) > 0; i++)
		lives[i] = mg_read_u64(&r);	/* an earlier version has saved none */
	mg_history_decode(&r, &history);
	sought = mg_reader_left(&r) > 0 ? mg_read_u64(&r) : 0;
	mg_branch_decode(&r, &branch);
	if (!mg_reader_done(&r) || (self != 0 && sought != branch.id) ||
		(self != 0 && (latest.members_id > latest.id || old.members_id > old.id)) || promised >= UINT64_MAX / 2 ||
		life >= UINT32_C(1) << (63 - MG_LIFE_SHIFT))
	{
		mg_fx_log(node, "group: could not read the saved state: this node joins as a new member");
		return;
	}
	if (mg_is_arbitrator(node))
	{
		node->uuid = uuid;
		node->branches.own = branch;
	}
	if (!mg_uuid_equal(&uuid, &node->uuid))
	{
		mg_fx_log(node, "group: ignoring the saved state because it belongs to a different cluster than the data");
		return;
	}
	if (branch.id != node->branches.own.id)
	{
		mg_fx_log(node, "group: ignoring the saved state because it belongs to branch %s, and the data to branch %s",
				  mg_branch_name_of(branch.id).text, mg_branch_name_of(node->branches.own.id).text);
		return;
	}
	if (mg_load_u16(bytes) > STATE_VERSION_REQUIRING(node->upgrade.oldest_release))
		node->upgrade.oldest_release = mg_load_u16(bytes) - STATE_VERSION_REQUIRING(0);
	node->branches.sought = sought;
	mg_state_rehash(node);
	node->promised = node->seen_epoch = promised;
	node->voted = voted;
	node->life = life;
	memcpy(node->lives, lives, sizeof(lives));
	node->arbitrated_epoch = arbitrated_epoch;
	node->arbitrated = arbitrated;
	node->saved_known_upto = known_upto;
	node->doubt = doubt;
	node->at_seqno = at_seqno;
	node->at_epoch = at_epoch;
	node->latest = latest;
	node->old = old;
	node->history = history;
	mg_history_note_view(node, &latest);
	if (mg_view_find_voter(&latest, self) >= 0 || mg_view_find_voter(&old, self) >= 0)
		node->self = self;
}

/* This process is a member's first, as far as anybody can know. */
void
mg_life_begins(mg_node *node, uint32_t life)
{
	MG_ASSERT(life != 0);
	node->life = life;
	memset(node->lives, 0, sizeof(node->lives));
	node->lives[0] = node->config.incarnation;
	node->doubted_by = 0;		/* that was about another member */
	node->was = 0;
}

/*
 * Was that process this member, as its own disk remembers it?  If not, the disk is
 * an old copy, from before that life, and has lost what was promised since.
 */
bool
mg_life_was_own(const mg_node *node, uint32_t life, uint64_t incarnation)
{
	uint32_t	ago = node->life - life;

	if (life > node->life)
		return false;
	return ago >= MG_LIVES_MAX || node->lives[ago] == 0 || node->lives[ago] == incarnation;
}

/*
 * Which member of the newest view has this disk spoken as last?  0: none, or the disk is a
 * copy, and has forgotten its lives: that member may live on where the copy was taken.
 */
mg_member_id
mg_former_self(const mg_node *node)
{
	const mg_view *views[] = {&node->latest, &node->old};

	for (int v = 0; v < 2; v++)
		for (uint32_t m = 0; m < mg_view_size(views[v]); m++)
		{
			const mg_member *member = &views[v]->members[m];
			uint32_t	ago = node->life - member->life;

			if (member->life <= node->life && ago < MG_LIVES_MAX && member->incarnation != 0 &&
				node->lives[ago] == member->incarnation)
				return member->id;
		}
	return 0;
}

/* A view that takes this node out is in the log, but perhaps not agreed: until then its word is needed. */
bool
mg_still_counts(const mg_node *node)
{
	return mg_view_find_voter(&node->latest, node->self) >= 0 ||
		(mg_is_joint(node) && mg_view_find_voter(&node->old, node->self) >= 0);
}
