# Clients of three nodes change the same rows, in every way that a transaction can end,
# while connections, providers, servers and whole nodes end and come back.  In the end
# each client has been told what became of its transactions, and no rule is broken.
#
#   MGREPL_LONG=1   more faults
#   MG_SEED=4711    these transactions and faults once more, as far as time allows
#   MG_FAULTS="everybody restart"   these kinds alone

use strict;
use warnings;

use List::Util ();
use MgCluster;
use MgSeed;
use POSIX ();
use Test::More;

MgLogs::expect_outage();
MgLogs::expect_cancels();

my $seed = MgSeed::init();
my $faults = $ENV{MGREPL_LONG} ? 100 : 10;

my $c = MgCluster->new(nodes => 3, conf => "mgrepl.suspect_timeout = 1s\nmgrepl.inactive_timeout = 5s\nmgrepl.ddl_idle_timeout = '3s'\n", setup => q{
CREATE TABLE account (id int PRIMARY KEY, n int NOT NULL DEFAULT 0);
INSERT INTO account SELECT generate_series(1, 12);
CREATE TABLE booking (name text PRIMARY KEY, account int NOT NULL);
CREATE TABLE parent (id int, CONSTRAINT parent_pk PRIMARY KEY (id));
INSERT INTO parent SELECT generate_series(1, 12);
CREATE TABLE child (id serial PRIMARY KEY, parent int REFERENCES parent DEFERRABLE INITIALLY DEFERRED);
CREATE TABLE shift (id int PRIMARY KEY, on_call bool NOT NULL);
INSERT INTO shift SELECT generate_series(1, 4), true;
CREATE TABLE looked (id int);
CREATE TABLE keyless (a int);
});
my $dir = PostgreSQL::Test::Utils::tempdir();

# ---- what clients do ----
my $savepoints = 0;

# Something beside the booking.
sub aside
{
	my $id = 1 + int rand 12;
	my $person = 1 + int rand 4;
	my $s = 's' . ++$savepoints;
	my @often = (
		'SELECT count(*) FROM looked', "SELECT * FROM account WHERE id = $id FOR UPDATE", "SELECT pg_advisory_xact_lock($id)",
		"INSERT INTO parent VALUES ($id) ON CONFLICT DO NOTHING", "DELETE FROM parent WHERE id = $id", "INSERT INTO child (parent) VALUES ($id)",
		"SAVEPOINT $s; UPDATE account SET n = n + 100; ROLLBACK TO $s", "NOTIFY news, '$id'", q{SELECT lo_from_bytea(0, 'x')},
		"INSERT INTO keyless VALUES ($id % 3)", 'DELETE FROM keyless WHERE ctid = (SELECT min(ctid) FROM keyless)',
		"SELECT id FROM shift WHERE on_call FOR UPDATE; UPDATE shift SET on_call = false WHERE id = $person AND (SELECT count(*) FROM shift WHERE on_call) > 1",
		"UPDATE shift SET on_call = true WHERE id = $person");
	my @seldom = (
		'TRUNCATE looked', 'ALTER TABLE looked ADD COLUMN IF NOT EXISTS more int', 'ALTER TABLE looked DROP COLUMN IF EXISTS more',
		'ALTER INDEX IF EXISTS account_pkey RENAME TO account_b', 'ALTER INDEX IF EXISTS account_b RENAME TO account_pkey',
		'ALTER TABLE account ADD COLUMN IF NOT EXISTS more int DEFAULT 3', 'ALTER TABLE account DROP COLUMN IF EXISTS more',
		'CREATE TEMP TABLE IF NOT EXISTS mine (a int)', 'LOCK TABLE keyless IN EXCLUSIVE MODE');
	return rand() < 0.95 ? $often[ rand @often ] : $seldom[ rand @seldom ];
}

# A booking, and how it ended for the client: name, how, "true" for an error before that, at the PREPARE, at the end; SQLSTATE.
sub transaction
{
	my ($name) = @_;
	my $account = 1 + int rand 12;
	my $how = ('COMMIT', 'COMMIT', 'COMMIT', 'COMMIT PREPARED', 'ROLLBACK PREPARED')[ rand 5 ];
	my $end = $how eq 'COMMIT' ? "\\set prepare false\nCOMMIT;" : "PREPARE TRANSACTION '$name';\n\\set prepare :ERROR\n\\set state :SQLSTATE\n$how '$name';";
	return join "\n", 'BEGIN' . (rand() < 0.25 ? ' ISOLATION LEVEL REPEATABLE READ' : '') . ';',
		(map { aside() . ';' } 1 .. rand 3), "UPDATE account SET n = n + 1 WHERE id = $account;", (map { aside() . ';' } 1 .. rand 2),
		"INSERT INTO booking VALUES ('$name', $account);", '\set before :ERROR', $end, '\if :prepare', '\else', '\set state :SQLSTATE', '\endif',
		"\\echo '$name' '$how' :before :prepare :ERROR :state", '';
}

