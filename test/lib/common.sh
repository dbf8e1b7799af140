# test/lib/common.sh - shared by test/run, test/demo and test/bench/run.
#
# Servers refuse to run as root: what starts one runs as an unprivileged user
# and from a copy of the scripts in a directory of its own, because that user
# may not be allowed to read the clone.

unset MAKEFLAGS MFLAGS MAKELEVEL
unset PGHOST PGPORT PGUSER PGDATABASE PGPASSWORD PGSERVICE PGDATA PGOPTIONS
export LC_ALL=C

# shellcheck source=test/lib/server.sh
. "${BASH_SOURCE[0]%/*}/server.sh"
mg_find_server

mg_die()
{
	echo "${0##*/}: $*" >&2
	exit 1
}

# Who runs the servers: postgres when called by root, else the caller.
mg_user()
{
	if [ "$(id -u)" -ne 0 ]; then
		id -un
	elif id postgres >/dev/null 2>&1; then
		echo postgres
	else
		echo nobody
	fi
}

# mg_as_user HOME COMMAND ...
mg_as_user()
{
	local home=$1
	shift
	if [ "$(id -u)" -ne 0 ]; then
		env HOME="$home" "$@"
	elif command -v runuser >/dev/null; then
		runuser -u "$(mg_user)" -- env HOME="$home" "$@"
	else
		setpriv --reuid="$(mg_user)" --regid="$(id -g "$(mg_user)")" --init-groups \
			env HOME="$home" "$@"
	fi
}

# mg_prepare SET DIR: installs a set of packages, builds, and installs mgrepl into a private copy of
# the server in DIR.  Exports its bindir as MG_BIN.  Prints nothing unless something fails.
# With MG_IN_PLACE=1, it installs into the server itself.
mg_prepare()
{
	local log=$2/build.log root=

	bash test/deps "$1" || return 1
	mg_find_server
	if [ -n "${MG_IN_PLACE:-}" ]; then
		MG_BIN=$("$PG_CONFIG" --bindir)
		export MG_BIN
	else
		root=$(realpath "$2")/postgresql
		mg_copy_server "$root" || return 1
	fi
	if ! make -s -j"$(nproc)" DESTDIR="$root" LINKDIR= all install >"$log" 2>&1; then
		echo "build failed:"
		tail -n 40 "$log"
		return 1
	fi
}

# mg_remove DIR: also if a test has taken away the permissions of a directory in it.
mg_remove()
{
	rm -rf "$1" 2>/dev/null || { chmod -R u+rwX "$1" && rm -rf "$1"; }
}

# Prints the code name of the machine's Debian release.
mg_debian_release()
{
	sed -n 's/^VERSION_CODENAME=//p' /etc/os-release
}

