/*
 * sst/unsupported.h - the extensions and subscriptions that a replicated database cannot have.
 *
 * mgrepl.bootstrap() looks for them, and so does "mgreplctl init" before it restarts a server.
 */
#ifndef MG_SST_UNSUPPORTED_H
#define MG_SST_UNSUPPORTED_H

/*
 * The elements of an array.  These extensions write their own catalogs or storage directly, so the
 * capture triggers miss the changes.  "columnar" is Hydra's fork of citus_columnar.
 */
#define MG_UNSUPPORTED_EXTENSIONS "citus", "citus_columnar", "columnar", "pglogical", "timescaledb"

/* Earlier releases accepted this one, so it does not prevent a bootstrap.  Its writes fail. */
#define MG_TOLERATED_EXTENSION "pglogical"

/*
 * A subquery with a row for each such subscription of the server.  Its problem continues the words
 * "database NAME".  One that is no obstacle only deserves a warning.
 */
#define MG_UNSUPPORTED_SUBSCRIPTIONS \
	"(SELECT d.oid, d.datname, v.is_obstacle," \
	"  format('has subscription \"%s\", which %s', s.subname, v.problem) AS problem, v.hint" \
	" FROM pg_subscription s JOIN pg_database d ON d.oid = s.subdbid, LATERAL (VALUES" \
	"  (s.subtwophasestate <> 'd', false, 'will stop', 'Create it again without two_phase.')," \
	"  (s.subconninfo IS NULL, true, 'uses a foreign server'," \
	"   'Give it a connection string with ALTER SUBSCRIPTION ... CONNECTION.')" \
	" ) v (applies, is_obstacle, problem, hint) WHERE v.applies) subscriptions"

#endif							/* MG_SST_UNSUPPORTED_H */
