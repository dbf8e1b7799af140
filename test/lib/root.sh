# shellcheck shell=bash
#
# test/lib/root.sh - minimal Debian roots, for test/bare and test/packages.  Needs root.
#
#   MG_ROOTS=/var/tmp/...    where the roots are made; the clean one is kept for the next run
#   MG_MIRROR=http://...     Debian's mirror

roots=${MG_ROOTS:-${TMPDIR:-/var/tmp}/mgrepl-roots}

# root_make DIR [VERSION]: replace DIR with a copy of the output of "debootstrap --variant=minbase".
# VERSION is that of Debian, by default 12.
root_make()
{
	local version=${2:-12} release clean

	case $version in
		12) release=bookworm ;;
		13) release=trixie ;;
		*) mg_die "the version of Debian must be 12 or 13" ;;
	esac
	clean=$roots/clean-$release
	[ "$(id -u)" -eq 0 ] || mg_die "must be run as root"
	mkdir -p "$roots"
	if [ ! -e "$clean/made" ]; then
		bash test/deps root || return
		echo "making a minimal Debian $version in $clean"
		rm -rf --one-file-system "$clean"
		debootstrap --variant=minbase $release "$clean" \
			"${MG_MIRROR:-http://deb.debian.org/debian}" >"$clean.log" 2>&1 ||
			{ tail "$clean.log"; return 1; }
		touch "$clean/made"
	fi
	rm -rf --one-file-system "$1"
	cp -a "$clean" "$1" || return

	# What an installer or a container runtime adds.
	cp -L /etc/hosts /etc/resolv.conf "$1/etc/"
	echo "deb http://deb.debian.org/debian-security $release-security main" \
		>"$1/etc/apt/sources.list.d/security.list"
}

# root_run [--net] DIR COMMAND ...: run COMMAND in the root with an empty environment; with --net,
# in a network of its own.  Its mounts and processes end with it.
#
# This uses pivot_root because the kernel refuses user namespaces after chroot, and the tests that
# need them would be skipped.  The shell remains as process 1 to reap orphans.
root_run()
{
	local net=()

	[ "$1" != --net ] || { net=(--net); shift; }
	# shellcheck disable=SC2016
	unshare --mount --pid --fork --kill-child "${net[@]}" bash -ec '
		[ -z "$0" ] || ip link set lo up
		mount --bind "$1" "$1"
		cd "$1"
		shift
		mount -t proc proc proc
		mount --rbind /dev dev
		mount -t tmpfs tmpfs dev/shm
		pivot_root . mnt
		cd /
		hash -r
		umount -l /mnt
		env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive "$@"
		exit' "${net[*]}" "$@"
}
