/*
 * pg/sst/dump_types.c - a joiner that loads a dump gives its types and relations the donor's OIDs.
 *
 * mgrepl-sst-dump declares the function below as a temporary one, and calls it for each of the
 * donor's types before it creates anything.  The list lasts as long as the session, which loads
 * one database.  The script reports the types that still differ afterwards.
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/namespace.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "pg/ddl/reconcile/type_oids.h"

PG_FUNCTION_INFO_V1(mgrepl_dump_expect_type);

typedef struct DonorType
{
	NameData	key[2];			/* schema and name */
	MgNewOids	oids;			/* invalid where the donor has no such object */
} DonorType;

static HTAB *donor_types = NULL;

static DonorType *
search(const char *schema, const char *name, HASHACTION action)
{
	NameData	key[2];

	namestrcpy(&key[0], schema);
	namestrcpy(&key[1], name);
	return hash_search(donor_types, key, action, NULL);
}

/* Returns the donor's OID, or another one if that is invalid or in use. */
static Oid
choose_oid(int cache, Oid oid)
{
	while (oid < FirstNormalObjectId || SearchSysCacheExists1(cache, ObjectIdGetDatum(oid)))
		oid = GetNewObjectId();
	return oid;
}

static bool
take_from_donor(const RangeVar *name, MgNewOids *oids)
{
	const char *schema = get_namespace_name(RangeVarGetCreationNamespace(name));
	const DonorType *type = schema != NULL ? search(schema, name->relname, HASH_FIND) : NULL;

	if (type == NULL)
		return false;
	for (int i = 0; i < MG_NEW_TYPES; i++)
		oids->types[i] = choose_oid(TYPEOID, type->oids.types[i]);
	oids->relation = choose_oid(RELOID, type->oids.relation);
	return true;
}

/* A low OID is from the donor's counter.  Ours must not give it to another object. */
static Oid
reserve_oid(Oid oid)
{
	if (oid < MG_TYPE_OIDS_FIRST)
		mgrepl_new_type_skip_oids(oid);
	return oid;
}

/* Arguments: schema, name, the types' OIDs in the order of MgNewType, and the relation's OID. */
Datum
mgrepl_dump_expect_type(PG_FUNCTION_ARGS)
{
	HASHCTL		control = {.keysize = 2 * sizeof(NameData),.entrysize = sizeof(DonorType)};
	DonorType  *type;

	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("must be superuser to choose the OID of a type")));
	if (donor_types == NULL)
		donor_types = hash_create("mgrepl donor's types", 256, &control, HASH_ELEM | HASH_BLOBS);
	type = search(NameStr(*PG_GETARG_NAME(0)), NameStr(*PG_GETARG_NAME(1)), HASH_ENTER);
	for (int i = 0; i < MG_NEW_TYPES; i++)
		type->oids.types[i] = reserve_oid(PG_GETARG_OID(2 + i));
	type->oids.relation = reserve_oid(PG_GETARG_OID(2 + MG_NEW_TYPES));
	mgrepl_type_oids_source = take_from_donor;
	PG_RETURN_VOID();
}
