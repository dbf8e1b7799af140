/*
 * pg/admin/own_key.c - see own_key.h.
 *
 * A session does what the token asks for, since it has a client that can be told what is
 * wrong, and can be cancelled.  The provider reads the result from files: it opens the
 * network before it has a database, and without keys at first, in which case it ends, and
 * the next one has them.
 */
#include "postgres.h"

#include <poll.h>
#include <unistd.h>

#include "access/xact.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/latch.h"
#include "storage/procsignal.h"
#include "storage/spin.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"

#include "core/address.h"
#include "host/net/credentials.h"
#include "host/net/curve.h"
#include "host/os/program.h"
#include "pg/access/arrival.h"
#include "pg/access/first_node.h"
#include "pg/admin/admission.h"
#include "pg/admin/own_key.h"
#include "pg/node/error.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/sst/inherit.h"
#include "pg/submit/wait.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"
#include "sst/invitation.h"

PG_FUNCTION_INFO_V1(mgrepl_invitation_begin_keys);
PG_FUNCTION_INFO_V1(mgrepl_next_key);

#define TAKEN_MS	60000
#define KNOWN_MS	1500		/* each member looks at the cluster's list once a second */
#define LOOK_MS		20

static bool
is_missing(const char *path)
{
	return access(path, F_OK) != 0 && errno == ENOENT;
}

static bool
key_is_in_data_directory(void)
{
	return mgrepl_key_file[0] == '\0';
}

const char *
mgrepl_own_key_path(void)
{
	if (strcmp(mgrepl_key_file, MGREPL_NO_KEYS) == 0 || (mgrepl_key_file[0] == '\0' && access(MG_OWN_KEY_FILE, F_OK) != 0))
		return "";
	return key_is_in_data_directory() ? MG_OWN_KEY_FILE : mgrepl_key_file;
}

const char *
mgrepl_own_key_peers(void)
{
	if (mgrepl_peers_file[0] != '\0')
		return mgrepl_peers_file;
	return access(MG_OWN_PEERS_FILE, F_OK) == 0 ? MG_OWN_PEERS_FILE : "";
}

bool
mgrepl_own_key_read(const char *path, mg_key_pair *pair)
{
	mg_credentials file;
	char		reason[MG_REASON_BYTES_MAX];
	bool		good = mg_credentials_read_secret(&file, path, reason) == MG_OK && mg_box_key_pair(pair, file.secret);

	explicit_bzero(file.secret, sizeof(file.secret));
	return good;
}

/* False: errno says why not. */
static bool
make_key(const char *path)
{
	uint8_t		secret[MG_KEY_BYTES];
	bool		made = mg_credentials_make_secret(secret, path) == MG_OK;

	explicit_bzero(secret, sizeof(secret));
	if (made)
		ereport(LOG, (errmsg("mgrepl: generated node key \"%s\"", path)));
	return made;
}

bool
mgrepl_own_key_provide(void)
{
	mg_gtid		found;
	bool		clustered;

	if (!key_is_in_data_directory() || !is_missing(MG_OWN_KEY_FILE))
		return true;

	/* Data that has an admission list belongs to a cluster with keys, so its key was lost. */
	if (access(MGREPL_ADMISSION_FILE, F_OK) == 0)
		return make_key(MG_OWN_KEY_FILE);
	if (mg_address_is_loopback(mgrepl_listen_address))
		return true;
	StartTransactionCommand();
	clustered = mgrepl_position_read(&found);
	CommitTransactionCommand();
	return clustered || make_key(MG_OWN_KEY_FILE);
}

/* Another valid key in the file stays, because a rotation writes it first. */
bool
mgrepl_own_key_preserve(const uint8_t secret[MG_KEY_BYTES])
{
	mg_credentials file;
	char		reason[MG_REASON_BYTES_MAX];
	mg_status	status;

	if (!key_is_in_data_directory())
		return true;
	status = mg_credentials_read_secret(&file, MG_OWN_KEY_FILE, reason);
	explicit_bzero(file.secret, sizeof(file.secret));
	if (status != MG_E_FORMAT && !is_missing(MG_OWN_KEY_FILE))
		return true;
	(void) unlink(MG_OWN_KEY_FILE ".new");
	if (mg_credentials_write_secret(secret, MG_OWN_KEY_FILE ".new") != MG_OK ||
		durable_rename(MG_OWN_KEY_FILE ".new", MG_OWN_KEY_FILE, DEBUG1) != 0)
		return false;
	ereport(LOG, (errmsg("mgrepl: saved the node key in file \"%s\"", MG_OWN_KEY_FILE)));
	return true;
}

