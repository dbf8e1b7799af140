# Generated restores.  A case draws the archiver, the target, the place of the restore, the WAL of
# a replaced node and damage to the archive.  A history draws the tablespaces and included files,
# and serves many cases.  An undamaged case with a reachable target must give exactly the rows of
# that target.  Any other case may also fail, and must then change nothing.
#
#   CASES=100         the number of cases
#   FIXED=a=b,c=d     values that all cases or histories have, such as place=copy,late_space=1
#   WRITTEN_BY=1.7    that release runs the node, and takes the backup
#   RESTORED_BY=1.7   it also restores, which shows the faults that this test finds

use strict;
use warnings;

use MgNetns;
use File::Find qw(find);
use File::Path qw(rmtree);
use List::Util qw(any min uniq);
use MgArchives;
use MgCluster;
use MgJoin qw(data port sockets options sql try_sql start stop);
use MgRelease;
use MgSeed;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes ();

MgSeed::init();
local $ENV{PG_CLUSTER_CONF_ROOT} = '/nonexistent';
delete local @ENV{qw(PGUSER PGDATABASE PGDATA)};

my $n_cases = $ENV{CASES} // 5;
my %fixed = split /[,=]/, $ENV{FIXED} // '';
my $cases_per_history = 20;
my $n_steps = 5;
my $restorer = $ENV{RESTORED_BY} ? MgRelease->new('1.7') : undef;
my $writer = $restorer // ($ENV{WRITTEN_BY} ? MgRelease->new('1.7') : undef);
my $top = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
my $rows = q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM t};
my @archivers = grep { MgArchives::is_available($_) } MgArchives::all();

sub pick { my (@choices) = @_; return $choices[ rand @choices ]; }

# Runs the mgreplctl of a release, or else of this build.
sub tool
{
	my ($release, @arguments) = @_;
	return $release ? $release->tool(@arguments) : MgCluster::tool('', @arguments);
}

sub must
{
	my (@arguments) = @_;
	my $result = tool(@arguments);

	$result->{exit} == 0 or BAIL_OUT("mgreplctl $arguments[1]: $result->{out}$result->{err}");
	return;
}

# Under sudo, the server's user often cannot enter the working directory.
sub tool_in_closed_directory
{
	my (@arguments) = @_;
	my ($home, $closed) = (Cwd::getcwd(), "$top/closed");

	BAIL_OUT("$closed: $!") if !(mkdir($closed) && chdir($closed) && chmod(0, $closed));
	my $result = tool(@arguments);
	BAIL_OUT("$closed: $!") if !(chdir($home) && rmdir($closed));
	return $result;
}

sub library_of
{
	my ($release) = @_;
	return '--set=dynamic_library_path=' . ($release ? $release->library_path : '$libdir');
}

# ---- nodes ----

sub restart
{
	my ($name, $release, $while_stopped) = @_;

	stop($name, 'fast');
	$while_stopped->();
	$release ? $release->run(sub { start($name) }) : start($name);
	return MgCluster::wait_for("node $name", sub { (try_sql($name, $rows))[0] }, 30);
}

sub create_node
{
	my ($name, $release, $n_identities) = @_;

	must($release, 'init', options($name), "--node-name=$name", '--invite=', library_of($release),
		qw(--network=127.0.0.1/32 --set=archive_mode=on --set=autovacuum=off),
		qw(--set=archive_command=true --set=checkpoint_timeout=1d),
		qw(-- --no-sync --wal-segsize=1 --auth-local=trust));
	sql($name, 'CREATE TABLE t (id int PRIMARY KEY)', 'INSERT INTO t VALUES (500)');
	for (1 .. $n_identities)
	{
		archive_all($name);
		restart($name, $release, sub { must($release, 'new-identity', '--pgdata=' . data($name)) });
	}
	archive_all($name);
	return;
}

sub archive_all
{
	my ($name) = @_;
	my $waiting = q{SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name ~ 'ready'};

	sql($name, 'SELECT pg_current_xact_id()', 'SELECT pg_switch_wal()');
	return MgCluster::wait_for("the archiver of $name", sub { sql($name, $waiting) == 0 }, 30);
}

