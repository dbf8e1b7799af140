/*
 * pg/patch/internals.c - start-up checks of what mgrepl assumes about PostgreSQL's internals.
 *
 * A minor release, a vendor's patch or another library can invalidate these assumptions, and
 * the result would otherwise be a failed applier or a diverged node much later.  However,
 * refusing to start is an outage.  A check therefore raises FATAL only if it has evidence, and
 * WARNING if its result is inconclusive.
 */
#include "postgres.h"

#include <dlfcn.h>
#include <link.h>

#include "access/tableam.h"
#include "access/twophase.h"
#include "fmgr.h"
#include "parser/parse_node.h"
#include "utils/builtins.h"
#include "utils/fmgrtab.h"
#include "utils/memutils.h"

#include "pg/patch/error_texts.h"
#include "pg/patch/internals.h"
#include "pg/util/compat.h"
#include "pg/util/late_symbols.h"

/* The server executable, as mapped into this process */
typedef struct Executable
{
	uintptr_t	start;			/* bounds of all its segments */
	uintptr_t	end;
	const char *strings;		/* the segment with its string literals, or NULL */
	size_t		strings_len;
} Executable;

/* Every build of the server contains this.  If the search misses it, the search is at fault. */
#define CONTROL_TEXT		"out of memory"

#ifdef USE_ASSERT_CHECKING
#define BUILT_WITH_ASSERTIONS	true
#else
#define BUILT_WITH_ASSERTIONS	false
#endif

#ifdef USE_LZ4
#define BUILT_WITH_LZ4		true
#else
#define BUILT_WITH_LZ4		false
#endif

static Executable executable;

/* For each entry of fmgr_builtins, the function before mgrepl was loaded, and mgrepl's or NULL */
static PGFunction *builtins_before;
static PGFunction *builtins_ours;

/* The heap's callbacks as mgrepl left them */
static TableAmRoutine heap_ours;

static void
report_mismatch(int elevel, const char *detail)
{
	ereport(elevel,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 elevel == FATAL ?
			 errmsg("mgrepl does not support this build of PostgreSQL") :
			 errmsg("mgrepl could not verify that it supports this build of PostgreSQL"),
			 errdetail_internal("%s", detail),
			 errhint("This mgrepl was built for PostgreSQL %s. Use that release, or a build of "
					 "mgrepl that supports this server.", PG_VERSION)));
}

static int
running_version(void)
{
	return pg_strtoint32(GetConfigOption("server_version_num", false, false));
}

static void
report_release(const char *detail, const char *hint)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("mgrepl does not support this build of PostgreSQL"),
			 errdetail_internal("%s", detail),
			 errhint("%s", hint)));
}

/*
 * PG_MODULE_MAGIC makes the server reject a library of another major version, and compat.h
 * rejects unknown major versions at build time.  That leaves the minor version.
 */
void
mgrepl_internals_check_release(void)
{
	int			major = running_version() / 10000;
	int			minor = running_version() % 10000;

	if (major != MG_PG_MAJOR)
		report_mismatch(FATAL, psprintf("The server has major version %d.", major));
	if (minor < MG_PG_OLDEST_MINOR)
		report_release(psprintf("The server has version %d.%d; mgrepl requires %d.%d or later.",
								major, minor, major, MG_PG_OLDEST_MINOR),
					   "Install the latest minor release of PostgreSQL.");
	if (MgServerLacksHeaderCalls())
		report_release(psprintf("The server has version %d.%d, and lacks functions that a "
								"library built for %s calls.", major, minor, PG_VERSION),
					   "Install the latest minor release, or build mgrepl for this one.");
}

/*
 * PostgreSQL keeps its ABI for libraries built against earlier minor releases, but a later release
 * can add a field in what was padding, which an earlier server does not initialize.
 */
static void
check_version(void)
{
	if (running_version() % 10000 < MG_PG_MINOR)
		report_mismatch(WARNING, "The server is older than the headers mgrepl was built with.");
}

/* Callback for dl_iterate_phdr().  "literal" is the address of a string literal of the server. */
static int
find_executable(struct dl_phdr_info *info, size_t size, void *literal)
{
	Executable	object = {.start = UINTPTR_MAX};

	for (int i = 0; i < info->dlpi_phnum; i++)
	{
		const ElfW(Phdr) *segment = &info->dlpi_phdr[i];
		uintptr_t	start = info->dlpi_addr + segment->p_vaddr;
		uintptr_t	offset = (uintptr_t) literal - start;

		if (segment->p_type != PT_LOAD)
			continue;
		object.start = Min(object.start, start);
		object.end = Max(object.end, start + segment->p_memsz);
		if (offset < segment->p_filesz)
		{
			object.strings = (const char *) literal - offset;
			object.strings_len = segment->p_filesz;
		}
	}
	if (object.strings == NULL)
		return 0;
	executable = object;
	return 1;
}

