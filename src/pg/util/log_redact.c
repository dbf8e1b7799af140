/*
 * pg/util/log_redact.c - see log_redact.h.
 *
 * The hook runs for every message that is logged, including PANIC and out-of-memory errors and
 * messages raised in critical sections.  It must therefore neither allocate memory nor raise an
 * error, so secrets are overwritten in place.  That also keeps error positions valid.  The client
 * receives the same ErrorData, and hence the masked text.
 */
#include "postgres.h"

#include "libpq/libpq-be.h"
#include "miscadmin.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"

#include "host/os/redact.h"
#include "pg/util/log_redact.h"

/* Avoids scanning a long statement for each warning.  In the log, LOG ranks above ERROR. */
static bool
may_log_statement(const ErrorData *edata)
{
	return !edata->hide_stmt &&
		(edata->elevel >= log_min_error_statement ||
		 edata->elevel == LOG || edata->elevel == LOG_SERVER_ONLY);
}

static bool
sets_group_login(const char *text)
{
	return text != NULL && (strcasestr(text, "mgrepl.add_group") != NULL ||
							strcasestr(text, "mgrepl.attach_group") != NULL ||
							strcasestr(text, "mgrepl.alter_group") != NULL);
}

/* Quotes can be nested, so a group's password is masked up to the end of its line. */
static void
redact(char *text)
{
	static const char *const starts[] = {
		"password=", "password =", "password '", "password E'", "://"
	};

	mg_redact(text);
	for (size_t i = 0; text != NULL && i < lengthof(starts); i++)
	{
		char	   *p = strstr(text, starts[i]);

		if (p == NULL || !(sets_group_login(text) || sets_group_login(debug_query_string)))
			continue;
		for (; p != NULL; p = strstr(p, starts[i]))
		{
			p += strlen(starts[i]);
			memset(p, '*', strcspn(p, "\n"));
		}
	}
}

void
mgrepl_log_redact(ErrorData *edata)
{
	redact(edata->message);
	redact(edata->detail);
	redact(edata->detail_log);
	redact(edata->hint);
	redact(edata->context);
	redact(edata->internalquery);

	/* The statement may still be executing, so it cannot be overwritten.  Omit it instead. */
	if (may_log_statement(edata) &&
		(mg_redact_needed(debug_query_string) || sets_group_login(debug_query_string)))
		edata->hide_stmt = true;

	/* These appear in log_line_prefix and in the columns of csvlog and jsonlog. */
	mg_redact(application_name);
	if (MyProcPort != NULL)
	{
		mg_redact(MyProcPort->database_name);
		mg_redact(MyProcPort->user_name);
	}
}
