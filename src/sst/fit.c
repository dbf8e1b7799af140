/*
 * sst/fit.c - see fit.h.
 *
 * To add a requirement, add a row to the table "requirements": a query that lists the needs, a
 * function that tests one, and a remedy.  The query of a test that does not depend on the data
 * returns one constant row.
 *
 * Libraries are loaded with dlopen() and not with the server's load_file().  That would run their
 * _PG_init(), which some libraries answer with an error unless they are preloaded.
 */
#include "sst/fit.h"

#include <dlfcn.h>
#include <glob.h>
#include <locale.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define SQL_BYTES		8192
#define CAUSE_BYTES		512
#define LIBDIR			"$libdir"
#define LOCAL_PATH_SQL	"SET LOCAL search_path = pg_catalog, pg_temp;"

/* The OIDs of the replicated databases other than the main one; see pg/node/database_map.h. */
#define FURTHER_DATABASES \
	"(SELECT split_part(roname, '_', 4)::oid FROM pg_replication_origin" \
	" WHERE roname ~ '^mgrepl_db_[0-9]+_[0-9]+$')"

#define REPLICATED_DATABASES \
	"pg_database WHERE (datname = current_database() OR oid IN " FURTHER_DATABASES ")"

typedef struct need
{
	const mg_here *here;
	const char *name;
	const char *detail;
	char		cause[CAUSE_BYTES]; /* continues "the database uses " */
} need;

static bool __attribute__((format(printf, 2, 3)))
unmet(need *n, const char *format,...)
{
	va_list		args;

	va_start(args, format);
	(void) vsnprintf(n->cause, sizeof(n->cause), format, args);
	va_end(args);
	return false;
}

/* ---- files ---- */

/* Formats a path, and returns true if it names a readable file. */
static bool __attribute__((format(printf, 2, 3)))
is_file(char path[MG_PATH_BYTES_MAX], const char *format,...)
{
	va_list		args;
	struct stat st;
	int			len;

	va_start(args, format);
	len = vsnprintf(path, MG_PATH_BYTES_MAX, format, args);
	va_end(args);
	return len < MG_PATH_BYTES_MAX && stat(path, &st) == 0 && !S_ISDIR(st.st_mode) &&
		access(path, R_OK) == 0;
}

/*
 * Searches a list of directories that colons separate, as the server does.  At the start of a
 * directory, "macro" stands for "value".
 */
static bool
search(const mg_here *here, const char *list, const char *macro, const char *value,
	   const char *file, char path[MG_PATH_BYTES_MAX])
{
	for (; *list != '\0'; list += strspn(list, ":"))
	{
		bool		has_macro = strncmp(list, macro, strlen(macro)) == 0;
		const char *head = has_macro ? value : "";
		const char *tail = has_macro ? list + strlen(macro) : list;
		int			len = (int) strcspn(tail, ":");

		if ((here->destdir != NULL &&
			 is_file(path, "%s%s%.*s/%s", here->destdir, head, len, tail, file)) ||
			is_file(path, "%s%.*s/%s", head, len, tail, file))
			return true;
		list = tail + len;
	}
	return false;
}

/* ---- extensions ---- */

static void
read_default_version(const char *control, char version[MG_NAME_BYTES_MAX])
{
	FILE	   *file = fopen(control, "re");
	char		line[MG_PATH_BYTES_MAX];

	version[0] = '\0';
	if (file == NULL)
		return;
	while (fgets(line, sizeof(line), file) != NULL)
		(void) sscanf(line, " default_version%*[ \t=']%31[^' \t\n#]", version);
	(void) fclose(file);
}

/* Is there a script beside the control file that installs this version, or updates to it? */
static bool
has_script(const char *control, const char *version)
{
	char		pattern[2 * MG_PATH_BYTES_MAX];
	glob_t		scripts = {0};
	bool		found;

	(void) snprintf(pattern, sizeof(pattern), "%.*s-*-%s.sql",
					(int) (strlen(control) - strlen(".control")), control, version);
	found = glob(pattern, GLOB_NOSORT, NULL, &scripts) == 0;
	globfree(&scripts);
	return found;
}

