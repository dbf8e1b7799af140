/*
 * pg/admin/sqlfuncs.c - the functions behind the views and commands in schema mgrepl.
 *
 * Views read what the provider has published.  Commands (bootstrap, join,
 * leave) are carried out by the provider, which alone owns the state of the
 * cluster; a backend asks through mgrepl_shared->command and waits on its latch.
 *
 * The command's `stage` is its lock as well, taken by compare-and-exchange:
 * an LWLock would hold off interrupts, so that nobody could cancel a join that
 * finds no one.
 *
 *	 FREE -> FILLING (asker)   the fields are the asker's
 *	 FILLING -> ASKED (asker)  the fields are the provider's
 *	 ASKED -> ANSWERED (provider)  the answer is the asker's
 *	 ANSWERED -> FREE (asker)
 *	 ASKED -> ORPHANED (asker was cancelled)  the provider frees it when it is done
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_authid.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lwlock.h"
#include "storage/spin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

#include "core/address.h"
#include "core/wire.h"
#include "host/os/build_id.h"
#include "pg/access/arrival.h"
#include "pg/access/first_node.h"
#include "pg/admin/adopt.h"
#include "pg/admin/condition_view.h"
#include "pg/admin/health.h"
#include "pg/admin/own_key.h"
#include "pg/admin/sqlfuncs.h"
#include "pg/capture/install.h"
#include "pg/condition/gate.h"
#include "pg/condition/new_node.h"
#include "pg/condition/store.h"
#include "pg/config/founding.h"
#include "pg/config/preload.h"
#include "pg/ddl/plan/databases.h"
#include "pg/node/counters.h"
#include "pg/node/damage.h"
#include "pg/node/donor.h"
#include "pg/node/error.h"
#include "pg/node/order.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/node/turn.h"
#include "pg/nontable/maintenance_queue.h"
#include "pg/sst/inherit.h"
#include "pg/sst/sst.h"
#include "pg/storage/history.h"
#include "pg/submit/wait.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/names.h"
#include "pg/util/run_as.h"
#include "pg/util/waits.h"
#include "pg/writeset/ready.h"

/* A lost wake-up costs this much at most. */
#define COMMAND_POLL_MS 100
#define PROVIDER_WAIT_MS	5000
#define RESUME_WAIT_MS		15000
#define LEAVE_ATTEMPTS		3

typedef enum CommandStage
{
	STAGE_FREE = 0,
	STAGE_ASKED = 1,
	STAGE_ANSWERED = 2,
	STAGE_FILLING = 3,
	STAGE_ORPHANED = 4
} CommandStage;

PG_FUNCTION_INFO_V1(mgrepl_bootstrap);
PG_FUNCTION_INFO_V1(mgrepl_resume);
PG_FUNCTION_INFO_V1(mgrepl_join);
PG_FUNCTION_INFO_V1(mgrepl_leave);
PG_FUNCTION_INFO_V1(mgrepl_gcache_freeze);
PG_FUNCTION_INFO_V1(mgrepl_gcache_unfreeze);
PG_FUNCTION_INFO_V1(mgrepl_rebuild);
PG_FUNCTION_INFO_V1(mgrepl_install_capture);
PG_FUNCTION_INFO_V1(mgrepl_gtid);
PG_FUNCTION_INFO_V1(mgrepl_wait_for_seqno);
PG_FUNCTION_INFO_V1(mgrepl_status_rows);
PG_FUNCTION_INFO_V1(mgrepl_member_rows);

/* ---- commands ---- */

/* Not inlined, because GCC would then warn that a caller's longjmp could clobber the variable. */
static pg_noinline int
provider_procno(void)
{
	int			procno;

	SpinLockAcquire(&mgrepl_shared->monitor.mutex);
	procno = mgrepl_shared->provider_procno;
	SpinLockRelease(&mgrepl_shared->monitor.mutex);
	return procno;
}

/* Is this node's cluster closed for a restore, or is its branch not the running one? */
static bool
is_closed(void)
{
	return mgrepl_condition_is_raised(MG_COND_CLOSED) ||
		mgrepl_condition_is_raised(MG_COND_OTHER_BRANCH);
}

/*
 * Gives the command back, also from an error or while the process ends.  The
 * stage can only be ASKED or ANSWERED here: filling cannot fail.
 */
static void
command_abandon(int code, Datum arg)
{
	uint32		asked = STAGE_ASKED;

	if (!pg_atomic_compare_exchange_u32(&mgrepl_shared->command.stage, &asked, STAGE_ORPHANED))
		pg_atomic_write_u32(&mgrepl_shared->command.stage, STAGE_FREE);
}

static void
command_wait(void)
{
	MgCommand  *command = &mgrepl_shared->command;

	while (pg_atomic_read_u32(&command->stage) != STAGE_ANSWERED)
		mgrepl_sleep(COMMAND_POLL_MS, MG_WAIT_PROVIDER);
	pg_read_barrier();
}

