# mgreplctl checksums takes its turn, keeps the server from starting, and survives interruptions.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $c = MgCluster->new(nodes => 3, checksums => 0, mode => 'transparent', calm => 1,
	conf => "mgrepl.drain_grace = 0\n", setup => 'CREATE TABLE t (id int PRIMARY KEY)');
my $node = $c->node(3);
my %out;

# This pg_checksums does not end while the file "hold" exists.  "slow" has that effect on pg_ctl,
# once.
my $bin = PostgreSQL::Test::Utils::tempdir;
append_to_file("$bin/pg_ctl", <<"END");
#!/bin/sh
[ -e '$bin/slow' ] || exec pg_ctl "\$@"
pg_ctl "\$@" --no-wait
rm '$bin/slow'
exec tail -n 0 -f '$bin/pg_ctl'
END
append_to_file("$bin/pg_checksums", <<"END");
#!/bin/sh
[ "\$1" != --version ] || exit 0
[ -e '$bin/hold' ] || exec pg_checksums --no-sync "\$@"
touch '$bin/runs'
exec tail -f '$bin/hold'
END
chmod 0700, glob "$bin/*";

sub checksums
{
	my ($i, @options) = @_;
	my $n = $c->node($i);
	$out{$i} = '';
	MgQuery::look_away($n);
	return IPC::Run::start(
		[ qw(mgreplctl checksums -D), $n->data_dir, "--bindir=$bin", '--log', $n->logfile,
			'--skip-start-checks', '--timeout=' . MgCluster::limit_s(60), @options ],
		'>&', \$out{$i});
}

sub result
{
	my ($i, $command) = @_;
	$command->finish;
	my $exit = $? >> 8;
	$c->node($i)->_update_pid(-1);
	return "$exit: $out{$i}";
}

sub held
{
	append_to_file("$bin/hold", '');
	my $command = checksums(3);
	MgCluster::wait_for('pg_checksums', sub { unlink "$bin/runs" });
	return $command;
}

my $state = 'SHOW data_checksums; SHOW mgrepl.drain; SELECT count(*) FROM t';
like(result(3, checksums(3, "--bindir=$bin/none")), qr/^5: .*could not execute/,
	'a missing program stops no server');

append_to_file("$bin/slow", '');
my $command = checksums(3);
MgCluster::wait_for('the shutdown', sub { !-e "$bin/slow" });
$command->signal('HUP');
like(result(3, $command), qr/^1: .*is no longer drained/s, 'a hangup during the shutdown');
is($c->sql(3, $state), "off\noff\n0", '... does not leave the server stopped');

$command = held();
$c->sql(1, 'INSERT INTO t VALUES (1)');
like(result(2, checksums(2, '--timeout=1')), qr/^5: .*"n3" holds the maintenance lock/s, 'one node at a time');
command_fails_like([ 'postgres', '-D', $node->data_dir ], qr/while data checksums are being/,
	'the server does not start meanwhile');
$command->signal('INT');
like(result(3, $command), qr/^1: .*interrupted/s, 'an interruption is a failure');
is($c->sql(3, $state), "off\noff\n1", '... after which the node serves again');

$command = held();
$command->signal('KILL');
$command->finish;
unlink "$bin/hold";
$c->sql(1, 'INSERT INTO t VALUES (2)');
like(result(3, checksums(3)), qr/^0: /, 'a second run completes a command that was killed');
is($c->sql(3, $state), "on\noff\n2", '... and the node has checksums and all rows');
is(result(3, checksums(3)), qq{0: node "n3" already has data checksums\n}, 'a third does nothing');
is( $c->sql(1, q{SELECT string_agg(node, ' ' ORDER BY node) FROM mgrepl.advice
		WHERE remedy ~ 'mgreplctl checksums'}), 'n1 n2', 'the others are advised to run it');

done_testing();
