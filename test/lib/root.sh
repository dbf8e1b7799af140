# shellcheck shell=bash
#
# test/lib/root.sh - minimal Debian roots, for the tests that install packages.  Needs root.
#
#   MG_ROOTS=/var/tmp/...    where the roots are made; the clean one is kept for the next run
#   MG_MIRROR=http://...     Debian's mirror

roots=${MG_ROOTS:-${TMPDIR:-/var/tmp}/mgrepl-roots}

# root_make DIR [VERSION]: replace DIR with a copy of the output of "debootstrap --variant=minbase".
# VERSION is that of Debian, by default 12.  "unstable" also offers the packages of experimental.
root_make()
{
	local version=${2:-12} mirror=${MG_MIRROR:-http://deb.debian.org/debian} release clean

	case $version in
		12) release=bookworm ;;
		13) release=trixie ;;
		unstable) release=sid ;;
		*) mg_die "the version of Debian must be 12, 13 or unstable" ;;
	esac
	clean=$roots/clean-$release
	[ "$(id -u)" -eq 0 ] || mg_die "must be run as root"
	mkdir -p "$roots"
	if [ ! -e "$clean/made" ]; then
		bash test/deps root || return
		echo "making a minimal Debian $version in $clean"
		rm -rf --one-file-system "$clean"
		debootstrap --variant=minbase $release "$clean" "$mirror" >"$clean.log" 2>&1 ||
			{ tail "$clean.log"; return 1; }
		touch "$clean/made"
	fi
	rm -rf --one-file-system "$1"
	cp -a "$clean" "$1" || return

	# What an installer or a container runtime adds.
	cp -L /etc/hosts /etc/resolv.conf "$1/etc/"
	if [ "$version" = unstable ]; then
		echo "deb $mirror experimental main" >"$1/etc/apt/sources.list.d/experimental.list"
	else
		echo "deb http://deb.debian.org/debian-security $release-security main" \
			>"$1/etc/apt/sources.list.d/security.list"
	fi

	# The root uses this machine's mirror, so it treats expired package lists as this machine does.
	apt-config dump Acquire::Check-Valid-Until >"$1/etc/apt/apt.conf.d/99host"
}

# root_run [--net] [--share PATH] DIR COMMAND ...: run COMMAND in the root with an empty environment.
# With --net, it has a network of its own.  With --share, it sees this machine's directory PATH as
# /shared.  Its mounts and processes end with it.
#
# This uses pivot_root because the kernel refuses user namespaces after chroot, and the tests that
# need them would be skipped.  The shell remains as process 1 to reap orphans.
root_run()
{
	local net=() shared=

	[ "$1" != --net ] || { net=(--net); shift; }
	[ "$1" != --share ] || { shared=$(realpath "$2"); shift 2; }
	# shellcheck disable=SC2016
	unshare --mount --pid --fork --kill-child "${net[@]}" bash -ec '
		[ -z "$0" ] || ip link set lo up
		mount --bind "$1" "$1"
		cd "$1"
		[ -z "$2" ] || mount --bind --mkdir "$2" shared
		shift 2
		mount -t proc proc proc
		mount --rbind /dev dev
		mount -t tmpfs tmpfs dev/shm
		pivot_root . mnt
		cd /
		hash -r
		umount -l /mnt
		env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive "$@"
		exit' "${net[*]}" "$1" "$shared" "${@:2}"
}
