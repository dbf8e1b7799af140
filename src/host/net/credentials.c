/*
 * host/net/credentials.c - see credentials.h.
 */
#include "host/net/credentials.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <strings.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "core/text.h"
#include "host/os/clock.h"

#define LINE_BYTES_MAX	512
#define SECRET_WORD		"secret"
#define UNTIL_WORD		"until="
#define EXPELLED_WORD	"expelled "
#define UNTIL_FORMAT	UNTIL_WORD "%Y-%m-%dT%H:%M:%SZ"
#define SECOND_US		1000000

/* ---- text ---- */

static int
digit(char c)
{
	static const char digits[] = "0123456789abcdefABCDEF";
	const char *at = c == '\0' ? NULL : strchr(digits, c);

	if (at == NULL)
		return -1;
	return (int) (at - digits) - (at - digits >= 16 ? 6 : 0);
}

bool
mg_key_parse(const char *text, uint8_t key[MG_KEY_BYTES])
{
	uint8_t		out[MG_KEY_BYTES];

	for (int i = 0; i < MG_KEY_BYTES; i++, text += 2)
	{
		int			high = digit(text[0]);
		int			low = high < 0 ? -1 : digit(text[1]);

		if (low < 0)
			return false;
		out[i] = (uint8_t) (high << 4 | low);
	}
	if (*text != '\0')
		return false;
	memcpy(key, out, sizeof(out));
	explicit_bzero(out, sizeof(out));	/* it may be a secret */
	return true;
}

void
mg_key_format(const uint8_t key[MG_KEY_BYTES], char text[MG_KEY_TEXT_BYTES])
{
	for (int i = 0; i < MG_KEY_BYTES; i++)
		snprintf(text + 2 * i, 3, "%02x", key[i]);
}

bool
mg_until_format(int64_t until_us, char text[MG_UNTIL_BYTES])
{
	time_t		seconds = (time_t) (until_us / SECOND_US);
	struct tm	at;

	return gmtime_r(&seconds, &at) != NULL && strftime(text, MG_UNTIL_BYTES, UNTIL_FORMAT, &at) > 0;
}

/* strptime takes more than it should (the 31st of February, one digit for two): what it has read must come out as it was. */
static bool
parse_until(const char *text, int64_t *until_us)
{
	struct tm	at = {0};
	char		again[MG_UNTIL_BYTES];

	if (strptime(text, UNTIL_FORMAT, &at) == NULL)
		return false;
	*until_us = (int64_t) timegm(&at) * SECOND_US;
	return *until_us > 0 && mg_until_format(*until_us, again) && strcmp(again, text) == 0;
}

/* ---- files ---- */

typedef struct file
{
	FILE	   *stream;
	const char *path;
	int			line;
	char	   *reason;
	char		text[LINE_BYTES_MAX];	/* of the present line, without its end */
} file;

static mg_status complain(const file *f, mg_status status, const char *format,...) __attribute__((format(printf, 3, 4)));

static mg_status
complain(const file *f, mg_status status, const char *format,...)
{
	char		what[MG_REASON_BYTES_MAX];
	va_list		args;

	va_start(args, format);
	vsnprintf(what, sizeof(what), format, args);
	va_end(args);
	if (f->line > 0)
		snprintf(f->reason, MG_REASON_BYTES_MAX, "%.100s, line %d: %.120s", f->path, f->line, what);
	else
		snprintf(f->reason, MG_REASON_BYTES_MAX, "%.100s: %.140s", f->path, what);
	return status;
}

static mg_status
open_file(file *f, const char *path, char reason[MG_REASON_BYTES_MAX])
{
	memset(f, 0, sizeof(*f));
	f->path = path;
	f->reason = reason;
	f->stream = fopen(path, "re");
	return f->stream != NULL ? MG_OK : complain(f, MG_E_IO, "%s", strerror(errno));
}

/* The next line that says something.  False: there is none, or it is too long (status). */
static bool
next_line(file *f, mg_status *status)
{
	while (fgets(f->text, sizeof(f->text), f->stream) != NULL)
	{
		size_t		len = strlen(f->text);
		const char *trouble = mg_text_line_trouble(f->text);
		const char *start;

		f->line++;
		if (len == sizeof(f->text) - 1 && f->text[len - 1] != '\n')
		{
			*status = complain(f, MG_E_FORMAT, "the line is too long");
			return false;
		}
		if (trouble != NULL)
		{
			*status = complain(f, MG_E_FORMAT, "%s", trouble);
			return false;
		}
		f->text[mg_text_trimmed_length(f->text)] = '\0';
		start = f->text + mg_text_indent(f->text);
		memmove(f->text, start, strlen(start) + 1);
		if (f->text[0] != '\0' && f->text[0] != '#')
			return true;
	}
	return false;
}

