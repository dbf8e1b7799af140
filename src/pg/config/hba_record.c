/*
 * pg/config/hba_record.c - see hba_record.h.
 *
 * Files are parsed by the function behind pg_hba_file_rules, whose interface is the same in all
 * versions.  It drops quotes, so a database or role named "all" is compared as the keyword.
 * The comparison follows check_hba() in PostgreSQL's libpq/hba.c.
 */
#include "postgres.h"

#include <arpa/inet.h>

#include "executor/executor.h"
#include "executor/spi.h"
#include "libpq/ifaddr.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/tuplestore.h"

#include "pg/config/hba_record.h"
#include "pg/util/run_as.h"

#define ADDRESS_BYTES 16

enum
{
	BY_SOCKET = 1, BY_PLAIN_TCP = 2, BY_TLS = 4, BY_GSS = 8
};

static const struct
{
	const char *name;
	int			transports;
}			types[] = {
	{"local", BY_SOCKET}, {"host", BY_PLAIN_TCP | BY_TLS | BY_GSS},
	{"hostssl", BY_TLS}, {"hostnossl", BY_PLAIN_TCP | BY_GSS},
	{"hostgssenc", BY_GSS}, {"hostnogssenc", BY_PLAIN_TCP | BY_TLS}
};

typedef struct Network
{
	const char *name;			/* "all" or a host name; NULL: the other fields apply */
	int			family;
	uint8		address[ADDRESS_BYTES];
	uint8		mask[ADDRESS_BYTES];
} Network;

/* How much of a later element an earlier one matches, in ascending order */
typedef enum Extent
{
	EXTENT_NONE = 0, EXTENT_SOME, EXTENT_ALL
} Extent;

static bool
is(const char *a, const char *b)
{
	return a != NULL && strcmp(a, b) == 0;
}

/* ---- reading ---- */

/* Returns NULL also if this version of PostgreSQL lacks the column. */
static char *
text_of(TupleTableSlot *row, const char *column)
{
	int			n = SPI_fnumber(row->tts_tupleDescriptor, column);
	bool		isnull = true;
	Datum		value = n > 0 ? slot_getattr(row, n, &isnull) : 0;

	return isnull ? NULL : TextDatumGetCString(value);
}

static List *
list_of(TupleTableSlot *row, const char *column)
{
	bool		isnull;
	Datum		value = slot_getattr(row, SPI_fnumber(row->tts_tupleDescriptor, column), &isnull);
	List	   *list = NIL;
	ArrayIterator iterator;

	if (isnull)
		return NIL;
	iterator = array_create_iterator(DatumGetArrayTypeP(value), 0, NULL);
	while (array_iterate(iterator, &value, &isnull))
		list = lappend(list, TextDatumGetCString(value));
	return list;
}

static void
copy_address(uint8 to[ADDRESS_BYTES], int family, const struct sockaddr *from)
{
	if (family == AF_INET)
		memcpy(to, &((const struct sockaddr_in *) from)->sin_addr, sizeof(struct in_addr));
	else
		memcpy(to, &((const struct sockaddr_in6 *) from)->sin6_addr, sizeof(struct in6_addr));
}

static void
add_own_subnet(struct sockaddr *address, struct sockaddr *mask, void *list)
{
	Network    *network;

	if (address->sa_family != AF_INET && address->sa_family != AF_INET6)
		return;
	network = palloc0(sizeof(Network));
	network->family = address->sa_family;
	copy_address(network->address, network->family, address);
	copy_address(network->mask, network->family, mask);
	*(List **) list = lappend(*(List **) list, network);
}

static void
add_own_address(struct sockaddr *address, struct sockaddr *mask, void *list)
{
	struct sockaddr_storage full;

	if (pg_sockaddr_cidr_mask(&full, NULL, address->sa_family) == 0)
		add_own_subnet(address, (struct sockaddr *) &full, list);
}