# Until there is a file "stop"; begins anew when its connection has ended.
sub client
{
	my ($number) = @_;
	my $node = $c->node(1 + $number % 3);
	my $n = 0;

	srand($seed + $number);
	while (!-e "$dir/stop")
	{
		open my $f, '>', "$dir/$number.sql" or die $!;
		print $f "SET lock_timeout = '4s';\nSET statement_timeout = '20s';\n", map { transaction("$number-" . ++$n) } 1 .. 100;
		close $f;
		system("psql -h @{[ $node->host ]} -p @{[ $node->port ]} -XAqt -d postgres -f $dir/$number.sql >> $dir/$number.out 2>> $dir/$number.err");
	}
	return;
}

my @clients;
for my $number (0 .. 8)
{
	my $pid = fork // die $!;
	if ($pid == 0)
	{
		client($number);
		POSIX::_exit(0);
	}
	push @clients, $pid;
}

# ---- faults ----
my $any = q{FROM pg_stat_activity WHERE application_name = 'psql' AND pid <> pg_backend_pid() ORDER BY random() LIMIT 1};
my %to_session = (
	cancel    => sub { $c->try($_[0], "SELECT pg_cancel_backend(pid) $any") },
	terminate => sub { $c->try($_[0], "SELECT pg_terminate_backend(pid) $any") },
	crash     => sub { kill 'KILL', $c->sql($_[0], "SELECT pid $any") || () },
);

# All servers die at once, as with their power.
sub everybody
{
	note('kill and start: everybody');
	$c->kill_node($c->all);
	$c->start_node($_) for List::Util::shuffle($c->all);
	return;
}

my @any = $ENV{MG_FAULTS} ? split(' ', $ENV{MG_FAULTS}) : (sort(keys %to_session), 'everybody', $c->faults);

# What a client has prepared that is gone is in everybody's way.
sub end_forgotten
{
	my ($node, $age) = @_;
	my $old = $c->try($node, qq{SELECT 'ROLLBACK PREPARED ' || quote_literal(gid) FROM pg_prepared_xacts WHERE prepared < now() - interval '$age'});
	$c->try($node, $_) for grep { /^ROLLBACK/ } split /\n/, $old->{out};
	return;
}

sub booked { return $c->try(1 + int rand 3, 'SELECT count(*) FROM booking')->{out} || 0 }

for (1 .. $faults)
{
	my $what = $any[ rand @any ];
	my $node = 1 + int rand 3;
	my $before = booked();

	MgCluster::wait_for('some work', sub { end_forgotten(1 + int rand 3, '3 s'); return booked() > $before + 50 });
	$c->wait_synced($_) for $c->all;
	if ($to_session{$what})
	{
		note("$what a session of node $node");
		$to_session{$what}->($node);
	}
	elsif ($what eq 'everybody')
	{
		everybody();
	}
	else
	{
		$c->fault($what, $node);
	}
}
PostgreSQL::Test::Utils::append_to_file("$dir/stop", '');
$c->wait_synced($_) for $c->all;
MgCluster::wait_for('the clients to end', sub { end_forgotten(1, '3 s'); @clients = grep { waitpid($_, POSIX::WNOHANG()) == 0 } @clients; return !@clients });
end_forgotten(1, '0 s');
$c->settle;

# ---- what they were told ----
my %there = map { $_ => 1 } split /\n/, $c->sql(1, 'SELECT name FROM booking');
my (%told, @lies);
for my $line (map { split /\n/, PostgreSQL::Test::Utils::slurp_file("$dir/$_.out") } 0 .. 8)
{
	my ($name, $how, $before, $prepare, $end, $state) = $line =~ /^(\d+-\d+) (\w+(?: PREPARED)?) (\w+) (\w+) (\w+) (\w+)$/ or next;
	my $is = $there{$name} || 0;
	my $must = $before eq 'true' ? 0
	  : $prepare eq 'true' || ($how eq 'COMMIT' && $end eq 'true') ? ($state =~ /^(?:08|57P01)/ ? undef : 0)	# it is not known, or nothing has happened
	  : $end eq 'true' ? undef
	  : $how =~ /^COMMIT/ ? 1 : 0;

	$told{ defined $must ? "$how $must" : 'not known' }++;
	push @lies, "$line: there $is" if defined $must && $must != $is;
}
note(join ', ', map { "$_: $told{$_}" } sort keys %told);
cmp_ok($told{'COMMIT 1'}, '>', 50 * $faults / 3, 'clients have worked');
is(join("\n", splice @lies, 0, 20), '', 'each was told what became of its transactions');
is($c->sql(1, 'SELECT string_agg(id::text, $$ $$) FROM account a WHERE n <> (SELECT count(*) FROM booking WHERE account = a.id)'), '', 'no update is lost');
is($c->sql(1, 'SELECT count(*) FROM child WHERE NOT EXISTS (SELECT FROM parent p WHERE p.id = parent)'), 0, 'no reference is broken');
cmp_ok($c->sql(1, 'SELECT count(*) FROM shift WHERE on_call'), '>', 0, 'somebody is on call');
$c->same_content('all nodes hold the same');

done_testing();
