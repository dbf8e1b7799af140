# Hashes, mgreplctl check, verification and the views cover every replicated database.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use MgLocks qw(must outcome);
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

MgLogs::expect(
	qr/mgrepl: verification of/,
	qr/the cluster lacks transactions/,
	qr/skipping database/,
	qr/local changes are not recorded/,
	qr/mgrepl: could not verify/);

# The second table has the name "caf\x{e9}" in LATIN1.
my $c = MgCluster->new(
	nodes => 3,
	calm  => 1,
	main  => 'postgres',	# the further database is "shop", which has no extension
	conf  => "mgrepl.auto_rebuild = off\nlisten_addresses = '127.0.0.1'\n",
	setup => <<'SQL');
CREATE TABLE t (id int PRIMARY KEY, v text);
CREATE ROLE reader IN ROLE pg_read_all_data;
CREATE ROLE plain;
GRANT SELECT ON t TO plain;
CREATE DATABASE shop TEMPLATE template0 ENCODING LATIN1 LOCALE 'C';
\c shop
CREATE TABLE t (id int PRIMARY KEY, v text);
INSERT INTO t SELECT generate_series(1, 1500), 'a';
CREATE TABLE U&"caf\00e9" (v int);
CREATE FUNCTION trap() RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
	IF current_setting('transaction_read_only')::bool THEN
		RAISE LOG 'index expression ran as %', current_user;
	END IF;
	RETURN 1;
END $$;
CREATE INDEX ON t ((id + trap()));
ALTER TABLE t OWNER TO plain;
GRANT EXECUTE ON FUNCTION trap TO plain;
CREATE FUNCTION on_ddl() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
	RAISE 'an event trigger has fired';
END $$;
ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;
CREATE EVENT TRIGGER on_ddl ON ddl_command_start WHEN TAG IN ('CREATE FUNCTION')
	EXECUTE FUNCTION on_ddl();
SQL
my $odd = $c->node(3)->name;

sub in { my ($i, $database, $sql) = @_; return $c->sql($i, "\\c $database\n$sql"); }

sub locally
{
	my ($i, $sql) = @_;
	$c->settle;
	return in($i, 'shop', "SET mgrepl.replicate = off; $sql");
}

sub session_in
{
	my ($i, $database) = @_;
	my $session = $c->session($i);
	must($session, "\\c $database\nSELECT");
	return $session;
}

sub hashes
{
	my ($i) = @_;
	return { split /[|\n]/x, $c->sql($i, 'SELECT * FROM mgrepl.database_hash()') };
}

sub differing_hashes
{
	$c->settle;
	my ($one, $three) = map { hashes($_) } 1, 3;
	return join ', ', grep { $one->{$_} ne $three->{$_} } sort keys %$one;
}

sub check
{
	my (@options) = @_;
	my @target = ('-h', '127.0.0.1', '-p', $c->node(1)->port, '-d', 'postgres');
	my $out;
	IPC::Run::run([ 'mgreplctl', 'check', @target, @options ], '<', '/dev/null', '>&', \$out,
		IPC::Run::timeout(MgCluster::limit_s(120)));
	return "exit " . ($? >> 8) . "\n$out";
}

my $findings = q{SELECT database, table_name, result, nodes FROM mgrepl.verify_findings
	ORDER BY table_name COLLATE "C"};

# ---- equal nodes, and privileges ----
my $gtid = $c->settle;
is(differing_hashes(), '', 'equal nodes have equal hashes');
is($c->settle, $gtid, '... and hashing replicates nothing');
my $cafe = q{SELECT convert_to(table_name, 'UTF8') = convert_to(U&'public."caf\00e9" in shop',
	'UTF8') FROM mgrepl.database_hash() WHERE table_name LIKE '%caf%'};
is($c->sql(1, $cafe), 't', 'a name is converted from the encoding of its database');

my $of_shop = q{SELECT table_name, split_part(hash, ':', 1) FROM mgrepl.database_hash()
	WHERE table_name IN ('public.t in shop', '[not hashed] in shop')};
is($c->sql(2, "SET ROLE reader; $of_shop"), 'public.t in shop|1500', 'a reader of all data');
is(join(',', slurp_file($c->node(2)->logfile) =~ /index\ expression\ ran\ as\ (\w+)/gx),
	'plain', "... runs a table's functions as its owner");
is($c->sql(2, "SET ROLE plain; $of_shop"), '[not hashed] in shop|', 'another role gets no hash');
$c->sql(2, 'REVOKE CONNECT ON DATABASE shop FROM PUBLIC');
is($c->sql(2, "SET ROLE reader; $of_shop"), '[not hashed] in shop|', '... nor one without CONNECT');

# ---- differences ----
locally(3, q{UPDATE t SET v = 'b' WHERE id = 1400; ALTER TABLE t ALTER v SET DEFAULT 'x'});
is(differing_hashes(), '[column] in shop, public.t in shop', 'hashes show a row and a definition');
$c->sql(2, 'SELECT mgrepl.verify()');
is($c->sql(2, $findings), "shop|public.t|rows differ|$odd", 'verification finds the row');
$c->log_like(2, qr/table\ "public.t"\ in\ database\ "shop"\ at\ seqno/x,
	'... and logs the database');