static void
refuse_second_command(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_IN_USE),
			 errmsg("another cluster command is in progress"),
			 errhint("Try again after that command has finished.")));
}

void
mgrepl_command_check_idle(void)
{
	if (pg_atomic_read_u32(&mgrepl_shared->command.stage) != STAGE_FREE)
		refuse_second_command();
}

/*
 * Asks the provider and waits for its answer.  A refusal is reported at "elevel" with the
 * provider's words; below ERROR, the result is then false.
 */
static bool
command_try(MgCommandKind kind, const char *argument, int elevel)
{
	MgCommand  *command = &mgrepl_shared->command;
	uint32		expected = STAGE_FREE;
	int			provider = provider_procno();
	bool		ok;
	char		message[sizeof(command->message)];
	char		hint[MG_REASON_BYTES_MAX];

	/* Just after the start of the server it may still be on its way. */
	for (int ms = 0; provider < 0 && ms < PROVIDER_WAIT_MS; ms += COMMAND_POLL_MS)
	{
		mgrepl_sleep(COMMAND_POLL_MS, MG_WAIT_PROVIDER);
		provider = provider_procno();
	}
	if (provider < 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the mgrepl provider is not running"),
				 errhint("The provider starts with the server and restarts after a failure. See the server log for the cause.")));
	if (strlen(argument) >= sizeof(command->argument))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the cluster address is too long"),
				 errdetail("At most %d bytes are allowed.", (int) sizeof(command->argument) - 1)));
	if (!pg_atomic_compare_exchange_u32(&command->stage, &expected, STAGE_FILLING))
		refuse_second_command();

	command->kind = kind;
	strlcpy(command->argument, argument, sizeof(command->argument));
	command->asker = MgMyProcno();
	command->ok = false;
	command->message[0] = '\0';
	command->hint[0] = '\0';

	PG_ENSURE_ERROR_CLEANUP(command_abandon, (Datum) 0);
	{
		pg_write_barrier();
		pg_atomic_write_u32(&command->stage, STAGE_ASKED);
		mgrepl_wake(provider);
		command_wait();
		ok = command->ok;
		strlcpy(message, command->message, sizeof(message));
		strlcpy(hint, command->hint, sizeof(hint));
	}
	PG_END_ENSURE_ERROR_CLEANUP(command_abandon, (Datum) 0);
	pg_memory_barrier();
	pg_atomic_write_u32(&command->stage, STAGE_FREE);

	if (!ok)
		ereport(elevel,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("%s", message[0] ? message : "the provider refused the command"),
				 hint[0] ? errhint("%s", hint) : 0));
	else if (hint[0] && (kind == MG_COMMAND_JOIN || kind == MG_COMMAND_REBUILD))
		ereport(NOTICE,
				(errmsg("%s", message),	/* what happens now */
				 mgrepl_transfer_stage_runs(mgrepl_transfer_stage()) && mgrepl_shared->transfer.local_databases[0] != '\0' ?
				 errdetail("The old data is kept in the directory pgsql_tmp.mgrepl_kept.*, because the cluster does not have the contents of these databases: %s.",
						   mgrepl_shared->transfer.local_databases) : 0,
				 errhint("%s", hint)));
	else if (hint[0] && !(kind == MG_COMMAND_LEAVE && is_closed()))
		ereport(WARNING, (errmsg("%s", hint)));	/* what it has cost a cluster that goes on */
	return ok;
}

static void
command_run(MgCommandKind kind, const char *argument)
{
	(void) command_try(kind, argument, ERROR);
}

/*
 * The provider changes the node's state in transactions of its own: nothing
 * that a ROLLBACK could take back.
 */
static void
command_prepare(const char *function)
{
	mgrepl_require_database();
	if (RecoveryInProgress())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("%s cannot run during recovery", function)));
	if (IsTransactionBlock() || IsSubTransaction())
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("%s cannot run inside a transaction block", function),
				 errhint("Call the function outside a transaction block.")));
}

static Datum
gtid_datum(FunctionCallInfo fcinfo)
{
	char	   *text = mgrepl_position_text(mgrepl_order_committed());

	if (text == NULL)
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(cstring_to_text(text));
}

/* The library may not have seen such a transaction.  Its tables would have no capture, and its roles would be on one node. */
static void
refuse_old_prepared(void)
{
	if (SPI_connect() != SPI_OK_CONNECT ||
		SPI_execute("SELECT gid FROM pg_catalog.pg_prepared_xact() WHERE prepared OPERATOR(pg_catalog.<) pg_catalog.pg_postmaster_start_time()",
					true, 1) != SPI_OK_SELECT)
		elog(ERROR, "mgrepl: could not read the prepared transactions");
	if (SPI_processed > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("transaction \"%s\" was prepared before this server started", SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1)),
				 errhint("Finish it with COMMIT PREPARED or ROLLBACK PREPARED, then try again.")));
	SPI_finish();
}

