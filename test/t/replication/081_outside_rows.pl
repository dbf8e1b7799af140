# What applications do outside of rows is on every node as well: NOTIFY reaches the
# listeners of all of them, and large objects are there.

use strict;
use warnings;

use Digest::MD5 qw(md5_hex);
use MgCluster;
use Test::More;

MgLogs::expect(qr/there is no transaction in progress/);

my $c = MgCluster->new(nodes => 3, calm => 1, setup => q{
CREATE TABLE news (id serial PRIMARY KEY, what text);
CREATE TABLE bulk (id int PRIMARY KEY);
CREATE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_notify('bulk', TG_OP); RETURN NULL; END $$;
CREATE TRIGGER tell AFTER INSERT OR DELETE ON bulk FOR EACH ROW EXECUTE FUNCTION tell();
ALTER TABLE bulk ENABLE ALWAYS TRIGGER tell;
});

# ---- NOTIFY ----
my %listener = map { $_ => $c->session($_) } $c->all;
my %heard = map { $_ => [] } $c->all;
$listener{$_}->run('LISTEN "News"; LISTEN bulk; LISTEN "end"') for $c->all;

# What node $i hears up to the next "end", as "channel payload"; then who said it.
sub hear
{
	my ($i, $end) = @_;
	my ($text, @pids) = ('');
	MgCluster::wait_for("notification $end on node $i", sub { ($text .= $listener{$i}->run('SELECT 1')->{out}) =~ /"end" with payload "$end"/ });
	my @all;
	push @all, [ $1, $2, $3 ] while $text =~ /notification "(\w+)"(?: with payload "([^"]*)")? received from server process with PID (\d+)/g;
	pop @all;
	return @all;
}