# mg_private_apt DIR TYPE RELEASE ARGUMENT ...: runs apt-get in DIR, to download from a Debian
# release.  TYPE is "deb" or "deb-src".  It keeps its package lists in DIR/.apt, so those of the
# machine do not change, and it regards no package as installed.
mg_private_apt()
{
	local state=$1/.apt keyring=/usr/share/keyrings/debian-archive-keyring.gpg
	local archive=${MG_MIRROR:-http://deb.debian.org/debian}

	[[ $3 != *-security ]] || archive=${archive%/}-security
	mkdir -p "$state/lists" && touch "$state/status" || return
	echo "$2 [signed-by=$keyring] $archive $3 main" >"$state/sources.list"
	env -C "$1" apt-get -q -o "Dir::Etc::sourcelist=$state/sources.list" -o Dir::Etc::sourceparts=- \
		-o "Dir::State=$state" -o "Dir::State::status=$state/status" -o "Dir::Cache=$state" \
		-o APT::Sandbox::User= "${@:4}"
}

# mg_debian_source DIR RELEASE PACKAGE ...: unpacks source packages of a Debian release in DIR.
mg_debian_source()
{
	local apt=(mg_private_apt "$1" deb-src "$2")

	bash test/deps demo dpkg-dev debian-archive-keyring && mkdir -p "$1/.apt" || return
	{ "${apt[@]}" update && "${apt[@]}" source "${@:3}"; } >"$1/.apt/log" 2>&1 || { tail "$1/.apt/log"; return 1; }
}

# mg_fetch_server_source DIR: unpacks Debian's source of the server in DIR.  A security update adds
# tests, so its source is preferred if that update is installed.
mg_fetch_server_source()
{
	local package release version

	package=postgresql-$(mg_major)
	release=$(mg_debian_release)
	version=$(dpkg-query --show --showformat='${source:Version}' "$package" 2>/dev/null) &&
		mg_debian_source "$1" "$release-security" "$package=$version" >/dev/null && return
	mg_debian_source "$1" "$release" "$package"
}

# Prints the directory with PostgreSQL's source: SOURCE, or else Debian's, which is fetched once.
mg_server_source()
{
	local source=${SOURCE:-} dir

	if [ -z "$source" ]; then
		bash test/deps demo >&2 && mg_find_server
		dir=${MG_ROOTS:-${TMPDIR:-/var/tmp}/mgrepl-roots}/source-$("$PG_CONFIG" --version | cut -d ' ' -f 2)
		[ -e "$dir/made" ] || { mg_fetch_server_source "$dir" >&2 && touch "$dir/made"; }
		source=$(echo "$dir"/postgresql-*/)
	fi
	[ -f "$source/src/test/regress/parallel_schedule" ] || mg_die "set SOURCE to a directory with PostgreSQL's source"
	echo "${source%/}"
}

# mg_copy_source DIR: copy the working tree to DIR, without the repository and the build's output.
mg_copy_source()
{
	mkdir -p "$1"
	if [ -e .git ]; then
		git --git-dir=.git --work-tree=. ls-files -z --cached --others --exclude-standard |
			tar -c --null --ignore-failed-read -T -
	else
		tar -c --exclude=./build --exclude='*.o' --exclude='*.so' --exclude='*.d' .
	fi | tar -x --no-same-owner -C "$1"
}

# Prints the packages that the README names for "make && make install", for the server's version.
mg_readme_packages()
{
	# shellcheck disable=SC2016
	sed -n 's/.*`make && make install` (needs `\([^`]*\)`.*/\1/p' README.md | sed "s/-15/-$(mg_major)/g"
}

# mg_bundle FILE: write HEAD, its history and the tags to a file that "git clone" accepts.
mg_bundle()
{
	git --git-dir=.git bundle create -q "$1" HEAD --tags
}

# Copies what the unprivileged user needs into DIR/src and gives it DIR.
mg_give()
{
	local dir=$1

	mkdir -p "$dir/src"
	cp -R README.md test docs "$dir/src/"
	# Some tests compile these.
	cp --parents src/pg/patch/*.c src/pg/node/{damage,error_policy}.c src/core/base.c \
		src/pg/shortcut/plan_fields.c "$dir/src/"
	find src -name '*.h' -exec cp --parents -t "$dir/src/" {} +
	[ ! -d sql ] || cp -R sql "$dir/src/"
	[ ! -d expected ] || cp -R expected "$dir/src/"
	chmod -R u+rwX,go+rX "$dir"
	if [ "$(id -u)" -eq 0 ]; then
		chown -R "$(mg_user)" "$dir"
	fi
}

# mg_tap_env DIR NAME COMMAND ...: with what PostgreSQL's test modules need, in DIR/NAME, or in NAME if that is absolute
mg_tap_env()
{
	local dir=$1 place=$2 pgxs
	shift 2
	[[ $place == /* ]] || place=$dir/$place
	pgxs=$(cd "$(dirname "$("$PG_CONFIG" --pgxs)")/../.." && pwd)
	mg_as_user "$dir" env \
		PATH="$MG_BIN:$PATH:/usr/sbin:/sbin" PERL5LIB="$pgxs/src/test/perl:$dir/src/test/lib" \
		PG_REGRESS="$pgxs/src/test/regress/pg_regress" TESTDIR="$place" TESTDATADIR="$place/tmp_check" \
		TESTLOGDIR="$place/tmp_check/log" PG_TEST_PORT_DIR="$dir/ports" "$@"
}

# mg_stop_leftovers DIR: servers below it that were left behind, by their own
# postmaster.pid, also those that somebody has stopped with a signal.
mg_stop_leftovers()
{
	local file pid

	[ -n "${MG_BIN:-}" ] || return
	while read -r file; do
		pid=$(head -n 1 "$file")
		# shellcheck disable=SC2046
		mg_as_user "$1" kill -CONT "$pid" $(pgrep -P "$pid") 2>/dev/null
		mg_as_user "$1" "$MG_BIN/pg_ctl" -D "${file%/postmaster.pid}" -m immediate -t 30 stop >/dev/null 2>&1
	done < <(find "$1" -name postmaster.pid 2>/dev/null)
}

# Prints the first free TCP port of 127.0.0.1 from $1 on.
mg_free_port()
{
	local port=$1

	while (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null; do
		port=$((port + 1))
	done
	echo "$port"
}

# Everything below runs as the unprivileged user.

# mg_initdb DIR [initdb's options]: a new data directory, logging to DIR.log
mg_initdb()
{
	local dir=$1
	shift
	"$MG_BIN/initdb" -D "$dir" -U postgres -E UTF8 --locale=C --no-sync -A trust "$@" >"$dir.log" 2>&1 ||
		{ cat "$dir.log"; mg_die "initdb failed"; }
}

# mg_start DIR
mg_start()
{
	"$MG_BIN/pg_ctl" -D "$1" -l "$1.log" -w -t 60 start </dev/null >/dev/null ||
		{ tail -n 30 "$1.log"; mg_die "server in $1 did not start"; }
}

# mg_stop DIR [MODE]: does nothing if it isn't running
mg_stop()
{
	[ -f "$1/postmaster.pid" ] || return 0
	"$MG_BIN/pg_ctl" -D "$1" -m "${2:-fast}" -w -t 60 stop >/dev/null 2>&1 ||
		"$MG_BIN/pg_ctl" -D "$1" -m immediate -w -t 30 stop >/dev/null 2>&1 || true
}
