/*
 * pg/patch/error_texts.c - recognizes PostgreSQL's errors and queries by their text.
 *
 * The test compiles this file with only patches.c, so it must not call other parts of mgrepl.
 */
#include "postgres.h"

#include "pg/patch/error_texts.h"
#include "pg/patch/patches.h"

/* Untranslated error messages (ErrorData.message_id) */
#define MG_TEXT_CANCEL_KEY			"wrong key in cancel request for process %d"
#define MG_TEXT_CANCEL_PID			"PID %d in cancel request did not match any process"
#define MG_TEXT_DEADLOCK			"deadlock detected"
#define MG_TEXT_LOCK_TIMEOUT		"canceling statement due to lock timeout"
#define MG_TEXT_NO_LOCALE			"could not create locale \"%s\": %m"
#define MG_TEXT_NO_SYMBOL			"could not find function \"%s\" in file \"%s\""
#define MG_TEXT_NO_ZONE				"time zone \"%s\" not recognized"
#define MG_TEXT_TABLESPACE_DENIED	"permission denied for tablespace %s"

/* Parts of an error's message, detail or context */
#define MG_TEXT_CHECK_DIFFERS		"different definition for check constraint"
#define MG_TEXT_INDEX_BAD_PAGE		"contains corrupted page"
#define MG_TEXT_INDEX_NO_BTREE		"is not a btree"
#define MG_TEXT_INDEX_ZERO_PAGE		"contains unexpected zero page"
#define MG_TEXT_IN_QUERY			"SQL statement \""
#define MG_TEXT_IN_SQL_FUNCTION		"SQL function \""
#define MG_TEXT_SHORT_SEGMENT		"previous segment is only"
#define MG_TEXT_INLINING			" during inlining"
#define MG_TEXT_NO_SUCH_OID			"with OID %u does not exist"
#define MG_TEXT_OTHER_BUILD			"incompatible library \""
#define MG_TEXT_TEMP_SCHEMA			"pg_temp_"

/* Only a server that was built without some library has these. */
#define MG_TEXT_NOT_BUILT_WITH		"requires the server to be built with"
#define MG_TEXT_NOT_IN_BUILD		"is not supported in this build"

/* Functions and files that raise an error (ErrorData.funcname, ErrorData.filename) */
#define MG_TEXT_CLUSTER_ON			"ATExecClusterOn"
#define MG_TEXT_CLUSTERABLE			"check_index_is_clusterable"
#define MG_TEXT_GENFILE				"genfile.c"
#define MG_TEXT_LOAD_LIBRARY		"internal_load_library"
#define MG_TEXT_NEW_MULTIXACT		"GetNewMultiXactId"
#define MG_TEXT_NEW_XID				"GetNewTransactionId"

/* Files and functions of the storage code */
#define MG_TEXT_BASE_BACKUP			"basebackup.c"
#define MG_TEXT_BUFFERS				"bufmgr.c"
#define MG_TEXT_COMPRESSION			"toast_compression.c"
#define MG_TEXT_COPY_STORAGE		"RelationCopyStorage"
#define MG_TEXT_FILES				"md.c"
#define MG_TEXT_OPEN_FORK			"mdopenfork"
#define MG_TEXT_OPEN_SEGMENT		"_mdfd_getseg"
#define MG_TEXT_PAGE_LAYOUT			"bufpage.c"
#define MG_TEXT_SLRU				"SlruReportIOError"
#define MG_TEXT_TOAST				"heaptoast.c"

/* Parts of the foreign key queries in ri_triggers.c */
#define MG_TEXT_RI_JOIN				" fk JOIN "
#define MG_TEXT_RI_KEY_SHARE		" FOR KEY SHARE OF x"
#define MG_TEXT_RI_LEFT_JOIN		" fk LEFT OUTER JOIN "
#define MG_TEXT_RI_ON				" pk ON"
#define MG_TEXT_RI_SELECT			"SELECT 1 FROM "

#define WHOLE(text)			{text, sizeof(text)}	/* includes the terminator */
#define PART(text)			{text, sizeof(text) - 1}

