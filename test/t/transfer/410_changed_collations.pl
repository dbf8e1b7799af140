# A node whose collations have changed rebuilds its indexes before it applies, at a restart and on
# a fresh copy.  If it cannot, it closes that database until the cause is removed.
#
# A new ICU is simulated in the node's own catalogs: an old version, and other rules from the next
# start on.  The libc locale is C.utf8 under a name that has a version.

use strict;
use warnings;

use Cwd;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/version mismatch/, qr/mgrepl: snapshot:/, qr/database locale is incompatible/);

my ($configure) = run_command([qw(pg_config --configure)]);
plan skip_all => 'needs ICU and the locale C.utf8'
  if $configure !~ /--with-icu/ || !-d '/usr/lib/locale/C.utf8';

my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
symlink '/usr/lib/locale/C.utf8', "$dir/xx_XX.utf8" or die "symlink: $!";
local $ENV{LOCPATH} = $dir;

my $c = MgCluster->new(conf => $MgCluster::transfer_conf . "max_prepared_transactions = 5\n");
my $locale = $c->major >= 17 ? 'locale' : 'iculocale';
my $options = q{TEMPLATE template0 ENCODING UTF8 LOCALE 'xx_XX.utf8'};
$c->sql(1, "CREATE DATABASE shop $options LOCALE_PROVIDER icu ICU_LOCALE 'und'");
$c->sql(1, "CREATE DATABASE model $options");
my ($shop, $model) = map { $c->in($_) } qw(shop model);
$model->sql(1, q{
CREATE ROLE author;
ALTER ROLE author SET search_path = own;
ALTER ROLE author SET timezone = 'Asia/Tokyo';
CREATE SCHEMA own AUTHORIZATION author;
CREATE FUNCTION own.first(text) RETURNS text IMMUTABLE RETURN $1 || current_setting('timezone');
CREATE FUNCTION public.second(text) RETURNS text IMMUTABLE RETURN $1;
CREATE FUNCTION public.wrap(text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS
	'BEGIN RETURN second(first($1)); END';
CREATE TABLE word (w text PRIMARY KEY);
ALTER TABLE word OWNER TO author;
SET search_path = own, public;
SET timezone = 'Asia/Tokyo';
CREATE INDEX word_wrap ON word (wrap(w));
INSERT INTO word VALUES ('in ');
});

# From PostgreSQL 17 on, REINDEX ignores the session's search_path.
$model->sql(1, 'ALTER FUNCTION wrap SET search_path = own, public') if $c->major >= 17;
$shop->sql(1, q{
CREATE COLLATION own (provider = icu, locale = 'und');
CREATE COLLATION loose (provider = icu, locale = 'und', deterministic = false);
CREATE TABLE item (id int UNIQUE, sku text PRIMARY KEY, tag text COLLATE own UNIQUE,
	raw text COLLATE "C" UNIQUE, doc jsonb UNIQUE, stock int DEFAULT 0);
CREATE INDEX item_partial ON item (id) WHERE sku < '50';
INSERT INTO item SELECT g, g, g, g, to_jsonb(g::text) FROM generate_series(1, 2000) g;
CREATE TABLE login (id int PRIMARY KEY, name text COLLATE loose UNIQUE);
CREATE FUNCTION gate(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
	WHILE pg_stat_file('gate', true) IS DISTINCT FROM NULL LOOP PERFORM pg_sleep(0.02); END LOOP;
	RETURN $1;
END $$;
INSERT INTO login VALUES (1, 'first');
CREATE INDEX login_gate ON login (gate(id));
});
$c->settle;

my $reason_sql = q{SELECT value FROM mgrepl.status WHERE name = 'node_state_reason'};
my $files_sql  = q{SELECT relname, relfilenode FROM pg_class WHERE relkind = 'i' AND oid >= 16384};
my $stale_sql  = q{SELECT (SELECT count(*) FROM pg_database
	WHERE datcollversion <> pg_database_collation_actual_version(oid)) + count(*)
	FROM pg_collation WHERE collversion <> pg_collation_actual_version(oid)};
my $lookup_sql = q{SET enable_seqscan = off; SET enable_hashjoin = off; SET enable_mergejoin = off;
	SELECT count(*) FROM generate_series(1, 2000) g
	WHERE EXISTS (SELECT FROM item WHERE sku = g::text OFFSET 0)
	AND EXISTS (SELECT FROM item WHERE tag = g::text OFFSET 0)
	AND EXISTS (SELECT FROM item WHERE doc = to_jsonb(g::text) OFFSET 0)};

sub locally
{
	my ($i, $sql) = @_;
	return $shop->sql($i, "SET mgrepl.replicate = off; SET mgrepl.dirty_reads = on; $sql");
}

sub change_default
{
	my ($i, $rules) = @_;
	return locally($i, "UPDATE pg_database SET dat$locale = '$rules', datcollversion = 'old'
		WHERE datname = 'shop'");
}

sub change_collation
{
	my ($i, $name, $rules) = @_;
	return locally($i, "UPDATE pg_collation SET coll$locale = '$rules', collversion = 'old'
		WHERE collname = '$name'");
}

sub files { my ($in, $i) = @_; return { split /[|\n]/, $in->sql($i, $files_sql) }; }

sub rebuilt
{
	my ($in, $i, $before) = @_;
	my $after = files($in, $i);
	return join ' ', sort grep { $before->{$_} != $after->{$_} } keys %$before;
}

sub await_reason
{
	my ($i, $pattern) = @_;
	my $reason;
	MgCluster::wait_for("reason $pattern", sub { ($reason = $c->sql($i, $reason_sql)) =~ $pattern });
	return $reason;
}

my $closed_sql = q{SELECT detail || '. ' || remedy FROM mgrepl.conditions
	WHERE is_self AND condition = 'unfit'};

sub await_closed
{
	my $cause;
	MgCluster::wait_for('a closed database', sub { $cause = $c->sql(3, $closed_sql) });
	return $cause;
}

sub await_open
{
	MgCluster::wait_for('open databases', sub { $c->sql(3, $closed_sql) eq '' });
	$c->wait_synced(3);
	return $c->settle;
}

# ---- an upgraded machine, with a crash during the rebuild ----
my %before = (shop => files($shop, 3), model => files($model, 3), other => files($shop, 1));
my $gate = $c->node(3)->data_dir . '/gate';
change_default(3, 'und-u-kn');
change_collation(3, 'own', 'und-u-kn');
locally(3, q{UPDATE pg_database SET datcollversion = '2.17' WHERE datname = 'model'});
$c->node(3)->stop;
$shop->sql(1, q{UPDATE item SET stock = 1 WHERE sku LIKE '%7'});
append_to_file($gate, '');
$c->start_node(3);
like(await_reason(3, qr/login_gate/), qr/^rebuilding indexes .* in database "shop" \(2 of 5\)/,
	'the reason shows the progress');
is($c->status(3, 'node_state'), 'NON_PRIMARY', 'the node stays out meanwhile');
is(locally(3, 'SELECT sum(stock) FROM item'), 0, 'and has applied nothing');
is(locally(3, q{SELECT datcollversion FROM pg_database WHERE datname = 'shop'}),
	'(incomplete rebuild)', 'half rebuilt indexes match the old version no longer');
$c->kill_node(3);
unlink $gate or die "$gate: $!";
$c->start_node(3);
$c->wait_synced(3);
$c->settle;
is($shop->sql(3, 'SELECT sum(stock) FROM item'), 200, 'after the crash it rebuilds and applies');
is($shop->sql(3, $lookup_sql), 2000, 'the indexes find all rows');
is(rebuilt($shop, 3, $before{shop}),
	'item_doc_key item_partial item_pkey item_tag_key login_gate',
	'only the indexes that can depend on the collations are new');
is(rebuilt($model, 3, $before{model}), 'word_pkey word_wrap',
	'also with libc, in another database');
is($model->sql(3, q{SET enable_seqscan = off;
	SELECT count(*) FROM word WHERE wrap(w) = 'in Asia/Tokyo'}),
	1, "functions run with the owner's settings, and find the names beside them");
is(rebuilt($shop, 1, $before{other}), '', 'nothing is replicated');
is($shop->sql(3, $stale_sql), 0, 'the new versions are recorded');

$c->sql(1, 'CREATE DATABASE copy TEMPLATE model');
$c->settle;
is($c->in('copy')->sql(3, $stale_sql), 0, 'the database serves as a template');

# Back to the rules of the other nodes, whose definitions must be equal.
change_default(3, 'und');
change_collation(3, 'own', 'und');

# ---- a unique violation ----
$shop->sql(1, q{INSERT INTO login VALUES (2, 'ann'), (3, 'Ann')});
$c->settle;
change_collation(3, 'loose', 'und-u-ks-level2');
$c->node(3)->restart;
like(await_closed(),
	qr/database "shop".*could not create unique index "login_name_key"\. Remove the conflicting/,
	'a unique violation closes the database');
$c->wait_synced(3);
$shop->refuses(3, 'TABLE login', '57P03', qr/cannot handle the data/, 'clients are refused');
ok($c->try(3, 'CREATE TABLE beside (id int PRIMARY KEY)')->{ok}, 'other databases are served');
ok($shop->try(1, 'UPDATE item SET stock = 2 WHERE id = 1')->{ok}, 'the others go on');
like(await_reason(3, qr/waiting until/), qr/login_name_key/, 'the node waits at their change');
change_collation(3, 'loose', 'und');
await_open();
is($shop->sql(3, 'SELECT stock FROM item WHERE id = 1'), 2, 'after a repair it goes on by itself');
ok($shop->try(1, 'ALTER COLLATION own REFRESH VERSION')->{ok}, 'a manual refresh does no harm');

# ---- the first index fails ----
$model->sql(1, 'ALTER FUNCTION second RENAME TO gone');
$c->settle;
locally(3, q{UPDATE pg_database SET datcollversion = '2.17' WHERE datname = 'model'});
$c->node(3)->restart;
like(await_closed(), qr/function second\(text\) does not exist/, 'an index cannot be built');
is(locally(3, q{SELECT datcollversion FROM pg_database WHERE datname = 'model'}),
	'2.17', 'the indexes still match the old system');
locally(3, 'ALTER DATABASE model REFRESH COLLATION VERSION');
await_open();
$model->sql(1, 'ALTER FUNCTION gone RENAME TO second');

# ---- a prepared transaction, a partition, and a copy from a donor with another version ----
$shop->sql(1, q{CREATE TABLE part (k text PRIMARY KEY) PARTITION BY RANGE (k);
	CREATE TABLE part_low PARTITION OF part FOR VALUES FROM (MINVALUE) TO ('5');
	INSERT INTO part VALUES ('10')});
$shop->sql(1, q{BEGIN; UPDATE item SET stock = 3 WHERE id = 1; PREPARE TRANSACTION 'open'});
$c->settle;
change_default(3, 'und-u-kn');
$c->node(3)->restart;
like(await_closed(), qr/a prepared transaction locks index "item_/,
	'the rebuild does not wait for a prepared transaction');
is(locally(3, q{SELECT datcollversion FROM pg_database WHERE datname = 'shop'}),
	'old', 'and has changed nothing');
$shop->sql(1, 'UPDATE item SET stock = 3 WHERE id = 2');
await_reason(3, qr/waiting until/);
$shop->sql(1, q{COMMIT PREPARED 'open'});

locally(1, q{UPDATE pg_database SET datcollversion = '2.17' WHERE datname = 'model'});
$model->sql(1, q{SET mgrepl.replicate = off;
	UPDATE pg_collation SET collversion = 'old' WHERE collname = 'en-x-icu'});
$c->alter_system(3, 'mgrepl.sst_donor' => 'n1');
$before{model} = files($model, 1);
$c->main->command(3, 'SELECT mgrepl.leave()');
$c->main->command(3, "SELECT mgrepl.rebuild('gcomm://" . $c->address(1) . "')");
$c->wait_synced(3);
is($shop->sql(3, 'SELECT stock FROM item WHERE id = 1'), 3, 'rebuild() works on such a node');
is(rebuilt($model, 3, $before{model}), 'word_pkey word_wrap',
	"the donor's indexes are rebuilt on the copy");
is($model->sql(3, $stale_sql), 0, 'and unused collations get their versions');
locally(1, 'ALTER DATABASE model REFRESH COLLATION VERSION');

change_default(3, 'und-u-kn');
$c->node(3)->restart;
like(await_closed(), qr/partition "part_low" has rows that now sort outside/,
	'a row in the wrong partition closes the database');
change_default(3, 'und');
await_open();

# ---- a missing locale ----
rename "$dir/xx_XX.utf8", "$dir/removed" or die "rename: $!";
is($c->sql(3, q{SELECT string_agg(condition || ' ' || database, ', ' ORDER BY database)
	FROM mgrepl.check_start()}), 'unfit copy, unfit model, unfit shop', 'check_start() predicts it');
rename "$dir/removed", "$dir/xx_XX.utf8" or die "rename: $!";
{
	local $ENV{LOCPATH} = "$dir/none";
	$c->node(3)->restart;
}
like(await_closed(), qr/database "copy" uses locale "xx_XX.utf8", which is not/,
	'a missing locale closes its databases');
$c->wait_synced(3);
is($c->sql(3, 'SELECT mgrepl.check_start()'), '', 'another restart would make nothing worse');
$c->sql(3, 'DROP DATABASE copy');
MgCluster::wait_for('the finding to go', sub { await_closed() !~ /"copy"/ });
$shop->sql(1, 'UPDATE item SET stock = 4 WHERE id = 1');
like(await_reason(3, qr/waiting until/), qr/uses locale "xx_XX.utf8"/, 'the applier names it');
$before{shop} = files($shop, 1);
for my $i (3, 1)
{
	$c->node($i)->restart;
	$c->wait_synced($i);
}
is(rebuilt($shop, 1, $before{shop}), '', 'an unchanged server rebuilds nothing');

done_testing();
