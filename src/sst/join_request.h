/*
 * sst/join_request.h - the options of "mgreplctl join" for the server that it has prepared.
 *
 * While the file exists, the server has no data of its own: it refuses clients from its start, and
 * mgreplctl may remove it.  The file is in a directory that the state transfer replaces, so the
 * options apply to that transfer only.  Base backups omit it.  It can contain a password.
 */
#ifndef MG_SST_JOIN_REQUEST_H
#define MG_SST_JOIN_REQUEST_H

#include "host/os/statefile.h"

#define MG_JOIN_REQUEST_FILE	"global/pgsql_tmp.mgrepl_join"

/* This ends the lines of pg_hba.conf and pg_ident.conf that admit mgreplctl during the join. */
#define MG_JOIN_LOGIN_MARK		" # until mgreplctl join has finished\n"

/* The values are stored in the file. */
typedef enum mg_join_option
{
	MG_JOIN_LOGIN = 'L',		/* libpq options that override those of mgrepl.sst_conninfo */
	MG_JOIN_DONORS = 'D',		/* names that replace mgrepl.sst_donor */
	MG_JOIN_ONLY_DONOR = 'A',	/* the SQL address of the one donor in MG_JOIN_DONORS */
	MG_JOIN_TABLESPACE = 'T',	/* OLD=NEW; can be repeated */
	MG_JOIN_WAL_DIRECTORY = 'W',
	MG_JOIN_ARGUMENT = 'B',		/* an argument of pg_basebackup; can be repeated */
	MG_JOIN_TAKES_FILES = 'F',	/* see pg/sst/donor_files.h */
	MG_JOIN_STOPS = 'S',		/* the server stops with the new data, instead of restarting */
	MG_JOIN_ASKS = 'Q',			/* the server copies nothing, and adds MG_JOIN_ANSWER */
	MG_JOIN_ANSWER = 'R'		/* the SQL address of a member; can be repeated */
} mg_join_option;

typedef struct mg_join_request
{
	size_t		len;
	char		bytes[MG_STATEFILE_BYTES_MAX];	/* for each option its letter, its text and a 0 */
} mg_join_request;

/* An option that does not fit makes mg_join_request_write() fail. */
extern void mg_join_request_add(mg_join_request *request, mg_join_option option, const char *text);

/* Returns the option's text, or NULL.  A NULL request has no options. */
extern const char *mg_join_request_get(const mg_join_request *request, mg_join_option option);

/* Returns the texts of a repeated option, one for each call.  `*at` must be 0 at first. */
extern const char *mg_join_request_next(const mg_join_request *request, mg_join_option option,
										size_t *at);

extern mg_status mg_join_request_read(const char *path, mg_join_request *request) MG_MUST_USE;
extern mg_status mg_join_request_write(const char *path,
									   const mg_join_request *request) MG_MUST_USE;

#endif							/* MG_SST_JOIN_REQUEST_H */