static mg_branch
current_branch(void)
{
	mg_branch	branch;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	branch = mgrepl_shared->branch;
	LWLockRelease(mgrepl_shared->status_lock);
	return branch;
}

/* Tells the caller of a forced bootstrap which side closes when the old cluster is reachable. */
static void
report_rank(const mg_branch *branch)
{
	mg_branch_name name = mg_branch_name_of(branch->id);

	if (mg_branch_is_copy(branch->id) && mgrepl_condition_is_raised(MG_COND_OTHER_BRANCH))
		ereport(NOTICE,
				(errmsg("the new branch %s is closed, because the old cluster is running", name.text),
				 errdetail("This node is a copy, and refuses clients."),
				 errhint("See \"Which branch accepts writes\" in the manual.")));
	else if (mg_branch_outranks(branch->id, branch->parent))
		ereport(NOTICE,
				(errmsg("the new branch %s closes the old cluster", name.text),
				 errdetail("Former members refuse clients once they are in contact with this "
						   "branch. They keep their data.")));
	else
		ereport(NOTICE,
				(errmsg("the new branch %s ranks below the old cluster", name.text),
				 errdetail("If that cluster runs and comes into contact with this branch, this "
						   "branch refuses clients from then on."),
				 errhint("If this node is to replace that cluster, see \"Which branch accepts "
						 "writes\" in the manual.")));
}

/* A cluster without keys is prepared by its first invitation. */
static void
prepare_for_joiners(void)
{
	mgrepl_names_change(mgrepl_cluster_database, mgrepl_database);	/* after a failed join */
	if (mgrepl_own_key_path()[0] != '\0')
		mgrepl_first_node_set_up();
}

/*
 * A table can be without its trigger if it was made while the extension was.  To make
 * triggers here would be wrong: the cluster begins before this transaction ends, and
 * stays if it fails.
 */
Datum
mgrepl_bootstrap(PG_FUNCTION_ARGS)
{
	bool		force = !PG_ARGISNULL(0) && PG_GETARG_BOOL(0);
	bool		replace = PG_NARGS() > 1 && !PG_ARGISNULL(1) && PG_GETARG_BOOL(1);
	mg_branch	branch;

	if (replace && !force)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("replace requires force"),
				 errhint("Call mgrepl.bootstrap(force => true, replace => true).")));
	command_prepare("mgrepl.bootstrap()");
	if (!mgrepl_clustered())
	{
		mgrepl_guc_require_cluster_name();
		refuse_old_prepared();
		mgrepl_adopt_databases();
		mgrepl_founding_record();
		prepare_for_joiners();
		mgrepl_commit_wait_for_outsiders();
		mgrepl_adopt_check_main();
	}
	mgrepl_adopt_require_capture();
	command_run(MG_COMMAND_BOOTSTRAP, replace ? "replace" : force ? "force" : "");
	branch = current_branch();
	if (force && branch.id != 0)
		report_rank(&branch);
	return gtid_datum(fcinfo);
}

/* Returns NULL if the cluster has resumed, but this node does not accept writes yet. */
Datum
mgrepl_resume(PG_FUNCTION_ARGS)
{
	bool		accept_loss = PG_NARGS() > 0 && !PG_ARGISNULL(0) && PG_GETARG_BOOL(0);

	command_prepare("mgrepl.resume()");
	command_run(MG_COMMAND_RESUME, accept_loss ? "accept_loss" : "");
	for (int ms = 0; ms < RESUME_WAIT_MS; ms += COMMAND_POLL_MS)
	{
		if (mgrepl_node_may(MG_SERVE_WRITES))
			return gtid_datum(fcinfo);
		if (mgrepl_transfer_stage_runs(mgrepl_transfer_stage()))
			break;				/* it ends with a restart of the server */
		mgrepl_sleep(COMMAND_POLL_MS, MG_WAIT_PROVIDER);
	}
	ereport(NOTICE,
			(errmsg("the cluster is running, but this node does not accept writes yet"),
			 errhint("See mgrepl.conditions.")));
	PG_RETURN_NULL();
}

/* "gcomm://a, b:2" -> "a:5701,b:2"; ERROR if it is not a list of addresses. */
static char *
address_list(char *address)
{
	char	   *list = palloc(MG_ADDRESS_LIST_BYTES);

	GUC_check_errmsg_string = NULL;
	GUC_check_errdetail_string = NULL;
	GUC_check_errhint_string = NULL;
	if (!mgrepl_guc_check_cluster_address(address, list))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid cluster address \"%s\"", address),
				 GUC_check_errdetail_string ? errdetail_internal("%s", GUC_check_errdetail_string) : 0,
				 GUC_check_errhint_string ? errhint("%s", GUC_check_errhint_string) : 0));
	if (list[0] == '\0')
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("there is no address to join"),
				 errhint("Set mgrepl.cluster_address, or specify a member's address: SELECT mgrepl.join('host:port').")));
	return list;
}

