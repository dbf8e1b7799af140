/*
 * cli/join.c - makes a new node from a member's data, on a machine that has none.
 *
 * How: the cluster says who its members are (offer.c), or the user names one.
 * On a connection to it mgrepl.donate() is called: as long as that session lives
 * the donor is DONOR and keeps its log from there on, so that the new node finds
 * the rest there; it also tells everything that must fit (sst/fit.h), and that is
 * compared before a byte is copied.  pg_basebackup makes the copy, conf.c makes it
 * another node's.  Whoever cannot be reached, or fails, is followed by the next;
 * what does not fit would not fit with the next one either.
 *
 * A donor of an earlier major version is dumped instead; see sst/mgrepl-join-dump.
 *
 * Until the copy is complete and configured, a failure undoes everything on this machine (place.c).
 * After that the directory holds a node, and a repeated command continues in rejoin.c.
 */
#include "cli/command.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/access.h"
#include "cli/certificate.h"
#include "cli/identity.h"
#include "cli/inherit.h"
#include "cli/invite.h"
#include "cli/offer.h"
#include "cli/place.h"
#include "cli/rejoin.h"
#include "cli/setup.h"
#include "cli/tls.h"
#include "core/address.h"
#include "host/log/home.h"
#include "host/os/statefile.h"
#include "sst/session.h"

#define DONORS_MAX		MG_MEMBERS_MAX
#define KNOWN_MS		1500		/* the members look once a second at who is let in */

typedef struct donor
{
	mg_choice	choice;			/* comes first, for mg_choice_compare */
	char		address[MG_ADDRESS_BYTES_MAX];	/* of its server; "": the connection string has it */
} donor;

typedef struct plan
{
	cli_target	target;
	cli_setup	node;
	cli_place	place;
	const char *cluster;
	const char *token_file;
	bool		invited;		/* `token` replaces `cluster` */
	mg_token	token;
	cli_arrival arrival;
	char		addresses[MG_ADDRESS_LIST_BYTES];
	const char *cluster_name;
	const char *donor;
	bool		key_is_given;	/* the user has chosen mgrepl.key_file */
	bool		peers_are_given;
	bool		start;
	bool		has_copy;		/* it is complete and configured, so a failure keeps it */
	bool		replace;		/* the data of a node that the directory holds */
	int			n_donors;
	donor		donors[DONORS_MAX];
	const char *const *more;	/* arguments of pg_basebackup, up to a NULL */
} plan;

typedef enum outcome
{
	WELL = 0,
	NEXT,						/* another donor may do */
	STOP						/* the code is in `code` */
} outcome;

static int	code;				/* of the whole command */

static outcome
stop(int with)
{
	code = with;
	return STOP;
}

/* ------------------------------------------------------------------- options */

static bool
is_conninfo(const char *donor_option)
{
	return strchr(donor_option, '=') != NULL || strstr(donor_option, "://") != NULL;
}

/* What goes with what. */
static bool
check_options(plan *p)
{
	const char *members = p->invited ? "token" : p->cluster != NULL ? "cluster" : NULL;	/* who tells them */

	if (!cli_setup_check_address(&p->node))
		return false;
	if (p->node.pgdata == NULL ? !p->invited : p->node.pgdata[0] == '\0')
		cli_error("join needs --pgdata=DIR, a new or empty directory, or a token");
	else if (p->replace && !p->invited)
		cli_error("--replace requires a token");
	else if (p->node.listen_address[0] == '\0' && !p->invited)
		cli_error("join needs --listen-address=HOST:PORT, the address on which the new node listens for other nodes");
	else if (p->invited && (p->cluster != NULL || p->node.named))
		cli_error("--token cannot be used with --%s: the token specifies the members and the node name", p->node.named ? "node-name" : "cluster");
	else if (members == NULL && p->donor == NULL)
		cli_error("join needs --token=FILE, --cluster=HOST:PORT,... or --donor=CONNINFO");
	else if (members == NULL && !is_conninfo(p->donor))
		cli_error("--donor=%s names a member, which requires --cluster=HOST:PORT,...", p->donor);
	else if (members != NULL && p->donor != NULL && is_conninfo(p->donor))
		cli_error("--%s cannot be used when --donor is a connection string", members);
	else if (p->donor != NULL && is_conninfo(p->donor) && (p->target.conninfo != NULL || p->target.host != NULL || p->target.port != NULL))
		cli_error("--dbname, --host and --port cannot be used when --donor is a connection string");
	else if (members != NULL && (p->target.host != NULL || p->target.port != NULL))
		cli_error("--host and --port cannot be used with --%s: the cluster supplies the addresses of its members", members);
	else
		return true;
	return false;
}

