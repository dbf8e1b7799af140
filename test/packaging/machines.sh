# shellcheck shell=bash disable=SC2154
#
# Machines that boot systemd, for the check "systemd".  Source common.sh first.
#
# Machine N is a container of systemd-nspawn with an overlay of $base and the address 10.0.0.N.
# Its /proc/sys and /sys are read-only, and its network has no route to the outside.

# The root is kept for later runs.  Packages need at least the server that they were built against.
base=$roots/systemd-$("$PG_CONFIG" --version | cut -d ' ' -f 2)

# Makes a root with PostgreSQL's empty cluster, and its package in apt's cache.
machines_root()
{
	[ ! -e "$base/complete" ] || [ ! -e "$base/usr/share/doc/libarchive13" ] || return 0
	root_make "$base" || return
	root_run "$base" env LANG=C.UTF-8 sh -ec '
		echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/unsafe-io
		printf "APT::%s;\n" "Install-Recommends false" "Get::Assume-Yes true" \
			>/etc/apt/apt.conf.d/test
		apt-get -q update
		apt-get -q install systemd-sysv systemd-container dbus iproute2 sudo strace curl \
			postgresql-15 libzmq5 libmicrohttpd12 libarchive13
		useradd --create-home admin
		chmod 700 /home/admin
		echo "admin ALL=(ALL) NOPASSWD: ALL" >/etc/sudoers.d/admin
		systemctl mask timers.target console-getty systemd-binfmt systemd-sysctl e2scrub_reap
		: >/etc/machine-id
		: >/etc/resolv.conf
		touch /complete'
}

# Runs a command in a new cgroup and in new namespaces, and removes the cgroup afterwards.
machines_isolate()
{
	cgroup=$(findmnt -nfo TARGET -t cgroup2) || mg_die "needs a mounted cgroup2 file system"
	cgroup+=$(sed -n 's/^0:://p' /proc/self/cgroup)/mgrepl-test-$$
	mkdir "$cgroup"
	trap 'eventually find "$cgroup" -depth -type d -delete' EXIT
	(
		echo $BASHPID >"$cgroup/cgroup.procs"
		exec unshare --cgroup --net --mount --pid --fork --kill-child --mount-proc \
			sh -c '"$@"; exit' sh "$@"
	)
}

machines_prepare()
{
	mount -t tmpfs tmpfs /run
	mount -t tmpfs tmpfs /sys/fs/cgroup		# cgroup2 cannot be mounted on itself
	mount -t cgroup2 cgroup2 /sys/fs/cgroup
	ip link set lo up
	ip link add switch up address 02:00:00:00:00:fe type bridge
	ip address add 10.0.0.254/24 dev switch
}

# The process ID of a machine's systemd
init_of() { head -n 1 "/sys/fs/cgroup/machine$1/payload/init.scope/cgroup.procs"; }

# on N COMMANDS: runs shell commands as an ordinary user who may use sudo, until one fails.
on()
{
	setsid --wait timeout 600 nsenter --all --target "$(init_of "$1")" \
		setpriv --reuid=admin --regid=admin --clear-groups --reset-env \
		env -C /home/admin LANG=C.UTF-8 bash -ec "$2"
}

has_booted() { on "$1" 'systemctl is-active multi-user.target; systemctl is-active address'; }

# As with DHCP, the address arrives some time after network.target.
write_network_unit()			# N ROOT
{
	cat >"$2/etc/systemd/system/address.service" <<-END
		[Unit]
		Before=network-online.target
		[Service]
		Type=oneshot
		ExecStart=ip -4 address flush dev eth0
		ExecStart=sleep 2
		ExecStart=ip address add 10.0.0.$1/24 dev eth0
		RemainAfterExit=yes
		[Install]
		WantedBy=multi-user.target
	END
	systemctl --root="$2" enable address.service
}

# systemd-nspawn exits with 133 for a reboot.  It comes from the root, because to install it on this
# machine would update its systemd.
run_machine()			# N ROOT
{
	local status=133 loader=("$base"/usr/lib/*/ld-linux*)
	local libraries=${loader[0]%/*}

	while [ $status = 133 ]; do
		mkdir "/sys/fs/cgroup/machine$1"
		status=0
		(
			echo $BASHPID >"/sys/fs/cgroup/machine$1/cgroup.procs"
			exec "${loader[0]}" --library-path "$libraries:$libraries/systemd" \
				"$base/usr/bin/systemd-nspawn" \
				--boot --directory="$2" --machine="machine$1" --register=no \
				--keep-unit --link-journal=no --resolv-conf=off --console=read-only \
				--capability=CAP_NET_ADMIN --network-namespace-path="/run/netns/machine$1"
		) || status=$?
		find "/sys/fs/cgroup/machine$1" -depth -type d -delete
	done
}

boot()			# N
{
	local dir=$work/machine$1

	mkdir -p "$dir"/{root,changes,work} &&
		mount -t overlay overlay "$dir/root" \
			-o "redirect_dir=on,lowerdir=$base,upperdir=$dir/changes,workdir=$dir/work" &&
		cp -R "$work/packages" "$dir/root" &&
		echo "machine$1" >"$dir/root/etc/hostname" &&
		echo "127.0.0.1 localhost machine$1" >"$dir/root/etc/hosts" &&
		write_network_unit "$1" "$dir/root" &&
		ip netns add "machine$1" &&
		ip link add "port$1" up master switch type veth peer name eth0 netns "machine$1" &&
		ip -n "machine$1" link set eth0 up || return
	run_machine "$1" "$dir/root" >"$dir/console" 2>&1 &
}
