/*
 * pg/access/arrival.c - see arrival.h.
 */
#include "postgres.h"

#include <signal.h>
#include <unistd.h>

#include "access/xact.h"
#include "miscadmin.h"

#include "core/address.h"
#include "pg/access/arrival.h"
#include "pg/access/certificate.h"
#include "pg/access/records.h"
#include "pg/access/secret_file.h"
#include "pg/config/files.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/sst/donor_files.h"
#include "pg/sst/options.h"
#include "pg/sst/sst.h"
#include "pg/submit/wait.h"
#include "pg/util/guc.h"
#include "pg/util/names.h"
#include "pg/util/waits.h"
#include "sst/login.h"
#include "sst/tls.h"

#define PROVIDER_START_MS	30000
#define POLL_MS				50

static const char files_sql[] =
"SELECT name, pg_catalog.convert_from(content, 'SQL_ASCII') FROM mgrepl.transfer_files()"
" WHERE name OPERATOR(pg_catalog.=)"
" ANY ('{" MG_TRANSFER_PASSFILE "," MG_TRANSFER_RECORDS_FILE "}')";

/* Moves a string from malloc() to the current memory context. */
static char *
own(char *allocated)
{
	char	   *copy = pstrdup(allocated);

	free(allocated);
	return copy;
}

static bool
is_configured(const char *name)
{
	return mgrepl_config_definition(name)->source != PGC_S_DEFAULT;
}

/* ---- names ---- */

/* Processes keep their main database until a restart, which only a copy of the files brings. */
void
mgrepl_arrival_take_database(const mg_token *token)
{
	const char *name = token->database[0] != '\0' ? token->database : mgrepl_database;

	if (strcmp(name, mgrepl_database) != 0 &&
		(is_configured("mgrepl.database") || mgrepl_clustered() || mgrepl_sst_is_logical()))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the cluster replicates the database \"%s\", but mgrepl.database is \"%s\"",
						name, mgrepl_database),
				 errhint("Set mgrepl.database = '%s' and restart the server.", name)));
	mgrepl_names_change(mgrepl_cluster_database, name);
}

void
mgrepl_arrival_switch_database(void)
{
	if (strcmp(mgrepl_cluster_database, mgrepl_database) != 0)
		mgrepl_config_alter("mgrepl.database", mgrepl_cluster_database);
}

/*
 * The provider reads the names for each attempt to join, but a member keeps its own.  A node with a
 * cluster's data looks like a member until its provider has started.
 */
static bool
is_outside_cluster(void)
{
	int64		end_us = mgrepl_deadline(PROVIDER_START_MS);
	MgNodeState state;

	while ((state = mgrepl_node_state()) == MG_NODE_NON_PRIMARY && !mgrepl_deadline_passed(end_us))
		mgrepl_sleep(POLL_MS, MG_WAIT_PROVIDER);
	return state == MG_NODE_OPEN || state == MG_NODE_PRIMARY;
}

static bool
may_take(const char *name, const char *present, const char *invited)
{
	return strcmp(present, invited) == 0 || (!is_configured(name) && is_outside_cluster());
}

static void
take(const char *name, char *variable, const char *invited)
{
	if (strcmp(variable, invited) == 0)
		return;
	mgrepl_config_alter(name, invited);
	mgrepl_names_change(variable, invited);
	ereport(LOG, (errmsg("mgrepl: the invitation sets \"%s\" to \"%s\"", name, invited)));
}

void
mgrepl_arrival_take_names(const mg_admission *admission)
{
	if (!may_take("mgrepl.node_name", mgrepl_node_name, admission->name))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("this token is for a node named \"%s\", but this node is named \"%s\"",
						admission->name, mgrepl_node_name),
				 errhint("Set mgrepl.node_name to the name in the token, restart the server, and "
						 "try again.")));
	if (!may_take("mgrepl.cluster_name", mgrepl_cluster_name, admission->cluster_name))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the cluster is named \"%s\", but mgrepl.cluster_name is \"%s\"",
						admission->cluster_name, mgrepl_cluster_name),
				 errhint("Set mgrepl.cluster_name to the cluster's name, restart the server, and "
						 "try again.")));
	take("mgrepl.node_name", mgrepl_node_name, admission->name);
	take("mgrepl.cluster_name", mgrepl_cluster_name, admission->cluster_name);
}

