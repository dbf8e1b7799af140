/*
 * bgworkers/maintainer_task.h - runs one task of pg/nontable/maintenance_queue.h.
 */
#ifndef MGREPL_MAINTAINER_TASK_H
#define MGREPL_MAINTAINER_TASK_H

#include "postgres.h"

#include "pg/nontable/maintenance_queue.h"

typedef struct MgTaskRun
{
	char		settings[MG_TASK_SETTINGS_BYTES];	/* in: from mgrepl_task_take() */
	char		command[8 * NAMEDATALEN];	/* out: what it runs, also after an error */
} MgTaskRun;

/*
 * Call outside a transaction, in a worker that has a PortalContext.  Returns true if the work is
 * done or not needed, and false if it could not begin yet.  The caller handles errors.
 */
extern bool mgrepl_task_run(const MgTask *task, MgTaskRun *run);

#endif							/* MGREPL_MAINTAINER_TASK_H */