/* A newer package serves the objects of older versions, but an older one lacks functions. */
static bool
has_extension(need *n)
{
	const mg_here *here = n->here;
	char		file[MG_PATH_BYTES_MAX];
	char		path[MG_PATH_BYTES_MAX];
	char		version[MG_NAME_BYTES_MAX];

	if (here->sharedir == NULL)
		return true;
	(void) snprintf(file, sizeof(file), "extension/%s.control", n->name);
	if (!search(here, here->extension_path != NULL ? here->extension_path : "$system", "$system",
				here->sharedir, file, path))
		return unmet(n, "extension \"%s\", which is not installed on this machine", n->name);
	read_default_version(path, version);
	if (version[0] == '\0' || strverscmp(n->detail, version) <= 0 || has_script(path, n->detail))
		return true;
	return unmet(n, "version %s of extension \"%s\", but this machine has only version %s",
				 n->detail, n->name, version);
}

/* ---- libraries ---- */

static bool
find_library(const mg_here *here, const char *name, const char *suffix,
			 char path[MG_PATH_BYTES_MAX])
{
	bool		in_libdir = strncmp(name, LIBDIR "/", strlen(LIBDIR "/")) == 0;
	const char *list = in_libdir ? LIBDIR : here->library_path;
	char		file[MG_PATH_BYTES_MAX];

	if (!in_libdir && strchr(name, '/') != NULL)
		return is_file(path, "%s%s", name, suffix);

	/* Since version 18, the server searches the path for such a name, too. */
	if (in_libdir && here->major >= 18)
		list = here->library_path;
	(void) snprintf(file, sizeof(file), "%s%s", name + (in_libdir ? strlen(LIBDIR "/") : 0),
					suffix);
	return search(here, list, LIBDIR, here->pkglibdir, file, path);
}

/* Returns NULL, or the reason why the server could not load this file. */
static const char *
try_to_load(const char *path, int major)
{
	void	   *handle = dlopen(path, RTLD_NOW | RTLD_LOCAL);
	const int  *(*magic) (void);

	if (handle == NULL)
		return dlerror();
	*(void **) &magic = dlsym(handle, "Pg_magic_func");

	/* In all versions, the magic block begins with its length and the major version times 100. */
	if (magic == NULL || magic()[1] != major * 100)
		return "it was not built for this version of PostgreSQL";
	return NULL;
}

static bool
has_library(need *n)
{
	const mg_here *here = n->here;
	char		path[MG_PATH_BYTES_MAX];
	const char *error;

	if (here->pkglibdir == NULL)
		return true;
	if (!find_library(here, n->name, "", path) && !find_library(here, n->name, ".so", path))
		return unmet(n, "library \"%s\" of %s, which is not installed on this machine",
					 n->name, n->detail);
	if (!here->is_server || (error = try_to_load(path, here->major)) == NULL)
		return true;
	if (strncmp(error, path, strlen(path)) == 0)
		error += strlen(path) + strspn(error + strlen(path), ": ");
	return unmet(n, "library \"%s\" of %s, which cannot be loaded: %s", n->name, n->detail, error);
}

/* ---- other needs ---- */

static bool
has_dictionary_file(need *n)
{
	char		path[MG_PATH_BYTES_MAX];

	return n->here->sharedir == NULL ||
		is_file(path, "%s/tsearch_data/%s", n->here->sharedir, n->name) ||
		unmet(n, "file \"%s\" of text search dictionary \"%s\", which is missing on this machine",
			  n->name, n->detail);
}

static bool
has_locale(need *n)
{
	locale_t	locale = newlocale(LC_COLLATE_MASK | LC_CTYPE_MASK, n->name, (locale_t) 0);

	if (locale == (locale_t) 0)
		return unmet(n, "locale \"%s\", which is not available on this machine", n->name);
	freelocale(locale);
	return true;
}

static bool
has_build_option(need *n)
{
	return n->here->build_options == NULL || strstr(n->here->build_options, n->name) != NULL ||
		unmet(n, "%s, but this PostgreSQL was not built %s", n->detail, n->name);
}

/* ---- the requirements ---- */

typedef struct requirement
{
	const char *name;
	bool		(*is_met) (need *n);
	const char *remedy;
	const char *database_sql;	/* rows of name and detail, in each database; or NULL */
	const char *server_sql;		/* rows of name, detail and database, in the main one; or NULL */
} requirement;

