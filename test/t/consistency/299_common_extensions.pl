# Rows with types and indexes of common extensions need no confirmation while all members have the
# same version of the extension.

use strict;
use warnings;

use MgNetns;
use Cwd;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

plan skip_all => MgNetns::reason() if MgNetns::reason();

my $c = MgCluster->new(nodes => 2, calm => 1, setup => <<'SQL');
CREATE EXTENSION citext;
CREATE EXTENSION hstore;
CREATE EXTENSION ltree;
CREATE EXTENSION pg_trgm;
CREATE EXTENSION seg;
CREATE TABLE names (name citext PRIMARY KEY DEFAULT gen_random_uuid()::text);
INSERT INTO names VALUES ('a');
CREATE TABLE mixed (id serial PRIMARY KEY, name citext DEFAULT 'A' REFERENCES names,
	h hstore DEFAULT 'a=>1', l ltree[] DEFAULT '{a.b}', t text DEFAULT 'word');
CREATE INDEX ON mixed USING gin (h, t gin_trgm_ops);
CREATE INDEX ON mixed USING gist (l, text2ltree(t));
CREATE TABLE unlisted (s seg);
CREATE TYPE span AS RANGE (subtype = int);
ALTER EXTENSION citext ADD TYPE span;
CREATE TABLE added (s span);
SQL

sub is_confirmed
{
	my ($table) = @_;
	my $before = $c->status(1, 'local_confirmed');
	$c->sql(1, "INSERT INTO $table DEFAULT VALUES");
	return $c->status(1, 'local_confirmed') > $before;
}

MgCluster::wait_for('the reports', sub { !is_confirmed('names') });
ok(!is_confirmed('mixed'), 'columns, indexes and foreign keys of common extensions are plain');
ok(is_confirmed('unlisted'), 'another extension is confirmed');
ok(is_confirmed('added'), "so is a user's type that was added to a common extension");

# Node 2 gets an extension directory of its own.
my $dir = Cwd::abs_path($PostgreSQL::Test::Utils::tmp_check);
my ($share, $bin) = map { (run_command([ 'pg_config', $_ ]))[0] } '--sharedir', '--bindir';
system_or_bail('cp', '-RL', "$share/extension", $dir);
append_to_file("$dir/extension/hstore.control", "default_version = '99'\n");
append_to_file("$dir/pg_ctl", <<"S");
#!/bin/sh
exec unshare --mount sh -c 'mount --bind "$dir/extension" "$share/extension" && exec "\$0" "\$@"' \\
	$bin/pg_ctl "\$@"
S
chmod oct 755, "$dir/pg_ctl";
$c->node(2)->stop('immediate');
{
	local $ENV{PATH} = "$dir:$ENV{PATH}";
	$c->node(2)->start;
}
$c->wait_synced($_) for 2, 1;
$c->settle;
ok(is_confirmed('mixed'), "a member's report ends with its restart");
MgCluster::wait_for('the new report', sub { !is_confirmed('names') });
ok(is_confirmed('mixed'), 'only the extension whose version differs is confirmed');

# A reload wakes the process that reads the files.
unlink "$dir/extension/citext.control";
MgCluster::wait_for('the change', sub { $c->node(2)->reload; is_confirmed('names') });
ok(is_confirmed('names'), 'a running member reports that its files have changed');

$c->settle;
is($c->sql(2, q{SET enable_seqscan = off;
		SELECT count(*) FROM mixed WHERE h ? 'a' AND t LIKE '%wor%' AND l <@ 'a'::ltree}),
	3, 'the other node has the rows');

done_testing();
