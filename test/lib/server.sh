# shellcheck shell=bash
#
# test/lib/server.sh - finds the machine's PostgreSQL, and makes a private copy of it with mgrepl.

# The supported major versions, newest first.
mg_majors=(19 18 17 16 15)

# Prints the major version of PG_CONFIG, or else PG_MAJOR.
mg_major()
{
	if command -v "${PG_CONFIG:-}" >/dev/null; then
		"$PG_CONFIG" --version | sed -E 's/^PostgreSQL ([0-9]+).*/\1/'
	else
		echo "${PG_MAJOR:-}"
	fi
}

# Exports PG_CONFIG unless it is set.  Takes the server on the PATH, or else the newest supported one
# in Debian's or PGDG's directories.  PG_MAJOR restricts the choice.  Leaves it unset if there is none.
mg_find_server()
{
	local major candidate bindir candidates=(pg_config)

	[ -z "${PG_CONFIG:-}" ] || return 0
	for major in "${mg_majors[@]}"; do
		candidates+=(/usr/{lib/postgresql/,pgsql-}"$major/bin/pg_config")
	done
	for candidate in "${candidates[@]}"; do
		bindir=$("$candidate" --bindir 2>/dev/null) || continue
		major=$(PG_CONFIG=$candidate mg_major)
		if [[ -x $bindir/postgres && " ${PG_MAJOR:-${mg_majors[*]}} " == *" $major "* ]]; then
			export PG_CONFIG=$bindir/pg_config
			return
		fi
	done
}

# Succeeds if the server is one of Debian's packages, or has yet to be installed as one.  A beta or
# a release candidate does not count, because Debian has no extensions for it.
mg_server_is_packaged()
{
	[ -n "${PG_CONFIG:-}" ] || return 0
	[[ $("$PG_CONFIG" --bindir) == /usr/lib/postgresql/* ]] &&
		[[ ! $("$PG_CONFIG" --version) =~ ^PostgreSQL\ [0-9]+(beta|rc) ]]
}

# mg_link_entries DIR ROOT: links the entries of DIR into ROOT/DIR, except for mgrepl's own.
mg_link_entries()
{
	local entry entries=()

	mkdir -p "$2$1" || return
	for entry in "$1"/*; do
		[[ ! -e $entry || -e $2$entry || ${entry##*/} == mgrepl* ]] || entries+=("$entry")
	done
	[ ${#entries[@]} -eq 0 ] || ln -s -t "$2$1" "${entries[@]}"
}

# mg_copy_server ROOT: repeats the server's directories below ROOT, and exports MG_BIN.
#
# PostgreSQL finds its other directories relative to the real path of its executable.  So only the
# programs are copied, and everything else is linked.  They are named because bindir can be /usr/bin.
mg_copy_server()
{
	local root=$1 bindir dir

	bindir=$("$PG_CONFIG" --bindir)
	export MG_BIN=$root$bindir
	mkdir -p "$MG_BIN" || return
	find -L "$bindir" -maxdepth 1 -type f -regextype posix-extended -regex \
		'.*/(postgres|psql|pgbench|pg_.*|(init|create|drop|vacuum|reindex|cluster)(db|user|lo))' \
		-exec cp -t "$MG_BIN" {} + || return

	# A directory comes before its parent, so that nothing is written through a link.
	while read -r dir; do
		mg_link_entries "$dir" "$root" || return
	done < <({
		"$PG_CONFIG" --sharedir --pkglibdir --libdir --includedir --pkgincludedir --includedir-server
		echo "$("$PG_CONFIG" --sharedir)/extension"
	} | sort -ru)

	if [ ! -x "$MG_BIN/pg_config" ]; then
		echo "programs cannot run in $root; set TMPDIR or DEMO_DIR to another file system" >&2
		return 1
	elif [[ ! $("$MG_BIN/pg_config" --pkglibdir) -ef $root$("$PG_CONFIG" --pkglibdir) ]]; then
		echo "the PostgreSQL in $bindir cannot be relocated; MG_IN_PLACE=1 installs mgrepl into it" >&2
		return 1
	fi
}