static bool
check_cluster(plan *p)
{
	const char *at;
	size_t		len;
	const char *trouble;
	char		advice[1024];

	if (p->cluster == NULL)
		return true;
	if (mg_address_options(p->cluster, true, advice, sizeof(advice)))
	{
		cli_error("warning: options in --cluster have no effect");
		cli_hint("%s Specify settings with --set=NAME=VALUE.", advice);
	}
	trouble = mg_address_list(p->cluster, p->addresses, sizeof(p->addresses), &at, &len);
	if (trouble == NULL)
		return true;
	cli_error("--cluster: \"%.*s\" is not valid: %s", (int) len, at, trouble);
	cli_hint("For example, specify --cluster=10.0.0.1:5701,10.0.0.2:5701.");
	return false;
}

/* -------------------------------------------------------------------- donors */

static PGconn *
connect_to(const plan *p, const donor *d)
{
	cli_target	target = p->target;
	char		address[MG_ADDRESS_BYTES_MAX];

	memcpy(address, d->address, sizeof(address));
	if (address[0] != '\0' && !mg_address_split(address, &target.host, &target.port))
	{
		cli_error("invalid server address \"%s\"", d->address);
		return NULL;
	}
	return cli_tls_connect(&target);
}

/* All that can give their data, the one to ask first in front. */
static bool
choose_donors(plan *p, const mg_view *offer)
{
	mg_trouble	trouble;

	for (uint32_t i = 0; i < offer->n && !cli_interrupted; i++)
	{
		const mg_member *m = &offer->members[i];
		donor	   *d = &p->donors[p->n_donors];
		PGconn	   *conn;

		if (m->role != MG_ROLE_DATA || m->sql_address[0] == '\0' || strcmp(m->name, p->node.name) == 0)
			continue;
		memcpy(d->address, m->sql_address, sizeof(d->address));
		if ((conn = connect_to(p, d)) == NULL)
			continue;
		if (mg_choice_look(conn, p->place.major, m->name, p->donor, m->segment != p->node.segment, &d->choice, &trouble))
			p->n_donors++;
		else
			cli_trouble(conn, &trouble);
		PQfinish(conn);
	}
	qsort(p->donors, (size_t) p->n_donors, sizeof(donor), mg_choice_compare);
	if (p->n_donors > 0 && p->donor != NULL && p->donors[0].choice.rank == INT_MAX)
		cli_error("--donor: \"%s\" %s, trying the other members", p->donor,
				  p->donors[0].choice.versions_behind == p->donors[p->n_donors - 1].choice.versions_behind ?
				  "is not available as a donor" : "is not an available donor of the closest major version");
	return p->n_donors > 0;
}

/* The cluster must not have a member of this name, unless it is this one that has lost its data. */
static bool
check_name(const plan *p, const mg_view *offer)
{
	const char *own = cli_setup_address(&p->node);

	for (uint32_t i = 0; i < offer->n; i++)
		if (strcmp(offer->members[i].name, p->node.name) == 0 && strcmp(offer->members[i].address, own) != 0)
		{
			cli_error("a member named \"%s\" is in the cluster already, at %s", p->node.name, offer->members[i].address);
			cli_hint("Choose another name with --node-name.");
			return false;
		}
	return true;
}

static const char *
setting_of(const plan *p, const char *name)
{
	const char *value = conf_get(&p->node.settings, name);

	return value != NULL ? value : "";
}

