/*
 * host/journal.c - see journal.h.
 *
 * How: an item is its kind, its length, and so many bytes.  The checksum of effects waits
 * for the next input, and goes with it in one system call.
 */
#include "host/journal.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

struct mg_journal
{
	int			fd;
	uint64_t	len;
	uint64_t	bytes_max;
	mg_buf		buf;			/* not written yet */
};

uint32_t
mg_journal_checksum(const mg_effects *fx, size_t n, size_t bytes)
{
	uint32_t	crc = 0;

	for (; n < fx->n; n++)
	{
		const mg_effect *e = &fx->list[n];
		const uint64_t fields[] = {
			e->type, e->kind, e->verdict, e->ok, (uint64_t) e->peer, e->peers, e->generation, (uint64_t) e->slot,
			e->member, e->seqno, e->depends, e->against, e->about, e->aside, e->lost, e->why, e->epoch, e->draft,
			e->len, e->offset, e->total, e->body, e->unsent, e->compress
		};

		crc = mg_crc32c(crc, fields, sizeof(fields));
	}
	return fx->bytes.len > bytes ? mg_crc32c(crc, fx->bytes.data + bytes, fx->bytes.len - bytes) : crc;
}

/* -------------------------------------------------------------------- writing */

static void
put_head(mg_journal *j, mg_journal_item kind, size_t len)
{
	MG_ASSERT(len <= MG_JOURNAL_ITEM_BYTES_MAX);
	mg_buf_put_u8(&j->buf, (uint8_t) kind);
	mg_buf_put_u32(&j->buf, (uint32_t) len);
}

/* What waits, and `bytes` behind it: all of it or nothing. */
static bool
write_out(mg_journal *j, const void *bytes, size_t len)
{
	struct iovec parts[2] = {{j->buf.data, j->buf.len}, {(void *) (uintptr_t) bytes, len}};
	size_t		all = j->buf.len + len;
	ssize_t		written;

	if (j->len + all > j->bytes_max)
	{
		errno = EFBIG;
		return false;
	}
	written = writev(j->fd, parts, len > 0 ? 2 : 1);
	if (written != (ssize_t) all)
	{
		int			why = written < 0 ? errno : ENOSPC;

		if (written > 0 && ftruncate(j->fd, (off_t) j->len) != 0)
			why = errno;
		errno = why;
		return false;
	}
	j->len += all;
	mg_buf_reset(&j->buf);
	return true;
}

mg_journal *
mg_journal_begin(const char *path, uint64_t bytes_max, const mg_node_config *config, const mg_gtid *position, int64_t now_us)
{
	int			fd = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
	mg_journal *j;
	struct stat st;
	int			why;

	if (fd < 0)
		return NULL;
	j = mg_alloc(sizeof(*j));
	j->fd = fd;
	j->bytes_max = bytes_max;
	put_head(j, MG_JOURNAL_NODE, 8 + sizeof(*config) + sizeof(*position) + 8);
	mg_buf_put_u32(&j->buf, MG_JOURNAL_MAGIC);
	mg_buf_put_u32(&j->buf, MG_JOURNAL_VERSION);
	mg_buf_put(&j->buf, config, sizeof(*config));
	mg_buf_put(&j->buf, position, sizeof(*position));
	mg_buf_put_u64(&j->buf, (uint64_t) now_us);
	if (flock(fd, LOCK_EX | LOCK_NB) == 0 && fstat(fd, &st) == 0)
	{
		j->len = (uint64_t) st.st_size;
		if (write_out(j, NULL, 0))
			return j;
	}
	why = errno;
	mg_buf_reset(&j->buf);
	mg_journal_end(j);
	errno = why;
	return NULL;
}

bool
mg_journal_input(mg_journal *j, const mg_input *in)
{
	size_t		text = in->text != NULL ? strlen(in->text) + 1 : 0;
	size_t		at = j->buf.len;

	if (in->len > MG_JOURNAL_ITEM_BYTES_MAX / 2)
	{
		errno = EFBIG;
		return false;
	}
	put_head(j, MG_JOURNAL_INPUT, 0);
	mg_buf_put_u8(&j->buf, (uint8_t) in->type);
	mg_buf_put_u64(&j->buf, (uint64_t) in->now_us);
	mg_buf_put_u32(&j->buf, (uint32_t) in->peer);
	mg_buf_put_u32(&j->buf, (uint32_t) in->slot);
	mg_buf_put_u8(&j->buf, in->up);
	mg_buf_put_u8(&j->buf, in->flags);
	mg_buf_put_u32(&j->buf, in->generation);
	mg_buf_put_u32(&j->buf, in->trial_ms);
	mg_buf_put_u64(&j->buf, in->seqno);
	mg_buf_put_u64(&j->buf, in->last_seen);
	mg_buf_put_size(&j->buf, in->offset);
	mg_buf_put_size(&j->buf, in->total);
	mg_buf_put(&j->buf, &in->uuid, sizeof(in->uuid));
	mg_buf_put_u32(&j->buf, (uint32_t) text);
	mg_buf_put(&j->buf, in->text, text);
	mg_buf_set_u32(&j->buf, at + 1, (uint32_t) (j->buf.len - at - MG_JOURNAL_ITEM_HEAD_BYTES + in->len));
	if (write_out(j, in->bytes, in->len))
		return true;
	j->buf.len = at;			/* the input does not reach the file; what the one before it gave does, if there is room */
	return false;
}

void
mg_journal_effects(mg_journal *j, uint32_t checksum)
{
	put_head(j, MG_JOURNAL_EFFECTS, 4);
	mg_buf_put_u32(&j->buf, checksum);
}

void
mg_journal_end(mg_journal *j)
{
	if (j == NULL)
		return;
	if (j->buf.len > 0)
		(void) write_out(j, NULL, 0);
	close(j->fd);
	mg_buf_free(&j->buf);
	mg_free(j);
}
