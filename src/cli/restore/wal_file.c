/*
 * cli/restore/wal_file.c - see wal_file.h.
 *
 * The name of a WAL file has three hexadecimal numbers of eight digits: the timeline, the upper
 * half of its position, and its number within those 4 GB.
 *
 * A file is held in memory as a whole, so that recovery gets only files that have been checked.
 * It would fail at a short one, and read a partial one instead of the backup's complete one.
 *
 * libarchive decompresses the files, except two kinds that pg_receivewal writes.  It discards the
 * last 64 kB of a gzip stream that has no end, and it garbles short LZ4 blocks that are linked.
 */
#include "cli/restore/wal_file.h"

#include <archive.h>
#include <inttypes.h>
#include <lz4frame.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zlib.h>

#define FILE_BYTES_MIN		(UINT32_C(1) << 20)
#define FILE_BYTES_MAX		(UINT32_C(1) << 30)
#define PAGE_BYTES_MIN		1024
#define PAGE_BYTES_MAX		65536
#define READ_BYTES			((size_t) 1 << 17)
#define PARTIAL				".partial"

/* A restore_command stops the recovery with an exit code above this one. */
#define EXIT_ABSENT_MAX		125
#define EXIT_FATAL			255

/* The endings of an archived file's name, in the order of preference */
static const char *const suffixes[] = {
	"", ".gz", ".zst", ".lz4", ".xz", ".bz2", ".zstd", PARTIAL, ".gz" PARTIAL, ".lz4" PARTIAL,
	PARTIAL ".gz", PARTIAL ".zst", PARTIAL ".lz4", PARTIAL ".xz", PARTIAL ".bz2"
};

/* A file after decompression */
typedef struct content
{
	uint8_t    *bytes;
	size_t		len;
	size_t		capacity;
	bool		is_compressed;
	bool		is_cut;			/* the compressed stream has no end */
	char		error[256];		/* "": none other than that */
} content;

/* ---- names ---- */

uint64_t
cli_wal_position(cli_wal_name name, uint32_t file_bytes)
{
	uint64_t	lower = strtoull(name.text + 16, NULL, 16);

	name.text[16] = '\0';
	return (strtoull(name.text + 8, NULL, 16) << 32) + lower * file_bytes;
}

cli_wal_name
cli_wal_neighbor(cli_wal_name name, int step, uint32_t file_bytes)
{
	uint64_t	per_4gb = (UINT64_C(1) << 32) / file_bytes;
	uint64_t	number = cli_wal_position(name, file_bytes) / file_bytes + (uint64_t) step;

	snprintf(name.text + 8, sizeof(name.text) - 8, "%08" PRIX32 "%08" PRIX32,
			 (uint32_t) (number / per_4gb), (uint32_t) (number % per_4gb));
	return name;
}

bool
cli_wal_is_suffix(const char *suffix)
{
	for (size_t i = 0; i < lengthof(suffixes); i++)
		if (strcmp(suffix, suffixes[i]) == 0)
			return true;
	return false;
}

/* A file that cannot be examined counts as present, so that reading it reports the reason. */
static bool
find_file(const char *directory, const char *name, const char *suffix, char path[CLI_PATH_MAX])
{
	struct stat st;

	snprintf(path, CLI_PATH_MAX, "%s/%s%s", directory, name, suffix);
	return lstat(path, &st) == 0 || errno != ENOENT;
}

static bool
find_own_file(const cli_wal_source *source, cli_wal_name name, char path[CLI_PATH_MAX])
{
	return source->backup != NULL && find_file(source->backup, "pg_wal/", name.text, path);
}

bool
cli_wal_exists(const cli_wal_source *source, cli_wal_name name)
{
	char		path[CLI_PATH_MAX];

	for (size_t i = 0; i < lengthof(suffixes); i++)
		if (find_file(source->archive, name.text, suffixes[i], path))
			return true;
	return find_own_file(source, name, path);
}

/* ---- decompression ---- */

