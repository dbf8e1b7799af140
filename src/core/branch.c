/*
 * core/branch.c - ranks, names and encoding of branches.
 */
#include "core/branch.h"

#include <stdio.h>

#define GENERATION_SHIFT	48

/* The gaps leave room for continuations, a few hundred of which use up one generation. */
#define LOWEST_GENERATION	0x2000
#define LAST_COPY_GENERATION 0x5fff
#define INITIAL_GENERATION	0x8000

/* A new ID is below its ceiling by a random distance of up to this. */
#define RANDOM_SPAN			(UINT64_C(1) << 40)

static uint64_t
top_of(uint16_t generation)
{
	return (uint64_t) generation << GENERATION_SHIFT | ((UINT64_C(1) << GENERATION_SHIFT) - 2);
}

static uint64_t
rank_of(uint64_t id)
{
	return id == 0 || id % 2 != 0 ? top_of(INITIAL_GENERATION) : id;
}

bool
mg_branch_outranks(uint64_t id, uint64_t other)
{
	return rank_of(id) > rank_of(other);
}

uint16_t
mg_branch_generation(uint64_t id)
{
	return (uint16_t) (rank_of(id) >> GENERATION_SHIFT);
}

bool
mg_branch_is_copy(uint64_t id)
{
	return mg_branch_generation(id) <= LAST_COPY_GENERATION;
}

uint64_t
mg_branch_new_id(mg_branch_kind kind, uint64_t existing, uint64_t random)
{
	uint16_t	generation = mg_branch_generation(existing);
	uint64_t	ceiling = rank_of(existing);

	switch (kind)
	{
		case MG_BRANCH_COPY:
			if (ceiling > top_of(LOWEST_GENERATION))
				ceiling = top_of(LOWEST_GENERATION);
			break;
		case MG_BRANCH_CONTINUATION:
			break;
		case MG_BRANCH_SUCCESSOR:
			if (generation != LAST_COPY_GENERATION && generation != UINT16_MAX)
				generation++;
			ceiling = top_of(generation);
			break;
	}
	if (ceiling <= RANDOM_SPAN)
		ceiling = top_of(0);
	return ceiling - 2 * (1 + random % (RANDOM_SPAN / 2));
}

mg_branch_name
mg_branch_name_of(uint64_t id)
{
	mg_branch_name name = {"initial"};

	_Static_assert(sizeof(name.text) > 2 * sizeof(id), "a name holds all digits of an id");
	if (id != 0)
		snprintf(name.text, sizeof(name.text), "%016llx", (unsigned long long) id);
	return name;
}

void
mg_branch_encode(mg_buf *to, const mg_branch *branch)
{
	mg_buf_put_u64(to, branch->id);
	mg_buf_put_u64(to, branch->parent);
	mg_buf_put_u64(to, branch->seqno);
}

void
mg_branch_decode(mg_reader *r, mg_branch *branch)
{
	*branch = (mg_branch) {0};
	if (mg_reader_left(r) == 0)
		return;
	branch->id = mg_read_u64(r);
	branch->parent = mg_read_u64(r);
	branch->seqno = mg_read_u64(r);
}
