/*
 * pg/hooks/compare_functions.c - see compare_functions.h.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "utils/builtins.h"
#include "utils/syscache.h"

#include "pg/admin/compare_rows.h"
#include "pg/catalog/compare_objects.h"
#include "pg/hooks/compare_functions.h"
#include "pg/util/extension.h"

/* A part of the body of each stub; see mgrepl.temporary_functions() */
#define STUB_TEXT		"this function needs the library of mgrepl"

#define ARGUMENTS_MAX	4

typedef struct Redirection
{
	const char *name;
	PGFunction	code;
	Oid			result;
	bool		returns_set;
	int			n_arguments;
	Oid			arguments[ARGUMENTS_MAX];
} Redirection;

static const Redirection redirections[] = {
	{"path_of", mgrepl_path_of, TEXTOID, false, 1, {REGCLASSOID}},
	{"table_hash", mgrepl_table_hash, TEXTOID, false, 1, {REGCLASSOID}},
	{"check_rows", mgrepl_check_rows, JSONBOID, false, 4,
	{REGCLASSOID, INT4OID, JSONBOID, JSONBOID}},
	{"repair_read", mgrepl_repair_read, TEXTOID, true, 2, {REGCLASSOID, JSONBOID}},
	{"repair_remove", mgrepl_repair_remove, VOIDOID, false, 2, {REGCLASSOID, JSONBOID}},
	{"object_hash", mgrepl_object_hash, TEXTOID, false, 3, {OIDOID, OIDOID, INT4OID}},
	{"local_indexes", mgrepl_local_indexes, TEXTOID, true, 0},
};

/* The C code relies on the exact types. */
static bool
has_signature(Form_pg_proc function, const Redirection *to)
{
	return strcmp(NameStr(function->proname), to->name) == 0 &&
		function->prokind == PROKIND_FUNCTION && function->prorettype == to->result &&
		function->proretset == to->returns_set && function->pronargs == to->n_arguments &&
		memcmp(function->proargtypes.values, to->arguments, to->n_arguments * sizeof(Oid)) == 0;
}

/* An application's own function of the same name must keep its body. */
static bool
is_stub(HeapTuple row, const Redirection *to)
{
	Oid			schema = ((Form_pg_proc) GETSTRUCT(row))->pronamespace;
	bool		isnull;
	const char *body;

	/* An outdated body would run a table owner's code as the caller. */
	if (schema == get_namespace_oid(OWN_EXTENSION, true))
		mgrepl_extension_reject_outdated();
	if (!isTempNamespace(schema))
		return false;
	body = TextDatumGetCString(SysCacheGetAttr(PROCOID, row, Anum_pg_proc_prosrc, &isnull));
	return strstr(body, STUB_TEXT) != NULL;
}

/* After this hook, PostgreSQL calls the address that the lookup holds. */
void
mgrepl_compare_functions_redirect(FmgrHookEventType event, FmgrInfo *function)
{
	HeapTuple	row;

	if (event != FHET_START)
		return;
	row = SearchSysCache1(PROCOID, ObjectIdGetDatum(function->fn_oid));
	if (!HeapTupleIsValid(row))
		return;
	for (size_t i = 0; i < lengthof(redirections); i++)
		if (has_signature((Form_pg_proc) GETSTRUCT(row), &redirections[i]) &&
			is_stub(row, &redirections[i]))
			function->fn_addr = redirections[i].code;
	ReleaseSysCache(row);
}
