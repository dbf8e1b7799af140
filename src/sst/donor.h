/*
 * sst/donor.h - a member that gives its data to a server that joins
 * (pg/sst/sst.h).  What it tells of the data, whether there is room for it, and
 * whether the donor is still one.  sst/fit.h decides whether the data fits here.
 *
 * A member is a donor as long as the session lives in which it was asked to be.  That the
 * caller has opened, with libpq; here it is used under mg_wait (host/os/program.h), each question
 * with a limit of time.  Nothing on the disks is changed.
 */
#ifndef MG_SNAPSHOT_DONOR_H
#define MG_SNAPSHOT_DONOR_H

#include <libpq-fe.h>
#include <sys/types.h>

#include "core/base.h"

#define MG_PATH_BYTES_MAX	1024
#define MG_TABLESPACES_MAX	256

/*
 * The label of a transfer's base backup begins with this, so that the donor does not take it for a
 * backup of its own.  mgrepl-sst-rsync has the same text.
 */
#define MG_TRANSFER_LABEL	"mgrepl snapshot for "

/* Why something cannot be, and what to do. */
typedef struct mg_trouble
{
	char		error[1024];
	char		hint[MG_REASON_BYTES_MAX];
	char		state[6];		/* SQLSTATE, if the donor's server has said it; else "" */
} mg_trouble;

/* Always false. */
extern bool mg_trouble_is(mg_trouble *trouble, const char *hint, const char *format,...) __attribute__((format(printf, 3, 4)));

/* What libpq says of a connection, in one line. */
extern const char *mg_donor_said(PGconn *conn);

/* Rows, or what a command gives; NULL: `trouble` says why, with this hint if the server has none. */
extern PGresult *mg_donor_query(PGconn *conn, const char *sql, const char *parameter, const char *hint, mg_trouble *trouble);

/* The same for a query that may return no rows. */
extern PGresult *mg_donor_rows(PGconn *conn, const char *sql, mg_trouble *trouble);

/* Drives PQconnectStartParams() until it has succeeded or failed.  False: the time has run out. */
extern bool mg_donor_await_connection(PGconn *conn, int ms);

/* A session of the same role in another database of that server; NULL if there is none. */
extern PGconn *mg_donor_connect_to(PGconn *conn, const char *database);

/* Runs mg_session_sql(); see sst/session.h. */
extern bool mg_donor_set_session(PGconn *conn, int backend_pid, mg_trouble *trouble);

/* The session acts as its user from now on, whatever role the settings of its database name. */
extern bool mg_donor_as_user(PGconn *conn, mg_trouble *trouble);

/* ---- the choice ---- */

typedef struct mg_choice
{
	char		name[MG_NAME_BYTES_MAX];
	unsigned	versions_behind;	/* major versions; very large if it runs a later one */
	int			rank;			/* among the names that are wanted, from 0; INT_MAX: it is none of them */
	bool		is_far;			/* in another segment */
	bool		is_busy;		/* gives its data to somebody already */
	bool		leads;
	long long	load;			/* sessions at work there */
} mg_choice;

/* Looks at a member: `wanted` is a list of names, or NULL.  False: it cannot be a donor, `trouble` says why. */
extern bool mg_choice_look(PGconn *conn, int own_major, const char *name, const char *wanted, bool is_far, mg_choice *choice, mg_trouble *trouble);

/* For qsort, of structures that begin with a choice: the one to ask first comes first. */
extern int	mg_choice_compare(const void *a, const void *b);

/* ---- the donation ---- */

typedef struct mg_tablespace
{
	char		oid[16];
	char		location[MG_PATH_BYTES_MAX];	/* at the donor */
	char		place[MG_PATH_BYTES_MAX];	/* here: the caller's to say */
	uint64_t	bytes;
} mg_tablespace;

typedef struct mg_donation
{
	char		gtid[64];		/* what is committed there is in the copy */
	uint64_t	bytes;			/* to be copied, without tablespaces */
	uint64_t	all_bytes;		/* and with them */
	int			n_tablespaces;
	mg_tablespace tablespaces[MG_TABLESPACES_MAX];

	/* of the donor's server and the replicated database */
	int			major;
	int			catalog_version;
	int			block_size;
	int			wal_segment_size;
	int			origins;
	int			prepared_max;
	char		extension_version[32];
	char		encoding[64];
	char		collate[128];
	char		ctype[128];
	char		provider[16];
} mg_donation;

/* Makes it a donor for the node of this name. */
extern bool mg_donor_ask(PGconn *conn, const char *joiner, const char *hint, mg_donation *donation, mg_trouble *trouble);

/*
 * Gets the same description, except for the GTID, and makes it no donor.  With `must_serve`, it
 * must be willing to donate now.
 */
extern bool mg_donor_describe(PGconn *conn, bool must_serve, mg_donation *donation, mg_trouble *trouble);

/* Needs of room, by file system.  To begin with n is 0. */
typedef struct mg_room
{
	int			n;
	struct
	{
		dev_t		device;
		uint64_t	bytes;
		char		path[MG_PATH_BYTES_MAX];	/* some place on it */
	}			needs[MG_TABLESPACES_MAX + 2];
} mg_room;

/* So much will lie below that path, which need not be there yet. */
extern bool mg_room_add(mg_room *room, const char *path, uint64_t bytes, mg_trouble *trouble);
extern bool mg_room_is_there(const mg_room *room, mg_trouble *trouble);

/* While it is copied: does the donor's session live?  Asks it every few seconds. */
extern bool mg_donor_is_alive(PGconn *conn, mg_trouble *trouble);

/* When the copy is whole: is the donor still a member with good data?  Waits for its file check. */
extern bool mg_donor_is_good(PGconn *conn, mg_trouble *trouble);

/*
 * The same server for another program of libpq: a connection string without database and
 * without passwords, to be freed.
 */
extern char *mg_donor_conninfo(PGconn *conn, const char *application);

/* A connection string of keywords and values, up to a NULL; to be freed. */
extern char *mg_conninfo(const char *const *pairs);

#endif							/* MG_SNAPSHOT_DONOR_H */