/* ---- coming in ---- */

/* The session's mg_wait: whoever waits cleans up before it ends. */
static bool
wait_unless_cancelled(int fd, short events, int ms)
{
	int			wanted = (events & POLLIN ? WL_SOCKET_READABLE : 0) | (events & POLLOUT ? WL_SOCKET_WRITEABLE : 0);

	(void) WaitLatchOrSocket(MyLatch, WL_LATCH_SET | WL_EXIT_ON_PM_DEATH | WL_TIMEOUT | wanted, fd, ms, MgWaitEvent(TRANSFER));
	ResetLatch(MyLatch);
	if (ProcSignalBarrierPending)
		ProcessProcSignalBarrier();
	return !QueryCancelPending && !ProcDiePending;
}

/* This node's public key, and all that it knows; false: no keys are in use. */
static bool
read_keys(mg_credentials *credentials, uint8_t key[MG_KEY_BYTES])
{
	const char *path = mgrepl_own_key_path();
	char		reason[MG_REASON_BYTES_MAX];

	if (path[0] == '\0')
		return false;
	if (mg_credentials_read(credentials, path, mgrepl_own_key_peers(), MGREPL_ADMISSION_FILE, reason) != MG_OK)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIG_FILE_ERROR),
				 errmsg("the node keys cannot be used: %s", reason)));
	if (!mg_curve_public_key(credentials->secret, key))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("the installed libzmq does not support CURVE")));
	explicit_bzero(credentials->secret, sizeof(credentials->secret));
	return true;
}

/* The public half of the key to come in with. */
static void
provide_key(uint8_t key[MG_KEY_BYTES])
{
	const char *path = key_is_in_data_directory() ? MG_OWN_KEY_FILE : mgrepl_key_file;
	mg_credentials credentials;

	if (strcmp(mgrepl_key_file, MGREPL_NO_KEYS) == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot join with a token when mgrepl.key_file is \"%s\"", MGREPL_NO_KEYS),
				 errhint("Remove that setting from the configuration and restart the server.")));
	if (is_missing(path))
	{
		if (!make_key(path))
			ereport(ERROR,
					(errcode_for_file_access(),
					 errmsg("could not write the node key to \"%s\": %m", path),
					 errhint("Allow the server's operating system user to write there, or create the key with mgreplctl keygen.")));
		pg_atomic_write_u32(&mgrepl_shared->encrypted, 0);	/* the provider may have one that is gone: it makes way */
	}
	if (!read_keys(&credentials, key))
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not read the node key from \"%s\": %m", path),
				 errhint("Check the permissions of the file and the state of the disk.")));
}

/* Machines are made as copies of one, whose server has run and has made itself a key. */
static bool
accept_anew(PGconn *conn, const mg_token *token, uint8_t key[MG_KEY_BYTES], mg_admission *admission, mg_trouble *trouble)
{
	if (mg_invitation_accept(conn, token, key, admission, trouble))
		return true;
	if (strcmp(trouble->state, MG_KEY_IS_TAKEN) != 0 || !key_is_in_data_directory() || unlink(MG_OWN_KEY_FILE) != 0)
		return false;
	provide_key(key);
	return mg_invitation_accept(conn, token, key, admission, trouble);
}

static void
refuse_admission(const mg_trouble *trouble, bool has_reached)
{
	CHECK_FOR_INTERRUPTS();
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("this node was not admitted: %s", trouble->error),
			 has_reached ? errdetail("Its secret key is in file \"%s\".", mgrepl_own_key_path()) : 0,
			 trouble->hint[0] != '\0' ? errhint("%s", trouble->hint) : 0));
}

