/*
 * sst/fit.h - decides whether a server fits a cluster's data.
 *
 * This is the only such check.  A member runs it on its own databases when it starts
 * (pg/sst/own_fit.h).  The joiner and "mgreplctl join" run it on a donor before they copy.
 *
 * A *requirement* is a kind of thing that data can need from its machine, such as a library.  A
 * *need* is one instance, with a name and a detail.  Needs are read from PostgreSQL's catalogs
 * alone, so the donor may run any release of mgrepl.  A different collation version is no reason
 * to refuse, because the node rebuilds its indexes (pg/sst/collations.h).
 *
 * Nothing is written.  On false, "trouble" has the cause and the remedy.
 */
#ifndef MG_SST_FIT_H
#define MG_SST_FIT_H

#include "sst/donor.h"

/* The OIDs of the collations that objects of the current database use, except the default one */
#define MG_FIT_USED_COLLATIONS \
	"(SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass" \
	" UNION SELECT attcollation FROM pg_attribute" \
	" WHERE attrelid >= 16384 AND attcollation NOT IN (0, 100) AND NOT attisdropped)"

/* Follows the remedy for a need of the server's own data. */
#define MG_FIT_OR_DROP	"Alternatively, drop the objects that need it."

/*
 * The server that is checked.  A field that is 0 or NULL is unknown, and whatever depends on it
 * passes.  The server knows all fields, so its check at start finds the rest.
 */
typedef struct mg_here
{
	/* for the donor's files */
	int			major;
	int			block_size;
	int			catalog_version;
	int			wal_segment_size;
	int			origins_max;

	/* for the needs */
	const char *pkglibdir;
	const char *sharedir;
	const char *library_path;	/* dynamic_library_path */
	const char *extension_path; /* extension_control_path; NULL: the default */
	const char *destdir;		/* Debian's extension_destdir */
	const char *build_options;	/* as given to configure: "--with-icu --with-lz4" */
	bool		is_server;		/* this process can load libraries, and keeps them loaded */
} mg_here;

/*
 * The query for the needs of the current database: rows of database, requirement, name and detail.
 * Run it with pg_catalog as the search path.  In the main database it includes the needs of the
 * whole server, and those without which another database accepts no connection.  The text is valid
 * until the next call.
 */
extern const char *mg_fit_needs_sql(bool is_main);

/* Does the server meet the need in one such row? */
extern bool mg_fit_meets(const mg_here *here, const char *database, const char *requirement,
						 const char *name, const char *detail, mg_trouble *trouble);

/*
 * Can the server read the donor's files, and does it meet the needs of all replicated databases?
 * "conn" is in the main database.  A database to which its role cannot connect is skipped, and so
 * is a need that the donor is known not to meet either.
 */
extern bool mg_fit_donor(PGconn *conn, const mg_donation *donation, const mg_here *here,
						 mg_trouble *trouble);

#endif							/* MG_SST_FIT_H */
