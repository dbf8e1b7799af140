# The test of bystanders (560) with sharded tables.  Each case holds a statement, a report or a move
# at a gate, on a query node or in a group.  Meanwhile, both query nodes must answer all work on other
# tables, and that work on the same table which a plain server answers.  @exceptions lists the rest.
#
# A case is named KIND/SHAPE/PLACE.  ONLY lists names or their beginnings, in which * is any part.

use strict;
use warnings;

use List::Util qw(any first);
use MgAsync;
use MgCluster;
use MgGroups;
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;

# A closed gate never opens by itself, so this deadline only determines how long a failure takes.
my $answer_s = MgCluster::limit_s(5);

# ---- the cases ----

# In SQL, @ is the case's table.  Its rows up to 50 belong to the long statement, and stop at the gate.
my $table = 'CREATE TABLE @ (id int PRIMARY KEY, v int, k int CHECK (gate(k) > 0));
	INSERT INTO @ SELECT g, 0, CASE WHEN g <= 50 THEN 1 END FROM generate_series(1, 200) g';
my %shapes = (
	sharded   => q{BEGIN; SELECT mgrepl.shard_table('@', 'id', shards => 4); COMMIT},
	reference => q{SELECT mgrepl.reference_table('@')},
	ordinary  => 'SELECT');

my $report   = 'SELECT sum(gate(k + (random() * 0)::int)) FROM @';
my $move     = q{CALL mgrepl.move_shard('@', SHARD_OF_B, 'a')};
my %both     = (shapes => 'sharded reference');
my %ddl      = (%both, is_ddl => 1);
my %at_query = (places => 'query');

# sql      the long statement
# places   "group" holds it in group "a".  "query" holds the next statement of its transaction.
# alone    it reaches the gate by itself, and has no transaction block
# beside   a statement that starts when the long one is held, and has to wait for it
# is_own   a plain server has nothing like it, so it may delay nobody
# is_ddl   it changes the groups' definitions
# is_move  the case has a move or a conversion
# rewrites an earlier snapshot sees the table empty on a plain server
my %defaults = (shapes => 'sharded', places => 'group query');
my %kinds    = (
	'insert'     => { %both, sql => 'INSERT INTO @ SELECT generate_series(1001, 1050), 0, 1' },
	'copy'       => { sql => "COPY \@ FROM STDIN\n" . join '', map { "$_\t0\t1\n" } 1001 .. 1050 },
	'upsert'     => { sql => 'INSERT INTO @ SELECT generate_series(1, 50), 0, 1 ON CONFLICT (id) DO UPDATE SET v = 1' },
	'update'     => { %both, sql => 'UPDATE @ SET v = 1 WHERE id <= 50' },
	'update-key' => { sql => 'UPDATE @ SET v = 1 WHERE id = KEY_OF_A' },
	'delete'     => { %both, %at_query, sql => 'DELETE FROM @ WHERE id <= 50' },
	'lock-rows'  => { %at_query, sql => 'SELECT FROM @ WHERE id <= 50 FOR UPDATE' },

	'report'   => { %both, %at_query, alone => 1, sql => $report },
	'snapshot' => { %at_query, sql => 'SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT sum(v) FROM @' },
	'cursor'   => { %at_query, sql => 'DECLARE c CURSOR FOR TABLE @; FETCH c' },
	'analyze'  => { %at_query, sql => 'ANALYZE @' },

	'index'              => { %ddl, sql => 'CREATE INDEX ON @ (gate(k))' },
	'index-concurrently' => { %ddl, places => 'group', alone => 1, sql => 'CREATE INDEX CONCURRENTLY ON @ (gate(k))' },
	'check'              => { %ddl, sql => 'ALTER TABLE @ ADD CHECK (gate(k) < 2)' },
	'column-type'        => { %ddl, rewrites => 1, sql => 'ALTER TABLE @ ALTER v TYPE bigint USING gate(k)' },
	'truncate'           => { %ddl, %at_query, sql => 'TRUNCATE @' },

	'move'               => { places => 'group', alone => 1, is_own => 1, is_move => 1, sql => $move },
	'move-beside-report' => { %at_query, alone => 1, is_move => 1, sql => $report, beside => $move },
	'move-beside-update' => { %at_query, is_move => 1, sql => 'UPDATE @ SET v = 1 WHERE id <= 50', beside => $move },
	'conversion'         => { shapes => 'ordinary', places => 'group', alone => 1, is_own => 1, is_move => 1,
		sql => q{SELECT mgrepl.shard_table('@', 'id', shards => 4)} });