/* Returns room for READ_BYTES more, or NULL if the content is larger than any WAL file. */
static uint8_t *
make_room(content *c)
{
	if (c->len > FILE_BYTES_MAX)
	{
		snprintf(c->error, sizeof(c->error), "it is larger than any WAL file");
		return NULL;
	}
	if (c->len + READ_BYTES > c->capacity)
	{
		c->capacity = Min(2 * c->len, FILE_BYTES_MAX) + READ_BYTES;
		c->bytes = pg_realloc(c->bytes, c->capacity);
	}
	return c->bytes + c->len;
}

static void
load_unfinished_gzip(const char *path, content *c)
{
	gzFile		file = gzopen(path, "rbe");
	uint8_t    *room;
	const char *message;
	int			code;

	if (file == NULL)
	{
		snprintf(c->error, sizeof(c->error), "%m");
		return;
	}
	while ((room = make_room(c)) != NULL && (code = gzread(file, room, READ_BYTES)) > 0)
		c->len += (size_t) code;
	message = gzerror(file, &code);
	c->is_compressed = true;
	c->is_cut = code == Z_BUF_ERROR;
	if (code != Z_OK && !c->is_cut)
		snprintf(c->error, sizeof(c->error), "%s", message);
	(void) gzclose(file);
}

static void
load_lz4(const char *path, content *c)
{
	static uint8_t input[READ_BYTES];
	FILE	   *file = fopen(path, "re");
	LZ4F_dctx  *context;
	uint8_t    *room;
	size_t		at = 0;
	size_t		len = 0;

	if (LZ4F_isError(LZ4F_createDecompressionContext(&context, LZ4F_VERSION)))
		mg_out_of_memory(0);
	c->is_compressed = true;
	while (file != NULL && c->error[0] == '\0' && (room = make_room(c)) != NULL)
	{
		size_t		n_out = READ_BYTES;
		size_t		n_in;
		size_t		awaited;

		if (at == len)
		{
			len = fread(input, 1, sizeof(input), file);
			at = 0;
		}
		n_in = len - at;
		awaited = LZ4F_decompress(context, room, &n_out, input + at, &n_in, NULL);
		if (LZ4F_isError(awaited))
			snprintf(c->error, sizeof(c->error), "%s", LZ4F_getErrorName(awaited));
		else if (n_in == 0 && n_out == 0)
			break;
		c->is_cut = awaited != 0;
		c->len += n_out;
		at += n_in;
	}
	if (file == NULL || ferror(file))
		snprintf(c->error, sizeof(c->error), "%m");
	if (file != NULL)
		fclose(file);
	(void) LZ4F_freeDecompressionContext(context);
}

static void
load_other(const char *path, content *c)
{
	struct archive *reader = archive_read_new();
	struct archive_entry *entry;
	uint8_t    *room;
	la_ssize_t	n;

	if (reader == NULL)
		mg_out_of_memory(0);
	(void) archive_read_support_filter_gzip(reader);
	(void) archive_read_support_filter_zstd(reader);
	(void) archive_read_support_filter_xz(reader);
	(void) archive_read_support_filter_bzip2(reader);
	(void) archive_read_support_format_raw(reader);
	(void) archive_read_support_format_empty(reader);
	n = archive_read_open_filename(reader, path, READ_BYTES);
	if (n == ARCHIVE_OK)
		n = archive_read_next_header(reader, &entry);
	if (n == ARCHIVE_OK)
		while ((room = make_room(c)) != NULL &&
			   (n = archive_read_data(reader, room, READ_BYTES)) > 0)
			c->len += (size_t) n;
	c->is_compressed = archive_filter_count(reader) > 1;
	if (n < 0)
	{
		const char *message = archive_error_string(reader);

		c->is_cut = message != NULL && strcasestr(message, "truncated") != NULL;
		if (!c->is_cut)
			snprintf(c->error, sizeof(c->error), "%s", archive_errno(reader) == EACCES ?
					 strerror(EACCES) : message != NULL ? message : "decompression failed");
	}
	(void) archive_read_free(reader);
}

