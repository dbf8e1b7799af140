# mgrepl.resume() needs consent if it can lose an acknowledged commit, and only then.  Afterwards
# no node commits alone, even after a restart.

use strict;
use warnings;

use File::Path qw(rmtree);
use MgCluster;
use Test::More;

MgLogs::expect(qr/acknowledged commits may be lost/, qr/no longer waits for the other voters/,
	qr/mgrepl: snapshot:/);

my $c = MgCluster->new(nodes => 3, quorum => 'voters', main => 'postgres',
	conf => $MgCluster::transfer_conf, setup => 'CREATE TABLE t (id serial PRIMARY KEY)');
my $insert = 'INSERT INTO t DEFAULT VALUES';
my $rows = 0;

sub log_dir { my ($i) = @_; return $c->node($i)->data_dir . '/pgsql_tmp.mgrepl'; }
sub stop { my @nodes = @_; $c->node($_)->stop for @nodes; return; }
sub start { my @nodes = @_; $c->start_node($_) for @nodes; return; }
sub insert { my ($i) = @_; $c->sql($i, $insert); return ++$rows; }

sub has_condition
{
	my ($i, $code) = @_;
	return $c->wait_sql($i,
		"SELECT count(*) FROM mgrepl.conditions WHERE is_self AND condition = '$code'", 1);
}

sub is_whole
{
	my ($name) = @_;
	$c->wait_synced($_) for $c->all;
	$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.voters WHERE present', 3)
	  for $c->all;
	insert(1);
	$c->settle;
	return is_deeply([ map { $c->sql($_, 'SELECT count(*) FROM t') } $c->all ], [ ($rows) x 3 ],
		$name);
}

sub needs_consent
{
	my ($call, $name) = @_;
	has_condition(1, 'identity_lost');
	return $c->refuses(1, "SELECT mgrepl.$call", '55000', qr/lacks its writeset log/, $name);
}

sub is_alone_and_refuses
{
	my ($i, $name) = @_;
	$c->wait_synced($i);
	$c->wait_size(1, $i);
	return like($c->try($i, $insert)->{err}, qr/waits for the other voters/, $name);
}

# ---- a crash, and two of three logs are missing for a while ----
insert(1) for 1 .. 5;
$c->kill_node($c->all);
rename log_dir($_), log_dir($_) . '_away' or BAIL_OUT("rename: $!") for 1, 2;
start($c->all);
needs_consent('resume()', 'resume() is refused without a majority of the logs');
stop($c->all);
start($c->all);
needs_consent('resume(accept_loss => false)', '... also after a clean restart');

stop(2);
rmtree(log_dir(2));
rename log_dir(2) . '_away', log_dir(2) or BAIL_OUT("rename: $!");
unlink log_dir(2) . '/node.state' or BAIL_OUT("unlink: $!");
start(2);
is($c->try(1, 'SELECT mgrepl.resume()')->{err}, '', 'a majority of the logs needs no consent')
  or die 'the cluster has not resumed';
is_whole('... and has all rows');

# ---- all logs are lost, and n3 cannot catch up without a copy ----
$c->alter_system(3, 'mgrepl.sst_method' => 'none');
stop(3);
insert(1);
$c->settle(1, 2);
$c->sql($_, 'CHECKPOINT') for 1, 2;
$c->kill_node(1, 2);
rmtree(log_dir($_)) for $c->all;
start($c->all);
needs_consent('resume()', 'resume() is refused without any log');
like($c->try(1, 'SELECT mgrepl.resume(accept_loss => true)')->{err},
	qr/WARNING: .*acknowledged commits may be lost/, 'consent resumes the cluster, with a warning');
$c->wait_synced($_) for 1, 2;
$c->wait_sql($_, q{SELECT count(*) FROM mgrepl.conditions WHERE condition = 'resuming'}, 0)
  for 1, 2;
insert(2);

# ---- a view of two shrinks to one, whichever node has founded it ----
for my $i (1, 2)
{
	stop(3 - $i);
	is_alone_and_refuses($i, "n$i does not commit alone");
	$c->node($i)->restart;
	is_alone_and_refuses($i, '... nor after a restart');
	next if $i == 2;
	start(2);
	$c->wait_synced(2);
	$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.voters WHERE present', 2) for 1, 2;
}
like($c->try(2, 'SELECT mgrepl.bootstrap(force => true)')->{err},
	qr/WARNING: .*no longer waits/, 'a forced bootstrap ends the wait');
insert(2);
$c->node(2)->restart;
$c->wait_synced(2);
ok($c->try(2, $insert)->{ok}, '... for good');
stop(3);

# ---- a test restore ----
my $generation = q{SELECT left(value, 4) FROM mgrepl.status WHERE name = 'branch'};
is($c->sql(2, $generation), '8000', 'a resumed cluster keeps its generation');
my $data = $c->node(2)->data_dir;
$c->node(2)->backup('drill');
stop(2);
rmtree($data);
rename $c->node(2)->backup_dir . '/drill', $data or BAIL_OUT("rename: $!");
chmod 0700, $data;
start(2);
$c->command(2, 'SELECT mgrepl.resume()');
is($c->sql(2, $generation), '2000', 'a resumed backup is a copy');

done_testing();
