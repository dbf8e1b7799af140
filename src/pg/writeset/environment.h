/*
 * pg/writeset/environment.h - notices that a replicated statement runs with other time zone rules
 * or locales than on its origin.
 *
 * Most statements do not depend on these, so a *difference* alone stops nothing.  But if the
 * writeset then fails or has another result, this machine is to blame.  The applier waits, and
 * neither accepts that result nor votes against the writeset.
 *
 * Other rules for a zone are the exception in a trial, where they refuse the writeset.  The wait
 * could be endless, because this node can be the one with the right rules.
 */
#ifndef MGREPL_ENVIRONMENT_H
#define MGREPL_ENVIRONMENT_H

#include "postgres.h"

/*
 * A statement carries this as a setting, which releases before 1.6 ignore.  Its first line is the
 * release of the time zone database.  Each further line has a zone's hash, a space and its name.
 */
#define MG_ZONE_RULES	"mgrepl.zone_rules"

/* The origin recognizes these words in a refusal.  Release 1.6 sends them too. */
#define MG_OTHER_RULES	"has other rules than on the origin"

/* Origin: returns that value for the session's zone, and for the zones that the text names. */
extern char *mgrepl_environment_zones(const char *sql);

/* ---- applier ---- */

/* Call this before each writeset, and after one that has succeeded. */
extern void mgrepl_environment_reset(void);

extern void mgrepl_environment_compare_zones(const char *value);

/*
 * Call this if a setting of the origin could not be set.  A locale, a set of abbreviations or a
 * time zone becomes a difference.  For a time zone, this also raises an error.
 */
extern void mgrepl_environment_lacks(const char *setting, const char *value);

/*
 * Call this if a result differs.  Another release of the time zone database then counts as a
 * difference, because a function or a column can name any zone.
 */
extern void mgrepl_environment_suspect_release(void);

/* A difference in this writeset, or NULL.  Other rules take precedence over what is missing. */
extern const char *mgrepl_environment_difference(void);

/* Is that difference something missing, which can be installed while the node waits? */
extern bool mgrepl_environment_is_incomplete(void);

/* Or does it consist in other rules for a time zone? */
extern bool mgrepl_environment_has_other_rules(void);

/* Can this error be due to a difference, or to something else that this machine lacks? */
extern bool mgrepl_environment_is_to_blame(const ErrorData *error);

#endif							/* MGREPL_ENVIRONMENT_H */