/* Cuts off the first word of *text, and advances *text to the next one. */
static char *
next_word(char **text)
{
	char	   *word = *text;
	char	   *end = word + strcspn(word, MG_TEXT_SPACE);

	*text = end + strspn(end, MG_TEXT_SPACE);
	*end = '\0';
	return word;
}

mg_status
mg_credentials_read_secret(mg_credentials *to, const char *path, char reason[MG_REASON_BYTES_MAX])
{
	file		f;
	struct stat st;
	char		buffer[BUFSIZ];	/* the stream's own would not be wiped */
	mg_status	status = open_file(&f, path, reason);

	if (status != MG_OK)
		return status;
	(void) setvbuf(f.stream, buffer, _IOFBF, sizeof(buffer));
	if (fstat(fileno(f.stream), &st) != 0)
		status = complain(&f, MG_E_IO, "%s", strerror(errno));
	else if ((st.st_mode & (st.st_uid == 0 && geteuid() != 0 ? S_IWGRP | S_IXGRP | S_IRWXO : S_IRWXG | S_IRWXO)) != 0)
		status = complain(&f, MG_E_STATE, "the secret key is accessible to group or others (use chmod 600)");
	else if (next_line(&f, &status))
	{
		char	   *rest = f.text;

		if (strcasecmp(next_word(&rest), SECRET_WORD) != 0 || !mg_key_parse(rest, to->secret))
			status = complain(&f, MG_E_FORMAT, "expected \"secret\" followed by 64 hex digits");
	}
	else if (status == MG_OK)
		status = complain(&f, MG_E_FORMAT, "the file contains no key");
	fclose(f.stream);
	explicit_bzero(buffer, sizeof(buffer));
	explicit_bzero(f.text, sizeof(f.text));
	return status;
}

/* "KEY [until=TIME] node NAME" */
static mg_status
read_peer(file *f, mg_known_peer *out)
{
	static const struct
	{
		const char *word;
		mg_role		role;
	}			roles[] = {{"node", MG_ROLE_DATA}, {"arbitrator", MG_ROLE_ARBITRATOR}};
	uint8_t		key[MG_KEY_BYTES];
	char	   *name = f->text;
	const char *word = next_word(&name);

	if (*name == '\0' || !mg_key_parse(word, key))
		return complain(f, MG_E_FORMAT, "the line does not begin with 64 hex digits and a space");
	word = next_word(&name);
	if (strncmp(word, UNTIL_WORD, strlen(UNTIL_WORD)) == 0)
	{
		if (!parse_until(word, &out->until_us))
			return complain(f, MG_E_FORMAT, "the time is not in the format until=2026-12-31T23:59:59Z");
		word = next_word(&name);
	}
	for (size_t i = 0; i < sizeof(roles) / sizeof(roles[0]); i++)
	{
		if (strcasecmp(word, roles[i].word) != 0 || *name == '\0')
			continue;
		if (strlen(name) >= sizeof(out->name))
			return complain(f, MG_E_TOO_BIG, "the name is longer than %zu bytes", sizeof(out->name) - 1);
		mg_key_format(key, out->key);
		strcpy(out->name, name);
		out->role = roles[i].role;
		return MG_OK;
	}
	return complain(f, MG_E_FORMAT, "expected \"node\" or \"arbitrator\" and a name after the key");
}

/* Takes out what is known by this name, or this key. */
static void
forget_peer(mg_credentials *list, const mg_known_peer *peer)
{
	int			kept = 0;

	for (int i = 0; i < list->n; i++)
		if (strcmp(list->known[i].name, peer->name) != 0 && strcmp(list->known[i].key, peer->key) != 0)
			list->known[kept++] = list->known[i];
	list->n = kept;
}

mg_status
mg_credentials_read_known(mg_credentials *to, const char *path, char reason[MG_REASON_BYTES_MAX])
{
	mg_credentials new = {.n = 0};
	file		f;
	mg_status	status = open_file(&f, path, reason);

	if (status != MG_OK)
		return status;
	while (status == MG_OK && next_line(&f, &status))
	{
		if (new.n == MG_KNOWN_PEERS_MAX)
			status = complain(&f, MG_E_TOO_BIG, "there are more than %d keys", MG_KNOWN_PEERS_MAX);
		else
			status = read_peer(&f, &new.known[new.n]);
		if (status == MG_OK && mg_credentials_find(&new, new.known[new.n].key) != NULL)
			status = complain(&f, MG_E_FORMAT, "the key is listed twice");
		new.n++;
	}
	if (status == MG_OK && ferror(f.stream) != 0)
		status = complain(&f, MG_E_IO, "could not read the file");
	fclose(f.stream);
	if (status != MG_OK)
		return status;
	to->n = new.n;
	memcpy(to->known, new.known, sizeof(new.known));
	return MG_OK;
}