/* On the node that mgreplctl init has created, mgrepl.cluster_address names only that node. */
static char *
default_address(void)
{
	char		list[MG_ADDRESS_LIST_BYTES];
	char	   *members;

	mgrepl_require_loaded();
	members = mgrepl_health_addresses();
	if (members[0] != '\0' && mgrepl_guc_check_cluster_address(mgrepl_cluster_address, list) && list[0] != '\0' &&
		(strcmp(list, mgrepl_listen_address) == 0 || strcmp(list, mgrepl_node_address) == 0))
		return members;
	return pstrdup(mgrepl_cluster_address);
}

/*
 * Returns the members' addresses for an argument that is a list of addresses or a token.  "leave"
 * is NULL, or is called once the argument has been accepted.
 */
static char *
where_to(char *where, void (*leave) (void))
{
	char	   *list;

	/* A token is copied from psql's output or from a file.  With a blank it would be quoted as a wrong address. */
	where += strspn(where, " \t\r\n");
	for (size_t len = strlen(where); len > 0 && strchr(" \t\r\n", where[len - 1]) != NULL; len--)
		where[len - 1] = '\0';
	if (mgrepl_own_key_is_token(where))
		return mgrepl_own_key_come_in(where, leave);
	list = address_list(where);
	mgrepl_own_key_require_others();
	if (leave != NULL)
		leave();
	return list;
}

static void
hide_statement(void *arg)
{
	errhidestmt(true);
	errhidecontext(true);
}

/* The log has the statement behind each of its messages.  A token in it is still good when the call has failed. */
static Datum
call_with_secret(PGFunction function, FunctionCallInfo fcinfo)
{
	ErrorContextCallback hiding = {.previous = error_context_stack, .callback = hide_statement};
	Datum		result;

	error_context_stack = &hiding;
	result = function(fcinfo);
	error_context_stack = hiding.previous;
	return result;
}

/* A member that has diverged is leaving already, and needs no turn. */
static bool
is_active_member(void)
{
	MgNodeState state = mgrepl_node_state();

	return (state == MG_NODE_SYNCED || state == MG_NODE_DONOR) &&
		pg_atomic_read_u64(&mgrepl_shared->apply_failed) == 0;
}

/*
 * Takes a closed node out of its former cluster, which needs neither a majority nor a donor any
 * more.  An attempt fails if the other members leave at the same time, and no leader remains.  The
 * next one then leaves without their consent.
 */
static void
leave_closed_cluster(void)
{
	for (int attempt = 1; attempt <= LEAVE_ATTEMPTS; attempt++)
	{
		MgNodeState state = mgrepl_node_state();

		if (pg_atomic_read_u64(&mgrepl_shared->apply_failed) != 0 ||
			!(is_active_member() || state == MG_NODE_JOINED || state == MG_NODE_NON_PRIMARY))
			return;
		if (command_try(MG_COMMAND_LEAVE, "closed", attempt < LEAVE_ATTEMPTS ? DEBUG1 : ERROR))
			return;
	}
}

/* Returns the addresses to join.  Data that belongs to no cluster is replaced, and needs no capture. */
static char *
prepare_join(char *address)
{
	char	   *list;

	if (!mgrepl_clustered())
		mgrepl_guc_check_own_address(ERROR);
	list = where_to(address != NULL ? address : default_address(), NULL);
	if (mgrepl_clustered())
		mgrepl_adopt_require_capture();
	mgrepl_guc_check_hosts(list);
	return list;
}

void
mgrepl_command_check_join(char *address)
{
	(void) prepare_join(address);
}

/* A node that has come in with a token keeps the members' addresses, so that it finds them again. */
static void
command_join(MgCommandKind kind, const char *list, bool is_invited)
{
	command_run(kind, list);
	if (is_invited)
		mgrepl_arrival_record_members(list);
}

static Datum
join(PG_FUNCTION_ARGS)
{
	char	   *address = PG_ARGISNULL(0) ? NULL : text_to_cstring(PG_GETARG_TEXT_PP(0));
	bool		is_invited = address != NULL && mgrepl_own_key_is_token(address);
	char	   *list;

	command_prepare("mgrepl.join()");
	list = prepare_join(address);

	/* A member of a superseded branch would otherwise stay with that branch's primary component. */
	if (!PG_ARGISNULL(0) && mgrepl_condition_is_raised(MG_COND_OTHER_BRANCH))
		leave_closed_cluster();

	/* The inherited settings remain after a failure, so they are reported then too. */
	PG_TRY();
	{
		command_join(MG_COMMAND_JOIN, list, is_invited);
	}
	PG_FINALLY();
	{
		mgrepl_inherit_report();
	}
	PG_END_TRY();
	if (!mgrepl_node_takes_work())
		PG_RETURN_NULL();		/* a copy is on its way: the position is that of the data which it replaces */
	return gtid_datum(fcinfo);
}

