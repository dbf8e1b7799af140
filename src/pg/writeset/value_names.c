/*
 * pg/writeset/value_names.c - values that name objects: they travel as names, since OIDs differ
 * between nodes.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_database.h"
#include "catalog/pg_enum.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_ts_config.h"
#include "catalog/pg_ts_dict.h"
#include "catalog/pg_type.h"
#include "commands/dbcommands.h"
#include "mb/pg_wchar.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "pg/node/final_error.h"
#include "pg/node/order.h"
#include "pg/util/compat.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/names.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/value.h"
#include "pg/writeset/value_int.h"

/* ---- building ---- */

bool
mgrepl_type_is_reg(Oid typid)
{
	switch (typid)
	{
		case REGPROCOID:
		case REGPROCEDUREOID:
		case REGOPEROID:
		case REGOPERATOROID:
		case REGCLASSOID:
		case REGCOLLATIONOID:
		case REGTYPEOID:
		case REGROLEOID:
		case REGNAMESPACEOID:
		case REGCONFIGOID:
		case REGDICTIONARYOID:
		case MG_REGDATABASEOID:
			return true;
		default:
			return false;
	}
}

bool
mgrepl_type_is_portable(Oid typid)
{
	Oid			element;

	if (mgrepl_type_is_reg(typid) || typid == ACLITEMOID)
		return false;

	switch (get_typtype(typid))
	{
		case TYPTYPE_DOMAIN:
			return mgrepl_type_is_portable(getBaseType(typid));
		case TYPTYPE_RANGE:
			return mgrepl_type_is_portable(get_range_subtype(typid));
		case TYPTYPE_MULTIRANGE:
			return mgrepl_type_is_portable(get_multirange_range(typid));
		case TYPTYPE_BASE:
			element = get_element_type(typid);
			return !OidIsValid(element) || mgrepl_type_is_portable(element);
		case TYPTYPE_COMPOSITE:
			{
				TupleDesc	desc = lookup_rowtype_tupdesc_copy(typid, -1);
				bool		portable = true;

				for (int i = 0; i < desc->natts && portable; i++)
					if (!TupleDescAttr(desc, i)->attisdropped)
						portable = mgrepl_type_is_portable(TupleDescAttr(desc, i)->atttypid);
				FreeTupleDesc(desc);
				return portable;
			}
		default:				/* enums: hashed by OID when inside of something */
			return false;
	}
}

/* ---- regclass and its kin ---- */

/*
 * The number, then how many texts, then the texts: schema and name, or the
 * name alone where there is no schema; of a function and an operator also
 * schema and name of each argument's type (both empty: it has none).  An object
 * that is not there has no texts.
 */
typedef struct MgRegName
{
	Oid			schema;			/* invalid: none */
	const char *name;
	int			n_args;
	const Oid  *args;
} MgRegName;

/*
 * Names of temporary objects and of TOAST tables hold a number, which is another
 * one on each node: such a value would read differently there, or name something
 * else.  An applier only compares.
 */
static void
require_common_name(const MgCodec *codec, Oid schema)
{
	if (mgrepl_is_applier || (!isAnyTempNamespace(schema) && schema != PG_TOAST_NAMESPACE))
		return;
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("a value of type %s that names a temporary object or a TOAST table cannot be replicated",
					format_type_be(codec->type)),
			 errdetail("Other nodes do not have the object under this name."),
			 errhint("Store the name in a column of type text."),
			 mgrepl_errfinal()));
}

static void
put_reg_name(StringInfo out, const MgRegName *name)
{
	char	   *schema = NULL;

	if (OidIsValid(name->schema))
	{
		schema = get_namespace_name(name->schema);
		if (schema == NULL)
		{
			mgrepl_value_put_u8(out, 0);
			return;
		}
	}
	mgrepl_value_put_u8(out, (schema != NULL ? 2 : 1) + 2 * name->n_args);
	if (schema != NULL)
		mgrepl_value_put_text(out, schema);
	mgrepl_value_put_text(out, name->name);
	for (int i = 0; i < name->n_args; i++)
	{
		HeapTuple	tuple = SearchSysCache1(TYPEOID, ObjectIdGetDatum(name->args[i]));
		char	   *type_schema;

		if (!HeapTupleIsValid(tuple))
		{
			mgrepl_value_put_text(out, "");
			mgrepl_value_put_text(out, "");
			continue;
		}
		type_schema = get_namespace_name(((Form_pg_type) GETSTRUCT(tuple))->typnamespace);
		mgrepl_value_put_text(out, type_schema != NULL ? type_schema : "");
		mgrepl_value_put_text(out, NameStr(((Form_pg_type) GETSTRUCT(tuple))->typname));
		ReleaseSysCache(tuple);
	}
}