void
mgrepl_arrival_record_members(const char *addresses)
{
	if (mgrepl_config_find(mgrepl_config_read_all(), "mgrepl.cluster_address") != NULL)
		return;
	mgrepl_config_alter("mgrepl.cluster_address", psprintf(MG_GCOMM_SCHEME "%s", addresses));
	(void) kill(PostmasterPid, SIGHUP);
}

/* ---- the connection ---- */

/* Connects again if the member verifies other members more strictly than `options` do. */
static PGconn *
connect_verified(const char *address, const char *options, MgArrival *arrival, mg_trouble *trouble)
{
	PGconn	   *conn = mgrepl_sst_connect_with(options, address, false, trouble);
	PGresult   *row = conn != NULL ? mg_donor_rows(conn, MG_TLS_MEMBER_OPTIONS_SQL, trouble) : NULL;
	PQconninfoOption *used;
	char	   *stricter;

	if (row == NULL)
	{
		PQfinish(conn);
		return NULL;
	}
	arrival->options = pstrdup(PQgetvalue(row, 0, 0));
	PQclear(row);
	used = PQconninfo(conn);
	stricter = own(mg_tls_stricter(options, used, arrival->options));
	PQconninfoFree(used);
	if (stricter[0] == '\0' || mg_transfer_has_sslmode(mgrepl_sst_given_options()))
		return conn;
	PQfinish(conn);
	conn = mgrepl_sst_connect_with(own(mg_options_join(options, stricter)), address, false,
								   trouble);
	if (conn == NULL)
		strlcpy(trouble->hint, "The TLS options in the member's mgrepl.sst_conninfo also apply to "
				"this node. If the root certificate has another path here, set sslrootcert in "
				"mgrepl.sst_conninfo.", sizeof(trouble->hint));
	return conn;
}

/* A token has no login if its cluster has no transfer role, or if it has been used. */
PGconn *
mgrepl_arrival_connect(const char *address, const mg_token *token, MgArrival *arrival,
					   mg_trouble *trouble)
{
	const char *given = mgrepl_sst_options();
	const char *bound = token->format != MG_TOKEN_FORMAT_TLS ? given :
		own(mg_options_join(given, own(mg_tls_binding(given))));
	bool		has_other_login = mg_transfer_has_other_login(mgrepl_sst_given_options());
	mg_trouble	second;
	mg_login	login;
	PGconn	   *conn;

	mg_token_login(token, &login);
	conn = connect_verified(address,
							own(mg_options_join(bound, psprintf("user=%s password=%s", login.role,
																login.password))),
							arrival, trouble);
	if (conn != NULL)
		return conn;
	CHECK_FOR_INTERRUPTS();
	if (has_other_login)
	{
		arrival->options = pstrdup("");
		return mgrepl_sst_connect_with(given, address, false, trouble);
	}
	conn = connect_verified(address, bound, arrival, &second);

	/* A server that refuses a role names it, in any language, but conceals whether it exists. */
	if (conn == NULL && strstr(trouble->error, login.role) != NULL)
		(void) mg_trouble_is(trouble, "Copy the token again, or create a new one. Check that the "
							 "member admits this machine's network. If the cluster has no role "
							 MG_TRANSFER_ROLE ", set mgrepl.sst_conninfo.",
							 "the token is mistyped, used, replaced or expired, or not valid from "
							 "this machine: %s", pstrdup(trouble->error));
	return conn;
}

/* ---- the files ---- */