/* Connects to the first member in the token that admits this node's login. */
static PGconn *
connect_to_member(const mg_token *token, MgArrival *arrival)
{
	char	   *rest = pstrdup(token->addresses);
	PGconn	   *conn = NULL;
	mg_trouble	trouble;

	for (const char *address; conn == NULL && (address = strsep(&rest, ",")) != NULL;)
	{
		CHECK_FOR_INTERRUPTS();
		conn = mgrepl_arrival_connect(address, token, arrival, &trouble);
	}
	if (conn == NULL)
		refuse_admission(&trouble, false);
	return conn;
}

/*
 * Redeems the token, and takes the member's names, settings and login.  After an error, the token
 * stays valid for this node's key.
 */
static void
settle_in(PGconn *conn, const mg_token *token, uint8_t key[MG_KEY_BYTES], MgArrival *arrival,
		  mg_admission *admission)
{
	mg_trouble	trouble;

	if (!accept_anew(conn, token, key, admission, &trouble) ||
		!mgrepl_arrival_read_files(conn, arrival, &trouble))
		refuse_admission(&trouble, true);
	if (admission->arbitrator)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("this token is for an arbitrator, which has no data"),
				 errhint("Run mgreplctl keygen --token on the arbitrator's host to create its keys.")));
	mgrepl_arrival_take_names(admission);
	if (!mgrepl_inherit_settings(conn, &trouble))
		refuse_admission(&trouble, true);
	mgrepl_arrival_install(arrival);
}

static void
redeem(mg_token *token, mg_admission *admission)
{
	uint8_t		key[MG_KEY_BYTES];
	MgArrival	arrival = {0};
	PGconn	   *conn;

	provide_key(key);
	mg_wait = wait_unless_cancelled;
	conn = connect_to_member(token, &arrival);
	PG_TRY();
	{
		settle_in(conn, token, key, &arrival, admission);
	}
	PG_FINALLY();
	{
		PQfinish(conn);
		explicit_bzero(token, sizeof(*token));
	}
	PG_END_TRY();
}

static void
write_peers(const char *path, const char *lines)
{
	char		new[MAXPGPATH];
	FILE	   *file;
	bool		good;

	snprintf(new, sizeof(new), "%s.new", path);
	file = AllocateFile(new, "w");
	good = file != NULL && fputs(lines, file) >= 0;
	if ((file != NULL && FreeFile(file) != 0) || !good)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not write the keys of the other nodes to \"%s\": %m", new)));
	(void) durable_rename(new, path, ERROR);
}

/*
 * The list of the invitation, for the place of the cluster's list.  mgrepl.peers_file stays as
 * it is, and may name nodes that were expelled since.  So a name that the invitation lacks
 * does not count until the node has caught up, and has read the cluster's list.
 */
static char *
over_peers_file(const char *peers)
{
	mg_credentials by_hand = {.n = 0};
	char		reason[MG_REASON_BYTES_MAX];
	char	   *lines = pstrdup(peers);

	if (mg_credentials_read_lists(&by_hand, mgrepl_peers_file, NULL, reason) != MG_OK)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIG_FILE_ERROR),
				 errmsg("the node keys cannot be used: %s", reason),
				 errhint("Correct mgrepl.peers_file and try again.")));

	/* A later line of the same name counts more. */
	for (int i = 0; i < by_hand.n; i++)
		lines = psprintf("expelled %s\n%s", by_hand.known[i].name, lines);
	return lines;
}

static bool
provider_has_keys(void)
{
	int			procno;

	SpinLockAcquire(&mgrepl_shared->monitor.mutex);
	procno = mgrepl_shared->provider_procno;
	SpinLockRelease(&mgrepl_shared->monitor.mutex);
	return procno >= 0 && pg_atomic_read_u32(&mgrepl_shared->admission_changed) == 0 && pg_atomic_read_u32(&mgrepl_shared->encrypted) != 0;
}

/* It takes the keys, or makes way for the next process, which does.  Who calls before the members know this node is refused at first. */
static void
wait_for_provider(void)
{
	TimestampTz begun = GetCurrentTimestamp();

	while (!provider_has_keys() || !TimestampDifferenceExceeds(begun, GetCurrentTimestamp(), KNOWN_MS))
	{
		if (TimestampDifferenceExceeds(begun, GetCurrentTimestamp(), TAKEN_MS))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("the provider did not load its new keys within %d s", TAKEN_MS / 1000),
					 errhint("Check the server log, then try again.")));
		mgrepl_sleep(LOOK_MS, MG_WAIT_PROVIDER);
	}
}

