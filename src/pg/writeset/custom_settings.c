/*
 * pg/writeset/custom_settings.c - see custom_settings.h.
 *
 * Other events can follow the statement's while it runs, so its event cannot change its length.
 */
#include "pg/writeset/custom_settings.h"

#include "access/parallel.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "storage/shmem.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/memutils.h"

#include "pg/patch/builtins.h"
#include "pg/writeset/open_writeset.h"

/* A name of these characters has no dot and is unknown, so appliers skip it. */
#define FILLER	'-'

#define WORKER_WORDS	64

typedef struct Blank
{
	const char *name;
	const char *value;
	uint64		name_at;		/* offset of the name's characters in the body or the writeset */
	uint64		value_at;		/* the same for the value */
} Blank;

typedef struct Scope
{
	struct Scope *outer;
	MemoryContext memory;		/* holds this struct and its lists */
	bool		watches;		/* reads count from now on */
	List	   *read;			/* names of the settings that were read, each once */
	List	   *blanks;			/* in the order of the writeset */
} Scope;

/* The settings that one leader's parallel workers have read.  Equal hashes only send too much. */
typedef struct WorkerReads
{
	pg_atomic_uint32 is_watched;	/* the leader counts reads */
	pg_atomic_uint32 hashes[WORKER_WORDS];	/* a bit for the hash of each name */
} WorkerReads;

static Scope *innermost = NULL;

/* The outermost scope that counts reads, or NULL */
static const Scope *first_watcher = NULL;

/* A setting was read since the caches were last reset, so a cached plan can contain its value. */
static bool may_be_cached = false;

static WorkerReads *worker_reads;	/* by the leader's proc number */

/* ---- parallel workers ---- */

Size
mgrepl_custom_settings_shmem_size(void)
{
	return mul_size(MaxBackends, sizeof(WorkerReads));
}

void
mgrepl_custom_settings_shmem_init(void)
{
	bool		found;

	worker_reads = ShmemInitStruct("mgrepl custom settings", mgrepl_custom_settings_shmem_size(),
								   &found);
	for (int i = 0; !found && i < MaxBackends; i++)
	{
		pg_atomic_init_u32(&worker_reads[i].is_watched, 0);
		for (int word = 0; word < WORKER_WORDS; word++)
			pg_atomic_init_u32(&worker_reads[i].hashes[word], 0);
	}
}

static WorkerReads *
reads_of_workers(void)
{
	const PGPROC *leader = MyProc->lockGroupLeader != NULL ? MyProc->lockGroupLeader : MyProc;

	return &worker_reads[leader - ProcGlobal->allProcs];
}

static bool
is_watched_worker(void)
{
	return IsParallelWorker() && pg_atomic_read_u32(&reads_of_workers()->is_watched) != 0;
}

/* Returns the word that has the bit of this name, and sets *bit.  Case does not matter. */
static pg_atomic_uint32 *
find_bit(const char *name, uint32 *bit)
{
	uint32		hash = 0;

	for (; *name != '\0'; name++)
		hash = murmurhash32(hash ^ pg_ascii_tolower((unsigned char) *name));
	*bit = (uint32) 1 << hash % 32;
	return &reads_of_workers()->hashes[hash / 32 % WORKER_WORDS];
}

static void
watch_workers(void)
{
	WorkerReads *reads = reads_of_workers();

	for (int word = 0; word < WORKER_WORDS; word++)
		pg_atomic_write_u32(&reads->hashes[word], 0);
	pg_atomic_write_u32(&reads->is_watched, 1);
}

static void
report_to_leader(const char *name)
{
	uint32		bit;
	pg_atomic_uint32 *word = find_bit(name, &bit);

	if ((pg_atomic_read_u32(word) & bit) == 0)
		(void) pg_atomic_fetch_or_u32(word, bit);
}

static bool
has_worker_read(const char *name)
{
	uint32		bit;
	pg_atomic_uint32 *word = find_bit(name, &bit);

	return (pg_atomic_read_u32(word) & bit) != 0;
}

/* ---- scopes ---- */

void
mgrepl_custom_settings_begin(void)
{
	MemoryContext memory = AllocSetContextCreate(TopMemoryContext, "mgrepl custom settings",
												 ALLOCSET_SMALL_SIZES);
	Scope	   *scope = MemoryContextAlloc(memory, sizeof(Scope));

	*scope = (Scope) {.outer = innermost,.memory = memory};
	innermost = scope;
}

void
mgrepl_custom_settings_end(void)
{
	MemoryContext memory = innermost->memory;

	if (innermost == first_watcher)
	{
		pg_atomic_write_u32(&reads_of_workers()->is_watched, 0);
		first_watcher = NULL;
	}
	innermost = innermost->outer;
	MemoryContextDelete(memory);
}

/* ---- reads ---- */

