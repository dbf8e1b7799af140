# A node that finds a format of a later release halts with a clear message and changes nothing.
# The cluster continues and skips no writeset.  When the node can read its files again, it
# returns with all transactions.

use strict;
use warnings;
use feature qw(state);

use Carp;
use MgCluster;
use MgCrc qw(crc32c);
use PostgreSQL::Test::Utils;
use Test::More;

# A node that was evicted would replace the changed end of its log, so nobody is suspected.
my $c = MgCluster->new(nodes => 3, calm => 1, main => 'postgres', setup => 'CREATE TABLE t (id int PRIMARY KEY)');
my $dir = $c->node(3)->data_dir . '/pgsql_tmp.mgrepl';
my $rows = 0;

sub write_file
{
	my ($path, $bytes) = @_;
	open my $f, '+<:raw', $path or croak "$path: $!";
	print {$f} $bytes;
	close $f or croak "$path: $!";
	return;
}

sub expect_halt
{
	my ($what, $reason) = @_;
	$c->wait_sql(3, q{SELECT value ~ '^this node is halted' FROM mgrepl.status
		WHERE name = 'node_state_reason'}, 't');
	like($c->status(3, 'node_state_reason'), $reason, "$what: the node halts and says why");
	is($c->try(3, 'INSERT INTO t VALUES (0)')->{sqlstate}, '57P03', "$what: it rejects writes");
	$c->sql(1, 'INSERT INTO t VALUES (' . ++$rows . ')');
	return;
}

sub expect_return
{
	my ($what) = @_;
	$c->node(3)->start;
	$c->wait_synced(3);
	$c->wait_sql(1, 'SELECT count(*) FROM mgrepl.members WHERE weight > 0 AND synced', 3);
	$c->settle;
	is($c->sql(3, 'SELECT count(*) FROM t'), $rows, "$what: the node returns with all rows");
	is($c->status($_, 'set_aside'), 0, "$what: node $_ has skipped nothing") for $c->all;
	return;
}

# Kills node 3 while its log ends with a statement that it has not applied.
sub crash_before_applying
{
	state $n = 0;
	$c->pause_appliers(3);
	$c->unconfirmed(1, 'CREATE TABLE unapplied_' . ++$n . ' ()');
	my $seqno = $c->status(1, 'committed_seqno');
	$c->wait_sql(1, "SELECT flushed >= $seqno FROM mgrepl.stat_members WHERE name = 'n3'");
	$c->kill_node(3);
	return $seqno;
}

# $change gets a reference to the file's bytes.
sub with_changed_file
{
	my ($what, $path, $change, $reason) = @_;
	my $original = slurp_file($path);
	my $changed = $original;

	$change->(\$changed);
	write_file($path, $changed);
	$c->node(3)->start;
	expect_halt($what, $reason);
	$c->node(3)->stop;

	# A node that only halts when it applies a writeset may have appended to its log.
	my $after = slurp_file($path);
	my $end = length($original =~ s/\0+\z//xr);
	ok(substr($after, 0, $end) eq substr($changed, 0, $end), "$what: the file is unchanged");
	substr $after, 0, $end, substr $original, 0, $end;
	write_file($path, $after);
	expect_return($what);
	return;
}

# Sets the 32-bit version at offset 4 of a header, and the checksum that follows the header.
sub raise_header_version
{
	my ($bytes, $length) = @_;
	substr ${$bytes}, 4, 4, pack 'V', 99;
	substr ${$bytes}, $length, 4, pack 'V', crc32c(substr ${$bytes}, 0, $length);
	return;
}

# Changes the body of a log record (src/host/log/segment.h) and repairs the checksums.
sub change_record
{
	my ($bytes, $seqno, $change) = @_;
	my $at = 64;
	my $length;

	while (1)
	{
		(my $magic, $length, my $found) = unpack 'a4 V x8 Q<', substr ${$bytes}, $at, 24;
		$magic eq 'MGLR' or croak "seqno $seqno is not in this segment";
		last if $found == $seqno;
		$at += (24 + $length + 7) & ~7;
	}
	my $body = substr ${$bytes}, $at + 24, $length;
	my $ws = index $body, 'MGWS';
	$change->(\$body, $ws);
	substr $body, $ws + 12, 4, pack 'V', crc32c(substr($body, $ws, 12) . substr $body, $ws + 16);
	substr ${$bytes}, $at + 24, $length, $body;
	substr ${$bytes}, $at + 8, 4, pack 'V',
	  crc32c(substr(${$bytes}, 8, 8) . substr ${$bytes}, $at + 12, 12 + $length);
	return;
}

sub segment { return (glob "$dir/*.seg")[0]; }

$c->node(3)->stop;
with_changed_file('state file', "$dir/node.state",
	sub { ${ $_[0] } =~ s/MGST\x02/MGST\x63/gx }, qr/node\.state"\ has\ an\ unknown\ format/x);

$c->node(3)->stop;
with_changed_file('log segment', segment(),
	sub { raise_header_version($_[0], 60) }, qr/log\ segment\ .*\ has\ version\ 99/x);

$c->node(3)->stop;
with_changed_file('log marks', "$dir/marks",
	sub { raise_header_version($_[0], 32) }, qr/marks"\ has\ an\ unknown\ format/x);

my %in_record = (
	'log entry' => [ sub { substr ${ $_[0] }, 0, 1, "\x63" }, qr/log\ entry\ at\ seqno/x ],
	writeset => [ sub { substr ${ $_[0] }, $_[1] + 4, 1, "\x63" }, qr/log\ entry\ at\ seqno/x ],
	statement => [
		sub { ${ $_[0] } =~ s/\x06....\K\x02(?=\x08\0postgres)/\x63/sx or croak 'no statement' },
		qr/statement\ has\ format\ 99/x
	]);
for my $what (sort keys %in_record)
{
	my ($change, $reason) = @{ $in_record{$what} };
	my $seqno = crash_before_applying();
	with_changed_file($what, segment(), sub { change_record($_[0], $seqno, $change) }, $reason);
}

is($c->sql($_, q{SELECT roname FROM pg_replication_origin WHERE roname ^@ 'mgrepl_format_'}),
	'mgrepl_format_5', "node $_ of a new cluster has the current data format") for $c->all;
$c->sql(3, q{SET mgrepl.replicate = off; SELECT pg_replication_origin_create('mgrepl_format_99')});
$c->node(3)->restart;
expect_halt('database', qr/the\ database\ has\ format\ 99/x);
$c->node(3)->stop;

done_testing();
