/*
 * host/os/memory.h - how much memory this process has for itself,
 * and that it gives back what it does not need.
 */
#ifndef MG_HOST_MEMORY_H
#define MG_HOST_MEMORY_H

#include "core/base.h"

/*
 * Large blocks come from the kernel and go back to it when they are freed, and
 * threads share the heap.  Without this glibc keeps what one large writeset took:
 * it moves the limit between small and large up with every large block that is
 * freed.  To be called before any thread runs.
 */
extern void mg_memory_give_back(void);

/*
 * Returns free pages within the heap to the kernel.  By itself, glibc releases only the top
 * of the heap, so one live block can retain all small blocks of a large transaction.
 * Call this regularly from one thread, with the monotonic time.  It acts at most once in
 * ten seconds, because each page that is needed again costs a page fault.
 */
extern void mg_memory_trim(int64_t now_us);

/*
 * From here on mg_long blocks of this process (core/base.h) are files without a name in
 * `dir`, mapped into its memory: what is not in use can leave that.  Their room on the disk
 * is taken when they are made.  Where the file system cannot do that they are ordinary
 * memory: a full disk would be a signal in the middle of nowhere.  So is a block of up
 * to 64 MB for which the disk has no room.
 */
extern void mg_memory_in_files(const char *dir);

/* The first `bytes` of an open file, to be read only; NULL with errno.  No mg_long block. */
extern void *mg_memory_of_file(int fd, uint64_t bytes);
extern void mg_memory_of_file_end(void *block, uint64_t bytes);

/* Bytes in memory that no other process shares; 0 if the system does not tell. */
extern uint64_t mg_memory_own_bytes(void);

#endif							/* MG_HOST_MEMORY_H */