/* Which system cache finds the object by its number. */
static int
reg_cache(Oid type)
{
	switch (type)
	{
		case REGPROCOID:
		case REGPROCEDUREOID:
			return PROCOID;
		case REGOPEROID:
		case REGOPERATOROID:
			return OPEROID;
		case REGCLASSOID:
			return RELOID;
		case REGCOLLATIONOID:
			return COLLOID;
		case REGTYPEOID:
			return TYPEOID;
		case REGROLEOID:
			return AUTHOID;
		case REGNAMESPACEOID:
			return NAMESPACEOID;
		case MG_REGDATABASEOID:
			return DATABASEOID;
		case REGCONFIGOID:
			return TSCONFIGOID;
		default:
			return TSDICTOID;
	}
}

/* The relation by whose key statements about the object are known; invalid: they have that of all definitions. */
static Oid
relation_behind(int cache, Oid object)
{
	Oid			element;

	if (cache == TYPEOID)
	{
		element = get_element_type(object);
		return get_typ_typrelid(OidIsValid(element) ? element : object);
	}
	if (cache != RELOID)
		return InvalidOid;
	return get_rel_relkind(object) == RELKIND_INDEX ? IndexGetRelation(object, true) : object;
}

/* The value travels by the object's name. */
static void
hold_name(int cache, Oid object)
{
	Oid			relid;
	Oid			owner;
	int32		column;

	if (cache == AUTHOID)
		mgrepl_names_hold_role();
	else if (cache == DATABASEOID)
		mgrepl_names_hold_database(object);
	else
		mgrepl_names_hold();
	if (cache == NAMESPACEOID)
		mgrepl_names_hold_object(object, NULL);
	relid = relation_behind(cache, object);
	if (!OidIsValid(relid))
		return;
	mgrepl_ddl_refuse_name_of_filled(relid);
	mgrepl_names_hold_table(relid);

	/* ALTER TABLE drops and makes the sequences of its table under that table's key. */
	if (get_rel_relkind(relid) == RELKIND_SEQUENCE &&
		(sequenceIsOwned(relid, DEPENDENCY_AUTO, &owner, &column) || sequenceIsOwned(relid, DEPENDENCY_INTERNAL, &owner, &column)))
		mgrepl_names_hold_table(owner);
}

static void
put_reg(const MgCodec *codec, StringInfo out, Datum value, bool is_held)
{
	MgRegName	name = {0};
	Oid			args[2];
	HeapTuple	tuple;

	mgrepl_value_put_u32(out, names_only ? InvalidOid : DatumGetObjectId(value));
	tuple = SearchSysCache1(reg_cache(codec->type), value);
	if (!HeapTupleIsValid(tuple))
	{
		mgrepl_value_put_u8(out, 0);
		return;
	}
	switch (reg_cache(codec->type))
	{
		case PROCOID:
			name.schema = ((Form_pg_proc) GETSTRUCT(tuple))->pronamespace;
			name.name = NameStr(((Form_pg_proc) GETSTRUCT(tuple))->proname);
			name.n_args = ((Form_pg_proc) GETSTRUCT(tuple))->pronargs;
			name.args = ((Form_pg_proc) GETSTRUCT(tuple))->proargtypes.values;
			break;
		case OPEROID:
			name.schema = ((Form_pg_operator) GETSTRUCT(tuple))->oprnamespace;
			name.name = NameStr(((Form_pg_operator) GETSTRUCT(tuple))->oprname);
			args[0] = ((Form_pg_operator) GETSTRUCT(tuple))->oprleft;
			args[1] = ((Form_pg_operator) GETSTRUCT(tuple))->oprright;
			name.n_args = 2;
			name.args = args;
			break;
		case RELOID:
			name.schema = ((Form_pg_class) GETSTRUCT(tuple))->relnamespace;
			name.name = NameStr(((Form_pg_class) GETSTRUCT(tuple))->relname);
			break;
		case COLLOID:
			name.schema = ((Form_pg_collation) GETSTRUCT(tuple))->collnamespace;
			name.name = NameStr(((Form_pg_collation) GETSTRUCT(tuple))->collname);
			break;
		case TYPEOID:
			name.schema = ((Form_pg_type) GETSTRUCT(tuple))->typnamespace;
			name.name = NameStr(((Form_pg_type) GETSTRUCT(tuple))->typname);
			break;
		case AUTHOID:
			name.name = NameStr(((Form_pg_authid) GETSTRUCT(tuple))->rolname);
			break;
		case DATABASEOID:
			name.name = NameStr(((Form_pg_database) GETSTRUCT(tuple))->datname);
			break;
		case NAMESPACEOID:
			name.name = NameStr(((Form_pg_namespace) GETSTRUCT(tuple))->nspname);
			if (isAnyTempNamespace(DatumGetObjectId(value)))
				require_common_name(codec, DatumGetObjectId(value));
			break;
		case TSCONFIGOID:
			name.schema = ((Form_pg_ts_config) GETSTRUCT(tuple))->cfgnamespace;
			name.name = NameStr(((Form_pg_ts_config) GETSTRUCT(tuple))->cfgname);
			break;
		default:
			name.schema = ((Form_pg_ts_dict) GETSTRUCT(tuple))->dictnamespace;
			name.name = NameStr(((Form_pg_ts_dict) GETSTRUCT(tuple))->dictname);
	}
	require_common_name(codec, name.schema);
	if (is_held)
		mgrepl_names_hold_object(name.schema, name.name);
	put_reg_name(out, &name);
	ReleaseSysCache(tuple);
}