static void
check_texts(void)
{
	const char *start = executable.strings;
	const char *from = start;
	size_t		len = executable.strings_len;

	if (start == NULL || memmem(start, len, CONTROL_TEXT, strlen(CONTROL_TEXT)) == NULL)
	{
		report_mismatch(WARNING, "The messages of the server executable could not be located.");
		return;
	}
	for (size_t i = 0; i < mgrepl_n_server_texts; i++)
	{
		const MgServerText *wanted = &mgrepl_server_texts[i];
		const char *found = memmem(from, len - (from - start), wanted->text, wanted->len);

		if (found == NULL)
			found = memmem(start, len, wanted->text, wanted->len);
		if (found != NULL)
			from = found;
		else
			report_mismatch(FATAL,
							psprintf("The server executable does not contain the text \"%s\", "
									 "by which mgrepl recognizes an error or a query.",
									 wanted->text));
	}
}

/* Returns the record of a parameter that mgrepl reads or modifies directly. */
static struct config_generic *
require_setting(const char *name, enum config_type type)
{
	struct config_generic *setting = MgFindSetting(name);

	if (setting == NULL || setting->vartype != type)
		report_mismatch(FATAL, psprintf("Parameter \"%s\" is missing or has another type.", name));
	return setting;
}

static void
require_layout(bool as_expected, const char *what)
{
	if (!as_expected)
		report_mismatch(FATAL, psprintf("The server's %s is not as mgrepl expects.", what));
}

/* "variable" follows the generic part of a record, so its value also confirms that part's size. */
static void
check_settings(void)
{
	struct config_generic *level = require_setting("log_min_messages", MG_LOG_LEVEL_TYPE);
	struct config_generic *path = require_setting("dynamic_library_path", PGC_STRING);
	struct config_generic *prepared = require_setting("max_prepared_transactions", PGC_INT);

	require_layout(MgSetsLogLevels(level), "record of parameter \"log_min_messages\"");
	require_layout(MgSettingOfType(string, path)->variable == &Dynamic_library_path,
				   "record of parameter \"dynamic_library_path\"");
	require_layout(MgSettingOfType(int, prepared)->variable == &max_prepared_xacts,
				   "record of parameter \"max_prepared_transactions\"");
	(void) require_setting("in_hot_standby", PGC_BOOL);
	(void) require_setting("transaction_read_only", PGC_BOOL);
	(void) require_setting("default_transaction_read_only", PGC_BOOL);
	(void) require_setting(MG_ORIGINS_SETTING, PGC_INT);
	if (MgFindSetting("old_snapshot_threshold") != NULL)	/* removed in PostgreSQL 17 */
		(void) require_setting("old_snapshot_threshold", PGC_INT);
}

static void
require_option(const char *option, bool server_has, bool library_has)
{
	if (server_has != library_has)
		ereport(FATAL,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("mgrepl does not support this build of PostgreSQL"),
				 errdetail("The server was built %s %s, but mgrepl was built for a server %s it.",
						   server_has ? "with" : "without", option,
						   library_has ? "with" : "without"),
				 errhint("Build mgrepl with PG_CONFIG set to the pg_config of this server.")));
}

/*
 * PG_MODULE_MAGIC covers neither option.  Assertions enlarge MemoryContextMethods, which mgrepl
 * copies.  USE_LZ4 decides which compressed values an applier may store as they are.
 */
static void
check_build_options(void)
{
	struct config_generic *assertions = require_setting("debug_assertions", PGC_BOOL);
	struct config_generic *compression = require_setting("default_toast_compression", PGC_ENUM);
	int			method;

	require_option("--enable-cassert", *MgSettingOfType(bool, assertions)->variable,
				   BUILT_WITH_ASSERTIONS);
	require_option("--with-lz4",
				   config_enum_lookup_by_name(MgSettingOfType(enum, compression), "lz4", &method),
				   BUILT_WITH_LZ4);
}

/* pg/ddl/constants.c finds the parser's state through the innermost error context callback. */
static void
check_parser_callback(void)
{
	ParseState	parser = {0};
	ParseCallbackState state = {0};
	bool		as_expected;

	setup_parser_errposition_callback(&state, &parser, -1);
	as_expected = error_context_stack == &state.errcallback &&
		state.errcallback.arg == &state && state.pstate == &parser;
	cancel_parser_errposition_callback(&state);
	require_layout(as_expected, "ParseCallbackState");
}

