/*
 * cli/join/plan.h - the options of "join", and what the command has learned about the cluster.
 */
#ifndef MG_CLI_JOIN_PLAN_H
#define MG_CLI_JOIN_PLAN_H

#include "cli/place.h"
#include "cli/setup.h"
#include "core/address.h"
#include "sst/invitation.h"

/* The columns of join_plan.facts.  The first three are empty without a token. */
typedef enum join_fact
{
	JOIN_INVITED_NAME = 0,
	JOIN_INVITED_KEY,			/* the key that has used the token, or "" */
	JOIN_INVITED_IS_MEMBER,
	JOIN_CLUSTER_NAME,
	JOIN_DATABASE,
	JOIN_HISTORY,				/* see JOIN_HISTORY_SQL */
	JOIN_SUPERUSER,				/* the name of the bootstrap superuser */
	JOIN_MEMBERS,				/* the replication addresses of the data members */
	JOIN_MEMBER_NAME			/* the name of the member that was asked */
} join_fact;

/* A restore keeps the cluster's UUID, and starts a new branch. */
#define JOIN_HISTORY_SQL \
	"(SELECT concat(string_agg(value, ' ' ORDER BY name)) FROM mgrepl.status" \
	" WHERE name IN ('cluster_uuid', 'branch'))"

typedef struct join_plan
{
	/* The options */
	cli_target	target;			/* the login at a member */
	cli_setup	node;
	const char *token_file;
	bool		invited;		/* `token` is valid, or `token_file` has it */
	mg_token	token;
	const char *cluster;
	char		addresses[MG_ADDRESS_LIST_BYTES];	/* those of `cluster`, normalized */
	const char *cluster_name;
	const char *donor;			/* names, or a connection string if `has_one_donor` */
	bool		has_one_donor;
	bool		start;
	bool		replace;
	SimpleStringList arguments; /* for pg_basebackup, except for the next two */
	const char *wal_directory;
	bool		skips_sync;

	/* The cluster */
	PGconn	   *member;			/* a session on a member; NULL once the server asks by itself */
	bool		uses_token_login;	/* that session has the token's own login */
	PGresult   *facts;

	/* This machine */
	int			major;			/* the version of its server programs */
	cli_place	place;
	PGconn	   *own;			/* a session on its server, or NULL */
} join_plan;

static inline const char *
join_fact_of(const join_plan *p, join_fact fact)
{
	return PQgetvalue(p->facts, 0, (int) fact);
}

#endif							/* MG_CLI_JOIN_PLAN_H */
