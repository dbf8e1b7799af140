/*
 * pg/access/certificate.c - see certificate.h.
 *
 * The files have PostgreSQL's default names.  So postgresql.auto.conf normally needs only
 * "ssl = on", and does not override a certificate that is configured later.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <unistd.h>

#include "common/string.h"
#include "libpq/libpq.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "utils/builtins.h"

#include "host/os/program.h"
#include "pg/access/certificate.h"
#include "pg/access/secret_file.h"
#include "pg/config/files.h"
#include "pg/config/validate.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/run_as.h"
#include "sst/login.h"

#define CERT_FILE		"server.crt"
#define KEY_FILE		"server.key"
#define NEW_CERT_FILE	"pgsql_tmp.mgrepl_server.crt"
#define NEW_KEY_FILE	"pgsql_tmp.mgrepl_server.key"
#define OPENSSL_US		INT64CONST(60000000)

/* PEM permits text before the data.  The container's entrypoint also writes the first line. */
#define FILE_MARK		"Created by mgreplctl for this node.\n"
#define OWNER_PREFIX	FILE_MARK "Node: "

/* ---- files ---- */

static bool
is_readable(const char *path)
{
	return path[0] != '\0' && access(path, R_OK) == 0;
}

static bool
begins_with(const char *path, const char *prefix)
{
	const char *contents = is_readable(path) ? mgrepl_secret_file_read(path) : NULL;

	return contents != NULL && strncmp(contents, prefix, strlen(prefix)) == 0;
}

bool
mgrepl_certificate_is_generated(const char *path)
{
	return begins_with(path, FILE_MARK);
}

static char *
own_heading(void)
{
	return psprintf(OWNER_PREFIX "%s\n", mgrepl_node_name);
}

/* A base backup contains its server's certificate.  Releases before 2.0 did not name the node. */
static bool
is_copied(MgCertificateOccasion occasion)
{
	return begins_with(CERT_FILE, occasion == MG_CERTIFICATE_NEW_NODE ? FILE_MARK : OWNER_PREFIX) &&
		!begins_with(CERT_FILE, own_heading());
}

static void
require_replaceable(const char *name)
{
	struct stat st;

	if (lstat(name, &st) == 0 && !begins_with(name, FILE_MARK))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_FILE),
				 errmsg("cannot create a TLS certificate, because \"%s/%s\" exists", DataDir, name),
				 errhint("Provide both " CERT_FILE " and " KEY_FILE ", or remove that file.")));
}

static bool
may_continue(void *end_us)
{
	return !QueryCancelPending && !ProcDiePending && mgrepl_now_us() < *(const int64 *) end_us;
}

/* Channel binding needs a signature algorithm with a named hash, which excludes Ed25519. */
static void
run_openssl(void)
{
	static const char *const arguments[] = {
		"req", "-x509", "-sha256", "-nodes", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
		"-days", "36500", "-subj", "/CN=mgrepl", "-keyout", NEW_KEY_FILE, "-out", NEW_CERT_FILE
	};
	int64		end_us = mgrepl_now_us() + OPENSSL_US;
	mg_program *program = palloc(sizeof(mg_program));
	int			code;

	*program = (mg_program) {.path = "openssl",.goes_on = may_continue,.arg = &end_us};
	for (size_t i = 0; i < lengthof(arguments); i++)
		mg_program_add(program, "%s", arguments[i]);
	code = mg_program_run(program);
	CHECK_FOR_INTERRUPTS();
	if (code != 0)
		ereport(ERROR,
				(errcode(ERRCODE_EXTERNAL_ROUTINE_EXCEPTION),
				 errmsg("could not create a TLS certificate: %s", mg_program_last_line(program)),
				 errhint("Install the openssl program, or set ssl_cert_file and ssl_key_file.")));
}

static void
add_heading(const char *name)
{
	mgrepl_secret_file_write(name, psprintf("%s%s", own_heading(), mgrepl_secret_file_read(name)));
}

/*
 * The server does not start with a key that does not match the certificate.  So "ssl = on" is
 * withdrawn first, and the certificate is absent until both files are new.
 */
static void
generate(void)
{
	require_replaceable(KEY_FILE);
	require_replaceable(CERT_FILE);
	PG_TRY();
	{
		run_openssl();
		add_heading(NEW_KEY_FILE);
		add_heading(NEW_CERT_FILE);
		if (is_readable(CERT_FILE))
		{
			mgrepl_config_alter("ssl", NULL);
			(void) durable_unlink(CERT_FILE, ERROR);
		}
		(void) durable_rename(NEW_KEY_FILE, KEY_FILE, ERROR);
		(void) durable_rename(NEW_CERT_FILE, CERT_FILE, ERROR);
	}
	PG_FINALLY();
	{
		(void) unlink(NEW_KEY_FILE);
		(void) unlink(NEW_CERT_FILE);
	}
	PG_END_TRY();
	ereport(LOG, (errmsg("mgrepl: created the self-signed TLS certificate \"%s\"", CERT_FILE)));
}

/* ---- settings ---- */

static bool
has_ssl(const List *config, bool wanted)
{
	const char *value = mgrepl_config_value(config, "ssl");
	bool		is_on;

	return value != NULL && parse_bool(value, &is_on) && is_on == wanted;
}