static const requirement requirements[] = {
	{
		.name = "extension",
		.is_met = has_extension,
		.remedy = "Install the extension's package on this machine.",
		.database_sql = "SELECT extname, extversion FROM pg_extension WHERE extname <> 'mgrepl'",
	},
	{
		/* With a search path of its own, a database or role can find a library anywhere. */
		.name = "library",
		.is_met = has_library,
		.remedy = "Install the library's package and its dependencies.",
		.database_sql =
		"SELECT probin, coalesce((SELECT 'extension \"' || extname || '\"'"
		" FROM pg_depend JOIN pg_extension e ON e.oid = refobjid"
		" WHERE classid = 'pg_proc'::regclass AND objid = f AND deptype = 'e'),"
		" 'function \"' || f::regproc || '\"')"
		" FROM (SELECT probin, min(oid) AS f FROM pg_proc"
		" WHERE oid >= 16384 AND prolang = 13 AND NOT pg_is_other_temp_schema(pronamespace)"
		" GROUP BY 1) p WHERE probin !~ '(^|/)mgrepl$' AND (probin ~ '/' OR NOT EXISTS"
		" (SELECT FROM pg_db_role_setting WHERE setconfig::text ~ 'dynamic_library_path='))",
	},
	{
		/* The options of PostgreSQL's own templates and of unaccent */
		.name = "dictionary",
		.is_met = has_dictionary_file,
		.remedy = "Install the file in the server's tsearch_data directory.",
		.database_sql =
		"SELECT m[2] || CASE m[1] WHEN 'stopwords' THEN '.stop' WHEN 'afffile' THEN '.affix'"
		" WHEN 'synonyms' THEN '.syn' WHEN 'rules' THEN '.rules'"
		" ELSE CASE tmplname WHEN 'thesaurus' THEN '.ths' ELSE '.dict' END END, dictname"
		" FROM pg_ts_dict d JOIN pg_ts_template t ON t.oid = dicttemplate,"
		" regexp_matches(dictinitoption,"
		" '(stopwords|afffile|synonyms|rules|dictfile) = ''([a-z0-9_]+)''', 'g') m"
		" WHERE d.oid >= 16384 AND NOT pg_is_other_temp_schema(dictnamespace)"
		" AND (t.oid < 16384 OR tmplname = 'unaccent')",
	},
	{
		/* initdb imports all locales of its machine, so only used collations count. */
		.name = "locale",
		.is_met = has_locale,
		.remedy = "Install the locale on this machine, and restart a running server.",
		.database_sql =
		"SELECT unnest(ARRAY[collcollate, collctype]), '' FROM pg_collation"
		" WHERE collprovider = 'c' AND oid IN (TABLE used_collations)",
		.server_sql =
		"SELECT unnest(ARRAY[datcollate, datctype]), '', datname FROM " REPLICATED_DATABASES,
	},
	{
		.name = "build option",
		.is_met = has_build_option,
		.remedy = "Install a PostgreSQL that was built with this option.",
		.database_sql =
		"SELECT '--with-icu', 'ICU collations' FROM pg_collation"
		" WHERE collprovider = 'i' AND oid IN (TABLE used_collations)"
		" UNION ALL SELECT '--with-lz4', 'LZ4 compression' FROM pg_attribute"
		" WHERE attrelid >= 16384 AND attcompression = 'l' AND NOT attisdropped"
		" UNION ALL SELECT '--with-libxml', 'type xml' FROM pg_attribute"
		" WHERE attrelid >= 16384 AND atttypid IN ('xml'::regtype, 'xml[]'::regtype)"
		" UNION ALL SELECT '--with-libxml', 'type xml' FROM pg_type"
		" WHERE oid >= 16384 AND typbasetype IN ('xml'::regtype, 'xml[]'::regtype)",
		.server_sql =
		"SELECT '--with-icu', 'ICU collations', datname FROM " REPLICATED_DATABASES
		" AND datlocprovider = 'i'"
		" UNION ALL SELECT '--with-lz4', 'LZ4 compression', current_database()"
		" WHERE current_setting('default_toast_compression') = 'lz4' OR EXISTS"
		" (SELECT FROM pg_db_role_setting WHERE setconfig::text ~* 'toast_compression=lz4')"
		" UNION ALL SELECT '--with-' || method, method || ' compression of WAL', current_database()"
		" FROM current_setting('wal_compression') method WHERE method IN ('lz4', 'zstd')",
	},
};

