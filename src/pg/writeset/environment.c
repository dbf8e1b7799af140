/*
 * pg/writeset/environment.c - see environment.h.
 *
 * Rejected: to wait whenever the rules differ.  A node that returns with newer rules could then
 * never apply a CREATE TABLE that it has missed.
 */
#include "postgres.h"

#include "lib/stringinfo.h"
#include "utils/memutils.h"

#include "core/base.h"
#include "pg/patch/error_texts.h"
#include "pg/util/xact_state.h"
#include "pg/util/zones.h"
#include "pg/writeset/environment.h"

#define LOOKUPS_MAX		64		/* words of one statement that are tried as names of zones */
#define LETTERS			"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
#define NAME_CHARACTERS	LETTERS "0123456789/_+-"

static struct
{
	char		difference[MG_REASON_BYTES_MAX];
	bool		has_other_rules;	/* that is the difference */
	char		release[NAMEDATALEN];	/* the origin's; empty if it has sent none */
}			applying;

/* ---- the origin ---- */

static void
append_zone(StringInfo to, pg_tz *zone)
{
	if (zone != NULL)
		appendStringInfo(to, "\n%u %s", mgrepl_zone_hash(zone), pg_get_timezone_name(zone));
}

/* Reads the release from its file once in a transaction. */
static const char *
zones_release(void)
{
	MgXactState *xact = mgrepl_xact();

	if (xact->zones_release == NULL)
		xact->zones_release = MemoryContextStrdup(TopTransactionContext, mgrepl_zones_release());
	return xact->zones_release;
}

/* The name of a zone is the last word of a literal, as in '2030-01-01 Europe/Paris'. */
char *
mgrepl_environment_zones(const char *sql)
{
	bool		mentions_zone = strcasestr(sql, "zone") != NULL;
	int			lookups = 0;
	StringInfoData value;

	initStringInfo(&value);
	appendStringInfoString(&value, zones_release());
	append_zone(&value, session_timezone);
	while (lookups < LOOKUPS_MAX && (sql = strpbrk(sql, LETTERS)) != NULL)
	{
		size_t		len = strspn(sql, NAME_CHARACTERS);

		if (sql[len] == '\'' && len < NAMEDATALEN &&
			(mentions_zone || memchr(sql, '/', len) != NULL))
		{
			append_zone(&value, mgrepl_zone_find(pnstrdup(sql, len)));
			lookups++;
		}
		sql += len;
	}
	return value.data;
}

/* ---- an applier ---- */

void
mgrepl_environment_reset(void)
{
	applying.difference[0] = '\0';
	applying.has_other_rules = false;
	applying.release[0] = '\0';
}

const char *
mgrepl_environment_difference(void)
{
	return applying.difference[0] != '\0' ? applying.difference : NULL;
}

bool
mgrepl_environment_is_incomplete(void)
{
	return mgrepl_environment_difference() != NULL && !applying.has_other_rules;
}

bool
mgrepl_environment_has_other_rules(void)
{
	return applying.has_other_rules;
}

static void
note_other_rules(const char *zone)
{
	if (!applying.has_other_rules)
		snprintf(applying.difference, sizeof(applying.difference),
				 "time zone \"%s\" " MG_OTHER_RULES, zone);
	applying.has_other_rules = true;
}

static void
note_difference(const char *text)
{
	if (mgrepl_environment_difference() == NULL)
		strlcpy(applying.difference, text, sizeof(applying.difference));
}

void
mgrepl_environment_compare_zones(const char *value)
{
	char	   *rest = pstrdup(value);
	const char *line;

	strlcpy(applying.release, strsep(&rest, "\n"), sizeof(applying.release));
	while ((line = strsep(&rest, "\n")) != NULL)
	{
		char	   *name;
		uint32		hash = (uint32) strtoul(line, &name, 10);
		const pg_tz *zone;

		if (*name++ != ' ')
			continue;
		zone = pg_tzset(name);
		if (zone == NULL)
			note_difference(psprintf("this machine lacks time zone \"%s\"", name));
		else if (mgrepl_zone_hash(zone) != hash)
			note_other_rules(name);
	}
}

void
mgrepl_environment_lacks(const char *setting, const char *value)
{
	if (strncmp(setting, "lc_", 3) == 0 || strcmp(setting, "timezone_abbreviations") == 0)
		note_difference(psprintf("this machine lacks \"%s\" for %s", value, setting));
	if (strcmp(setting, "TimeZone") != 0)
		return;
	snprintf(applying.difference, sizeof(applying.difference),
			 "this machine lacks time zone \"%s\"", value);
	applying.has_other_rules = false;
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("could not set \"%s\" as on the origin", setting),
			 errhint("Install the same time zone data on all nodes.")));
}

void
mgrepl_environment_suspect_release(void)
{
	const char *release = mgrepl_zones_release();

	if (applying.release[0] != '\0' && strcmp(applying.release, release) != 0)
		note_difference(psprintf("the time zone data has release %s, but %s on the origin",
								 release, applying.release));
}

bool
mgrepl_environment_is_to_blame(const ErrorData *error)
{
	return mgrepl_environment_difference() != NULL || mgrepl_error_blames_machine(error);
}
