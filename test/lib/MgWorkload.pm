# MgWorkload - generates concurrent workloads of the kind that ORMs and people write, for MgClients.
#
# On one server, their outcome must not depend on timing.  So transactions lock rows in a consistent
# order, a migration locks one table of the application, and the changes commute.
#
# A long transaction joins many short ones, and cannot keep that order.  The rows of all tables are
# therefore divided into zones, and each zone belongs to one team of clients.  A long transaction first
# locks its team.  A client that is alone in its team must get exactly the answers of one server.

package MgWorkload;

use strict;
use warnings;

use List::Util qw(shuffle);
use MgForms;
use MgFunctions;

# Statements in a transaction.  "natural" leaves the transactions as they are written below.
our @lengths = ('natural', 1, 100, 10_000);

# The major version of the servers.  It decides which statements exist.
our $major = 0;

my ($transactions, $migrations, $accounts, $desks, $zone_keys) = (16, 3, 12, 40, 100_000);

our $schema = q{
CREATE TABLE team (id int PRIMARY KEY);
CREATE TABLE account (id int PRIMARY KEY, balance int NOT NULL DEFAULT 0);
CREATE TABLE entry (id bigserial PRIMARY KEY, account int NOT NULL REFERENCES account, amount int);
CREATE TABLE counter (name text PRIMARY KEY, n int NOT NULL);
CREATE TABLE note (id serial PRIMARY KEY, owner int, seen bool NOT NULL DEFAULT false);
CREATE TABLE person (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, mail text UNIQUE);
CREATE TABLE cart (id int PRIMARY KEY, changes int NOT NULL DEFAULT 0);
CREATE TABLE line (id serial PRIMARY KEY, cart int REFERENCES cart ON DELETE CASCADE);
CREATE TABLE desk (id int PRIMARY KEY, uses int NOT NULL DEFAULT 0);
CREATE TABLE job (id serial PRIMARY KEY, zone int, done bool NOT NULL DEFAULT false);
CREATE TABLE item (id int PRIMARY KEY, stock int NOT NULL DEFAULT 0);
CREATE TABLE goods (tenant int, id int, sold int NOT NULL DEFAULT 0, PRIMARY KEY (tenant, id));
CREATE TABLE sale (tenant int, id uuid DEFAULT gen_random_uuid(), goods int, PRIMARY KEY (tenant, id),
  FOREIGN KEY (tenant, goods) REFERENCES goods);
CREATE TABLE tag (tenant int, id int, n int CHECK (n >= 0), PRIMARY KEY (tenant, id));
CREATE TABLE setting (zone int, n int);
CREATE TABLE import (id int PRIMARY KEY, n int);
CREATE TABLE ticket (id serial PRIMARY KEY, zone int, previous int CHECK (previous < id));
CREATE TABLE audit (what text);
CREATE TABLE history (owner int, n int, at timestamptz DEFAULT now());
CREATE TABLE event (day int, kind int, n int, PRIMARY KEY (day, kind)) PARTITION BY LIST (day);
CREATE TABLE event_1 PARTITION OF event FOR VALUES IN (1);
CREATE TABLE event_2 PARTITION OF event FOR VALUES IN (2);
CREATE VIEW overdrawn AS SELECT id, balance FROM account WHERE balance < 0;
CREATE FUNCTION deposit(a int, n int) RETURNS void LANGUAGE plpgsql AS
  'BEGIN UPDATE account SET balance = balance + n WHERE id = a;
         INSERT INTO entry (account, amount) VALUES (a, n); END';
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS
  'BEGIN INSERT INTO audit (what) VALUES (TG_OP); RETURN NULL; END';
CREATE TRIGGER audit AFTER UPDATE OF changes ON cart FOR EACH ROW EXECUTE FUNCTION audit();
};

# Without these, the time for a long transaction would grow with the square of its length.
my $indexes = join '', map { "CREATE INDEX ON $_;" }
  'entry (account)', 'note (owner)', 'line (cart)', 'job (zone, id)', 'setting (zone)', 'ticket (zone, id)',
  'history (owner)';

