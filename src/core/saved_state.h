/*
 * core/saved_state.h - questions about a node's saved state (MG_FX_SAVE) that need no node.
 */
#ifndef MG_CORE_SAVED_STATE_H
#define MG_CORE_SAVED_STATE_H

#include "core/base.h"

/* Was it saved in a format that this build cannot read? */
extern bool mg_state_format_is_unknown(const void *bytes, size_t len);

/* Sets *uuid to its cluster.  False if that cannot be read. */
extern bool mg_state_cluster(const void *bytes, size_t len, mg_uuid *uuid);

#endif							/* MG_CORE_SAVED_STATE_H */