static Datum
join_while_closed(PG_FUNCTION_ARGS)
{
	mgrepl_require_loaded();
	return mgrepl_new_node_join(join, fcinfo);
}

Datum
mgrepl_join(PG_FUNCTION_ARGS)
{
	return call_with_secret(join_while_closed, fcinfo);
}

static void
require_replacing_method(void)
{
	if (mgrepl_sst_is_logical() || strcmp(mgrepl_sst_method, MGREPL_SST_METHOD_NONE) == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot rebuild this member: mgrepl.sst_method cannot replace data"),
				 errhint("Set it to \"basebackup\".")));
}

/*
 * Raises an error if a member would find no way back.  "list" has addresses, or is empty.  If the
 * member takes a turn, it may know no donor yet, because the leader grants the turn only with one.
 */
static void
require_donor(const char *list, bool takes_turn)
{
	const char *sql = "SELECT 'that is not the address of another member',"
		" 'Omit the address. To move the node to another cluster, call mgrepl.leave() first.'"
		" WHERE $1 <> '' AND NOT EXISTS (SELECT FROM mgrepl.members"
		"  WHERE NOT is_self AND address = ANY (string_to_array($1, ',')))"
		" UNION ALL SELECT coalesce(min(error), 'no other member can be a donor'),"
		"  CASE count(*) WHEN 0 THEN 'Start the other members.' ELSE concat(min(hint)) END"
		" FROM mgrepl.check_donors() HAVING coalesce(every(error IS NOT NULL), NOT $2)";
	MgRun		run;

	require_replacing_method();
	mgrepl_run_begin(&run, InvalidOid, 0);
	mgrepl_run_set("search_path", "pg_catalog, pg_temp");
	if (SPI_connect() != SPI_OK_CONNECT ||
		SPI_execute_with_args(sql, 2, (Oid[]) {TEXTOID, BOOLOID},
							  (Datum[]) {CStringGetTextDatum(list), BoolGetDatum(takes_turn)},
							  NULL, true, 1) != SPI_OK_SELECT)
		elog(ERROR, "mgrepl: could not check the donors");
	if (SPI_processed > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot rebuild this member: %s",
						SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1)),
				 errhint("%s", SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 2))));
	SPI_finish();
	mgrepl_run_end(&run);
}

static bool
is_member_behind(void)
{
	return mgrepl_node_state() == MG_NODE_JOINED &&
		pg_atomic_read_u64(&mgrepl_shared->apply_failed) == 0;
}

bool
mgrepl_command_rebuilds_member(void)
{
	return is_member_behind() || is_active_member();
}

void
mgrepl_command_check_rebuild(char *address)
{
	const char *list = address != NULL ? where_to(address, NULL) : "";
	MgTurnRefusal refusal = {0};

	require_replacing_method();
	if (mgrepl_command_rebuilds_member())
		require_donor(list, is_active_member());
	if (is_active_member())
		refusal = mgrepl_turn_check(MG_TURN_REBUILD);
	if (refusal.code != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot rebuild this node now: %s", refusal.reason),
				 errhint("%s", refusal.hint)));
}

/*
 * A member first leaves in its turn.  Its vote stays, and passes to the rebuilt node.  One that has
 * not caught up serves no clients and takes no turn, but it too leaves only if a majority remains.
 */
static Datum
rebuild(PG_FUNCTION_ARGS)
{
	char	   *address = PG_ARGISNULL(0) ? default_address() : text_to_cstring(PG_GETARG_TEXT_PP(0));
	bool		is_invited = mgrepl_own_key_is_token(address);
	const char *list;
	bool		is_behind;
	bool		is_member;

	command_prepare("mgrepl.rebuild()");
	if (is_closed() && !PG_ARGISNULL(0) && address[0] != '\0')
	{
		require_replacing_method();
		command_join(MG_COMMAND_REBUILD, where_to(address, leave_closed_cluster), is_invited);
		PG_RETURN_VOID();
	}
	is_behind = is_member_behind();
	is_member = is_behind || is_active_member();
	list = address[0] == '\0' || (is_member && PG_ARGISNULL(0)) ? "" : where_to(address, NULL);
	if (is_member)
	{
		require_donor(list, !is_behind);
		if (!is_behind || is_active_member())
			mgrepl_turn_require(MG_TURN_REBUILD, NULL, "rebuild this node");
		command_run(MG_COMMAND_LEAVE, "to rebuild");
	}
	command_join(MG_COMMAND_REBUILD, list, is_invited);
	PG_RETURN_VOID();
}

Datum
mgrepl_rebuild(PG_FUNCTION_ARGS)
{
	return call_with_secret(rebuild, fcinfo);
}

