/*
 * pg/access/secret_file.h - small text files that only the server's user may read.
 *
 * Both functions raise an error if they fail.  Neither needs a transaction.
 */
#ifndef MGREPL_ACCESS_SECRET_FILE_H
#define MGREPL_ACCESS_SECRET_FILE_H

#include "postgres.h"

/* Returns the palloc'd contents, or NULL if the file does not exist. */
extern char *mgrepl_secret_file_read(const char *path);

/* Replaces a file in the data directory atomically and durably. */
extern void mgrepl_secret_file_write(const char *name, const char *contents);

#endif							/* MGREPL_ACCESS_SECRET_FILE_H */
