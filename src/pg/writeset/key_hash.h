/*
 * pg/writeset/key_hash.h - the keys of what is known by name: tables, the database, its
 * definitions, roles.
 */
#ifndef MGREPL_WRITESET_KEY_HASH_H
#define MGREPL_WRITESET_KEY_HASH_H

#include "postgres.h"

#include "core/writeset.h"

/*
 * Branch keys: the database, what it defines (only statements have that one, and rows
 * that hold names), the names of roles, a database that is not replicated, and a table
 * by its qualified name.
 */
extern uint64 mgrepl_key_hash_database(void);
extern uint64 mgrepl_key_hash_definitions(void);
extern uint64 mgrepl_key_hash_roles(void);

/*
 * The keys of a database, its definitions and its tables are those of the current database.  DDL
 * outside the main database shares the key of the shared objects, which wide statements about
 * roles and databases take for themselves, as they do the definitions of the main database.
 */
extern uint64 mgrepl_key_hash_database_of(uint32 database);
extern uint64 mgrepl_key_hash_main_definitions(void);
extern uint64 mgrepl_key_hash_definitions_of(uint32 database);
extern uint64 mgrepl_key_hash_shared_objects(void);

/* The name of a function or type, as rows contain it.  With an empty name, the schema's own row. */
extern uint64 mgrepl_key_hash_object(const char *schema, const char *name);

/* Marks a writeset that changes such a name.  It is only shared, so it never conflicts. */
extern uint64 mgrepl_key_hash_renaming(void);

/* Marks a writeset whose rows appliers find by their content.  It is only shared, too. */
extern uint64 mgrepl_key_hash_by_content(void);

/* Makes any hash specific to the current database.  Applied twice, it gives the original. */
extern uint64 mgrepl_key_hash_in_database(uint64 hash);

/* The same for the database with this number.  A second call undoes the first. */
extern uint64 mgrepl_key_hash_in(uint32 database, uint64 hash);
extern uint64 mgrepl_key_hash_other_database(const char *name);
extern uint64 mgrepl_key_hash_table(const char *schema, const char *table);

/* the same for SERIALIZABLE alone (pg/lock/serializable.h) */
extern uint64 mgrepl_key_hash_serializable(const char *schema, const char *table);

/* The same on every node (key_hash.c). */
extern uint64 mgrepl_hash_text(const char *text, uint64 seed);

/* The key that a statement about this table takes; 0 if it is gone. */
extern mg_key mgrepl_ddl_table_key(Oid relid);

#endif							/* MGREPL_WRITESET_KEY_HASH_H */