void
mgrepl_own_key_require_others(void)
{
	mg_credentials credentials;
	uint8_t		key[MG_KEY_BYTES];
	char		text[MG_KEY_TEXT_BYTES];

	if (!read_keys(&credentials, key))
		return;
	mg_key_format(key, text);
	if (credentials.n > (mg_credentials_find(&credentials, text) != NULL))
		return;
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("this node has a key but does not know the key of any other node"),
			 errhint("Run SELECT mgrepl.invite('%s') on a member, and pass the token to mgrepl.join() on this node. If the cluster does not use keys, set mgrepl.key_file = 'none' and restart this server.", mgrepl_node_name)));
}

bool
mgrepl_own_key_is_token(const char *text)
{
	return mg_token_is_meant(text);
}

char *
mgrepl_own_key_come_in(char *text, void (*leave) (void))
{
	mg_token	token;
	mg_admission *admission;

	if (!mg_token_parse(text, &token))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid invitation token"),
				 errdetail("The token is incomplete, was altered, or was created by a later version of mgrepl."),
				 errhint("SELECT mgrepl.invite('%s') gives one, on any member.", mgrepl_node_name)));
	if (leave == NULL && mgrepl_node_takes_work())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node is already in a cluster"),
				 errhint("Call mgrepl.leave() first.")));
	mgrepl_arrival_take_database(&token);
	admission = palloc(sizeof(*admission));
	redeem(&token, admission);
	if (leave != NULL)
		leave();

	/* The first stays when the data are replaced.  The second goes before it, and may have been of a cluster that is no more. */
	write_peers(MG_OWN_PEERS_FILE, admission->peers);
	write_peers(MGREPL_ADMISSION_FILE, over_peers_file(admission->peers));
	pg_atomic_write_u32(&mgrepl_shared->admission_changed, 1);
	wait_for_provider();
	return admission->addresses;
}

/* ---- the first invitation of a cluster without keys ---- */

/* The key comes last, so that the next invitation repeats all steps after a failure. */
Datum
mgrepl_invitation_begin_keys(PG_FUNCTION_ARGS)
{
	int64		end_us = mgrepl_deadline(TAKEN_MS);
	uint8_t		key[MG_KEY_BYTES];

	mgrepl_require_loaded();
	mgrepl_first_node_set_up();
	provide_key(key);
	pg_atomic_write_u32(&mgrepl_shared->admission_changed, 1);
	wait_for_provider();
	while (!mgrepl_node_takes_work() && !mgrepl_deadline_passed(end_us))
		mgrepl_sleep(LOOK_MS, MG_WAIT_PROVIDER);
	ereport(NOTICE, (errmsg("the cluster now has node keys, so nodes can join only with a token")));
	PG_RETURN_VOID();
}

/* ---- replacing the key (sql/rotate.sql) ---- */

static char *
public_key_of(const char *path)
{
	char	   *hex = palloc0(MG_KEY_TEXT_BYTES);
	mg_key_pair pair;

	if (mgrepl_own_key_read(path, &pair))
		mg_key_format(pair.key, hex);
	explicit_bzero(&pair, sizeof(pair));
	return hex;
}

Datum
mgrepl_next_key(PG_FUNCTION_ARGS)
{
	const char *announced = text_to_cstring(PG_GETARG_TEXT_PP(0));
	const char *next;
	bool		prepared;

	mgrepl_require_loaded();
	next = psprintf("%s.next", mgrepl_own_key_path());
	prepared = announced[0] != '\0' && strcmp(public_key_of(next), announced) == 0;
	if (!PG_GETARG_BOOL(1))
	{
		if (!prepared && ((unlink(next) != 0 && errno != ENOENT) || !make_key(next)))
			ereport(ERROR, (errcode_for_file_access(), errmsg("could not write the node key to \"%s\": %m", next)));
		PG_RETURN_TEXT_P(cstring_to_text(public_key_of(next)));
	}
	if (prepared)
		(void) durable_rename(next, mgrepl_own_key_path(), ERROR);
	pg_atomic_write_u32(&mgrepl_shared->admission_changed, 1);
	wait_for_provider();
	PG_RETURN_TEXT_P(cstring_to_text(public_key_of(mgrepl_own_key_path())));
}