# What every order of the transactions leaves behind.
our $totals = q{SELECT
  (SELECT array_agg(balance ORDER BY id) FROM account), (SELECT (count(*), sum(amount)) FROM entry),
  (SELECT array_agg(n ORDER BY name) FROM counter), (SELECT (count(*), every(seen)) FROM note),
  (SELECT count(*) FROM person), (SELECT sum(changes) FROM cart), (SELECT count(*) FROM line),
  (SELECT sum(uses) FROM desk),
  (SELECT count(*) FROM job), (SELECT sum(stock) FROM item), (SELECT array_agg(n ORDER BY zone) FROM setting),
  (SELECT count(*) FROM audit), (SELECT sum(n) FROM event), (SELECT sum(n) FROM import),
  (SELECT array_agg(sold ORDER BY tenant, id) FROM goods), (SELECT count(*) FROM sale), (SELECT sum(n) FROM tag),
  (SELECT (count(*), sum(n)) FROM history)};

sub number { my ($max) = @_; return 1 + int rand $max; }
sub one_of { my @choices = @_; return $choices[ rand @choices ]; }
sub statement { my ($sql, @values) = @_; return { sql => $sql, values => \@values }; }
sub pause { my ($max_ms) = @_; return { pause => number($max_ms) / 1000 }; }

# The state of the generator: for the workload, the client and the transaction
my ($serial, $two_phase, $length, $is_long, $zones_per_team, $items);
my ($home, $form);
my $zone;

sub in_zone { my ($n) = @_; return $zone * $zone_keys + $n; }
sub key { my ($max) = @_; return in_zone(number($max)); }

sub ascending
{
	my ($n, $max) = @_;
	return map { in_zone($_) } sort { $a <=> $b } (shuffle 1 .. $max)[ 0 .. $n - 1 ];
}

# A client mostly works for the tenant of its node.
sub tenant { return rand() < 0.75 ? in_zone($home) : key(3); }

# Returns a number of rows to insert, which is small if the statement runs thousands of times.
sub rows { my ($n) = @_; return $is_long ? 1 + $n % 3 : $n; }

# The statements of transaction() are also correct if each commits by itself.  Those of atomic() are not.
sub transaction { my @statements = @_; return { statements => \@statements }; }
sub atomic { my @statements = @_; return { statements => \@statements, atomic => 1 }; }

sub in_savepoint
{
	my ($rolls_back, @statements) = @_;
	return (statement('SAVEPOINT s'), @statements, $rolls_back ? statement('ROLLBACK TO s') : (), statement('RELEASE s'));
}

my $credit = 'UPDATE account SET balance = balance + $1 WHERE id = $2';
my $book = 'INSERT INTO entry (account, amount) VALUES ($1, $2) RETURNING id';