void
mgrepl_internals_check(void)
{
	check_version();
	(void) dl_iterate_phdr(find_executable, unconstify(char *, fmgr_builtins[0].funcName));
	check_texts();
	check_settings();
	check_build_options();
	check_parser_callback();
	require_layout(GetHeapamTableAmRoutine()->type == T_TableAmRoutine, "numbering of node tags");

	builtins_before = MemoryContextAlloc(TopMemoryContext, fmgr_nbuiltins * sizeof(PGFunction));
	for (int i = 0; i < fmgr_nbuiltins; i++)
		builtins_before[i] = fmgr_builtins[i].func;
}

static void
report_conflict(const char *what, const void *replacement, const char *hint)
{
	Dl_info		library;
	bool		is_known = dladdr(replacement, &library) != 0 && library.dli_fname != NULL;

	ereport(FATAL,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("mgrepl and another library both replace %s", what),
			 is_known ? errdetail("The other library is \"%s\".", library.dli_fname) : 0,
			 errhint("%s", hint)));
}

static void
report_builtin_conflict(const FmgrBuiltin *builtin, PGFunction replacement)
{
	report_conflict(psprintf("built-in function \"%s\"", builtin->funcName), replacement,
					"Remove one of the libraries from \"shared_preload_libraries\".");
}

/*
 * mgrepl's heap callbacks call the ones that they replace, so a library loaded earlier is no
 * problem.  Whether a library loaded later does the same is unknown.
 */
static void
check_heap_callback(const char *name, const void *now, const void *ours)
{
	if (now != ours)
		report_conflict(psprintf("heap callback \"%s\"", name), now,
						"List mgrepl after the other library in \"shared_preload_libraries\".");
}

/* By now, all preloaded libraries have been initialized and the process array exists. */
void
mgrepl_internals_check_at_shmem_startup(void)
{
	const TableAmRoutine *heap = GetHeapamTableAmRoutine();

	for (int i = 0; i < fmgr_nbuiltins; i++)
		if (builtins_ours[i] != NULL && fmgr_builtins[i].func != builtins_ours[i])
			report_builtin_conflict(&fmgr_builtins[i], fmgr_builtins[i].func);
	check_heap_callback("scan_begin", heap->scan_begin, heap_ours.scan_begin);
	check_heap_callback("tuple_insert", heap->tuple_insert, heap_ours.tuple_insert);
	check_heap_callback("multi_insert", heap->multi_insert, heap_ours.multi_insert);
	check_heap_callback("tuple_insert_speculative", heap->tuple_insert_speculative,
						heap_ours.tuple_insert_speculative);
	check_heap_callback("tuple_complete_speculative", heap->tuple_complete_speculative,
						heap_ours.tuple_complete_speculative);
	check_heap_callback("tuple_update", heap->tuple_update, heap_ours.tuple_update);
	check_heap_callback("tuple_delete", heap->tuple_delete, heap_ours.tuple_delete);
	check_heap_callback("tuple_lock", heap->tuple_lock, heap_ours.tuple_lock);
	check_heap_callback("index_fetch_tuple", heap->index_fetch_tuple, heap_ours.index_fetch_tuple);
	check_heap_callback("index_build_range_scan", heap->index_build_range_scan,
						heap_ours.index_build_range_scan);

	/* mgrepl computes process numbers from addresses.  Prepared transactions come last. */
	require_layout(PreparedXactProcs == ProcGlobal->allProcs + ProcGlobal->allProcCount,
				   "array of PGPROC structures");
}

/*
 * mgrepl's replacements call PostgreSQL's functions by name, which would silently disable an
 * earlier replacement.  Other libraries are free to replace functions that mgrepl does not.
 */
void
mgrepl_internals_check_replacements(void)
{
	builtins_ours = MemoryContextAllocZero(TopMemoryContext, fmgr_nbuiltins * sizeof(PGFunction));
	for (int i = 0; i < fmgr_nbuiltins; i++)
	{
		uintptr_t	before = (uintptr_t) builtins_before[i];

		if (fmgr_builtins[i].func == builtins_before[i])
			continue;
		if (executable.strings != NULL && (before < executable.start || before >= executable.end))
			report_builtin_conflict(&fmgr_builtins[i], builtins_before[i]);
		builtins_ours[i] = fmgr_builtins[i].func;
	}
	pfree(builtins_before);
	heap_ours = *GetHeapamTableAmRoutine();
}
