/*
 * pg/groups/members/definition.c - see definition.h.
 */
#include "postgres.h"

#include "commands/defrem.h"
#include "common/hashfn.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "pg/groups/members/definition.h"
#include "pg/node/error.h"
#include "pg/util/compat.h"

#define LEARNED_OPTION	"members"
#define HOST_CHARACTERS	"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:%"

PG_FUNCTION_INFO_V1(mgrepl_group_learned_members);

bool
mgrepl_definition_is_list(const char *keyword)
{
	return strcmp(keyword, "host") == 0 || strcmp(keyword, "hostaddr") == 0 ||
		strcmp(keyword, "port") == 0;
}

bool
mgrepl_address_parse(const char *text, const char *name, MgGroupAddress *address)
{
	const char *colon = strrchr(text, ':');
	size_t		length = colon != NULL ? (size_t) (colon - text) : 0;

	if (length > 2 && text[0] == '[' && colon[-1] == ']')
	{
		text++;
		length -= 2;
	}
	if (length == 0 || length >= MG_GROUP_HOST_MAX || strspn(text, HOST_CHARACTERS) < length ||
		colon[1] == '\0' || strlen(colon + 1) >= MG_GROUP_PORT_MAX ||
		strspn(colon + 1, "0123456789") < strlen(colon + 1))
		return false;
	memset(address, 0, sizeof(*address));
	memcpy(address->host, text, length);
	strlcpy(address->port, colon + 1, sizeof(address->port));
	strlcpy(address->name, name, sizeof(address->name));
	return true;
}

const char *
mgrepl_address_host(const MgGroupAddress *address)
{
	return address->hostaddr[0] != '\0' ? address->hostaddr : address->host;
}

bool
mgrepl_address_equal(const MgGroupAddress *a, const MgGroupAddress *b)
{
	return strcmp(mgrepl_address_host(a), mgrepl_address_host(b)) == 0 &&
		strcmp(a->port, b->port) == 0;
}

static const char *
option_value(List *options, const char *keyword)
{
	ListCell   *cell;

	foreach(cell, options)
		if (strcmp(((DefElem *) lfirst(cell))->defname, keyword) == 0)
			return defGetString(lfirst(cell));
	return "";
}

static int
count_items(const char *list)
{
	int			n = 1;

	for (const char *c = list; *c != '\0'; c++)
		n += *c == ',';
	return n;
}

/* Copies an item of a list.  The last one stands for all later ones, as a single port does. */
static void
copy_item(char *to, size_t size, const char *list, int number)
{
	for (int i = 0; i < number && strchr(list, ',') != NULL; i++)
		list = strchr(list, ',') + 1;
	strlcpy(to, list, Min(size, strcspn(list, ",") + 1));
}

static uint64
hash_text(const char *text, uint64 seed)
{
	return hash_bytes_extended((const unsigned char *) text, (int) strlen(text), seed);
}

static uint64
fingerprint_of(List *options, const char *version)
{
	uint64		hash = hash_text(version, 0);
	ListCell   *cell;

	foreach(cell, options)
	{
		DefElem    *option = lfirst(cell);

		if (strcmp(option->defname, LEARNED_OPTION) != 0)
			hash = hash_text(defGetString(option), hash_text(option->defname, hash));
	}
	return hash;
}

static void
add_learned(MgGroupDefinition *definition, const char *list)
{
	for (int i = 0; i < count_items(list); i++)
	{
		char		item[MG_GROUP_HOST_MAX + MG_GROUP_PORT_MAX + NAMEDATALEN];
		char	   *slash;

		copy_item(item, sizeof(item), list, i);
		slash = strchr(item, '/');
		if (slash == NULL)
			continue;
		*slash = '\0';
		if (mgrepl_address_parse(item, slash + 1, &definition->addresses[definition->n_addresses]))
			definition->n_addresses++;
	}
}

/* Builds a definition in the current memory context. */
static MgGroupDefinition *
build(Oid server, List *options, const char *version)
{
	const char *hosts = option_value(options, "host");
	const char *hostaddrs = option_value(options, "hostaddr");
	const char *ports = option_value(options, "port");
	const char *learned = option_value(options, LEARNED_OPTION);
	int			n = Max(Max(count_items(hosts), count_items(hostaddrs)), count_items(ports));
	MgGroupDefinition *definition = palloc0(offsetof(MgGroupDefinition, addresses) +
											(n + count_items(learned)) * sizeof(MgGroupAddress));

	definition->memory = CurrentMemoryContext;
	definition->server = server;
	definition->options = copyObject(options);
	definition->version = pstrdup(version);
	definition->fingerprint = fingerprint_of(options, version);
	for (int i = 0; i < n; i++)
	{
		MgGroupAddress *address = &definition->addresses[definition->n_addresses++];

		copy_item(address->host, sizeof(address->host), hosts, i);
		copy_item(address->hostaddr, sizeof(address->hostaddr), hostaddrs, i);
		copy_item(address->port, sizeof(address->port), ports, i);
		address->is_configured = true;
	}

	/* Without a recorded history, the identity of a learned member cannot be verified. */
	if (version[0] != '\0')
		add_learned(definition, learned);
	return definition;
}