# Kind of transaction => [ the tables that migrations then alter, its generator ]
my %work = (
	transfer => [ 'account entry', sub {
		my ($n, $from, $to) = (number(99), ascending(2, $accounts));
		transaction(statement($credit, -$n, $from), statement($credit, $n, $to), statement($book, $to, $n));
	} ],
	function => [ 'account entry', sub { transaction(statement('SELECT deposit($1, 5)', key($accounts))) } ],
	rising_ids => [ 'account', sub {
		atomic(statement('SELECT pg_advisory_xact_lock($1::bigint)', in_zone(77)),
			statement('INSERT INTO ticket (zone, previous) '
				  . 'SELECT $1::int, (SELECT max(id) FROM ticket WHERE zone = $1) FROM generate_series(1, $2)',
				$zone, rows(one_of(1, 3, 40))));
	} ],
	child_row => [ 'account entry', sub { transaction(statement($book, key($accounts), 1)) } ],
	locked_range => [ 'account', sub {
		my @range = ascending(2, $accounts);
		atomic(statement('SELECT id FROM account WHERE id BETWEEN $1 AND $2 ORDER BY id FOR UPDATE', @range),
			statement('UPDATE account SET balance = balance + 1 WHERE id BETWEEN $1 AND $2', @range));
	} ],
	read_then_write => [ 'account', sub {
		my $id = key($accounts);
		transaction(statement('SELECT balance FROM account WHERE id = $1 + 1', $id - 1), statement($credit, 1, $id));
	} ],
	savepoint => [ 'account', sub {
		my ($id, $other) = ascending(2, $accounts);
		atomic(statement($credit, 1, $id), in_savepoint(one_of(0, 1), statement($credit, 1, $other)));
	} ],
	rollback => [ 'account', sub {
		+{ %{ atomic(statement($credit, 7, key($accounts))) }, rolls_back => 1 };
	} ],
	report => [ 'account entry', sub {
		transaction(statement('SELECT count(*) FROM overdrawn WHERE id BETWEEN $1 AND $2', key(3), in_zone($accounts)),
			statement('SELECT sum(amount) FROM entry WHERE account = $1', key($accounts)));
	} ],
	copy => [ 'entry', sub {
		my ($id, $n) = (key($accounts), rows(number(200)));
		transaction({ %{ statement('COPY entry (account, amount) FROM STDIN') },
				data      => "$id\t1\n" x $n,
				as_insert => statement('INSERT INTO entry (account, amount) SELECT $1, 1 FROM generate_series(1, $2)', $id, $n) });
	} ],
	upsert => [ 'counter', sub {
		transaction(statement('INSERT INTO counter (name, n) VALUES ($1, 1), ($2, 1), ($3, 1) '
				  . 'ON CONFLICT (name) DO UPDATE SET n = counter.n + excluded.n', ascending(3, 9)));
	} ],
	mark_all => [ 'note', sub {
		my $owner = key(2);
		(transaction(statement('INSERT INTO note (owner) SELECT $1 FROM generate_series(1, $2)', $owner, rows(one_of(1, 1, 3, 150)))),
			transaction(statement('UPDATE note SET seen = true WHERE owner = $1 AND NOT seen', $owner)));
	} ],
	sign_up => [ 'person', sub {
		# Without a savepoint, a duplicate would end a long transaction early.
		my $mail = $is_long && $form ne 'savepoints' ? 'c' . ++$serial : 'a' . key(20);
		transaction(statement('INSERT INTO person (mail) VALUES ($1)', $mail));
	} ],
	get_or_create => [ 'person', sub {
		my $mail = 'b' . key(20);
		return transaction(statement('INSERT INTO person (mail) VALUES ($1) '
				  . 'ON CONFLICT (mail) DO SELECT RETURNING length(mail)', $mail))
		  if $major >= 19 && one_of(0, 1);
		transaction(statement('INSERT INTO person (mail) VALUES ($1) ON CONFLICT DO NOTHING', $mail),
			statement('SELECT 1 / count(*) FROM person WHERE mail = $1', $mail));
	} ],
	replace_children => [ 'cart line audit', sub {
		my $cart = key(3);
		atomic(statement('UPDATE cart SET changes = changes + 1 WHERE id = $1', $cart),
			statement('DELETE FROM line WHERE cart = $1', $cart),
			statement('INSERT INTO line (cart) VALUES ($1), ($1), ($1)', $cart));
	} ],
	cascade => [ 'cart line', sub {
		my $cart = -(++$serial);
		(transaction(statement('INSERT INTO cart (id) VALUES ($1)', $cart),
				statement('INSERT INTO line (cart) VALUES ($1), ($1)', $cart)),
			transaction(statement('DELETE FROM cart WHERE id = $1', $cart)));
	} ],
	queue => [ 'job', sub {
		# With IN, some plans run the subquery again for each row, and update more rows than the limit.
		(transaction(statement('INSERT INTO job (zone) VALUES ($1), ($1)', $zone)),
			transaction(statement('UPDATE job SET done = true WHERE id = ANY (ARRAY'
					  . '(SELECT id FROM job WHERE zone = $1 AND NOT done ORDER BY id LIMIT $2 FOR UPDATE SKIP LOCKED))',
					$zone, number(3))),

			# There are more desks than clients, so each statement must find a free one.  The delay lets clients meet.
			transaction(statement('UPDATE desk SET uses = uses + 1 WHERE id = '
					  . '(SELECT id FROM desk WHERE id BETWEEN $1 AND $2 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED)'
					  . ($is_long ? '' : ' RETURNING pg_sleep(0.03)'),
					in_zone(1), in_zone($desks))));
	} ],
	keyless => [ 'setting', sub {
		transaction(rand() < 0.5 ? statement('SELECT n FROM setting WHERE zone = $1 FOR UPDATE', $zone) : (),
			statement('UPDATE setting SET n = n + $1 WHERE zone = $2', number(5), $zone));
	} ],
	history => [ 'history', sub {
		my $owner = key(3);
		transaction(statement('INSERT INTO history (owner, n) VALUES ($1, $2) RETURNING n', $owner, number(3)),
			rand() < 0.3 ? statement('SELECT 1 / count(*), sum(n) FROM history WHERE owner = $1', $owner) : ());
	} ],
	partitioned => [ 'event', sub {
		transaction(statement('INSERT INTO event (day, kind, n) VALUES ($1, $2, 1) '
				  . 'ON CONFLICT (day, kind) DO UPDATE SET n = event.n + 1', number(2), key(3)));
	} ],
	advisory => [ 'counter', sub {
		atomic(statement('SELECT pg_advisory_xact_lock($1::bigint)', in_zone(1)),
			statement('MERGE INTO counter USING (SELECT $1::text) s (name) ON s.name = counter.name '
				  . 'WHEN MATCHED THEN UPDATE SET n = n + 1 WHEN NOT MATCHED THEN INSERT (name, n) VALUES (s.name, 1)',
				'm' . key(5)));
	} ],
	tenant_sale => [ 'goods sale', sub {
		my ($tenant, @ids) = (tenant(), ascending(number(2), 4));
		transaction(map {
			(statement('UPDATE goods SET sold = sold + 1 WHERE tenant = $1 AND id = $2', $tenant, $_),
				rand() < 0.5 ? statement('INSERT INTO sale (tenant, goods) VALUES ($1, $2)', $tenant, $_) : ())
		} @ids);
	} ],
	tenant_batch => [ 'goods', sub {
		my $tenant = tenant();
		atomic(statement('SELECT id FROM goods WHERE tenant = $1 ORDER BY id FOR UPDATE', $tenant),
			statement('UPDATE goods SET sold = sold + 2 WHERE tenant = $1', $tenant));
	} ],
	tenant_tag => [ 'tag', sub {
		my @key = (tenant(), number(6));
		(transaction(statement('INSERT INTO tag (tenant, id, n) VALUES ($1, $2, 2) '
					  . 'ON CONFLICT (tenant, id) DO UPDATE SET n = tag.n + 2', @key)),
			transaction(statement('UPDATE tag SET n = n - 1 WHERE tenant = $1 AND id = $2', @key)));
	} ],
	stock => [ 'item', sub { transaction(statement('UPDATE item SET stock = stock - 1 WHERE id = $1', key($items))) } ]);

