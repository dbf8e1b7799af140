#!/bin/bash
#
# test/lib/one_node.sh start|stop DIR - a cluster of one node with pgTAP, in DIR
# with its socket beside it.  Runs as the unprivileged user, with MG_BIN set.

set -eu
. "$(dirname "$0")/common.sh"
dir=$2
cd /

case $1 in
	start)
		mkdir -p "$(dirname "$dir")"
		mg_initdb "$dir"
		"$MG_BIN/mgreplctl" keygen --name=one "$dir.key" >/dev/null
		cat >>"$dir/postgresql.conf" <<-CONF
			shared_preload_libraries = 'mgrepl'
			mgrepl.node_name = 'one'
			mgrepl.cluster_name = 'one'
			mgrepl.listen_address = '127.0.0.1:$(mg_free_port 17401)'
			${MG_MODE:+mgrepl.mode = $MG_MODE}
			mgrepl.key_file = '$dir.key'
			mgrepl.sst_conninfo = 'user=nobody sslmode=prefer'
			listen_addresses = ''
			unix_socket_directories = '$(dirname "$dir")'
			log_line_prefix = '%m [%p] %e '
			fsync = off
		CONF
		mg_start "$dir"
		"$MG_BIN/psql" -X -q -h "$(dirname "$dir")" -U postgres -d postgres -v ON_ERROR_STOP=1 \
			-c 'CREATE EXTENSION pgtap' -c 'CREATE EXTENSION mgrepl' -c 'SELECT mgrepl.bootstrap()'
		;;
	stop)
		mg_stop "$dir"
		;;
esac
