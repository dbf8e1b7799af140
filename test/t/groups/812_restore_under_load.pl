# An installation with automatic global checkpoints is lost under load, and is restored.

use strict;
use warnings;

use IPC::Run ();
use MgInstallation qw(cluster_option create add_group back_up archive_all commands_in run_on);
use MgJoin qw(port sockets options invite must sql stop);
use PostgreSQL::Test::Utils;
use Test::More;

local $ENV{PG_CLUSTER_CONF_ROOT} = '/nonexistent';
delete local @ENV{qw(PGUSER PGDATABASE PGDATA)};

my @all = qw(q a b);
my @plan = (qw(restore --installation), map { cluster_option($_) } @all);

sub proposal { return (MgCluster::tool('', @plan)->{out} =~ /all clusters have is (\w+)/)[0]; }
sub last_checkpoint { return sql('q', 'SELECT name FROM mgrepl.global_checkpoints LIMIT 1'); }

sub wait_for_checkpoint
{
	my $earlier = last_checkpoint();
	return MgCluster::wait_for('a checkpoint', sub { last_checkpoint() ne $earlier });
}

create('q');
add_group($_) for qw(a b);
sql('q', 'CREATE TABLE account (id int PRIMARY KEY, balance int, transfers int)',
	'CREATE TABLE entry (id serial PRIMARY KEY)',
	q{SELECT mgrepl.shard_table('account', 'id', shards => 2)},
	'INSERT INTO account SELECT generate_series(0, 39), 1000, 0',
	q{ALTER SYSTEM SET mgrepl.global_checkpoint_interval = '200ms'}, 'SELECT pg_reload_conf()');
MgCluster::wait_for('the first checkpoint', \&last_checkpoint);

back_up($_) for @all;
ok(MgCluster::wait_for('a proposal', sub { archive_all($_) for @all; proposal() }),
	'the backups of an idle installation are followed by a checkpoint');

my $script = PostgreSQL::Test::Utils::tempdir . '/transfer';
append_to_file($script, q{BEGIN;
	UPDATE account SET balance = balance + CASE WHEN id < 2 THEN -19 ELSE 1 END,
		transfers = transfers + 1 WHERE id % 2 = :client_id;
	INSERT INTO entry DEFAULT VALUES;
	END;});
my $output;
my $load = IPC::Run::start(
	[ qw(pgbench -n -c 2 -T 600 -f), $script, '-h', sockets(), '-p', port('q'), 'postgres' ],
	'>&', \$output);
MgCluster::wait_for('transfers', sub { sql('q', 'SELECT count(*) FROM entry') >= 20 });
for my $name (qw(b q a))
{
	wait_for_checkpoint() for 1 .. 2;
	archive_all($name);
}
stop($_) for @all;
$load->finish;

my $steps = must(@plan, '--mark=' . proposal());
like($steps, qr/"a" of database "postgres": [1-9]/, 'the restore drops commits');
my @commands = commands_in($steps);
run_on($all[$_], $commands[$_]) for 0 .. $#all;

# The members that join after a restore also know its checkpoint.
must('join', invite('q', 'q2'), options('q2'), qw(-- --no-sync));
sql('q2', $steps =~ /^  (SELECT .*)$/mg);
MgCluster::wait_for('the resolver', sub { sql('q', 'SELECT count(*) FROM mgrepl.in_doubt') == 0 });
is(sql('q', 'SELECT sum(balance), sum(transfers) - 20 * (SELECT count(*) FROM entry) FROM account'),
	'40000|0', 'each transfer is in all clusters or in none');
cmp_ok(sql('q', 'SELECT count(*) FROM entry'), '>=', 20, 'the earlier transfers are there');

done_testing();