# Runs it in a session of node $i; all nodes hear this, and the same.
my $ends = 0;
sub all_hear
{
	my ($i, $sql, $expected, $name) = @_;
	my $s = $c->session($i);
	my $pid = $s->pid;
	my $r = $s->run($sql);
	ok($r->{ok}, "$name: it works") or diag($r->{err});
	$s->run('NOTIFY "end", ' . "'" . ++$ends . "'");
	for my $node ($c->all)
	{
		my @got = hear($node, $ends);
		is_deeply([ map { join ' ', $_->[0], $_->[1] // '' } @got ], $expected, "$name: node $node");
		is(scalar(grep { ($_->[2] == $pid) != ($node == $i) } @got), 0, "$name: the session's pid on its own node only") if $node == $i || $pid != 0;
	}
	$s->quit;
	return;
}

all_hear(1, 'NOTIFY "News"', ['News '], 'a transaction of nothing else');
all_hear(2, q{BEGIN; INSERT INTO news (what) VALUES ('a'); NOTIFY "News", 'b'; SELECT pg_notify('News', 'a'), pg_notify('News', 'b'), pg_notify('News', 'b'); COMMIT},
	[ 'News b', 'News a' ], 'beside rows, folded');
all_hear(3, q{BEGIN; NOTIFY "News", '1'; SAVEPOINT s; NOTIFY "News", '2'; NOTIFY "News", '3'; ROLLBACK TO s; NOTIFY "News", '3'; COMMIT; BEGIN; NOTIFY "News", '4'; ROLLBACK},
	[ 'News 1', 'News 3' ], 'a savepoint and a transaction that are rolled back');
all_hear(1, 'INSERT INTO bulk SELECT generate_series(1, 5000)', ['bulk INSERT'], 'a trigger for each row');
all_hear(2, q{BEGIN; UPDATE bulk SET id = 0 WHERE id = 1; NOTIFY "News", 'x'; UPDATE bulk SET id = 1 WHERE id = 2; DELETE FROM bulk WHERE id = 3; UPDATE bulk SET id = 2 WHERE id = 0; COMMIT},
	[ 'News x', 'bulk DELETE' ], 'in the middle of rows that change places');
all_hear(3, q{ALTER TABLE bulk ADD COLUMN v int; SELECT pg_notify('News', repeat('x', 7999))}, [ 'News ' . 'x' x 7999 ], 'the longest one, behind a statement');
all_hear(1, q{NOTIFY "News", 'same'; NOTIFY "News", 'same'; NOTIFY "News", 'same'}, [ ('News same') x 3 ], 'transactions that say the same');

all_hear(2, q{BEGIN; SET LOCAL parallel_setup_cost = 0; SET LOCAL parallel_tuple_cost = 0; SET LOCAL min_parallel_table_scan_size = 0; SELECT pg_notify('News', (count(*) > 0)::text) FROM bulk; COMMIT},
	['News true'], 'in a parallel query');

# All at once: one order for all, and whoever hears of a row finds it.
{
	my @say = map { my $node = $_; my $s = $c->session($node); $s->start(join '', map { "WITH n AS (INSERT INTO news (what) VALUES ('n$node') RETURNING id) SELECT pg_notify('News', id::text) FROM n\\g /dev/null\n" } 1 .. 100); $s } $c->all;
	my (%order, %missing);
	for my $node ($c->all)
	{
		my $text = '';
		MgCluster::wait_for("300 notifications on node $node", sub {
			my $new = $listener{$node}->run('SELECT 1')->{out};
			my @ids = $new =~ /"News" with payload "(\d+)"/g;
			push @{ $order{$node} }, @ids;
			$missing{$node} += @ids - $c->sql($node, 'SELECT count(*) FROM news WHERE id IN (' . join(',', 0, @ids) . ')');
			return @{ $order{$node} } == 300;
		});
	}
	$_->finish, $_->quit for @say;
	is($missing{$_}, 0, "node $_ has the row when it hears of it") for $c->all;
	is_deeply($order{$_}, $order{1}, "node $_ hears all in the order of node 1") for 2, 3;
	is($c->status($_, 'notifications_lost'), 0, "node $_ has lost none") for $c->all;
}
$listener{$_}->quit for $c->all;

# ---- large objects ----
$c->sql(1, q{
CREATE EXTENSION lo;
CREATE ROLE painter;
CREATE ROLE heir;
CREATE TABLE picture (id int PRIMARY KEY, image lo);
CREATE TRIGGER unlink BEFORE UPDATE OR DELETE ON picture FOR EACH ROW EXECUTE FUNCTION lo_manage(image);
});

sub brief { my ($content) = @_; return length($content) . ' ' . substr(md5_hex($content), 0, 4); }

# Number, owner and content of all.
sub objects_are
{
	my ($expected, $name) = @_;
	$c->settle;
	is($c->sql($_, q{SELECT string_agg(concat_ws(' ', oid, lomowner::regrole, length(lo_get(oid)), left(md5(lo_get(oid)), 4)), ', ' ORDER BY oid) FROM pg_largeobject_metadata}), $expected, "$name: node $_")
	  for $c->all;
	return;
}

{
	my $text = 'abc' x 5000;
	$c->sql(1, qq{SELECT lo_from_bytea(1, '$text')});
	objects_are('1 postgres ' . brief($text), 'made');
	$c->sql(2, q{SELECT lo_put(1, 4000, 'xyz')});
	$c->settle;
	substr($text, 4000, 3) = 'xyz';
	$c->sql(3, q{BEGIN; SELECT lo_open(1, 131072); SELECT lo_lseek(0, 20000, 0); SELECT lowrite(0, 'behind a hole'); SAVEPOINT s; SELECT lo_truncate(0, 0); SELECT lo_unlink(1); ROLLBACK TO s; COMMIT});
	$text .= "\0" x (20000 - length $text) . 'behind a hole';
	objects_are('1 postgres ' . brief($text), 'written from all nodes');
	$c->sql(1, q{BEGIN; SELECT lo_open(1, 131072); SELECT lo_truncate(0, 5000); SELECT lo_lseek(0, 30000, 0); SELECT lowrite(0, 'x'); COMMIT});
	$text = substr($text, 0, 5000) . "\0" x 25000 . 'x';
	objects_are('1 postgres ' . brief($text), 'cut, and longer again');
	$c->sql(2, q{BEGIN; SELECT lo_unlink(1); SELECT lo_create(1); SELECT lo_put(1, 0, 'new'); SELECT lo_create(2); SELECT lo_unlink(2); COMMIT});
	objects_are('1 postgres ' . brief('new'), 'dropped and made anew');
}

# Rights and owners, in one transaction with what is written; and what goes with its owner.
$c->sql(2, q{BEGIN; SELECT lo_from_bytea(2, 'a'); ALTER LARGE OBJECT 2 OWNER TO painter; GRANT UPDATE ON LARGE OBJECT 2 TO heir; COMMENT ON LARGE OBJECT 2 IS 'words'; SELECT lo_put(2, 1, 'b'); COMMIT;
SET ROLE painter; SELECT lo_from_bytea(3, 'c')});
objects_are('1 postgres ' . brief('new') . ', 2 painter ' . brief('ab') . ', 3 painter ' . brief('c'), 'owners');
$c->sql(3, q{BEGIN; ALTER LARGE OBJECT 2 OWNER TO heir; SELECT lo_put(3, 0, 'd'); DROP OWNED BY painter; DROP ROLE painter; SELECT lo_put(2, 2, 'c'); COMMIT});
objects_are('1 postgres ' . brief('new') . ', 2 heir ' . brief('abc'), 'an owner who goes');

# Its owner gets another name while its COMMIT waits for just that.
{
	my ($s, $other) = map { $c->session($_) } 1, 2;
	$c->sql(1, 'CREATE ROLE before');
	$c->settle;
	$s->run('SET ROLE before; BEGIN; SELECT lo_create(4)');
	$other->run('BEGIN; ALTER ROLE before RENAME TO behind');
	$s->start('COMMIT');
	$c->wait_sql(1, q{SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'COMMIT%' AND state = 'active' AND wait_event_type = 'Lock'}, 1);
	ok($other->run('COMMIT')->{ok}, 'an owner is renamed');
	is($s->finish->{sqlstate}, '40001', 'and who makes an object for him begins anew');
	$_->quit for $s, $other;
}

# Only names of roles are in the way of who makes objects, not all that is defined meanwhile.
{
	my ($s, $other) = map { $c->session(1) } 1, 2;
	my $often = 'DO $$ BEGIN FOR i IN 1 .. 200 LOOP %s; COMMIT; END LOOP; END $$';
	$s->start(sprintf $often, q{CREATE OR REPLACE FUNCTION busy() RETURNS int LANGUAGE sql AS 'SELECT 1'});
	$other->start(sprintf $often, 'PERFORM lo_creat(0)');
	ok($_->finish->{ok}, 'objects are made while definitions change') for $other, $s;
	$_->quit for $s, $other;
	$c->sql(1, 'SELECT lo_unlink(oid) FROM pg_largeobject_metadata WHERE oid > 4');
}

# Opened here, and dropped by another node: nothing is left of it for who makes it anew.
{
	my $s = $c->session(1);
	$c->sql(1, q{SELECT lo_from_bytea(4, 'old')});
	$s->run('BEGIN; SELECT lo_open(4, 131072)');
	$c->settle;
	$c->sql(2, 'SELECT lo_unlink(4)');
	$c->settle;
	is($s->run(q{SELECT lowrite(0, 'astray')})->{sqlstate}, '42704', 'written to when it is gone');
	$s->run('COMMIT');
	$s->quit;
	$c->sql(1, 'SELECT lo_create(4)');
	$c->settle;
	is($c->sql($_, 'SELECT length(lo_get(4))'), 0, "made anew: node $_") for $c->all;
	$c->sql(1, 'SELECT lo_unlink(4)');
}

# Two nodes at once: the same object, and the same number.
for my $sql (q{SELECT lo_put(1, 90000, 'far')}, 'SELECT lo_create(7)')
{
	my $s = $c->session(1);
	$s->run('BEGIN');
	ok($s->run($sql =~ s/90000/0/r)->{ok}, "node 1, in a transaction: $sql");
	ok($c->try(2, $sql)->{ok}, 'node 2 at the same time');
	$c->settle;
	is($s->run('COMMIT')->{sqlstate}, '40001', 'the one that commits later is told');
	$s->run('ROLLBACK');
	$s->quit;
}
$c->same_content('after conflicts');

# What applications use: the client's interface, the trigger of contrib/lo, vacuumlo, pg_dump and pg_restore.
{
	my $node = $c->node(2);
	my @at = ('-p', $node->port, '-h', $node->host);
	my $dump = PostgreSQL::Test::Utils::tempdir() . '/dump';
	my $file = __FILE__;
	$c->sql(1, 'SELECT lo_unlink(oid) FROM pg_largeobject_metadata');
	$c->settle;
	$c->sql(2, "\\lo_import $file\nINSERT INTO picture VALUES (0, :LASTOID)");
	$c->sql(3, q{INSERT INTO picture SELECT g, lo_from_bytea(0, decode(repeat(md5(g::text), 200), 'hex')) FROM generate_series(1, 50) g});
	$c->sql(2, q{INSERT INTO picture SELECT g, lo_from_bytea(0, 'two') FROM generate_series(51, 100) g});
	$c->settle;
	$c->sql(1, q{DELETE FROM picture WHERE id % 10 = 5; UPDATE picture SET image = lo_creat(-1) WHERE id = 1});
	$c->settle;
	is($c->sql($_, 'SELECT count(*), sum(length(lo_get(image))) FROM picture') . '|' . $c->sql($_, 'SELECT count(*) FROM pg_largeobject_metadata'),
		join('|', 91, 44 * 3200 + 45 * 3 + -s $file, 91), "a table of large objects: node $_") for $c->all;
	$c->sql(3, 'SELECT lo_creat(0) FROM generate_series(1, 10)');
	$c->settle;
	$node->command_ok([ 'vacuumlo', @at, 'postgres' ], 'vacuumlo');
	$c->settle;
	is($c->sql($_, 'SELECT count(*) FROM pg_largeobject_metadata'), 91, "takes what nothing refers to: node $_") for $c->all;

	my $content = q{SELECT sum(hashtext(encode(lo_get(image), 'hex'))) FROM picture};
	my $before = $c->sql(1, $content);
	$node->command_ok([ 'pg_dump', '-Fc', '-b', '-t', 'picture', '-f', $dump, @at, 'postgres' ], 'pg_dump');
	$c->sql(1, 'SELECT lo_unlink(oid) FROM pg_largeobject_metadata; DROP TABLE picture');
	$c->settle;
	$node->command_ok([ 'pg_restore', '-1', @at, '-d', 'postgres', $dump ], 'pg_restore');
	$c->settle;
	is($c->sql($_, $content), $before, "all is there again: node $_") for $c->all;
}

done_testing();
