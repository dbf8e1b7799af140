# wal2json: the consumer of a cluster slot gets the stream of one server, also across a failover.

use strict;
use warnings;

use IPC::Run;
use JSON::PP;
use MgExtensions;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/has no copy of cluster slot/);

# Recent minor releases load only the output plugins that are listed.
my ($parameters) = run_command([qw(postgres --describe-config)]);
my @settings = ('wal_level=logical', 'max_slot_wal_keep_size=1GB',
	$parameters =~ /^output_plugin_libraries\t/m ? 'output_plugin_libraries=wal2json' : ());
my $c = MgExtensions->create(@settings);

my $single = PostgreSQL::Test::Cluster->new('single');
$single->init(allows_streaming => 'logical');
$single->append_conf('postgresql.conf', join "\n", @settings);
$single->start;
$single->safe_psql('postgres', 'CREATE DATABASE shop');

sub on_both
{
	my ($i, $sql) = @_;
	$single->safe_psql('shop', $sql);
	return $c->sql($i, $sql);
}

# Streams a slot up to the message $end, and returns the decoded objects.
sub receive
{
	my ($node, $slot, $end, @options) = @_;
	my ($out, $err) = ('', '');
	my $consumer = IPC::Run::start(
		[ 'pg_recvlogical', '-d', $node->connstr('shop'), '-S', $slot, qw(--start --no-loop -f -),
			map { ('-o', $_) } @options ], '>', \$out, '2>', \$err);

	MgCluster::wait_for("message $end in $slot", sub {
		$consumer->pumpable or die "pg_recvlogical has ended: $err\n";
		$consumer->pump_nb;
		return $out =~ /"content":"$end"(?:\}\]\}|\}\n\{"action":"C".*)\n/;
	});
	$consumer->kill_kill;
	return map { decode_json($_) } split /\n/, $out =~ s/[^\n]*\z//r;
}

