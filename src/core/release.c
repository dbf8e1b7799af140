/*
 * core/release.c - notices members that run a release which is too old.
 *
 * Frames of releases before 1.6 are refused (group/receive.c), so such a member is unreachable.
 */
#include "core/group/group.h"

#define OLD_MEMBER_US	INT64_C(10000000)

bool
mg_hears_old_member(const mg_node *node)
{
	return node->old_member_us != 0 && node->now_us - node->old_member_us < OLD_MEMBER_US;
}
