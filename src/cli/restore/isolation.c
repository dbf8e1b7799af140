/*
 * cli/restore/isolation.c - see isolation.h.
 */
#include "cli/restore/isolation.h"

#include <errno.h>
#include <libgen.h>
#include <string.h>
#include <unistd.h>

#include "core/buf.h"
#include "host/os/statefile.h"
#include "sst/isolated_file.h"

static void
put_item(mg_buf *items, const char *prefix, const char *text)
{
	mg_buf_put(items, prefix, strlen(prefix));
	mg_buf_put(items, text, strlen(text) + 1);
}

static bool
write_marker(const cli_server *server, const void *items, size_t len)
{
	char		path[CLI_PATH_MAX];

	if (mg_statefile_write(cli_server_path(server, MG_ISOLATED_FILE, path), items, len) == MG_OK)
		return true;
	cli_error("could not write file \"%s\": %s", path, strerror(errno));
	return false;
}

static bool
check_library(const cli_server *server)
{
	char		libraries[CLI_PATH_MAX];
	char	   *rest = libraries;

	if (!cli_effective_value(server, "shared_preload_libraries", libraries))
		return false;
	for (char *path; (path = strsep(&rest, ", \t\"")) != NULL;)
		if (strcmp(basename(path), "mgrepl") == 0 || strcmp(basename(path), "mgrepl.so") == 0)
			return true;
	cli_error("the restored server would not load mgrepl, which isolates it");
	cli_hint("Add --set=shared_preload_libraries=mgrepl, with any other libraries of the node.");
	return false;
}

/* In place, the settings of the command line take effect only after the isolation. */
static void
put_chosen_settings(mg_buf *items, const cli_setup *node)
{
	const conf *settings = &node->settings;

	for (const conf_setting *s = settings->list; s < settings->list + settings->n; s++)
		if (s->value != NULL)
			put_item(items, MG_ISOLATED_SETTING, s->name);

	/* Debian's unit waits for the PID file that the cluster's own configuration names. */
	if (cli_server_is_debian(&node->server))
		put_item(items, MG_ISOLATED_SETTING, "external_pid_file");
}

bool
cli_isolation_begin(const cli_restore *p)
{
	mg_buf		items = {0};
	bool		good;

	put_item(&items, "", p->in_place ? MG_ISOLATED_IN_PLACE : MG_ISOLATED_COPY);
	if (!p->in_place)
		put_chosen_settings(&items, &p->node);
	for (int i = 0; i < p->node.n_mappings; i++)
		put_item(&items, MG_ISOLATED_MAPPING, p->node.mappings[i]);
	good = write_marker(&p->node.server, items.data, items.len) && check_library(&p->node.server);
	mg_buf_free(&items);
	return good;
}

bool
cli_isolation_keep_for_staging(const cli_server *server)
{
	return write_marker(server, MG_ISOLATED_STAGING, sizeof(MG_ISOLATED_STAGING));
}

bool
cli_isolation_end(const cli_server *server)
{
	char		path[CLI_PATH_MAX];
	char		directory[CLI_PATH_MAX];

	(void) cli_server_path(server, MG_ISOLATED_FILE, path);
	memcpy(directory, path, sizeof(directory));
	if (unlink(path) == 0 && cli_sync_directory(dirname(directory)))
		return true;
	cli_error("could not remove file \"%s\": %s", path, strerror(errno));
	return false;
}
