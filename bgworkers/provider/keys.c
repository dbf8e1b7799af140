/*
 * bgworkers/provider/keys.c - the keys that the provider knows: those of its own lists,
 * and later ones that a member has told it.
 *
 * The cluster's list (pg/admin/admission.h) comes through the order, and so from the leader.  A
 * node that was away may not know the leader's key.  It asks the nodes that it reaches,
 * and the members among them answer with their file of that list.
 *
 * A member's key allows everything, so its word about other keys allows no more.  But the
 * member may have been expelled meanwhile.  So its word only adds keys, is written nowhere,
 * and counts only while the node's own lists have the member's key.
 */
#include "postgres.h"

#include <sys/stat.h>

#include "utils/memutils.h"

#include "bgworkers/provider/provider_int.h"
#include "core/address.h"
#include "host/net/curve.h"
#include "pg/admin/admission.h"
#include "pg/admin/own_key.h"
#include "pg/admin/password.h"
#include "pg/node/shmem.h"
#include "pg/util/guc.h"
#include "sst/invitation.h"

#define PRESERVE_US	1000000		/* between two checks of the key file */
#define SAY_US	500000			/* from one question to the next, and from one answer to the next */

static mg_credentials listed;	/* the keys of its own lists, without the secret */
static uint8 own_secret[MG_KEY_BYTES];	/* to write a lost key file again */
static char *told = NULL;		/* the list of a member, NULL: none has answered */
static mg_known_peer teller;
static bool told_is_new = false;
static bool answer_due = false;

static void offer_password(uint32_t peers);

/* ---- its own lists ---- */

/* Nobody hears a node that was expelled, or has taken another name, and all that it hears is silence: its own list says why. */
static void
look_for_own_key(const mg_credentials *credentials)
{
	const mg_known_peer *own = mg_credentials_find(credentials, mgrepl_me.own_key);

	mgrepl_me.key_unlisted = credentials->n > 0 && (own == NULL || strcmp(own->name, mgrepl_node_name) != 0);
	mgrepl_me.key_replaced = false;
	for (int i = 0; i < credentials->n && own == NULL; i++)
		mgrepl_me.key_replaced |= strcmp(credentials->known[i].name, mgrepl_node_name) == 0;
}

static void
note_listed(const mg_credentials *credentials)
{
	listed.n = credentials->n;
	memcpy(listed.known, credentials->known, sizeof(listed.known));
}

bool
mgrepl_provider_has_key(const char *name)
{
	for (int i = 0; i < listed.n; i++)
		if (strcmp(listed.known[i].name, name) == 0)
			return true;
	return false;
}

/*
 * Kubernetes (fsGroup) gives the group access to all files each time it mounts a volume.  Neither a
 * key nor a password file is then accepted; that is reported when the file is used.
 */
static void
revoke_group_access(const char *path)
{
	struct stat st;

	if (stat(path, &st) == 0 && (st.st_mode & S_IRWXG) != 0 && (st.st_mode & S_IRWXO) == 0)
		(void) chmod(path, S_IRUSR | S_IWUSR);
}

/* The operator may remove a damaged key between two attempts, so each one can generate a key. */
static mg_status
load_keys(mg_credentials *credentials, char reason[MG_REASON_BYTES_MAX])
{
	while (!mgrepl_own_key_provide())
		mgrepl_provider_wait_for_remedy(MG_COND_KEYS_UNREADABLE, "could not generate a node key: ", strerror(errno),
										"The node does not accept connections without a key. Free space on the disk that holds the data directory, or set mgrepl.key_file.");
	revoke_group_access(MG_OWN_KEY_FILE);
	revoke_group_access(MG_TRANSFER_PASSFILE);
	return mg_credentials_read(credentials, mgrepl_own_key_path(), mgrepl_own_key_peers(), MGREPL_ADMISSION_FILE, reason);
}

