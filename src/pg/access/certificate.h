/*
 * pg/access/certificate.h - enables TLS on this server, with a self-signed certificate if it has
 * none.  Only a certificate that was copied from another node is ever replaced.
 */
#ifndef MGREPL_ACCESS_CERTIFICATE_H
#define MGREPL_ACCESS_CERTIFICATE_H

#include "postgres.h"

typedef enum MgCertificateOccasion
{
	/* The node acts by itself, and respects "ssl = off" in any file. */
	MG_CERTIFICATE_UPKEEP = 0,

	/* The operator creates a node.  That overrides "ssl = off" in postgresql.conf. */
	MG_CERTIFICATE_NEW_NODE
} MgCertificateOccasion;

/* Returns true if mgrepl has created the certificate in that file. */
extern bool mgrepl_certificate_is_generated(const char *path);

/* Returns why this server must not or cannot have TLS, or NULL. */
extern const char *mgrepl_certificate_obstacle(MgCertificateOccasion occasion);

/*
 * Call this only if there is no obstacle.  Returns true if the server needs a reload.  After an
 * error or a crash, the server still starts, and the call can be repeated.
 */
extern bool mgrepl_certificate_provide(MgCertificateOccasion occasion);

/*
 * For a server whose default files can only be its donor's or mgrepl's.  Replaces them if they
 * cannot be loaded, as when the donor has its key elsewhere or encrypted.
 */
extern void mgrepl_certificate_replace_unusable(void);

/*
 * From _PG_init.  Creates the certificate again if the cluster requires TLS and the server would
 * not start because both default files are missing, as after the restore of a backup.
 */
extern void mgrepl_certificate_replace_lost(void);

#endif							/* MGREPL_ACCESS_CERTIFICATE_H */