static bool
find_donors(plan *p)
{
	cli_asker	asker = {.cluster_name = p->cluster_name,.node_name = p->node.name,.listen_address = p->node.listen_address,
		.node_address = cli_setup_address(&p->node),
		.key_file = setting_of(p, "mgrepl.key_file"),.peers_file = setting_of(p, "mgrepl.peers_file"),
	.addresses = p->addresses};
	mg_view		offer;

	if (p->cluster == NULL)
	{
		p->target.conninfo = p->donor;
		p->n_donors = 1;		/* without host and port: the connection string has them */
		return true;
	}
	cli_say("asking %s for available donors", p->addresses);
	if (!cli_offer(&asker, &offer))
	{
		code = CLI_NO_SERVER;
		return false;
	}
	if (!check_name(p, &offer))
	{
		code = CLI_REFUSED;
		return false;
	}
	if (choose_donors(p, &offer))
		return true;
	cli_error("no member is available as a donor");
	cli_hint("If the members do not advertise their server addresses, use --donor=CONNINFO instead of --cluster.");
	code = CLI_NO_SERVER;
	return false;
}

/* ------------------------------------------------------------------ settings */

/* The donor's archive belongs to another system identifier. */
static bool
leave_archive(PGconn *conn, plan *p)
{
	char		mode[CLI_TEXT_MAX];

	if (conf_get(&p->node.settings, "archive_mode") != NULL || conf_get(&p->node.settings, "archive_command") != NULL ||
		conf_get(&p->node.settings, "archive_library") != NULL)
		return true;
	if (!cli_value(conn, "SELECT pg_catalog.current_setting('archive_mode')", NULL, mode, sizeof(mode)))
		return false;
	if (strcmp(mode, "off") == 0)
		return true;
	cli_say("archive_mode is off here: configure an archive for this node that is separate from the donor's");
	return conf_set(&p->node.settings, "archive_mode", "off");
}

/* Where the donor listens on an address of its own, the new node listens on its own. */
static bool
replace_addresses(PGconn *conn, plan *p)
{
	const char *sql = "SELECT pg_catalog.current_setting($1)";
	char		value[CLI_TEXT_MAX];
	char		host[MG_ADDRESS_BYTES_MAX];

	return cli_value(conn, sql, "listen_addresses", value, sizeof(value)) && cli_setup_listen(&p->node, value, true) &&
		cli_value(conn, sql, "mgrepl.http_address", value, sizeof(value)) &&
		(cli_setup_is_generic_host(value) || cli_setup_default(&p->node, "mgrepl.http_address", cli_setup_host(&p->node, host)));
}

static bool
collect_settings(PGconn *conn, plan *p)
{
	char		members[MG_ADDRESS_LIST_BYTES] = "";
	char		name[MG_NAME_BYTES_MAX] = "";
	char		url[MG_ADDRESS_LIST_BYTES + 16];
	char		file[CLI_PATH_MAX];
	bool		debian = cli_server_is_debian(&p->node.server);

	if (!replace_addresses(conn, p) || (debian && !cli_setup_default(&p->node, "port", p->node.server.debian.port)) ||
		!leave_archive(conn, p))
		return false;
	if (!cli_value(conn, "SELECT pg_catalog.string_agg(address, ',' ORDER BY id) FROM mgrepl.members WHERE role = 'data' AND address <> $1",
				   cli_setup_address(&p->node), members, sizeof(members)) ||
		!cli_value(conn, "SELECT pg_catalog.current_setting('mgrepl.cluster_name')", NULL, name, sizeof(name)))
	{
		cli_error("the donor did not report the cluster's members");
		return false;
	}
	snprintf(url, sizeof(url), MG_GCOMM_SCHEME "%s", members);
	return conf_set(&p->node.settings, "mgrepl.cluster_address", url) &&
		conf_set(&p->node.settings, "mgrepl.cluster_name", name) &&
		conf_set(&p->node.settings, "mgrepl.database", PQdb(conn)) &&
		cli_setup_identity(&p->node) &&
		cli_place_save_file(&p->place, cli_inherit_file(&p->node.server, file)) &&
		cli_inherit_settings(conn, &p->node);
}

/* The donor's writeset log, if it is where the copy takes it along. */
static const char *
copied_log(PGconn *conn, char to[CLI_PATH_MAX])
{
	if (!cli_value(conn, "SELECT pg_catalog.current_setting('mgrepl.gcache_dir')", NULL, to, CLI_PATH_MAX) || to[0] == '/')
		return NULL;
	return to;
}

static bool
keep_line(void *arg, char *line)
{
	if (line[0] == '/')
		snprintf(arg, CLI_PATH_MAX, "%s", line);
	return line[0] == '/';
}

