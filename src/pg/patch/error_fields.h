/*
 * pg/patch/error_fields.h - changes an error in emit_log_hook, before the client receives it.
 *
 * PostgreSQL officially lets that hook only suppress the log entry.  This assumes that the same
 * ErrorData is sent to the client afterwards, and that the hooks of other libraries call mgrepl's.
 *
 * Probe: error_fields.
 */
#ifndef MGREPL_PATCH_ERROR_FIELDS_H
#define MGREPL_PATCH_ERROR_FIELDS_H

#include "postgres.h"

#include "pg/patch/patches.h"

/*
 * Copies the texts into the current memory context, which is the error's own in that hook.  A NULL
 * detail removes the old one, and a NULL hint keeps it.
 */
static inline void
mgrepl_error_replace(ErrorData *edata, int sqlerrcode, const char *message, const char *detail,
					 const char *hint)
{
	if (mgrepl_patch_is_disabled(MG_PATCH_ERROR_FIELDS))
		return;
	edata->sqlerrcode = sqlerrcode;
	edata->message = pstrdup(message);
	edata->detail = detail != NULL ? pstrdup(detail) : NULL;
	if (hint != NULL)
		edata->hint = pstrdup(hint);
}

/* Changes the names in an error.  The texts must be in the error's memory context. */
static inline void
mgrepl_error_rename(ErrorData *edata, char *message, char *schema, char *constraint)
{
	if (mgrepl_patch_is_disabled(MG_PATCH_ERROR_FIELDS))
		return;
	edata->message = message;
	edata->schema_name = schema;
	edata->constraint_name = constraint;
}

/* Keeps a warning from the client. */
static inline void
mgrepl_error_withhold(ErrorData *edata)
{
	if (!mgrepl_patch_is_disabled(MG_PATCH_ERROR_FIELDS))
		edata->output_to_client = false;
}

#endif							/* MGREPL_PATCH_ERROR_FIELDS_H */
