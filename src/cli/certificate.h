/*
 * cli/certificate.h - enables TLS on a new node, with a self-signed certificate if it has none.
 *
 * Only a certificate that mgreplctl has created is ever replaced.  Functions that return false
 * have reported why.
 */
#ifndef MG_CLI_CERTIFICATE_H
#define MG_CLI_CERTIFICATE_H

#include "cli/setup.h"

/* For the running server of `conn`.  Adds to node->settings, which the caller writes. */
extern bool cli_certificate_for_server(cli_setup *node, PGconn *conn);

/* For a donor's copy, after conf_make_own().  It gets its own key, and its settings are written. */
extern bool cli_certificate_for_copy(cli_setup *node);

/* Has the user turned TLS off with --set? */
extern bool cli_certificate_is_declined(const cli_setup *node);

#endif							/* MG_CLI_CERTIFICATE_H */