sub set_archive_command
{
	my ($name, $command) = @_;

	sql($name, "ALTER SYSTEM SET archive_command = '$command'", 'SELECT pg_reload_conf()');
	return MgCluster::wait_for('the command', sub { sql($name, 'SHOW archive_command') eq $command });
}

# Node "other" stands for the machine before or after the restored one, which used the same archive
# directory.  This lets it commit, and copies all WAL that it has written so far.
sub run_other_node
{
	my ($to) = @_;

	if (mkdir "$top/other")
	{
		create_node('other', undef, 1);
		set_archive_command('other', "cp %p $top/other/%f");
	}
	else
	{
		restart('other', undef, sub { });
	}
	sql('other', 'UPDATE t SET id = id + 1');
	archive_all('other');
	stop('other');
	return MgArchives::run('cp', '-R', "$top/other", $to);
}

# ---- a history ----

sub add_tablespace
{
	my ($h, $name) = @_;

	mkdir "$h->{dir}/volumes/$name" or BAIL_OUT("$name: $!");
	sql($h->{node}, "CREATE TABLESPACE $name LOCATION '$h->{dir}/volumes/$name'",
		"CREATE TABLE t_$name (PRIMARY KEY (id)) INHERITS (t) TABLESPACE $name");
	return push @{ $h->{tables} }, "t_$name";
}

# The included file overrides a line of postgresql.conf, and has the zone of times without one.
sub add_include
{
	my ($h) = @_;
	my $data = data($h->{node});
	my %lines = (
		none => "timezone = 'Asia/Tokyo'",
		inside => "include 'site.conf'",
		file => "include '$h->{dir}/etc/site.conf'",
		optional => "include_if_exists '$h->{dir}/etc/site.conf'",
		directory => "include_dir '$h->{dir}/etc'");

	append_to_file($h->{include} eq 'inside' ? "$data/site.conf" : "$h->{dir}/etc/site.conf",
		"timezone = 'Asia/Tokyo'\n");
	append_to_file("$data/postgresql.conf", "timezone = 'UTC'\n$lines{$h->{include}}\n");
	sql($h->{node}, 'SELECT pg_reload_conf()');
	return MgCluster::wait_for('the saved settings',
		sub { slurp_file("$data/mgrepl.configuration") =~ /Tokyo/ });
}

