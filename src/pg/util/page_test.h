/*
 * pg/util/page_test.h - reads and tests one page of a relation, bypassing shared buffers.
 *
 * The server can be writing the page, so one invalid result proves nothing.  These functions take
 * no lock, allocate no memory and raise no error.
 */
#ifndef MGREPL_UTIL_PAGE_TEST_H
#define MGREPL_UTIL_PAGE_TEST_H

#include "postgres.h"

#include "storage/block.h"

typedef enum MgPageState
{
	MG_PAGE_ABSENT = 0,			/* the file ends before it, or is gone */
	MG_PAGE_VALID,
	MG_PAGE_ZEROS,				/* PostgreSQL takes it for a new, empty page */
	MG_PAGE_INVALID,
	MG_PAGE_UNREADABLE			/* errno has the cause */
} MgPageState;

typedef struct MgPageAddress
{
	char		path[96];		/* of a segment, relative to the data directory */
	BlockNumber block;			/* in that segment */
} MgPageAddress;

/* "fd" is the open segment at "path". */
extern MgPageState mgrepl_page_read(int fd, const char *path, BlockNumber block,
									PGAlignedBlock *page);
extern MgPageState mgrepl_page_test(const MgPageAddress *address);

/*
 * Finds the file and block that a read error names, in any language.  False if the message lacks
 * one, or names a range of blocks.
 */
extern bool mgrepl_page_of_message(const char *message, MgPageAddress *address);

#endif							/* MGREPL_UTIL_PAGE_TEST_H */
