/*
 * core/turn.h - the leader grants planned absences and other maintenance, one at a time.
 *
 * The owner of a data node states its request with MG_IN_TURN, and acts when mg_node_turn_answer()
 * has no obstacle.  The input's fields are:
 *
 *	flags	the mg_turn_kind that it requests, or MG_TURN_NONE
 *	seqno	the number of the request; a new number is judged again
 *	text	for MG_TURN_EXPEL, the name of the member that is to go
 *	offset	MG_OFFERS_*
 *	total	the microseconds after which an abandoned turn ends
 *
 * A turn belongs to a node's name, so it outlasts the holder's process and identity, and a change
 * of the leader.  The next request of the same node inherits it.  Once the holder no longer
 * requests it, the turn ends when the absence is over or the time limit has passed.  A turn is not
 * saved: it also ends when all members stop.
 *
 * Invariant: one node has the turn at a time, and only if the others can serve without it (I15).
 */
#ifndef MG_CORE_TURN_H
#define MG_CORE_TURN_H

#include "core/node.h"

/* These values are sent to other members, except the last: see put_request(). */
typedef enum mg_turn_kind
{
	MG_TURN_NONE = 0,
	MG_TURN_WORK,				/* the node keeps serving */
	MG_TURN_DRAIN,				/* it takes no more clients, but still votes */
	MG_TURN_RESTART,			/* it stops, and returns with its data */
	MG_TURN_REBUILD,			/* it returns with the data of a donor */
	MG_TURN_REPAIR,				/* a rebuild that no operator has asked for */
	MG_TURN_LEAVE,				/* it resigns */
	MG_TURN_EXPEL,				/* it cuts another member off */
	MG_TURN_SPACE,				/* it is absent while its disk is full (core/step_aside.h) */
	MG_TURN_KIND_COUNT
} mg_turn_kind;

/* What only the owner knows about its node */
#define MG_OFFERS_CLIENTS	0x01
#define MG_OFFERS_DONATING	0x02
#define MG_OFFERS_COVER		0x04	/* it stands in for a data node that has no vote any more */
#define MG_OFFERS_FOLLOWING	0x08	/* it lets the leadership follow a sole writer */
#define MG_OFFERS_SPACE		0x10	/* all its volumes have ample space */

typedef enum mg_obstacle
{
	MG_OBSTACLE_NONE = 0,
	MG_OBSTACLE_PENDING,		/* the leader has not answered yet */
	MG_OBSTACLE_NOT_SYNCED,		/* the named member */
	MG_OBSTACLE_TAKEN,			/* by the named node */
	MG_OBSTACLE_MAJORITY,
	MG_OBSTACLE_CLIENTS,		/* no other member takes them */
	MG_OBSTACLE_DONOR,
	MG_OBSTACLE_SPACE,			/* the members with ample space are no majority */
	MG_OBSTACLE_VOTE			/* the member would lose its vote while it is absent */
} mg_obstacle;

typedef struct mg_turn_answer
{
	mg_obstacle obstacle;
	char		name[MG_NAME_BYTES_MAX];
} mg_turn_answer;

/* The answer to the owner's request.  A grant lapses if the others can no longer spare the node. */
extern mg_turn_answer mg_node_turn_answer(const mg_node *node);

/* What the leader would answer if this node asked now. */
extern mg_turn_answer mg_node_turn_check(const mg_node *node, mg_turn_kind kind);

/* Is a voter absent or silent, so that one more failure would end the majority? */
extern bool mg_node_lacks_spare_vote(const mg_node *node);

/* Is this the only present data member of a cluster that normally has more? */
extern bool mg_node_is_only_copy(const mg_node *node);

typedef struct mg_turn_request
{
	uint8_t		kind;			/* mg_turn_kind */
	uint64_t	ticket;			/* identifies it among those of all processes; 0: none */
	char		subject[MG_NAME_BYTES_MAX]; /* the member that is to go */
} mg_turn_request;

typedef struct mg_turn
{
	uint64_t	epoch;			/* of the leader that has made this version */
	uint64_t	version;
	mg_turn_request request;	/* MG_TURN_NONE: the turn is free */
	char		holder[MG_NAME_BYTES_MAX];
	bool		keeps_vote;		/* the holder remains a voter while it is away */
} mg_turn;

/* The latest version that this node knows */
extern const mg_turn *mg_node_turn(const mg_node *node);

/* ---- within the core ---- */

/* What each data member tells all others, after a change and at intervals */
typedef struct mg_turn_report
{
	uint64_t	incarnation;
	uint64_t	epoch;
	uint64_t	view_id;
	uint32_t	working;		/* the sender's mg_turn_working() in that view */
	uint8_t		offers;
	bool		is_drained;
	bool		is_settled;		/* it is SYNCED, and is not about to go */
	mg_turn_request request;
	mg_turn		turn;
} mg_turn_report;

typedef struct mg_turns
{
	mg_turn_report own;
	mg_turn_report of_peer[MG_PEERS_MAX];
	int64_t		made_us[MG_PEERS_MAX];	/* of that report, by its sender's clock */
	uint32_t	sent_crc;		/* of the own report as last sent */
	int64_t		sent_us;
	int64_t		tick_us;
	int64_t		requested_us;	/* when the holder was last known to request its turn */
	int64_t		abandoned_us;	/* the time limit */
} mg_turns;

/* turn_rules.c: the report of a member in this epoch, or NULL */
extern const mg_turn_report *mg_turn_report_of(const mg_node *node, mg_member_id id);

/* The present members that this node counts on, one bit for each position in its view */
extern uint32_t mg_turn_working(const mg_node *node);

/* Judges the request of the present member with this ID. */
extern mg_turn_answer mg_turn_judge(const mg_node *node, mg_member_id id,
									const mg_turn_request *request);

/* turn.c */
extern void mg_turn_input(mg_node *node, const mg_input *in);
extern void mg_turn_receive(mg_node *node, int i, mg_reader *r);
extern void mg_turn_tick(mg_node *node);

#endif							/* MG_CORE_TURN_H */
