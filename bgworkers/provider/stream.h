/*
 * bgworkers/provider/stream.h - sends the stream of a session of this node (pg/capture/stream.h).
 */
#ifndef MGREPL_PROVIDER_STREAM_H
#define MGREPL_PROVIDER_STREAM_H

/* Once in each round, before submissions are taken. */
extern void mgrepl_provider_send_stream(void);

#endif							/* MGREPL_PROVIDER_STREAM_H */
