# The cluster-wide commands work after the guide's step for logins, and mgreplctl check decides
# whether definitions are equal as replicated DDL does.

use strict;
use warnings;

use FindBin;
use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/local changes are not recorded/);

my $user = $MgCluster::superuser;
my $c = MgCluster->new(nodes => 2, calm => 1, transfer_role => 1, conf => $MgCluster::transfer_conf,
	hba => "host all $user 127.0.0.1/32 scram-sha-256\n");

local $ENV{HOME} = PostgreSQL::Test::Utils::tempdir();
local $ENV{PGPASSFILE} = "$ENV{HOME}/.pgpass";
local $ENV{PGPORT} = $c->node(1)->port;
local $ENV{PGDATABASE} = 'postgres';

sub ctl
{
	my @arguments = @_;
	my $r = MgCluster::tool('', @arguments);
	return "$r->{exit}\n$r->{out}$r->{err}";
}

# ---- logins ----

my $hint = qr/Add the line "127\.0\.0\.1:\d+:\*:$user:PASSWORD" to ~$user\/\.pgpass/;
like(ctl(@$_), $hint, "without a password, $_->[0] says what to do")
  for ['check'], [qw(restart --all --check)], ['doctor'];

# Without a terminal, psql reads the password from its standard input.
my ($section) = slurp_file("$FindBin::Bin/../../../docs/start/guide.md") =~
  /^\#\#\ Let\ commands\ reach\ all\ nodes\n(.*?)^\#\#/msx;
my @commands = $section =~ /^\w+\$\ ((?:.*\\\n)*.*)/mgx;
is(scalar @commands, 4, 'the guide has the commands');
for my $command (@commands)
{
	$command =~ s/sudo(?:\ -iu\ postgres)?\ //x;
	$command =~ s/10\.0\.0\./127.0.0./x;
	$command =~ s/:postgres:/:$user:/x;
	my ($input, $output) = ("a % secret\n" x 2, '');
	ok(IPC::Run::run([ qw(setsid --wait bash -c), "cd && $command" ], \$input, '>&', \$output),
		'this works: ' . substr $command, 0, 30) or diag($output);
	$c->settle;
}
unlike(ctl('doctor'), qr/password|were not|was not/, 'doctor examines all nodes');

# ---- equality ----

$c->sql(1, 'CREATE DATABASE bare');
my $schema = q{CREATE TABLE t (id int PRIMARY KEY, day int, note varchar);
	CREATE INDEX t_note ON t (note); CREATE UNIQUE INDEX t_once ON t (id, day);
	CREATE TABLE parted (id int PRIMARY KEY, day int) PARTITION BY RANGE (id);
	CREATE TABLE part PARTITION OF parted DEFAULT};
$c->in($_)->sql(1, $schema) for qw(postgres bare);
$c->settle;

