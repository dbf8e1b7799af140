/*
 * cli/restore/chain.h - the global checkpoints to which a base backup can be recovered.
 *
 * These are the checkpoints after the end of the backup, on its timeline, and before the first
 * gap in its archive.  They are read on demand, the newest first.  A list that cli_chain_list()
 * has printed stands for a backup and an archive on another machine.
 *
 * A query cluster's chain omits each checkpoint whose confirmation (pg/groups/checkpoint.h) is not
 * in its archive.
 *
 * A chain's memory lasts as long as the process.  Functions that return false have reported why.
 */
#ifndef MG_CLI_RESTORE_CHAIN_H
#define MG_CLI_RESTORE_CHAIN_H

#include "cli/restore/sharding.h"
#include "cli/restore/times.h"
#include "cli/restore/wal_scan.h"

#define CLI_CHECKPOINTS_MAX	1000000	/* of one chain; reading more fails */

typedef struct cli_checkpoint
{
	char		name[CLI_MARK_BYTES];
	int64_t		time_us;		/* since 1970, by the clock of the chain's node */
	uint64_t	later_commits;
	int			rank;			/* 0 for the newest */
	struct cli_checkpoint *older;
} cli_checkpoint;

typedef struct cli_chain
{
	/* from the backup */
	char	   *backup;			/* absolute paths, on the machine that has them */
	char	   *archive;
	char	   *label;
	char		cluster[33];	/* the UUID without hyphens */
	char		node[CLI_NAME_BYTES];
	cli_sharding sharding;

	/* from the part of the archive that has been read */
	cli_checkpoint *newest;
	cli_checkpoint *oldest;
	int			n_checkpoints;
	void	   *by_name;		/* a tree of tsearch() */
	void	   *confirmations;	/* another: those whose checkpoints have not been read yet */
	uint64_t	n_commits;
	int64_t		last_commit_us;
	int64_t		reached_us;		/* the time of the oldest record; INT64_MAX at first */
	bool		has_gap;		/* the archive has later WAL that recovery cannot reach */
	bool		is_read;		/* there is no more to read */
	bool		is_cut;			/* a list omits older checkpoints */

	int64_t		until_us;		/* later checkpoints are ignored */
	cli_wal_source wal;
	uint32_t	file_bytes;
	cli_wal_name first;			/* the consecutive files that a recovery can read */
	cli_wal_name last;
	cli_wal_name next;			/* the one that is read next */
	uint64_t	backup_start;
} cli_chain;

extern bool cli_chain_open(cli_chain *chain, const char *backup, const char *archive,
						   int64_t until_us);
extern bool cli_chain_open_list(cli_chain *chain, const char *path, int64_t until_us);

/* Reads one more WAL file, unless chain->is_read. */
extern bool cli_chain_read(cli_chain *chain);

/* Returns the checkpoint of this name among those read, or NULL. */
extern const cli_checkpoint *cli_chain_find(const cli_chain *chain, const char *name);

/* Prints the list of a chain, with at most `count` checkpoints. */
extern bool cli_chain_list(cli_chain *chain, int count);

#endif							/* MG_CLI_RESTORE_CHAIN_H */