static void
load(const char *path, const char *suffix, content *c)
{
	if (strcmp(suffix, ".gz" PARTIAL) == 0)
		load_unfinished_gzip(path, c);
	else if (strstr(suffix, ".lz4") != NULL)
		load_lz4(path, c);
	else
		load_other(path, c);
}

/* ---- one file ---- */

static bool
is_power_of_2(uint32_t n, uint32_t min, uint32_t max)
{
	return n >= min && n <= max && (n & (n - 1)) == 0;
}

static bool
begins_as_named(const cli_wal_page *first, cli_wal_name name)
{
	return is_power_of_2(first->file_bytes, FILE_BYTES_MIN, FILE_BYTES_MAX) &&
		is_power_of_2(first->page_bytes, PAGE_BYTES_MIN, PAGE_BYTES_MAX) &&
		first->position == cli_wal_position(name, first->file_bytes);
}

static size_t
without_zeros(const uint8_t *bytes, size_t len)
{
	while (len > 0 && bytes[len - 1] == 0)
		len--;
	return len;
}

/* A recycled file ends with pages of an earlier position. */
static size_t
used_bytes(const cli_wal_file *file)
{
	const cli_wal_page *first = &file->first;
	size_t		at = first->file_bytes;
	uint64_t	position;

	do
	{
		at -= first->page_bytes;
		memcpy(&position, file->bytes + at + offsetof(cli_wal_page, position), sizeof(position));
	} while (position != first->position + at);
	return without_zeros(file->bytes, at + first->page_bytes);
}

/* Returns what is wrong with a file, or NULL.  pg_receivewal pads only uncompressed ones. */
static const char *
find_damage(const cli_wal_file *file, const content *c)
{
	if (c->error[0] != '\0')
		return c->error;
	if (file->first.file_bytes == 0)
		return c->len == 0 ? "it is empty" : "it does not begin like that WAL file";
	if (c->len > file->first.file_bytes)
		return "it is too long";
	if ((c->is_cut || c->len < file->first.file_bytes) && !(file->is_partial && c->is_compressed))
		return "it is incomplete";
	return NULL;
}

/* Reads and classifies the file at `path`.  The caller frees the result's bytes. */
static cli_wal_file
examine(const cli_wal_source *source, cli_wal_name name, const char *path, const char *suffix)
{
	cli_wal_file file = {.name = name,.is_partial = strstr(suffix, PARTIAL) != NULL};
	content		c = {.len = 0};
	const char *damage;

	load(path, suffix, &c);
	if (c.len >= sizeof(file.first))
		memcpy(&file.first, c.bytes, sizeof(file.first));
	if (!begins_as_named(&file.first, name))
		file.first = (cli_wal_page) {0};
	file.bytes = c.bytes;
	if (c.len < file.first.file_bytes)
	{
		file.bytes = pg_realloc(c.bytes, file.first.file_bytes);
		memset(file.bytes + c.len, 0, file.first.file_bytes - c.len);
	}
	if (file.first.file_bytes > 0)
		file.used = used_bytes(&file);

	damage = find_damage(&file, &c);
	if (file.is_partial && c.error[0] == '\0' && without_zeros(file.bytes, c.len) == 0)
		file.state = CLI_WAL_OPEN_END;
	else if (file.first.file_bytes > 0 && file.first.identifier != source->identifier)
	{
		file.state = CLI_WAL_FOREIGN;
		snprintf(file.problem, sizeof(file.problem),
				 "WAL file %s%s has another system identifier than the backup", name.text, suffix);
	}
	else if (damage != NULL)
	{
		file.state = CLI_WAL_DAMAGED;
		snprintf(file.problem, sizeof(file.problem), "WAL file %s%s is damaged: %s", name.text,
				 suffix, damage);
	}
	else
		file.state = CLI_WAL_READ;
	return file;
}

/* ---- the two kinds of archives ---- */

/*
 * A partial file does not hide a damaged one, which may have had more commits.  There are several
 * partial files if the compression of pg_receivewal was changed, and then the longest counts.
 */
