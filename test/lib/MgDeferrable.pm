# MgDeferrable - recognizes a DEFERRABLE transaction that waits for a safe snapshot.

package MgDeferrable;

use strict;
use warnings;

use MgCluster;

# Returns true when the session of node $i that matches $where waits with its snapshot, or false if
# $has_ended returns true first.  The database must have a table named "other".
#
# Before PostgreSQL 17, that wait has the same name as the earlier wait for current data.  So the
# session must still wait after a later statement on its node has obtained current data.
sub keeps_waiting
{
	my ($c, $i, $where, $has_ended) = @_;
	my $event = $c->major >= 17 ? 'MgreplAnswer' : 'Extension';
	my $waits = "SELECT count(*) FROM pg_stat_activity WHERE $where AND backend_xmin IS NOT NULL
		AND wait_event IN ('$event', 'SafeSnapshot') AND now() - query_start > '0.5 s'";
	my $await = sub {
		MgCluster::wait_for('the report to wait or end', sub { $has_ended->() || $c->sql($i, $waits) });
	};

	$await->();
	$c->sql($i, 'SET mgrepl.mode = transparent; TABLE other');
	$await->();
	return !$has_ended->();
}

1;
