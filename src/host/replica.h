/*
 * host/replica.h - the life of a node around its core: once for the server's provider, the
 * arbitrator, the command-line tool, and the simulator.
 *
 * Decides the order in which things happen: what is durable before what is said, what is
 * in the log before anybody hears of it, and what a node is told when it starts.  The
 * owner opens log and network, feeds what only it knows, and carries out what concerns
 * it alone.  The simulator links this file as it is, with a log, a network and a disk of
 * its own behind host/log/log.h, host/net/transport.h and host/os/statefile.h.
 *
 * A round:
 *	 begin      the owner gives the time
 *	 inputs     in any order: the owner's own (what is committed, submissions, commands),
 *				mg_replica_take_frames, _take_flush, _tick
 *	 end        the node orders, delivers and closes its frames
 *	 carry_out  the effects in their order.  A state that is saved and a log that is cut
 *				are durable before the next effect.  What was appended goes to the system
 *				in one write, and a flush is asked for
 *	 after it   the owner hands out what was delivered: who reads the log finds it there
 *
 * What owners do differently, because they must:
 *	 provider   has inputs and effects of its own, which may give further inputs
 *	 arbitrator, tool   have no log (NULL), and no inputs in the middle: mg_replica_round
 *	 simulator  changes the order of the inputs, and ends between any two effects
 *
 * A node is used for one membership or one attempt to get one; for the next, mg_replica_make
 * puts another one in its place, so that nothing of the old gets into it.
 *
 * What cannot be done ends the process, as a crash: the functions that return false have
 * left things half-way.  `trouble` says what failed, and errno why; NULL: the owner's
 * on_effect has said so itself.  One thread, no locks.
 */
#ifndef MG_HOST_REPLICA_H
#define MG_HOST_REPLICA_H

#include "core/node.h"
#include "core/resume.h"
#include "host/compress.h"
#include "host/journal.h"
#include "host/log/log.h"
#include "host/net/transport.h"

/*
 * Every effect, before what the replica does about it: frames, connections, log and
 * state file are none of the owner's business, but it may look.  `text` are its bytes, or
 * its text.  May feed the node (mg_replica_step), whose answer is carried out next.
 * False: the process ends here, nothing more is carried out.
 */
typedef bool (*mg_replica_effect_cb) (void *arg, const mg_effect *e, const char *text, const char *hint);

/*
 * A frame that begins with this word is about keys, of which the core knows nothing.  A list
 * of keys follows the word, or nothing, which asks for one.  Only nodes with data and a
 * known key are heard so.  The bytes are not checked, and end with no 0.
 */
#define MG_KEYS_WORD	"MGKY"
typedef void (*mg_replica_keys_cb) (void *arg, const mg_known_peer *from, const char *list, size_t len);

typedef struct mg_replica
{
	/* the owner's, set before the first node is made */
	mg_log	   *log;			/* NULL: a node without data */
	mg_transport *transport;
	const char *state_path;		/* the file of what the node must not forget; NULL: it is none that votes */
	uint32_t	fetch_bytes;	/* of the log, for a peer in one go; 0: MG_FETCH_BYTES */
	uint32_t	recover_entries;	/* of the log, below the end of the data; 0: MG_ENTRIES_MAX / 2 */
	const char *journal_path;	/* a file for all that the node is told (host/journal.h); NULL: none */
	uint64_t	journal_bytes;	/* it becomes no longer; 0: MG_JOURNAL_BYTES_MAX */
	mg_replica_effect_cb on_effect;
	mg_replica_keys_cb on_keys;	/* NULL: such frames are dropped */
	void		(*on_linked) (uint32_t peers);	/* optional; before the node uses a new link to a data node */
	int64_t		(*read_clock) (void);	/* optional; the clock of "now_us", to time the echoes of marks */
	void	   *arg;

	/* to look at */
	mg_node    *node;
	int64_t		now_us;			/* of this round */
	bool		again;			/* there is more to take in or to carry out: do not sleep.  The owner may set it, too */
	const char *trouble;

	/* the replica's own */
	mg_effects	fx;				/* what the node wants, not yet carried out ... */
	mg_effects	doing;			/* ... and what is being carried out */
	uint32_t	generation;		/* of the log: that of the last cut that the node asked for */
	mg_seqno	flushed;		/* what the node was told of the log ... */
	mg_seqno	first;
	bool		log_told;		/* ... if anything since that cut */
	mg_seqno	unreadable;		/* up to here the log is of no use to others, 0: all of it is */
	bool		appended;		/* not written yet */
	bool		wants_flush;
	mg_journal *journal;
	int64_t		submitted_us;	/* when the node was last given a writeset */
	int64_t		ticked_us;
	int64_t		searched_us;
	void	   *buf;			/* a record that is read */
	size_t		buf_cap;
	mg_compressor compressor;
} mg_replica;

