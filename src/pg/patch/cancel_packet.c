/*
 * pg/patch/cancel_packet.c - see cancel_packet.h.
 */
#include "postgres.h"

#include "libpq/libpq.h"
#include "port/pg_bswap.h"
#include "utils/memutils.h"

#include "pg/patch/cancel_packet.h"
#include "pg/patch/patches.h"
#include "pg/util/compat.h"

static const MemoryContextMethods *standard = NULL;
static MemoryContextMethods watching;

/* The last packet counts: a request for encryption can precede the cancel request. */
static const char *packet = NULL;
static size_t packet_size = 0;

static void *
allocate(MG_ALLOC_PARAMETERS)
{
	void	   *memory = standard->alloc(MG_ALLOC_ARGUMENTS);

	/* This happens in InitPostgres() at the latest, before statement_start.c takes over. */
	if (MyProc != NULL)
		context->methods = standard;
	else if (MyProcPort != NULL && pq_is_reading_msg())
	{
		packet = memory;
		packet_size = size;
	}
	return memory;
}

void
mgrepl_cancel_packet_install(void)
{
	if (mgrepl_patch_is_disabled(MG_PATCH_CANCEL_PACKET))
		return;
	standard = TopMemoryContext->methods;
	watching = *standard;
	watching.alloc = allocate;
	TopMemoryContext->methods = &watching;
	if (PostmasterContext->methods == standard)
		PostmasterContext->methods = &watching;
}

const char *
mgrepl_cancel_packet_key(size_t *len)
{
	uint32		code = pg_hton32(CANCEL_REQUEST_CODE);

	if (packet == NULL || packet_size <= sizeof(code) || memcmp(packet, &code, sizeof(code)) != 0)
		return NULL;
	*len = packet_size - sizeof(code) - 1;
	return packet + sizeof(code);
}
