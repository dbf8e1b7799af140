# MgWorkload - generates concurrent workloads of the kind that ORMs and people write, for MgClients.
#
# On one server, their outcome must not depend on timing.  So transactions lock rows in a consistent
# order, a migration locks one table of the application, and the changes commute.

package MgWorkload;

use strict;
use warnings;

use List::Util qw(shuffle);

my ($clients, $transactions, $migrations, $accounts) = (6, 16, 3, 12);

our $schema = qq{
CREATE TABLE account (id int PRIMARY KEY, balance int NOT NULL DEFAULT 0);
CREATE TABLE entry (id bigserial PRIMARY KEY, account int NOT NULL REFERENCES account, amount int);
CREATE TABLE counter (name text PRIMARY KEY, n int NOT NULL);
CREATE TABLE note (id serial PRIMARY KEY, owner int, seen bool NOT NULL DEFAULT false);
CREATE TABLE person (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, mail text UNIQUE);
CREATE TABLE cart (id int PRIMARY KEY, changes int NOT NULL DEFAULT 0);
CREATE TABLE line (id serial PRIMARY KEY, cart int REFERENCES cart ON DELETE CASCADE);
CREATE TABLE job (id serial PRIMARY KEY, done bool NOT NULL DEFAULT false);
CREATE TABLE item (id int PRIMARY KEY, stock int NOT NULL DEFAULT 0);
CREATE TABLE goods (tenant int, id int, sold int NOT NULL DEFAULT 0, PRIMARY KEY (tenant, id));
CREATE TABLE sale (tenant int, id uuid DEFAULT gen_random_uuid(), goods int, PRIMARY KEY (tenant, id),
  FOREIGN KEY (tenant, goods) REFERENCES goods);
CREATE TABLE tag (tenant int, id int, n int CHECK (n >= 0), PRIMARY KEY (tenant, id));
CREATE TABLE setting (n int);
CREATE TABLE ticket (id serial PRIMARY KEY, previous int CHECK (previous < id));
CREATE TABLE audit (what text);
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
INSERT INTO account SELECT generate_series(1, $accounts);
INSERT INTO cart SELECT generate_series(1, 3);
INSERT INTO goods SELECT * FROM generate_series(1, 3) tenant, generate_series(1, 4) id;
INSERT INTO setting VALUES (0);
};

# What every order of the transactions leaves behind.
our $totals = q{SELECT
  (SELECT array_agg(balance ORDER BY id) FROM account), (SELECT (count(*), sum(amount)) FROM entry),
  (SELECT array_agg(n ORDER BY name) FROM counter), (SELECT (count(*), every(seen)) FROM note),
  (SELECT count(*) FROM person), (SELECT sum(changes) FROM cart), (SELECT count(*) FROM line),
  (SELECT count(*) FROM job), (SELECT sum(stock) FROM item), (SELECT n FROM setting),
  (SELECT count(*) FROM audit), (SELECT sum(n) FROM event),
  (SELECT array_agg(sold ORDER BY tenant, id) FROM goods), (SELECT count(*) FROM sale), (SELECT sum(n) FROM tag)};

sub number { my ($max) = @_; return 1 + int rand $max; }
sub one_of { my @choices = @_; return $choices[ rand @choices ]; }
sub statement { my ($sql, @values) = @_; return { sql => $sql, values => \@values }; }
sub pause { my ($max_ms) = @_; return { pause => number($max_ms) / 1000 }; }

sub ascending
{
	my ($n, $max) = @_;
	my @sorted = sort { $a <=> $b } (shuffle 1 .. $max)[ 0 .. $n - 1 ];
	return @sorted;
}

my ($serial, $two_phase, $home);

# A client mostly works for the tenant of its node.
sub tenant { return rand() < 0.75 ? $home : number(3); }

sub transaction
{
	my @steps = @_;
	my $name = 'x' . ++$serial;

	return @steps if @steps == 1 && rand() < 0.4;
	@steps = (statement('BEGIN'), map { ($_, rand() < 0.3 ? pause(8) : ()) } @steps);
	return (@steps, statement('COMMIT')) if rand() >= $two_phase;
	return (@steps, statement("PREPARE TRANSACTION '$name'"), statement("COMMIT PREPARED '$name'"));
}

