/*
 * pg/admin/donor_check.h - tests whether this node could take a state transfer from a server.
 */
#ifndef MGREPL_ADMIN_DONOR_CHECK_H
#define MGREPL_ADMIN_DONOR_CHECK_H

#include "postgres.h"

#include "sst/donor.h"

/*
 * Makes the joiner's checks, and changes nothing.  With "must_serve", the server must also be
 * willing to donate now.  False: "trouble" has the reason.  The waits can be canceled.
 */
extern bool mgrepl_donor_check(const char *sql_address, bool must_serve, mg_trouble *trouble);

#endif							/* MGREPL_ADMIN_DONOR_CHECK_H */
