# MgStream - reads the logical stream of each node with test_decoding.

package MgStream;

use strict;
use warnings;

our $conf = "wal_level = logical\nmgrepl.slot_home = off\n";

sub create
{
	my ($c) = @_;
	$c->sql($_, q{SELECT FROM pg_create_logical_replication_slot('stream', 'test_decoding')}) for $c->all;
	return;
}

# Consumes a node's stream.  Returns the transactions that have changes, each as lines of text.
sub transactions
{
	my ($c, $i) = @_;

	# Commits in a cluster are asynchronous, and decoding reads only flushed WAL.
	$c->sql($i, 'CREATE TEMP TABLE flush (); CHECKPOINT');
	my $stream = $c->sql($i, q{SELECT data FROM pg_logical_slot_get_changes('stream', NULL, NULL)
		WHERE data ~ '^(table (?!mgrepl)|message:|BEGIN)'});
	return grep { /\S/ } split /^BEGIN \d+\n/m, "$stream\n";
}

1;