my $report = check();
like($report, qr/2\ differ:\ definitions\ in\ shop,\ public.t\ in\ shop$/mx, 'check finds both');
like($report, qr/\{"id":\ 1400\}/x, '... and names the row');
locally(3, 'ALTER TABLE t ALTER v DROP DEFAULT');
like(check('--repair'), qr/\Aexit\ 0.*public.t\ in\ shop:\ 1\ rows\ repaired/sx, 'a repair');
is(differing_hashes(), '', '... makes the nodes equal');

# ---- visitors that are interrupted ----
$c->sql(1, 'CREATE DATABASE brief TEMPLATE shop');
my $blocker = session_in(1, 'brief');
my $caller  = $c->session(1);
my $waiting = q{FROM pg_stat_activity WHERE backend_type = 'mgrepl visitor'
	AND wait_event = 'relation'};
must($blocker, 'SET mgrepl.mode = optimistic; BEGIN; LOCK t');
$caller->start(q{SELECT string_agg(table_name, ',') FROM mgrepl.database_hash()
	WHERE table_name LIKE 'public.t in %'});
my $pid = MgCluster::wait_for('a visitor', sub { $c->sql(1, "SELECT pid $waiting") });
$c->sql(1, "SELECT pg_terminate_backend($pid)");
$c->wait_sql(1, "SELECT count(*) $waiting AND pid <> $pid", 1);
$c->sql(2, 'DROP DATABASE brief WITH (FORCE)');
like(outcome($caller->finish), qr/\A(?:public.t\ in\ brief,)?public.t\ in\ shop\z/x,
	'hashing survives the end of its visitor and of a database');

for my $sql ('CREATE DATABASE a TEMPLATE shop', 'ALTER DATABASE a RENAME TO b', 'DROP DATABASE b')
{
	$caller->start("SELECT mgrepl.verify(); SELECT count(*) FROM ($findings) f
		WHERE result <> 'not compared' AND (database, table_name) <> ('shop', 'public.t')
			OR result LIKE 'definition%'");
	$c->sql(2, $sql);
	like(outcome($caller->finish), qr/\A\s*0\z/x, "no false alarm during $sql");
}
$c->sql(1, 'SELECT mgrepl.verify()');
is($c->sql(1, $findings), '', 'the repaired table is no longer reported');

# ---- views ----
my $holder = session_in(2, 'shop');
must($holder, 'SET mgrepl.mode = transparent');
must($holder, 'BEGIN; SELECT pg_advisory_xact_lock(-5), pg_advisory_xact_lock(6, 7); LOCK t');
is( $c->sql(1, 'SELECT database, locktype, relation, key, key2 FROM mgrepl.locks ORDER BY 2, 4'),
	"shop|advisory||-5|\nshop|advisory||6|7\nshop|relation|||", 'mgrepl.locks');
must($holder, 'ROLLBACK; SET mgrepl.mode = optimistic');

must($holder, q{BEGIN; UPDATE t SET v = 'loser' WHERE id = 1});
in(1, 'shop', q{UPDATE t SET v = 'winner' WHERE id = 1});
$c->settle;
is(outcome($holder->run('COMMIT')), '40001', 'a conflict');
is($c->sql(2, 'SELECT database, relid, table_name, key FROM mgrepl.conflicts'),
	'shop||public.t|', 'mgrepl.conflicts');
my $counts = 'SELECT database, relid, table_name, conflicts FROM mgrepl.stat_conflicts';
is($c->sql(2, $counts), 'shop||public.t|1', 'mgrepl.stat_conflicts');
is($c->sql(2, "SET ROLE plain; $counts"), 'shop||<insufficient privilege>|1',
	"... hides another database's names");

$c->pause_appliers(2);
$c->sql(1, 'INSERT INTO t VALUES (1)');
$holder->start(q{UPDATE t SET v = 'later' WHERE id = 2});
my $activity = q{SELECT database FROM mgrepl.activity WHERE stage = 'waiting for its turn'};
is(MgCluster::wait_for('a commit', sub { $c->sql(2, $activity) }), 'shop', 'mgrepl.activity');
$c->resume(2);
$holder->finish;

# ---- a skipped writeset ----
locally($_, 'DELETE FROM t WHERE id = 3') for 2, 3;
$c->try(1, "\\c shop\nSET mgrepl.confirm = never; UPDATE t SET v = 'lost' WHERE id = 3");
$c->ends_as(1 => 'INCONSISTENT');
$c->wait_sql(2, 'SELECT database, tables FROM mgrepl.skipped_writesets', 'shop|{public.t}');
my $refusal = $c->refuses(2,
	'SELECT mgrepl.skipped_writeset_sql(seqno) FROM mgrepl.skipped_writesets',
	'0A000', qr/another\ database/x, 'no script for a writeset of another database');
like($refusal->{err}, qr/belongs\ to\ database\ "shop"/x, '... which is named');

done_testing();
