/*
 * pg/patch/library_calls.c - see library_calls.h.
 */
#include "postgres.h"

#include <link.h>
#include <sys/mman.h>
#include <unistd.h>

#include "pg/patch/library_calls.h"
#include "pg/patch/patches.h"

typedef struct Request
{
	const MgRedirection *list;
	int			n;
	uintptr_t	inside;			/* an address in the only library to change, or 0 */
	int			changed;
} Request;

/* Where the loader has closed the page since it wrote there, it is closed again. */
static void
write_address(pg_funcptr_t *slot, pg_funcptr_t to, uintptr_t closed_from, uintptr_t closed_to)
{
	uintptr_t	size = (uintptr_t) sysconf(_SC_PAGESIZE);
	uintptr_t	page = (uintptr_t) slot - (uintptr_t) slot % size;

	if (mprotect((void *) page, size, PROT_READ | PROT_WRITE) != 0)
		return;					/* the caller sees that nothing has changed */
	*slot = to;
	if (page + size > closed_from && page + size <= closed_to)
		(void) mprotect((void *) page, size, PROT_READ);
}

static int
redirect_library(struct dl_phdr_info *info, size_t info_size, void *arg)
{
	Request    *request = arg;
	bool		is_wanted = request->inside == 0;
	uintptr_t	closed_from = 0;
	uintptr_t	closed_to = 0;

	for (int i = 0; i < info->dlpi_phnum; i++)
	{
		const ElfW(Phdr) *p = &info->dlpi_phdr[i];
		uintptr_t	start = info->dlpi_addr + p->p_vaddr;
		uintptr_t	end = start + p->p_memsz;

		/* This library calls PostgreSQL's own. */
		if (p->p_type == PT_LOAD &&
			(uintptr_t) redirect_library >= start && (uintptr_t) redirect_library < end)
			return 0;
		if (p->p_type == PT_LOAD && !is_wanted)
			is_wanted = request->inside >= start && request->inside < end;
		if (p->p_type == PT_GNU_RELRO)
		{
			closed_from = start;
			closed_to = end;
		}
	}

	/* Only a library that was linked with "-z now" has all addresses in what is closed. */
	for (int i = 0; i < info->dlpi_phnum; i++)
	{
		const ElfW(Phdr) *p = &info->dlpi_phdr[i];
		uintptr_t	start = info->dlpi_addr + p->p_vaddr;

		if (!is_wanted || p->p_type != PT_LOAD || (p->p_flags & PF_W) == 0)
			continue;
		for (pg_funcptr_t *slot = (pg_funcptr_t *) MAXALIGN(start);
			 slot + 1 <= (pg_funcptr_t *) (start + p->p_filesz); slot++)
			for (int r = 0; r < request->n; r++)
				if (*slot == request->list[r].from)
				{
					write_address(slot, request->list[r].to, closed_from, closed_to);
					request->changed += *slot == request->list[r].to;
				}
	}
	return 0;
}

int
mgrepl_library_calls_redirect_in(pg_funcptr_t inside, const MgRedirection *list, int n)
{
	Request		request = {list, n, (uintptr_t) inside};

	if (!mgrepl_patch_is_disabled(MG_PATCH_LIBRARY_CALLS))
		(void) dl_iterate_phdr(redirect_library, &request);
	return request.changed;
}

void
mgrepl_library_calls_redirect(const MgRedirection *list, int n)
{
	(void) mgrepl_library_calls_redirect_in(NULL, list, n);
}