/*
 * Format strings and the arguments of ereport() are passed by address, so they survive stripping,
 * translation and link-time optimization.  A compiler can turn a string that is only copied into
 * immediate operands, so only the probe verifies MG_TEXT_RI_KEY_SHARE.
 *
 * The list is in PostgreSQL's link order, so that one pass over the segment usually finds them all.
 */
const MgServerText mgrepl_server_texts[] = {
	WHOLE(MG_TEXT_COMPRESSION),
	PART(MG_TEXT_INDEX_ZERO_PAGE),
	PART(MG_TEXT_INDEX_BAD_PAGE),
	WHOLE(MG_TEXT_TOAST),
	PART(MG_TEXT_INDEX_NO_BTREE),
	WHOLE(MG_TEXT_NEW_MULTIXACT),
	WHOLE(MG_TEXT_SLRU),
	WHOLE(MG_TEXT_NEW_XID),
	WHOLE(MG_TEXT_BASE_BACKUP),
	PART(MG_TEXT_NO_SUCH_OID),
	WHOLE(MG_TEXT_COPY_STORAGE),
	WHOLE(MG_TEXT_TABLESPACE_DENIED),
	PART(MG_TEXT_TEMP_SCHEMA),
	WHOLE(MG_TEXT_CLUSTERABLE),
	PART(MG_TEXT_CHECK_DIFFERS),
	WHOLE(MG_TEXT_CLUSTER_ON),
	PART(MG_TEXT_IN_SQL_FUNCTION),
	PART(MG_TEXT_IN_QUERY),
	PART(MG_TEXT_INLINING),
	WHOLE(MG_TEXT_CANCEL_KEY),
	WHOLE(MG_TEXT_CANCEL_PID),
	WHOLE(MG_TEXT_BUFFERS),
	WHOLE(MG_TEXT_PAGE_LAYOUT),
	WHOLE(MG_TEXT_DEADLOCK),
	WHOLE(MG_TEXT_FILES),
	PART(MG_TEXT_SHORT_SEGMENT),
	WHOLE(MG_TEXT_OPEN_FORK),
	WHOLE(MG_TEXT_OPEN_SEGMENT),
	WHOLE(MG_TEXT_LOCK_TIMEOUT),
	WHOLE(MG_TEXT_NO_ZONE),
	WHOLE(MG_TEXT_GENFILE),
	WHOLE(MG_TEXT_NO_LOCALE),
	PART(MG_TEXT_RI_SELECT),
	PART(MG_TEXT_RI_LEFT_JOIN),
	PART(MG_TEXT_RI_ON),
	PART(MG_TEXT_RI_JOIN),
	PART(MG_TEXT_OTHER_BUILD),
#ifndef USE_LZ4
	PART(MG_TEXT_NOT_BUILT_WITH),
#endif
#ifndef USE_ICU
	PART(MG_TEXT_NOT_IN_BUILD),
#endif
	WHOLE(MG_TEXT_NO_SYMBOL),
	WHOLE(MG_TEXT_LOAD_LIBRARY),
};

const size_t mgrepl_n_server_texts = lengthof(mgrepl_server_texts);

/* Any field of an error can be NULL. */
static bool
equals(const char *field, const char *text)
{
	return field != NULL && strcmp(field, text) == 0;
}

static bool
contains(const char *field, const char *text)
{
	return field != NULL && strstr(field, text) != NULL;
}

static bool
starts_with(const char *field, const char *text)
{
	return field != NULL && strncmp(field, text, strlen(text)) == 0 &&
		!mgrepl_patch_is_disabled(MG_PATCH_ERROR_TEXTS);
}

bool
mgrepl_error_is_lock_wait(const ErrorData *error)
{
	return equals(error->message_id, MG_TEXT_LOCK_TIMEOUT) ||
		equals(error->message_id, MG_TEXT_DEADLOCK);
}

bool
mgrepl_error_is_missing_oid(const ErrorData *error)
{
	return contains(error->message_id, MG_TEXT_NO_SUCH_OID);
}

bool
mgrepl_error_is_check_mismatch(const ErrorData *error)
{
	return contains(error->message_id, MG_TEXT_CHECK_DIFFERS);
}

bool
mgrepl_error_names_temp_schema(const ErrorData *error)
{
	return contains(error->detail, MG_TEXT_TEMP_SCHEMA);
}

