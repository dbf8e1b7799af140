/*
 * pg/sst/options.c - see options.h.
 */
#include "postgres.h"

#include "pg/condition/new_node.h"
#include "pg/sst/options.h"
#include "pg/util/guc.h"
#include "sst/login.h"
#include "sst/tls.h"

/* Moves a string from malloc() to the current memory context. */
static char *
own(char *allocated)
{
	char	   *copy = pstrdup(allocated);

	free(allocated);
	return copy;
}

const char *
mgrepl_sst_given_options(void)
{
	const char *login = mg_join_request_get(mgrepl_new_node_request(), MG_JOIN_LOGIN);

	return login != NULL ? own(mg_options_join(mgrepl_sst_conninfo, login)) : mgrepl_sst_conninfo;
}

char *
mgrepl_sst_options(void)
{
	return own(mg_transfer_options(".", mgrepl_sst_given_options()));
}
