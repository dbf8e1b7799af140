/*
 * pg/sst/options.c - see options.h.
 */
#include "postgres.h"

#include "pg/sst/options.h"
#include "pg/util/guc.h"
#include "sst/login.h"

const char *
mgrepl_sst_given_options(void)
{
	return mgrepl_sst_conninfo;
}

char *
mgrepl_sst_options(void)
{
	char	   *allocated = mg_transfer_options(".", mgrepl_sst_given_options());
	char	   *options = pstrdup(allocated);

	free(allocated);
	return options;
}
