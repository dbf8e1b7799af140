/*
 * pg/patch/builtins.c - functions of ours in the place of PostgreSQL's own.
 *
 * The table is constant: it lies in memory that is not to be written.  Its pages
 * are made writable for a moment, by the postmaster, before it has children.
 */
#include "postgres.h"

#include <link.h>
#include <sys/mman.h>
#include <unistd.h>

#include "access/htup_details.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "utils/builtins.h"
#include "utils/fmgrtab.h"
#include "utils/syscache.h"

#include "core/base.h"
#include "pg/patch/builtins.h"
#include "pg/patch/patches.h"

static MgReplacement replaced[MG_REPLACEMENTS_MAX];
static int	n_replaced = 0;

/* CREATE FUNCTION ... LANGUAGE internal gives a built-in function another name. */
static Oid
builtin_behind(Oid function)
{
	HeapTuple	tuple = function >= FirstNormalObjectId ? SearchSysCache1(PROCOID, ObjectIdGetDatum(function)) : NULL;
	bool		isnull;

	if (!HeapTupleIsValid(tuple))
		return function;
	if (((Form_pg_proc) GETSTRUCT(tuple))->prolang == INTERNALlanguageId && ((Form_pg_proc) GETSTRUCT(tuple))->prokind == PROKIND_FUNCTION)
		function = fmgr_internal_function(TextDatumGetCString(SysCacheGetAttr(PROCOID, tuple, Anum_pg_proc_prosrc, &isnull)));
	ReleaseSysCache(tuple);
	return function;
}

/* Compiled expressions call built-in functions by their names, unless there is a hook on them. */
bool
mgrepl_builtins_is_replaced(Oid function)
{
	Oid			builtin = builtin_behind(function);

	for (int i = 0; i < n_replaced; i++)
		if (replaced[i].function == builtin)
			return true;
	return false;
}

typedef struct Pages
{
	uintptr_t	start;
	uintptr_t	end;
	bool		writable;		/* they are, when the program runs */
} Pages;

/* The first object is the program itself. */
static int
find_protection(struct dl_phdr_info *info, size_t size, void *arg)
{
	Pages	   *pages = arg;

	for (int i = 0; i < info->dlpi_phnum; i++)
	{
		const ElfW(Phdr) *p = &info->dlpi_phdr[i];
		uintptr_t	start = info->dlpi_addr + p->p_vaddr;

		if (pages->start < start || pages->start >= start + p->p_memsz)
			continue;
		if (p->p_type == PT_LOAD && (p->p_flags & PF_W))
			pages->writable = true;
		if (p->p_type == PT_GNU_RELRO)
		{
			pages->writable = false;
			break;				/* it comes behind the loaded segments */
		}
	}
	return 1;
}

void
mgrepl_builtins_overwrite(const void *constant, const void *by, size_t len)
{
	uintptr_t	page = (uintptr_t) sysconf(_SC_PAGESIZE);
	Pages		pages = {.start = (uintptr_t) constant,.end = (uintptr_t) constant + len};

	(void) dl_iterate_phdr(find_protection, &pages);
	pages.start -= pages.start % page;
	if (!pages.writable && mprotect((void *) pages.start, pages.end - pages.start, PROT_READ | PROT_WRITE) != 0)
		ereport(FATAL,
				(errcode_for_file_access(),
				 errmsg("mgrepl could not replace built-in functions of PostgreSQL: %m"),
				 errhint("Check whether a security policy prevents the server from changing the protection of its own memory.")));
	memcpy(unconstify(void *, constant), by, len);
	if (!pages.writable)
		(void) mprotect((void *) pages.start, pages.end - pages.start, PROT_READ);
}

void
mgrepl_builtins_replace(const MgReplacement *list, int n)
{
	MG_ASSERT(n_replaced + n <= MG_REPLACEMENTS_MAX);
	for (int i = 0; i < n; i++)
	{
		const FmgrBuiltin *entry = &fmgr_builtins[fmgr_builtin_oid_index[list[i].function]];

		MG_ASSERT(entry->foid == list[i].function);

		/* Replacements call the original by name, so a second one would disable the first. */
		for (int j = 0; j < n_replaced; j++)
			if (replaced[j].function == list[i].function)
				elog(FATAL, "built-in function \"%s\" is replaced twice", entry->funcName);
		if (!mgrepl_patch_is_disabled(MG_PATCH_BUILTINS))
			mgrepl_builtins_overwrite(&entry->func, &list[i].by, sizeof(entry->func));
		replaced[n_replaced++] = list[i];
	}
}

const MgReplacement *
mgrepl_builtins_replacements(int *n)
{
	*n = n_replaced;
	return replaced;
}
