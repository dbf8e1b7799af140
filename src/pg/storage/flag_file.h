/*
 * pg/storage/flag_file.h - durable flags, as empty files.
 *
 * Writers need no lock, and hardly any disk space.  A failure is only logged.
 */
#ifndef MGREPL_STORAGE_FLAG_FILE_H
#define MGREPL_STORAGE_FLAG_FILE_H

#include "postgres.h"

extern bool mgrepl_flag_file_exists(const char *directory, const char *name);
extern void mgrepl_flag_file_set(const char *directory, const char *name, bool exists);

#endif							/* MGREPL_STORAGE_FLAG_FILE_H */
