/*
 * sst/sql_version.h - the oldest version of the SQL objects that the library and mgreplctl support.
 *
 * With older objects, a node still starts, replicates, and runs ALTER EXTENSION mgrepl UPDATE.
 * Whatever needs the extension's functions is refused with this message and hint.
 */
#ifndef MG_SST_SQL_VERSION_H
#define MG_SST_SQL_VERSION_H

#define MG_SQL_OLDEST	"1.7"

/* The argument of both is the name of the database. */
#define MG_SQL_OUTDATED \
	"extension \"mgrepl\" in database \"%s\" is older than version " MG_SQL_OLDEST
#define MG_SQL_OUTDATED_HINT \
	"Run ALTER EXTENSION mgrepl UPDATE in database \"%s\". That needs a node that is SYNCED; " \
	"the view mgrepl.status shows its state."

#endif							/* MG_SST_SQL_VERSION_H */
