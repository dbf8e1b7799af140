/*
 * bgworkers/provider/resume.h - executes mgrepl.resume(), for a session of this or another node.
 *
 * core/resume.h has the protocol.
 */
#ifndef MGREPL_PROVIDER_RESUME_H
#define MGREPL_PROVIDER_RESUME_H

#include "postgres.h"

/* Call once in each round, after its effects and before other commands. */
extern void mgrepl_provider_tend_resume(void);

#endif							/* MGREPL_PROVIDER_RESUME_H */
