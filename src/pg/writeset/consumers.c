/*
 * pg/writeset/consumers.c - see consumers.h.
 */
#include "postgres.h"

#include "pg/writeset/consumers.h"

static bool (*has_remote_consumers) (void) = NULL;

void
mgrepl_consumers_install(bool (*test) (void))
{
	has_remote_consumers = test;
}

bool
mgrepl_has_remote_consumers(void)
{
	return has_remote_consumers();
}