bool
mgrepl_arrival_read_files(PGconn *conn, MgArrival *arrival, mg_trouble *trouble)
{
	PGresult   *rows = mg_donor_rows(conn, files_sql, trouble);

	if (rows == NULL)
		return mg_transfer_has_other_login(mgrepl_sst_given_options());
	for (int i = 0; i < PQntuples(rows); i++)
	{
		if (strcmp(PQgetvalue(rows, i, 0), MG_TRANSFER_PASSFILE) == 0)
			arrival->password_file = pstrdup(PQgetvalue(rows, i, 1));
		else
			arrival->records_file = pstrdup(PQgetvalue(rows, i, 1));
	}
	PQclear(rows);
	return true;
}

/* The records come first, so that the password is never used without their demand for TLS. */
static void
write_files(const MgArrival *arrival)
{
	if (arrival->records_file != NULL)
		mgrepl_secret_file_write(MG_TRANSFER_RECORDS_FILE, arrival->records_file);
	if (arrival->password_file != NULL)
		mgrepl_secret_file_write(MG_TRANSFER_PASSFILE, arrival->password_file);
}

void
mgrepl_arrival_complete(const char *sql_address)
{
	MgArrival	arrival = {0};
	mg_trouble	ignored;
	PGconn	   *conn;

	if (pg_atomic_read_u32(&mgrepl_shared->encrypted) == 0 ||
		access(MG_TRANSFER_RECORDS_FILE, F_OK) == 0)
		return;
	conn = mgrepl_sst_connect(sql_address, false, &ignored);
	if (conn != NULL)
		(void) mgrepl_arrival_read_files(conn, &arrival, &ignored);
	PQfinish(conn);
	write_files(&arrival);
}

static void
provide_certificate(void *arg)
{
	const char *obstacle = mgrepl_certificate_obstacle(MG_CERTIFICATE_NEW_NODE);

	if (obstacle != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("members require TLS of a donor, but %s", obstacle),
				 errhint("Give this node a certificate, and set ssl = on.")));

	/* The files that these settings name may arrive with the copy. */
	if (!mgrepl_donor_files_are_requested() ||
		!(is_configured("ssl_cert_file") || is_configured("ssl_key_file")))
		(void) mgrepl_certificate_provide(MG_CERTIFICATE_NEW_NODE);
}

static void
install_records(void *arg)
{
	(void) mgrepl_records_install();
}

static void
prepare_to_donate(void (*step) (void *))
{
	const ErrorData *error = mgrepl_try(step, NULL);

	if (error != NULL)
		ereport(WARNING,
				(errmsg("this node cannot be a donor: %s", error->message),
				 error->hint != NULL ? errhint("%s", error->hint) : 0));
}

void
mgrepl_arrival_install(const MgArrival *arrival)
{
	write_files(arrival);
	if (mg_transfer_requires_tls(".") || mg_tls_is_required(arrival->options))
		prepare_to_donate(provide_certificate);
	prepare_to_donate(install_records);
	(void) kill(PostmasterPid, SIGHUP);
}

static void
enable_tls(void *arg)
{
	if (mgrepl_certificate_obstacle(MG_CERTIFICATE_NEW_NODE) != NULL)
		return;
	mgrepl_certificate_replace_unusable();
	(void) mgrepl_certificate_provide(MG_CERTIFICATE_NEW_NODE);
}

/* Without an answer, TLS is the safer choice. */
static bool
has_tls(PGconn *donor)
{
	mg_trouble	ignored;
	PGresult   *row = mg_donor_rows(donor, "SHOW ssl", &ignored);
	bool		is_on = row == NULL || strcmp(PQgetvalue(row, 0, 0), "on") == 0;

	PQclear(row);
	return is_on;
}

void
mgrepl_arrival_match_tls(PGconn *donor)
{
	MemoryContext caller = CurrentMemoryContext;

	if (!mgrepl_donor_files_are_requested() || !has_tls(donor))
		return;
	StartTransactionCommand();
	prepare_to_donate(enable_tls);
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
}
