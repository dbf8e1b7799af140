/*
 * pg/patch/patches.c - see patches.h.
 */
#include "postgres.h"

#include "pg/patch/patches.h"

#define PATCH_NAME(constant, name)	#name,

const char *const mgrepl_patch_names[MG_N_PATCHES] = {MG_PATCHES(PATCH_NAME)};

MgPatch		mgrepl_disabled_patch = MG_N_PATCHES;

void
mgrepl_patches_init(void)
{
	const char *name = getenv("MGREPL_TEST_WITHOUT_PATCH");

	for (MgPatch patch = 0; name != NULL && patch < MG_N_PATCHES; patch++)
		if (strcmp(name, mgrepl_patch_names[patch]) == 0)
			mgrepl_disabled_patch = patch;
}
