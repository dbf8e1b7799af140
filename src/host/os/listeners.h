/*
 * host/os/listeners.h - the listening sockets of this process.
 */
#ifndef MG_LISTENERS_H
#define MG_LISTENERS_H

/*
 * Refuses all new clients for good.  Unlike after close(), those in the backlog can still be
 * accepted.  Async-signal-safe.  Before Linux 5.7, this has no effect on TCP sockets.
 */
extern void mg_listeners_refuse(void);

#endif							/* MG_LISTENERS_H */