bool
mgrepl_error_is_cluster_on(const ErrorData *error)
{
	return equals(error->funcname, MG_TEXT_CLUSTER_ON) ||
		equals(error->funcname, MG_TEXT_CLUSTERABLE);
}

bool
mgrepl_error_is_unmatched_cancel(const ErrorData *error)
{
	return equals(error->message_id, MG_TEXT_CANCEL_KEY) ||
		equals(error->message_id, MG_TEXT_CANCEL_PID);
}

/* The start-up check does not search for this name, because only recent versions have it. */
bool
mgrepl_error_is_login_warning(const ErrorData *error)
{
	return equals(error->funcname, "EmitConnectionWarnings");
}

bool
mgrepl_error_is_system_call(const ErrorData *error)
{
	return contains(error->message_id, "%m");
}

bool
mgrepl_error_is_wraparound(const ErrorData *error)
{
	return equals(error->funcname, MG_TEXT_NEW_XID) ||
		equals(error->funcname, MG_TEXT_NEW_MULTIXACT);
}

bool
mgrepl_error_is_library_load(const ErrorData *error)
{
	return equals(error->funcname, MG_TEXT_LOAD_LIBRARY);
}

bool
mgrepl_error_blames_machine(const ErrorData *error)
{
	const char *id = error->message_id;

	if (mgrepl_error_is_from_language(error) || mgrepl_error_is_from_raise(error))
		return false;
	if (error->sqlerrcode == ERRCODE_FEATURE_NOT_SUPPORTED)
		return contains(id, MG_TEXT_NOT_IN_BUILD) ||
			contains(error->detail, MG_TEXT_NOT_BUILT_WITH);
	return error->sqlerrcode == ERRCODE_CONFIG_FILE_ERROR || mgrepl_error_is_library_load(error) ||
		contains(id, MG_TEXT_OTHER_BUILD) || equals(id, MG_TEXT_NO_SYMBOL) ||
		equals(id, MG_TEXT_NO_LOCALE) || equals(id, MG_TEXT_NO_ZONE);
}

bool
mgrepl_error_is_from_file_function(const ErrorData *error)
{
	return equals(error->filename, MG_TEXT_GENFILE);
}

/* Each procedural language has its own message domain. */
bool
mgrepl_error_is_from_language(const ErrorData *error)
{
	return starts_with(error->domain, "pl");
}

/*
 * The error of a parallel worker arrives without its domain.  PL/pgSQL is not part of the server
 * executable, so the start-up check cannot search for the function name.
 */
bool
mgrepl_error_is_from_raise(const ErrorData *error)
{
	return equals(error->domain, PG_TEXTDOMAIN("plpgsql")) ||
		equals(error->funcname, "exec_stmt_raise");
}

/* ext4 and XFS report their own failed checksums and corrupt metadata with the last two. */
bool
mgrepl_errno_is_damage(int error_number)
{
	return error_number == EIO || error_number == EBADMSG || error_number == EUCLEAN;
}

/* For errors of md.c.  Failed writes do not count: the data is still in memory and in the WAL. */
static MgDamageEvidence
evidence_of_file_access(const ErrorData *error)
{
	int			code = error->sqlerrcode;

	if (!contains(error->funcname, "read") && !equals(error->funcname, MG_TEXT_OPEN_FORK) &&
		!equals(error->funcname, MG_TEXT_OPEN_SEGMENT))
		return MG_EVIDENCE_NONE;
	if (code == ERRCODE_DATA_CORRUPTED || code == ERRCODE_UNDEFINED_FILE ||
		contains(error->message_id, MG_TEXT_SHORT_SEGMENT))
		return MG_EVIDENCE_STRUCTURE;
	return code == ERRCODE_IO_ERROR || mgrepl_errno_is_damage(error->saved_errno) ?
		MG_EVIDENCE_PAGE : MG_EVIDENCE_NONE;
}

/* Other errors with XX002 can be due to an index expression that is not really immutable. */
static bool
is_malformed_index_page(const ErrorData *error)
{
	return contains(error->message_id, MG_TEXT_INDEX_ZERO_PAGE) ||
		contains(error->message_id, MG_TEXT_INDEX_BAD_PAGE) ||
		contains(error->message_id, MG_TEXT_INDEX_NO_BTREE);
}