# The statements of a migration of table $t.  $new is an unused name.
sub migration
{
	my ($t, $new) = @_;
	my $add = "ALTER TABLE $t ADD COLUMN $new int";

	# DROP locks the referencing table first, and a DELETE of a cart locks it last.
	my @drop = $t eq 'cart' ? ('BEGIN', 'LOCK TABLE cart', "DROP TABLE $new", 'COMMIT') : "DROP TABLE $new";
	my @choices = (
		[ "$add NOT NULL DEFAULT 0", "ALTER TABLE $t DROP COLUMN $new" ],
		[ 'BEGIN', $add, "UPDATE $t SET $new = 1", q{SELECT pg_logical_emit_message(true, 'backfill', '')},
			"ALTER TABLE $t ALTER $new SET DEFAULT 1", 'COMMIT' ],
		[ 'BEGIN', $add, "ALTER TABLE $t RENAME $new TO ${new}_b", one_of('COMMIT', 'ROLLBACK') ],
		[ $add, "CREATE INDEX $new ON $t ($new)", "DROP INDEX $new" ],
		[ "$add NOT NULL DEFAULT length(current_setting('block_size'))", "ALTER TABLE $t ALTER $new TYPE bigint" ],
		[ "ALTER TABLE $t ADD CONSTRAINT $new CHECK (true) NOT VALID", "ALTER TABLE $t VALIDATE CONSTRAINT $new" ],
		[ 'BEGIN', "CREATE TYPE $new AS ENUM ('a')", "ALTER TABLE $t ADD COLUMN $new $new", 'COMMIT' ],
		[ 'BEGIN', "CREATE TABLE $new (id serial PRIMARY KEY)", "INSERT INTO $new DEFAULT VALUES", 'COMMIT' ],
		[ 'BEGIN', "LOCK TABLE $t IN SHARE MODE", "SELECT count(*) FROM $t", 'COMMIT' ],
		[ "COMMENT ON TABLE $t IS '$new'", "GRANT SELECT ON $t TO PUBLIC", "ANALYZE $t" ],
		$t eq 'event' ? [ "CREATE TABLE $new PARTITION OF event FOR VALUES IN (-$serial)", "DROP TABLE $new" ]
		: [ $add, "CREATE INDEX CONCURRENTLY ON $t ($new)" ],
		$t =~ /^(?:account|cart|person)$/ ? [ "CREATE TABLE $new (id int PRIMARY KEY REFERENCES $t)", @drop ] : ());

	return map { (pause(20), statement($_)) } @{ one_of(@choices) };
}