/* The rules must apply from the first start: libpq tries no other host after a missing entry. */
static void
allow_clients(PGconn *conn, const plan *p, const char *hba_file)
{
	const char *own = conf_get(&p->node.settings, "mgrepl.hba_rules");
	PGresult   *rules = cli_query(conn, "SELECT coalesce($1,"
								  " pg_catalog.current_setting('mgrepl.hba_rules', true))", 1, &own);

	if (rules != NULL)
		cli_access_install_rules(hba_file, PQgetvalue(rules, 0, 0));
	PQclear(rules);
}

/* The new node must admit the others as the donor does, even if it has its own pg_hba.conf. */
static bool
allow_access(PGconn *conn, plan *p)
{
	const cli_server *server = &p->node.server;
	const char *given = conf_get(&p->node.settings, "hba_file");
	char		path[CLI_PATH_MAX];
	mg_program	program = {.path = "pg_conftool",.on_line = keep_line,.arg = path};

	cli_server_path(server, "pg_hba.conf", path);
	if (cli_server_is_debian(server))
	{
		cli_program_add(&program, (const char *const[]) {"-s", server->debian.version, server->debian.name, "show", "hba_file", NULL});
		if (mg_program_run(&program) != 0)
		{
			cli_error("could not find pg_hba.conf: %s", mg_program_last_line(&program));
			return false;
		}
	}
	if (cli_server_is_debian(server) || given != NULL)
		cli_say("the donor's pg_hba.conf is not copied: admit your clients with mgreplctl hba, or in \"%s\"", given != NULL ? given : path);
	if (!cli_place_save_file(&p->place, given != NULL ? given : path) ||
		!cli_access_install(server, given != NULL ? given : path))
		return false;
	allow_clients(conn, p, given != NULL ? given : path);
	return true;
}

/* The node needs a certificate only as a donor, so a failure does not discard the copy. */
static void
provide_certificate(PGconn *conn, plan *p)
{
	char		options[CLI_TEXT_MAX];

	if (cli_tls_member_options(conn, options) && !cli_tls_is_required(options))
		return;
	if (cli_certificate_is_declined(&p->node) || !cli_certificate_for_copy(&p->node))
		cli_error("warning: members require TLS of a donor, so give this node its own certificate and set ssl = on");
}

/* ---------------------------------------------------------------------- copy */

static bool
mark_as_joined(const plan *p)
{
	char		path[CLI_PATH_MAX + sizeof(MG_JOINED_FILE) + 1];

	snprintf(path, sizeof(path), "%s/" MG_JOINED_FILE, p->place.pgdata);
	if (mg_statefile_write(path, "", 0) == MG_OK)
		return true;
	cli_error("could not write %s: %s", path, strerror(errno));
	return false;
}

static bool
copy_data(PGconn *conn, const plan *p)
{
	char		application[MG_NAME_BYTES_MAX + 16];
	mg_program	program = {0};
	bool		manifest = false;

	snprintf(application, sizeof(application), "mgrepl sst %s", p->node.name);
	mg_program_add(&program, "--checkpoint=fast");
	for (const char *const *arg = p->more; *arg != NULL; arg++)
		manifest |= strncmp(*arg, "--man", strlen("--man")) == 0;
	if (!manifest)
		mg_program_add(&program, "--no-manifest");	/* the donor would checksum every byte */
	for (int i = 0; i < p->place.n_mappings; i++)
		mg_program_add(&program, "--tablespace-mapping=%s", p->place.mappings[i]);
	cli_program_add(&program, p->more);
	mg_program_add(&program, "--format=plain");
	return cli_copy_run(conn, &program, p->place.copy, p->place.bindir, application, true) &&
		cli_place_install(&p->place) && cli_identity_request(&p->node.server) && mark_as_joined(p);
}

