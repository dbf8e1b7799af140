/*
 * core/branch.h - the identity of one line of a cluster's history.
 *
 * A cluster begins on the initial branch, whose fields are all 0.  Each forced bootstrap starts
 * a new branch.  Two branches can use the same cluster UUID and seqnos for different
 * transactions.  core/group/branches.c keeps their nodes apart.
 *
 * The ID also holds the branch's rank, which decides which of two branches may accept writes.  Its
 * upper 16 bits are the generation, and the greater ID ranks higher.  The initial branch and those
 * that release 1.6 has started, whose IDs are odd, all rank as the top of the initial generation.
 */
#ifndef MG_CORE_BRANCH_H
#define MG_CORE_BRANCH_H

#include "core/base.h"
#include "core/buf.h"

typedef struct mg_branch
{
	uint64_t	id;				/* 0: the initial branch */
	uint64_t	parent;
	mg_seqno	seqno;			/* the last one taken over from the parent */
} mg_branch;

/* A branch, and the address of one of its nodes */
typedef struct mg_other_branch
{
	mg_branch	branch;
	bool		primary;		/* that node has a leader, and its branch is not superseded */
	char		address[MG_ADDRESS_BYTES_MAX];
} mg_other_branch;

/* Where a new branch ranks, relative to an existing one */
typedef enum mg_branch_kind
{
	MG_BRANCH_COPY = 0,			/* below it, in the lowest generation */
	MG_BRANCH_CONTINUATION,		/* just below it */
	MG_BRANCH_SUCCESSOR			/* above it, in the next generation */
} mg_branch_kind;

/* Returns the ID of a new branch.  `random` separates siblings. */
extern uint64_t mg_branch_new_id(mg_branch_kind kind, uint64_t existing, uint64_t random);

/* Neither of two branches outranks the other only if both are initial or from release 1.6. */
extern bool mg_branch_outranks(uint64_t id, uint64_t other);
extern uint16_t mg_branch_generation(uint64_t id);

/* Is it a copy, or the successor of one?  Such a branch outranks only other copies. */
extern bool mg_branch_is_copy(uint64_t id);

/* What users see of an id: "initial", or 16 hexadecimal digits. */
typedef struct mg_branch_name
{
	char		text[17];
} mg_branch_name;

extern mg_branch_name mg_branch_name_of(uint64_t id);

extern void mg_branch_encode(mg_buf *to, const mg_branch *branch);

/*
 * A branch is always the last field, and optional: earlier releases neither write nor accept
 * it.  An exhausted reader yields the initial branch.
 */
extern void mg_branch_decode(mg_reader *r, mg_branch *branch);

#endif							/* MG_CORE_BRANCH_H */