void
mgrepl_value_put_reg(const MgCodec *codec, StringInfo out, Datum value)
{
	bool		is_held = !mgrepl_is_applier && DatumGetObjectId(value) >= FirstNormalObjectId;

	if (is_held)
		hold_name(reg_cache(codec->type), DatumGetObjectId(value));
	put_reg(codec, out, value, is_held);
}

static Oid
type_by_name(const char *schema, const char *name)
{
	Oid			namespace = get_namespace_oid(schema, true);

	if (!OidIsValid(namespace))
		return InvalidOid;
	return GetSysCacheOid2(TYPENAMENSP, Anum_pg_type_oid, CStringGetDatum(name), ObjectIdGetDatum(namespace));
}

static Oid
find_collation(const char *name, Oid schema)
{
	Oid			found = GetSysCacheOid3(COLLNAMEENCNSP, Anum_pg_collation_oid, CStringGetDatum(name),
										Int32GetDatum(GetDatabaseEncoding()), ObjectIdGetDatum(schema));

	if (!OidIsValid(found))
		found = GetSysCacheOid3(COLLNAMEENCNSP, Anum_pg_collation_oid, CStringGetDatum(name),
								Int32GetDatum(-1), ObjectIdGetDatum(schema));
	return found;
}

/* The object with this name here; invalid if there is none. */
static Oid
find_reg(Oid type, char (*text)[NAMEDATALEN], int n)
{
	int			cache = reg_cache(type);
	const char *name = text[n > 1 ? 1 : 0];
	int			n_args = n > 2 ? (n - 2) / 2 : 0;
	Oid			args[FUNC_MAX_ARGS];
	Oid			schema;

	if (cache == AUTHOID)
		return n == 1 ? get_role_oid(name, true) : InvalidOid;
	if (cache == DATABASEOID)
		return n == 1 ? get_database_oid(name, true) : InvalidOid;
	if (cache == NAMESPACEOID)
		return n == 1 ? get_namespace_oid(name, true) : InvalidOid;
	if (n < 2)
		return InvalidOid;

	schema = get_namespace_oid(text[0], true);
	if (!OidIsValid(schema))
		return InvalidOid;
	for (int i = 0; i < n_args; i++)
	{
		bool		none = text[2 + 2 * i][0] == '\0';

		args[i] = none ? InvalidOid : type_by_name(text[2 + 2 * i], text[3 + 2 * i]);
		if (!none && !OidIsValid(args[i]))
			return InvalidOid;
	}
	switch (cache)
	{
		case PROCOID:
			return GetSysCacheOid3(PROCNAMEARGSNSP, Anum_pg_proc_oid, CStringGetDatum(name),
								   PointerGetDatum(buildoidvector(args, n_args)), ObjectIdGetDatum(schema));
		case OPEROID:
			if (n_args != 2)
				return InvalidOid;
			return GetSysCacheOid4(OPERNAMENSP, Anum_pg_operator_oid, CStringGetDatum(name),
								   ObjectIdGetDatum(args[0]), ObjectIdGetDatum(args[1]), ObjectIdGetDatum(schema));
		case RELOID:
			return get_relname_relid(name, schema);
		case COLLOID:
			return find_collation(name, schema);
		case TYPEOID:
			return type_by_name(text[0], name);
		case TSCONFIGOID:
			return GetSysCacheOid2(TSCONFIGNAMENSP, Anum_pg_ts_config_oid, CStringGetDatum(name), ObjectIdGetDatum(schema));
		default:
			return GetSysCacheOid2(TSDICTNAMENSP, Anum_pg_ts_dict_oid, CStringGetDatum(name), ObjectIdGetDatum(schema));
	}
}

