# shellcheck shell=bash disable=SC2154
#
# The first parts of the check "systemd": run each command of the guide and of the set-up with SQL,
# and compare its output.
#
# The pages' machines a, b and c are machines 1 to 3.  A command that fails ends the test.  Wrong
# output is reported at the end, so that $work/transcript has all that is needed to update the page.

guide=docs/start/guide.md
sql_page=docs/start/sql-setup.md
declare -A machine_of=([a]=1 [b]=2 [c]=3)

# How long a command that only shows the cluster's state is repeated until it agrees with the page
settle_seconds=60

# guide_command PATTERN: prints the guide's first command that matches, or else one that fails.
guide_command() { sed -n "/^[a-z]*\$ .*$1/{s/^[a-z]*\$ //p;q}" $guide | grep . || echo false; }

# What both pages assume: a server in use on a, and the application's password on c
prepare_machines()
{
	configure_server 1 &&
		sql 1 'CREATE TABLE orders (item text); ALTER TABLE orders OWNER TO app' &&
		on 3 "echo '*:*:shop:app:secret' >.pgpass; chmod 600 .pgpass"
}

# Prints the token of the last invitation of a node.
token_of()
{
	grep -A 3 "^To add node \"$1\"" "$work/transcript" | awk '/^  mgrepl[0-9]:/ {t = $1} END {print t}'
}

# Prints the token that mgrepl.invite() has returned for a node.  The page invites b first.
sql_token_of() { grep '^mgrepl[0-9]:' "$work/transcript" | sed -n "$((machine_of[$1] - 1))p"; }

has_shown_output() { perl test/packaging/transcript compare "$1/shown" "$1/actual"; }

# run_step DIR: runs a command that "transcript split" has written there.
run_step()
{
	local machine command directory=/packages deadline=$((SECONDS + settle_seconds)) status

	machine=$(<"$1/machine") command=$(<"$1/command")
	[ "$(<"$1/section")" != Upgrade ] || directory=/packages/next
	[[ $command != *--token=-* ]] || command="echo '$(token_of "$machine")' | $command"
	[[ $command != *[Pp]assword[:\']* ]] || command="printf 'secret\nsecret\n' | { $command; }"
	[[ $command != *TOKEN_* ]] || command=${command/TOKEN_${machine^}/"$(sql_token_of "$machine")"}
	while :; do
		status=0
		on "${machine_of[$machine]}" "cd $directory; $command" >"$1/actual" 2>&1 || status=$?
		[[ $command =~ ^(sudo\ mgreplctl\ (status|doctor)|curl)|node_state ]] || break
		[ $status != 0 ] || ! has_shown_output "$1" || break
		[ $SECONDS -lt $deadline ] || break
		sleep 1
	done
	echo "$machine\$ $(<"$1/command")" | cat - "$1/actual" | tee -a "$work/transcript"
	return $status
}

have_shown_outputs()
{
	local step status=0

	for step in "$work"/steps/*; do
		has_shown_output "$step" && continue
		status=1
		echo "$(<"$step/machine")\$ $(<"$step/command")"
		diff "$step/shown" "$step/actual" || true
	done
	[ $status = 0 ] || echo "all output is in $work/transcript"
	return $status
}

follow_page()			# PAGE
{
	local step n

	# shellcheck disable=SC2034
	machines=(1 2 3)
	rm -rf "$work/steps"
	check "$1 has commands" perl test/packaging/transcript split "$1" "$work/steps"
	check 'its three machines start' on_all boot
	check '... and boot' on_all eventually has_booted
	check '... and the first has a configured server with data' prepare_machines
	for step in "$work"/steps/*; do
		check "$(<"$step/section"), on $(<"$step/machine"): $(head -n 1 "$step/command" | cut -c -60)" \
			run_step "$step"
	done
	check 'each command has printed what the page shows' have_shown_outputs
	for n in "${machines[@]}"; do
		check "the unit of machine $n owns its node" serves "$n"
		check '... which has the settings of the first server' has_settings "$n"
	done
}

follow_guide() { follow_page $guide; }

follow_sql_page()
{
	# shellcheck disable=SC2034
	local main=postgres

	follow_page $sql_page
	check 'a client is admitted to a new node' \
		prints apple on 3 "psql -XAt -h 10.0.0.2 -U app -d shop -c 'TABLE orders'"
	check 'all machines reboot at once, and their nodes return' reboot_all
}