/* ---- its life ---- */

/*
 * A new node in the place of the old one, if there was one: what that wanted last is carried
 * out, then it is silent.  Chance gives the incarnation.
 */
extern bool mg_replica_make(mg_replica *r, mg_node_config *config, const mg_gtid *position, int64_t now_us) MG_MUST_USE;
extern void mg_replica_free(mg_replica *r);		/* all but log and transport */

/* Effects that were not carried out are void: the process around the node has ended. */
extern void mg_replica_drop(mg_replica *r);

/*
 * What the node has saved last, if it has.  Any status but MG_OK, MG_E_NOT_FOUND and
 * MG_E_IO: the file is there and of no use, the node does not know which member it was.
 */
extern mg_status mg_replica_restore(mg_replica *r) MG_MUST_USE;

/*
 * Is the state file in a format that this build cannot read?  Then the owner must not start:
 * the node would forget its promises and overwrite the file.
 */
extern bool mg_replica_state_format_is_unknown(const char *path);

/*
 * For a node that joins as a new member: the entry at which its data stand, if the log has it,
 * and how far that reaches back.  For one that goes on: all entries that it may need.
 */
extern bool mg_replica_recover_end(mg_replica *r, mg_seqno position) MG_MUST_USE;
extern bool mg_replica_recover(mg_replica *r, mg_seqno position) MG_MUST_USE;

/* Behind these two: goes on as the member that it was, if it was one. */
extern void mg_replica_start(mg_replica *r);

/* The log and the data at `position` meet: one goes on where the other ends, or they overlap. */
extern bool mg_replica_log_fits(const mg_replica *r, mg_seqno position);

/* Fills a report (core/resume.h) from the core, the log, and the position and epoch of the data. */
extern void mg_replica_describe(mg_replica *r, mg_seqno position, uint64_t data_epoch, mg_resume_report *own);

/* If they do not, a node that goes on alone begins with an empty log.  The owner hears of it as of the effect RESET_LOG. */
extern bool mg_replica_empty_log(mg_replica *r) MG_MUST_USE;

/*
 * The other members' addresses, "host:port,host:port", as far as they fit: where to ask for
 * admission when this node is a member no longer.  False: it knows none.
 */
extern bool mg_replica_others(const mg_replica *r, char *to, size_t cap) MG_MUST_USE;

/* ---- a round ---- */
extern void mg_replica_begin(mg_replica *r, int64_t now_us);

/* An input with the time in it, and nothing else. */
extern mg_input mg_replica_input(const mg_replica *r, mg_input_type type);
extern void mg_replica_step(mg_replica *r, const mg_input *in);

/*
 * Is the owner to let its submissions wait?  A round trip costs each member frames, a
 * flush and wake-ups, for one writeset as for thirty.  So while a batch of this node is on
 * its way, the next one gathers, and leaves when that one has its verdicts.  It also gathers
 * while mg_node_awaits_flush(), and then shares a frame with the acknowledgement of that flush.
 * A batch that takes longer than MG_GATHER_US, on a slow disk or a long way, holds nothing
 * back: an owner that is told to wait looks again by then (decision 0022).  Nothing gathers
 * with mg_node_has_slow_quorum().
 */
extern bool mg_replica_gathers(const mg_replica *r);

extern int	mg_replica_take_frames(mg_replica *r);	/* how many came */
extern bool mg_replica_take_flush(mg_replica *r) MG_MUST_USE;	/* and where the log begins */

/* What has happened to links, and the time.  False: the last time was a moment ago. */
extern bool mg_replica_tick(mg_replica *r);

/* A member in search of the others, or of other branches, once a second: the owner feeds ADDRESSES, where they may be, too. */
extern bool mg_replica_searches(mg_replica *r);

extern void mg_replica_end(mg_replica *r);
extern bool mg_replica_carry_out(mg_replica *r) MG_MUST_USE;

/* All of it, for an owner that has nothing to add. */
extern bool mg_replica_round(mg_replica *r, int64_t now_us) MG_MUST_USE;

/* It may then wait for mg_transport_fd so long. */
extern int	mg_replica_patience_ms(const mg_replica *r);

#endif							/* MG_HOST_REPLICA_H */
