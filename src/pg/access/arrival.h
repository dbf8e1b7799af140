/*
 * pg/access/arrival.h - what a joining node takes from a member, besides the keys and the data.
 *
 * mgrepl.join() and mgrepl.rebuild() with a token call the first five functions in their order.
 * Each can be repeated.  Functions with a connection wait under mg_wait (host/os/program.h).
 */
#ifndef MGREPL_ACCESS_ARRIVAL_H
#define MGREPL_ACCESS_ARRIVAL_H

#include "postgres.h"

#include "sst/invitation.h"

/* The strings are palloc'd. */
typedef struct MgArrival
{
	char	   *options;		/* the member's options for transfers; "" if they are hidden */
	char	   *password_file;	/* the contents of its files; NULL if they are absent or hidden */
	char	   *records_file;
} MgArrival;

/* Takes the token's main database, or raises an error if this server cannot. */
extern void mgrepl_arrival_take_database(const mg_token *token);

/*
 * Logs in to a member with the token's login, or else with this node's.  The member is verified as
 * strictly as the token and the member's own options demand.  NULL: see `trouble`.
 */
extern PGconn *mgrepl_arrival_connect(const char *address, const mg_token *token,
									  MgArrival *arrival, mg_trouble *trouble);

/* Reads the member's files, once it has proved that it knows the token. */
extern bool mgrepl_arrival_read_files(PGconn *conn, MgArrival *arrival, mg_trouble *trouble);

/* Takes the invited names, or raises an error if the configuration has others. */
extern void mgrepl_arrival_take_names(const mg_admission *admission);

/* Installs the login, the records and a certificate.  What only a donor needs cannot fail it. */
extern void mgrepl_arrival_install(const MgArrival *arrival);

/* Stores a list of addresses as mgrepl.cluster_address, unless the configuration has one. */
extern void mgrepl_arrival_record_members(const char *addresses);

/* For the joiner.  Fetches the files that a node which joins by address lacks, if it may. */
extern void mgrepl_arrival_complete(const char *sql_address);

/*
 * For the joiner, after it has taken the donor's files (pg/sst/donor_files.h).  Enables TLS if the
 * donor has it, because the access rules may demand it.  A failure is only logged.
 */
extern void mgrepl_arrival_match_tls(PGconn *donor);

/* For the joiner, when a copy is complete.  Makes the next start use the cluster's database. */
extern void mgrepl_arrival_switch_database(void);

#endif							/* MGREPL_ACCESS_ARRIVAL_H */
