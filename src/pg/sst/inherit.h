/*
 * pg/sst/inherit.h - gives a joining server the settings of a member.
 *
 * The server takes the cluster's entries, and the donor's values of the settings that belong to the
 * cluster (sst/setting_table.h).  It keeps each value that its administrator has set.  A value from
 * the donor's postgresql.auto.conf goes to that file, so that mgrepl.reset() removes it from all
 * nodes.  The others go to MG_INHERITED_FILE (sst/inherited_file.h).  Both files are private.
 *
 * These functions need no transaction and read no local catalog.  They can run a program for 30
 * seconds, and raise an error if a file cannot be written.  A repeated call is harmless.
 */
#ifndef MGREPL_SST_INHERIT_H
#define MGREPL_SST_INHERIT_H

#include "postgres.h"

#include "sst/donor.h"

/*
 * Writes the settings and reloads the configuration.  Returns false, and changes nothing, if the
 * server would not start with them or would refuse logins.
 */
extern bool mgrepl_inherit_settings(PGconn *donor, mg_trouble *trouble);

/*
 * In the joiner, before a state transfer.  The same for a new node.  A node that has a cluster's
 * data keeps its configuration, and only catches up with the cluster's settings.
 */
extern bool mgrepl_inherit_for_transfer(PGconn *donor, mg_trouble *trouble);

/*
 * In the joiner, after it has taken the donor's files (donor_files.h).  Writes the settings that
 * name such files, if all of those files have arrived.  Returns false if the donor does not answer.
 */
extern bool mgrepl_inherit_with_files(PGconn *donor, mg_trouble *trouble);

/*
 * In the joiner, when a copy begins.  mgrepl.join() returns then, so the notices for a later donor
 * would have no reader, and are not stored.
 */
extern void mgrepl_inherit_omit_notes(void);

/*
 * Sends the client a notice for each value that was replaced, or that differs from the donor's,
 * if this or another process has inherited settings since the current statement began.
 */
extern void mgrepl_inherit_report(void);

#endif							/* MGREPL_SST_INHERIT_H */
