/*
 * pg/util/page_test.c - see page_test.h.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/xlog.h"
#include "storage/bufpage.h"
#include "storage/checksum.h"

#include "pg/util/page_test.h"

#define DIGITS			"0123456789"
#define PATH_CHARACTERS	DIGITS "abcdefghijklmnopqrstuvwxyzPG_/."

/* The tests of PageIsVerified(), without its log messages and statistics. */
static bool
is_valid(PGAlignedBlock *page, BlockNumber block)
{
	const PageHeaderData *header = (PageHeaderData *) page->data;

	if (header->pd_upper == 0)
		return false;
	return (header->pd_flags & ~PD_VALID_FLAG_BITS) == 0 && header->pd_lower <= header->pd_upper &&
		header->pd_upper <= header->pd_special && header->pd_special <= BLCKSZ &&
		header->pd_special == MAXALIGN(header->pd_special) &&
		(!DataChecksumsEnabled() || pg_checksum_page(page->data, block) == header->pd_checksum);
}

/* Later segments of a relation have a suffix such as ".1". */
MgPageState
mgrepl_page_read(int fd, const char *path, BlockNumber block, PGAlignedBlock *page)
{
	const char *suffix = strchr(path, '.');
	BlockNumber segment = suffix != NULL ? (BlockNumber) strtoul(suffix + 1, NULL, 10) : 0;
	ssize_t		len = pread(fd, page->data, BLCKSZ, (off_t) block * BLCKSZ);

	if (len != BLCKSZ)
		return len < 0 ? MG_PAGE_UNREADABLE : MG_PAGE_ABSENT;
	if (page->data[0] == 0 && memcmp(page->data, page->data + 1, BLCKSZ - 1) == 0)
		return MG_PAGE_ZEROS;
	return is_valid(page, segment * RELSEG_SIZE + block) ? MG_PAGE_VALID : MG_PAGE_INVALID;
}

MgPageState
mgrepl_page_test(const MgPageAddress *address)
{
	PGAlignedBlock page;
	MgPageState state;
	int			fd = open(address->path, O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		return errno == ENOENT ? MG_PAGE_ABSENT : MG_PAGE_UNREADABLE;
	state = mgrepl_page_read(fd, address->path, address->block, &page);
	close(fd);
	return state;
}

/* From PostgreSQL 17 on, an error can name all blocks of one read, as in "95..110". */
static bool
names_several_blocks(const char *message)
{
	const char *dots = strstr(message, "..");
	const char *first = dots;

	if (dots == NULL)
		return false;
	while (first > message && strchr(DIGITS, first[-1]) != NULL)
		first--;
	return strtoul(first, NULL, 10) != strtoul(dots + 2, NULL, 10);
}

/* The block is the first number outside the path.  The path can be that of the first segment. */
bool
mgrepl_page_of_message(const char *message, MgPageAddress *address)
{
	static const char *const roots[] = {"base/", "global/", "pg_tblspc/"};
	const char *path = NULL;
	const char *number = strpbrk(message, DIGITS);
	BlockNumber block;
	size_t		len;

	for (int i = 0; i < lengthof(roots) && path == NULL; i++)
		path = strstr(message, roots[i]);
	if (path == NULL || number == NULL || names_several_blocks(message))
		return false;
	len = strspn(path, PATH_CHARACTERS);
	if (number > path)
		number = strpbrk(path + len, DIGITS);
	if (number == NULL || len >= sizeof(address->path))
		return false;
	block = (BlockNumber) strtoul(number, NULL, 10);
	strlcpy(address->path, path, len + 1);
	if (block >= RELSEG_SIZE && strchr(address->path, '.') == NULL)
		snprintf(address->path + len, sizeof(address->path) - len, ".%u", block / RELSEG_SIZE);
	address->block = block % RELSEG_SIZE;
	return true;
}
