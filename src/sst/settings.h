/*
 * sst/settings.h - the format of the cluster's settings, and what a joiner learns of its donor's.
 *
 * The cluster's settings are stored as settings of the role MG_ENTRY_ROLE, each under its
 * lower-case name with MG_ENTRY_PREFIX.  They mean nothing to PostgreSQL.  The value is an "entry":
 * a number that identifies the change, then a space and the setting's value.  The entry of a reset
 * has only the number.  The value of a secret setting is "sealed", or encrypted (pg/config/seal.h).
 * The view mgrepl.settings also reads this format.
 */
#ifndef MG_SST_SETTINGS_H
#define MG_SST_SETTINGS_H

#include "sst/donor.h"

#define MG_ENTRY_ROLE	"mgrepl_admin"
#define MG_ENTRY_PREFIX	"mgrepl_set."

/* A sealed value begins with the prefix, and the role holds its key. */
#define MG_SEAL_PREFIX	"mgrepl-sealed:"
#define MG_SEAL_ROLE	"mgrepl_secrets"

/* Both return false for NULL. */
extern bool mg_value_is_sealed(const char *value);
extern bool mg_entry_is_sealed(const char *entry);

/* NULL for a reset, and for no entry */
extern const char *mg_entry_value(const char *entry);

typedef struct mg_donor_setting
{
	const char *name;
	const char *value;			/* in the donor's files or command line, or NULL */
	const char *source;			/* that file or "command line"; "" if unknown */
	const char *entry;			/* the cluster's, or NULL */
} mg_donor_setting;

/* The rows exclude the values of roles, databases and sessions.  NULL: see `trouble`. */
extern PGresult *mg_donor_settings(PGconn *conn, mg_trouble *trouble);

/* The strings belong to the rows. */
extern mg_donor_setting mg_donor_setting_at(const PGresult *rows, int row);

#endif							/* MG_SST_SETTINGS_H */
