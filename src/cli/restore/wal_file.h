/*
 * cli/restore/wal_file.h - reads one WAL file of an archive, for the checks and for recovery.
 *
 * An archive is a directory or a restore_command.  A directory can have plain, compressed and
 * partial files.  The backup's own pg_wal is used where it has at least as much of a file.
 */
#ifndef MG_CLI_RESTORE_WAL_FILE_H
#define MG_CLI_RESTORE_WAL_FILE_H

#include "cli/cli.h"

#define CLI_WAL_NAME_LENGTH		24
#define CLI_WAL_TIMELINE_DIGITS	8	/* at the start of the name */
#define CLI_WAL_DIGITS			"0123456789ABCDEF"
#define CLI_WAL_PROBLEM_BYTES	(2 * CLI_PATH_MAX)

typedef struct cli_wal_name
{
	char		text[CLI_WAL_NAME_LENGTH + 1];	/* "": unknown */
} cli_wal_name;

/* A page begins with this header.  The fields from `identifier` on exist only on a file's first. */
typedef struct cli_wal_page
{
	uint16_t	magic;
	uint16_t	info;
	uint32_t	timeline;
	uint64_t	position;
	uint32_t	remaining;		/* bytes of a record that began on an earlier page */
	uint32_t	padding;
	int64_t		identifier;
	uint32_t	file_bytes;
	uint32_t	page_bytes;
} cli_wal_page;

typedef enum cli_wal_state
{
	CLI_WAL_FAILED = 0,			/* the error has been reported */
	CLI_WAL_READ,
	CLI_WAL_ABSENT,
	CLI_WAL_OPEN_END,			/* a partial file has nothing more */
	CLI_WAL_DAMAGED,
	CLI_WAL_FOREIGN				/* it has another system identifier */
} cli_wal_state;

typedef struct cli_wal_file
{
	cli_wal_name name;
	cli_wal_state state;
	cli_wal_state archived;		/* the state of the archive's file, even if the backup's is used */
	cli_wal_page first;			/* all zeros unless the file begins as its name says */
	uint8_t    *bytes;			/* first.file_bytes of them, padded with zeros */
	size_t		used;			/* the length up to the last byte that is WAL and not zero */
	bool		is_partial;
	bool		is_own;			/* it comes from the backup */
	char		problem[CLI_WAL_PROBLEM_BYTES]; /* why the archive's file was not read */
} cli_wal_file;

typedef struct cli_wal_source
{
	const char *archive;		/* a directory; NULL: use the command */
	const char *command;
	const char *pgdata;			/* where the command runs */
	const char *backup;			/* NULL: read only the archive */
	int64_t		identifier;		/* the system identifier that the files must have */
	cli_wal_file last;			/* the file that was read last */
} cli_wal_source;

/* Returns the name of the next file if `step` is 1, and of the previous one if it is -1. */
extern cli_wal_name cli_wal_neighbor(cli_wal_name name, int step, uint32_t file_bytes);

/* Returns the WAL position at which a file begins. */
extern uint64_t cli_wal_position(cli_wal_name name, uint32_t file_bytes);

static inline bool
cli_wal_same_timeline(cli_wal_name a, cli_wal_name b)
{
	return strncmp(a.text, b.text, CLI_WAL_TIMELINE_DIGITS) == 0;
}

/* Would an archived file be read if it had this text after its name? */
extern bool cli_wal_is_suffix(const char *suffix);

/* Does the directory or the backup have a file for this name?  Does not read it. */
extern bool cli_wal_exists(const cli_wal_source *source, cli_wal_name name);

/* The result is source->last.  A file is read again only after another one, or cli_wal_forget(). */
extern const cli_wal_file *cli_wal_read(cli_wal_source *source, cli_wal_name name);
extern void cli_wal_forget(cli_wal_source *source);

/* Returns the restore_command that reads the archive with cli_wal_fetch(), to be freed. */
extern char *cli_wal_fetch_command(const cli_wal_source *source);

/* Does the work of that command in the data directory, and returns its exit code. */
extern int	cli_wal_fetch(cli_wal_source *source, const char *name, const char *destination);

/* Creates a private directory for temporary files.  False: the error has been reported. */
extern bool cli_make_scratch(char to[CLI_PATH_MAX]);

#endif							/* MG_CLI_RESTORE_WAL_FILE_H */
