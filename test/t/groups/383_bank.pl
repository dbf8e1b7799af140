# Transfers over three groups, while query nodes, members and whole groups are killed or cut off
# and shards move.  Then all clusters are restored to a mark that was taken under this load.
#
# MG_TRANSFERS is the least number of acknowledged transfers.  MG_SEED repeats the random
# choices of a run, but not its timing.

use strict;
use warnings;

use MgNetns;

use List::Util qw(min shuffle);
use MgBank;
use MgCluster;
use MgGroups;
use MgSeed;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/this node continues without/, qr/the cluster lacks transactions/);

plan skip_all => MgNetns::reason() if MgNetns::reason();

my $transfers = $ENV{MG_TRANSFERS} // 10_000;
my $seed      = MgSeed::init();
my ($accounts, $shards, $members) = (300, 6, 3);
my $total = 1000 * $accounts;
diag("$transfers transfers");

my $dir = PostgreSQL::Test::Utils::tempdir;
local $ENV{PG_CLUSTER_CONF_ROOT} = "$dir/none";

my @groups = qw(a b c);
my @names  = ('q', @groups);
my %offset = map { $names[$_] => $_ * $members } 0 .. $#names;
my $net    = MgNetns->new(nodes => @names * $members);

sub options
{
	my ($name) = @_;
	mkdir "$dir/$name" or BAIL_OUT("$name: $!");
	return (nodes => $members, net => $net->after($offset{$name}),
		node_conf => { 1 => "archive_mode = on\narchive_command = 'cp %p $dir/$name/%f'\n" });
}

my $rig = MgGroups->new(groups => 0, query => { options('q') },
	conf => 'mgrepl.inactive_timeout = ' . MgCluster::limit_s(2) . 's');
my $q       = $rig->query;
my %cluster = (q => $q, map { $_ => $rig->start_group($_, options($_)) } @groups);
$rig->add_group($_) for @groups;
$q->sql(1, qq{
	CREATE TABLE account (id int PRIMARY KEY, balance bigint NOT NULL);
	CREATE TABLE entry (account int, transfer text, amount int);
	INSERT INTO account SELECT g, 1000 FROM generate_series(1, $accounts) g;
	SELECT mgrepl.shard_table('account', 'id', shards => $shards);
	SELECT mgrepl.shard_table('entry', 'account', colocate_with => 'account');
	CREATE INDEX entry_account ON entry (account);
	ALTER TABLE entry ADD CONSTRAINT entry_owner FOREIGN KEY (account) REFERENCES account});
$cluster{$_}->node(1)->backup('bank') for @names;

# ---- the load ----

my $repeatable = 'SET TRANSACTION ISOLATION LEVEL REPEATABLE READ';

