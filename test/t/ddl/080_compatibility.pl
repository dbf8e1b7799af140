# Each statement of test/sql-compatibility.txt is replicated, coordinated, local or refused as that
# file says, no statement of PostgreSQL is missing, and the manual gives the same classes.

use strict;
use warnings;

use FindBin;
use MgCluster;
use MgUnlogged;
use Test::More;

MgLogs::expect(
	qr/there is no transaction in progress/,
	qr/changes to unlogged table/,
	qr/tables were not subscribed|is not connected/);

my $root = "$FindBin::Bin/../../..";
my $page = PostgreSQL::Test::Utils::slurp_file("$root/docs/reference/compatibility.md");
my $input = PostgreSQL::Test::Utils::slurp_file("$root/test/sql-compatibility.txt");

sub parse_case
{
	my ($text) = @_;
	my %case = (sql => []);

	for my $line (split /\n/, $text)
	{
		my ($field, $value) = $line =~ /^(class|row|since|tests|sql): +(.+)/ or die "invalid line: $line\n";
		if   ($field eq 'sql') { push @{ $case{sql} }, $value }
		else                   { $case{$field} = $value }
	}
	return \%case;
}

my @cases = map { parse_case($_) } grep { /\S/ } split /\n{2,}|\A\n/, $input =~ s/^#.*\n//mgr;
my @documented = grep { $_->{row} } @cases;
my $tables = join '', $page =~ /^\| Statement \| Class \|.*\n.*\n((?:\|.*\n)+)/mg;
is_deeply([ $tables =~ /^\| (.*? \| .*?) \|/mg ], [ map { "$_->{row} | $_->{class}" } @documented ],
	'the rows of the manual have the classes of their cases');

# The page describes transparent mode.  DROP EXTENSION mgrepl is refused only in the main database.
my $c = MgUnlogged->new(nodes => 2, mode => 'transparent', main => 'postgres', calm => 1, conf => "wal_level = logical\n");
my $s = $c->session(1);

# What this session's statements have cost the cluster: places in the order, and commits.
sub counters
{
	return split / /, $s->run(q{SELECT split_part(mgrepl.gtid(), ':', 2) || ' ' || value FROM mgrepl.status WHERE name = 'local_commits'})->{out};
}

sub class_of
{
	my ($sql) = @_;
	my ($seqno, $commits) = counters();
	my $r = $s->run($sql);
	$s->run('ROLLBACK') if !$r->{ok};
	my ($seqno_then, $commits_then) = counters();
	return ('refused', $r) if !$r->{ok} && $r->{sqlstate} eq '0A000' && defined $r->{hint} && $commits_then == $commits;
	return ('an error', $r) if !$r->{ok};
	return ($commits_then > $commits ? 'replicated' : $seqno_then > $seqno ? 'coordinated' : 'local', $r);
}

my $r = $s->run(<<'SQL');
CREATE TABLE t (id int PRIMARY KEY, v text, n int DEFAULT 0);
CREATE TABLE child (id int PRIMARY KEY, t int REFERENCES t DEFERRABLE);
CREATE TABLE part (id int) PARTITION BY RANGE (id);
CREATE TEMP TABLE own (id int, v text);
CREATE ROLE reader;
INSERT INTO t VALUES (1, 'one');
SQL
ok($r->{ok}, 'what the examples stand on') or diag($r->{err});

my $prose = join "\n", map { $_->{row} } @documented;
my @statements;
for my $case (@cases)
{
	my ($here, $tests) = @$case{qw(class tests)};
	next if $c->major < ($case->{since} // 0);
	for my $sql (@{ $case->{sql} })
	{
		push @statements, split /;\s*/, $sql;
		next if $c->major >= 16 && $sql =~ /^CREATE RULE "_RETURN"/;	# no rule makes a view of a table any longer
		my ($class, $outcome) = class_of($sql);

		# What a statement says by itself is a commit; what is agreed upon beside it has a place in the order, too.
		ok($class eq $here || $here eq 'coordinated' && $class eq 'replicated', "$here: " . substr $sql, 0, 90) or diag("$class: $sql\n$outcome->{err}");
	}
	for my $number (($tests // '') =~ /\d+/g)
	{
		my @found = glob "$root/test/t/*/${number}_*.pl";
		is(@found, 1, "there is a test $number");
	}
}

my @missing = grep {
	my $command = $_;
	$prose !~ /\b$command\b/ && !grep { /^$command\b/ } @statements
} $c->sql(1, '\h *') =~ /^Command: +(.*?)\s*$/mg;
is("@missing", '', 'every statement of this PostgreSQL is there');
$s->quit;

# ---- what a subscriber outside of the cluster gets from a node ----
$c->sql(2, q{SELECT pg_create_logical_replication_slot('outside', 'test_decoding')});
$c->sql(1, q{BEGIN; CREATE TABLE rebuilt AS SELECT 'old' AS v; ALTER TABLE rebuilt RENAME TO built; CREATE TABLE rebuilt AS SELECT 'built anew' AS v; COMMIT});
$c->settle;
$c->sql($_, "INSERT INTO t VALUES (10$_, 'of node $_')") for $c->all;
$c->settle;
# The WAL of what is committed is written a moment later: the cluster's log has it already.
$c->wait_sql(2, q{SELECT count(*) FROM pg_logical_slot_peek_changes('outside', NULL, NULL) WHERE data LIKE '%of node%'}, scalar(() = $c->all));
my $changes = $c->sql(2, q{SELECT data FROM pg_logical_slot_get_changes('outside', NULL, NULL)});
like($changes, qr/INSERT.*'of node $_'/, "node 2 publishes what node $_ has written") for $c->all;
like($changes, qr/INSERT.*'built anew'/, 'and the rows of a second table of one name in a transaction');
$c->sql(1, q{CREATE UNLOGGED TABLE loaded AS SELECT v FROM t});
$c->sql(1, 'ALTER TABLE loaded SET LOGGED');
$c->sql(1, q{ALTER TABLE t ADD drawn float8 DEFAULT random(); INSERT INTO t (id, v) VALUES (110, 'the last')});
$c->wait_sql(2, q{SELECT count(*) FROM pg_logical_slot_peek_changes('outside', NULL, NULL) WHERE data LIKE '%the last%'}, 1);
unlike($c->sql(2, q{SELECT data FROM pg_logical_slot_get_changes('outside', NULL, NULL)}), qr/of node/, 'rows that ALTER TABLE has written anew are no news, as on one server');
$c->sql(2, q{SELECT pg_drop_replication_slot('outside')});
done_testing();