MgDamageEvidence
mgrepl_error_damage_evidence(const ErrorData *error)
{
	if (equals(error->filename, MG_TEXT_FILES))
		return evidence_of_file_access(error);
	if (equals(error->funcname, MG_TEXT_SLRU))
		return error->sqlerrcode == ERRCODE_UNDEFINED_FILE ? MG_EVIDENCE_VALUE : MG_EVIDENCE_NONE;
	if (mgrepl_error_is_from_language(error))
		return MG_EVIDENCE_NONE;
	if (error->sqlerrcode == ERRCODE_INDEX_CORRUPTED)
		return is_malformed_index_page(error) ? MG_EVIDENCE_STRUCTURE : MG_EVIDENCE_NONE;
	if (error->sqlerrcode != ERRCODE_DATA_CORRUPTED)
		return MG_EVIDENCE_NONE;
	if (equals(error->filename, MG_TEXT_BUFFERS) || equals(error->funcname, MG_TEXT_COPY_STORAGE))
		return MG_EVIDENCE_PAGE;
	if (equals(error->filename, MG_TEXT_TOAST) || equals(error->filename, MG_TEXT_PAGE_LAYOUT))
		return MG_EVIDENCE_STRUCTURE;
	return equals(error->filename, MG_TEXT_COMPRESSION) ? MG_EVIDENCE_VALUE : MG_EVIDENCE_NONE;
}

bool
mgrepl_error_is_backup_read(const ErrorData *error)
{
	return equals(error->filename, MG_TEXT_BASE_BACKUP) &&
		(error->sqlerrcode == ERRCODE_DATA_CORRUPTED || error->sqlerrcode == ERRCODE_IO_ERROR);
}

/* Compares the message with its translated format string. */
char *
mgrepl_error_first_name(const ErrorData *error)
{
	const char *format;
	const char *place;
	const char *rest;
	char	   *name;
	char	   *end;

	if (error->message_id == NULL)
		return NULL;
	format = dgettext(error->domain, error->message_id);
	place = strstr(format, "%s");
	if (place == NULL || strncmp(error->message, format, place - format) != 0)
		return NULL;
	rest = place + strlen("%s");
	name = pstrdup(error->message + (place - format));
	end = strstr(name, pnstrdup(rest, strcspn(rest, "%")));
	if (end != NULL)
		*end = '\0';
	return name;
}

const char *
mgrepl_error_denied_tablespace(const ErrorData *error)
{
	if (!equals(error->message_id, MG_TEXT_TABLESPACE_DENIED))
		return NULL;
	return error->message + strcspn(MG_TEXT_TABLESPACE_DENIED, "%");
}

/* The context of each procedural language begins with "PL/". */
bool
mgrepl_error_shows_damage(const ErrorData *error)
{
	bool		in_function = contains(error->context, MG_TEXT_IN_SQL_FUNCTION) ||
		contains(error->context, MG_TEXT_IN_QUERY) || contains(error->context, "PL/");

	return mgrepl_error_damage_evidence(error) >=
		(in_function ? MG_EVIDENCE_PAGE : MG_EVIDENCE_STRUCTURE);
}

/* optimizer/util/clauses.c adds this context. */
bool
mgrepl_error_is_from_inlining(const ErrorData *error)
{
	return contains(error->context, MG_TEXT_INLINING);
}

bool
mgrepl_error_context_inlines(const char *contexts, const char *function)
{
	return contains(contexts, psprintf("\"%s\"" MG_TEXT_INLINING, function));
}

bool
mgrepl_query_is_fk_row_check(const char *sql)
{
	return starts_with(sql, MG_TEXT_RI_SELECT) && contains(sql, "\" x WHERE ") &&
		contains(sql, MG_TEXT_RI_KEY_SHARE);
}

/* Only its text distinguishes this query from one in a user's function. */
bool
mgrepl_query_is_fk_table_check(const char *sql)
{
	return starts_with(sql, "SELECT fk.\"") && contains(sql, "\"" MG_TEXT_RI_ON " ( pk.\"") &&
		(contains(sql, "\"" MG_TEXT_RI_LEFT_JOIN) || contains(sql, "\"" MG_TEXT_RI_JOIN));
}
