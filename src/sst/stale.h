/*
 * sst/stale.h - the queries for collations whose recorded version is not the machine's.
 *
 * The server repairs such *stale* collations at its start (pg/sst/collations.h).  Before a cluster
 * is created, both the server and "mgreplctl init" look for those that the operator must repair.
 * Run the queries in the database that they concern, with pg_catalog as the search path.
 */
#ifndef MG_SST_STALE_H
#define MG_SST_STALE_H

#include "sst/fit.h"

/*
 * The stale collations that also meet a condition, with 100 for the default one.  PostgreSQL
 * records no version for template0.
 */
#define MG_STALE(condition) \
	"(SELECT oid FROM pg_collation WHERE CASE WHEN collprovider <> 'd' AND (" condition ")" \
	" THEN pg_collation_actual_version(oid) <> coalesce(collversion, '') END" \
	" UNION ALL SELECT 100 FROM pg_database WHERE datname = current_database()" \
	" AND datname <> 'template0'" \
	" AND pg_database_collation_actual_version(oid) <> coalesce(datcollversion, ''))"

/* Defines "stale", whose one row has the array of the stale collations in use, or a null. */
#define MG_WITH_STALE \
	"WITH stale (oids) AS MATERIALIZED" \
	" (SELECT array_agg(oid) FROM " MG_STALE("oid IN " MG_FIT_USED_COLLATIONS) " s) "

/*
 * The catalogs do not say which collations a function uses, so any expression or predicate counts.
 * Values of jsonb, composite and range types contain text although their columns have no collation.
 */
#define MG_AFFECTED_INDEXES \
	"SELECT indexrelid FROM stale, pg_index JOIN pg_class c ON c.oid = indexrelid" \
	" WHERE oids IS NOT NULL AND indexrelid >= 16384 AND relkind = 'i' AND relpersistence <> 't'" \
	" AND (indcollation::oid[] && oids OR indexprs IS NOT NULL OR indpred IS NOT NULL" \
	" OR EXISTS (SELECT FROM pg_opclass o WHERE o.oid = ANY (indclass::oid[])" \
	" AND (opcmethod = 403 AND opcintype = ANY ('{jsonb,record,anyarray}'::regtype[])" \
	" OR opcintype = ANY ('{anyrange,anymultirange}'::regtype[])" \
	" AND EXISTS (SELECT FROM pg_range WHERE rngcollation = ANY (oids)))))"

/*
 * Returns a problem and its remedy if an index depends on a stale collation, and otherwise no row.
 * Collations without a recorded version are left to the server, because REFRESH refuses them.
 */
#define MG_STALE_OBSTACLE_SQL \
	MG_WITH_STALE "SELECT format('database \"%s\" has indexes that were built with another" \
	" collation version, such as %s', current_database(), i.example::regclass)," \
	" format('In that database, run REINDEX DATABASE %I, and remove any duplicates that it" \
	" reports. Then run: %s', current_database(), r.commands)" \
	" FROM (SELECT min(indexrelid) FROM (" MG_AFFECTED_INDEXES " AND indisvalid) a) i (example)," \
	" (SELECT string_agg(command, ' ') FROM (" \
	"  SELECT format('ALTER DATABASE %I REFRESH COLLATION VERSION;', datname)" \
	"  FROM stale, pg_database" \
	"  WHERE datname = current_database() AND 100 = ANY (oids) AND datcollversion IS NOT NULL" \
	"  UNION ALL SELECT format('ALTER COLLATION %s REFRESH VERSION;', oid::regcollation)" \
	"  FROM stale, pg_collation WHERE oid = ANY (oids) AND collversion IS NOT NULL" \
	" ) c (command)) r (commands) WHERE i.example IS NOT NULL AND r.commands IS NOT NULL"

#endif							/* MG_SST_STALE_H */