/* Whom this node knows; false: no keys are in use. */
bool
mgrepl_provider_read_keys(mg_credentials *credentials)
{
	char		reason[MG_REASON_BYTES_MAX];
	uint8_t		key[MG_KEY_BYTES];
	mg_status	status;

	while (strcmp(mgrepl_key_file, MGREPL_NO_KEYS) == 0 && mgrepl_own_key_peers()[0] != '\0')
		mgrepl_provider_wait_for_remedy(MG_COND_KEYS_UNREADABLE, "mgrepl.key_file is \"" MGREPL_NO_KEYS "\", ", "and mgrepl.peers_file requires the nodes to have keys",
										"Set mgrepl.key_file to this node's secret key, or remove it to use the generated one, and restart the server. To run without keys, remove the mgrepl.peers_file setting and the file " MG_OWN_PEERS_FILE ".");
	while ((status = load_keys(credentials, reason)) != MG_OK && status != MG_E_NOT_FOUND)
		mgrepl_provider_wait_for_remedy(MG_COND_KEYS_UNREADABLE, "could not load the node keys: ", reason,
										"mgrepl.key_file must contain this node's secret key, and mgrepl.peers_file the public keys of all nodes. Restore a missing file, or remove its setting and restart the server. Remove a damaged key. A new key needs mgreplctl readmit.");
	pg_atomic_write_u32(&mgrepl_shared->encrypted, status == MG_OK);
	if (status == MG_E_NOT_FOUND && mgrepl_key_file[0] == '\0' && !mg_address_is_loopback(mgrepl_listen_address))
		ereport(LOG,
				(errmsg("mgrepl: no keys are in use, so anyone who can connect to %s can read and change all data of the cluster", mgrepl_listen_address),
				 errhint("Generate keys with mgreplctl keygen and set mgrepl.key_file and mgrepl.peers_file. If only members can connect to that address, set mgrepl.key_file = 'none'.")));
	if (status == MG_OK && credentials->n == 0)
		ereport(LOG,
				(errmsg("mgrepl: this node has a key but knows no other node's key, so no node can connect"),
				 errhint("SELECT mgrepl.invite(name) lets another node into the cluster of this one. If this node is to come into one, say that there.")));
	if (status == MG_OK && mg_curve_public_key(credentials->secret, key))
	{
		mg_key_format(key, mgrepl_me.own_key);
		memcpy(own_secret, credentials->secret, sizeof(own_secret));
		look_for_own_key(credentials);
		note_listed(credentials);
		mgrepl_me.replica.on_linked = offer_password;
	}
	return status == MG_OK;
}

/* What a member has told counts as long as the key of that member does. */
static void
add_told(mg_credentials *to)
{
	const mg_known_peer *member = told != NULL ? mg_credentials_find(to, teller.key) : NULL;
	int			own = to->n;

	if (member == NULL)
		return;
	mgrepl_admission_add_later(to, told);
	for (int i = own; i < to->n; i++)
		to->known[i].until_us = member->until_us;
}

void
mgrepl_provider_reload_keys(void)
{
	mg_credentials credentials;
	char		reason[MG_REASON_BYTES_MAX];

	if (mgrepl_me.own_key[0] == '\0' && mgrepl_own_key_path()[0] == '\0')
		return;
	if (pg_atomic_read_u32(&mgrepl_shared->encrypted) == 0)
	{
		mgrepl_provider_shutdown_asked = true;	/* it was invited, and got a key: the next process opens the network with that */
		return;
	}
	if (mg_credentials_read_lists(&credentials, mgrepl_own_key_peers(), MGREPL_ADMISSION_FILE, reason) == MG_OK)
	{
		look_for_own_key(&credentials);
		note_listed(&credentials);
		add_told(&credentials);
		mg_transport_know(mgrepl_me.transport, &credentials);
	}
	else
		ereport(LOG,
				(errmsg("mgrepl: could not reload the node keys, keeping the previous ones: %s", reason),
				 errhint("Correct the file and reload the configuration.")));
}

/* Change to the key in the key file if it is a new one that the cluster has admitted. */
static void
follow_own_key(void)
{
	char		reason[MG_REASON_BYTES_MAX];
	char		key[MG_KEY_TEXT_BYTES];
	mg_key_pair own;

	if (mgrepl_provider_shutdown_asked || !mgrepl_own_key_read(mgrepl_own_key_path(), &own))
		return;
	mg_key_format(own.key, key);
	if (strcmp(key, mgrepl_me.own_key) != 0 && mg_credentials_find(&listed, key) != NULL)
	{
		if (mg_transport_rekey(mgrepl_me.transport, own.secret, reason) != MG_OK)
			ereport(FATAL, (errmsg("mgrepl: could not change to the new node key: %s", reason)));
		strcpy(mgrepl_me.own_key, key);
		memcpy(own_secret, own.secret, sizeof(own_secret));
		look_for_own_key(&listed);
		ereport(LOG, (errmsg("mgrepl: this node now uses its new key")));
	}
	explicit_bzero(&own, sizeof(own));
}

