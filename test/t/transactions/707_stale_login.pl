# A login on a node that is not known to be current is checked again when the node has caught up.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use Test::More;

MgLogs::expect(qr/login is not valid in the cluster/, qr/not permitted to log in/);

# What happens to each role while node 3 lags.  Those named "p_..." log in with a password.
my %refused = (
	p_changed => [ q{ALTER ROLE p_changed PASSWORD 'new'}, 'password of role "p_changed" was changed' ],
	p_expired => [ q{ALTER ROLE p_expired VALID UNTIL '2001-01-01'}, '"p_expired" has expired' ],
	barred    => [ 'ALTER ROLE barred NOLOGIN', '"barred" is not permitted to log in' ],
	outsider  => [ 'REVOKE staff FROM outsider', '"outsider" does not have the CONNECT privilege' ],
	dropped   => [ 'DROP ROLE dropped', '"dropped" was dropped' ],
	replaced  => [ 'DROP ROLE replaced; CREATE ROLE replaced LOGIN IN ROLE staff', '"replaced" was dropped' ],
	follower  => [ 'ALTER ROLE follower NOREPLICATION', '"follower" does not have the REPLICATION' ]);
my @roles = (sort(keys %refused), qw(p_writer p_valid trusted));

my $c = MgCluster->new(
	nodes => 3, calm => 1, main => 'postgres', fixed_leader => 1,
	conf => "mgrepl.stall_timeout = 0\n",
	hba => 'local all ' . join(',', grep { /^p_/ } @roles) . " scram-sha-256\n",
	setup => 'CREATE ROLE staff;'
	  . join('', map { "CREATE ROLE $_ LOGIN PASSWORD 'old' IN ROLE staff;" } @roles) . q{
	ALTER ROLE follower REPLICATION;
	REVOKE CONNECT ON DATABASE postgres FROM PUBLIC;
	GRANT CONNECT ON DATABASE postgres TO staff;
	GRANT CREATE ON SCHEMA public TO staff;
	CREATE TABLE t (id int PRIMARY KEY, n int);
	CREATE SEQUENCE s;
	INSERT INTO t VALUES (1, 0);
	GRANT ALL ON t, s TO staff});

my @clients;

END
{
	local $?;
	$_->{run}->kill_kill for @clients;
}

