/*
 * pg/start/forecast.c - see forecast.h.
 *
 * The checks call the functions that the start calls.  The log and the port are exceptions: the
 * running provider holds them, so they are tested without being opened.
 */
#include "postgres.h"

#include <unistd.h>

#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "storage/fd.h"
#include "utils/lsyscache.h"

#include "core/address.h"
#include "core/saved_state.h"
#include "host/net/curve.h"
#include "host/os/statefile.h"
#include "pg/admin/admission.h"
#include "pg/admin/own_key.h"
#include "pg/condition/store.h"
#include "pg/config/files.h"
#include "pg/config/hba.h"
#include "pg/config/preload.h"
#include "pg/config/resources.h"
#include "pg/config/validate.h"
#include "pg/node/position.h"
#include "pg/node/self_test.h"
#include "pg/sst/own_fit.h"
#include "pg/start/forecast.h"
#include "pg/util/guc.h"
#include "pg/util/run_as.h"

typedef struct Forecast
{
	List	   *config;			/* of the next start */
	bool		has_peers;		/* the node is a member beside others */
	mg_uuid		cluster;
	List	   *findings;
} Forecast;

/* A condition that the node already has is no reason against a restart, which may cure it. */
static void
expect(Forecast *f, MgCondition condition, const char *detail, const char *remedy)
{
	MgFinding  *finding;

	if (condition != MG_COND_RESTART_UNSAFE && mgrepl_condition_find(condition, InvalidOid, NULL))
		return;
	finding = palloc(sizeof(MgFinding));
	mgrepl_finding_make(finding, condition, (MgEvidence) {.detail = detail,.remedy = remedy});
	f->findings = lappend(f->findings, finding);
}

static char *
next_value(const Forecast *f, const char *setting)
{
	return pstrdup(mgrepl_config_string(f->config, setting));
}

/* ---- the server ---- */

static bool
loads_library(const Forecast *f)
{
	return mgrepl_preload_find(next_value(f, "shared_preload_libraries")) != NULL;
}

/* Returns true if the server has left its cluster, or has none, and drops the library. */
static bool
is_removal(const Forecast *f)
{
	return !loads_library(f) && mgrepl_node_state() == MG_NODE_OPEN &&
		!mgrepl_preload_is_guarded();
}

/* Returns true if the server would start. */
static bool
check_server(Forecast *f)
{
	List	   *auto_conf = mgrepl_config_read(PG_AUTOCONF_FILENAME, ERROR);
	const char *problem = mgrepl_config_start_problem(auto_conf, NULL);

	if (problem == NULL)
		problem = mgrepl_hba_start_problem();
	if (problem != NULL)
		expect(f, MG_COND_RESTART_UNSAFE, psprintf("the server would not start: %s", problem),
			   "Correct the configuration, or install what it needs.");
	else if (!loads_library(f) && !is_removal(f))
		expect(f, MG_COND_RESTART_UNSAFE,
			   "the server would start without mgrepl in shared_preload_libraries",
			   "Add mgrepl to that list.");
	return problem == NULL;
}

static void
check_patches(Forecast *f)
{
	mg_trouble	trouble;

	if (!mgrepl_condition_find(MG_COND_SELF_TEST, InvalidOid, NULL) &&
		!mgrepl_self_test_passes(false, &trouble))
		expect(f, MG_COND_SELF_TEST, trouble.error, trouble.hint);
}

/* ---- the provider ---- */

static void
check_names(Forecast *f)
{
	const char *database = next_value(f, "mgrepl.database");
	const char *cluster = next_value(f, "mgrepl.cluster_name");
	Oid			noted = mgrepl_position_database();

	if (OidIsValid(noted) && get_database_oid(database, true) != noted)
		expect(f, MG_COND_MAIN_DATABASE,
			   psprintf("mgrepl.database would be \"%s\", which is not the cluster's main database",
						database), "Restore mgrepl.database.");
	if (f->has_peers && strcmp(cluster, mgrepl_cluster_name) != 0)
		expect(f, MG_COND_SETTING_CHANGED,
			   psprintf("mgrepl.cluster_name would be \"%s\", but the members have \"%s\"",
						cluster, mgrepl_cluster_name),
			   "Restore mgrepl.cluster_name. To rename the cluster, stop all nodes first.");
}

/* A list without this node's name says nothing, because the members can have another list. */
static void
check_key_is_listed(Forecast *f, const mg_credentials *credentials)
{
	const char *name = next_value(f, "mgrepl.node_name");
	const mg_known_peer *own = NULL;
	uint8		key[MG_KEY_BYTES];
	char		text[MG_KEY_TEXT_BYTES];
	bool		has_name = false;

	if (mg_curve_public_key(credentials->secret, key))
	{
		mg_key_format(key, text);
		own = mg_credentials_find(credentials, text);
	}
	for (int i = 0; i < credentials->n; i++)
		has_name |= strcmp(credentials->known[i].name, mgrepl_node_name) == 0;
	if (has_name && (own == NULL || strcmp(own->name, name) != 0))
		expect(f, MG_COND_KEY_UNLISTED,
			   psprintf("the key in \"%s\" is not listed under the name \"%s\"",
						mgrepl_own_key_path(), name),
			   "Restore the key file and mgrepl.node_name.");
}

