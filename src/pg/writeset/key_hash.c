/*
 * pg/writeset/key_hash.c - the keys of what is known by name: tables, the database, its
 * definitions, roles.
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "utils/lsyscache.h"

#include "core/writeset.h"
#include "pg/node/error.h"
#include "pg/writeset/key_hash.h"

#define KEY_SEED		UINT64CONST(0x6d677265706c6b31)

uint64
mgrepl_hash_text(const char *text, uint64 seed)
{
	return hash_bytes_extended((const unsigned char *) text, strlen(text), seed);
}

/* The main database has the keys of the releases that replicate no other. */
static uint64
seed_of(uint32 database)
{
	return KEY_SEED + database * UINT64CONST(0x9e3779b97f4a7c15);
}

uint64
mgrepl_key_hash_in(uint32 database, uint64 hash)
{
	return hash ^ seed_of(database) ^ KEY_SEED;
}

uint64
mgrepl_key_hash_in_database(uint64 hash)
{
	return mgrepl_key_hash_in(mgrepl_database_number(), hash);
}

uint64
mgrepl_key_hash_database_of(uint32 database)
{
	return mgrepl_hash_text("database", seed_of(database));
}

uint64
mgrepl_key_hash_database(void)
{
	return mgrepl_key_hash_database_of(mgrepl_database_number());
}

uint64
mgrepl_key_hash_main_definitions(void)
{
	return mgrepl_hash_text("definitions", KEY_SEED);
}

uint64
mgrepl_key_hash_shared_objects(void)
{
	return mgrepl_hash_text("shared objects", KEY_SEED);
}

uint64
mgrepl_key_hash_definitions_of(uint32 database)
{
	return mgrepl_hash_text("definitions", seed_of(database));
}

uint64
mgrepl_key_hash_definitions(void)
{
	return mgrepl_key_hash_definitions_of(mgrepl_database_number());
}

uint64
mgrepl_key_hash_object(const char *schema, const char *name)
{
	return mgrepl_hash_text(name, mgrepl_hash_text(schema, mgrepl_key_hash_definitions()));
}

uint64
mgrepl_key_hash_renaming(void)
{
	return mgrepl_hash_text("renaming", KEY_SEED);
}

uint64
mgrepl_key_hash_by_content(void)
{
	return mgrepl_hash_text("by content", KEY_SEED);
}

uint64
mgrepl_key_hash_roles(void)
{
	return mgrepl_hash_text("roles", KEY_SEED);
}

uint64
mgrepl_key_hash_other_database(const char *name)
{
	return mgrepl_hash_text(name, mgrepl_hash_text("other database", KEY_SEED));
}

uint64
mgrepl_key_hash_table(const char *schema, const char *table)
{
	return mgrepl_hash_text(table, mgrepl_hash_text(schema, mgrepl_hash_text("table", seed_of(mgrepl_database_number()))));
}

uint64
mgrepl_key_hash_serializable(const char *schema, const char *table)
{
	return mgrepl_hash_text(table, mgrepl_hash_text(schema, mgrepl_hash_text("serializable", seed_of(mgrepl_database_number()))));
}

mg_key
mgrepl_ddl_table_key(Oid relid)
{
	char	   *schema = get_namespace_name(get_rel_namespace(relid));
	char	   *table = get_rel_name(relid);

	return schema != NULL && table != NULL ? mg_key_make(mgrepl_key_hash_table(schema, table), MG_KEY_UPDATE) : 0;
}