Datum
mgrepl_leave(PG_FUNCTION_ARGS)
{
	MgNodeState before;

	command_prepare("mgrepl.leave()");
	before = mgrepl_node_state();
	if (is_active_member())
		mgrepl_turn_require(MG_TURN_LEAVE, NULL, "leave the cluster");
	command_run(MG_COMMAND_LEAVE, "");
	mgrepl_preload_unguard();
	mgrepl_database_await_files(before == MG_NODE_SYNCED || before == MG_NODE_DONOR);
	if (mgrepl_cluster_address[0] != '\0' && pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_YES)
		ereport(NOTICE,
				(errmsg("this node will rejoin when its server starts, because mgrepl.cluster_address is set"),
				 errhint("To prevent this, set mgrepl.cluster_address to ''.")));
	PG_RETURN_VOID();
}

/* Without a seqno: from what the members of now may still ask for. */
Datum
mgrepl_gcache_freeze(PG_FUNCTION_ARGS)
{
	char		argument[32] = "";

	command_prepare("mgrepl.gcache_freeze()");
	if (!PG_ARGISNULL(0))
	{
		if (PG_GETARG_INT64(0) <= 0)
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("the seqno must be positive"),
					 errhint("SELECT mgrepl.gcache_unfreeze() ends a freeze.")));
		snprintf(argument, sizeof(argument), INT64_FORMAT, PG_GETARG_INT64(0));
	}
	command_run(MG_COMMAND_FREEZE, argument);
	PG_RETURN_INT64((int64) pg_atomic_read_u64(&mgrepl_shared->counters[MG_COUNTER_GCACHE_FROZEN_AT]));
}

Datum
mgrepl_gcache_unfreeze(PG_FUNCTION_ARGS)
{
	command_prepare("mgrepl.gcache_unfreeze()");
	command_run(MG_COMMAND_FREEZE, "off");
	PG_RETURN_VOID();
}

Datum
mgrepl_install_capture(PG_FUNCTION_ARGS)
{
	mgrepl_require_loaded();
	PG_RETURN_INT32(mgrepl_capture_install_all());
}

/* ---- position ---- */

Datum
mgrepl_gtid(PG_FUNCTION_ARGS)
{
	mgrepl_require_loaded();
	return gtid_datum(fcinfo);
}

/*
 * Looks every few milliseconds instead of joining the queue of those whose
 * turn it is: a reader must not cost the committers anything.
 */
Datum
mgrepl_wait_for_seqno(PG_FUNCTION_ARGS)
{
	int64		seqno = PG_GETARG_INT64(0);
	int32		timeout_ms = PG_GETARG_INT32(1);

	mgrepl_require_loaded();
	if (timeout_ms < 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the timeout must not be negative")));
	if (seqno <= 0)
		PG_RETURN_BOOL(true);
	if (RecoveryInProgress())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("a standby cannot wait for a seqno"),
				 errhint("Call it on a member of the cluster.")));
	if (!mgrepl_clustered())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node is not in a cluster")));

	if (timeout_ms <= 0)
		PG_RETURN_BOOL(mgrepl_order_committed() >= (uint64) seqno);
	PG_RETURN_BOOL(mgrepl_wait(MG_REACHED_COMMITTED_HERE, (uint64) seqno, mgrepl_deadline(timeout_ms), MG_WAIT_CATCH_UP, 0));
}

/* ---- views ---- */

/* What the views show, copied under the lock so that it is of one moment. */
typedef struct StatusCopy
{
	mg_uuid		uuid;
	mg_branch	branch;
	char		other_branch[MG_REASON_BYTES_MAX];
	char		kept_by[sizeof(mgrepl_shared->kept_by)];
	bool		keeps_votes;
	uint64		view_id;
	uint64		epoch;
	uint64		log_last;
	uint32		self_id;
	uint32		leader_id;
	uint32		n_members;
	MgMemberInfo members[MG_MEMBERS_MAX];
	char		state_reason[MG_REASON_BYTES_MAX];
} StatusCopy;

static StatusCopy *
status_copy(void)
{
	StatusCopy *copy = palloc(sizeof(StatusCopy));

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	copy->uuid = mgrepl_shared->uuid;
	copy->branch = mgrepl_shared->branch;
	memcpy(copy->other_branch, mgrepl_shared->other_branch, sizeof(copy->other_branch));
	memcpy(copy->kept_by, mgrepl_shared->kept_by, sizeof(copy->kept_by));
	copy->keeps_votes = mgrepl_shared->voters.are_kept;
	copy->view_id = mgrepl_shared->view_id;
	copy->epoch = mgrepl_shared->epoch;
	copy->log_last = mgrepl_shared->log_last;
	copy->self_id = mgrepl_shared->self_id;
	copy->leader_id = mgrepl_shared->leader_id;
	copy->n_members = Min(mgrepl_shared->n_members, MG_MEMBERS_MAX);
	memcpy(copy->members, mgrepl_shared->members, sizeof(copy->members));
	memcpy(copy->state_reason, mgrepl_shared->state_reason, sizeof(copy->state_reason));
	LWLockRelease(mgrepl_shared->status_lock);
	return copy;
}

