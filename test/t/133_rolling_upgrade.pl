# Nodes are upgraded one after the other, under load; old and new ones are members of one
# cluster meanwhile.  ALTER EXTENSION mgrepl UPDATE on each ends it, and what there is then is
# what a new server has.
#
#   MG_BEFORE=DIR     has the library of the version before (make test-upgrade).  Without it
#                     all nodes run the present one, and only the SQL objects are old.

use strict;
use warnings;

use Cwd;
use FindBin;
use MgNetns;
use MgCluster;
use MgRoaming;
use PostgreSQL::Test::Utils;
use Test::More;

plan skip_all => MgNetns::reason() if MgNetns::reason();

# Old nodes see a directory of their own in place of the server's extension files.
my $tmp = Cwd::abs_path($PostgreSQL::Test::Utils::tmp_check);
chomp(my $share = qx{pg_config --sharedir});
chomp(my $bin = qx{pg_config --bindir});
mkdir "$tmp/$_" or die "$tmp/$_: $!" for qw(files bin);
system("cp $share/extension/* $tmp/files && rm $tmp/files/mgrepl* && cp $FindBin::Bin/../upgrade/mgrepl* $tmp/files && gunzip $tmp/files/mgrepl*.gz") == 0 or die 'cp failed';
append_to_file("$tmp/bin/pg_ctl", <<"S");
#!/bin/sh
exec unshare --mount sh -c 'mount --bind "$tmp/files" "$share/extension" && exec "\$0" "\$@"' $bin/pg_ctl "\$@"
S
chmod 0755, "$tmp/bin/pg_ctl";
my $old_library = $ENV{MG_BEFORE} ? "dynamic_library_path = '$ENV{MG_BEFORE}:\$libdir'\n" : '';
note($old_library ? "the library of the version before: $ENV{MG_BEFORE}" : 'all nodes have the present library');

my $c;
{
	local $ENV{PATH} = "$tmp/bin:$ENV{PATH}";
	$c = MgCluster->new(nodes => 3, conf => $MgCluster::transfer_conf . $old_library, setup => $MgRoaming::tables);
}
is($c->sql(1, q{SELECT extversion FROM pg_extension WHERE extname = 'mgrepl'}), '1.0', 'a cluster of the version before');
my $clients = MgRoaming->start($c, clients => 3);

# ---- one node after the other ----
for my $i (2, 3, 1)
{
	$clients->goes_on("before node $i");
	$c->node($i)->stop('smart');

	# The first one finds in the log what an old node has written meanwhile: a value for old rows has changed its form.
	$c->sql(1, q{CREATE TABLE grown (id int PRIMARY KEY); INSERT INTO grown VALUES (1);
		CREATE FUNCTION drawn() RETURNS text STABLE LANGUAGE plpgsql AS 'BEGIN RETURN md5(random()::text); END';
		ALTER TABLE grown ADD t text DEFAULT drawn()}) if $i == 2;
	$c->node($i)->append_conf('postgresql.conf', "dynamic_library_path = '\$libdir'\n");
	$c->node($i)->start;
	$c->wait_synced($i);
	$c->wait_size(3);

	# Definitions, row by row and in large pieces, from it and to it.
	$c->sql($_, "CREATE TABLE at_${i}_by_$_ (id serial PRIMARY KEY, t text); INSERT INTO at_${i}_by_$_ (t) SELECT repeat(md5(g::text), 10) FROM generate_series(1, 5000) g") for 1 .. 3;
	$c->settle;
	is($c->sql($i, "SELECT count(*) FROM at_${i}_by_" . ($i % 3 + 1)), 5000, "node $i takes part");

	# Either the old nodes know its steps, or none of them would take a step for the whole.
	my $r = $c->try($i, 'CREATE INDEX CONCURRENTLY roamed_n ON roamed (n)');
	like($r->{ok} ? '' : $r->{err}, qr/^$|0A000.*earlier version/, 'an index is built in steps, or not at all');
	$c->settle;
	is($c->sql($_, q{SELECT count(*) FROM pg_index WHERE indexrelid = to_regclass('roamed_n') AND indisvalid}), $r->{ok} ? 1 : 0, "so says node $_") for $c->all;
	$c->sql($i, 'DROP INDEX roamed_n') if $r->{ok};
}

# ---- all have the new files; a node comes before the extension is updated ----
my $new = $c->add_lone(conf => $old_library ? "dynamic_library_path = '\$libdir'\n" : '');
$c->join_by_snapshot($new, 1);
$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
my $version = $c->status(1, 'version');
is($c->sql($_, q{SELECT extversion FROM pg_extension WHERE extname = 'mgrepl'}), $version, "node $_ has the objects of version $version") for $c->all;
$clients->goes_on('afterwards');
$clients->stop($c->all);
is($c->sql(1, 'SELECT count(*) FROM mgrepl.drift'), 0, 'what is new works');

# ---- and there is nothing else than on a new server ----
my $objects = q{SELECT string_agg(line, E'\n' ORDER BY line COLLATE "C") FROM (
	SELECT concat_ws(' ', pg_get_functiondef(p.oid), p.proacl, obj_description(p.oid, 'pg_proc')) AS line
	FROM pg_proc p JOIN pg_depend d ON d.objid = p.oid AND d.deptype = 'e' WHERE p.pronamespace = 'mgrepl'::regnamespace
	UNION ALL SELECT concat_ws(' ', c.relname, pg_get_viewdef(c.oid), c.relacl, obj_description(c.oid, 'pg_class'),
		(SELECT string_agg(col_description(c.oid, a.attnum), '|' ORDER BY a.attnum) FROM pg_attribute a WHERE a.attrelid = c.oid))
	FROM pg_class c JOIN pg_depend d ON d.objid = c.oid AND d.deptype = 'e' WHERE c.relnamespace = 'mgrepl'::regnamespace AND c.relkind = 'v') o};
my $fresh = MgCluster->lone_server;
my %there = map { $_ => 1 } split /^/, $c->sql(1, $objects);
my %wanted = map { $_ => 1 } split /^/, $fresh->sql(1, $objects);
is_deeply([ sort keys %there ], [ sort keys %wanted ], 'the objects are those of a new server');

done_testing();
