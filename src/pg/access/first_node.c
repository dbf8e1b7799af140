/*
 * pg/access/first_node.c - see first_node.h.
 *
 * The role is created by a visitor, because the cluster begins before the transaction of
 * mgrepl.bootstrap() ends.  The password reaches SQL only as a SCRAM verifier, so no log has it.
 */
#include "postgres.h"

#include <signal.h>
#include <unistd.h>

#include "access/xact.h"
#include "access/xlog.h"
#include "executor/spi.h"
#include "libpq/crypt.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "replication/walsender.h"
#include "storage/fd.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/snapmgr.h"

#include "core/address.h"
#include "pg/access/arrival.h"
#include "pg/access/certificate.h"
#include "pg/access/first_node.h"
#include "pg/access/records.h"
#include "pg/access/secret_file.h"
#include "pg/config/files.h"
#include "pg/node/error.h"
#include "pg/util/guc.h"
#include "pg/util/visit.h"
#include "sst/login.h"

#define NETWORKS_SETTING	"mgrepl.transfer_networks"
#define WAL_SENDERS_MIN		2	/* pg_basebackup streams the files and the WAL */

static char *networks;

/* ---- the setting ---- */

static bool
check_networks(char **newval, void **extra, GucSource source)
{
	if (mg_networks_are_valid(*newval))
		return true;
	GUC_check_errhint("%s", MG_NETWORKS_HINT);
	return false;
}

void
mgrepl_first_node_define(void)
{
	DefineCustomStringVariable(NETWORKS_SETTING,
							   "Networks from which a new cluster admits state transfers.",
							   "It is read when mgrepl.bootstrap() creates the transfer role.",
							   &networks, "samenet", PGC_SUSET, 0, check_networks, NULL, NULL);
}

/* ---- the role ---- */

static void
execute(const char *sql)
{
	if (SPI_execute(sql, false, 0) != SPI_OK_UTILITY)
		elog(ERROR, "could not create role \"%s\"", MG_TRANSFER_ROLE);
}

void
mgrepl_first_node_create_role(void)
{
	const char *verifier = mgrepl_visit_argument();

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	(void) SPI_connect();
	execute(psprintf("%s ROLE " MG_TRANSFER_ROLE " LOGIN REPLICATION PASSWORD %s",
					 OidIsValid(get_role_oid(MG_TRANSFER_ROLE, true)) ? "ALTER" : "CREATE",
					 quote_literal_cstr(verifier)));
	execute(psprintf("GRANT CONNECT ON DATABASE %s TO " MG_TRANSFER_ROLE,
					 quote_identifier(mgrepl_database)));
	execute("GRANT pg_read_all_settings TO " MG_TRANSFER_ROLE);
	(void) SPI_finish();
	PopActiveSnapshot();
	CommitTransactionCommand();
}

/* An existing password file may come from another cluster, so the password is always new. */
static void
create_login(void)
{
	Oid			database = mgrepl_replicated_database();
	uint8		secret[MG_KEY_BYTES];
	char		password[MG_KEY_TEXT_BYTES];
	const char *verifier;
	const ErrorData *error;

	if (!pg_strong_random(secret, sizeof(secret)))
		elog(ERROR, "could not generate a password");
	mg_key_format(secret, password);
	verifier = encrypt_password(PASSWORD_TYPE_SCRAM_SHA_256, MG_TRANSFER_ROLE, password);
	mgrepl_secret_file_write(MG_TRANSFER_PASSFILE, psprintf(MG_TRANSFER_ENTRY "%s\n", password));
	error = mgrepl_visit_end(mgrepl_visit_begin(database, "mgrepl_first_node_create_role", verifier,
												strlen(verifier) + 1), MG_VISIT_NO_TIMEOUT);
	if (error != NULL)
		mgrepl_visit_raise(database, error);
	AcceptInvalidationMessages();
}

/* ---- steps that need a restart ---- */

static const char *
own_address(void)
{
	return mgrepl_node_address[0] != '\0' ? mgrepl_node_address : mgrepl_listen_address;
}

static bool
has_default_address(void)
{
	return mgrepl_config_definition("mgrepl.listen_address")->source == PGC_S_DEFAULT;
}

static bool
listens_beyond_loopback(void)
{
	char	   *rest = pstrdup(ListenAddresses);

	for (const char *host; (host = strsep(&rest, ", \t\"")) != NULL;)
		if (host[0] != '\0' &&
			!mg_address_is_loopback(psprintf(strchr(host, ':') ? "[%s]:1" : "%s:1", host)))
			return true;
	return false;
}

static void
report_restarts(void)
{
	if (ListenAddresses[0] == '\0' ||
		(!mg_address_is_loopback(own_address()) && !listens_beyond_loopback()))
		ereport(WARNING,
				(errmsg("other nodes cannot reach this server to copy its data"),
				 errdetail("listen_addresses is \"%s\".", ListenAddresses),
				 errhint("Add this node's address to listen_addresses, and restart the server.")));
	if (has_default_address())
		ereport(NOTICE,
				(errmsg("only nodes on this machine can join, because mgrepl.listen_address "
						"is not set"),
				 errhint("For other machines, set it and listen_addresses to this node's address, "
						 "restart the server, and create new tokens.")));
	if (max_wal_senders < WAL_SENDERS_MIN)
		ereport(WARNING,
				(errmsg("other nodes cannot take a base backup of this server"),
				 errhint("Set max_wal_senders to at least %d and wal_level to at least "
						 "\"replica\", and restart the server.", WAL_SENDERS_MIN)));
	if (strcmp(GetConfigOption("data_checksums", false, false), "off") == 0)
		ereport(NOTICE,
				(errmsg("data checksums are off, so damaged pages can go unnoticed"),
				 errhint("Run mgreplctl checksums, which stops the server meanwhile.")));
}

/* ---- all steps ---- */

/* Returns whether transfers will require TLS. */
static bool
set_up_tls(bool has_login)
{
	const char *obstacle = mgrepl_certificate_obstacle(MG_CERTIFICATE_NEW_NODE);

	if (mg_transfer_permits_plaintext(mgrepl_sst_conninfo))
	{
		if (has_login)
			ereport(WARNING, (errmsg("mgrepl.sst_conninfo permits unencrypted state transfers")));
		return false;
	}
	if (obstacle != NULL)
	{
		ereport(WARNING, (errmsg("state transfers are not encrypted, because %s", obstacle)));
		return false;
	}
	(void) mgrepl_certificate_provide(MG_CERTIFICATE_NEW_NODE);
	return true;
}

void
mgrepl_first_node_set_up(void)
{
	bool		has_login = !mg_transfer_has_other_login(mgrepl_sst_conninfo) ||
		mgrepl_config_definition(NETWORKS_SETTING)->source != PGC_S_DEFAULT;
	bool		requires_tls = set_up_tls(has_login);

	if (!has_login && !requires_tls)
		return;
	mgrepl_records_create(has_login ? networks : "", requires_tls);
	if (has_login)
	{
		create_login();
		(void) mgrepl_records_install();
		if (!has_default_address())
			mgrepl_arrival_record_members(own_address());
		report_restarts();
	}
	(void) kill(PostmasterPid, SIGHUP);
}
