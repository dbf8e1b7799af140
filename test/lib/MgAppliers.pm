# MgAppliers - pauses the appliers of a node in every database.

package MgAppliers;

use strict;
use warnings;

# Appliers outside the main database start on demand, so the postmaster is paused, too.  Until
# resume(), only open sessions, status() and wait_sql() work on the node.
sub pause
{
	my ($c, $i) = @_;
	$c->wait_synced($i);
	$c->pause_postmaster($i);
	$c->pause_workers($i, 'mgrepl applier', q{current_setting('mgrepl.appliers')::int});
	return;
}

1;
