/*
 * pg/condition/table.c - see table.h.
 *
 * test/t/monitoring/530_conditions.pl compares docs/reference/conditions.md with this table.
 */
#include "postgres.h"

#include "pg/condition/memory.h"
#include "pg/condition/table.h"
#include "pg/condition/tests.h"
#include "pg/node/damage.h"
#include "pg/node/donor.h"
#include "pg/node/drain.h"
#include "pg/node/order.h"
#include "pg/util/work_pool.h"

const MgConditionRow mgrepl_condition_table[MG_COND_COUNT] = {

	/* ---- the server takes no new sessions ---- */

	[MG_COND_STOPPING] = {
		.code = "stopping",
		.forbids = MG_SERVE_BALANCERS | MG_SERVE_WORK,
		.test = mgrepl_server_is_stopping,
		.keeps_sessions = true,
		.finding = "it is shutting down",
		.health_text = "the server is shutting down",
		.consequence = "it accepts no new sessions",
		.clears = "at the next start",
		.remedy = "End the sessions that a smart shutdown waits for, and start the server again.",
	},
	[MG_COND_POSTMASTER_SILENT] = {
		.code = "postmaster_silent",
		.forbids = MG_SERVE_BALANCERS,
		.keeps_sessions = true,
		.finding = "its postmaster does not respond",
		.health_text = "the postmaster does not respond",
		.consequence = "new sessions wait",
		.clears = "when the postmaster accepts a connection",
		.remedy = "Check the state of that process, and the load of its machine.",
	},
	[MG_COND_LOGINS_FAIL] = {
		.code = "logins_fail",
		.forbids = MG_SERVE_BALANCERS | MG_SERVE_DONATING | MG_SERVE_WORK,
		.keeps_sessions = true,
		.finding = "it cannot start new sessions",
		.health_text = "logins fail",
		.consequence = "every login to that server fails, including those of state transfers",
		.clears = "when a test login succeeds",
		.remedy = "Correct the cause. If a shared memory segment is missing, set RemoveIPC=no in "
			"logind.conf, and restart that server with systemctl or pg_ctl; mgreplctl restart "
			"needs a login.",
	},
	[MG_COND_DRAINED] = {
		.code = "drained",
		.forbids = MG_SERVE_BALANCERS | MG_SERVE_WORK,
		.test = mgrepl_is_drained,
		.test_member = mgrepl_test_member_drained,
		.keeps_sessions = true,
		.finding = "it is drained",
		.health_text = "drained",
		.consequence = "it accepts no new application sessions",
		.clears = "when mgrepl.drain is off",
		.remedy = "When its maintenance is complete, run mgreplctl undrain on that node.",
		.command = "mgreplctl undrain",
	},
	[MG_COND_CONNECTIONS_FULL] = {
		.code = "connections_full",
		.forbids = MG_SERVE_BALANCERS,
		.test = mgrepl_test_connections_full,
		.keeps_sessions = true,
		.finding = "it has no free connection slot",
		.health_text = "all connection slots are in use",
		.consequence = "it accepts no new application sessions",
		.clears = "when a session ends",
		.remedy = "End idle sessions, use a connection pool, or increase max_connections.",
	},

	/* ---- the cluster is being replaced ---- */

	/* A copy of a closed node would be open, so it does not donate either. */
	[MG_COND_CLOSED] = {
		.code = "closed",
		.forbids = MG_SERVE_READS | MG_SERVE_WRITES | MG_SERVE_FURTHER_WRITES | MG_SERVE_ROUTING |
			MG_SERVE_DONATING | MG_SERVE_WORK,
		.sqlstate = ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
		.spares_process = mgrepl_test_is_system_worker,
		.is_cause = true,
		.finding = "it was closed because its cluster is being restored",
		.health_text = "it was closed for a restore",
		.consequence = "it serves no clients, because the restored cluster would lack their "
			"commits",
		.clears = "when its data is replaced, or with mgrepl.reopen()",
		.remedy = "On that node, run the command mgreplctl join TOKEN --replace that the restore "
			"has printed. If the restore was abandoned, run SELECT mgrepl.reopen() on each node.",
	},

	/* ---- storage ---- */

	[MG_COND_VOLUME_UNAVAILABLE] = {
		.code = "volume_unavailable",
		.forbids = MG_SERVE_ROUTING | MG_SERVE_DONATING | MG_SERVE_DATA_VOTES | MG_SERVE_WORK,
		.sqlstate = ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
		.yields = true,
		.is_cause = true,
		.finding = "it lacks the volume of a tablespace",
		.health_text = "it lacks the volume of a tablespace",
		.consequence = "queries on that tablespace fail there, and the node stops applying at the "
			"first change to it",
		.clears = "by itself when the right volume is mounted",
		.remedy = "Mount the volume. If it is lost, create the tablespace's directory on a new "
			"one, and run SELECT mgrepl.rebuild().",
	},
	[MG_COND_DAMAGED] = {
		.code = "damaged",
		.forbids = MG_SERVE_ROUTING | MG_SERVE_DONATING | MG_SERVE_DATA_VOTES | MG_SERVE_WORK,
		.sqlstate = ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
		.test = mgrepl_is_damaged,
		.describe = mgrepl_describe_damage,
		.yields = true,
		.finding = "its data files are damaged",
		.health_text = "its data files are damaged",
		.consequence = "queries can fail there, and it cannot be a donor",
		.clears = "when the files are readable and no rows are lost, or the node is rebuilt",
		.remedy = "Check its disk. Reindex or drop the relation, or run mgreplctl rebuild if "
			"another member is undamaged. To accept lost rows, run SELECT mgrepl.clear_damage().",
	},

	/* ---- memory ---- */

	/* If replication stops, the node's state or apply_stalled forbids what is necessary. */
	[MG_COND_OUT_OF_MEMORY] = {
		.code = "out_of_memory",
		.test = mgrepl_lacks_memory,
		.is_cause = true,
		.finding = "its replication processes lack memory",
		.consequence = "they retry, and the node can lag or be outside the cluster meanwhile",
		.clears = "by itself, 5 seconds after the last failed allocation",
		.remedy = "Free memory on that machine, or raise the memory limit of the server. The node "
			"returns by itself.",
	},

	/* ---- a check at the start has failed ---- */

	[MG_COND_MAIN_DATABASE] = {
		.code = "main_database",
		.forbids = MG_SERVE_EVERYTHING,
		.blocks_start = true,
		.finding = "it cannot use its main database",
		.consequence = "mgrepl does not start without the database that it replicates",
		.clears = "when the database exists, or at the next start",
		.remedy = "Correct mgrepl.database and restart the server. On a new server, create that "
			"database.",
	},
	[MG_COND_SYSTEM_CALLS] = {
		.code = "system_calls",
		.forbids = MG_SERVE_EVERYTHING,
		.blocks_start = true,
		.finding = "it is denied system calls that mgrepl needs",
		.consequence = "it cannot take part in the cluster until that is fixed",
		.clears = "at the next start",
		.remedy = "Allow these calls in the filter of the service or container, and restart the "
			"server.",
	},
	[MG_COND_LATER_FORMAT] = {
		.code = "later_format",
		.forbids = MG_SERVE_EVERYTHING,
		.blocks_start = true,
		.finding = "it has data of a later release",
		.consequence = "it cannot take part in the cluster until that is fixed",
		.clears = "at the next start",
		.remedy = "Install the later release and restart the server. Do not remove any files.",
	},
	[MG_COND_KEYS_UNREADABLE] = {
		.code = "keys_unreadable",
		.forbids = MG_SERVE_EVERYTHING,
		.blocks_start = true,
		.finding = "it cannot load its node keys",
		.consequence = "it cannot take part in the cluster until that is fixed",
		.clears = "by itself when the cause is gone",
		.remedy = "Restore the files of mgrepl.key_file and mgrepl.peers_file.",
	},
	[MG_COND_LOG_UNUSABLE] = {
		.code = "log_unusable",
		.forbids = MG_SERVE_EVERYTHING,
		.blocks_start = true,
		.finding = "it cannot use its writeset log",
		.consequence = "it cannot take part in the cluster until that is fixed",
		.clears = "by itself when the cause is gone",
		.remedy = "Check mgrepl.gcache_dir and its disk.",
	},
	[MG_COND_CANNOT_LISTEN] = {
		.code = "cannot_listen",
		.forbids = MG_SERVE_EVERYTHING,
		.blocks_start = true,
		.finding = "it cannot listen for other nodes",
		.consequence = "it cannot take part in the cluster until that is fixed",
		.clears = "by itself when the cause is gone",
		.remedy = "Check mgrepl.listen_address.",
	},
	[MG_COND_SELF_TEST] = {
		.code = "self_test",
		.forbids = MG_SERVE_EVERYTHING,
		.blocks_start = true,
		.finding = "its server has not passed the self-test",
		.consequence = "mgrepl could lose or misreport changes on this server",
		.clears = "when the test passes",
		.remedy = "Return to the previous build of PostgreSQL and of its preloaded libraries, and "
			"report the result of mgrepl.self_test() to the mgrepl project.",
	},
	[MG_COND_REINDEXING] = {
		.code = "reindexing",
		.forbids = MG_SERVE_EVERYTHING,
		.blocks_start = true,
		.finding = "it is rebuilding indexes",
		.consequence = "a collation has another version on this machine, so the old indexes could "
			"miss rows",
		.clears = "when the indexes are rebuilt",
		.remedy = "Wait until it is SYNCED. pg_stat_progress_create_index shows the progress.",
	},

	/* ---- why a node that has started is outside the cluster ---- */

	[MG_COND_STEPPED_ASIDE] = {
		.code = "stepped_aside",
		.forbids = MG_SERVE_EVERYTHING,
		.blocks_start = true,
		.finding = "it has stepped aside because its disk is full",
		.consequence = "the other members accept writes without it, and it applies none of them",
		.clears = "by itself when there is room, or when the others need its vote",
		.remedy = "Free space on that node, or enlarge its volume. It returns by itself.",
	},
	[MG_COND_DUPLICATE] = {
		.code = "duplicate",
		.forbids = MG_SERVE_EVERYTHING,
		.is_cause = true,
		.finding = "it is a copy of a member",
		.consequence = "it serves no clients, and must not take the place of its original",
		.clears = "with mgrepl.join() or mgrepl.bootstrap()",
		.remedy = "To read or dump it, set mgrepl.dirty_reads = on. To add it to the cluster, give "
			"it its own mgrepl.node_name, addresses and key, and run SELECT mgrepl.join(). If its "
			"cluster is lost, run SELECT mgrepl.bootstrap(force => true).",
	},
	[MG_COND_KEEPS_TRANSACTIONS] = {
		.code = "keeps_transactions",
		.forbids = MG_SERVE_EVERYTHING,
		.is_cause = true,
		.finding = "its data differs, and the cluster lacks transactions that it has",
		.consequence = "clients may have seen them commit, and that node may hold the only copy",
		.clears = "when the node is rebuilt",
		.remedy = "Read them there with mgrepl.dirty_reads = on. To accept their loss, run SELECT "
			"mgrepl.rebuild() there. To keep them, see \"Missing transactions\" in the manual.",
	},
	[MG_COND_OTHER_BRANCH] = {
		.code = "other_branch",
		.forbids = MG_SERVE_EVERYTHING,
		.spares_process = mgrepl_test_is_system_worker,
		.is_cause = true,
		.finding = "it is not on the running branch of the cluster",
		.health_text = "it is not on the running branch",
		.consequence = "a forced bootstrap has started a new branch, and no node changes its "
			"branch without consent",
		.clears = "when the node joins a branch that is not closed",
		.remedy = "If the running branch is the one to keep, run mgrepl.join() with its address "
			"on this node, which gives up the commits that only its own branch has. Otherwise stop "
			"the running branch, and start the members of this one.",
	},
	[MG_COND_SETTING_CHANGED] = {
		.code = "setting_changed",
		.forbids = MG_SERVE_EVERYTHING,
		.is_cause = true,
		.finding = "it is not in the primary component after a change of its settings",
		.consequence = "members ignore a node with another cluster name, a wrong address or no "
			"key",
		.clears = "when the node is a member again",
		.remedy = "Restore the setting and restart the server.",
	},
	[MG_COND_LISTENS_ON_LOOPBACK] = {
		.code = "listens_on_loopback",
		.forbids = MG_SERVE_EVERYTHING,
		.is_cause = true,
		.finding = "it is not in the primary component, and its host name means loopback",
		.consequence = "members on other machines cannot connect to it",
		.clears = "by itself when the name is corrected",
		.remedy = "In /etc/hosts on that machine, give the host of mgrepl.listen_address only the "
			"address that the members use. Restart the server only if listen_addresses also has "
			"that name.",
	},
	[MG_COND_TRANSFER_FAILED] = {
		.code = "transfer_failed",
		.is_cause = true,
		.finding = "its last state transfer failed",
		.consequence = "the node cannot join without a copy of a member's data",
		.clears = "when a transfer succeeds",
		.remedy = "Correct the cause. A transfer that the node began by itself is retried. "
			"Otherwise repeat mgrepl.join() or mgrepl.rebuild().",
	},
	[MG_COND_KEY_UNLISTED] = {
		.code = "key_unlisted",
		.forbids = MG_SERVE_EVERYTHING,
		.is_cause = true,
		.finding = "it is not in the primary component, and its key is not listed",
		.consequence = "members accept only nodes whose key is listed under their name, and this "
			"node's key is not in any list that it knows",
		.clears = "when the node is admitted",
		.remedy = "If it was expelled, stop its server. To admit it again, or under a new name, "
			"run SELECT mgrepl.invite('NAME') on a member and SELECT mgrepl.join('TOKEN') here.",
	},
	[MG_COND_IDENTITY_LOST] = {
		.code = "identity_lost",
		.is_cause = true,
		.finding = "it has lost its member identity, and has not joined again",
		.consequence = "it may have forgotten what it acknowledged, so it neither votes nor serves",
		.clears = "when a majority admits it, or with mgrepl.resume()",
		.remedy = "Start all voters, and call mgrepl.resume() on one. If some are permanently "
			"lost, see \"A majority is lost\" in the manual.",
		.command = "SELECT mgrepl.resume()",
	},
	[MG_COND_VOTER_LOST] = {
		.code = "voter_lost",
		.is_cause = true,
		.finding = "it has no majority, and another voter has lost its member identity",
		.consequence = "that node cannot vote until a majority admits it",
		.clears = "when a majority is reachable, or with mgrepl.resume()",
		.remedy = "Start all voters. If the cluster does not resume, call mgrepl.resume() on one.",
		.command = "SELECT mgrepl.resume()",
	},

	/* ---- the node's state ---- */

	[MG_COND_STARTING] = {
		.code = "starting",
		.forbids = MG_SERVE_EVERYTHING,
		.test = mgrepl_test_starting,
		.describe = mgrepl_describe_state,
		.is_symptom = true,
		.finding = "it has not started replication",
		.consequence = "it is not yet known whether its data belongs to a cluster",
		.clears = "when the provider has started",
		.remedy = "Wait a few seconds, then see the server log.",
	},
	[MG_COND_STANDALONE] = {
		.code = "standalone",
		.forbids = MG_SERVE_BALANCERS | MG_SERVE_DONATING | MG_SERVE_DATA_VOTES,
		.sqlstate = ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
		.test = mgrepl_test_standalone,
		.describe = mgrepl_describe_state,
		.is_symptom = true,
		.finding = "it is not in a cluster",
		.consequence = "writes on this server are not replicated",
		.clears = "when the server creates or joins a cluster",
		.remedy = "Run mgreplctl init for the first node. For another, run mgreplctl invite on a "
			"member and mgreplctl join here.",
	},
	[MG_COND_NOT_JOINED] = {
		.code = "not_joined",
		.forbids = MG_SERVE_EVERYTHING,
		.sqlstate = ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
		.test = mgrepl_test_not_joined,
		.describe = mgrepl_describe_state,
		.is_symptom = true,
		.finding = "it belongs to a cluster but has not joined it",
		.consequence = "it serves no clients",
		.clears = "with mgrepl.join() or mgrepl.bootstrap()",
		.remedy = "Call mgrepl.join('gcomm://host:port') with the address of a member, or "
			"mgrepl.bootstrap() if no other node is running.",
		.command = "SELECT mgrepl.join()",
	},
	[MG_COND_INCONSISTENT] = {
		.code = "inconsistent",
		.forbids = MG_SERVE_EVERYTHING,
		.sqlstate = ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
		.test = mgrepl_test_inconsistent,
		.describe = mgrepl_describe_state,
		.is_symptom = true,
		.is_private = true,
		.finding = "its data differs from the cluster's",
		.consequence = "it is INCONSISTENT and serves no clients",
		.clears = "when the node is rebuilt",
		.remedy = "Find the cause in its server log. Unless it rebuilds itself, call "
			"mgrepl.rebuild() on that node. If all nodes are INCONSISTENT, there is no donor: "
			"first run SELECT mgrepl.bootstrap(force => true) on the one whose data is to be "
			"kept, normally that with the highest log_last in mgrepl.status.",
		.command = "SELECT mgrepl.rebuild()",
	},
	[MG_COND_NO_MAJORITY] = {
		.code = "no_majority",
		.forbids = MG_SERVE_EVERYTHING,
		.test = mgrepl_test_no_majority,
		.describe = mgrepl_describe_state,
		.is_symptom = true,
		.finding = "it is not in the primary component of the cluster",
		.consequence = "without a majority the node takes no writes and cannot read tables",
		.clears = "when a majority is reachable",
		.remedy = "Start the members that are missing, or repair the network: a majority resumes "
			"automatically. Only if they are permanently lost, run SELECT mgrepl.bootstrap(force "
			"=> true) on the node with the highest log_last in mgrepl.status. If another member "
			"still takes writes, that splits the cluster.",
	},
	[MG_COND_JOINING] = {
		.code = "joining",
		.forbids = MG_SERVE_EVERYTHING,
		.test = mgrepl_test_joining,
		.test_member = mgrepl_test_member_joining,
		.describe = mgrepl_describe_state,
		.is_symptom = true,
		.finding = "it is joining the cluster and is still behind it",
		.consequence = "it serves no clients yet",
		.clears = "when the node has caught up",
		.remedy = "Wait until it is SYNCED; mgreplctl progress shows a state transfer. If it is "
			"not admitted, start the other members, and see its server log.",
	},
	[MG_COND_PROVIDER_STALLED] = {
		.code = "provider_stalled",
		.forbids = MG_SERVE_EVERYTHING,
		.test = mgrepl_node_state_is_stale,
		.finding = "it is not in the primary component while its provider process is stalled",
		.consequence = "the other members may have continued without it",
		.clears = "when that process runs again",
		.remedy = "Check the disk of mgrepl.gcache_dir, and the load of its machine.",
	},

	/* ---- a member withholds some services ---- */

	[MG_COND_UNFIT] = {
		.code = "unfit",
		.scope = MG_SCOPE_OF_DATABASE,
		.forbids = MG_SERVE_STATEMENTS | MG_SERVE_ROUTING | MG_SERVE_DATA_VOTES | MG_SERVE_WORK,
		.spares_process = mgrepl_test_is_system_worker,
		.yields = true,
		.finding = "its server cannot handle the data",
		.health_text = "one of its databases is closed",
		.consequence = "that database is closed there, and the node stops applying at the first "
			"change to it",
		.clears = "by itself when the cause is gone",
		.remedy = "Correct the cause on that machine, or drop the database. If the cause was "
			"removed on the other members instead, rebuild that node.",
	},
	[MG_COND_RESUMING] = {
		.code = "resuming",
		.forbids = MG_SERVE_WRITES | MG_SERVE_HOST_LISTS | MG_SERVE_HEALTH | MG_SERVE_WORK,
		.finding = "it has resumed the cluster, and waits for the other voters",
		.health_text = "it waits for the other voters",
		.consequence = "a commit would be on a minority of the disks",
		.clears = "when a majority has joined, or with a forced bootstrap",
		.remedy = "Run mgreplctl doctor on the other nodes. To accept writes without them, run "
			"SELECT mgrepl.bootstrap(force => true). One failed disk can then lose commits.",
	},
	[MG_COND_DONATING] = {
		.code = "donating",
		.forbids = MG_SERVE_READS | MG_SERVE_CURRENT_READS | MG_SERVE_WRITES | MG_SERVE_ROUTING |
			MG_SERVE_WORK,
		.test = mgrepl_donor_rejects_clients,
		.spares_process = mgrepl_donor_spares_process,
		.is_intended = true,
		.finding = "it is the donor of a state transfer",
		.consequence = "it rejects queries, because mgrepl.donor_rejects_queries is on",
		.clears = "when the transfer ends",
		.remedy = "Wait for the transfer shown in mgrepl.transfer_progress, or turn "
			"mgrepl.donor_rejects_queries off.",
	},
	[MG_COND_READ_ONLY] = {
		.code = "read_only",
		.forbids = MG_SERVE_HEALTH | MG_SERVE_WORK,
		.is_intended = true,
		.finding = "it is read-only by default",
		.health_text = "default_transaction_read_only is on",
		.consequence = "load balancers send it no writers",
		.clears = "when default_transaction_read_only is off",
		.remedy = "To accept writers, turn default_transaction_read_only off.",
	},
	[MG_COND_XID_LIMIT] = {
		.code = "xid_limit",
		.forbids = MG_SERVE_WRITES | MG_SERVE_HOST_LISTS | MG_SERVE_HEALTH | MG_SERVE_WORK,
		.sqlstate = ERRCODE_PROGRAM_LIMIT_EXCEEDED,
		.yields = true,
		.finding = "it is too close to transaction ID wraparound",
		.health_text = "it is too close to transaction ID wraparound",
		.consequence = "it keeps its last IDs for the changes of other nodes, and stops applying "
			"when they are used up",
		.clears = "when VACUUM has frozen the oldest IDs",
		.remedy = "End the prepared transaction, replication slot or session that holds back "
			"VACUUM. Then run VACUUM (TRUNCATE off) in each database of that node.",
	},
	[MG_COND_APPLY_STALLED] = {
		.code = "apply_stalled",
		.forbids = MG_SERVE_CURRENT_READS | MG_SERVE_WRITES | MG_SERVE_HOST_LISTS |
			MG_SERVE_HEALTH | MG_SERVE_WORK,
		.test = mgrepl_test_apply_stalled,
		.describe = mgrepl_describe_state,
		.is_cause = true,
		.is_private = true,
		.finding = "it cannot apply what other nodes have committed",
		.health_text = "it cannot apply what other nodes have committed",
		.consequence = "its data is out of date",
		.clears = "by itself when the cause is gone",
		.remedy = "Correct the cause on that node, such as a full disk or a missing file. The "
			"node retries by itself.",
	},
	[MG_COND_COMMITS_BLOCKED] = {
		.code = "commits_blocked",
		.forbids = MG_SERVE_HOST_LISTS | MG_SERVE_HEALTH | MG_SERVE_WORK,
		.test = mgrepl_node_stands_still,
		.describe = mgrepl_describe_next_commit,
		.finding = "its commits are blocked",
		.health_text = "it cannot apply what other nodes have committed",
		.consequence = "statements that wait for these commits fail",
		.clears = "when the next writeset commits",
		.remedy = "Find the process in mgrepl.activity and pg_locks on that node, and end "
			"whatever blocks it.",
	},
	[MG_COND_LONG_APPLY] = {
		.code = "long_apply",
		.forbids = MG_SERVE_ROUTING,
		.test = mgrepl_node_applies_long,
		.describe = mgrepl_describe_next_commit,
		.yields = true,
		.keeps_sessions = true,
		.finding = "it is applying a long transaction in commit order",
		.health_text = "it is applying a long transaction",
		.consequence = "its queries wait",
		.clears = "when that transaction commits",
		.remedy = "Wait, and use other nodes meanwhile. If it recurs, see the server log, and "
			"check mgrepl.preapply_min_duration.",
	},
	[MG_COND_OUT_OF_PROCESSES] = {
		.code = "out_of_processes",
		.forbids = MG_SERVE_WORK,
		.keeps_sessions = true,
		.finding = "it cannot start background workers",
		.consequence = "the node stops applying at the first change to a database that has no "
			"running applier",
		.clears = "when a worker starts",
		.remedy = MG_WORK_NO_PROCESS_HINT,
	},

	/* ---- what a node observes about other nodes ---- */

	[MG_COND_SILENT] = {
		.code = "silent",
		.forbids = MG_SERVE_EVERYTHING,
		.test_member = mgrepl_test_member_silent,
		.finding = "it does not respond",
		.consequence = "that node is down, or a firewall blocks it",
		.clears = "when it responds or is evicted",
		.remedy = "Start that node, or test the connection to it in both directions.",
	},
	[MG_COND_ABSENT] = {
		.code = "absent",
		.forbids = MG_SERVE_EVERYTHING,
		.finding = "it is absent",
		.consequence = "the cluster tolerates fewer failures without it",
		.clears = "when it returns or is expelled",
		.remedy = "Start that node, or run mgreplctl doctor on it to see why it does not join; on "
			"an arbitrator, run mgrepl-arbitrator --status. If its machine is lost, add a node of "
			"the same name, which takes over its votes. Only if none replaces it, run mgreplctl "
			"expel; if the nodes have no keys, also run SELECT mgrepl.forget_member('NAME') on "
			"each member.",
	},

	/* ---- warnings ---- */

	[MG_COND_DISK_FULL] = {
		.code = "disk_full",
		.test_member = mgrepl_test_member_disk_full,
		.finding = "its free space on a volume is down to mgrepl.disk_reserve",
		.consequence = "writes that add data fail unless a majority has room; if it has, this "
			"node can run out and stop applying",
		.clears = "when there is room",
		.remedy = "Enlarge the volume of its data, WAL, tablespace or writeset log, or free space "
			"with DROP or TRUNCATE.",
	},
	[MG_COND_XID_AGE] = {
		.code = "xid_age",
		.finding = "its oldest transaction IDs are not being frozen",
		.consequence = "it will refuse writes before these IDs wrap around",
		.clears = "when nothing holds back VACUUM, and the IDs are no longer overdue",
		.remedy = "End the prepared transaction, replication slot or session that holds back "
			"VACUUM. Then run VACUUM (TRUNCATE off) in each database of that node.",
	},
	[MG_COND_MISSING_FILES] = {
		.code = "missing_files",
		.scope = MG_SCOPE_OF_DATABASE,
		.finding = "its machine lacks files for objects",
		.consequence = "statements that use them fail there, and the node stops applying at the "
			"first change that needs them",
		.clears = "when the files are installed, or the objects are dropped",
		.remedy = "Install the package on that machine, or drop the objects that need it.",
	},
	[MG_COND_RESTART_UNSAFE] = {
		.code = "restart_unsafe",
		.is_private = true,
		.finding = "it would fail a check at its next start",
		.consequence = "after a restart or a crash, it would serve less than now",
		.clears = "by itself when the cause is gone",
		.remedy = "Correct the causes before that node restarts. SELECT * FROM "
			"mgrepl.check_start() lists them there, with their remedies.",
	},
	[MG_COND_KEY_UNSAVED] = {
		.code = "key_unsaved",
		.finding = "it cannot save its key in its data directory",
		.consequence = "it could lose its key at the next restart",
		.clears = "by itself when the cause is gone",
		.remedy = "Check the free space and the permissions of the data directory.",
	},
	[MG_COND_BACKUP_NEEDED] = {
		.code = "backup_needed",
		.finding = "it needs a new base backup",
		.consequence = "the WAL that it archives now cannot be restored",
		.clears = "at its next base backup, or when it stops archiving",
		.remedy = "Take a base backup of that node, with mgreplctl backup or your backup tool. "
			"Keep the earlier backups: they still restore earlier times.",
	},
	[MG_COND_ARCHIVE_STALLED] = {
		.code = "archive_stalled",
		.finding = "its WAL is not archived",
		.consequence = "pg_wal grows until its disk is full, and a restore lacks the latest "
			"commits",
		.clears = "when a WAL file is archived",
		.remedy = "Correct archive_command or the archive. The server log of that node shows the "
			"cause.",
	},
	[MG_COND_MAINTENANCE_FAILED] = {
		.code = "maintenance_failed",
		.is_private = true,
		.finding = "it could not repeat another node's VACUUM or REINDEX CONCURRENTLY",
		.consequence = "that table or index stays bloated there",
		.clears = "when a later attempt succeeds, or at a restart",
		.remedy = "Correct the cause, which the server log of that node shows. The node retries "
			"after growing pauses. To retry at once, run the command again.",
	},
	[MG_COND_GROUP_WENT_BACK] = {
		.code = "group_went_back",
		.scope = MG_SCOPE_OF_DATABASE,
		.finding = "it refuses a node group that may have lost commits",
		.consequence = "statements that need the group fail",
		.clears = "when the group is attached again, or its original members answer",
		.remedy = "Call mgrepl.attach_group() with the group's name in that database. It describes "
			"the loss, and changes nothing without force => true.",
	},
	[MG_COND_CHECKPOINT_OLD] = {
		.code = "checkpoint_old",
		.scope = MG_SCOPE_OF_DATABASE,
		.finding = "it cannot take a global checkpoint of the node groups",
		.consequence = "a restore of all clusters would drop the commits since the last one",
		.clears = "at the next global checkpoint",
		.remedy = "Make all groups and query nodes available. The server log of that node has the "
			"cause.",
	},
	[MG_COND_VOTE_WAITS] = {
		.code = "vote_waits",
		.scope = MG_SCOPE_OF_CLUSTER,
		.forbids = MG_SERVE_CURRENT_READS | MG_SERVE_WRITES | MG_SERVE_HOST_LISTS |
			MG_SERVE_HEALTH | MG_SERVE_WORK,
		.finding = "its inconsistency vote waits for an absent member",
		.health_text = "its inconsistency vote waits for an absent member",
		.consequence = "no member commits, because that node may have the only copy of a commit",
		.clears = "when that node returns or loses its vote",
		.remedy = "Start that node. If it is permanently lost, call mgrepl.remove_vote(), and the "
			"cluster skips the writeset.",
	},
	[MG_COND_COPIES_DIFFER] = {
		.code = "copies_differ",
		.scope = MG_SCOPE_OF_CLUSTER,
		.is_private = true,
		.finding = "the nodes have different rows, and none is rebuilt automatically",
		.consequence = "results depend on the node, and the majority can be wrong",
		.clears = "when a verification finds the rows equal",
		.remedy = "Compare the rows with mgreplctl check, and decide which node is right. On each "
			"other node, set mgrepl.sst_donor to its name and run mgreplctl rebuild. Then run "
			"SELECT mgrepl.verify().",
	},
	[MG_COND_TWO_BRANCHES] = {
		.code = "two_branches",
		.finding = "it is in contact with another branch of the cluster",
		.consequence = "branches do not replicate to each other",
		.clears = "when the nodes of the other branch have joined or stopped",
		.remedy = "Run mgreplctl doctor on that node, which prints the command that joins it.",
	},
	[MG_COND_LAGGING] = {
		.code = "lagging",
		.test_member = mgrepl_test_member_lagging,
		.finding = "it lags",
		.consequence = "its clients wait or read old data, and flow control can slow the commits "
			"of all nodes",
		.clears = "when it is less than 5 seconds behind",
		.remedy = "Check mgrepl.activity on that node, and its disk and CPU load.",
	},
	[MG_COND_NO_SPARE_VOTE] = {
		.code = "no_spare_vote",
		.scope = MG_SCOPE_OF_CLUSTER,
		.finding = "another failure stops the cluster",
		.consequence = "the remaining members are only just a majority",
		.clears = "when enough voters have returned",
		.remedy = "Start or replace the nodes that are absent.",
	},
	[MG_COND_SINGLE_COPY] = {
		.code = "single_copy",
		.scope = MG_SCOPE_OF_CLUSTER,
		.finding = "new commits are on one disk",
		.consequence = "only one data node is present, so they would be lost with its disk",
		.clears = "when a second data node is a member",
		.remedy = "Start or replace the data nodes that are absent.",
	},
};

MgCondition
mgrepl_condition_by_code(const char *code)
{
	for (MgCondition condition = 0; condition < MG_COND_COUNT; condition++)
		if (strcmp(mgrepl_condition_table[condition].code, code) == 0)
			return condition;
	return MG_COND_NONE;
}

uint32
mgrepl_conditions_forbid(MgConditionSet conditions)
{
	uint32		services = 0;

	for (MgCondition condition = 0; condition < MG_COND_COUNT; condition++)
		if ((conditions & MG_COND_BIT(condition)) != 0)
			services |= mgrepl_condition_table[condition].forbids;
	return services;
}