#define N_REQUIREMENTS	(sizeof(requirements) / sizeof(requirements[0]))

static void __attribute__((format(printf, 2, 3)))
append(char sql[SQL_BYTES], const char *format,...)
{
	size_t		len = strlen(sql);
	va_list		args;

	va_start(args, format);
	len += (size_t) vsnprintf(sql + len, SQL_BYTES - len, format, args);
	va_end(args);
	MG_ASSERT(len < SQL_BYTES);
}

/* The order of the table is kept, so a missing package is reported as an extension. */
const char *
mg_fit_needs_sql(bool is_main)
{
	static char sql[SQL_BYTES];

	sql[0] = '\0';
	append(sql, "WITH used_collations AS " MG_FIT_USED_COLLATIONS " SELECT db, r, n, d"
		   " FROM (SELECT 0, '', '', '', '' WHERE false");
	for (size_t i = 0; i < N_REQUIREMENTS; i++)
	{
		const requirement *r = &requirements[i];

		if (r->database_sql != NULL)
			append(sql, " UNION SELECT %zu, current_database()::text, '%s', n::text, d::text"
				   " FROM (%s) q (n, d)", i, r->name, r->database_sql);
		if (r->server_sql != NULL && is_main)
			append(sql, " UNION SELECT %zu, db::text, '%s', n::text, d::text"
				   " FROM (%s) q (n, d, db)", i, r->name, r->server_sql);
	}
	append(sql, ") needs (i, db, r, n, d) ORDER BY i, n, db");
	return sql;
}

bool
mg_fit_meets(const mg_here *here, const char *database, const char *requirement_name,
			 const char *name, const char *detail, mg_trouble *trouble)
{
	need		n = {.here = here,.name = name,.detail = detail};

	for (const requirement *r = requirements; r < requirements + N_REQUIREMENTS; r++)
	{
		if (strcmp(r->name, requirement_name) != 0)
			continue;
		if (r->is_met(&n))
			return true;
		return mg_trouble_is(trouble, r->remedy, "database \"%s\" uses %s", database, n.cause);
	}
	return mg_trouble_is(trouble, "", "unknown requirement \"%s\"", requirement_name);
}

/* ---- a donor ---- */

static bool
is_number(const char *what, int there, int here, const char *hint, mg_trouble *trouble)
{
	return here == 0 || here == there ||
		mg_trouble_is(trouble, hint, "its %s is %d, this server's is %d", what, there, here);
}

/* Would the server start on a copy of the donor's files? */
static bool
files_fit(const mg_donation *d, const mg_here *here, mg_trouble *trouble)
{
	if (d->major != here->major)
		return mg_trouble_is(trouble, "Install the cluster's major version here. "
							 "With a later one, use mgreplctl join and an empty directory.",
							 "it runs PostgreSQL %d, this server %d: "
							 "their data files are incompatible", d->major, here->major);

	/* The SQL objects of earlier releases work with this library. */
	if (strverscmp(d->extension_version, "1.0") < 0 ||
		strverscmp(d->extension_version, MGREPL_VERSION) > 0)
		return mg_trouble_is(trouble, "Install the same version of mgrepl on every node.",
							 "its extension mgrepl is of version %s, this server's of %s",
							 d->extension_version, MGREPL_VERSION);
	if (here->origins_max != 0 && d->origins > here->origins_max)
		return mg_trouble_is(trouble,
							 "Set it to at least the same value as on the donor, and restart.",
							 "it has %d replication origins, this server allows %d "
							 "(max_replication_slots)", d->origins, here->origins_max);
	return is_number("catalog version", d->catalog_version, here->catalog_version,
					 "Install the same version of PostgreSQL on every node.", trouble) &&
		is_number("page size", d->block_size, here->block_size,
				  "Install PostgreSQL with the same build options on every node.", trouble) &&
		is_number("WAL segment size", d->wal_segment_size, here->wal_segment_size,
				  "Re-create this server's data directory with the same initdb options as the "
				  "cluster's.", trouble);
}

/* A query that fails has no rows. */
static bool
has_row(PGconn *conn, const char *sql, const char *parameter)
{
	mg_trouble	ignored;
	PGresult   *rows = mg_donor_query(conn, sql, parameter, "", &ignored);
	bool		found = rows != NULL;

	PQclear(rows);
	return found;
}