/* A node outside the cluster may have been expelled.  Its operator then removes the key on purpose. */
void
mgrepl_provider_preserve_key(void)
{
	bool		has_failed;

	if (mgrepl_me.own_key[0] == '\0' || !mg_state_is_synced(mg_node_get_state(mgrepl_me.node)))
		return;
	has_failed = !mgrepl_own_key_preserve(own_secret);
	mgrepl_condition_set(MG_COND_KEY_UNSAVED, has_failed, (MgEvidence) {.detail = has_failed ? strerror(errno) : NULL});
}

/* ---- the lists of others ---- */

/*
 * Is this node on its way to a cluster?  Otherwise it may be a restored backup that awaits a
 * bootstrap or has just had one, and the later transfer password of the former members does not
 * match its data.
 */
static bool
seeks_members(void)
{
	mg_node_state state = mg_node_get_state(mgrepl_me.node);

	return state != MG_STATE_JOINED && (mgrepl_me.seeds[0] != '\0' || state != MG_STATE_OPEN);
}

/* The transport's keys stay as they are until the round is over: `from` points into them. */
void
mgrepl_provider_on_keys(void *arg, const mg_known_peer *from, const char *list, size_t len)
{
	if (len == 0)
		answer_due = true;
	else if (len <= MGREPL_ADMISSION_BYTES_MAX && !mg_state_is_synced(mg_node_get_state(mgrepl_me.node)) &&
			 mg_credentials_find(&listed, from->key) != NULL)	/* the word of one that is known by hearsay would not count */
	{
		if (told == NULL)
			told = MemoryContextAllocZero(TopMemoryContext, MGREPL_ADMISSION_BYTES_MAX + 1);
		memcpy(told, list, len);
		told[len] = '\0';
		teller = *from;
		told_is_new = true;
		if (seeks_members())
			(void) mgrepl_password_install(told);
	}
}

/* An answer goes to all links, since a frame does not tell which one leads back.  The list reveals no secret. */
static void
say(uint32_t peers, const char *list)
{
	char	   *frame = psprintf(MG_KEYS_WORD "%s", list);

	(void) mg_transport_send_many(mgrepl_me.transport, peers, frame, strlen(frame));
	pfree(frame);
}

/* Sent before any other frame, so a returning node has the password before it begins a state transfer. */
static void
offer_password(uint32_t peers)
{
	char	   *list = mgrepl_admission_read();

	if (mgrepl_node_takes_work() && strstr(list, "\n" MGREPL_PASSWORD_LINE) != NULL)
		say(peers, list);
	pfree(list);
}

void
mgrepl_provider_tend_keys(void)
{
	static int64 said_at = 0;
	static int64 preserve_at = 0;
	static uint64 misfits = 0;
	bool		synced = mg_state_is_synced(mg_node_get_state(mgrepl_me.node));
	mg_transport_stats stats;

	if (pg_atomic_exchange_u32(&mgrepl_shared->admission_changed, 0) != 0 || told_is_new)
	{
		mgrepl_provider_reload_keys();
		follow_own_key();
		offer_password(~mg_transport_arbitrators(mgrepl_me.transport));
	}
	told_is_new = false;
	if (synced && mgrepl_me.now >= preserve_at)
	{
		preserve_at = mgrepl_me.now + PRESERVE_US;
		mgrepl_provider_preserve_key();
	}
	if (mgrepl_me.now - said_at < SAY_US)
		return;
	mg_transport_get_stats(mgrepl_me.transport, &stats);
	if (synced && answer_due)
	{
		char	   *list = mgrepl_admission_read();

		if (list[0] != '\0')
			say(UINT32_MAX, list);
		pfree(list);
		said_at = mgrepl_me.now;
	}
	else if (!synced && stats.strangers + stats.keys_unfit != misfits)
	{
		/* Not without a cause: to earlier versions the question is a damaged frame. */
		say(UINT32_MAX, "");
		said_at = mgrepl_me.now;
	}
	answer_due = false;
	misfits = stats.strangers + stats.keys_unfit;
}
