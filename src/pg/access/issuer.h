/*
 * pg/access/issuer.h - tells what a client must trust to verify this server's certificate.
 *
 * A client with sslmode=verify-ca or verify-full can fail over between servers for which the
 * answer is the same.  mgrepl.advice compares the members' answers.
 */
#ifndef MGREPL_ACCESS_ISSUER_H
#define MGREPL_ACCESS_ISSUER_H

#include "postgres.h"

/* Returns a short ASCII text, which is also the answer for a server without TLS.  Never NULL. */
extern const char *mgrepl_issuer_describe(void);

/* Returns true if an administrator has provided the certificate, so that clients may verify it. */
extern bool mgrepl_issuer_is_chosen(void);

#endif							/* MGREPL_ACCESS_ISSUER_H */