my $credit = 'UPDATE account SET balance = balance + $1 WHERE id = $2';
my $book = 'INSERT INTO entry (account, amount) VALUES ($1, $2) RETURNING id';

# Kind of transaction => [ the tables that migrations then alter, its generator ]
my %work = (
	transfer => [ 'account entry', sub {
		my ($n, $from, $to) = (number(99), ascending(2, $accounts));
		transaction(statement($credit, -$n, $from), statement($credit, $n, $to), statement($book, $to, $n));
	} ],
	function => [ 'account entry', sub { transaction(statement('SELECT deposit($1, 5)', number($accounts))) } ],
	rising_ids => [ 'account', sub {
		transaction(statement('SELECT pg_advisory_xact_lock(77)'),
			statement('INSERT INTO ticket (previous) SELECT (SELECT max(id) FROM ticket) FROM generate_series(1, $1)',
				one_of(1, 3, 40)));
	} ],
	child_row => [ 'account entry', sub { transaction(statement($book, number($accounts), 1)) } ],
	locked_range => [ 'account', sub {
		my @range = ascending(2, $accounts);
		transaction(statement('SELECT id FROM account WHERE id BETWEEN $1 AND $2 ORDER BY id FOR UPDATE', @range),
			statement('UPDATE account SET balance = balance + 1 WHERE id BETWEEN $1 AND $2', @range));
	} ],
	read_then_write => [ 'account', sub {
		my $id = number($accounts);
		transaction(statement('SELECT balance FROM account WHERE id = $1', $id), statement($credit, 1, $id));
	} ],
	savepoint => [ 'account', sub {
		my ($id, $other) = ascending(2, $accounts);
		transaction(statement($credit, 1, $id), statement('SAVEPOINT s'), statement($credit, 1, $other),
			statement(one_of('ROLLBACK TO s', 'RELEASE s')));
	} ],
	rollback => [ 'account', sub {
		(statement('BEGIN'), statement($credit, 7, number($accounts)), pause(8), statement('ROLLBACK'));
	} ],
	report => [ 'account entry', sub {
		transaction(statement('SELECT count(*) FROM overdrawn WHERE id > $1', number(3)),
			statement('SELECT sum(amount) FROM entry WHERE account = $1', number($accounts)));
	} ],
	copy => [ 'entry', sub {
		transaction({ %{ statement('COPY entry (account, amount) FROM STDIN') },
				data => join '', (number($accounts) . "\t1\n") x number(200) });
	} ],
	upsert => [ 'counter', sub {
		transaction(statement('INSERT INTO counter (name, n) VALUES ($1, 1), ($2, 1), ($3, 1) '
				  . 'ON CONFLICT (name) DO UPDATE SET n = counter.n + excluded.n', ascending(3, 9)));
	} ],
	mark_all => [ 'note', sub {
		my $owner = number(2);
		(transaction(statement('INSERT INTO note (owner) SELECT $1 FROM generate_series(1, $2)', $owner, one_of(1, 1, 3, 150))),
			transaction(statement('UPDATE note SET seen = true WHERE owner = $1 AND NOT seen', $owner)));
	} ],
	sign_up => [ 'person', sub { transaction(statement('INSERT INTO person (mail) VALUES ($1)', 'a' . number(20))) } ],
	get_or_create => [ 'person', sub {
		my $mail = 'b' . number(20);
		transaction(statement('INSERT INTO person (mail) VALUES ($1) ON CONFLICT DO NOTHING', $mail),
			statement('SELECT 1 / count(*) FROM person WHERE mail = $1', $mail));
	} ],
	replace_children => [ 'cart line audit', sub {
		my $cart = number(3);
		transaction(statement('UPDATE cart SET changes = changes + 1 WHERE id = $1', $cart),
			statement('DELETE FROM line WHERE cart = $1', $cart),
			statement('INSERT INTO line (cart) VALUES ($1), ($1), ($1)', $cart));
	} ],
	cascade => [ 'cart line', sub {
		my $cart = 100 + ++$serial;
		(transaction(statement('INSERT INTO cart (id) VALUES ($1)', $cart),
				statement('INSERT INTO line (cart) VALUES ($1), ($1)', $cart)),
			transaction(statement('DELETE FROM cart WHERE id = $1', $cart)));
	} ],
	queue => [ 'job', sub {
		(transaction(statement('INSERT INTO job (done) VALUES ($1), ($1)', 'f')),
			transaction(statement('UPDATE job SET done = true WHERE id IN '
					  . '(SELECT id FROM job WHERE NOT done ORDER BY id LIMIT $1 FOR UPDATE SKIP LOCKED)', number(3))));
	} ],
	keyless => [ 'setting', sub {
		transaction(rand() < 0.5 ? statement('SELECT n FROM setting FOR UPDATE') : (),
			statement('UPDATE setting SET n = n + $1', number(5)));
	} ],
	partitioned => [ 'event', sub {
		transaction(statement('INSERT INTO event (day, kind, n) VALUES ($1, $2, 1) '
				  . 'ON CONFLICT (day, kind) DO UPDATE SET n = event.n + 1', number(2), number(3)));
	} ],
	advisory => [ 'counter', sub {
		transaction(statement('SELECT pg_advisory_xact_lock($1::bigint)', 1),
			statement('MERGE INTO counter USING (SELECT $1::text) s (name) ON s.name = counter.name '
				  . 'WHEN MATCHED THEN UPDATE SET n = n + 1 WHEN NOT MATCHED THEN INSERT (name, n) VALUES (s.name, 1)',
				'm' . number(5)));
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
		transaction(statement('SELECT id FROM goods WHERE tenant = $1 ORDER BY id FOR UPDATE', $tenant),
			statement('UPDATE goods SET sold = sold + 2 WHERE tenant = $1', $tenant));
	} ],
	tenant_tag => [ 'tag', sub {
		my @key = (tenant(), number(6));
		(transaction(statement('INSERT INTO tag (tenant, id, n) VALUES ($1, $2, 2) '
					  . 'ON CONFLICT (tenant, id) DO UPDATE SET n = tag.n + 2', @key)),
			transaction(statement('UPDATE tag SET n = n - 1 WHERE tenant = $1 AND id = $2', @key)));
	} ],
	stock => [ 'item', sub { transaction(statement('UPDATE item SET stock = stock - 1 WHERE id = $1', number(300))) } ]);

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
		[ $add, "ALTER TABLE $t ALTER $new TYPE bigint" ],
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

