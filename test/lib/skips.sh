# shellcheck shell=bash
#
# test/lib/skips.sh - finds the skipped cases in TAP output, for test/run.

# Prints "name: reason" for each skipped case of NAME.log, also in subtests.  A skipped file is one case.
skips_in()				# FILE
{
	sed -nE "s/^( *ok [0-9]+[^#]* |1\.\.0 )# skip *(.*)/$(basename "$1" .log): \2/Ip" "$1"
}

# Reads such lines, and prints those that test/expected-skips.txt does not accept.
unexpected_skips()
{
	local scopes=any

	mg_server_is_packaged || scopes+='|unpackaged'
	grep -vE -f <(sed -nE "s/^($scopes) +/^/p" test/expected-skips.txt)
}
