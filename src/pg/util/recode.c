/*
 * pg/util/recode.c - see recode.h.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/namespace.h"
#include "catalog/pg_conversion.h"
#include "catalog/pg_database.h"
#include "catalog/pg_namespace.h"
#include "commands/dbcommands.h"
#include "common/string.h"
#include "lib/stringinfo.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "pg/util/recode.h"

static char *
escape(const char *text)
{
	StringInfoData result;

	initStringInfo(&result);
	for (; *text != '\0'; text++)
		appendStringInfo(&result, IS_HIGHBIT_SET(*text) ? "\\x%02x" : "%c", (unsigned char) *text);
	return result.data;
}

/* For a text whose encoding is the current one or unknown */
static char *
escape_if_invalid(const char *text)
{
	return pg_verifymbstr(text, (int) strlen(text), true) ? pstrdup(text) : escape(text);
}

static int
encoding_of(Oid database)
{
	HeapTuple	row = SearchSysCacheCopy1(DATABASEOID, ObjectIdGetDatum(database));

	return HeapTupleIsValid(row) ? ((Form_pg_database) GETSTRUCT(row))->encoding : PG_SQL_ASCII;
}

const char *
mgrepl_recode(const char *text, Oid database)
{
	int			from;
	int			to = GetDatabaseEncoding();
	int			len = (int) strlen(text);
	int			size = len * MAX_CONVERSION_GROWTH + 1;
	Oid			conversion;
	char	   *result;

	if (database == MyDatabaseId || pg_is_ascii(text))
		return text;
	from = encoding_of(database);
	if (from == to || from == PG_SQL_ASCII || to == PG_SQL_ASCII)
		return escape_if_invalid(text);
	conversion = FindDefaultConversion(PG_CATALOG_NAMESPACE, from, to);
	result = palloc(size);
	if (OidIsValid(conversion) &&
		pg_do_encoding_conversion_buf(conversion, from, to, (unsigned char *) pstrdup(text), len,
									  (unsigned char *) result, size, true) == len)
		return result;
	return escape(text);
}

/* A name has the encoding of the session that chose it, which is not recorded. */
char *
mgrepl_recode_database_name(Oid database)
{
	char	   *name = get_database_name(database);

	return name != NULL ? escape_if_invalid(name) : NULL;
}