# KEYS has one key of each shard, and differs between the query nodes.  A statement with KEY runs for
# each of them.
sub work_on
{
	my ($whose, $name) = @_;
	return (
		"read of $whose"        => ["SELECT v FROM $name WHERE id = KEY"],
		"snapshot of $whose"    => [ 'BEGIN ISOLATION LEVEL REPEATABLE READ', "SELECT count(*) FROM $name", 'COMMIT' ],
		"write of $whose"       => ["UPDATE $name SET v = v + 1 WHERE id = KEY"],
		"wide write of $whose"  => ["UPDATE $name SET v = v + 1 WHERE id IN (KEYS)"]);
}

my %related    = work_on('the table', '@');
my %bystanders = (
	%related, work_on('another table', 'unrelated'),
	'write of a reference table' => ['UPDATE everywhere SET v = v + 1 WHERE id = NODE'],
	'write of an ordinary table' => ['UPDATE ordinary SET v = v + 1 WHERE id = NODE'],
	'ordinary DDL'               => [ 'CREATE TABLE @_NODE (id int)', 'DROP TABLE @_NODE' ],
	'sharded DDL'                => ['ALTER TABLE spare_NODE ADD @ int'],
	'restore point'              => [q{SELECT mgrepl.mark('@_NODE')}]);

# These bystanders get less than on a plain server.  They wait for the long statement, or fail with
# the given SQLSTATE.
my @exceptions = (
	{   reason    => 'transactions with DDL for the groups run one at a time',
		bystander => qr/^sharded DDL/, applies => sub { $_[0]{is_ddl} } },
	{   reason    => 'a move or conversion copies the definitions only at its start',
		bystander => qr/^sharded DDL/, applies => sub { $_[0]{is_move} }, sqlstate => '55006' },
	{   reason    => 'the foreign tables are created again, and such DDL excludes all other DDL',
		bystander => qr/^ordinary DDL/, applies => sub { $_[0]{name} =~ m{^column-type/sharded} } },
	{   reason    => 'all copies of a reference table get their index in one transaction',
		bystander => qr/write of the table/, applies => sub { $_[0]{name} =~ m{^index-concurrently/reference} } });

sub selected_cases
{
	my @patterns = map { quotemeta =~ s{\\\*}{[^/]+}gr } split ' ', $ENV{ONLY} // '';
	my @cases;

	for my $name (sort keys %kinds)
	{
		my %kind = (%defaults, %{ $kinds{$name} });

		for my $shape (split ' ', $kind{shapes})
		{
			push @cases, map { +{ %kind, name => "$name/$shape/$_", shape => $shape, place => $_ } } split ' ', $kind{places};
		}
	}
	return grep { my $name = $_->{name}; !@patterns || any { $name =~ m{^$_(?:/|$)} } @patterns } @cases;
}

my @cases = selected_cases() or BAIL_OUT("no case is named $ENV{ONLY}");

# ---- the servers ----

# Autovacuum would stop at the gates too.
my $conf  = "autovacuum = off\njit = off\nmax_connections = 100\n";
my $plain = MgCluster->lone_server(without_library => 1, conf => $conf);
my $rig   = MgGroups->new(calm => 1, query_nodes => 2, conf => $conf,
	group => { setup => "GRANT EXECUTE ON FUNCTION pg_stat_file(text, boolean) TO $MgGroups::role" });
my $q = $rig->query;

$_->sql(1, <<'SQL') for $plain, $q;
CREATE FUNCTION gate(k int) RETURNS int IMMUTABLE STRICT LANGUAGE plpgsql AS $$
BEGIN
	WHILE (pg_stat_file('gate', true)).size IS NOT NULL LOOP
		PERFORM pg_sleep(0.05);
	END LOOP;
	RETURN k;
END $$;
SQL

