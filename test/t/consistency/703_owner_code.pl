# An owner's code never runs with more than the owner's privileges.
#
# An ordinary role puts a recorder (MgRecorder) into every place that can hold a function.  Then a
# superuser runs the commands, functions and background jobs.  A record may name only the owner, or
# a client on the node where it has run its own statement.  A command or function that has no step
# here needs an excuse.  The steps that restart servers or copy nodes run only with MGREPL_LONG.

use strict;
use warnings;

use List::Util qw(uniq);
use MgCluster;
use MgRecorder;
use PostgreSQL::Test::Utils;
use Test::More;

my %excused = (
	(map { ("command $_" => 'connects to no server') } qw(keygen new-identity)),
	'command playground' => 'creates only empty servers',
	'function setting_scope' => 'reads only a table in the library',
	'command add-group' => 'reads only catalogs, and calls add_group(), which is in test 704',
	'command upgrade' => 'needs a second major version, and leaves the databases to pg_upgrade',
	(map { ("function $_" => 'is in test 704') }
		qw(add_group alter_group attach_group drop_group move_shard rebalance reference_table
		  shard_table unshard_table)),
	(map { ("function $_" => 'is called only by a joiner, in the steps that join') }
		qw(donate donation_rows export_snapshot)));

MgLogs::expect(qr/PID 1 is not a PostgreSQL backend/, qr/is kept as "dropped_\d+_\w+"/,
	qr/verification of table .* rows differ on n3/);
MgLogs::expect_outage() if $ENV{MGREPL_LONG};

my $dir = PostgreSQL::Test::Utils::tempdir();
local $ENV{PG_CLUSTER_CONF_ROOT} = "$dir/none";
mkdir "$dir/archive" or BAIL_OUT("$dir: $!");

# The team owns the main database, "shop", which lacks the extension, and "old", which is not
# replicated at first.  The library of the tests works in "postgres".
my @databases = qw(main shop);
my $schema = $MgRecorder::functions . $MgRecorder::objects;
my $planting = $schema . $MgRecorder::shadows . MgRecorder::uses(1);

sub login { my ($role, $db) = @_; return "\\connect -reuse-previous=on 'user=$role dbname=$db'\n"; }

my $c = MgCluster->new(nodes => 3, calm => 1, databases => 'postgres,shop', checksums => 0,
	conf => $MgCluster::transfer_conf . "wal_level = logical\nmgrepl.drain_grace = 0\n"
	  . "log_error_verbosity = terse\nshared_buffers = 16MB\n",
	node_conf => { 1 => "archive_mode = on\narchive_command = 'cp %p $dir/archive/%f'\n" },
	setup => 'CREATE ROLE team LOGIN; CREATE ROLE clerk LOGIN; ALTER DATABASE main OWNER TO team;'
	  . "GRANT SET ON PARAMETER mgrepl.confirm TO team; CREATE DATABASE old OWNER team;\n"
	  . join('', map { login('team', $_) . $planting } qw(main old)));
my @logs = map { $c->node($_)->logfile } $c->all;

sub as { my ($role, $db, $i, $sql) = @_; return $c->sql($i, login($role, $db) . $sql); }
sub records { return map { MgRecorder::take($_) } @logs; }

# Runs mgreplctl, connected to a node unless that is undef.
sub ctl
{
	my ($i, @arguments) = @_;
	my @at = defined $i ? ('-h', '127.0.0.1', '-p', $c->node($i)->port) : ();

	MgQuery::look_away($c->node($_)) for $c->all;
	return MgCluster::tool('', @arguments, @at);
}

# The same for a command that must end with this status.  Returns its output.
sub ends
{
	my ($status, $i, @arguments) = @_;
	my $r = ctl($i, @arguments);

	like($r->{exit}, qr/^(?:$status)$/, "mgreplctl $arguments[0] has run") or diag($r->{err});
	return $r->{out};
}

sub works { my @arguments = @_; return ends(0, @arguments); }

my @commands = MgCluster::tool('', '--help')->{out} =~ /^\ \ ([a-z][a-z-]*)\ /gmx;
my @functions = split /\n/, $c->sql(1, q{SELECT DISTINCT proname FROM pg_proc
	WHERE pronamespace = 'mgrepl'::regnamespace
		AND obj_description(oid, 'pg_proc') !~ '^internal'});
my %exists = map { $_ => 1 } (map { "command $_" } @commands), map { "function $_" } @functions;
my %covered;