static void
put_row(ReturnSetInfo *rsinfo, const char *name, const char *value, const char *description)
{
	Datum		values[3];
	bool		nulls[3] = {false, value == NULL, false};

	values[0] = CStringGetTextDatum(name);
	values[1] = value ? CStringGetTextDatum(value) : (Datum) 0;
	values[2] = CStringGetTextDatum(description);
	tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
}

static void
put_number(ReturnSetInfo *rsinfo, const char *name, uint64 value, const char *description)
{
	put_row(rsinfo, name, psprintf(UINT64_FORMAT, value), description);
}

/* What could not be applied is told with the row's key, and the view is everybody's. */
static bool
may_see_reason(void)
{
	return pg_atomic_read_u64(&mgrepl_shared->apply_failed) == 0 ||
		has_privs_of_role(GetUserId(), ROLE_PG_READ_ALL_STATS);
}

static void
put_node_rows(ReturnSetInfo *rsinfo, const StatusCopy *status)
{
	MgNodeState state = mgrepl_node_state_for_clients();
	char		uuid[MG_UUID_TEXT_BYTES];
	const char *leader = NULL;
	uint64		published;
	uint64		next;
	char		who[MG_REASON_BYTES_MAX];
	char		damage[MG_REASON_BYTES_MAX];

	for (uint32 i = 0; i < status->n_members; i++)
		if (status->members[i].id == status->leader_id && status->leader_id != 0)
			leader = status->members[i].name;
	mg_uuid_format(&status->uuid, uuid);
	published = mgrepl_order_published();

	put_row(rsinfo, "node_name", mgrepl_node_name, "name of this node");
	put_row(rsinfo, "node_state", mgrepl_node_state_name(state), "state of this node");
	put_row(rsinfo, "node_state_reason", !may_see_reason() ? "<insufficient privilege>" :
			mgrepl_node_state_is_stale() ? "the provider process is stalled; this node's state might be out of date" :
			status->state_reason[0] ? mgrepl_health_add_transfer_error(mgrepl_transfer_add_rebuild_status(status->state_reason)) :
			RecoveryInProgress() ? "a standby of a node is not a cluster member" : NULL, "reason for the node's state");
	put_row(rsinfo, "conditions", mgrepl_condition_codes(), "codes of this node's rows in mgrepl.conditions, separated by commas");
	put_row(rsinfo, "desynced", mgrepl_donor_why(),
			"why this node is exempt from flow control: state transfers to joiners, or mgrepl.desync()");
	put_row(rsinfo, "data_independent", mgrepl_data_is_independent() ? "yes" : "no",
			"whether this node's data counts towards rebuilding another node");
	put_row(rsinfo, "file_check", mgrepl_damage_check_is_running() ? "running" : NULL,
			"whether this node is checking its data files at full speed, as it does for a joiner");
	put_row(rsinfo, "damage", mgrepl_damage_reason(damage) ? damage : NULL,	/* after file_check, whose end it can explain */
			"the read error that shows this node's data files to be damaged");
	put_number(rsinfo, "maintenance_queue", mgrepl_tasks_count(),
			   "ANALYZE, VACUUM and REINDEX tasks that this node still has to repeat for other nodes");
	put_row(rsinfo, "cluster_name", mgrepl_cluster_name, "name of the cluster");
	put_row(rsinfo, "cluster_uuid", mg_uuid_is_zero(&status->uuid) ? NULL : uuid,
			"identity of the cluster's history");
	put_row(rsinfo, "branch", mg_uuid_is_zero(&status->uuid) ? NULL : mg_branch_name_of(status->branch.id).text,
			"branch of that history; each forced bootstrap starts a new one");
	put_row(rsinfo, "branch_parent", status->branch.id == 0 ? NULL : mg_branch_name_of(status->branch.parent).text,
			"branch from which this one was started");
	put_row(rsinfo, "branch_seqno", status->branch.id == 0 ? NULL : psprintf(UINT64_FORMAT, status->branch.seqno),
			"last seqno that this branch took over from its parent");
	put_row(rsinfo, "other_branch", status->other_branch[0] != '\0' ? status->other_branch : NULL,
			"branch and address of a node of this cluster that is on another branch");
	put_number(rsinfo, "view_id", status->view_id, "number of the current view");
	put_number(rsinfo, "epoch", status->epoch, "epoch of the current leader");
	put_number(rsinfo, "cluster_size", status->n_members, "number of members in the current view");
	put_row(rsinfo, "quorum", status->n_members == 0 ? NULL : status->keeps_votes ? "voters" : "members",
			"voters if nodes that stop or are evicted keep their votes, otherwise members");
	put_row(rsinfo, "missing_transactions", status->kept_by[0] != '\0' ? status->kept_by : NULL,
			"nodes that have kept transactions which the cluster lacks, and their seqnos");
	put_row(rsinfo, "primary", state == MG_NODE_SYNCED || state == MG_NODE_DONOR ? "on" : "off",
			"whether this node is in the primary component");
	put_row(rsinfo, "leader", leader, "name of the member that orders the writesets");
	put_number(rsinfo, "committed_seqno", mgrepl_order_committed(),
			   "seqno up to which all writesets are committed on this node");
	put_number(rsinfo, "delivered", published, "seqno up to which all writesets are ordered and certified on this node");
	put_row(rsinfo, "next_commit", mgrepl_order_next(&next, who, sizeof(who)) ? psprintf("seqno " UINT64_FORMAT ": %s", next, who) : NULL,
			"next writeset to commit on this node and the process responsible; empty if all delivered writesets are committed");
	put_number(rsinfo, "log_last", status->log_last,
			   "last seqno in this node's writeset log; if members are permanently lost, bootstrap the node with the highest value");
	put_number(rsinfo, "flushed_everywhere", pg_atomic_read_u64(&mgrepl_shared->reached[MG_REACHED_FLUSHED_EVERYWHERE]),
			   "seqno up to which all writesets are flushed on every member that is not suspected; 0 if no majority is reachable");
	put_number(rsinfo, "applied_everywhere", pg_atomic_read_u64(&mgrepl_shared->reached[MG_REACHED_APPLIED_EVERYWHERE]),
			   "seqno up to which all writesets are committed on every member that is not suspected; 0 if no majority is reachable");
	put_row(rsinfo, "gtid", mgrepl_position_text(mgrepl_order_committed()), "position of this node's data");
	put_row(rsinfo, "encrypted", pg_atomic_read_u32(&mgrepl_shared->encrypted) != 0 ? "on" : "off",
			"whether nodes use keys to authenticate each other and encrypt their traffic");
	put_number(rsinfo, "protocol_version", MG_PROTOCOL_VERSION, "version of the replication protocol");
	put_row(rsinfo, "version", MGREPL_VERSION, "version of mgrepl");
	put_row(rsinfo, "commit", mg_build_commit, "Git commit that this library was built from");
	put_row(rsinfo, "since", DatumGetCString(DirectFunctionCall1(timestamptz_out, TimestampTzGetDatum(mgrepl_counters_since()))),
			"start of counting: server start or the last mgrepl.stat_reset()");
}