static List *
networks_of(const char *address, const char *mask)
{
	Network    *network = palloc0(sizeof(Network));
	List	   *own = NIL;

	if (is(address, "samenet") || is(address, "samehost"))
		(void) pg_foreach_ifaddr(is(address, "samenet") ? add_own_subnet : add_own_address, &own);
	if (own != NIL)
		return own;
	network->family = strchr(address, ':') != NULL ? AF_INET6 : AF_INET;
	if (mask == NULL || inet_pton(network->family, address, network->address) != 1 ||
		inet_pton(network->family, mask, network->mask) != 1)
		network->name = address;
	return list_make1(network);
}

static MgHbaRecord *
record_of(TupleTableSlot *row, const char *path)
{
	MgHbaRecord *record = palloc0(sizeof(MgHbaRecord));
	const char *type = text_of(row, "type");
	const char *file = text_of(row, "file_name");
	const char *address = text_of(row, "address");
	int			line_column = SPI_fnumber(row->tts_tupleDescriptor, "line_number");
	bool		isnull;
	ListCell   *cell;

	record->file = file != NULL ? file : pstrdup(path);
	record->line = DatumGetInt32(slot_getattr(row, line_column, &isnull));
	record->error = text_of(row, "error");
	if (type == NULL)
	{
		if (record->error == NULL)
			record->error = "the record is not valid";
		return record;
	}
	record->is_valid = true;
	for (size_t i = 0; record->error == NULL && i < lengthof(types); i++)
		if (is(type, types[i].name))
			record->transports = types[i].transports;
	record->databases = list_of(row, "database");
	record->roles = list_of(row, "user_name");
	record->networks = networks_of(address != NULL ? address : "all", text_of(row, "netmask"));
	record->method = text_of(row, "auth_method");
	foreach(cell, list_of(row, "options"))
		record->method = psprintf("%s %s", record->method, (char *) lfirst(cell));
	return record;
}

/* Runs pg_hba_file_rules() on another file. */
static void
parse_file(char *path, ReturnSetInfo *rows)
{
	LOCAL_FCINFO(call, 0);
	FmgrInfo	function;

	fmgr_info(F_PG_HBA_FILE_RULES, &function);
	InitFunctionCallInfoData(*call, &function, 0, InvalidOid, NULL, (Node *) rows);
	MG_RUN_WITH_SETTINGS(0);
	{
		MG_RUN_ASSIGN(HbaFileName, path);
		(void) FunctionCallInvoke(call);
	}
	MG_END_RUN();
}

List *
mgrepl_hba_read(char *path)
{
	ReturnSetInfo rows = {.type = T_ReturnSetInfo,.econtext = CreateStandaloneExprContext(),
	.allowedModes = SFRM_Materialize};
	List	   *records = NIL;
	TupleTableSlot *row;

	parse_file(path, &rows);
	row = MakeSingleTupleTableSlot(rows.setDesc, &TTSOpsMinimalTuple);
	while (tuplestore_gettupleslot(rows.setResult, true, false, row))
		records = lappend(records, record_of(row, path));
	ExecDropSingleTupleTableSlot(row);
	tuplestore_end(rows.setResult);
	FreeExprContext(rows.econtext, true);
	return records;
}

/* ---- comparing ---- */

static bool
is_database_pattern(const char *name)
{
	return name[0] == '/' || is(name, "all") || is(name, "sameuser") || is(name, "samerole") ||
		is(name, "samegroup");
}

static Extent
match_database(const void *earlier, const void *later)
{
	if (is(earlier, "replication") != is(later, "replication"))
		return EXTENT_NONE;
	if (is(earlier, later) || is(earlier, "all"))
		return EXTENT_ALL;
	return is_database_pattern(earlier) || is_database_pattern(later) ? EXTENT_SOME : EXTENT_NONE;
}

/* Is `group` of the form +NAME, and is the role or other group a member of it? */
static bool
has_member(const char *group, const char *member)
{
	Oid			role = group[0] == '+' ? get_role_oid(group + 1, true) : InvalidOid;

	return OidIsValid(role) &&
		is_member_of_role_nosuper(get_role_oid(member + (member[0] == '+'), true), role);
}