# With another number of shards, these tables do not move with those of the cases.
$q->sql(1, "CREATE TABLE $_ (id int PRIMARY KEY, v int); INSERT INTO $_ SELECT generate_series(1, 200), 0")
  for qw(unrelated spare_1 spare_2 everywhere ordinary);
$q->sql(1, "BEGIN; SELECT mgrepl.shard_table('$_', 'id', shards => 2); COMMIT") for qw(unrelated spare_1 spare_2);
$q->sql(1, q{SELECT mgrepl.reference_table('everywhere')});

my %keys = map {
	$_ => [ split ' ', $q->sql(1, "SELECT min(id) FROM generate_series(50 * $_ + 1, 50 * $_ + 50) id
		GROUP BY mgrepl.shard_of(id, 4)") ]
} $q->all;

# ---- sessions and gates ----

my (%sessions, @problems);

# Starts statements in the session with this purpose, which is kept for later cases.
sub start
{
	my ($c, $i, $purpose, $case, @statements) = @_;
	my %values = (%{ $case->{values} }, NODE => $i, KEYS => join ',', @{ $keys{$i} });
	my $session = $sessions{"$c->{name} $i $purpose"} //= MgAsync->new($c, $i);

	@statements = map { s/(@|NODE|KEYS|KEY_OF_A|SHARD_OF_B)/$values{$1}/gr } @statements;
	@statements = map { my $sql = $_; /\bKEY$/ ? map { $sql =~ s/KEY$/$_/r } @{ $keys{$i} } : $sql } @statements;
	$session->{purpose} = $purpose;
	return $session->start(@statements);
}

# Records each of these sessions that fails or does not end.
sub expect_answers
{
	my ($c, $seconds, @running) = @_;

	MgAsync::finish($seconds, @running);
	for my $s (grep { $_->is_busy || $_->error } @running)
	{
		my $outcome = $s->error // 'no answer, waiting for ' .
		  $c->sql($s->node, 'SELECT wait_event FROM pg_stat_activity WHERE pid = ' . $s->pid);
		push @problems, sprintf '%s on %s: %.100s: %s', $s->{purpose}, $c->node($s->node)->name, $s->statement, $outcome;
	}
	return;
}

sub gate_file { my ($c) = @_; return $c->node(1)->data_dir . '/gate'; }

sub open_gates { return unlink map { gate_file($_) } $plain, $rig->clusters; }

# Drives these sessions until a query on the first node of $c returns true.
sub wait_until
{
	my ($c, $sql, @running) = @_;

	return MgCluster::wait_for($sql, sub {
		MgAsync::poll(0, @running);
		die 'ended too early: ' . $_->statement . ': ' . ($_->error // 'success') . "\n" for grep { !$_->is_busy } @running;
		return $c->sql(1, $sql) eq 't';
	}, 20);
}

my $at_gate = q{SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND query !~ '^CALL'};

# Starts the long statement on $c.  Returns its session when $held blocks it.
sub block
{
	my ($c, $case, $held) = @_;
	my @statements = $case->{alone} || $case->{place} eq 'group' ? $case->{sql} :
	  ('BEGIN', $case->{sql}, 'SELECT gate(1)', 'COMMIT');

	append_to_file(gate_file($held), '');
	my $long = start($c, 1, 'long statement', $case, @statements);
	wait_until($held, $at_gate, $long);
	return $long;
}

sub prepare
{
	my ($c, $case, @statements) = @_;

	expect_answers($c, MgCluster::limit_s(), start($c, 1, 'set-up', $case, @statements));
	die "no table\n" if @problems;
	return;
}

# ---- one case ----

# Returns the names of the bystanders that wait on a plain server.
sub delayed_by_one_server
{
	my ($case) = @_;
	my @delayed;

	return if $case->{is_own};
	prepare($plain, $case, $table);
	my $long = block($plain, $case, $plain);
	for my $name (sort keys %related)
	{
		my $s = start($plain, 1, 'probe', $case, 'SET lock_timeout = 1', @{ $related{$name} });

		MgAsync::finish($answer_s, $s);
		($s->error // '') =~ /^55P03/ ? push @delayed, $name : expect_answers($plain, 0, $s);
		delete $sessions{"$plain->{name} 1 probe"};    # its transaction may have failed
	}
	open_gates();
	expect_answers($plain, MgCluster::limit_s(), $long);
	return @delayed;
}

sub find_places
{
	my ($case) = @_;
	my $shards = "FROM mgrepl.shards WHERE table_name = '$case->{values}{'@'}'::regclass AND group_name";

	$case->{values}{SHARD_OF_B} = $q->sql(1, "SELECT min(shard) $shards = 'b'");
	$case->{values}{KEY_OF_A} = $q->sql(1,
		"SELECT min(id) FROM generate_series(1, 50) id WHERE mgrepl.shard_of(id, 4) IN (SELECT shard $shards = 'a')");
	return;
}

# A snapshot that has waited for a rewrite may fail, instead of finding no rows.  Returns the other
# sessions.
sub except_outdated_snapshots
{
	my ($case, @waiting) = @_;
	my @others;

	for my $s (@waiting)
	{
		if ($case->{rewrites} && $s->{purpose} eq 'snapshot of the table' &&
			($s->error // '') =~ /^40001.*replaced/sx)
		{
			expect_answers($q, $answer_s, $s->start('ROLLBACK'));
			next;
		}
		push @others, $s;
	}
	return @others;
}

sub run_case
{
	my ($case) = @_;
	my $held = $case->{place} eq 'group' ? $rig->group('a') : $q;
	my (@prompt, @waiting, %refused);

	prepare($q, $case, $table, $shapes{ $case->{shape} });
	$q->settle;
	find_places($case);
	my %is_delayed = map { $_ => 1 } delayed_by_one_server($case);
	my @long = block($q, $case, $held);
	if ($case->{beside})
	{
		push @long, start($q, 2, 'move', $case, $case->{beside});
		wait_until($q, 'SELECT count(*) > 0 FROM mgrepl.moves WHERE retries > 0', @long);
	}

	# Those that have to wait begin first, because they must not delay the others either.
	for my $name (sort keys %bystanders)
	{
		my $exception = first { $name =~ $_->{bystander} && $_->{applies}->($case) } @exceptions;

		note("$case->{name}: $name is excepted, because $exception->{reason}") if $exception;
		if (!$exception && !$is_delayed{$name})
		{
			push @prompt, $name;
			next;
		}
		my @started = map { start($q, $_, $name, $case, @{ $bystanders{$name} }) } $q->all;
		push @{ $exception && $exception->{sqlstate} ? $refused{ $exception->{sqlstate} } //= [] : \@waiting }, @started;
	}
	expect_answers($q, $answer_s,
		map { my $name = $_; map { start($q, $_, $name, $case, @{ $bystanders{$name} }) } $q->all } @prompt);
	for my $sqlstate (keys %refused)
	{
		MgAsync::finish($answer_s, @{ $refused{$sqlstate} });
		expect_answers($q, 0, grep { ($_->error // '') !~ /^$sqlstate/ } @{ $refused{$sqlstate} });
	}

	# The bystanders must not have got their answers by ending the long work.
	wait_until($held, $at_gate, @long);
	open_gates();
	MgAsync::finish(MgCluster::limit_s(), values %sessions);
	expect_answers($q, 0, @long, except_outdated_snapshots($case, @waiting));
	return;
}

# Ends what a failed case has left behind, so that the next one can run.
sub recover
{
	open_gates();
	for my $s (MgAsync::finish($answer_s, values %sessions))
	{
		$_->sql($_ == $q ? $s->node : 1, 'SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid = ' . $s->pid)
		  for $plain, $q;
	}
	%sessions = ();
	$q->wait_sql(1, 'SELECT count(*) FROM mgrepl.moves', 0);
	return;
}

for my $n (keys @cases)
{
	my $case = $cases[$n];

	@problems = ();
	$case->{values} = { '@' => "t$n" };
	eval { run_case($case); 1 } or push @problems, $@;
	eval {
		recover() if @problems;
		$q->sql(1, "DROP TABLE IF EXISTS t$n");
		1;
	} or push @problems, $@;
	ok(!@problems, $case->{name}) or diag(join "\n", @problems);
}

%sessions = ();
$rig->wait_resolved;
$plain->node(1)->stop;
done_testing();