static List *
options_of(const ForeignServer *server)
{
	return list_concat_copy(server->options, GetUserMapping(InvalidOid, server->serverid)->options);
}

static const char *
version_of(const ForeignServer *server)
{
	return server->serverversion != NULL ? server->serverversion : "";
}

MgGroupDefinition *
mgrepl_definition_read(const ForeignServer *server, MgGroupDefinition *known)
{
	List	   *options = options_of(server);
	MemoryContext caller = CurrentMemoryContext;
	MgGroupDefinition *definition;

	if (known != NULL && strcmp(version_of(server), known->version) == 0 &&
		equal(options, known->options))
		return known;
	MemoryContextSwitchTo(AllocSetContextCreate(caller, "mgrepl group", ALLOCSET_SMALL_SIZES));
	definition = build(server->serverid, options, version_of(server));
	MemoryContextSwitchTo(caller);
	MemoryContextSetParent(definition->memory, TopMemoryContext);
	return definition;
}

void
mgrepl_definition_free(MgGroupDefinition *definition)
{
	if (definition != NULL)
		MemoryContextDelete(definition->memory);
}

bool
mgrepl_definition_has_history(const MgGroupDefinition *definition, const char *history)
{
	size_t		length = strlen(history);

	/* The first word is the history of the query cluster. */
	for (const char *c = strchr(definition->version, ' '); c != NULL; c = strchr(c + 1, ' '))
		if (length > 0 && strncmp(c + 1, history, length) == 0 &&
			(c[1 + length] == '\0' || c[1 + length] == ' '))
			return true;
	return false;
}

/* Has the member moved to another address, or must its address make room for others? */
static bool
is_obsolete(MgGroupHealth *health, const MgGroupAddress *address)
{
	const MgGroupMember *own = mgrepl_group_member_at(health, address->host, address->port);

	if (own == NULL || own->state != MG_GROUP_MEMBER_ABSENT)
		return false;
	for (int i = 0; i < health->n_members; i++)
		if (health->members[i].state == MG_GROUP_MEMBER_USABLE &&
			strcmp(health->members[i].name, address->name) == 0)
			return true;
	return health->n_members == MG_GROUP_MEMBERS_MAX;
}

static bool
is_defined(const MgGroupDefinition *definition, const MgGroupMember *member)
{
	for (int i = 0; i < definition->n_addresses; i++)
		if (strcmp(mgrepl_address_host(&definition->addresses[i]), member->host) == 0 &&
			strcmp(definition->addresses[i].port, member->port) == 0)
			return true;
	return false;
}

static void
append_learned(StringInfo list, const char *host, const char *port, const char *name)
{
	appendStringInfo(list, "%s%s:%s/%s", list->len > 0 ? "," : "", host, port, name);
}

/*
 * group_learned_members(group_name text) returns text: the new value of the option, or null if it
 * needs no change.  An address is never dropped because it is unreachable, or query nodes with
 * different routes would undo each other's changes.
 */
Datum
mgrepl_group_learned_members(PG_FUNCTION_ARGS)
{
	ForeignServer *server = GetForeignServerByName(text_to_cstring(PG_GETARG_TEXT_PP(0)), false);
	MgGroupDefinition *definition = build(server->serverid, options_of(server), version_of(server));
	MgGroupHealth health;
	StringInfoData list;
	bool		changed = false;

	mgrepl_require_loaded();
	if (!mgrepl_group_members_read(server->serverid, definition->fingerprint, &health) ||
		!mgrepl_group_health_is_current(&health))
		PG_RETURN_NULL();
	initStringInfo(&list);
	for (int i = 0; i < definition->n_addresses; i++)
	{
		const MgGroupAddress *address = &definition->addresses[i];

		if (address->is_configured)
			continue;
		if (is_obsolete(&health, address))
			changed = true;
		else
			append_learned(&list, address->host, address->port, address->name);
	}
	for (int i = 0; i < health.n_members; i++)
	{
		const MgGroupMember *member = &health.members[i];

		if (member->state != MG_GROUP_MEMBER_USABLE || is_defined(definition, member))
			continue;
		append_learned(&list, member->host, member->port, member->name);
		changed = true;
	}
	if (!changed)
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(cstring_to_text(list.data));
}
