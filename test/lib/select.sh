# shellcheck shell=bash
#
# test/lib/select.sh - selects TAP files, for test/run.

# Prints the files that test/suites.txt puts into a suite, in that order.
listed_files()			# SUITE
{
	local suite number _

	while read -r suite number _; do
		[ "$suite" != "$1" ] || files_of "$number"
	done <test/suites.txt
}

# Prints the files that a word names.  A word that names none is printed as it is.
files_of()				# SUITE, FOLDER, NUMBER or PATH
{
	case $1 in
		main | slow | long) listed_files "$1" ;;
		all) files_of '*' | grep -vxF -f <(listed_files long) ;;
		rest) files_of all | grep -vxF -f <(listed_files main; listed_files slow) ;;
		*)
			{ compgen -G "test/t/${1#test/t/}/*.pl" || compgen -G "test/t/*/${1}_*.pl" || echo "$1"; } |
				tr -s / | sort -t / -k 4
			;;
	esac
}

# Copies the lines of its input.  PART=2/3 selects the second of every three.
select_part()
{
	local part=${PART:-1/1}

	if [[ ! $part =~ ^[1-9][0-9]*/[1-9][0-9]*$ ]] || [ "${part%/*}" -gt "${part#*/}" ]; then
		echo "PART must be like 2/3, not \"$part\"" >&2
		return 1
	fi
	awk -v part="${part%/*}" -v parts="${part#*/}" 'n++ % parts == part - 1'
}

# Prints each file that the words name once, or the PART of them.
select_files()			# WORD ...
{
	local word

	select_part <<<"$(for word; do files_of "$word"; done | awk '!seen[$0]++')"
}