/* The token's login could expire during the dump, so the server uses the transfer role. */
static bool
run_dump_step(PGconn *conn, const plan *p, bool load)
{
	char		path[CLI_PATH_MAX];
	char		config[CLI_PATH_MAX];
	char	   *conninfo = mg_donor_conninfo(conn, "mgreplctl join");
	mg_program	program = {.path = path};

	cli_find_program(p->place.bindir, "mgrepl-join-dump", path);
	cli_program_add(&program, (const char *const[]) {load ? "load" : "create", load ? p->place.pgdata : p->place.copy, NULL});
	cli_program_add(&program, load ? (const char *const[]) {cli_inherit_file(&p->node.server, config), NULL} : p->more);
	mg_program_env(&program, "MGREPL_DONOR=%s", conninfo);
	mg_program_env(&program, "MGREPL_LOGIN=%s", p->arrival.used_login ? ACCESS_CONNINFO : "");
	mg_program_env(&program, "MGREPL_SESSION_SQL=%s", mg_session_sql(MG_SESSION_ANY_BACKEND));
	mg_program_env(&program, "PGDATABASE=%s", PQdb(conn));
	mg_program_env(&program, "PGPASSWORD=%s", PQconnectionUsedPassword(conn) ? PQpass(conn) : "");
	free(conninfo);
	return cli_program_watch(&program, load ? "dump" : NULL, load ? NULL : conn);
}

/* PostgreSQL leaves out what a role may not see: the copy would lack shared_preload_libraries, and run alone. */
static bool
check_rights(PGconn *conn)
{
	char		may[8];

	if (!cli_value(conn, "SELECT pg_catalog.pg_has_role('pg_read_all_settings', 'USAGE')", NULL, may, sizeof(may)))
		return false;
	if (strcmp(may, "t") == 0)
		return true;
	cli_error("role \"%s\" may not read the donor's settings, which the new node needs", PQuser(conn));
	cli_hint("Run GRANT pg_read_all_settings TO \"%s\" on any member. Nothing was changed.", PQuser(conn));
	return false;
}

static outcome
prepare(PGconn *conn, plan *p, mg_donation *d)
{
	mg_trouble	trouble;

	if (!mg_donor_ask(conn, p->node.name, "See the donor's server log.", d, &trouble))
	{
		cli_trouble(conn, &trouble);
		return NEXT;
	}
	if (d->major < p->place.major)
		d->n_tablespaces = 0;	/* a dump has none, and the server checks the rest */
	return check_rights(conn) && (d->major < p->place.major || cli_place_fits(conn, d, &p->place)) &&
		cli_inherit_check(conn, &p->node) ? WELL : stop(CLI_REFUSED);
}

#define KEY_SUFFIX		".key"
#define PEERS_SUFFIX	".peers"

/*
 * The path of a key file during the copy, or "".  The data directory must be empty for the copy, so
 * the file is beside it, or in the user's home directory if the parent is not writable.
 */
static const char *
staged_path(const plan *p, const char *suffix, char to[CLI_PATH_MAX])
{
	const char *home = getenv("HOME");
	char		parent[CLI_PATH_MAX];
	char	   *name;

	snprintf(parent, sizeof(parent), "%s", p->place.pgdata);
	strrchr(parent, '/')[1] = '\0';
	to[0] = '\0';
	if (access(parent, W_OK) == 0 || home == NULL || home[0] != '/' || cli_is_same_directory(home, p->place.pgdata))
		return cli_append(to, CLI_PATH_MAX, "%s%s", p->place.pgdata, suffix) ? to : "";
	if (!cli_append(to, CLI_PATH_MAX, "%s/.mgrepl%s%s", home, p->place.pgdata, suffix))
		return "";
	for (name = to + strlen(home) + 1; (name = strchr(name, '/')) != NULL;)
		*name = '-';
	return to;
}

/* Copies a file of come_in() to the server's default place.  The empty setting overrides the donor's. */
static bool
install_key_file(plan *p, const char *setting, const char *suffix, const char *name)
{
	char		path[CLI_PATH_MAX];
	char	   *text = cli_read_file(staged_path(p, suffix, path));
	bool		good;

	if (text == NULL)
		return false;
	good = text[0] != '\0' && cli_write_file(cli_server_path(&p->node.server, name, path), text, strlen(text), 0600);
	if (!good)
		cli_error("could not install file \"%s\": %s", path, strerror(errno));
	explicit_bzero(text, strlen(text));
	free(text);
	return good && conf_set(&p->node.settings, setting, "");
}

static bool
install_keys(plan *p)
{
	return !p->invited ||
		((p->key_is_given || install_key_file(p, "mgrepl.key_file", KEY_SUFFIX, MG_OWN_KEY_FILE)) &&
		 (p->peers_are_given || install_key_file(p, "mgrepl.peers_file", PEERS_SUFFIX, MG_OWN_PEERS_FILE)));
}

