#!/bin/bash
# The own tests of node-postgres, those that ask a server.
# needs npm: pg@8.23.0 async@2.6.4 bluebird@3.7.2 co@4.6.0 pg-copy-streams@0.3.0
# needs checkout: NODE_POSTGRES https://github.com/brianc/node-postgres
#
# npm's package of it has no tests: they come from a checkout, and test what npm has.
. "$(dirname "$0")/../common.sh"

# NODE_PATH is the directory of modules; the tests look for the library beside them.
cp -R "$NODE_PATH/pg" "$NODE_POSTGRES/packages/pg/test" "$work/" || exit 1
mv "$work/test" "$work/pg/"
cd "$work/pg" || exit 1

# The suite allows 5 s for each test.  On a busy machine, that is too short for one with 5,000 statements.
sed -i 's/this.timeout = 5000$/this.timeout = 50000/' test/suite.js
grep -q 'this.timeout = 50000$' test/suite.js || { echo 'test/suite.js has no time limit to raise' >&2; exit 1; }

# One file tests the default application name, which the TAP modules have replaced.
unset PGAPPNAME
export PGPORT=${ports[0]} PGPASSWORD=none PGTESTNOSSL=true TZ=GMT
for file in $(find test/integration -name '*-tests.js' | sort); do
	if timeout 60 node "$file" >"$work/out" 2>&1; then
		echo "$file: passed, $(grep -c '✔' "$work/out") tests"
	else
		echo "$file: failed in$(grep -a -m1 -B1 -E 'FAILED|did not complete' "$work/out" | head -n 1)"
		cat "$work/out" >&2
	fi
done