# wal2json also reports the transactions without a change, such as those of DDL and autovacuum.
sub without_empty
{
	my (@objects) = @_;
	my $json = JSON::PP->new->canonical;
	my $text = join '', map { $json->encode($_) . "\n" } @objects;

	return [ split /\n/, $text =~ s/^(?:\{"change":\[\]\}|\{"action":"B"\}\n\{"action":"C"\})\n//mgr ];
}

# ---- the stream of one server ----

on_both(1, q{
	CREATE TABLE orders (id int PRIMARY KEY, node int, note text, doc jsonb);
	ALTER TABLE orders ALTER note SET STORAGE EXTERNAL;
	CREATE TABLE keyless (n int, t text);
	ALTER TABLE keyless REPLICA IDENTITY FULL;
	CREATE TABLE events (id bigserial PRIMARY KEY, n int)});
on_both(2, "SELECT pg_create_logical_replication_slot('$_', 'wal2json')") for qw(cluster_v1 cluster_v2);
on_both($_, qq{
	INSERT INTO orders VALUES ($_, $_, repeat('long', 2000), '{"a": [1, null]}'), ($_ + 10, $_, '"', NULL);
	UPDATE orders SET node = 0 WHERE id = $_;
	UPDATE orders SET id = id + 10 WHERE id = $_ + 10;
	BEGIN;
	INSERT INTO keyless VALUES ($_, 'a');
	SAVEPOINT s; DELETE FROM orders; ROLLBACK TO s;
	UPDATE keyless SET t = t || 'b' WHERE n = $_;
	SELECT pg_logical_emit_message(true, 'app', 'from $_');
	DELETE FROM orders WHERE id = $_ + 20;
	COMMIT;
	SELECT nextval('events_id_seq'), pg_advisory_xact_lock(1), pg_notify('channel', 'x');
	SELECT FROM orders FOR UPDATE;
	ALTER TABLE keyless ADD c$_ int DEFAULT $_;
	CREATE TABLE copy_$_ AS SELECT id FROM orders WHERE id = $_;
	CREATE INDEX CONCURRENTLY ON orders (node);
	ANALYZE orders;
	TRUNCATE copy_$_}) for $c->members;
on_both(1, q{SELECT pg_logical_emit_message(true, 'app', 'end')});

# No position is confirmed, so every node sends everything.
for my $version (1, 2)
{
	my @request = ("cluster_v$version", 'end', "format-version=$version");
	my $expected = without_empty(receive($single, @request));

	cmp_ok(scalar @$expected, '>', 12, "format $version: one server has sent the changes");
	is_deeply(without_empty(receive($c->node($version), @request)), $expected,
		"format $version: node $version sends the same");
}

# ---- failover: a consumer with a host list reconnects by itself ----

$c->sql(3, q{SELECT pg_create_logical_replication_slot('cluster_events', 'wal2json')});
my $first = $c->main->leader(1);
my @nodes = map { $c->node($_) } $first, $c->others($first);
my $hosts = sprintf 'dbname=shop host=%s port=%s', join(',', map { $_->host } @nodes),
  join(',', map { $_->port } @nodes);
my ($out, $err) = ('', '');
my $consumer = IPC::Run::start(
	[ 'pg_recvlogical', '-d', $hosts, qw(-S cluster_events --start -f - -o include-lsn=1) ],
	'>', \$out, '2>', \$err);
END { local $? = 0; $consumer->kill_kill if $consumer; }

sub transactions { return map { decode_json($_) } $out =~ /^(\{.*\})\n/mg; }

sub changes
{
	my ($schema) = @_;
	return grep { ($_->{schema} // '') =~ $schema } map { @{ $_->{change} } } transactions();
}

my $written = 0;

sub write_on
{
	my (@writers) = @_;
	for my $i (@writers)
	{
		$c->sql($i, join ';', map { 'INSERT INTO events (n) VALUES (' . ++$written . ')' } 1 .. 10);
	}
	return;
}

sub wait_for_last
{
	return MgCluster::wait_for("event $written", sub {
		$consumer->pump_nb;
		return grep { $_->{columnvalues}[1] == $written } changes(qr/^public$/);
	});
}

write_on($c->members);
wait_for_last();

# These commits are on their way to the consumer when its node fails.
$consumer->signal('STOP');
write_on($c->members);
$c->fail_over($first, sub { write_on(@_); $consumer->signal('CONT'); wait_for_last() });
write_on($c->members);
wait_for_last();
like($err, qr/disconnected/, 'the consumer has changed nodes');

# A consumer recognizes a repeated transaction by its position.
my %seen;
is_deeply(
	[ map { $_->{columnvalues}[1] } map { @{ $_->{change} } } grep { !$seen{ $_->{nextlsn} }++ } transactions() ],
	[ 1 .. $written ], 'each commit arrives, in order, with the same position from every node');
is(scalar changes(qr/^(?!public$)/), 0, 'the failover adds nothing to the stream');

# ---- commit tokens are rows of an ordinary table ----

$c->sql(1, 'CREATE EXTENSION mgrepl; SELECT mgrepl.enable_commit_tokens()');
$c->sql(2, q{SELECT pg_create_logical_replication_slot('cluster_tokens', 'wal2json')});
$c->sql($_, 'BEGIN; SELECT mgrepl.commit_token(); INSERT INTO events (n) VALUES (' . ++$written . '); COMMIT')
  for $c->members;
$c->sql(1, q{SELECT pg_logical_emit_message(true, 'app', 'end')});
wait_for_last();
is(scalar(grep { $_->{kind} eq 'insert' && $_->{columnvalues}[0] > 0 } changes(qr/^mgrepl_tokens$/)),
	3, 'tokens arrive as inserts');
is_deeply(
	[ map { $_->{table} // () } map { @{ $_->{change} } }
		  receive($c->node(3), 'cluster_tokens', 'end', 'filter-tables=mgrepl_tokens.*') ],
	[ ('events') x 3 ], 'filter-tables omits them');

done_testing();