sub client
{
	my (@list) = @_;
	my $node = $home;

	$home = number(3);    # of the next client
	return { node => $node, protocol => one_of(qw(simple extended prepared prepared)), transactions => \@list };
}

# Returns { title, setup, clients }.  The SQL in "setup" runs after $schema.
sub generate
{
	my ($seed) = @_;

	srand $seed * 2_654_435_761 % 2**32;
	($serial, $two_phase, $home) = (0, one_of(0, 0, 0.3), number(3));
	my @kinds = (shuffle sort keys %work)[ 0 .. number(4) ];
	my %tables = map { $_ => 1 } map { split ' ', $work{$_}[0] } @kinds;
	my @tables = shuffle sort keys %tables;
	my $migrators = one_of(0, 1, 1, 2);
	my @scripts = map {
		client(map { +{ kind => $_, steps => [ $work{$_}[1]->() ] } } map { one_of(@kinds) } 1 .. $transactions)
	} 1 .. $clients;

	for my $m (0 .. $migrators - 1)
	{
		my @own = @tables[ grep { $_ % $migrators == $m } 0 .. $#tables ] or next;
		push @scripts,
		  client(map { +{ kind => 'migration', steps => [ migration(one_of(@own), 'm' . ++$serial) ] } } 1 .. $migrations);
	}

	# The larger batch exceeds the limit on row locks.
	my $items = $tables{item} ? one_of(300, 11_000) : 0;
	push @scripts, client({ kind => 'batch', steps => [ pause(20), transaction(statement('UPDATE item SET stock = stock + $1', 2)) ] })
	  if $items;
	return {
		title   => "seed $seed (@kinds; $migrators migrating" . ($two_phase ? '; two-phase)' : ')'),
		setup   => "INSERT INTO item SELECT generate_series(1, $items);",
		clients => \@scripts };
}

1;
