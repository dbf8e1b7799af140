/*
 * core/release.h - the release of this build, and the progress of a rolling upgrade to it.
 *
 * A node works with members of its own release, of the previous one and of the next one.  The
 * previous release must be at the end of its own upgrade: a leader that could still admit the
 * release before it is refused.  Each frame reports its sender's release and stage.
 *
 * An upgrade passes these stages, so that no node admits the previous release while another one
 * relies on its absence (decision 0139):
 *
 * ADMITS -> REFUSES	The host reports an updated extension and all members run this release; or
 *						a member refuses the previous release and this node hears none of it.
 *						The state is first saved in a version that the previous release cannot
 *						read.  A process that another leader has admitted meanwhile is still heard.
 * REFUSES <-> READY	The extension is updated, and all members run this release.  An arbitrator
 *						has no extension and admits nobody, so it is ready at once.
 * any -> COMPLETE		All members are ready, including absent voters; or a member or the host
 *						reports this stage.  The host must remember it across restarts.
 *
 * No stage needs a writeset, so the upgrade of an idle cluster completes too.
 */
#ifndef MG_CORE_RELEASE_H
#define MG_CORE_RELEASE_H

#include "core/node.h"

/*
 * Releases are counted from 1.7, which has number 1; all earlier ones have number 0.  Frame flags
 * and the formats of the saved state and of the data are computed from the number.
 */
#define MG_RELEASE					2
#define MG_RELEASE_NAME				"2.0"
#define MG_PREVIOUS_RELEASE			(MG_RELEASE - 1)
#define MG_PREVIOUS_RELEASE_NAME	"1.7"

/* Frames contain these values. */
typedef enum mg_upgrade_stage
{
	MG_UPGRADE_ADMITS = 0,
	MG_UPGRADE_REFUSES,
	MG_UPGRADE_READY,
	MG_UPGRADE_COMPLETE
} mg_upgrade_stage;

/* The flags by which a frame tells its sender's release and stage, and their inverses. */
extern uint32_t mg_release_flags(int release, mg_upgrade_stage stage);
extern int	mg_release_of_flags(uint32_t flags);
extern mg_upgrade_stage mg_stage_of_flags(uint32_t flags);

extern mg_upgrade_stage mg_node_upgrade_stage(const mg_node *node);

#endif							/* MG_CORE_RELEASE_H */