static mg_status
read_shared(mg_credentials *to, const char *path, char reason[MG_REASON_BYTES_MAX])
{
	mg_credentials new = {.n = to->n};
	mg_known_peer previous = {.name = ""};
	file		f;
	mg_status	status = open_file(&f, path, reason);

	if (status != MG_OK)
		return status;
	memcpy(new.known, to->known, sizeof(new.known));
	while (status == MG_OK && next_line(&f, &status))
	{
		mg_known_peer peer = {.key = "none"};
		bool		expelled = strncmp(f.text, EXPELLED_WORD, strlen(EXPELLED_WORD)) == 0;

		if (!expelled)
			status = read_peer(&f, &peer);
		else if (strlen(f.text) - strlen(EXPELLED_WORD) >= sizeof(peer.name))
			status = complain(&f, MG_E_TOO_BIG, "the name is longer than %zu bytes", sizeof(peer.name) - 1);
		else
			strcpy(peer.name, f.text + strlen(EXPELLED_WORD));
		if (status != MG_OK)
			break;
		peer.is_second = !expelled && strcmp(peer.name, previous.name) == 0 && mg_credentials_find(&new, peer.key) == NULL;
		if (!peer.is_second)
			forget_peer(&new, &peer);
		previous = peer;
		if (expelled)
			continue;
		if (new.n == MG_KNOWN_PEERS_MAX)
			status = complain(&f, MG_E_TOO_BIG, "adding this file would exceed the limit of %d keys", MG_KNOWN_PEERS_MAX);
		else
			new.known[new.n++] = peer;
	}
	if (status == MG_OK && ferror(f.stream) != 0)
		status = complain(&f, MG_E_IO, "could not read the file");
	fclose(f.stream);
	if (status != MG_OK)
		return status;
	to->n = new.n;
	memcpy(to->known, new.known, sizeof(new.known));
	return MG_OK;
}

mg_status
mg_credentials_read_lists(mg_credentials *to, const char *known, const char *shared, char reason[MG_REASON_BYTES_MAX])
{
	mg_status	status = MG_OK;

	to->n = 0;
	if (known[0] != '\0')
		status = mg_credentials_read_known(to, known, reason);
	if (status == MG_OK && shared != NULL && access(shared, F_OK) == 0)
		status = read_shared(to, shared, reason);
	return status;
}

mg_status
mg_credentials_read(mg_credentials *to, const char *secret, const char *known, const char *shared, char reason[MG_REASON_BYTES_MAX])
{
	mg_status	status;

	reason[0] = '\0';
	if (secret[0] == '\0' && known[0] == '\0')
		return MG_E_NOT_FOUND;
	if (secret[0] == '\0' || (known[0] == '\0' && shared == NULL))
	{
		strcpy(reason, "key_file and peers_file must be set together");
		return MG_E_STATE;
	}
	status = mg_credentials_read_secret(to, secret, reason);
	return status != MG_OK ? status : mg_credentials_read_lists(to, known, shared, reason);
}

mg_status
mg_credentials_make_secret(uint8_t secret[MG_KEY_BYTES], const char *path)
{
	return mg_random_bytes(secret, MG_KEY_BYTES) == MG_OK ? mg_credentials_write_secret(secret, path) : MG_E_IO;
}

mg_status
mg_credentials_write_secret(const uint8_t secret[MG_KEY_BYTES], const char *path)
{
	char		text[MG_KEY_TEXT_BYTES];
	int			fd;
	bool		written;

	fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
	if (fd < 0)
		return MG_E_IO;
	mg_key_format(secret, text);
	written = dprintf(fd, "# The secret key of one node of an mgrepl cluster. It stays on its machine.\n" SECRET_WORD " %s\n", text) > 0 &&
		fsync(fd) == 0;
	explicit_bzero(text, sizeof(text));
	return close(fd) == 0 && written ? MG_OK : MG_E_IO;
}

const mg_known_peer *
mg_credentials_find(const mg_credentials *in, const char *key)
{
	for (int i = 0; i < in->n; i++)
		if (strcmp(in->known[i].key, key) == 0)
			return &in->known[i];
	return NULL;
}

bool
mg_credentials_expire(mg_credentials *in, int64_t wall_us, mg_known_peer *gone)
{
	for (int i = 0; i < in->n; i++)
	{
		mg_known_peer *p = &in->known[i];

		if (p->until_us == 0 || wall_us < p->until_us)
			continue;
		*gone = *p;
		memmove(p, p + 1, (size_t) (--in->n - i) * sizeof(*p));
		return true;
	}
	return false;
}