/* Names nothing at its origin, and so must not name what has that number here. */
static Oid
number_of_nothing(const MgCodec *codec, Oid number)
{
	while (number >= FirstNormalObjectId && SearchSysCacheExists1(reg_cache(codec->type), ObjectIdGetDatum(number)))
		number += 0x10000001;	/* far away from those that are given next */
	return number;
}

/* Invalid: nothing has its name, or it has none. */
static Oid
read_reg(Oid type, const uint8 *bytes, uint32 len)
{
	char		(*text)[NAMEDATALEN];
	mg_reader	reader;
	Oid			found;
	int			n;

	mg_reader_init(&reader, bytes, len);
	(void) mg_read_u32(&reader);
	n = mg_read_u8(&reader);
	if (n > 2 + 2 * FUNC_MAX_ARGS || (n > 1 && n % 2 != 0))
		mgrepl_value_damaged("an object's name");
	text = palloc0(Max(n, 1) * NAMEDATALEN);
	for (int i = 0; i < n; i++)
		mg_read_text(&reader, text[i], NAMEDATALEN);
	mgrepl_value_require_done(&reader, "an object's name");
	found = n > 0 ? find_reg(type, text, n) : InvalidOid;

	/* An earlier writeset may be about to make it: at its turn the applier looks again.  A draft has all that its origin had. */
	if (n > 0 && !OidIsValid(found) && mgrepl_is_applier && mgrepl_applier < MG_MONITOR_AHEAD &&
		mgrepl_order_committed() + 1 < mgrepl_order_busy(mgrepl_applier))
		mgrepl_value_damaged("the name of an object that does not exist yet");
	pfree(text);
	return found;
}

/* An object that a value names */
typedef struct MgNamed
{
	Oid			type;			/* regclass or a related type */
	Oid			number;			/* its OID on the origin */
} MgNamed;

/* An object that the origin has told of. */
typedef struct MgFound
{
	MgNamed		named;			/* hash key */
	Oid			here;
} MgFound;

static HTAB *told = NULL;		/* MgFound; NULL: none */

void
mgrepl_value_forget_named(void)
{
	if (told != NULL)
		hash_destroy(told);
	told = NULL;
}

void
mgrepl_value_find_named(mg_reader *message)
{
	HASHCTL		ctl = {.keysize = sizeof(MgNamed),.entrysize = sizeof(MgFound)};

	if (told == NULL)
		told = hash_create("mgrepl objects of the origin", 16, &ctl, HASH_ELEM | HASH_BLOBS);
	while (!mg_reader_done(message))
	{
		Oid			type = mg_read_u32(message);
		uint32		len = mg_read_u32(message);
		const uint8 *bytes = mg_read_bytes(message, len);
		Oid			here;

		if (message->bad || !mgrepl_type_is_reg(type))
			mgrepl_value_damaged("a list of named objects");
		here = read_reg(type, bytes, len);
		if (OidIsValid(here))
			((MgFound *) hash_search(told, &(MgNamed) {type, mg_load_u32(bytes)}, HASH_ENTER, NULL))->here = here;
	}
}

Datum
mgrepl_value_get_reg(const MgCodec *codec, const uint8 *bytes, uint32 len)
{
	MgNamed		named = {codec->type, len >= sizeof(uint32) ? mg_load_u32(bytes) : InvalidOid};
	const MgFound *known = told != NULL ? hash_search(told, &named, HASH_FIND, NULL) : NULL;
	Oid			found = known != NULL ? known->here : read_reg(codec->type, bytes, len);

	return ObjectIdGetDatum(OidIsValid(found) ? found : number_of_nothing(codec, named.number));
}
