# A cluster moves to a later major version of PostgreSQL while clients write: nodes of the
# later one join with a token, and those of the earlier one leave.  test/versions says where an
# earlier one is.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use MgMajor ();
use MgTypes;
use Test::More;

my $earlier = $ENV{MG_EARLIER_POSTGRESQL};
plan skip_all => 'needs two major versions: MG_EARLIER_POSTGRESQL' if !$earlier;

my $c = MgCluster->empty(postgresql => $earlier);
MgLogs::expect(qr/insufficient to publish logical changes/, qr/nonstandard use of (?:escape|\\') in a string/);

# Runs the mgreplctl of a node's version.
sub ctl
{
	my ($i, @args) = @_;
	my %r = (out => '', err => '');
	IPC::Run::run([ $c->node($i)->config_data('--bindir') . '/mgreplctl', @args ],
		'<', '/dev/null', '>', \$r{out}, '2>', \$r{err}, IPC::Run::timeout(MgCluster::limit_s(300)));
	return { %r, exit => $? >> 8 };
}

sub create
{
	my ($i, $command, @args) = @_;
	my $node = $c->node($i);
	my $r = ctl($i, @$command, '--pgdata=' . $node->data_dir, '--log=' . $node->logfile, '--server-port=' . $node->port,
		'--listen-address=' . $c->address($i), @args, '--', '--no-sync');
	$node->_update_pid(-1);
	return $r;
}

sub succeeds
{
	my ($r) = @_;
	BAIL_OUT("exit code $r->{exit}: $r->{out}$r->{err}") if $r->{exit};
	return $r->{out};
}

sub on_first { my ($command, @args) = @_; return ctl(1, $command, '-d', $c->node(1)->connstr('main'), @args); }
sub invitation { my ($i) = @_; return [ 'join', succeeds(on_first('invite', "n$i")) =~ /(mgrepl\d:\S+)/ ]; }

# Without an invitation, the transfer role has only the privileges that release 1.3 gave it.
succeeds(create($c->add_place, ['init'], qw(--node-name=n1 --database=main --invite=),
	map { "--set=$_" } 'unix_socket_directories=' . $c->node(1)->host, join('=', MgMajor::removed_setting()),
	qw(fsync=off shared_buffers=16MB work_mem=5MB mgrepl.prepared_transactions=on mgrepl.suspect_timeout=60s mgrepl.inactive_timeout=300s)));
$c->sql(1, q{
CREATE EXTENSION mgrepl;
CREATE SCHEMA closed;
CREATE TABLE closed.secrets AS SELECT 'hidden' AS v;
ALTER TABLE closed.secrets ENABLE ROW LEVEL SECURITY;
CREATE SEQUENCE closed.s;
GRANT ALL ON closed.secrets, closed.s TO PUBLIC;
CREATE FUNCTION closed.wipe() RETURNS void SECURITY DEFINER LANGUAGE sql AS 'DELETE FROM closed.secrets';
SELECT lo_from_bytea(4700, 'large');
CREATE FOREIGN DATA WRAPPER wrapper;
CREATE SERVER far FOREIGN DATA WRAPPER wrapper;
CREATE USER MAPPING FOR PUBLIC SERVER far OPTIONS (password 'p');
CREATE ROLE owner LOGIN PASSWORD 'secret';
CREATE ROLE readers;
GRANT readers TO owner;
CREATE TYPE mood AS ENUM ('sad', 'happy');
CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE TABLE t (id int PRIMARY KEY, gone int, n positive NOT NULL DEFAULT 1, m mood DEFAULT 'sad', v text, twice int GENERATED ALWAYS AS (id * 2) STORED);
ALTER TABLE t DROP gone;
ALTER TABLE t OWNER TO owner;
INSERT INTO t (id, v) SELECT g, repeat('x', 3000) FROM generate_series(1, 500) g;
CREATE TABLE child (id serial PRIMARY KEY, t int REFERENCES t, at timestamptz DEFAULT now());
CREATE TABLE log (id bigint GENERATED ALWAYS AS IDENTITY, node text, d numeric, r int4range, a text[], j jsonb, c regclass DEFAULT 't');
CREATE TABLE part (id int, k int NOT NULL, PRIMARY KEY (id, k)) PARTITION BY HASH (k);
CREATE TABLE part0 PARTITION OF part FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE part1 PARTITION OF part FOR VALUES WITH (MODULUS 2, REMAINDER 1);
CREATE EXTENSION ltree;	-- 17 has a newer one, which hashes its values
CREATE TABLE keywords (json int PRIMARY KEY, "system_user" int REFERENCES keywords);	-- later versions put these names in quotes
GRANT ALL ON keywords TO readers;	-- from 17 on that is one right more
CREATE EXTENSION citext;	-- a dump does not name the operators of this view
CREATE TABLE mails (id int, a citext CHECK (a IS DISTINCT FROM 'root'), p ltree);
CREATE VIEW mails_joined AS SELECT NULLIF(a, 'a') AS n, CASE a WHEN 'a' THEN 1 END AS c, (id, a) > (1, 'a') AS o, (a, id) IN (SELECT a, id FROM mails) AS i
	FROM mails JOIN mails AS m USING (id, a, p) GROUP BY 1, 2, 3, 4;
CREATE VIEW view AS SELECT id, upper(v) AS v FROM t;
CREATE MATERIALIZED VIEW sums AS SELECT m, count(*) FROM t GROUP BY m;
CREATE TYPE span AS RANGE (subtype = float8);
SET client_min_messages = error;
CREATE PUBLICATION published FOR TABLE t;	-- 18 and 19 have further options
CREATE DATABASE second OWNER owner;
REVOKE ALL ON DATABASE second FROM PUBLIC;
\c second
CREATE EXTENSION citext;
SET ROLE owner;
CREATE TABLE t (id serial PRIMARY KEY, a citext NOT NULL CHECK (a IS DISTINCT FROM 'root'));
GRANT ALL ON t TO readers;
INSERT INTO t (a) VALUES ('before');
});
$c->sql(1, q{ALTER ROLE CURRENT_USER PASSWORD 'admin'});
succeeds(create($c->add_place, invitation(2)));

for my $sql ('DELETE FROM closed.secrets', 'TRUNCATE closed.secrets', 'SELECT closed.wipe()', q{SELECT setval('closed.s', 9)}, 'SELECT lo_create(0)')
{
	my $login = 'host=127.0.0.1 dbname=postgres user=mgrepl_transfer port=' . $c->node(1)->port . ' passfile=' . $c->node(1)->data_dir . '/mgrepl.pgpass';
	like(($c->node(1)->psql('postgres', $sql, connstr => $login))[2], qr/state transfers cannot change data/, "the transfer role cannot run $sql");
}

my $was = $c->major;
my @load = map { $c->pgbench_start($_, '-f', do {
	my $path = "$PostgreSQL::Test::Utils::tmp_check/load.sql";
	PostgreSQL::Test::Utils::append_to_file($path, <<'END') if !-e $path;
\set id random(1, 500)
BEGIN;
UPDATE t SET n = n + 1, m = 'happy' WHERE id = :id;
INSERT INTO child (t) VALUES (:id);
INSERT INTO log (node, d, r, a, j) VALUES (current_setting('mgrepl.node_name'), 1.50, '[1,5)', '{a,NULL}', '{"a": 1}');
INSERT INTO part VALUES (nextval('child_id_seq'), :id);
COMMIT;
END
	$path;
}, '-T', 600, '-c', 2, '-R', 10, '--max-tries', 100000) } 1, 2;

# ---- nodes of the later version join ----
$c->{postgresql} = undef;
my $join = invitation($c->add_place);
MgLogs::expect(qr/state transfer failed: .* lacks CONNECT on database second/);
$c->sql(1, 'REVOKE CONNECT ON DATABASE second FROM mgrepl_transfer');
like(create(3, $join)->{err}, qr/lacks CONNECT on database second/, 'a missing privilege is named');
ok(!-e $c->node(3)->data_dir . '/PG_VERSION', '... and no data is left');
$c->sql(1, 'GRANT CONNECT ON DATABASE second TO mgrepl_transfer');
like(succeeds(create(3, $join)), qr/as a dump/, 'the same token joins by a dump');
like(succeeds(create($c->add_place, invitation(4), '--donor=n1')), qr/from donor n3\n.*base backup/s, 'the next node copies one of its own version');
my @later = (3, 4);
my $private = q{SELECT v, lo_get(4700), umoptions, rolpassword, current_setting('work_mem'), current_setting('mgrepl.mode'),
	current_setting('mgrepl.sst_method'), current_setting('data_checksums'), pg_read_file('pg_hba.conf'), pg_read_file('mgrepl.pgpass')
	FROM closed.secrets, pg_user_mapping, pg_authid WHERE rolname = 'owner'};
is($c->sql(3, $private), $c->sql(1, $private), 'protected data and the configuration are copied');
my ($now) = map { int($c->sql($_, 'SHOW server_version_num') / 10000) } @later;
cmp_ok($now, '>', $was, "nodes of version $now are members of a cluster of version $was");
$c->wait_size(4);
my $extension = q{SELECT extversion FROM pg_extension WHERE extname = 'ltree'};
is($c->sql($later[0], $extension), $c->sql(1, $extension), 'all nodes have an extension in the same version');

# ---- both write and define ----
my $k = 0;
for my $node ($later[0], 1)
{
	$k++;
	for my $sql ("CREATE TABLE made$k (id int PRIMARY KEY, t int REFERENCES t ON DELETE CASCADE, v text NOT NULL DEFAULT 'x', CHECK (id > 0))",
		"INSERT INTO made$k SELECT g, g FROM generate_series(1, 100) g", "ALTER TABLE made$k ADD r float8 DEFAULT random()", "CREATE INDEX CONCURRENTLY ON made$k (v)",
		"ALTER TABLE made$k ALTER v TYPE varchar(10), ADD CONSTRAINT later FOREIGN KEY (t) REFERENCES t NOT VALID", "ALTER TABLE made$k VALIDATE CONSTRAINT later",
		'REFRESH MATERIALIZED VIEW sums', "CREATE ROLE of$k; GRANT readers TO of$k; GRANT SELECT ON ALL TABLES IN SCHEMA public TO of$k", "COMMENT ON TABLE made$k IS 'made'",
		"SELECT lo_from_bytea(470$k, 'large')", "BEGIN; INSERT INTO made$k VALUES (1000, 1); PREPARE TRANSACTION 'p$k'", "COMMIT PREPARED 'p$k'")
	{
		my $r;
		MgCluster::wait_for($sql, sub { $r = $c->try($node, $sql); return $r->{ok} || $r->{sqlstate} ne '40001' });
		ok($r->{ok}, 'on a node of version ' . ($node == 1 ? $was : $now) . ': ' . substr $sql, 0, 70) or diag($r->{err});
	}
}

$c->main->sql(1, 'SELECT mgrepl.verify()');
is($c->main->sql(1, q{SELECT count(*) FROM mgrepl.verify_findings WHERE table_name = 'pg_catalog.privileges'}), 0,
	'verification reports no difference in privileges between the versions');

# ---- statements that the versions understand differently ----
if ($now >= 19)
{
	$c->sql(1, 'CREATE TABLE odd (id int PRIMARY KEY, v text)');
	my $result = q{SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = 'odd'::regclass
		UNION ALL SELECT pubname FROM pg_publication UNION ALL SELECT odd::text FROM odd ORDER BY 1};
	my $off = "SET standard_conforming_strings = off; SET escape_string_warning = off;\n";
	for my $literal (q{'a\tb'}, q{N'a\tb'}, q{'a\'b'}, qq{'a'\n'\\tb'})
	{
		like($c->try(1, "${off}ALTER TABLE odd ALTER v SET DEFAULT $literal")->{err}, qr/cannot read a backslash/,
			'a string that the versions read differently is refused: ' . $literal =~ s/\n/ /r);
	}
	for my $literal (q{'ab'}, q{$$a\b$$}, q{/* \\ */ E'a\tc'})
	{
		is($c->try(1, "${off}ALTER TABLE odd ALTER v SET DEFAULT $literal")->{err}, '', "... but not $literal");
	}
	$c->sql(1, q{CREATE TABLE nets (n inet); INSERT INTO nets VALUES ('::1');
		CREATE FUNCTION label(inet) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN host($1); END'});
	like($c->try(1, "${off}CREATE INDEX ON nets (label(n))")->{err}, qr/cannot run a function/,
		'a function could read its strings differently');
	for my $node (1, 3)
	{
		like($c->try($node, 'CREATE SCHEMA later CREATE TABLE a (id int REFERENCES odd) CREATE TABLE odd (id int PRIMARY KEY)')->{err},
			qr/differ in a foreign key/, "a reference to a later table is refused on node $node");
	}
	$c->sql(1, 'DROP TABLE nets');
	for my $case (
		[ 1, $off . q{ALTER TABLE odd ALTER v SET DEFAULT 'a\tb'} ],
		[ 3, 'CREATE PUBLICATION sequences FOR ALL SEQUENCES' ],
		[ 3, 'INSERT INTO odd VALUES (1) ON CONFLICT (id) DO SELECT FOR UPDATE RETURNING id' ],
		[ 3, 'REPACK odd USING INDEX odd_pkey' ])
	{
		my ($node, $sql) = @$case;
		my $r = $c->try($node, $sql);
		note($r->{ok} ? 'accepted' : $r->{err});
		$c->settle;
		is(join('|', map { $c->sql($_, $result) } 2 .. 4), join('|', ($c->sql(1, $result)) x 3),
			'all nodes or none have the result of ' . $sql =~ s/.*\n//r);
	}
}

# ---- clients move, and the nodes of the earlier version leave ----
for (@load)
{
	MgCluster::pgbench_stop($_);
	is($_->{rc}, 0, "clients of node $_->{node} see no error") or diag($_->{err});
}
$c->settle;
my $rows = q{SELECT string_agg(x, ' ') FROM (VALUES ((SELECT sum(hashtextextended(t::text, 0)) || ' ' || count(*) FROM t)), ((SELECT sum(hashtextextended(c::text, 0)) || ' ' || count(*) FROM child c)),
	((SELECT sum(hashtextextended(l::text, 0)) || ' ' || count(*) FROM log l)), ((SELECT sum(hashtextextended(p::text, 0)) || ' ' || count(*) FROM part p)),
	((SELECT sum(hashtextextended(m::text, 0)) FROM made1 m)::text), ((SELECT sum(hashtextextended(m::text, 0)) FROM made2 m)::text), ((SELECT string_agg(s::text, ',' ORDER BY m) FROM sums s))) AS v (x)};
is($c->sql($_, $rows), $c->sql(1, $rows), "node $_ has the rows of node 1") for 2, @later;
$c->sql($_, "\\c second\nINSERT INTO t (a) VALUES ('n$_')") for 1, @later;
$c->settle;
is($c->sql($_, "\\c second\nSELECT string_agg(a, ',' ORDER BY a) FROM t"), 'before,n1,n3,n4', "node $_ has the second database") for 2, @later;
$c->sql($_, MgTypes::every_kind("kinds$_")) for 1, $later[0];
{
	local $ENV{PGPASSWORD} = 'admin';
	my $r = on_first('check');
	is($r->{exit}, 0, 'check finds no difference between the versions') or diag("$r->{out}$r->{err}");
	$c->sql(3, 'SET mgrepl.replicate = off; ALTER TABLE made1 ALTER v DROP NOT NULL');
	like(on_first('check', 'definitions in postgres')->{out}, qr/1 objects differ.*column public.made1.v/s, '... except a real one');
	$c->sql(3, 'SET mgrepl.replicate = off; ALTER TABLE made1 ALTER v SET NOT NULL');
}
$c->sql(1, 'CREATE EXTENSION hstore');
MgTypes::same($c, 'types have equal OIDs in both versions');
for my $old (1, 2)
{
	$c->command($old, 'SELECT mgrepl.leave()');
	$c->node($old)->stop;
}
$c->wait_size(2, @later);
$c->sql($later[1], 'INSERT INTO child (t) VALUES (1); ALTER TABLE t ADD last int; ALTER EXTENSION ltree UPDATE');
$c->same_content("a cluster of version $now", @later);
done_testing();