/* A donor of release 1.7 has no such function, and so gives no row. */
static bool
donor_says_it_lacks(PGconn *donor, const char *kind, const char *name, const char *detail)
{
	char	   *quoted = PQescapeLiteral(donor, detail, strlen(detail));
	char		sql[SQL_BYTES];
	bool		lacks = quoted != NULL &&
		snprintf(sql, sizeof(sql), "SELECT WHERE mgrepl.lacks_need('%s', $1, %s)",
				 kind, quoted) < (int) sizeof(sql) && has_row(donor, sql, name);

	PQfreemem(quoted);
	return lacks;
}

/*
 * Does the donor serve without meeting this need either?  Its conditions also name a library that
 * exists but cannot be loaded.  For a donor of release 1.7, they and its list of packages are the
 * only evidence.
 */
static bool
donor_lacks(PGconn *donor, const PGresult *needs, int row, const mg_trouble *trouble)
{
	static const char no_package_sql[] =
		"SELECT WHERE $1 OPERATOR(pg_catalog.<>) ALL (SELECT pg_catalog.concat('extension \"',"
		" name, '\"') FROM pg_catalog.pg_available_extensions())";
	static const char reported_sql[] =
		"SELECT FROM mgrepl.conditions WHERE is_self AND detail OPERATOR(pg_catalog.=) $1";
	const char *kind = PQgetvalue(needs, row, 1);
	char		owner[CAUSE_BYTES] = "";

	if (strcmp(kind, "extension") == 0)
		(void) snprintf(owner, sizeof(owner), "extension \"%s\"", PQgetvalue(needs, row, 2));
	else if (strcmp(kind, "library") == 0)
		(void) snprintf(owner, sizeof(owner), "%s", PQgetvalue(needs, row, 3));
	if (strncmp(owner, "extension", strlen("extension")) == 0 &&
		has_row(donor, no_package_sql, owner))
		return true;
	return has_row(donor, reported_sql, trouble->error) ||
		donor_says_it_lacks(donor, kind, PQgetvalue(needs, row, 2), PQgetvalue(needs, row, 3));
}

/* "donor" is in the main database, and "conn" in the one that is checked. */
static bool
meets_needs(PGconn *donor, PGconn *conn, const mg_here *here, mg_trouble *trouble)
{
	char		sql[sizeof(LOCAL_PATH_SQL) + SQL_BYTES];
	PGresult   *rows;
	bool		good;

	(void) snprintf(sql, sizeof(sql), LOCAL_PATH_SQL "%s", mg_fit_needs_sql(conn == donor));
	rows = mg_donor_rows(conn, sql, trouble);
	good = rows != NULL;
	for (int i = 0; good && i < PQntuples(rows); i++)
		good = mg_fit_meets(here, PQgetvalue(rows, i, 0), PQgetvalue(rows, i, 1),
							PQgetvalue(rows, i, 2), PQgetvalue(rows, i, 3), trouble) ||
			donor_lacks(donor, rows, i, trouble);
	PQclear(rows);
	return good;
}

/* A physical copy needs no access to further databases, so the lack of it is no error. */
static bool
further_databases_fit(PGconn *conn, const mg_here *here, mg_trouble *trouble)
{
	PGresult   *names = mg_donor_rows(conn, LOCAL_PATH_SQL "SELECT datname FROM pg_database"
									  " WHERE datallowconn AND oid IN " FURTHER_DATABASES, trouble);
	bool		good = names != NULL;

	for (int i = 0; good && i < PQntuples(names); i++)
	{
		PGconn	   *other = mg_donor_connect_to(conn, PQgetvalue(names, i, 0));

		good = other == NULL || meets_needs(conn, other, here, trouble);
		PQfinish(other);
	}
	PQclear(names);
	return good;
}

bool
mg_fit_donor(PGconn *conn, const mg_donation *d, const mg_here *here, mg_trouble *trouble)
{
	return files_fit(d, here, trouble) &&
		mg_fit_meets(here, PQdb(conn), "locale", d->collate, "", trouble) &&
		mg_fit_meets(here, PQdb(conn), "locale", d->ctype, "", trouble) &&
		meets_needs(conn, conn, here, trouble) && further_databases_fit(conn, here, trouble);
}