# ---- lengths ----

# Returns the transactions of one piece of work in one of the team's zones.
sub draw
{
	my ($team, @kinds) = @_;
	my $kind = one_of(@kinds);

	$zone = $team * $zones_per_team + int rand $zones_per_team;
	my @drawn = $work{$kind}[1]->();
	$_->{kind} = $kind for map { @{ $_->{statements} } } @drawn;
	return @drawn;
}

# Returns the parts as one transaction for MgClients, in the client's form.
sub render
{
	my ($kind, $rolls_back, @parts) = @_;
	my $name = 'x' . ++$serial;
	my @end = $rolls_back ? 'ROLLBACK'
	  : rand() < $two_phase ? ("PREPARE TRANSACTION '$name'", "COMMIT PREPARED '$name'")
	  :                       'COMMIT';
	my $bare = $end[0] eq 'COMMIT' && ($length eq '1' || rand() < 0.4);

	return { kind => $kind, steps => [ $MgForms::forms{$form}{steps}->({ parts => \@parts, end => \@end, bare => $bare }) ] };
}

sub short_transactions
{
	my ($team, @kinds) = @_;

	# A session takes some shortcuts only for a statement that it has run before.
	my @drawn = map { draw($team, @kinds) } 1 .. $transactions * (@kinds > 5 ? 4 : 1);

	@drawn = map { $_->{atomic} ? $_ : map { transaction($_) } @{ $_->{statements} } } @drawn if $length eq '1';
	return map { render($_->{statements}[0]{kind}, $_->{rolls_back}, $_->{statements}) } @drawn;
}

sub long_transaction
{
	my ($team, @kinds) = @_;
	my @parts = [ statement('SELECT id FROM team WHERE id = $1 FOR UPDATE', $team) ];
	my $n = 1;

	while ($n < $length)
	{
		for my $drawn (draw($team, @kinds))
		{
			push @parts, $drawn->{rolls_back} ? [ in_savepoint(1, @{ $drawn->{statements} }) ] : $drawn->{statements};
			$n += @{ $parts[-1] };
		}
	}
	return render('long', 0, @parts);
}

# ---- clients ----

# Returns a client on a random node.  $generator returns its transactions.
sub client
{
	my ($its_form, $generator, %more) = @_;

	($home, $form) = (number(3), $its_form);
	return { node => $home, form => $form, protocol => one_of(@{ $MgForms::forms{$form}{protocols} }),
		transactions => [ $generator->() ], %more };
}

# Team 0 has several clients, and each other team has one.
sub worker
{
	my ($its_form, $team, @kinds) = @_;
	my $generator = sub {
		return short_transactions($team, @kinds) if !$is_long;
		return map { long_transaction($team, @kinds) } 1 .. ($length > 100 ? 1 : 3);
	};
	return client($its_form, $generator, alone => $team > 0);
}

sub migrator
{
	my @tables = @_;

	return if !@tables;
	return client(literal => sub {
		map { +{ kind => 'migration', steps => [ migration(one_of(@tables), 'm' . ++$serial) ] } } 1 .. $migrations;
	});
}

# Returns a client that runs each statement as a transaction.
sub batch
{
	my @statements = @_;
	return client(one_of(sort keys %MgForms::forms), sub {
		({ kind => 'batch', steps => [ pause(20) ] }, map { render('batch', 0, [$_]) } @statements);
	});
}

