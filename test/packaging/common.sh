# shellcheck shell=bash
#
# Shared by the checks in this folder, which source it from the top of the tree.

set -euo pipefail
exec </dev/null
[ "${1:-}" = isolated ] || . test/lib/guard.sh
. test/lib/common.sh
. test/lib/root.sh

version=$(sed -n "s/^default_version *= *'\(.*\)'/\1/p" mgrepl.control)
work=$roots/packaging-${0##*/}
passed=0
export version

[ "$(id -u)" -eq 0 ] || mg_die "must be run as root"

clear_work()
{
	rm -rf --one-file-system "$work"
	mkdir -p "$work"
}

# check NAME COMMAND ...: later steps depend on earlier ones, so the first failure ends the script.
check()
{
	if ! "${@:2}" >"$work/output" 2>&1; then
		echo "not ok - $1"
		tail -n 40 "$work/output" | sed 's/^/#   /'
		echo "# the files are in $work"
		echo "$passed passed, 1 failed"
		exit 1
	fi
	echo "ok - $1"
	passed=$((passed + 1))
}

finish() { echo "$passed passed, 0 failed"; }

# prints TEXT COMMAND ...: the command succeeds, and that is its whole output.
prints()
{
	local output

	output=$("${@:2}") && diff <(echo "$1") <(echo "$output")
}

# refuses PATTERN COMMAND ...: the command fails with such a message.
refuses()
{
	local output status=0

	output=$("${@:2}" 2>&1) || status=$?
	echo "$output"
	[ $status != 0 ] && grep -qE -- "$1" <<<"$output"
}

# eventually COMMAND ...: the command succeeds within three minutes.
eventually()
{
	local deadline=$((SECONDS + 180))

	until "$@"; do
		[ $SECONDS -lt $deadline ] || return 1
		sleep 1
	done
}

# server_root DIR PACKAGE ...: a minimal Debian root with PostgreSQL 15 and no cluster.  The user
# postgres has the ID that it has in the official image.
server_root()
{
	root_make "$1" || return
	# shellcheck disable=SC2016
	root_run "$1" sh -ec '
		echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/unsafe-io
		mkdir /etc/postgresql-common
		echo "create_main_cluster = false" >/etc/postgresql-common/createcluster.conf
		groupadd -r -g 999 postgres
		useradd -r -u 999 -g postgres -d /var/lib/postgresql -s /bin/bash postgres
		apt-get -q update
		apt-get -qy --no-install-recommends -o Dpkg::Options::=--force-confold install "$@"
		apt-get clean' sh postgresql-15 "${@:2}"
}

# Installs Helm and Kubernetes from conda-forge, unless they are on the PATH.  They never see the
# caller's cluster or configuration.
use_kubernetes_tools()
{
	local dir=$roots/kubernetes

	unset "${!HELM_@}" "${!KUBE@}" "${!ETCD_@}"
	export PATH=$PATH:$dir/bin KUBECONFIG=$work/kubeconfig KUBECACHEDIR=$work/cache
	export HELM_{CACHE,CONFIG,DATA}_HOME="$work/helm"
	! hash helm kubectl kubelet etcd coredns kube-{apiserver,controller-manager,scheduler} \
		2>/dev/null || return 0
	command -v micromamba >/dev/null || mg_die "needs micromamba to install Helm and Kubernetes"
	micromamba create -qy -p "$dir" -c conda-forge coredns etcd kubernetes-helm \
		kubernetes-{client,node,server}=1.34
}

# Runs this script again, with the argument "isolated", in a network that has only a loopback
# interface.  All its processes and mounts end with it.
isolate()
{
	# shellcheck disable=SC2016
	exec unshare --net --mount --pid --fork --kill-child --mount-proc \
		sh -ec 'ip link set lo up; bash "$0" isolated "$1"; exit' "test/packaging/${0##*/}" "$passed"
}

[ "${1:-}" != isolated ] || passed=$2
