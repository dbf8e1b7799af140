# pgbench in five databases on all nodes, while databases are created and dropped and nodes are killed.
#
# In the end the nodes hold the same in every database, and no acknowledged commit is missing.
# MG_ROUNDS sets the number of kills.

use strict;
use warnings;

use MgCluster;
use MgSeed;
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;

my @databases = map { "bench$_" } 1 .. 5;
my $rounds    = $ENV{MG_ROUNDS} // 6;
MgSeed::init();


my $c = MgCluster->new(
	nodes => 3,
	conf  => "log_statement = none\nmax_connections = 100\n"
	  . "shared_buffers = 32MB\n");

sub try_in { my ($node, $database, $sql) = @_; return $c->try($node, "\\c $database\n$sql"); }
sub in     { my ($node, $database, $sql) = @_; return $c->sql($node, "\\c $database\n$sql"); }

$c->sql(1, 'CREATE DATABASE model');
in(2, 'model', q{
SET mgrepl.durability = applied;
CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL DEFAULT 0);
CREATE TABLE history (id bigserial PRIMARY KEY, run int NOT NULL, delta int NOT NULL);
INSERT INTO accounts SELECT generate_series(1, 1000)});
$c->sql(1 + $_ % 3, "CREATE DATABASE $databases[$_] TEMPLATE model") for 0 .. $#databases;

my $script = $c->node(1)->basedir . '/transfer.sql';
append_to_file($script, <<'SQL');
\set id random(1, 1000)
\set delta random(-50, 50)
BEGIN;
UPDATE accounts SET balance = balance + :delta WHERE id = :id;
INSERT INTO history (run, delta) VALUES (:run, :delta);
COMMIT;
SQL

my @runs;

sub start_load
{
	my ($node, $database) = @_;
	my %run = (node => $node, database => $database, number => scalar @runs, out => '', err => '');
	my @command = (
		'pgbench', '-h', $c->node($node)->host, '-p', $c->node($node)->port, qw(-n -c 1 -R 30 -T 3600),
		'--max-tries=20', '--random-seed=' . int(rand 2**31), '-D', "run=$run{number}", '-f', $script);

	$run{run} = IPC::Run::start([ @command, $database ], '<', '/dev/null', '>', \$run{out}, '2>', \$run{err});
	push @runs, \%run;
	return \%run;
}

# What is known of each scratch database: 'there', 'gone', or undef after an unknown outcome.
my %scratch;
my $succeeded = 0;

sub change
{
	my ($node, $sql, %outcome) = @_;
	my $ok = $c->try($node, $sql)->{ok};

	$scratch{$_} = $ok ? $outcome{$_} : undef for keys %outcome;
	$succeeded += $ok;
	return $ok;
}

sub churn
{
	my (@nodes) = @_;
	my $any  = sub { $nodes[ rand @nodes ] };
	my $name = 'scratch' . keys %scratch;

	change($any->(), "CREATE DATABASE $name TEMPLATE model", $name => 'there') or return;
	try_in($any->(), $name, 'CREATE TABLE more AS TABLE accounts; INSERT INTO history (run, delta) VALUES (0, 0)');
	if (rand() < 0.3)
	{
		change($any->(), "ALTER DATABASE $name RENAME TO ${name}r", $name => 'gone', "${name}r" => 'there');
	}
	else
	{
		change($any->(), "DROP DATABASE $name WITH (FORCE)", $name => 'gone');
	}
	return;
}

# The victim dies at some step of statements about databases, as their origin or as an applier.
sub kill_during_statements
{
	my ($victim, $round) = @_;
	my $session = $c->node(1 + int rand 3);
	my $sql = join '', map { "CREATE DATABASE cut${round}_$_ TEMPLATE model; DROP DATABASE cut${round}_$_;\n" } 1 .. 3;
	my $psql = IPC::Run::start([ 'psql', '-X', '-d', $session->connstr('postgres') ], '<', \$sql, '&>', '/dev/null');

	$psql->pump_nb;
	$c->sql($victim, 'SELECT pg_sleep(' . rand(1.5) . ')');
	$c->kill_node($victim);
	$psql->finish;
	return;
}

for my $round (1 .. $rounds)
{
	my $victim = 1 + int rand 3;
	my @loads;

	for my $node ($c->all)
	{
		push @loads, map { start_load($node, $_) } @databases;
	}
	churn($c->all);
	kill_during_statements($victim, $round);
	churn(grep { $_ != $victim } $c->all) for 1, 2;
	$c->start_node($victim);
	$c->wait_synced($_) for $c->all;
	churn($c->all);
	MgCluster::pgbench_stop($_) for @loads;
}
$c->settle;

# ---- the results ----
cmp_ok($succeeded, '>=', 4 * $rounds, 'most statements about databases have succeeded');
my $names = q{SELECT datname FROM pg_database WHERE datallowconn ORDER BY 1};
my @there = split /\n/, $c->sql(1, $names);
my %is_there = map { ($_ => 'there') } @there;
is($c->sql($_, $names), join("\n", @there), "node $_ has the same databases") for 2, 3;
is(join(' ', grep { defined $scratch{$_} && $scratch{$_} ne ($is_there{$_} // 'gone') } sort keys %scratch),
	'', 'every acknowledged statement about a database has its effect');

my $content = q{
SELECT md5(string_agg(a::text, '' ORDER BY id)), sum(balance) = (SELECT coalesce(sum(delta), 0) FROM history),
	(SELECT md5(string_agg(h::text, '' ORDER BY id)) FROM history h), to_regclass('more') FROM accounts a};
for my $database (grep { !/^(?:main|postgres|template1)$/ } @there)
{
	my @found = map { in($_, $database, $content) } $c->all;
	is("@found", "@found[0, 0, 0]", "$database is the same on all nodes");
	like($found[0], qr/\|t\|/, '... and its balances match its history');
}

for my $database (@databases)
{
	my %stored = split /[|\n]/, in(1, $database, 'SELECT run, count(*) FROM history GROUP BY 1');
	my @own = grep { $_->{database} eq $database } @runs;
	my $acknowledged = 0;

	$acknowledged += $_->{done} for @own;
	cmp_ok($acknowledged, '>', 10 * @own, "$database has had a load: $acknowledged commits");

	# A client that lost its connection does not know the outcome of one transaction.
	my @wrong = grep { ($stored{ $_->{number} } // 0) < $_->{done} || ($stored{ $_->{number} } // 0) > $_->{done} + 1 } @own;
	is(join(' ', map { "$_->{done}/$stored{ $_->{number} }" } @wrong), '', '... and holds exactly the acknowledged ones');
}

for my $node ($c->all)
{
	$c->wait_sql($node, q{SELECT (SELECT count(*) FROM pg_ls_dir('base') f WHERE f ~ '^\d+$') || ' ' || count(*) FROM pg_database},
		join ' ', (@there + 1) x 2);
	pass("node $node has removed the files of dropped and interrupted databases");
}

done_testing();
