/*
 * core/address.c - see address.h.
 *
 * How: one pass over the bytes, without the locale's idea of letters: what one
 * node accepts, every node accepts.
 */
#include "core/address.h"

#include <stdio.h>

#include "core/text.h"

#define SEPARATORS	",;" MG_TEXT_SPACE
#define DIGITS		"0123456789"
#define HEX			DIGITS "abcdefABCDEF"
#define LETTERS		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

static bool
all_in(const char *from, const char *to, const char *set)
{
	for (; from < to; from++)
		if (*from == '\0' || strchr(set, *from) == NULL)
			return false;
	return true;
}

const char *
mg_address_trouble(const char *text, size_t len, mg_address_use use)
{
	const char *end = text + len;
	const char *colon = end;
	const char *p;
	long		port = 0;

	if (len >= MG_ADDRESS_BYTES_MAX)
		return "it is too long";
	while (colon > text && colon[-1] != ':')
		colon--;
	if (colon == text || colon == end)
		return "the port is missing";
	p = colon;
	colon--;

	if (!all_in(p, end, DIGITS))
		return "the port is not a number";
	for (; p < end && port <= 65535; p++)
		port = port * 10 + (*p - '0');
	if (port > 65535 || (port < 1 && use != MG_ADDRESS_LISTEN_ANYWHERE))
		return "the port is not between 1 and 65535";

	if (colon == text)
		return "the host is missing";
	if (colon - text == 1 && *text == '*')
		return use != MG_ADDRESS_CONNECT ? NULL : "\"*\" is not an address that others can connect to";
	if (*text == '[')
	{
		if (colon - text < 4 || colon[-1] != ']')
			return "the closing bracket of the IPv6 address is missing";
		return all_in(text + 1, colon - 1, HEX ":.") ? NULL :
			"the IPv6 address contains an invalid character";
	}
	if (memchr(text, ':', (size_t) (colon - text)) != NULL)
		return "an IPv6 address must be in brackets";
	return all_in(text, colon, LETTERS DIGITS ".-_") ? NULL :
		"the host contains an invalid character";
}

static const char *
read_one(const char *text, size_t len, mg_address_use use, const char *default_port,
		 char to[MG_ADDRESS_BYTES_MAX])
{
	bool		bare = default_port != NULL && len > 0 &&
		(text[len - 1] == ']' || memchr(text, ':', len) == NULL);

	if (len >= MG_ADDRESS_BYTES_MAX ||
		snprintf(to, MG_ADDRESS_BYTES_MAX, "%.*s%s%s", (int) len, text, bare ? ":" : "",
				 bare ? default_port : "") >= MG_ADDRESS_BYTES_MAX)
		return "it is too long";
	if (strstr(to, "://") != NULL)
		return "a cluster address can begin only with \"" MG_GCOMM_SCHEME "\", other addresses with the host";
	if (bare && all_in(text, text + len, DIGITS))
		return "the host is missing";
	return mg_address_trouble(to, strlen(to), use);
}

const char *
mg_address_read(const char *text, mg_address_use use, const char *default_port,
				char to[MG_ADDRESS_BYTES_MAX])
{
	text += mg_text_indent(text);
	return read_one(text, mg_text_trimmed_length(text), use, default_port, to);
}

const char *
mg_address_read_list(const char *text, char *to, size_t cap, const char **at, size_t *len)
{
	size_t		used = 0;
	int			n = 0;

	to[0] = '\0';
	text += mg_text_indent(text);
	for (;;)
	{
		char		address[MG_ADDRESS_BYTES_MAX];
		const char *trouble;

		text += strspn(text, SEPARATORS);
		if (mg_text_begins_with(text, MG_GCOMM_SCHEME))
		{
			text += strlen(MG_GCOMM_SCHEME);
			continue;
		}
		*at = text;
		*len = strcspn(text, SEPARATORS "?");
		if (*len == 0)
			return NULL;
		trouble = read_one(text, *len, MG_ADDRESS_CONNECT, MG_DEFAULT_PORT, address);
		if (trouble != NULL)
			return trouble;
		if (++n > MG_MEMBERS_MAX)
			return "the list names more members than a cluster can have";
		used += (size_t) snprintf(to + used, cap - used, "%s%s", n > 1 ? "," : "", address);
		if (used >= cap)
			return "the list is too long";
		text += *len;
	}
}