/* They stay after a failure, because a used token is valid only for the same key. */
static void
remove_staged_keys(const plan *p)
{
	char		path[CLI_PATH_MAX];

	if (p->invited && !p->key_is_given)
		(void) unlink(staged_path(p, KEY_SUFFIX, path));
	if (p->invited && !p->peers_are_given)
		(void) unlink(staged_path(p, PEERS_SUFFIX, path));
}

static outcome
fetch(PGconn *conn, plan *p, const mg_donation *d)
{
	char		log[CLI_PATH_MAX];
	char		size[CLI_SIZE_BYTES];
	bool		by_dump = d->major < p->place.major;
	mg_trouble	trouble;

	if (!cli_place_open(&p->place))
		return stop(CLI_FAILED);
	cli_say("copying %s from %s:%s, at %s, into \"%s\"", cli_size(d->all_bytes, size), PQhost(conn), PQport(conn), d->gtid, p->place.pgdata);
	if (by_dump)
		cli_say("the donor runs PostgreSQL %d, so the data is loaded as a dump: run no DDL meanwhile", d->major);
	if (by_dump ? run_dump_step(conn, p, false) && cli_place_install(&p->place) : copy_data(conn, p))
	{
		if (!mg_donor_is_good(conn, &trouble))
			cli_trouble(conn, &trouble);
		else if (install_keys(p) && collect_settings(conn, p) &&
				 conf_make_own(p->place.pgdata, &p->node.settings, copied_log(conn, log), cli_server_is_debian(&p->node.server)) &&
				 allow_access(conn, p) && (!by_dump || run_dump_step(conn, p, true)))
		{
			p->has_copy = true;
			remove_staged_keys(p);
			provide_certificate(conn, p);
			return WELL;
		}
		else
		{
			cli_place_clear(&p->place, d);
			return stop(CLI_FAILED);
		}
	}
	cli_place_clear(&p->place, d);
	code = CLI_FAILED;
	return cli_interrupted ? STOP : NEXT;
}

/* --------------------------------------------------------------------- start */

/* Its pg_hba.conf says who may come in: the role that the donor knows, or, by peer, the user who runs this. */
static PGconn *
connect_own(const plan *p, PGconn *donor_conn)
{
	const struct passwd *me = getpwuid(geteuid());
	const char *users[] = {PQuser(donor_conn), me != NULL ? me->pw_name : PQuser(donor_conn)};
	int			first = p->arrival.used_login ? 1 : 0;
	cli_target	own = {.conninfo = PQdb(donor_conn),.application = "mgreplctl join",.user = users[first],
	.quiet = strcmp(users[0], users[1]) != 0};
	PGconn	   *conn = cli_server_connect(&p->node.server, &own);

	if (conn == NULL && own.quiet)
	{
		own.quiet = false;
		own.user = users[1 - first];
		conn = cli_server_connect(&p->node.server, &own);
	}
	if (conn == NULL)
		cli_hint("The server is running and joins automatically. Follow it with mgreplctl status.");
	return conn;
}

static bool
start_node(const plan *p, PGconn *donor_conn)
{
	PGconn	   *conn;
	bool		good;

	if (!cli_server_start(&p->node.server))
	{
		cli_hint("The data was copied completely. Correct the cause, and start the server%s.",
				 p->invited ? " or repeat this command" : "");
		return false;
	}

	/* With hot_standby = off, pg_ctl returns as soon as the recovery begins. */
	(void) cli_server_wait_ready(&p->node.server, true);
	conn = connect_own(p, donor_conn);
	good = conn != NULL && cli_server_wait_synced(&p->node.server, conn, p->node.name);
	if (good && p->arrival.used_login)
		cli_access_clean(conn);
	PQfinish(conn);
	return good;
}

/* ----------------------------------------------------------------- invitation */

/* The user's file, or a temporary one. */
static const char *
key_path(plan *p, const char *setting, const char *ending, bool *said)
{
	char		path[CLI_PATH_MAX];

	*said = conf_get(&p->node.settings, setting) != NULL;
	if (*said)
		return conf_get(&p->node.settings, setting);
	if (staged_path(p, ending, path)[0] != '\0' && conf_set(&p->node.settings, setting, path))
		return conf_get(&p->node.settings, setting);
	cli_error("invalid path \"%s%s\"", p->place.pgdata, ending);
	return NULL;
}

