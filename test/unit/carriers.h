/*
 * carriers.h - which ends of a test have plain sockets, and which have ZeroMQ's.
 */
#ifndef MG_TEST_CARRIERS_H
#define MG_TEST_CARRIERS_H

#include <stdbool.h>
#include <stdio.h>

static enum
{
	ALL_PLAIN,
	ALL_ZEROMQ,
	FIRST_PLAIN,				/* and all others ZeroMQ's */
	FIRST_ZEROMQ,
	CARRIERS
}			carriers;

/* Ends count from 0. */
static inline bool
is_plain(int end)
{
	return carriers == ALL_PLAIN || carriers == (end == 0 ? FIRST_PLAIN : FIRST_ZEROMQ);
}

static inline const char *
carriers_name(bool with_keys)
{
	static const char *const names[] = {"plain sockets", "ZeroMQ's sockets", "the first end plain", "the first end ZeroMQ's"};
	static char name[64];

	snprintf(name, sizeof(name), "%s, %s keys", names[carriers], with_keys ? "with" : "without");
	return name;
}

#endif							/* MG_TEST_CARRIERS_H */