sub transfer
{
	my ($id) = @_;
	my ($low, $high) = sort { $a <=> $b } map { 1 + int rand $accounts } 1, 2;
	my $amount = (1 + int rand 50) * (rand() < 0.5 ? -1 : 1);
	return ($id, "BEGIN;
		UPDATE account SET balance = balance - $amount WHERE id = $low;
		UPDATE account SET balance = balance + $amount WHERE id = $high;
		INSERT INTO entry VALUES ($low, '$id', - $amount), ($high, '$id', $amount);
		COMMIT");
}

# The target is never the shard's current group.
sub move
{
	my ($shard, $other) = (int rand $shards, int rand $#groups);
	return ($shard, "DO \$\$ DECLARE g text := (
			SELECT name FROM mgrepl.groups EXCEPT
			SELECT group_name FROM mgrepl.shards WHERE shard = $shard ORDER BY 1 OFFSET $other LIMIT 1);
		BEGIN CALL mgrepl.move_shard('account', $shard, g); END \$\$");
}

srand $seed;
my $bank = MgBank->new($q);
for my $client (1 .. 6)
{
	$bank->start(transfer => 0, sub { transfer("$client.$_[0]") });
}
$bank->start(sum => 0.3, sub { ('', "BEGIN; $repeatable;
	SELECT set_config('bank.half', sum(balance)::text, false) FROM account WHERE id % 2 = 0;
	SELECT set_config('bank.rest', sum(balance)::text, false) FROM account WHERE id % 2 = 1; COMMIT;
	SELECT current_setting('bank.half')::int + current_setting('bank.rest')::int") });
$bank->start(sum => 0.3, sub { ('', 'SELECT sum(balance) FROM account') });
$bank->start(move => 1, \&move);

# ---- the faults ----

my %occurred;

# The member that serves the query nodes.
sub busiest
{
	my ($group) = @_;
	my %sessions = map {
		$_ => $group->sql($_, "SELECT count(*) FROM pg_stat_activity WHERE usename = '$MgGroups::role'")
	} $group->all;
	return (sort { $sessions{$b} <=> $sessions{$a} || $a <=> $b } $group->all)[0];
}

sub fault
{
	my ($how, $what, $group, $node) = @_;
	my $name  = $what eq 'query node' ? 'q' : $group;
	my $c     = $cluster{$name};
	my @nodes = $what eq 'group' ? $c->all : $what eq 'member' ? busiest($c) : $node;
	my $probe = "SELECT mgrepl.group_query('$group', 'SELECT 1', false)";

	note("$how: $what, nodes @nodes of $name, after " . $bank->succeeded('transfer') . ' transfers');
	$how eq 'kill' ? $c->kill_node(@nodes) : $net->isolate(map { $offset{$name} + $_ } @nodes);
	if ($what eq 'group')
	{
		$occurred{"$how $what"}++
		  if like($q->try($node, $probe)->{sqlstate}, qr/^08/, "$how: group $name is unreachable");
	}
	else
	{
		$c->wait_size($members - 1, $nodes[0] % $members + 1);
		$bank->wait_more(transfer => 20);
		$bank->wait_more(sum => 1);
		$occurred{"$how $what"}++;
		pass("$how: transfers and sums continue without a $what");
	}
	if ($how eq 'kill') { $c->start_node($_) for @nodes }
	else                { $net->heal }
	$c->wait_synced($_) for $c->all;
	$c->wait_size($members);
	$c->wait_sql($_, 'SELECT bool_and(weight > 0 AND synced) FROM mgrepl.members') for $c->all;
	return;
}

sub work_until
{
	my ($count) = @_;
	my $moves = $bank->succeeded('move');
	$bank->wait_more(transfer => 10);
	while ((my $missing = $count - $bank->succeeded('transfer')) > 0)
	{
		$bank->wait_more(transfer => min($missing, 100));
	}
	$bank->wait_more(move => 1) if $bank->succeeded('move') == $moves;
	return;
}

my @kinds  = map { ([ kill => $_ ], [ cut => $_ ]) } 'query node', 'member', 'group';
my @faults = map { [ @$_, $groups[ rand @groups ], 1 + int rand $members ] } shuffle @kinds;
my ($mark, @before_mark) = (0);

for my $i (0 .. $#faults)
{
	work_until($transfers * ($i + 1) / (@faults + 1));
	if ($i == @faults / 2)
	{
		@before_mark = $bank->succeeded('transfer');
		MgCluster::wait_for('a mark', sub { $mark++; $q->try(1, "SELECT mgrepl.mark('m$mark')")->{ok} });
	}
	fault(@{ $faults[$i] });
}
work_until($transfers);
$bank->stop;

# ---- the books ----

# Checks that only whole transfers exist, including the given ones.  Returns all of them.
sub audit
{
	my ($when, $c, @acknowledged) = @_;
	$c->wait_sql(1, 'SELECT count(*) FROM mgrepl.in_doubt', 0);
	my %found = split /[|\n]/, $c->sql(1,
		'SELECT transfer, count(*) = 2 AND sum(amount) = 0 FROM entry GROUP BY transfer');

	is($c->sql(1, "BEGIN; $repeatable; SELECT count(*), sum(balance) FROM account"),
		"$accounts|$total", "$when: the sum is right");
	is(join(' ', grep { !$found{$_} } map { $_->{label} } @acknowledged),
		'', "$when: none of " . @acknowledged . ' acknowledged transfers is lost');
	is(join(' ', grep { $found{$_} ne 't' } keys %found), '', "$when: none is split or repeated");
	is($c->sql(1, 'SELECT id FROM (SELECT id, 1000 - balance AS n FROM account UNION ALL
			SELECT account, amount FROM entry) x GROUP BY id HAVING sum(n) <> 0'),
		'', "$when: each balance matches its entries");
	return \%found;
}

note($bank->errors(qw(transfer sum move)));
diag(join ', ', map { $bank->succeeded($_) . " ${_}s (" . $bank->failed($_) . ' failed)' }
	  qw(transfer sum move));
ok($occurred{"@$_"}, "occurred: @$_") for @kinds;
cmp_ok(scalar $bank->succeeded('transfer'), '>=', $transfers, 'the transfers were acknowledged');
cmp_ok(scalar $bank->succeeded($_), '>', scalar @faults, "${_}s succeeded") for qw(sum move);
ok(scalar $bank->failed('transfer'), 'the faults interrupted transfers');
is(join(' ', grep { $_ ne $total } map { $_->{text} } $bank->succeeded('sum')),
	'', 'every sum was right, at READ COMMITTED and at REPEATABLE READ');
is($bank->errors(qw(transfer sum move)) =~ s/^\d+ x \w+: (?:08|40|57|55P03|25006).*\n//mgr,
	'', 'all errors were transient');

$q->wait_sql(1, 'SELECT count(*) FROM mgrepl.moves', 0);
$rig->wait_resolved;
pass('no move is left, and nothing stays in doubt');
my $found = audit('at the end', $q, $bank->succeeded('transfer'));
is(join(' ', map { $_->{label} }
		  grep { $_->{state} !~ /^(?:08|57P0[12])/ && $found->{ $_->{label} } } $bank->failed('transfer')),
	'', 'no refused transfer took effect');

# ---- the restore ----

my %copy;
for my $name (@names)
{
	my $from = $cluster{$name}->node(1);
	my $c = $copy{$name} = MgCluster->empty(name => "restored_$name", main => $cluster{$name}{main});
	my $node = $c->node($c->add_place);
	my $r    = MgCluster::tool('', 'restore', '--backup=' . $from->backup_dir . '/bank',
		"--archive=$dir/$name", '--pgdata=' . $node->data_dir, '--server-port=' . $node->port,
		'--listen-address=' . $c->address(1), "--mark=m$mark", '--source=' . $from->connstr('postgres'));

	is($r->{exit}, 0, "cluster $name is restored to the mark") or BAIL_OUT($r->{err});
	MgCluster::out_of_reach($node);
	$node->restart;    # The test framework stops only the servers that it has started.
	$c->main->command(1, 'SELECT mgrepl.bootstrap(force => true)');
	$c->wait_synced(1);
}
for my $name (@groups)
{
	my $port = $copy{$name}->node(1)->port;
	my $conninfo = $rig->conninfo($name) =~ s/host=\S+ port=\S+/host=127.0.0.1 port=$port/r;
	$copy{q}->sql(1, "SELECT mgrepl.attach_group('$name', '$conninfo')");
}
my $restored = audit('after the restore', $copy{q}, @before_mark);
cmp_ok(scalar keys %$restored, '<', scalar keys %$found, 'later transfers are absent');
$_->node(1)->stop for @copy{@names};

done_testing();
