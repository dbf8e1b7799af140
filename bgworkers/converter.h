/*
 * bgworkers/converter.h - makes the unlogged relations of an earlier release logged.
 *
 * After an upgrade, each node examines its pending relations (pg/catalog/unlogged.h).  It converts
 * one if every other node has reported that it has nothing in it.  If another node has rows, this
 * one closes the table and leaves the choice to the operator.
 */
#ifndef MGREPL_CONVERTER_H
#define MGREPL_CONVERTER_H

#include "postgres.h"

/*
 * A step of bgworkers/upgrade_steps.c.  Starts a pass over all databases if one is due, and never
 * waits.  Returns true when a pass has found nothing left to do.
 */
extern bool mgrepl_converter_step(void);

/* MgVisitors (pg/util/visit.h) */
extern PGDLLEXPORT void mgrepl_convert_all_databases(void);
extern PGDLLEXPORT void mgrepl_convert_this_database(void);

#endif							/* MGREPL_CONVERTER_H */