static bool
has_read(const Scope *scope, const char *name)
{
	ListCell   *cell;

	foreach(cell, scope->read)
		if (pg_strcasecmp(lfirst(cell), name) == 0)
			return true;
	return false;
}

static bool
is_placeholder(const char *name)
{
	return strchr(name, '.') != NULL &&
		(GetConfigOptionFlags(name, true) & GUC_CUSTOM_PLACEHOLDER) != 0;
}

void
mgrepl_custom_settings_watch(void)
{
	innermost->watches = true;
	if (first_watcher == NULL)
	{
		first_watcher = innermost;
		watch_workers();
	}

	/* Plans and index expressions keep the results of immutable functions, which must run again. */
	if (may_be_cached)
	{
		InvalidateSystemCaches();
		may_be_cached = false;
	}
}

/* Returns false if no read could change what is known. */
static inline bool
needs_reads(void)
{
	return !may_be_cached || first_watcher != NULL || is_watched_worker();
}

void
mgrepl_custom_settings_note_read(const char *name)
{
	if (!needs_reads() || strchr(name, '.') == NULL || !is_placeholder(name))
		return;
	may_be_cached = true;
	if (is_watched_worker())
		report_to_leader(name);
	for (Scope *scope = innermost; scope != NULL; scope = scope->outer)
		if (scope->watches && !has_read(scope, name))
		{
			MemoryContext caller = MemoryContextSwitchTo(scope->memory);

			scope->read = lappend(scope->read, pstrdup(name));
			MemoryContextSwitchTo(caller);
		}
}

Datum
mgrepl_custom_settings_read(PG_FUNCTION_ARGS)
{
	if (needs_reads())
	{
		char	   *name = TextDatumGetCString(PG_GETARG_DATUM(0));

		mgrepl_custom_settings_note_read(name);
		pfree(name);
	}
	return PG_NARGS() == 1 ? show_config_by_name(fcinfo) : show_config_by_name_missing_ok(fcinfo);
}

void
mgrepl_custom_settings_install(void)
{
	static const MgReplacement replacements[] = {
		{F_CURRENT_SETTING_TEXT, mgrepl_custom_settings_read},
		{F_CURRENT_SETTING_TEXT_BOOL, mgrepl_custom_settings_read},
	};

	mgrepl_builtins_replace(replacements, lengthof(replacements));
}

bool
mgrepl_custom_settings_is_withheld(const char *name)
{
	for (const Scope *scope = innermost; scope != NULL; scope = scope->outer)
		if (has_read(scope, name))
			return false;
	return is_placeholder(name) && !(first_watcher != NULL && has_worker_read(name));
}

/* ---- blanks ---- */

/* Appends as many fillers as the text has bytes, and returns the offset of the first. */
static uint64
put_fillers(mg_buf *body, const char *text)
{
	size_t		len = strlen(text);
	char	   *fillers = memset(pstrdup(text), FILLER, len);

	mg_buf_put_text(body, fillers);
	pfree(fillers);
	return body->len - len;
}

List *
mgrepl_custom_settings_put_blank(List *blanks, mg_buf *body, const char *name, const char *value)
{
	Blank	   *blank = palloc(sizeof(Blank));

	blank->name = name;
	blank->value = value;
	blank->name_at = put_fillers(body, name);
	blank->value_at = put_fillers(body, value);
	return lappend(blanks, blank);
}

void
mgrepl_custom_settings_keep_blanks(const List *blanks, uint64 position)
{
	MemoryContext caller;
	ListCell   *cell;

	if (innermost == NULL)
		return;
	caller = MemoryContextSwitchTo(innermost->memory);
	foreach(cell, blanks)
	{
		const Blank *blank = lfirst(cell);
		Blank	   *kept = palloc(sizeof(Blank));

		kept->name = pstrdup(blank->name);
		kept->value = pstrdup(blank->value);
		kept->name_at = position + blank->name_at;
		kept->value_at = position + blank->value_at;
		innermost->blanks = lappend(innermost->blanks, kept);
	}
	MemoryContextSwitchTo(caller);
}

void
mgrepl_custom_settings_cut_back(uint64 bytes)
{
	for (Scope *scope = innermost; scope != NULL; scope = scope->outer)
		while (scope->blanks != NIL && ((const Blank *) llast(scope->blanks))->name_at >= bytes)
			scope->blanks = list_delete_last(scope->blanks);
}

void
mgrepl_custom_settings_fill_blanks(void)
{
	ListCell   *cell;

	foreach(cell, innermost->blanks)
	{
		const Blank *blank = lfirst(cell);

		if (mgrepl_custom_settings_is_withheld(blank->name))
			continue;
		mgrepl_open_overwrite(blank->name_at, blank->name, strlen(blank->name));
		mgrepl_open_overwrite(blank->value_at, blank->value, strlen(blank->value));
	}
}
