# A member waits for the separate volume of its writeset log, until its loss is accepted.
# Renaming a directory stands for mounting it.

use strict;
use warnings;

use File::Path qw(rmtree);
use MgCluster;
use PostgreSQL::Test::Utils qw(system_or_bail);
use Test::More;

my $dir = PostgreSQL::Test::Utils::tempdir;
my $accept = 'SELECT mgrepl.accept_log_loss()';

mkdir "$dir/$_" for 1 .. 3;
my $c = MgCluster->new(nodes => 3, quorum => 'voters', main => 'postgres',
	conf => $MgCluster::transfer_conf,
	node_conf => { map { $_ => "mgrepl.gcache_dir = '$dir/$_/log'\n" } 1 .. 3 },
	setup => 'CREATE TABLE t (id serial PRIMARY KEY)');
my $n3 = $c->node(3);
my $rows = 0;

sub move
{
	my ($from, $to) = @_;
	rename "$dir/$from", "$dir/$to" or BAIL_OUT("rename $from: $!");
	return;
}

sub unmount { my ($i) = @_; move($i, "volume$i"); return mkdir "$dir/$i"; }

sub mount
{
	my ($i, $volume) = @_;
	move($i, 'covered');
	move($volume // "volume$i", $i);
	return rmtree("$dir/covered");
}

# Waits for the condition, whose remedy must name the command only if that would work.
sub waits
{
	my ($i, $pattern, $names_command, $name) = @_;
	return ok($c->wait_sql($i, qq{SELECT remedy ~ 'accept_log_loss' FROM mgrepl.conditions
		WHERE is_self AND condition = 'log_unusable' AND detail ~ '$pattern'},
		$names_command ? 't' : 'f'), $name);
}

sub insert { $c->sql(1, 'INSERT INTO t DEFAULT VALUES'); return ++$rows; }

sub is_whole
{
	my ($name) = @_;
	$c->wait_synced($_) for $c->all;
	$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.voters WHERE present', 3) for $c->all;
	insert();
	$c->settle;
	return is_deeply([ map { $c->sql($_, 'SELECT count(*) FROM t') } $c->all ], [ ($rows) x 3 ],
		$name);
}

sub member_id { return $c->sql(3, 'SELECT id FROM mgrepl.members WHERE is_self'); }

is($c->sql(3, $accept), 'f', 'a node that has its volume has no loss to accept');

# ---- all volumes are late after a crash ----
my $id = member_id();
insert() for 1 .. 5;
$c->kill_node($c->all);
unmount($_) for $c->all;
$c->start_node($_) for $c->all;
waits($_, 'is missing', 1, "n$_ waits for its volume") for $c->all;
is_deeply([ glob "$dir/[123]/*" ], [], '... and leaves the mount point empty');
like(MgCluster::tool('', 'doctor', '-d', $n3->connstr('postgres'))->{out},
	qr/\Q$dir\E.3.log" is missing.*Mount the right volume.*\Q$accept\E/s,
	'doctor names the path and both remedies');
is($c->sql(3, 'SELECT count(command) FROM mgrepl.conditions'), 0, '... but advises no loss');

is($c->sql(3, $accept), 't', 'the loss is accepted too early on one node');
$c->wait_sql(3, q{SELECT count(*) FROM mgrepl.conditions WHERE condition = 'identity_lost'}, 1);
mount($_) for reverse $c->all;
is_whole('the cluster continues when the volumes are mounted, without a restart');
is(member_id(), $id, '... and that node is the same member');

# ---- wrong volumes ----
$n3->stop;
system_or_bail('cp', '-a', "$dir/3", "$dir/old");
system_or_bail('cp', '-a', $n3->data_dir, "$dir/cold");
$c->start_node(3);
$c->wait_synced(3);
unmount(3);
waits(3, 'is missing', 0, 'a running node notices that its volume has gone');
$c->refuses(3, $accept, '55000', qr/cannot start a new/, '... and needs a restart for a new log');
mount(3, 'old');
waits(3, 'is older than', 0, 'an outdated copy is not used');
$n3->restart;
$c->refuses(3, $accept, '55000', qr/cannot start a new/, '... nor overwritten');
rmdir for glob "$dir/3/log/pgsql_tmp.mgrepl_stamp.*";
waits(3, 'not this node..? stamp', 0, 'a log without a stamp is not used');

# ---- a lost volume ----
rmtree("$dir/3/log");
waits(3, 'is missing', 1, 'the command appears when the directory is empty');
is($c->sql(3, $accept), 't', 'the loss is accepted');
is_whole('the node joins with a new log');
move(3, 'new');
move('volume3', 3);
waits(3, 'was given up', 0, 'the former volume is then refused');
mount(3, 'new');
is_whole('the new one is used');

# ---- restored data starts without a log ----
$n3->backup('base');
for my $backup ($n3->backup_dir . '/base', "$dir/cold")
{
	$n3->stop;
	rmtree([ $n3->data_dir, "$dir/3/log" ]);
	system_or_bail('cp', '-a', $backup, $n3->data_dir);
	$c->start_node(3);
	$c->command(3, 'SELECT mgrepl.resume()');
	is_whole('a node returns from the backup "' . ($backup =~ s{.*/}{}r) . '"');
}

done_testing();