static cli_wal_file
read_from_directory(const cli_wal_source *source, cli_wal_name name)
{
	cli_wal_file file = {.name = name,.state = CLI_WAL_ABSENT};
	char		path[CLI_PATH_MAX];

	snprintf(file.problem, sizeof(file.problem), "WAL file %s is missing", name.text);
	for (size_t i = 0; i < lengthof(suffixes); i++)
	{
		bool		is_intact = file.state == CLI_WAL_READ || file.state == CLI_WAL_OPEN_END;
		cli_wal_file found;

		if (is_intact ? !file.is_partial :
			file.state != CLI_WAL_ABSENT && strstr(suffixes[i], PARTIAL) != NULL)
			break;
		if (!find_file(source->archive, name.text, suffixes[i], path))
			continue;
		found = examine(source, name, path, suffixes[i]);
		if (is_intact && found.state != CLI_WAL_DAMAGED && found.used <= file.used)
			free(found.bytes);
		else
		{
			free(file.bytes);
			file = found;
		}
	}
	return file;
}

/* Runs the command as the server does.  The first file that it must keep, "%r", is before all. */
static int
run_command(const cli_wal_source *source, const char *name, const char *path, mg_program *program)
{
	StringInfoData text;

	initStringInfo(&text);
	for (const char *c = source->command; *c != '\0'; c++)
		if (c[0] != '%' || c[1] == '\0' || strchr("fpr%", c[1]) == NULL)
			appendStringInfoChar(&text, *c);
		else if (*++c == 'r')
			appendStringInfo(&text, "%0*d", CLI_WAL_NAME_LENGTH, 0);
		else
			appendStringInfoString(&text, *c == 'f' ? name : *c == 'p' ? path : "%");
	*program = (mg_program) {.path = "/bin/sh"};
	cli_program_keep_locale(program);
	cli_program_add(program, (const char *const[]) {"-c",
		"cd \"$1\" 2>/dev/null || cd /; exec /bin/sh -c \"$2\"", "sh", source->pgdata, text.data,
	NULL});
	free(text.data);
	return mg_program_run(program);
}

static cli_wal_file
read_from_command(const cli_wal_source *source, cli_wal_name name, const char *path)
{
	cli_wal_file file = {.name = name,.state = CLI_WAL_ABSENT};
	mg_program	program;
	int			code = run_command(source, name.text, path, &program);
	const char *said = mg_program_last_line(&program);

	if (code == 0)
		return examine(source, name, path, "");
	snprintf(file.problem, sizeof(file.problem),
			 "restore_command did not deliver WAL file %s (exit code %d%s%s)", name.text, code,
			 said[0] != '\0' ? ": " : "", said);
	if (code < 0 || code > EXIT_ABSENT_MAX)
	{
		cli_error("%s", cli_interrupted ? "interrupted" : file.problem);
		file.state = CLI_WAL_FAILED;
	}
	return file;
}

/* Sets source->last.  A command writes to `path`. */
static void
read_file(cli_wal_source *source, cli_wal_name name, const char *path)
{
	cli_wal_file *file = &source->last;
	char		own_path[CLI_PATH_MAX];
	cli_wal_file own;

	*file = source->archive != NULL ? read_from_directory(source, name) :
		read_from_command(source, name, path);
	file->archived = file->state;
	if (file->state == CLI_WAL_FAILED || !find_own_file(source, name, own_path))
		return;
	own = examine(source, name, own_path, "");
	if (own.state != CLI_WAL_READ || (file->state == CLI_WAL_READ && file->used > own.used))
	{
		free(own.bytes);
		return;
	}
	free(file->bytes);
	file->state = own.state;
	file->first = own.first;
	file->bytes = own.bytes;
	file->used = own.used;
	file->is_own = true;
}

bool
cli_make_scratch(char to[CLI_PATH_MAX])
{
	const char *parent = getenv("TMPDIR");

	snprintf(to, CLI_PATH_MAX, "%s/mgreplctl.XXXXXX",
			 parent != NULL && parent[0] == '/' ? parent : "/tmp");
	if (mkdtemp(to) != NULL)
		return true;
	cli_error("could not create directory \"%s\": %m", to);
	cli_hint("Set TMPDIR to a directory that the server's user can write to.");
	return false;
}