const char *
mg_address_list(const char *text, char *to, size_t cap, const char **at, size_t *len)
{
	const char *trouble = mg_address_read_list(text, to, cap, at, len);

	return trouble == NULL && to[0] == '\0' ? "the list contains no address" : trouble;
}

/* The setting that does the job of the option [name, name + len), or NULL. */
static const char *
matching_setting(const char *name, size_t len, bool server)
{
	static const struct
	{
		const char *galera;
		const char *setting;
		bool		server_only;
	}			options[] = {
		{"pc.weight", "weight", false},
		{"gmcast.segment", "segment", false},
		{"gmcast.listen_addr", "listen_address", false},
		{"base_port", "listen_address", false},
		{"base_host", "node_address", false},
		{"evs.keepalive_period", "keepalive_period", false},
		{"evs.suspect_timeout", "suspect_timeout", false},
		{"evs.inactive_timeout", "inactive_timeout", false},
		{"socket.ssl_key", "key_file", false},
		{"socket.ssl_ca", "peers_file", false},
		{"ist.recv_addr", "node_address", true},
		{"gcs.fc_limit", "fc_limit", true},
		{"gcache.dir", "gcache_dir", true},
		{"gcache.size", "gcache_size", true},
		{"gcache.mem_size", "gcache_mem_size", true},
		{"gcache.keep_pages_size", "gcache_keep_pages_size", true},
		{"cert.log_conflicts", "log_conflicts", true},
		{"repl.max_ws_size", "max_ws_size", true},
	};

	if (mg_text_begins_with(name, "mgrepl."))
	{
		name += strlen("mgrepl.");
		len -= strlen("mgrepl.");
	}
	for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++)
		if ((len == strlen(options[i].galera) && mg_text_begins_with(name, options[i].galera)) ||
			(len == strlen(options[i].setting) && mg_text_begins_with(name, options[i].setting)))
			return server || !options[i].server_only ? options[i].setting : NULL;
	return NULL;
}

bool
mg_address_options(const char *text, bool server, char *advice, size_t cap)
{
	size_t		used = 0;

	advice[0] = '\0';
	for (text += strcspn(text, "?"); used < cap; text += strcspn(text, "&;"))
	{
		const char *setting;
		size_t		len;

		text += strspn(text, "?&;" MG_TEXT_SPACE);
		if (*text == '\0')
			break;
		len = strcspn(text, "=&;" MG_TEXT_SPACE);
		setting = matching_setting(text, len, server);
		if (setting != NULL)
			used += (size_t) snprintf(advice + used, cap - used, "%sSet %s%s instead of \"%.*s\".",
									  used > 0 ? " " : "", server ? "mgrepl." : "", setting,
									  (int) len, text);
		else
			used += (size_t) snprintf(advice + used, cap - used,
									  "%sRemove \"%.*s\", which has no matching setting.",
									  used > 0 ? " " : "", (int) len, text);
	}
	return used > 0;
}

bool
mg_address_is_wildcard(const char *address)
{
	return address[0] == '*' || strncmp(address, "0.0.0.0:", 8) == 0 ||
		strncmp(address, "[::]:", 5) == 0;
}

bool
mg_address_is_loopback(const char *address)
{
	return strncmp(address, "127.", 4) == 0 || strncmp(address, "[::1]:", 6) == 0 || strncmp(address, "localhost:", 10) == 0;
}

bool
mg_address_split(char *address, const char **host, const char **port)
{
	char	   *colon = strrchr(address, ':');

	if (colon == NULL || colon == address)
		return false;
	*colon = '\0';
	*port = colon + 1;
	if (address[0] == '[' && colon[-1] == ']')
	{
		colon[-1] = '\0';
		address++;
	}
	*host = address;
	return true;
}
