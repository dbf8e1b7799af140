# mgrepl.prepared_transactions forbids PREPARE TRANSACTION to clients, but not to node groups.

use strict;
use warnings;

use MgCluster;
use MgGroups;
use Test::More;

MgLogs::expect(qr/there is no transaction in progress/);

my $rig = MgGroups->new(groups => [ 2, 1 ], calm => 1, conf => "mgrepl.prepared_transactions = off\n");
my $group = $rig->group('a');
my $disabled = qr/^prepared transactions are disabled/;

$group->sql(1, 'CREATE ROLE guest LOGIN; CREATE TABLE t (id int PRIMARY KEY); GRANT ALL ON t TO guest');
$group->sql(1, 'CREATE DATABASE own OWNER guest');

# ---- clients ----
my $session = $group->session(1);
my $r = $session->run(q{BEGIN; INSERT INTO t VALUES (1); SAVEPOINT s; PREPARE TRANSACTION 'x'});
is("$r->{sqlstate} $r->{message}", '55000 prepared transactions are disabled', "the error is PostgreSQL's");
like($r->{hint}, qr/mgrepl.prepared_transactions/, '... with a hint');
is($session->run('SELECT count(*) FROM t')->{out}, 0, '... and the block is rolled back and ended');
ok($session->run(q{PREPARE TRANSACTION 'x'})->{ok}, 'outside a block, the statement only warns');
is($session->run(q{BEGIN; SELECT 1 / 0; PREPARE TRANSACTION 'x'; SELECT 1})->{errors}, 1,
	'in a failed block, it rolls back');
$session->quit;
$group->refuses(1, q{SET mgrepl.replicate = off; BEGIN; PREPARE TRANSACTION 'x'}, '55000', $disabled,
	'a session that is not replicated is refused too');

my $guest = 'SET SESSION AUTHORIZATION guest;';
$group->refuses(1, "$guest $_ mgrepl.prepared_transactions = on", '42501', qr/permission denied/,
	"an ordinary role cannot run $_", no_hint => 1)
  for 'SET', 'ALTER ROLE guest SET', 'ALTER DATABASE own SET';
$group->refuses(1, "$guest BEGIN; PREPARE TRANSACTION 'mgrepl_groups:x'", '55000', $disabled,
	"... or use a query cluster's identifier");
$group->in('own')->refuses(1, qq{$guest CREATE SCHEMA mgrepl;
		CREATE FUNCTION mgrepl.mark(text) RETURNS text RETURN '';
		BEGIN; PREPARE TRANSACTION 'mgrepl_groups:x'},
	'55000', $disabled, '... even with a function mgrepl.mark() of its own');

# ---- a role that may prepare ----
$group->sql(1, 'ALTER ROLE guest SET mgrepl.prepared_transactions = on');
$group->sql(1, "\\connect postgres guest\nBEGIN; INSERT INTO t VALUES (2); PREPARE TRANSACTION 'x'");
$group->wait_sql(2, 'SELECT gid FROM pg_prepared_xacts', 'x');
$group->sql(2, q{COMMIT PREPARED 'x'});
is($group->sql(2, 'SELECT id FROM t'), 2, 'all nodes prepare and commit for a role that has the setting');

# ---- node groups ----
$rig->query->sql(1, q{CREATE TABLE account (id int PRIMARY KEY); SELECT mgrepl.shard_table('account', 'id')});
$rig->query->sql(1, 'INSERT INTO account SELECT generate_series(1, 100)');
my @counts = map { $rig->group($_)->sql(1, 'SELECT count(*) FROM account') } $rig->names;
ok($counts[0] && $counts[1] && $counts[0] + $counts[1] == 100, 'a transaction commits in two groups');

$group->sql(1, "REVOKE EXECUTE ON FUNCTION mgrepl.mark(text) FROM $MgGroups::role");
$r = $rig->query->refuses(1, 'DELETE FROM account', '55000', $disabled, 'that needs the documented grant');
like($r->{hint}, qr/grant EXECUTE on function mgrepl.mark/, '... which the hint names');

done_testing();
