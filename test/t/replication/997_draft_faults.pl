# Each fault at each point of an open draft.  The transaction is all or nothing on every node, its
# client is told the truth, and no applier keeps working on it.
#
# ONLY=regex selects cases by their names, such as "in_trial kill_origin".

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgCluster::use_small_pieces();
MgLogs::expect(qr/terminating background worker "mgrepl (provider|applier ahead)"/);

my $gates = PostgreSQL::Test::Utils::tempdir;
my $c = MgCluster->new(nodes => 3, mode => 'transparent', fixed_leader => 1,
	conf => "autovacuum = off\n", setup => <<"SQL");
CREATE TABLE t (id int PRIMARY KEY, v int);

-- Waits at the row with this id while a file with the point's name exists.
CREATE FUNCTION gate(point text, id int = 0, at int = 0, except_port int = 0) RETURNS int
	IMMUTABLE LANGUAGE plpgsql AS \$\$
BEGIN
	WHILE id = at AND current_setting('port')::int <> except_port AND
		(pg_stat_file('$gates/' || point, true)).size IS NOT NULL LOOP
		PERFORM pg_sleep(0.02);
	END LOOP;
	RETURN id;
END \$\$;
SQL

# The variable "voids" adds a rollback into a piece.  The origin passes the gate "in_trial".
my $script = "$gates/script.sql";
append_to_file($script, <<'SQL');
BEGIN;
INSERT INTO t SELECT generate_series(1, 100), 1;
SELECT gate('between_statements');
INSERT INTO t SELECT gate('in_statement', g, 150), 1 FROM generate_series(101, 200) g;
SAVEPOINT s;
UPDATE t SET v = v + 1;
SELECT gate('in_savepoint');
\if :voids
ROLLBACK TO s;
SELECT gate('after_rollback');
UPDATE t SET v = v + 1;
\endif
RELEASE s;
CREATE INDEX gated ON t (gate('in_ddl', id, 7), gate('in_trial', id, 7, :origin));
SELECT gate('before_commit');
COMMIT;
SQL
my @points = qw(between_statements in_statement in_savepoint after_rollback in_ddl before_commit in_trial);
my $client = q{pg_stat_activity WHERE application_name = 'loader'};

# Each fault gets the nodes by their roles, and returns the node that it has killed, if any.
my %faults = (
	cancel => sub { $c->sql($_[0]{origin}, "SELECT pg_cancel_backend(pid) FROM $client"); return },
	terminate => sub { $c->sql($_[0]{origin}, "SELECT pg_terminate_backend(pid) FROM $client"); return },
	provider => sub { return restart_provider($_[0]{origin}) },
	new_leader => sub { return restart_provider($_[0]{leader}) },
	map { killing($_) } qw(origin leader follower leading_origin));

sub killing
{
	my ($role) = @_;

	return ("kill_$role" => sub { $c->kill_node($_[0]{$role}); return $_[0]{$role} });
}

sub restart_provider
{
	my ($node) = @_;
	my $pid = $c->provider_pid($node);

	kill 'TERM', $pid;
	$c->wait_new_provider($node, $pid);
	return;
}

sub roles_for
{
	my ($fault) = @_;
	my $leader = $c->leader(1);
	my ($origin, $follower) = grep { $_ != $leader } $c->all;

	return { origin => $leader, leading_origin => $leader } if $fault eq 'kill_leading_origin';
	return { origin => $origin, leader => $leader, follower => $follower };
}

# Waits until the client has reached the point, and the other nodes are where it implies.
sub wait_at
{
	my ($point, $origin) = @_;
	my $ahead = q{pg_stat_activity WHERE backend_type = 'mgrepl applier ahead'};
	my $sleeps = $point =~ /in_ddl|in_trial/ ? q{AND wait_event = 'PgSleep'} : '';
	my $at_point = $point eq 'in_trial' ? q{query ~ '^COMMIT'} : q{wait_event = 'PgSleep'};

	$c->wait_sql($origin, "SELECT count(*) FROM $client AND $at_point", 1);
	$c->wait_sql($_, "SELECT count(backend_xid) FROM $ahead $sleeps", $point eq 'after_rollback' ? 0 : 1)
	  for grep { $_ != $origin } $c->all;
	return;
}

# Returns the client's error, or '' if it has committed.
sub run_case
{
	my ($point, $fault) = @_;
	my $roles = roles_for($fault);
	my $origin = $c->node($roles->{origin});
	my $error = '';

	append_to_file("$gates/$point", '');
	my $psql = IPC::Run::start(
		[   qw(psql -Xq -o /dev/null -v ON_ERROR_STOP=1 -v VERBOSITY=sqlstate),
			-v => 'voids=' . ($point eq 'after_rollback' ? 'on' : 'off'), -v => 'origin=' . $origin->port,
			-d => $origin->connstr('postgres') . ' application_name=loader', -f => $script ],
		'2>' => \$error, IPC::Run::timeout($PostgreSQL::Test::Utils::timeout_default));
	wait_at($point, $roles->{origin});

	my $killed = $faults{$fault}->($roles);
	unlink "$gates/$point";
	my $has_committed = $psql->finish;
	$c->start_node($killed) if $killed;
	$c->wait_synced;
	$c->wait_linked;
	$c->settle;
	return $has_committed ? '' : $error;
}

for my $point (@points)
{
	for my $fault (grep { "$point $_" =~ ($ENV{ONLY} // '.') } sort keys %faults)
	{
		my $error = run_case($point, $fault);
		my $is_unknown = $point eq 'in_trial' && $error =~ /08007|57P01|connection/;
		my ($all, $nothing) = ('200|400|t', '0|0|f');

		$c->wait_sql($_, q{SELECT count(backend_xid) FROM pg_stat_activity
			WHERE backend_type = 'mgrepl applier ahead'}, 0) for $c->all;
		my @found = map {
			$c->sql($_, q{SELECT count(*), coalesce(sum(v), 0), to_regclass('gated') IS NOT NULL FROM t})
		} $c->all;
		my $expected = $error eq '' || ($is_unknown && $found[0] eq $all) ? $all : $nothing;

		is("@found", "$expected $expected $expected", "$point $fault: all or nothing, as the client was told")
		  or diag $error;
		is($error, '', '... and it commits without that node') if $fault eq 'kill_follower';
		$c->sql(1, 'DROP INDEX IF EXISTS gated; TRUNCATE t');
		$c->settle;
	}
}

$c->same_content('all nodes have the same rows');
done_testing();