/* By default the node listens where it has reached the cluster from, on the first member's port. */
static bool
choose_address(plan *p, const char *members)
{
	const char *port = memrchr(members, ':', strcspn(members, ","));

	if (port != NULL &&
		cli_append(p->node.listen_address, sizeof(p->node.listen_address), "%s%.*s", p->arrival.host, (int) strcspn(port, ","), port) &&
		mg_address_is_valid(p->node.listen_address))
		return true;
	cli_error("could not determine the address of this machine");
	cli_hint("Specify it with --listen-address=HOST:PORT.");
	return false;
}

/* The cluster gets to know the new node's key, and the node the cluster. */
static int
come_in(plan *p)
{
	static mg_admission admission;
	const char *path = key_path(p, "mgrepl.key_file", KEY_SUFFIX, &p->key_is_given);
	int			result;

	result = path == NULL ? CLI_REFUSED : cli_be_admitted(&p->target, &p->token, path, &admission, &p->arrival);
	if (result != CLI_DONE)
		return result;
	if (admission.arbitrator)
	{
		cli_error("this token is for an arbitrator, which has no data");
		cli_hint("Run mgreplctl keygen --token on the arbitrator's machine to generate its keys.");
		return CLI_REFUSED;
	}
	path = key_path(p, "mgrepl.peers_file", PEERS_SUFFIX, &p->peers_are_given);
	if (path == NULL)
		return CLI_REFUSED;
	if (!p->peers_are_given && !cli_write_file(path, admission.peers, strlen(admission.peers), 0600))
	{
		cli_error("could not write file \"%s\": %s", path, strerror(errno));
		return CLI_FAILED;
	}
	if (p->node.listen_address[0] == '\0' && !choose_address(p, admission.addresses))
		return CLI_USAGE;
	if (p->arrival.used_login)
	{
		p->target.user = p->arrival.login.role;
		p->target.password = p->arrival.login.password;
	}
	strcpy(p->node.name, admission.name);
	strcpy(p->addresses, admission.addresses);
	p->cluster_name = admission.cluster_name;
	if (admission.database[0] != '\0')
		p->target.database = admission.database;
	p->cluster = p->addresses;
	cli_say("node \"%s\" was admitted to cluster \"%s\"", p->node.name, p->cluster_name);

	/* Who comes sooner is let in as well, but some members complain of a stranger first. */
	(void) poll(NULL, 0, KNOWN_MS);
	return CLI_DONE;
}

/* ------------------------------------------------------------------------ all */

static outcome
with_donor(plan *p, const donor *d, mg_donation *data)
{
	PGconn	   *conn;
	outcome		o;

	if (d->address[0] != '\0')
		cli_say("donor %s at %s", d->choice.name, d->address);
	conn = connect_to(p, d);
	if (conn == NULL)
	{
		code = CLI_NO_SERVER;
		return NEXT;
	}
	code = CLI_NO_SERVER;
	o = prepare(conn, p, data);
	if (o == WELL)
		o = fetch(conn, p, data);

	/* The donor keeps its log for the new node as long as this session lives, and some minutes more. */
	if (o == WELL)
	{
		code = CLI_DONE;
		if (p->start && !start_node(p, conn))
			code = CLI_FAILED;
		else if (!p->start)
			cli_say("node \"%s\" is ready in \"%s\": start it soon, and it joins automatically", p->node.name, p->place.pgdata);
	}
	PQfinish(conn);
	return o;
}

static int
create_node(plan *p)
{
	static mg_donation data;
	outcome		o = NEXT;

	if (!cli_place_check_directory(&p->place, p->invited) || !cli_place_ask_server(&p->place))
		return CLI_REFUSED;
	cli_catch_signals();
	if ((p->invited && (code = come_in(p)) != CLI_DONE) || !find_donors(p))
		return code;
	code = CLI_FAILED;
	for (int i = 0; i < p->n_donors && o == NEXT && !cli_interrupted; i++)
		o = with_donor(p, &p->donors[i], &data);
	if (o == NEXT && p->n_donors > 1 && !cli_interrupted)
		cli_error("could not copy the data from any member");
	return code;
}

