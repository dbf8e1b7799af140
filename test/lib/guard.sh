# shellcheck shell=bash
#
# test/lib/guard.sh - runs the calling script again under test/lib/guard, unless it is guarded.
# Each script that starts servers sources this directly after its "cd" to the top of the tree.

[ -n "${MG_GUARDED:-}" ] || exec env -C "$OLDPWD" perl "$PWD/test/lib/guard" bash "$0" "$@"
