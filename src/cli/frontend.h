/*
 * cli/frontend.h - PostgreSQL's frontend libraries: libpgfeutils, libpgcommon and libpgport.
 *
 * The files of mgreplctl get this header through cli.h.  Code that the extension or the arbitrator
 * shares cannot use it.
 *
 * - StringInfo, psprintf(), pg_malloc() and pg_strdup() exit without memory, and their results are
 *   released with free().  A PQExpBuffer, which the quoting functions need, becomes empty instead.
 * - appendShellString() exits if the text has a line break; appendShellStringNoError() does not.
 * - Functions such as rmtree() and option_parse_int() print their errors themselves, so
 *   cli_capture_errors() does not see them.
 * - fsync_fname() and durable_rename() exit if fsync() fails, which would skip a command's undo
 *   steps.  Use cli_write_file() instead.
 * - printf(), snprintf(), strerror() and qsort() are PostgreSQL's versions.
 *
 * Use only functions whose arguments are the same in all supported versions of PostgreSQL.
 */
#ifndef MG_CLI_FRONTEND_H
#define MG_CLI_FRONTEND_H

#include "postgres_fe.h"

#include "common/logging.h"
#include "common/string.h"
#include "fe_utils/option_utils.h"
#include "fe_utils/simple_list.h"
#include "fe_utils/string_utils.h"
#include "lib/stringinfo.h"
#include "pqexpbuffer.h"

#endif							/* MG_CLI_FRONTEND_H */
