/*
 * sst/tls.c - see tls.h.
 *
 * A member's options are read over the first connection to it.  They can be trusted only if that
 * connection is authenticated, which is why the token itself demands channel binding.
 */
#include "sst/tls.h"

#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "sst/donor.h"

#define OPTIONS_MAX	128			/* of libpq */
#define LEVELS_MAX	3

/*
 * The options that verify a server, with their values in ascending strictness.  An option without
 * levels names a file, for which the user's choice takes precedence.
 */
typedef struct rule
{
	const char *keyword;
	const char *levels[LEVELS_MAX];
} rule;

static const rule rules[] = {
	{"sslmode", {"require", "verify-ca", "verify-full"}},
	{"channel_binding", {"require"}},
	{"ssl_min_protocol_version", {"TLSv1.2", "TLSv1.3"}},
	{"sslrootcert", {NULL}},
	{"sslcrl", {NULL}},
	{"sslcrldir", {NULL}}
};

#define RULE_COUNT (sizeof(rules) / sizeof(rules[0]))

/* ---- connection strings ---- */

const char *
mg_option_value(const PQconninfoOption *options, const char *keyword)
{
	for (const PQconninfoOption *o = options; o != NULL && o->keyword != NULL; o++)
		if (o->val != NULL && strcmp(o->keyword, keyword) == 0)
			return o->val;
	return "";
}

/* Converts a URI to keywords and values.  Returns NULL for any other text. */
static char *
convert_uri(const char *conninfo)
{
	bool		is_uri = strncmp(conninfo, "postgres", strlen("postgres")) == 0;
	PQconninfoOption *options = is_uri ? PQconninfoParse(conninfo, NULL) : NULL;
	const char *pairs[2 * OPTIONS_MAX + 1] = {NULL};
	int			n = 0;
	char	   *converted;

	if (options == NULL)
		return NULL;
	for (int i = 0; i < OPTIONS_MAX && options[i].keyword != NULL; i++)
		if (options[i].val != NULL)
		{
			pairs[n++] = options[i].keyword;
			pairs[n++] = options[i].val;
		}
	converted = mg_conninfo(pairs);
	PQconninfoFree(options);
	return converted;
}

char *
mg_options_join(const char *first, const char *second)
{
	bool		has_both = first[0] != '\0' && second[0] != '\0';
	char	   *first_converted = has_both ? convert_uri(first) : NULL;
	char	   *second_converted = has_both ? convert_uri(second) : NULL;
	char	   *joined = NULL;
	int			len = asprintf(&joined, "%s%s%s", first_converted != NULL ? first_converted : first,
							   has_both ? " " : "",
							   second_converted != NULL ? second_converted : second);

	free(first_converted);
	free(second_converted);
	if (len < 0)
		mg_out_of_memory(0);
	return joined;
}

/* ---- strictness ---- */

static int
strictness(const rule *r, const char *value)
{
	for (int i = 0; i < LEVELS_MAX && r->levels[i] != NULL; i++)
		if (strcasecmp(value, r->levels[i]) == 0)
			return i + 1;
	return r->levels[0] == NULL && value[0] != '\0';
}

bool
mg_tls_mode_is_strict(const char *sslmode)
{
	return strictness(&rules[0], sslmode) > 0;
}

bool
mg_tls_is_required(const char *conninfo)
{
	PQconninfoOption *options = PQconninfoParse(conninfo, NULL);
	bool		required = mg_tls_mode_is_strict(mg_option_value(options, "sslmode")) ||
		strcmp(mg_option_value(options, "channel_binding"), "require") == 0;

	PQconninfoFree(options);
	return required;
}

static const char *
effective_value(const PQconninfoOption *given, const PQconninfoOption *defaults,
				const char *keyword)
{
	const char *value = mg_option_value(given, keyword);

	return value[0] != '\0' ? value : mg_option_value(defaults, keyword);
}

/* MG_TLS_NO_ROOT is adopted and dropped as the member has it, unless the user verifies servers. */
static bool
replaces(const rule *r, const char *value, const char *own, const char *own_mode)
{
	if (strcmp(own, MG_TLS_NO_ROOT) == 0)
		return strcmp(value, own) != 0;
	if (strcmp(value, MG_TLS_NO_ROOT) == 0)
		return own[0] == '\0' && strictness(&rules[0], own_mode) <= 1;
	return strictness(r, value) > strictness(r, own);
}

char *
mg_tls_stricter(const char *own, const PQconninfoOption *defaults, const char *wanted)
{
	PQconninfoOption *given = PQconninfoParse(own, NULL);
	PQconninfoOption *asked = wanted[0] != '\0' ? PQconninfoParse(wanted, NULL) : NULL;
	const char *pairs[2 * RULE_COUNT + 1] = {NULL};
	int			n = 0;
	char	   *stricter;

	/* An invalid string is left for libpq to refuse. */
	for (const rule *r = rules; given != NULL && asked != NULL && r < rules + RULE_COUNT; r++)
	{
		const char *value = mg_option_value(asked, r->keyword);

		if (!replaces(r, value, effective_value(given, defaults, r->keyword),
					  effective_value(given, defaults, "sslmode")))
			continue;
		pairs[n++] = r->keyword;
		pairs[n++] = value;
	}
	stricter = mg_conninfo(pairs);
	PQconninfoFree(asked);
	PQconninfoFree(given);
	return stricter;
}

char *
mg_tls_binding(const char *own)
{
	PQconninfoOption *given = PQconninfoParse(own, NULL);
	PQconninfoOption *defaults = PQconndefaults();

	/* A service's sslmode is not known yet, and may be stricter.  Channel binding implies TLS. */
	char	   *stricter = mg_option_value(given, "service")[0] != '\0' ?
		mg_tls_stricter(own, NULL, "channel_binding=require") :
		mg_tls_stricter(own, defaults, MG_TLS_BOUND_OPTIONS);

	PQconninfoFree(defaults);
	PQconninfoFree(given);
	return stricter;
}