# Returns the SQL that fills the zones of so many teams.
sub initial_rows
{
	my ($teams) = @_;
	my $zones = "generate_series(0, $teams * $zones_per_team - 1) zone";
	my $base = "zone * $zone_keys";

	return qq{
	INSERT INTO team SELECT generate_series(0, $teams - 1);
	INSERT INTO account SELECT $base + generate_series(1, $accounts) FROM $zones;
	INSERT INTO cart SELECT $base + generate_series(1, 3) FROM $zones;
	INSERT INTO desk SELECT $base + generate_series(1, $desks) FROM $zones;
	INSERT INTO item SELECT $base + generate_series(1, $items) FROM $zones;
	INSERT INTO goods SELECT $base + tenant, $base + generate_series(1, 4) FROM $zones, generate_series(1, 3) tenant;
	INSERT INTO setting SELECT zone, 0 FROM $zones;};
}

# Table => a column that its functions get.  The values must not be negative.
my %argument_of = (account => 'id', entry => 'account', note => 'owner', person => 'id', line => 'id', job => 'zone',
	item => 'id', goods => 'id', sale => 'goods', tag => 'n', setting => 'n', event => 'n');

# Returns SQL that puts user functions into these tables.  The functions query and catch, but they
# reject a row only if they have caught an error.
sub functions_in
{
	my @tables = @_;
	my $sql = $MgFunctions::tables;

	MgFunctions::use_schema('app');
	for my $table (grep { $argument_of{$_} } @tables)
	{
		my $place = $MgFunctions::places{ one_of(qw(check generated index index predicate)) };
		$sql .= ($place->($table, $argument_of{$table}, pure => 1, quiet => 1, total => 1))[0];
	}
	return $sql;
}

# Most workloads have a few kinds of transactions, so that these often meet.
sub has_all_kinds { my ($seed) = @_; return $seed % 10 == 1; }

# Returns { title, setup, clients }, with a client for each form.  The SQL in "setup" runs after $schema.
sub generate
{
	my ($seed, $its_length) = @_;

	srand $seed * 2_654_435_761 % 2**32;
	($serial, $two_phase, $length) = (0, one_of(0, 0, 0.3), $its_length);
	$is_long = $length ne 'natural' && $length > 1;
	($zones_per_team, $items) = $is_long ? (1 + int($length / 200), 20) : (1, 300);

	my @kinds = has_all_kinds($seed) ? sort keys %work : (shuffle sort keys %work)[ 0 .. number(4) ];
	my %tables = map { $_ => 1 } map { split ' ', $work{$_}[0] } @kinds;
	my @tables = shuffle sort keys %tables;
	my @forms = shuffle sort keys %MgForms::forms;
	my @alone = $is_long ? splice @forms, 3 : $forms[0];
	my $setup = initial_rows(1 + @alone) . ($is_long ? $indexes : '');

	# Long transactions use tables in any order, and so would form cycles with two waiting migrations.
	my $migrators = one_of(0, 1, 1, $is_long ? 1 : 2);
	my @clients = ((map { worker($_, 0, @kinds) } @forms), map { worker($alone[$_], 1 + $_, @kinds) } 0 .. $#alone);

	for my $m (0 .. $migrators - 1)
	{
		push @clients, migrator(@tables[ grep { $_ % $migrators == $m } 0 .. $#tables ]);
	}

	# A statement on 11,000 rows takes a batch lock.
	if ($tables{item} && !$is_long)
	{
		$setup .= "INSERT INTO item SELECT generate_series($items + 1, 11000);" if one_of(0, 1);
		push @clients, batch(statement('UPDATE item SET stock = stock + $1', 2));
	}
	if ($is_long && $length > 100)
	{
		push @clients, batch(statement('INSERT INTO import SELECT generate_series(1, $1)', 11_000),
			statement('UPDATE import SET n = id % $1', 7));
	}

	# User functions prevent shortcuts, which the workload with all kinds must take.
	my $has_functions = $seed % 2 == 0;
	$setup .= functions_in(@tables) if $has_functions;

	my @traits = (has_all_kinds($seed) ? 'all kinds' : "@kinds", "$migrators migrating", $two_phase ? 'two-phase' : (),
		$has_functions ? 'functions' : ());
	return { title => "seed $seed, length $length (" . join('; ', @traits) . ')', setup => $setup, clients => \@clients };
}

1;
