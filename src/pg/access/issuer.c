/*
 * pg/access/issuer.c - see issuer.h.
 *
 * A client trusts a self-signed certificate itself, and otherwise the authority at the end of the
 * chain.  Two authorities can have one name, so the text includes the identifier of the key.
 */
#include "postgres.h"

#ifdef USE_OPENSSL
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#endif

#include "libpq/libpq.h"
#include "postmaster/postmaster.h"
#include "utils/builtins.h"

#include "pg/access/certificate.h"
#include "pg/access/issuer.h"

/* Debian's packages create this certificate on each machine. */
#define DEBIAN_CERTIFICATE	"/etc/ssl/certs/ssl-cert-snakeoil.pem"

#define NAME_BYTES			160
#define ID_BYTES			8	/* of a fingerprint or key identifier that are shown */

#ifdef USE_OPENSSL

static bool
is_self_signed(X509 *certificate)
{
	return (X509_get_extension_flags(certificate) & EXFLAG_SS) != 0;
}

/* Returns the last certificate of the file that is not a root, or else the first one, or NULL. */
static X509 *
read_end_of_chain(void)
{
	BIO		   *file = BIO_new_file(ssl_cert_file, "r");
	X509	   *last = NULL;
	X509	   *next;

	while (file != NULL && (next = PEM_read_bio_X509(file, NULL, NULL, "")) != NULL)
	{
		bool		is_root = last != NULL && is_self_signed(next);

		X509_free(is_root ? next : last);
		last = is_root ? last : next;
	}
	BIO_free(file);
	ERR_clear_error();			/* the end of the file counts as an error */
	return last;
}

static const char *
describe_certificate(void)
{
	X509	   *certificate = read_end_of_chain();
	const ASN1_OCTET_STRING *key;
	unsigned char digest[EVP_MAX_MD_SIZE];
	char		name[NAME_BYTES] = "";
	char		id[2 * ID_BYTES + 1] = "";
	bool		is_own_root;

	if (certificate == NULL)
		return "an unreadable certificate";
	is_own_root = is_self_signed(certificate);
	key = X509_get0_authority_key_id(certificate);
	(void) X509_NAME_oneline(X509_get_issuer_name(certificate), name, sizeof(name));
	if (is_own_root && X509_digest(certificate, EVP_sha256(), digest, NULL) == 1)
		(void) hex_encode((const char *) digest, ID_BYTES, id);
	else if (key != NULL)
		(void) hex_encode((const char *) ASN1_STRING_get0_data(key),
						  Min(ASN1_STRING_length(key), ID_BYTES), id);
	X509_free(certificate);
	return psprintf("%s %s%s%s", is_own_root ? "self-signed" : "issued by", name,
					id[0] != '\0' ? " #" : "", id);
}

#endif							/* USE_OPENSSL */

const char *
mgrepl_issuer_describe(void)
{
#ifdef USE_OPENSSL
	if (EnableSSL)
		return describe_certificate();
#endif
	return "no TLS";
}

bool
mgrepl_issuer_is_chosen(void)
{
	return EnableSSL && strcmp(ssl_cert_file, DEBIAN_CERTIFICATE) != 0 &&
		!mgrepl_certificate_is_generated(ssl_cert_file);
}