# Calls $p{run}, and judges the records.  A name with parentheses is a function, and any other a
# command.  A step is skipped if the build lacks one of them.
sub step
{
	my ($title, $names, %p) = @_;
	my @names = map { /(\w+)\(\)/ ? "function $1" : "command $_" } split ' ', $names;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	$covered{$_} = 1 for @names;
	return if $p{long} && !$ENV{MGREPL_LONG};
	return note("skipped: $title") if grep { !$exists{$_} } @names;
	$p{run}->();
	$c->settle($p{members} ? @{ $p{members} } : 1 .. 3);

	my @found = map { MgRecorder::violations($_, $_ eq $logs[0] ? $p{client} // () : ()) } @logs;
	return is(join("\n", uniq sort @found), '', "$title: only the owner's privileges");
}

# A step for each call, in the main database with its search_path.  It may fail with $refusal.
sub calls
{
	my ($refusal, @calls) = @_;

	for my $call (@calls)
	{
		step($call, $call =~ s/\(.*/()/sr, run => sub {
			my $r = $c->main->try(1, "SELECT mgrepl.$call");
			ok($r->{ok} || $refusal && $r->{err} =~ $refusal, "$call has run") or diag($r->{err});
		});
	}
	return;
}

# ---- the recorder works ----

$c->sql(1, 'CREATE DATABASE shop OWNER team');
step('bootstrap, and DDL with trials', 'bootstrap()',
	run => sub { as('team', 'shop', 1, "SET mgrepl.confirm = always;\n$planting") });

as('team', 'shop', 1,
	MgRecorder::uses(2) . 'ANALYZE team.item; REFRESH MATERIALIZED VIEW team.kept');
$c->settle;
my %fired = map { $_ => 1 } records();
is(join(', ', grep { !$fired{"$_ as team"} } MgRecorder::places($planting)), 'replica trigger',
	'each place fires for its owner, except the one for replicas');

my $superuser = $MgCluster::superuser;
$c->main->sql(1, q{BEGIN; SET LOCAL session_replication_role = replica;
	DELETE FROM team.item; ROLLBACK});
is(join(', ', grep { /^(?:index predicate|replica trigger)/ } MgRecorder::violations($logs[0])),
	"index predicate as $superuser, replica trigger as $superuser",
	'a superuser\'s own statement is found, although it was rolled back');
$c->main->sql(1, q{SET ROLE team; SELECT team.f('control', 1)});
is(join(', ', MgRecorder::violations($logs[0])), "control as $superuser",
	'... and so is a role that the code could reset');

# ---- replication ----

step('applying rows', '', client => 'clerk', run => sub {
	as('team', $_, 1, 'GRANT ALL ON ALL SEQUENCES IN SCHEMA team TO clerk') for @databases;
	as('clerk', $_, 1, MgRecorder::uses(3)) for @databases;
});

my $migration = MgRecorder::expand(<<'SQL');
ALTER TABLE team.item ADD extra int DEFAULT <new column: 1> CHECK (<new check: extra> > 0);
ALTER TABLE team.item ALTER extra TYPE int USING <new type: extra>;
ALTER TABLE team.item DROP extra;
ALTER DOMAIN team.amount ADD CONSTRAINT more CHECK (<new domain check: VALUE> >= 0);
ALTER DOMAIN team.amount DROP CONSTRAINT more;
CREATE TABLE team.second AS SELECT <new table: 2> AS id;
DELETE FROM team.parted WHERE id = 2;
ALTER TABLE team.parted ATTACH PARTITION team.second FOR VALUES IN (2);
DROP TABLE team.second;
REFRESH MATERIALIZED VIEW team.kept;
SQL
step('replaying DDL', '',
	run => sub { as('team', 'shop', 1, "SET mgrepl.confirm = never;\n$migration") });
step('trying DDL, and applying it ahead', '', run => sub {
	as('team', 'main', 1, "SET mgrepl.confirm = always; BEGIN;\n$migration COMMIT;");
});
step('CONCURRENTLY', '', run => sub { as('team', 'shop', 1, MgRecorder::expand(<<'SQL')) });
CREATE INDEX CONCURRENTLY later ON team.item (<concurrent index: v>);
REINDEX INDEX CONCURRENTLY team.item_expression;
DROP INDEX CONCURRENTLY team.later;
REFRESH MATERIALIZED VIEW CONCURRENTLY team.kept;
SQL

# One server runs these as the owner, too.
step('a superuser\'s maintenance, and its repeats', '', run => sub {
	my $analyzed = q{SELECT pg_stat_get_analyze_count('team.item'::regclass)};
	my $before = as('team', 'shop', 2, $analyzed);

	$c->in('shop')->sql(1, q{REINDEX TABLE team.item; CLUSTER team.item USING item_expression;
		VACUUM FULL team.keyless; REFRESH MATERIALIZED VIEW team.kept; ANALYZE team.item});
	MgCluster::wait_for('the analyzer', sub { as('team', 'shop', 2, $analyzed) > $before });
	$c->in('shop')->sql(1, 'VACUUM team.item; REINDEX INDEX CONCURRENTLY team.item_expression');
	$c->wait_maintained;
});

# ---- functions and views ----

calls(undef, 'database_hash()', 'database_hash(true)', 'definitions()', 'large_objects_hash()',
	(map { "table_hash('team.$_')" } qw(item keyless kept first)), 'verify()', 'install_capture()',
	'self_test()', 'check_configuration()', 'check_donors()', 'check_start()', 'check_members()',
	'check_restart()', 'clear_damage()', 'finish_schema_upgrade()', 'stat_reset()', 'gtid()',
	"forget_local_changes('team.item')", 'backup_label()', "mark('point')", 'wait_for_seqno(1)',
	'gcache_freeze()', 'gcache_unfreeze()', 'enable_commit_tokens()', 'commit_token()',
	"set('work_mem', '5MB')", "reset('work_mem')", "forget_member('nobody')", 'resume()',
	'on_all_nodes(NULL::pg_stat_user_indexes)',
	'accept_log_loss()', 'reopen()', "cancel_backend('n2', 1)", "terminate_backend('n2', 1)");

# These reach their checks, but have nothing to work on.
calls(qr/no skipped writeset/, 'skipped_writeset_sql(1)');
calls(qr/no absent voter/, "remove_vote('n2')");
calls(qr/invalid|malformed/, "commit_status('none')", "readmit('n2', 'none')");
calls(qr/cluster/, "close_for_restore('00000000-0000-0000-0000-000000000001')");

step('all views', '', run => sub {
	my $views = $c->sql(1, q{SELECT format('TABLE %s;', oid::regclass) FROM pg_class
		WHERE relnamespace = 'mgrepl'::regnamespace AND relkind = 'v'
			AND relname NOT IN ('stat_statements', 'node_statements')});    # need pg_stat_statements
	$c->main->sql(1, $views);
});

# ---- commands ----

step('status and doctor', 'status doctor progress', run => sub {
	works(1, @$_) for ['status'], [qw(status --json)], [qw(progress --once)];
	ends('0|7', 1, 'doctor');
});
step('locks', 'locks', run => sub { works(1, 'locks', @$_) for [], ['--json'] });
step('config', 'config', run => sub {
	works(1, 'config', @$_) for [qw(set work_mem 6MB)], ['show'], [qw(reset work_mem)];
});
step('hba', 'hba', run => sub {
	works(1, 'hba', @$_) for [ 'add', 'host all clerk 127.0.0.1/32 trust' ], ['show'], ['reset'];
});
step('desync', 'desync desync()', run => sub { works(3, 'desync', $_) for qw(on off) });
step('drain', 'drain undrain', run => sub { works(3, $_) for qw(drain undrain) });
step('maintain', 'maintain',
	run => sub { works(1, qw(maintain --node=n3 -d shop), 'VACUUM FULL team.item') });
step('log', 'log', run => sub { works(1, 'log', $c->node(1)->data_dir) });
step('slot', 'slot move_slots()', run => sub { ends('0|5', 2, qw(slot move -d main)) });
step('check', 'check', run => sub { works(1, 'check') });

# Node 3 loses, changes and gains rows.  The records of that are the superuser's own.
for my $database (@databases)
{
	$c->in($database)->sql(3, q{SET search_path = pg_catalog; SET mgrepl.replicate = off;
		SET session_replication_role = replica;
		DELETE FROM team.item WHERE id = 1; UPDATE team.item SET v = 77 WHERE id = 3;
		INSERT INTO team.item (id) VALUES (99); UPDATE ONLY team.keyless SET v = 9 WHERE v = 1;
		DELETE FROM team.first});
}
records();
step('finding differences', 'check verify()', run => sub {
	ends(6, 1, 'check');
	$c->main->sql(3, 'SELECT mgrepl.verify()');
});
step('repairing them', 'check', run => sub {
	ends(1, 1, qw(check --repair));

	# That has refused the tables whose triggers or rules it would fire.
	as('team', $_, 1, 'ALTER TABLE item ENABLE TRIGGER USER;
		ALTER TABLE keyless ENABLE TRIGGER USER, ENABLE RULE also') for @databases;
	works(1, qw(check --repair));
});

step('add-database', 'add-database', run => sub {
	$c->alter_system($_, 'mgrepl.databases' => 'postgres,shop,old') for $c->all;
	$c->wait_sql($_, 'SHOW mgrepl.databases', 'postgres,shop,old') for $c->all;
	works(1, qw(add-database old));
	$c->sql(1, 'DROP DATABASE old_unreplicated');
	$c->sql(1, 'DROP DATABASE old');
});
step('backup', 'backup',
	run => sub { works(1, 'backup', "--target=$dir/backup") });

# ---- other servers ----

step('a join by dump', 'join() leave()', run => sub {
	my $new = $c->add_lone(
		conf => "mgrepl.sst_method = dump\nmgrepl.databases = 'postgres,shop'\n");

	push @logs, $c->node($new)->logfile;
	$c->try($new, "SELECT mgrepl.join('gcomm://" . $c->address(1) . "')");
	MgCluster::wait_for('the end of the transfer', sub {
		return (eval { $c->status($new, 'node_state') } // '') eq 'SYNCED'
		  || slurp_file($logs[-1]) =~ /and the state transfer failed/;
	});
	is($c->status($new, 'node_state'), 'SYNCED', 'the node has joined');
	$c->sql($new, 'SELECT mgrepl.leave()');
	$c->node($new)->stop;
});

sub stop_others
{
	system(qw(pg_ctl -s -m immediate stop -D), s{/postmaster.pid$}{}r)
	  for glob "$dir/*/postmaster.pid";
	return;
}

END
{
	my $status = $?;

	stop_others() if $dir;
	$? = $status;    ## no critic (RequireLocalizedPunctuationVars)
}

# The options for a new server in $dir, and its port
sub place
{
	my ($name) = @_;
	my ($port, $replication) = map { PostgreSQL::Test::Cluster::get_free_port() } 1, 2;

	push @logs, "$dir/$name.log";
	return ([ "--pgdata=$dir/$name", "--log=$logs[-1]", "--server-port=$port",
		"--listen-address=127.0.0.1:$replication", "--set=unix_socket_directories=$dir" ], $port);
}

step('restore', 'restore', long => 1, run => sub {
	as('team', 'shop', 1, MgRecorder::uses(4));
	works(undef, qw(restore --staging), "--backup=$dir/backup", "--archive=$dir/archive",
		'--source=' . $c->node(1)->connstr('postgres'), @{ (place('copy'))[0] });
	stop_others();
});

# These need the keys and passwords of a cluster that init has made.
step('a cluster made from the team\'s server',
	'init invite invite() join rotate-key rotate-password readmit expel expel() bootstrap',
	long => 1, run => sub {
		my ($first, $port) = place('first');
		my @at = ('-h', $dir, '-p', $port);

		system_or_bail(qw(initdb --no-sync -A trust -D), "$dir/first");
		append_to_file("$dir/first/postgresql.conf",
			"port = $port\nunix_socket_directories = '$dir'\n");
		system_or_bail(qw(pg_ctl -s start -D), "$dir/first", '-l', $logs[-1]);
		append_to_file("$dir/setup.sql",
			"CREATE ROLE team LOGIN; CREATE DATABASE main OWNER team;\n"
			  . login('team', 'main') . $planting);
		system_or_bail(qw(psql -Xq -v ON_ERROR_STOP=1 -d postgres -f), "$dir/setup.sql", @at);
		works(undef, qw(init --database=main --node-name=first --network=127.0.0.1/32), @$first);

		push @at, qw(-d main);
		my ($token) = works(undef, qw(invite second), @at) =~ /(mgrepl\d:\S+)/;
		works(undef, 'join', $token, @{ (place('second'))[0] }, qw(-- --no-sync));
		works(undef, $_, @at) for qw(rotate-key rotate-password);
		ends('0|5', undef, 'readmit', @at);
		ends(1, undef, 'bootstrap', @at);
		system_or_bail(qw(pg_ctl -s stop -D), "$dir/second");
		works(undef, qw(expel second), @at);
		stop_others();
	});

my @third = ('--pgdata=' . $c->node(3)->data_dir, '--log=' . $c->node(3)->logfile);

step('restart and checksums', 'restart checksums', long => 1, run => sub {
	works(undef, $_, @third) for qw(restart checksums);
	$c->node(3)->_update_pid(1);
});
step('rebuild', 'rebuild rebuild()', long => 1, run => sub { works(1, qw(rebuild n3)) });
step('leave and uninstall', 'leave uninstall', long => 1, members => [ 1, 2 ], run => sub {
	works(3, 'leave');
	$c->node(3)->append_conf('postgresql.conf', "shared_preload_libraries = ''\n");
	$c->node(3)->restart;
	works(3, qw(uninstall -d main));
	$c->node(3)->stop;
});

is(join(', ', grep { !$covered{$_} && !$excused{$_} } sort keys %exists), '',
	'each command and function has a step or an excuse');
is(join(', ', grep { !$exists{$_} } sort(keys %covered), sort keys %excused), '',
	'no step was skipped, and no excuse is outdated');

# The final comparison of the nodes reads the tables with a superuser's own statements.
done_testing();
