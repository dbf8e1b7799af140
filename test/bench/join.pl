# The time of mgreplctl join until SYNCED, against plain pg_basebackup under the same load.
# `make bench-join` runs it; the performance page has the method.  It needs twice the size on disk.
#
#   BENCH_MB=10240  size of the data
#   BENCH_RATE=500  transactions per second

use strict;
use warnings;

use MgFigure;    # first: what follows takes STDOUT for its log
use MgCluster;
use PostgreSQL::Test::Utils qw(system_or_bail);
use Test::More;
use Time::HiRes qw(time);

Test::More->builder->output(\*STDOUT);
my $megabytes = $ENV{BENCH_MB} || 10_240;
my $rate = $ENV{BENCH_RATE} || 500;
my $aim = 1.3;
my $copy = "$PostgreSQL::Test::Utils::tmp_check/copy";
my $c = MgCluster->lone_server(without_library => 1, transfer_role => 1, keys => 0,
	conf => measured_conf() . "wal_level = minimal\nmax_wal_senders = 0\nlog_statement = none\n");
my $donor = $c->node(1);
my ($port, @listen) = map { PostgreSQL::Test::Cluster::get_free_port() } 1 .. 3;
my $joiner = $donor->connstr('postgres') . " port=$port";

sub tool
{
	my @args = @_;
	my $result = MgCluster::tool('', @args);
	die "mgreplctl $args[0]: $result->{err}\n" if $result->{exit} != 0;
	return $result->{out} =~ s/\n\z//r;
}

# With wal_level = minimal, filling a new table writes no WAL.  Each row fills a page.
sub create_cluster
{
	system_or_bail('pgbench', '-i', '-q', '-s', 5, $donor->connstr('postgres'));
	$donor->safe_psql('postgres', <<"SQL");
BEGIN;
CREATE TABLE bulk (id int PRIMARY KEY, pad text) WITH (autovacuum_enabled = off);
ALTER TABLE bulk ALTER pad SET STORAGE PLAIN;
INSERT INTO bulk SELECT g, (SELECT string_agg(md5(i::text), '') FROM generate_series(1, 250) i)
  FROM generate_series(1, $megabytes * 128 - pg_database_size('postgres') / 8192) g;
COMMIT;
SQL
	$donor->stop;
	tool('init', '-D', $donor->data_dir, '--node-name=donor', '--invite=', '--database=postgres',
		"--listen-address=127.0.0.1:$listen[0]", '--network=127.0.0.1/32', '--server-port=' . $donor->port);
	$donor->_update_pid(-1);
	return;
}

# Reports and returns the seconds that the command takes under load.
sub measure
{
	my ($name, @command) = @_;
	my $commits = 'SELECT count(*) FROM pgbench_history';

	system_or_bail('rm', '-rf', $copy);
	$c->sql(1, 'CHECKPOINT');
	system_or_bail('sync', '-f', $donor->data_dir);
	my $before = $c->sql(1, $commits);
	my $load = $c->pgbench_start(1, '-c', 4, '-R', $rate, '-T', 86_400, '-M', 'prepared', '-b', 'simple-update');
	$c->wait_sql(1, "SELECT ($commits) > $before + $rate", 't');
	$before = $c->sql(1, $commits);

	my ($start, %steps) = (time);
	open my $output, '-|', @command or die "$command[0]: $!\n";
	while (my $line = <$output>)
	{
		$steps{"$1_at_s"} = sprintf '%.1f', time - $start if $line =~ /^(copying|starting) /;
	}
	close $output or die "$command[0] failed\n";
	my $seconds = time - $start;

	figure($name, value => sprintf('%.1f', $seconds), unit => 's', %steps,
		tps => int(($c->sql(1, $commits) - $before) / $seconds));
	MgCluster::pgbench_stop($load);
	die "the load failed: $load->{err}\n" if $load->{err} =~ /error/;
	return $seconds;
}

sub plain
{
	return measure('plain_pg_basebackup', 'pg_basebackup', '-h', '127.0.0.1', '-p', $donor->port,
		'-D', $copy, '--checkpoint=fast');
}

create_cluster();
my $plain = plain();
my $join = measure('join_to_synced', 'mgreplctl', 'join', tool('invite', '-d', $donor->connstr('postgres'), 'joiner'),
	'-D', $copy, "--listen-address=127.0.0.1:$listen[1]", "--server-port=$port");

my $contents = q{SELECT sum(aid::bigint * abalance), (SELECT count(*) FROM pgbench_history),
	pg_relation_size('bulk') FROM pgbench_accounts};
is($donor->safe_psql('postgres', $contents, connstr => $joiner), $c->sql(1, $contents), 'the nodes are equal')
  or die "no figure\n";
tool('leave', '-d', $joiner);
system_or_bail('pg_ctl', '-D', $copy, '-m', 'immediate', 'stop');

my $ratio = $join / (($plain + plain()) / 2);
figure('join_to_pg_basebackup', value => sprintf('%.2f', $ratio), unit => 'times', aim => $aim,
	met => $ratio <= $aim ? 'true' : 'false', megabytes => $megabytes);
done_testing();
