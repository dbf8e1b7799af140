/*
 * pg/writeset/custom_settings.c - see custom_settings.h.
 *
 * Other events can follow the statement's while it runs, so its event cannot change its length.
 */
#include "pg/writeset/custom_settings.h"

#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "pg/patch/builtins.h"
#include "pg/writeset/open_writeset.h"

/* A name of these characters has no dot and is unknown, so appliers skip it. */
#define FILLER	'-'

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

static Scope *innermost = NULL;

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
	return (GetConfigOptionFlags(name, true) & GUC_CUSTOM_PLACEHOLDER) != 0;
}

void
mgrepl_custom_settings_watch(void)
{
	innermost->watches = true;
}

void
mgrepl_custom_settings_note_read(const char *name)
{
	for (Scope *scope = innermost; scope != NULL; scope = scope->outer)
		if (scope->watches && !has_read(scope, name) && is_placeholder(name))
		{
			MemoryContext caller = MemoryContextSwitchTo(scope->memory);

			scope->read = lappend(scope->read, pstrdup(name));
			MemoryContextSwitchTo(caller);
		}
}

static Datum
read_setting(PG_FUNCTION_ARGS)
{
	if (unlikely(innermost != NULL))
		mgrepl_custom_settings_note_read(TextDatumGetCString(PG_GETARG_DATUM(0)));
	return PG_NARGS() == 1 ? show_config_by_name(fcinfo) : show_config_by_name_missing_ok(fcinfo);
}

void
mgrepl_custom_settings_install(void)
{
	static const MgReplacement replacements[] = {
		{F_CURRENT_SETTING_TEXT, read_setting},
		{F_CURRENT_SETTING_TEXT_BOOL, read_setting},
	};

	mgrepl_builtins_replace(replacements, lengthof(replacements));
}

bool
mgrepl_custom_settings_is_withheld(const char *name)
{
	for (const Scope *scope = innermost; scope != NULL; scope = scope->outer)
		if (has_read(scope, name))
			return false;
	return is_placeholder(name);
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
