/*
 * pg/util/log_redact.h - keep invitation tokens and node groups' passwords out of the server log.
 */
#ifndef MGREPL_LOG_REDACT_H
#define MGREPL_LOG_REDACT_H

#include "postgres.h"

/* From the emit_log hook.  Masks the secrets in place. */
extern void mgrepl_log_redact(ErrorData *edata);

#endif							/* MGREPL_LOG_REDACT_H */