void
cli_wal_forget(cli_wal_source *source)
{
	free(source->last.bytes);
	source->last = (cli_wal_file) {.state = CLI_WAL_FAILED};
}

const cli_wal_file *
cli_wal_read(cli_wal_source *source, cli_wal_name name)
{
	char		scratch[CLI_PATH_MAX];
	char		path[2 * CLI_PATH_MAX];

	if (strcmp(source->last.name.text, name.text) == 0)
		return &source->last;
	cli_wal_forget(source);
	if (cli_interrupted)
		cli_error("interrupted");
	else if (source->archive != NULL)
		read_file(source, name, NULL);
	else if (cli_make_scratch(scratch))
	{
		snprintf(path, sizeof(path), "%s/RECOVERYXLOG", scratch);
		read_file(source, name, path);
		(void) cli_directory_clear(scratch, false);
	}
	return &source->last;
}

/* ---- recovery ---- */

/* The server expands "%" in the command, and passes it to a shell. */
static void
append_word(StringInfo to, const char *word)
{
	appendStringInfoChar(to, '\'');
	for (const char *c = word; *c != '\0'; c++)
		if (*c == '\'' || *c == '%')
			appendStringInfoString(to, *c == '%' ? "%%" : "'\\''");
		else
			appendStringInfoChar(to, *c);
	appendStringInfoChar(to, '\'');
}

char *
cli_wal_fetch_command(const cli_wal_source *source)
{
	StringInfoData text;

	initStringInfo(&text);
	append_word(&text, cli_own_path());
	appendStringInfo(&text, " restore --fetch=%%f --fetch-to=%%p --%s=",
					 source->archive != NULL ? "archive" : "restore-command");
	append_word(&text, source->archive != NULL ? source->archive : source->command);
	return text.data;
}

/* The server flushes the file if it keeps it. */
static int
deliver(const uint8_t *bytes, size_t len, const char *destination)
{
	FILE	   *file = fopen(destination, "we");
	bool		good = file != NULL && (len == 0 || fwrite(bytes, len, 1, file) == 1);

	if (file != NULL && fclose(file) == 0 && good)
		return CLI_DONE;
	cli_error("could not write file \"%s\": %m", destination);
	return EXIT_FATAL;
}

static int
fetch_history(const cli_wal_source *source, const char *name, const char *destination)
{
	char		path[CLI_PATH_MAX];
	content		c = {.len = 0};
	mg_program	program;
	int			code = CLI_FAILED;

	if (source->archive == NULL)
		return run_command(source, name, destination, &program);
	for (size_t i = 0; i < lengthof(suffixes); i++)
		if (find_file(source->archive, name, suffixes[i], path))
		{
			load(path, suffixes[i], &c);
			if (c.error[0] == '\0' && !c.is_cut)
				code = deliver(c.bytes, c.len, destination);
			else
				cli_error("could not read file \"%s\": %s", path,
						  c.is_cut ? "it is incomplete" : c.error);
			break;
		}
	free(c.bytes);
	return code;
}

int
cli_wal_fetch(cli_wal_source *source, const char *name, const char *destination)
{
	const cli_wal_file *file = &source->last;
	cli_wal_name wal;

	if (strspn(name, CLI_WAL_DIGITS) != CLI_WAL_NAME_LENGTH || name[CLI_WAL_NAME_LENGTH] != '\0')
		return fetch_history(source, name, destination);
	memcpy(wal.text, name, sizeof(wal.text));
	read_file(source, wal, destination);
	if (file->state == CLI_WAL_FAILED)
		return EXIT_FATAL;
	if (file->state == CLI_WAL_READ)
		return deliver(file->bytes, file->first.file_bytes, destination);
	if (file->problem[0] != '\0')
		cli_say("%s", file->problem);
	return CLI_FAILED;
}
