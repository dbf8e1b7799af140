# shellcheck shell=bash
#
# test/lib/select.sh - selects TAP files, for test/run.

# Prints the files that test/schedule.txt puts into a suite, in that order.
listed_files()			# SUITE
{
	local suite number _

	while read -r suite number _; do
		[ "$suite" != "$1" ] || files_of "$number"
	done <test/schedule.txt
}

# Prints the files that a word names.  A word that names none is printed as it is.
files_of()				# SUITE, FOLDER, NUMBER or PATH
{
	local suite

	case $1 in
		main | slow | long | newer | asserts | major) listed_files "$1" ;;
		all) files_of '*' | grep -vxF -f <(for suite in long newer asserts major; do listed_files $suite; done) ;;
		rest) files_of all | grep -vxF -f <(listed_files main; listed_files slow) ;;
		*)
			{ compgen -G "test/t/${1#test/t/}/*.pl" || compgen -G "test/t/*/${1}_*.pl" || echo "$1"; } |
				tr -s / | sort -t / -k 4
			;;
	esac
}

# Copies the lines of its input.  PART=2/3 selects the second of every three.  The number of a
# TAP file determines its part, so a new file moves no other one out of a rotating sample.
select_part()
{
	local part=${PART:-1/1}

	if [[ ! $part =~ ^[1-9][0-9]*/[1-9][0-9]*$ ]] || [ "${part%/*}" -gt "${part#*/}" ]; then
		echo "PART must be like 2/3, not \"$part\"" >&2
		return 1
	fi
	awk -F / -v part="${part%/*}" -v parts="${part#*/}" \
		'($NF ~ /^[0-9]+_/ ? $NF + 0 : n++) % parts == part - 1'
}

# Prints each file that the words name once, or the PART of them.
select_files()			# WORD ...
{
	local word

	select_part <<<"$(for word; do files_of "$word"; done | awk '!seen[$0]++')"
}

# Prints where the output of this version of a TAP file is kept after it has passed.  One check can
# run the file on several versions of PostgreSQL, and each needs its own pass.
kept_output()			# FILE
{
	echo "$MG_PASSED/$(basename "$1" .pl).$(mg_major).$(sha256sum <"$1" | cut -c 1-16)"
}