static void
check_key_files(Forecast *f)
{
	bool		has_key = pg_atomic_read_u32(&mgrepl_shared->encrypted) != 0;
	char		reason[MG_REASON_BYTES_MAX];
	mg_credentials credentials;
	mg_status	status = mg_credentials_read(&credentials, mgrepl_own_key_path(),
											 mgrepl_own_key_peers(), MGREPL_ADMISSION_FILE, reason);

	if (f->has_peers && has_key && mgrepl_own_key_path()[0] == '\0')
		expect(f, MG_COND_KEYS_UNREADABLE, "the node would start without its key",
			   "Restore mgrepl.key_file, or the file " MG_OWN_KEY_FILE ".");
	else if (status != MG_OK && status != MG_E_NOT_FOUND)
		expect(f, MG_COND_KEYS_UNREADABLE, psprintf("could not load the node keys: %s", reason),
			   NULL);
	else if (f->has_peers && status == MG_OK && !has_key)
		expect(f, MG_COND_SETTING_CHANGED, "the node would use a key, but the members use none",
			   "Restore mgrepl.key_file. To introduce keys, stop all nodes first.");
	else if (f->has_peers && status == MG_OK)
		check_key_is_listed(f, &credentials);
	explicit_bzero(credentials.secret, sizeof(credentials.secret));
}

static void
check_keys(Forecast *f)
{
	MG_RUN_WITH_SETTINGS(0);
	{
		MG_RUN_ASSIGN(mgrepl_key_file, next_value(f, "mgrepl.key_file"));
		MG_RUN_ASSIGN(mgrepl_peers_file, next_value(f, "mgrepl.peers_file"));
		check_key_files(f);
	}
	MG_END_RUN();
}

/* Without its saved state, a member would lose its identity and its vote. */
static const char *
log_problem(const Forecast *f, const char *directory)
{
	const char *path = psprintf("%s/node.state", directory);
	char	   *state = palloc(MG_STATEFILE_BYTES_MAX);
	size_t		len;
	mg_uuid		cluster;
	mg_status	status;

	if (!mgrepl_config_can_use_directory(directory))
		return psprintf("could not use directory \"%s\" for the writeset log: %m", directory);
	if (!f->has_peers)
		return NULL;
	status = mg_statefile_read(path, state, MG_STATEFILE_BYTES_MAX, &len);
	if (status != MG_OK)
		return psprintf("could not read file \"%s\": %s", path, mg_status_name(status));
	if (mg_state_cluster(state, len, &cluster) && !mg_uuid_is_zero(&cluster) &&
		!mg_uuid_equal(&cluster, &f->cluster))
		return psprintf("the writeset log in \"%s\" belongs to another cluster", directory);
	return NULL;
}

static void
check_log(Forecast *f)
{
	const char *problem = log_problem(f, next_value(f, "mgrepl.gcache_dir"));

	if (problem != NULL)
		expect(f, MG_COND_LOG_UNUSABLE, problem, NULL);
}

/* The provider holds its present port, so any free port stands in for that one. */
static void
check_address(Forecast *f)
{
	const char *present = strrchr(mgrepl_listen_address, ':');
	char		address[MG_ADDRESS_BYTES_MAX];
	const char *host;
	const char *port;

	if (mg_address_read(next_value(f, "mgrepl.listen_address"), MG_ADDRESS_LISTEN, MG_DEFAULT_PORT,
						address) != NULL || !mg_address_split(pstrdup(address), &host, &port))
		return;					/* check_server() reports an invalid value */
	if (present != NULL && strcmp(present + 1, port) == 0)
		port = "0";
	if (!mgrepl_config_can_bind(host, (int) strtol(port, NULL, 10)))
		expect(f, MG_COND_CANNOT_LISTEN,
			   psprintf("the node could not listen on %s (mgrepl.listen_address)", address), NULL);
}

List *
mgrepl_start_forecast(void)
{
	Forecast	f = {.config = mgrepl_config_read_all()};
	bool		starts = check_server(&f);

	if (is_removal(&f))
		return f.findings;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	f.has_peers = mgrepl_node_takes_work() && mgrepl_shared->n_members > 1;
	f.cluster = mgrepl_shared->uuid;
	LWLockRelease(mgrepl_shared->status_lock);

	check_names(&f);
	check_keys(&f);
	check_log(&f);
	check_address(&f);
	check_patches(&f);
	return list_concat(f.findings, mgrepl_fit_forecast(starts));
}