/* postgresql.auto.conf cannot override the command line. */
static bool
names_missing_file(const char *setting)
{
	const char *path = mgrepl_config_value(mgrepl_config_command_line(), setting);

	return path != NULL && !is_readable(path);
}

/* Returns how many of the two default files the configuration names. */
static int
count_default_files(const List *config)
{
	return (strcmp(mgrepl_config_string(config, "ssl_cert_file"), CERT_FILE) == 0) +
		(strcmp(mgrepl_config_string(config, "ssl_key_file"), KEY_FILE) == 0);
}

/* Logs the reason of a failure, as secure_initialize() does. */
static bool
can_load_in_new_process(const char *cert, const char *key)
{
	const char *problem = mgrepl_config_tls_problem(cert, key);

	if (problem != NULL)
		ereport(LOG, (errmsg("mgrepl: the test of TLS has failed: %s", problem)));
	return problem == NULL;
}

/*
 * Loads the files and the other TLS settings, as a reload of the postmaster does.
 * With "ssl = on", an error in them would prevent the next start.
 */
static bool
can_load(const char *cert, const char *key)
{
	volatile bool is_usable = false;

	if (!MG_CHILD_CAN_LOAD_TLS)
		return can_load_in_new_process(cert, key);
	MG_RUN_WITH_SETTINGS(0);
	{
		MG_RUN_ASSIGN(ssl_cert_file, unconstify(char *, cert));
		MG_RUN_ASSIGN(ssl_key_file, unconstify(char *, key));
		is_usable = secure_initialize(false) == 0;
	}
	MG_END_RUN();
	return is_usable;
}

static void
require_usable(const char *cert, const char *key)
{
	if (!can_load(cert, key))
		ereport(ERROR,
				(errcode(ERRCODE_CONFIG_FILE_ERROR),
				 errmsg("could not enable TLS with certificate \"%s\"", cert),
				 errhint("The server log has the reason. Correct the files or the ssl_* "
						 "settings.")));
}

const char *
mgrepl_certificate_obstacle(MgCertificateOccasion occasion)
{
	const List *config = mgrepl_config_read_all();
	const ConfigVariable *ssl = mgrepl_config_find(config, "ssl");

	if (GetConfigOption("ssl_library", false, false)[0] == '\0')
		return "this PostgreSQL was built without TLS";
	if (has_ssl(config, false) &&
		(occasion == MG_CERTIFICATE_UPKEEP ||
		 pg_str_endswith(ssl->filename, PG_AUTOCONF_FILENAME) ||
		 mgrepl_config_find(mgrepl_config_command_line(), "ssl") != NULL))
		return "ssl is off";
	if (names_missing_file("ssl_cert_file") || names_missing_file("ssl_key_file"))
		return "the command line names a certificate or key that cannot be read";
	return NULL;
}

/*
 * "ssl = on" reaches every copy of the data, even one that lacks postgresql.conf.  So the default
 * files are created whenever it is added, although a configured certificate takes precedence.
 */
bool
mgrepl_certificate_provide(MgCertificateOccasion occasion)
{
	const List *config = mgrepl_config_read_all();
	const char *cert = mgrepl_config_string(config, "ssl_cert_file");
	const char *key = mgrepl_config_string(config, "ssl_key_file");

	/* An operator's file may be missing for a moment while it is renewed. */
	if (has_ssl(config, true) && !(count_default_files(config) == 2 && is_copied(occasion)))
		return false;
	if (is_copied(occasion) || !is_readable(CERT_FILE) || !is_readable(KEY_FILE))
		generate();
	if (is_readable(cert) && is_readable(key))
		require_usable(cert, key);
	else
	{
		require_usable(CERT_FILE, KEY_FILE);
		mgrepl_config_alter("ssl_cert_file", CERT_FILE);
		mgrepl_config_alter("ssl_key_file", KEY_FILE);
	}
	if (!has_ssl(mgrepl_config_read_all(), true))
		mgrepl_config_alter("ssl", "on");
	return true;
}

/*
 * One default file can be the partner of a file elsewhere.  Only the start of the server can test a
 * key that needs ssl_passphrase_command.
 */
void
mgrepl_certificate_replace_unusable(void)
{
	const List *config = mgrepl_config_read_all();

	if (count_default_files(config) == 1 ||
		mgrepl_config_string(config, "ssl_passphrase_command")[0] != '\0' ||
		can_load(CERT_FILE, KEY_FILE))
		return;
	(void) unlink(CERT_FILE);
	(void) unlink(KEY_FILE);
	generate();
}

static bool
is_lost(const char *setting, const char *name)
{
	struct stat st;

	return strcmp(GetConfigOption(setting, false, false), name) == 0 &&
		lstat(name, &st) != 0 && errno == ENOENT;
}

void
mgrepl_certificate_replace_lost(void)
{
	if (strcmp(GetConfigOption("ssl", false, false), "on") == 0 &&
		is_lost("ssl_cert_file", CERT_FILE) && is_lost("ssl_key_file", KEY_FILE) &&
		mg_transfer_requires_tls("."))
		generate();
}