# Commits once, and records the rows and how a restore can name this point.
sub take_step
{
	my ($h, $step) = @_;
	my @changes = map { "INSERT INTO $_ VALUES (" . ++$h->{id} . ');' } @{ $h->{tables} };
	my ($found, @times) = split /\n/, sql($h->{node},
		"UPDATE t SET id = -id WHERE id % 2 = $step % 2; @changes",
		"DO \$\$ BEGIN PERFORM mgrepl.mark('step $step'); END \$\$", $rows,
		q{SELECT now() || E'\n' || to_char(now() AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')
			|| E'\n' || localtimestamp || E'\n'
			|| to_char(now() AT TIME ZONE 'Asia/Kolkata', 'Mon DD YYYY HH12:MI:SS.US AM "Asia/Kolkata"')});

	$h->{steps}[$step] = { rows => $found, times => \@times };
	return;
}

sub take_backups
{
	my ($h, @tools) = @_;
	my @mapping = $writer && $h->{early_space}
	  ? ('-T', "$h->{dir}/volumes/early=$h->{dir}/backups/own.early") : ();

	must($writer, qw(backup -h), sockets(), '-p', port($h->{node}),
		"--target=$h->{dir}/backups/own", qw(-- --no-sync), @mapping);
	archive_all($h->{node});
	$h->{archives}->collect;
	$h->{archives}->back_up($_) for @tools;
	return;
}

# Step 0 is before the backups.  The last step is only in the partial file of a stream.
sub write_history
{
	my ($h, @cases) = @_;
	my ($node, $dir) = @$h{qw(node dir)};
	my @kinds = uniq map { $_->{archiver} } @cases;
	my @tools = grep { MgArchives::is_tool($_) } @kinds;
	my $has_other = any { $_->{other} ne 'none' || $_->{damage} eq 'foreign' } @cases;

	mkdir $_ or BAIL_OUT("$_: $!") for $dir, map { "$dir/$_" } qw(etc volumes backups);
	run_other_node("$dir/before") if $has_other;
	create_node($node, $writer, $h->{identities});
	my $archives = $h->{archives} = MgArchives->new("$dir/live", $node, @kinds);
	my $n_streams = $archives->start;
	my $streams_have = sub {
		my ($position) = @_;
		my $sql = "SELECT count(*) FROM pg_stat_replication WHERE flush_lsn >= '$position'";
		MgCluster::wait_for('the streams', sub { sql($node, $sql) == $n_streams }, 30);
	};

	set_archive_command($node, $archives->archive_command);
	add_include($h);
	add_tablespace($h, 'early') if $h->{early_space};
	$streams_have->('0/1');
	take_step($h, 0);
	sql($node, 'INSERT INTO t VALUES (1000)');
	$h->{backup_rows} = sql($node, $rows);
	take_backups($h, @tools);
	for my $step (1 .. $n_steps)
	{
		add_tablespace($h, 'late') if $h->{late_space} && $step == 1;
		take_step($h, $step);
		sql($node, q{SELECT FROM pg_logical_emit_message(false, 'f', repeat('x', 1200000))})
		  if $step < $n_steps && rand() < 0.2;
		archive_all($node) if $step == $n_steps - 1 || $step < $n_steps && rand() < 0.5;
	}
	$streams_have->(
		sql($node, 'SELECT pg_current_xact_id()', 'CHECKPOINT', 'SELECT pg_current_wal_flush_lsn()')
		  =~ s/.*\n//r);
	$archives->collect;
	$archives->unpack_backup($_, "$dir/backups/$_", $h->{early_space} ? 'early' : ()) for @tools;
	MgArchives::run('cp', '-R', "$dir/live", "$dir/saved");
	$archives->keep_collecting;
	run_other_node("$dir/after") if $has_other;
	return;
}

# ---- a case ----

sub draw_case
{
	my %case = (
		archiver => pick(@archivers, grep { /^(?:gzip|pgbackrest|barman)$/ } @archivers),
		place => pick(('copy') x 4, ('new machine') x 3, ('live node') x 3),
		target => pick(('end', 'mark', 'time') x 3, 'earlier end', 'earlier end', 'unknown mark'),
		step => int rand($n_steps + 1),
		format => int rand 4,
		damage => rand() < 0.65 ? 'none' : pick(qw(missing short flipped zeros renamed foreign)),
		other => pick(qw(none none before after)),
		volumes => pick(qw(kept empty absent)),
		mapped => rand() < 0.3,
		random => [ map { rand } 1 .. 2 ],
		%fixed);

	$case{other} = 'none' if MgArchives::is_tool($case{archiver}) || $case{place} eq 'live node';
	$case{damage} = 'missing' if MgArchives::is_tool($case{archiver}) && $case{damage} eq 'foreign';
	return \%case;
}

# Nothing can show that the last file is lost, or that a partial one was longer.
sub damage
{
	my ($h, $case, $archive) = @_;
	my @files = MgArchives::wal_files($archive);
	my $kind = $case->{damage};

	pop @files if $files[-1] =~ /partial$/ || $kind eq 'missing' ||
	  $kind eq 'renamed' && MgArchives::is_tool($case->{archiver});
	my $path = $files[ -1 - int($case->{random}[0] * min(4, scalar @files)) ];
	my $bytes = slurp_file($path);
	my $at = int($case->{random}[1] * length($bytes =~ s/\0+\z//r));

	unlink $kind eq 'foreign' ? glob "$archive/*" : $path;
	MgArchives::run('cp', '-R', "$h->{dir}/after/.", $archive) if $kind eq 'foreign';
	my %left = (
		short => substr($bytes, 0, $at),
		zeros => substr($bytes, 0, $at) . "\0" x (length($bytes) - $at),
		flipped => $bytes ^ ("\0" x $at . "\x10"),
		renamed => $bytes);
	append_to_file($kind eq 'renamed' ? $path =~ s{([^/]+)$}{wal-$1}r : $path, $left{$kind})
	  if exists $left{$kind};
	return;
}

# An undamaged restore of the live node reads its live archive, which gets all commits.
sub prepare_archive
{
	my ($h, $case) = @_;
	my $archive = "$h->{dir}/archive";

	return "$h->{dir}/live/$case->{archiver}" if $case->{is_live};
	rmtree($archive);
	MgArchives::run('cp', '-R', "$h->{dir}/saved/$case->{archiver}", $archive);
	damage($h, $case, $archive) if $case->{damage} ne 'none';
	MgArchives::run('cp', '-R', "$h->{dir}/$case->{other}/.", $archive) if $case->{other} ne 'none';
	return $archive;
}

# Returns the options, whether the restore must succeed, and the rows with which it may.
sub plan_target
{
	my ($h, $case) = @_;
	my ($target, $step) = @$case{qw(target step)};
	my $is_whole = $case->{damage} eq 'none';
	my @rows_of = map { $_->{rows} } @{ $h->{steps} };
	my $last = $n_steps - ($case->{is_live} || MgArchives::is_stream($case->{archiver}) ? 0 : 1);
	my $is_reachable = $is_whole && $step > 0 && $step <= $last;

	return (['--mark=unknown'], 0) if $target eq 'unknown mark';
	return (["--mark=step $step"], $is_reachable, $rows_of[$step]) if $target eq 'mark';
	return (["--time=$h->{steps}[$step]{times}[$case->{format}]"], $is_reachable, $rows_of[$step])
	  if $target eq 'time';
	return (['--earlier-end'], $is_whole,
		$is_whole ? $rows_of[$last] : ($h->{backup_rows}, @rows_of[ 1 .. $last ]))
	  if $target eq 'earlier end';
	return ([], 0) if $case->{other} eq 'after';

	# Only the live node can show where the archive of Barman's command ends.
	return ([], $is_whole && ($case->{archiver} ne 'barman' || $case->{is_live}),
		$rows_of[ $case->{place} eq 'live node' ? $n_steps : $last ]);
}

# Returns the names, sizes and times of all files below these directories.  A running node renames
# the stamp in each of its tablespaces.
sub state_of
{
	my (@directories) = @_;
	my @lines;

	find({ no_chdir => 1, wanted => sub {
		push @lines, join ' ', $_, -d $_ ? () : (Time::HiRes::lstat($_))[ 7, 9 ] if !/mgrepl_stamp/;
	} }, grep { -e } @directories);
	return [ sort @lines ];
}

# The machine is lost with its included files, and perhaps with its volumes.
sub prepare_new_machine
{
	my ($h, $case) = @_;
	my $volumes = "$h->{dir}/volumes";

	stop($h->{node});
	rmtree([ glob("$h->{dir}/etc/*"), $case->{volumes} eq 'kept' ? () : $volumes ]);
	mkdir $_ for $case->{volumes} eq 'absent' ? () : ($volumes, "$volumes/early", "$volumes/late");
	return;
}

sub command_for
{
	my ($h, $case, $name) = @_;
	my $dir = $h->{dir};
	my $backup = "$dir/backups/" . (MgArchives::is_tool($case->{archiver}) ? $case->{archiver} : 'own');
	my $early = -e "$backup.early" ? "$backup.early" : "$dir/volumes/early";

	# Release 1.7 needs a mapping for each tablespace of the backup.
	return 'restore', "--backup=$backup", library_of($restorer),
	  $h->{archives}->option($case->{archiver}, $case->{archive}, data($name)),
	  $case->{place} eq 'copy' ? () : ('--in-place', '--invite=', '--set=archive_mode=off'),
	  $name eq 'restored' ? options($name) : '--pgdata=' . data($name),
	  $case->{mapped} || $restorer ? "--tablespace-mapping=$early=$dir/mapped.$name" : ();
}

sub check_result
{
	my ($h, $case, $name, @allowed) = @_;
	my ($found, $error) = try_sql($name, 'SET mgrepl.dirty_reads = on', $rows);

	ok((any { $_ eq $found } @allowed), 'it has the rows of the target')
	  or diag("found: $found$error\nallowed: " . join(' | ', @allowed));
	is((try_sql($name, 'SHOW timezone'))[0], 'Asia/Tokyo', '... and the included settings');
	is((try_sql($name, 'SHOW allow_in_place_tablespaces'))[0], 'off', "... but not the backup's own");
	is((try_sql($name, 'INSERT INTO t VALUES (2000) RETURNING id'))[0], 2000, '... and accepts writes')
	  if $case->{place} ne 'copy';
	return;
}

sub run_case
{
	my ($h, $case) = @_;
	my ($node, $dir) = @$h{qw(node dir)};
	my $name = $case->{place} eq 'live node' ? $node : 'restored';

	prepare_new_machine($h, $case) if $case->{place} eq 'new machine';
	$case->{is_live} = $name eq $node && $case->{damage} eq 'none';
	$case->{archive} = prepare_archive($h, $case);
	my ($target, $must_succeed, @allowed) = plan_target($h, $case);

	# The live node's last file never reaches the damaged copy of its archive.
	push @$target, '--timeout=10' if $name eq $node && !$case->{is_live};
	my @read_only = ("$dir/backups", "$dir/etc");
	my ($inputs, $volumes) = (state_of(@read_only), state_of("$dir/volumes"));
	my $result = tool_in_closed_directory($restorer, command_for($h, $case, $name), @$target);
	my $succeeded = $result->{exit} == 0;

	note("@$target: $result->{out}$result->{err}");
	ok($succeeded, 'the restore succeeds') or diag($result->{err}) if $must_succeed;
	check_result($h, $case, $name, @allowed) if $succeeded;
	is_deeply(state_of(@read_only), $inputs, 'the backup and the included files are unchanged');
	$h->{is_restored} = 1 if $succeeded && $name eq $node;
	if (!$succeeded || $case->{place} eq 'copy')
	{
		is_deeply(state_of("$dir/volumes"), $volumes, 'the files of the tablespaces are unchanged');
		is((try_sql($node, $rows))[0], $h->{steps}[-1]{rows}, 'the live node has its rows')
		  if $case->{place} ne 'new machine';
	}
	is_deeply([ grep { !/server[.]log$/ } glob data('restored') . "/* $dir/mapped.$name/*" ], [],
		'the failure leaves nothing') if !$succeeded;
	return if $name eq $node;
	stop($name);
	rmtree([ data($name), "$dir/mapped.$name" ]);
	return;
}

# ---- the run ----

SKIP:
{
	my %has = map { $_ => 1 } @archivers;
	my @missing = grep { !$has{$_} } MgArchives::all();

	skip("these archivers are not available: @missing", 1) if @missing;
	pass('all archivers are available');
}

# The live node is needed until its first restore, and the new machines need it stopped.
my %order = (copy => 0, 'live node' => 1, 'new machine' => 2);
for (my $done = 0; $done < $n_cases; $done += $cases_per_history)
{
	my @cases = sort { $order{ $a->{place} } <=> $order{ $b->{place} } }
	  map { draw_case() } 1 .. min($cases_per_history, $n_cases - $done);
	my $h = {
		node => "n$done",
		dir => "$top/$done",
		tables => ['t'],
		early_space => rand() < 0.7,
		late_space => rand() < 0.7,
		identities => pick(0, 0, 2),
		include => pick(qw(none inside file optional directory)),
		%fixed };
	my $number = $done;

	write_history($h, @cases);
	for my $case (@cases)
	{
		$case->{place} = 'new machine'
		  if $case->{place} eq 'live node' && ($h->{is_restored} || $writer && !$restorer);
		subtest(
			sprintf('case %d: %s', ++$number, join ', ',
				(map { "$_ $case->{$_}" } qw(archiver place target step damage other)),
				map { "$_ " . ($h->{$_} || 0) } qw(early_space late_space include)),
			\&run_case, $h, $case);
	}
	$h->{archives}->stop;
	stop($h->{node});
	rmtree([ $h->{dir}, grep { !/server[.]log$/ } glob data($h->{node}) . '/*' ]);
}

done_testing();