# Returns a psql that has logged in.  It has sent no statement, which would check the login.
sub log_in
{
	my ($node, $role, $options) = @_;
	my $client = { in => "\\echo connected\n", out => '', name => "$role " . @clients };
	my $conninfo = $c->node($node)->connstr('postgres')
	  . " user=$role password=old application_name='$client->{name}' " . ($options // '');

	$client->{run} = IPC::Run::start([ qw(psql -XAtqw -v VERBOSITY=verbose -d), $conninfo ],
		'<', \$client->{in}, '>&', \$client->{out});
	push @clients, $client;
	prints($client, qr/connected\n/) or BAIL_OUT("$role: $client->{out}");
	$client->{pid} = ask($node, "SELECT pid FROM pg_stat_activity WHERE application_name = '$client->{name}'");
	return $client;
}

sub ask
{
	my ($node, $sql) = @_;
	return $c->sql($node, "SET mgrepl.dirty_reads = on; $sql");
}

sub prints
{
	my ($client, $pattern) = @_;
	my $run = $client->{run};
	MgCluster::wait_for("$pattern from $client->{name}",
		sub { $run->pump_nb if $run->pumpable; $client->{out} =~ $pattern || !$run->pumpable });
	return $client->{out} =~ $pattern;
}

sub send_sql
{
	my ($client, $sql) = @_;
	$client->{out} = '';
	$client->{in} .= "$sql;\n\\echo done\n";
	$client->{run}->pump_nb;
	return $client;
}

sub result
{
	my ($client) = @_;
	prints($client, qr/done\n/);
	return $client->{out} =~ s/\n?done\n//r;
}

sub waits
{
	my ($client) = @_;
	return MgCluster::wait_for("$client->{name} to wait", sub {
		$client->{run}->pump_nb;
		ask(3, "SELECT wait_event_type FROM pg_stat_activity WHERE pid = $client->{pid}") eq 'Extension' });
}

my $optimistic = "options='-c mgrepl.mode=optimistic'";

# ---- node 3 lacks the changes ----
# DROP ROLE would wait for the answer of a node that is not desynced.
$c->sql(3, 'SELECT mgrepl.desync(true)');
$c->wait_sql(1, 'SELECT count(*) FROM mgrepl.members WHERE desynced', 1);
$c->pause_appliers(3);
$c->unconfirmed(1, join ';', (map { $refused{$_}[0] } sort keys %refused),
	q{ALTER ROLE p_writer PASSWORD 'new'},
	q{ALTER ROLE trusted PASSWORD 'new' VALID UNTIL '2001-01-01'});

my %idle = map { $_ => log_in(3, $_, $_ eq 'follower' ? 'replication=true' : '') } keys %refused;
my ($valid, $trusted) = map { log_in(3, $_) } qw(p_valid trusted);
my $reader = log_in(3, 'p_writer', $optimistic);
is(result(send_sql($reader, 'SELECT count(*) FROM mgrepl.members')), 3, 'a status view does not wait for the check');

my %writers = map { $_ => send_sql(log_in(3, 'p_writer', $optimistic), $_) } (
	'UPDATE t SET n = 1',
	'SELECT n FROM t',
	'SET mgrepl.dirty_reads = on; COPY t TO STDOUT',
	'SET mgrepl.dirty_reads = on; INSERT INTO t VALUES (2, 1)',
	'BEGIN ISOLATION LEVEL REPEATABLE READ; INSERT INTO t VALUES (3, 1); COMMIT',
	'SET ROLE staff; INSERT INTO t VALUES (4, 1)',
	'CREATE TABLE made ()',
	q{ALTER ROLE p_writer PASSWORD 'old'},
	q{SELECT nextval('s')},
	q{SELECT setval('s', 1000)},
	q{SELECT lo_from_bytea(0, 'x')},
	'SET mgrepl.mode = transparent; SELECT n FROM t');
my $valid_writer = send_sql(log_in(3, 'p_valid', $optimistic), 'INSERT INTO t VALUES (100, 0) RETURNING id');
waits($_) for values %writers, $valid_writer;

# ---- it catches up ----
$c->resume(3);
like(result($writers{$_}), qr/FATAL:  28000: .*password of role "p_writer" was changed/s, "refused: $_")
  for sort keys %writers;
is(result($valid_writer), 100, 'a valid login has waited, and writes');
is( $c->sql(1, q{SELECT sum(n), to_regclass('made'), (SELECT is_called FROM s),
		(SELECT count(*) FROM pg_largeobject_metadata) FROM t}),
	'0||f|0', 'the refused sessions have written nothing');

for my $role (sort keys %idle)
{
	ok(MgCluster::has_ended($idle{$role}{pid}), "an idle session ends after $refused{$role}[0]");
	$c->log_like(3, qr/terminating process $idle{$role}{pid} because .*\n.*\Q$refused{$role}[1]/,
		'... and the log has the reason');
}
ok(MgCluster::has_ended($reader->{pid}), 'so does the session that has only read');
is(result(send_sql($trusted, 'UPDATE t SET n = 0 WHERE id = 1 RETURNING id')), 1,
	'password and VALID UNTIL do not concern a login without a password');

# The notifier has checked this login in the same pass as those that it has ended.
$c->sql(1, q{ALTER ROLE p_valid NOLOGIN PASSWORD 'new'});
$c->settle;
is(result(send_sql($valid, 'UPDATE t SET n = 0 WHERE id = 1 RETURNING id')), 1,
	'a later change does not end a session, even before its first statement');
$c->sql(1, q{ALTER ROLE p_valid LOGIN PASSWORD 'old'; ALTER ROLE p_writer PASSWORD 'old'});
$c->settle;
like($c->try(3, "\\connect postgres barred")->{err}, qr/role "barred" is not permitted to log in/,
	'a current node refuses a login as PostgreSQL does');
$c->sql(3, 'SELECT mgrepl.desync(false)');

# ---- a node outside the cluster ----
$c->sql(3, 'SELECT mgrepl.leave()');
$c->sql(1, 'ALTER ROLE p_writer NOLOGIN');
my ($admitted, $locked_out) = map { log_in(3, $_) } qw(p_valid p_writer);
is(result(send_sql($admitted, 'SELECT 1')), 1, 'a node without a majority accepts logins');
like(result(send_sql($locked_out, "SET mgrepl.dirty_reads = on; $_")),
	qr/ERROR:  57P03: this session cannot read/, "... but they cannot run $_")
  for 'SELECT count(*) FROM t', 'SELECT lo_get(1)';
is(ask(3, 'SELECT count(*) FROM t'), 2, '... unless the role is a superuser');
$c->command(3, q{SELECT mgrepl.join('gcomm://} . $c->address(1) . q{')});
$c->wait_synced(3);
ok(MgCluster::has_ended($locked_out->{pid}), 'when it returns, it ends the session of a locked role');
is(result(send_sql($admitted, 'INSERT INTO t VALUES (101, 0) RETURNING id')), 101, '... and no other');

# ---- a node that stalls ----
$c->alter_system(3, 'mgrepl.stall_timeout' => '100ms');
$c->pause_appliers(3);
$c->unconfirmed(1, 'INSERT INTO t VALUES (102, 0)');
my $stalled = log_in(3, 'p_valid', $optimistic);
like(result(send_sql($stalled, 'INSERT INTO t VALUES (103, 0)')), qr/ERROR:  57P03: /,
	'the wait ends if the node stalls');
$c->resume(3);
$c->alter_system(3, 'mgrepl.stall_timeout' => undef);
$c->settle;
$c->wait_sql(3, q{SELECT count(*) FROM mgrepl.conditions WHERE condition = 'apply_stalled'}, 0);
is(result(send_sql($stalled, 'INSERT INTO t VALUES (103, 0) RETURNING id')), 103, '... and the session writes later');

done_testing();
