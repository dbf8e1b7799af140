/*
 * bgworkers/provider/conditions.h - exchanges conditions (pg/condition/table.h) with the other
 * members.
 */
#ifndef MGREPL_PROVIDER_CONDITIONS_H
#define MGREPL_PROVIDER_CONDITIONS_H

#include "core/buf.h"

/* Once in each round, among its inputs: sends this node's report if it has changed or is due. */
extern void mgrepl_provider_report_conditions(void);

/* Sends the report even if it is not due. */
extern void mgrepl_provider_report_conditions_now(void);

/* After the members are published: notes their services and their conditions. */
extern void mgrepl_provider_note_services(void);

/*
 * Takes an MG_REPORT_CONDITIONS.  Its body is a u8 count of {text code, u32 forbidden services},
 * then a u8 count of findings {text code, database, detail, remedy, command}, then the backup
 * chain {u8 state, i64 time of the backup, i64 time of archiving}, then a u8 count of affected
 * databases {text code, u8 1 if all, u32 number}.  Further bytes are ignored.
 */
extern void mgrepl_provider_take_conditions(uint32_t member, mg_reader *r);

#endif							/* MGREPL_PROVIDER_CONDITIONS_H */
