/*
 * test/bench/order.h - what the parent (order.c) and its nodes (order_node.c) share.
 */
#ifndef MG_BENCH_ORDER_H
#define MG_BENCH_ORDER_H

#include "core/node.h"
#include "core/writeset.h"

#define NODES				3
#define COUNT_MAX			1000000
#define WINDOW_MAX			MG_PENDING_MAX
#define MESSAGE_BYTES_MIN	(MG_WRITESET_HEADER_BYTES + 8 + MG_EVENT_HEADER_BYTES)
#define MESSAGE_BYTES_MAX	65536
#define ROUNDS_MAX			99

typedef enum wait_how
{
	WAIT_POLL = 0,				/* sleeps as soon as there is nothing to do */
	WAIT_SPIN					/* looks for --spin-us longer, then sleeps */
} wait_how;

typedef struct order_options
{
	uint32_t	count;
	uint32_t	count_single;
	uint32_t	window;
	uint32_t	bytes;
	uint32_t	rounds;
	wait_how	wait;
	int64_t		spin_us;
	const char *log_dir;
	bool		memory;			/* nothing is flushed, nor waited for */
	const char *filter;
	bool		sync;
	bool		verbose;
} order_options;

extern order_options options;

typedef enum command_kind
{
	COMMAND_BOOTSTRAP = 1,
	COMMAND_JOIN,
	COMMAND_RUN
} command_kind;

typedef struct command
{
	command_kind kind;
	uint32_t	submit;			/* messages that this node is to submit */
	uint32_t	window;
	uint64_t	until;			/* the run is over here when so many were delivered since the start */
	char		seeds[MG_ADDRESS_BYTES_MAX];
} command;

/* Written by the node before it answers, read by the parent after that. */
typedef struct result
{
	int			port;
	bool		leads;
	uint32_t	order_crc;		/* of all deliveries since the start */
	int64_t		begin_ns;		/* 0: it submitted nothing */
	int64_t		end_ns;
	int64_t		cpu_us;
	uint64_t	frames;
	uint64_t	rounds;
	uint32_t	n_samples;
	uint32_t	samples_ns[COUNT_MAX];
} result;

extern result *results;			/* NODES */
extern mg_uuid cluster_uuid;

extern void fail(const char *format, ...) __attribute__((format(printf, 1, 2), noreturn));

/* The process of one node: does as the parent says, through `control`, until that is closed. */
extern void node_main(int no, int control) __attribute__((noreturn));

#endif							/* MG_BENCH_ORDER_H */