static Extent
match_role(const void *earlier_name, const void *later_name)
{
	const char *earlier = earlier_name;
	const char *later = later_name;

	if (is(earlier, later) || is(earlier, "all"))
		return EXTENT_ALL;
	if (is(later, "all") || earlier[0] == '/' || later[0] == '/')
		return EXTENT_SOME;
	if (has_member(earlier, later))
		return EXTENT_ALL;
	return (earlier[0] == '+' && later[0] == '+') || has_member(later, earlier) ?
		EXTENT_SOME : EXTENT_NONE;
}

static Extent
match_network(const void *earlier_network, const void *later_network)
{
	const Network *earlier = earlier_network;
	const Network *later = later_network;
	Extent		extent = EXTENT_ALL;

	if (is(earlier->name, "all") || (later->name != NULL && is(earlier->name, later->name)))
		return EXTENT_ALL;
	if (earlier->name != NULL || later->name != NULL)
		return EXTENT_SOME;
	if (earlier->family != later->family)
		return EXTENT_NONE;
	for (int i = 0; i < ADDRESS_BYTES; i++)
	{
		if (((earlier->address[i] ^ later->address[i]) & earlier->mask[i] & later->mask[i]) != 0)
			return EXTENT_NONE;
		if ((earlier->mask[i] & ~later->mask[i]) != 0)
			extent = EXTENT_SOME;
	}
	return extent;
}

/* Reduces the extent of the other fields by that of one more field. */
static Extent
match_field(Extent so_far, const List *earlier, const List *later,
			Extent (*match) (const void *, const void *))
{
	bool		matches_any = false;

	for (int i = 0; so_far != EXTENT_NONE && i < list_length(later); i++)
	{
		Extent		best = EXTENT_NONE;

		CHECK_FOR_INTERRUPTS();
		for (int j = 0; j < list_length(earlier); j++)
		{
			Extent		extent = match(list_nth(earlier, j), list_nth(later, i));

			best = Max(best, extent);
		}
		matches_any |= best != EXTENT_NONE;
		if (best != EXTENT_ALL)
			so_far = EXTENT_SOME;
	}
	return matches_any ? so_far : EXTENT_NONE;
}

/* How many of the connections of `b` does `a` match? */
static Extent
match_record(const MgHbaRecord *a, const MgHbaRecord *b)
{
	int			shared = a->transports & b->transports;
	Extent		extent = shared == b->transports ? EXTENT_ALL : EXTENT_SOME;

	if (shared == 0)
		return EXTENT_NONE;
	extent = match_field(extent, a->networks, b->networks, match_network);
	extent = match_field(extent, a->databases, b->databases, match_database);
	return match_field(extent, a->roles, b->roles, match_role);
}

/* No connection of the record gets past the first one that matches all of them. */
List *
mgrepl_hba_find_overlaps(const List *records, int later)
{
	const MgHbaRecord *record = list_nth(records, later);
	List	   *overlaps = NIL;
	Extent		extent = EXTENT_NONE;

	for (int i = 0; i < later && extent != EXTENT_ALL; i++)
	{
		const MgHbaRecord *earlier = list_nth(records, i);
		MgHbaOverlap *overlap;

		extent = match_record(earlier, record);
		if (extent == EXTENT_NONE || is(earlier->method, record->method))
			continue;
		overlap = palloc(sizeof(MgHbaOverlap));
		overlap->earlier = i;
		if (extent == EXTENT_ALL)
			overlap->effect = MG_HBA_HIDES;
		else if (match_record(record, earlier) == EXTENT_ALL)
			overlap->effect = MG_HBA_EXCEPTION;
		else
			overlap->effect = mgrepl_hba_rejects(record) ? MG_HBA_WEAKENS : MG_HBA_OVERLAPS;
		overlaps = lappend(overlaps, overlap);
	}
	return overlaps;
}