/* The same command is used on old and new machines, so the options of a new node are no error. */
static int
join_existing_node(const plan *p)
{
	const cli_setup *node = &p->node;

	if (!p->invited || !(p->start || p->replace))
		return cli_rejoin_refuse(&node->server);
	if (p->replace && (node->settings.n > 0 || node->n_mappings > 0 || p->donor != NULL ||
					   node->listen_address[0] != '\0' || node->node_address[0] != '\0' ||
					   node->sql_address[0] != '\0' || p->more[0] != NULL))
		cli_error("warning: the node keeps its configuration, and ignores options for a new node");
	cli_catch_signals();
	return cli_rejoin(&node->server, &p->target, &p->token, p->replace);
}

static plan p = {.cluster_name = "mgrepl"};

/* Other users can see the command line, so the token is erased from it at once. */
static bool
take_token(char *argument)
{
	size_t		len = strlen(argument);
	bool		good = mg_token_parse(argument, &p.token);

	memset(argument, 'x', len);
	if (!good)
	{
		cli_error("invalid invitation token");
		cli_hint("The token is incomplete, was mistyped or altered, or was created by a later version of mgrepl.");
	}
	p.invited = p.start = true;
	return good;
}

static int
run_join(cli_target *target, const char *const *args)
{
	cli_setup_init(&p.node);
	p.target = *target;
	p.more = args;
	p.place.n_mappings = p.node.n_mappings;
	memcpy(p.place.mappings, p.node.mappings, sizeof(p.place.mappings));
	if (p.token_file != NULL && p.token.format != 0)
	{
		cli_error("--token cannot be used when the token is an argument");
		return cli_usage();
	}
	if (!check_options(&p) || !check_cluster(&p))
		return cli_usage();
	if (!cli_server_locate(&p.node.server, p.node.pgdata))
		return CLI_USAGE;
	if (p.token_file != NULL && !cli_token_read(p.token_file, &p.token))
		return CLI_USAGE;
	if (p.token.format == MG_TOKEN_FORMAT_TLS)
		cli_tls_require_binding(&p.target);
	if (cli_rejoin_finds_node(&p.node.server))
		return join_existing_node(&p);
	p.place.server = &p.node.server;
	p.place.pgdata = p.node.server.pgdata;
	p.place.bindir = p.node.server.bindir;
	p.place.settings = &p.node.settings;
	code = create_node(&p);
	if (code != CLI_DONE && cli_interrupted)
		cli_error("the join was interrupted");
	cli_place_close(&p.place, p.has_copy);
	conf_free(&p.node.settings);
	return code;
}

const cli_command cli_join_command = {
	"join", "creates a new node from a member's data",
	"TOKEN [OPTIONS] [-- OPTIONS OF pg_basebackup]\n"
	"--token=FILE [OPTIONS]\n"
	"--cluster=HOST:PORT,... --pgdata=DIR --listen-address=H:P [OPTIONS]",
	"TOKEN comes from mgreplctl init or invite, and specifies the members and the node name. The "
	"first form also starts the server.",
	.options = CLI_OPTIONS(
		{"pgdata=DIR", 'D', "the new data directory: absent or empty (default: PGDATA, else that "
			"of the only Debian cluster, if it is unused)",.text = &cli_setup_given.pgdata},
		{"listen-address=H:P", 0, "address for replication traffic (default: the one from which "
			"this machine reaches the cluster)",.take = cli_setup_take_address},
		{"token=FILE", 0, "read the token from FILE (\"-\": standard input)",
			.text = &p.token_file,.flag = &p.invited},
		{"start", 0, "start the server and wait until it is SYNCED",.flag = &p.start},
		{"replace", 0, "if the directory holds a node, as after a restore, replace its data and "
			"keep the old data",.flag = &p.replace},
		{"cluster=H:P,...", 0, "addresses of members (gcomm://... is allowed); one of them names "
			"the donors",.text = &p.cluster},
		{"cluster-name=NAME", 0, "name of the cluster (default: mgrepl)",.text = &p.cluster_name},
		{"donor=NAME,...", 0, "members to try first, in this order; without --cluster, the "
			"connection string of a single donor",.text = &p.donor},
		{.include = cli_mapping_options},
		{.include = cli_member_options},
		{.include = cli_server_options},
		{.include = cli_connection_options}),
	.scope = CLI_MAIN_ONLY,.passes_to = "pg_basebackup",.take_token = take_token,.run = run_join
};
