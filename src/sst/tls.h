/*
 * sst/tls.h - the libpq options with which a node or mgreplctl verifies a member.
 *
 * With channel binding, the server signs the hash of its certificate with a key that is derived
 * from the role's password.  The password of a token's login or of the transfer role therefore
 * identifies the certificate of every member, and no certificate authority is needed.
 *
 * Functions that return a string allocate it with malloc().
 */
#ifndef MG_SST_TLS_H
#define MG_SST_TLS_H

#include <libpq-fe.h>

#include "core/base.h"

/*
 * libpq treats sslmode=require as verify-ca if ~/.postgresql/root.crt exists, for whatever purpose.
 * That would refuse a self-signed certificate.  Only the name of a missing file prevents it.
 */
#define MG_TLS_NO_ROOT		"/nonexistent"
#define MG_TLS_BOUND_OPTIONS "sslmode=require channel_binding=require sslrootcert=" MG_TLS_NO_ROOT

/* Returns a member's mgrepl.sst_conninfo, or "" if the role may not read it. */
#define MG_TLS_MEMBER_OPTIONS_SQL \
	"SELECT coalesce((SELECT setting FROM pg_catalog.pg_settings" \
	" WHERE name OPERATOR(pg_catalog.=) 'mgrepl.sst_conninfo'), '')"

/* The value of an option, which belongs to `options`.  "" if it is not set or `options` is NULL. */
extern const char *mg_option_value(const PQconninfoOption *options, const char *keyword);

/*
 * Combines two connection strings, in which `second` takes precedence.  Either can be a URI.  The
 * result is invalid if one of them is.
 */
extern char *mg_options_join(const char *first, const char *second);

/* Does this value of sslmode refuse a server without TLS? */
extern bool mg_tls_mode_is_strict(const char *sslmode);

/* Does this connection string refuse a server without TLS?  False if it is invalid. */
extern bool mg_tls_is_required(const char *conninfo);

/*
 * Returns the options of `wanted` that verify a server more strictly than `own` does, or "".
 * `defaults` supplies what `own` omits, and may be NULL.
 */
extern char *mg_tls_stricter(const char *own, const PQconninfoOption *defaults, const char *wanted);

/* The same for MG_TLS_BOUND_OPTIONS, with the defaults of this process's environment. */
extern char *mg_tls_binding(const char *own);

#endif							/* MG_SST_TLS_H */