sub alone
{
	my ($i, $sql, $database) = @_;
	return $c->in($database // 'postgres')->sql($i, "SET mgrepl.replicate = off; $sql");
}

my @options = map { "ALTER TABLE t SET ($_);" } 'fillfactor = 70', 'parallel_workers = 2',
  'toast.autovacuum_enabled = on', 'toast.vacuum_truncate = on';
$c->sql(1, join ' ', 'SET mgrepl.osu_method = RSU;', @options);
is($c->sql(1, 'SELECT name FROM mgrepl.local_changes'), 'public.t', 'a rolling upgrade begins');
$c->sql(2, join ' ', 'SET mgrepl.osu_method = RSU;', reverse @options);
$c->sql(1, 'SELECT mgrepl.finish_schema_upgrade()');
$c->settle;
is(join('', map { $c->sql($_, 'SELECT name FROM mgrepl.local_changes') } $c->all), '',
	'it ends, whatever the order of storage parameters');
like(ctl(qw(check definitions)), qr/^0\n(?!.*rebuild)/s, '... and check finds the table equal');
is( $c->sql(1, q{SET ROLE pg_monitor; SELECT mgrepl.object_hash('pg_authid'::regclass, 10, 0) IS NULL,
		mgrepl.object_hash('pg_class'::regclass, 't'::regclass, 0) IS NULL}),
	't|f', 'its hashes cover only catalogs that any role can read');

# A dump and its restore change the text of this constraint.
my $constraint = q{ALTER TABLE t ADD CONSTRAINT known CHECK (note IN ('a', 'b'))};
for my $database (qw(postgres bare))
{
	my $check = sub { ctl(qw(check definitions -d), $database) };

	$c->in($database)->sql(1, $constraint);
	$c->settle;
	my $text = alone(2, q{SELECT pg_get_constraintdef(oid) FROM pg_constraint
		WHERE conname = 'known'}, $database);
	my $replace = 'ALTER TABLE t DROP CONSTRAINT known, ADD CONSTRAINT known';
	alone(2, "$replace $text; ALTER INDEX t_note SET (fillfactor = 80, deduplicate_items = on)",
		$database);
	alone(1, 'ALTER INDEX t_note SET (deduplicate_items = on, fillfactor = 80)', $database);
	like($check->(), qr/^0\n.*texts of constraint public\.t\.known .*texts of index public\.t_note/s,
		"in $database, other texts of equal objects are notes");
	alone(2, "$replace CHECK (note IN ('a', 'c'))", $database);
	like($check->(), qr/^6\n.*1 objects differ.*\n  constraint public\.t\.known:/s,
		'... and another constraint is a difference');
	$c->in($database)->sql(1, 'ALTER TABLE t DROP CONSTRAINT known; DROP INDEX t_note');
	$c->settle;
}

alone(2, 'ALTER TABLE t SET (toast.vacuum_truncate = off)');
like(ctl(qw(check definitions)), qr/^6\n.*\n  table public\.t:/s, 'parameters of TOAST tables count');
alone(2, 'ALTER TABLE t SET (toast.vacuum_truncate = on)');

# ---- local indexes ----

$c->sql(1, 'CREATE INDEX t_both ON t (day, note); CREATE INDEX parted_both ON parted (day, id)');
$c->settle;
alone(2, q{CREATE INDEX t_day ON t (day); COMMENT ON INDEX t_day IS 'for reports';
	CREATE INDEX parted_day ON parted (day); DROP INDEX t_both, parted_both});
my $report = ctl(qw(check definitions));
like($report, qr/^0\n(?!.*rebuild)/s, 'local indexes are no difference');
like($report, qr/^note: $_ in postgres is recorded as a local change on n2$/m, "$_ is a note")
  for 'comment index public.t_day',
  map { "index public.$_" } qw(t_day parted_day part_day_idx t_both parted_both part_day_id_idx);

alone(2, 'DROP INDEX t_once');
like(ctl(qw(check definitions)), qr/^6\n.*1 objects differ.*\n  index public\.t_once:.*local_changes/s,
	'a unique index that one node lacks is a difference');
alone(2, 'CREATE UNIQUE INDEX t_once ON t (id, day); DROP INDEX t_day, parted_day;
	CREATE INDEX t_both ON t (day, note); CREATE INDEX parted_both ON parted (day, id)');

# A list of differences has at most 1,000 entries, and indexes precede tables.
my $many = 'DO $$ BEGIN FOR i IN 1..500 LOOP EXECUTE format(%s, i); END LOOP; END $$;';
alone(2, sprintf($many, q{'CREATE INDEX i%s ON parted (day); COMMENT ON INDEX i%1$s IS ''x'''})
	  . 'ALTER TABLE t SET (fillfactor = 50)');
like(ctl(qw(check -q definitions)), qr/^6\n.*1 objects differ.*\n  table public\.t:/s,
	'many local indexes hide no difference');

# The final comparison of the nodes uses the texts.
$c->sql(1, 'DROP TABLE t, parted');

done_testing();
