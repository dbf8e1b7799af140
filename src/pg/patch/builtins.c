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

typedef struct MappedPage
{
	uintptr_t	start;
	uintptr_t	size;
	int			protection;		/* as the loader has left it */
} MappedPage;

/*
 * The first object is the program itself.  If two segments share a page, the later one is mapped
 * over the earlier one.  The loader protects only the pages that end within the RELRO range.
 */
static int
find_protection(struct dl_phdr_info *info, size_t size, void *arg)
{
	MappedPage *page = arg;
	uintptr_t	page_end = page->start + page->size;
	bool		is_relro = false;

	for (int i = 0; i < info->dlpi_phnum; i++)
	{
		const ElfW(Phdr) *p = &info->dlpi_phdr[i];
		uintptr_t	start = info->dlpi_addr + p->p_vaddr;
		uintptr_t	end = start + p->p_memsz;

		if (page_end <= start || page->start >= end)
			continue;
		if (p->p_type == PT_LOAD)
			page->protection = PROT_READ | (p->p_flags & PF_W ? PROT_WRITE : 0) |
				(p->p_flags & PF_X ? PROT_EXEC : 0);
		if (p->p_type == PT_GNU_RELRO && page_end <= end)
			is_relro = true;
	}
	if (is_relro)
		page->protection = PROT_READ;
	return 1;
}

/* Adds "extra" to the own protection of each page of the range that is not writable. */
static void
protect(const void *start, size_t len, int extra)
{
	uintptr_t	size = (uintptr_t) sysconf(_SC_PAGESIZE);

	for (uintptr_t at = (uintptr_t) start / size * size; at < (uintptr_t) start + len; at += size)
	{
		MappedPage	page = {.start = at,.size = size,.protection = PROT_READ};

		(void) dl_iterate_phdr(find_protection, &page);
		if ((page.protection & PROT_WRITE) == 0 &&
			mprotect((void *) at, size, page.protection | extra) != 0)
			ereport(FATAL,
					(errcode_for_file_access(),
					 errmsg("mgrepl could not replace built-in functions of PostgreSQL: %m"),
					 errhint("Check whether a security policy, such as MemoryDenyWriteExecute= in a "
							 "systemd unit, forbids mprotect() on the server's own memory.")));
	}
}

/* A page that also holds code stays executable throughout, or the server could not report a failure. */
void
mgrepl_builtins_overwrite(const void *constant, const void *by, size_t len)
{
	protect(constant, len, PROT_WRITE);
	memcpy(unconstify(void *, constant), by, len);
	protect(constant, len, 0);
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