Datum
mgrepl_status_rows(PG_FUNCTION_ARGS)
{
	static const struct
	{
		const char *name;
		const char *description;
	}			names[] = {
#define X(symbol, name, description) {name, description},
		MGREPL_COUNTERS(X)
#undef X
	};
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;

	mgrepl_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	put_node_rows(rsinfo, status_copy());
	for (int i = 0; i < MG_COUNTER_COUNT; i++)
		put_number(rsinfo, names[i].name,
				   mgrepl_counter_since_reset((MgCounter) i), names[i].description);
	return (Datum) 0;
}

Datum
mgrepl_member_rows(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	StatusCopy *status;

	mgrepl_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	status = status_copy();
	for (uint32 i = 0; i < status->n_members; i++)
	{
		const MgMemberInfo *member = &status->members[i];
		Datum		values[19];		/* SQL objects of the version before take the first 16 */
		bool		nulls[19] = {0};
		int			c = 0;

		values[c++] = Int64GetDatum(member->id);
		values[c++] = CStringGetTextDatum(member->name);
		values[c++] = CStringGetTextDatum(member->address);
		nulls[c] = member->sql_address[0] == '\0';
		values[c++] = CStringGetTextDatum(member->sql_address);
		values[c++] = CStringGetTextDatum(member->role == MG_ROLE_ARBITRATOR ? "arbitrator" : "data");
		values[c++] = Int32GetDatum((int32) member->weight);
		values[c++] = Int32GetDatum((int32) member->segment);
		values[c++] = Int64GetDatum((int64) member->life);
		values[c++] = BoolGetDatum(member->leader);
		values[c++] = BoolGetDatum(member->self);
		values[c++] = BoolGetDatum(member->synced);
		values[c++] = BoolGetDatum(member->desynced);
		values[c++] = Int64GetDatum((int64) member->held);
		values[c++] = Int64GetDatum((int64) member->flushed);
		values[c++] = Int64GetDatum((int64) member->committed);
		values[c++] = Int64GetDatum(member->silent_ms);
		values[c++] = Int64GetDatum((int64) member->lag_bytes);
		values[c++] = Int64GetDatum(member->lag_ms);
		values[c++] = Int64GetDatum((int64) (member->held_back_us / 1000));
		tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
	}
	return (Datum) 0;
}
