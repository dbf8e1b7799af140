# test/bench/survey_features.pl - the rows of survey.pl that applications meet.
#
# A row runs in one session on a follower of three nodes, and on standalone PostgreSQL.  Its time
# ends when all nodes have applied its commits.  A row has these fields:
#
#	setup    a script that is not measured
#	work     the script that is measured
#	wait     a query that must become true within the measured time
#	check    a query that must then be true; it runs on the leader, while the session is open
#	cleanup  a script that the session runs at the end
#
# A row with the field "sharded" runs on a query node with two node groups.  That script follows
# "setup" there, and "unsharded" follows it on the standalone server.  "reference" replaces the work
# on the standalone server, and "against" describes it.
#
# A script is a list.  A string is SQL, in which ":n" is the size and ":file" a scratch file.  An
# array has SQL that is repeated for ":i" from 1 to the size.  A function is called with the run.

use strict;
use warnings;

use List::Util qw(pairs);

my $table = 'CREATE TABLE t (id int PRIMARY KEY, v text)';
my $fill  = 'INSERT INTO t SELECT g, md5(g::text) FROM generate_series(1, :n) g';
my $is_full = 'SELECT count(*) = :n FROM t';

# A statement that runs $body for each i, in one transaction.
sub in_loop
{
	my ($body) = @_;
	return "DO \$\$ BEGIN FOR i IN 1..:n LOOP $body; END LOOP; END \$\$";
}

sub sequence_rows
{
	my $one  = ['CREATE SEQUENCE s'];
	my $many = [ 'BEGIN', ['CREATE SEQUENCE s:i'], 'COMMIT' ];
	my $all  = q{FROM generate_series(1, :n) g, LATERAL (SELECT ('s' || g)::regclass) r (s)};

	return (
		nextval => { size => 1_000_000, setup => $one,
			work  => [q{SELECT count(nextval('s')) FROM generate_series(1, :n)}],
			check => q{SELECT nextval('s') > :n} },
		nextval_statements => { size => 5000, setup => $one,
			work  => [ [q{SELECT nextval('s')}] ],
			check => q{SELECT nextval('s') > :n} },
		nextval_sequences => { size => 1000, setup => $many,
			work  => ["SELECT count(nextval(s)) $all"],
			check => q{SELECT nextval('s:n') > 1} },
		setval => { size => 500, setup => $one,
			work  => [ [q{SELECT setval('s', 1000 * :i); SELECT nextval('s')}] ],
			check => q{SELECT nextval('s') > 1000 * :n} },
		setval_sequences => { size => 1000, setup => $many,
			work  => ["SELECT count(setval(s, 5000)) $all"],
			check => q{SELECT nextval('s:n') > 5000} });
}

sub lock_rows
{
	my $is_held = 'SELECT NOT pg_try_advisory_xact_lock(:n)';
	my $is_free = 'SELECT true FROM pg_advisory_xact_lock(:n)';
	my $all     = 'FROM generate_series(1, :n) g';

	return (
		advisory_lock => { size => 2000, check => $is_free,
			work => [ ['SELECT pg_advisory_lock(:i); SELECT pg_advisory_unlock(:i)'] ] },
		advisory_lock_same => { size => 2000, check => $is_free,
			work => [ ['SELECT pg_advisory_xact_lock(:n)'] ] },
		advisory_locks_held => { size => 10_000, check => $is_held,
			work => [ 'BEGIN', "SELECT count(pg_try_advisory_xact_lock(g)) $all" ] },
		advisory_unlock => { size => 10_000, check => $is_free,
			work => [ map { "SELECT count(pg_advisory_$_(g)) $all" } qw(lock unlock) ] },
		for_update => { size => 100_000, setup => [ $table, $fill ],
			work  => [ 'BEGIN', 'SELECT count(*) FROM (SELECT FROM t FOR UPDATE) l' ],
			check => 'SELECT count(*) = 0 FROM (SELECT FROM t WHERE id = :n FOR UPDATE SKIP LOCKED) l' },
		serializable => { size => 10_000, setup => [ $table, $fill ],
			work => [ 'BEGIN ISOLATION LEVEL SERIALIZABLE',
				in_loop('PERFORM FROM t WHERE id = i'), 'DELETE FROM t WHERE id = 1', 'COMMIT' ],
			check => 'SELECT count(*) = :n - 1 FROM t' });
}

sub transaction_rows
{
	my %inserts = (setup => [$table], check => $is_full);
	my %updates = (setup => [ $table, $fill ], check => "$is_full WHERE v = 'new'");

	return (
		savepoints => { size => 3000, %inserts,
			work => [ 'BEGIN', ['SAVEPOINT s; INSERT INTO t VALUES (:i); RELEASE s'], 'COMMIT' ] },
		exception_blocks => { size => 5000, %updates,
			work => [ in_loop(q{BEGIN INSERT INTO t VALUES (i);
				EXCEPTION WHEN unique_violation THEN UPDATE t SET v = 'new' WHERE id = i; END}) ] },
		update_loop => { size => 10_000, %updates,
			work => [ in_loop(q{UPDATE t SET v = 'new' WHERE id = i}) ] },
		update_cursor => { size => 10_000, %updates,
			work => [q{DO $$ DECLARE c CURSOR FOR SELECT FROM t FOR UPDATE; BEGIN
				FOR r IN c LOOP UPDATE t SET v = 'new' WHERE CURRENT OF c; END LOOP; END $$}] },
		update_keyless => { size => 30_000, %updates, work => [q{UPDATE t SET v = 'new'}],
			setup => [ 'CREATE TABLE t (id int, v text)', $fill ] },
		merge => { size => 30_000, %updates,
			work => [q{MERGE INTO t USING generate_series(1, :n) g ON id = g
				WHEN MATCHED THEN UPDATE SET v = 'new'}] },
		temporary_tables => { size => 500, %inserts,
			work => [ [ 'CREATE TEMP TABLE w AS SELECT :i AS id', 'TABLE w', 'DROP TABLE w' ], $fill ] },
		truncate => { size => 100, setup => [ $table, $fill ], work => [ ['TRUNCATE t'] ],
			check => 'SELECT count(*) = 0 FROM t' },
		connections => { size => 100, setup => [$table], work => [ [ '\connect', 'TABLE t' ], $fill ],
			check => $is_full },
		two_phase => { size => 500, %inserts,
			work => [ [ 'BEGIN', 'INSERT INTO t VALUES (:i)', q{PREPARE TRANSACTION 'p:i'},
					q{COMMIT PREPARED 'p:i'} ] ] },
		two_phase_open => { size => 50, %inserts,
			work => [ [ 'BEGIN', 'INSERT INTO t VALUES (:i)', q{PREPARE TRANSACTION 'p:i'} ],
				[q{COMMIT PREPARED 'p:i'}] ] },
		two_phase_large => { size => 100_000, %inserts,
			work => [ 'BEGIN', $fill, q{PREPARE TRANSACTION 'p'}, q{COMMIT PREPARED 'p'} ] });
}

# psql writes notifications to its output file when it runs a statement.
sub start_listener
{
	my ($run) = @_;
	survey_ask($run->{observer}, "LISTEN c;\n\\o $run->{file}\n");
	return;
}

sub await_notifications
{
	my ($run) = @_;

	survey_wait(sub {
		survey_ask($run->{observer}, 'SELECT WHERE false');
		return survey_file_text($run->{file}, (-s $run->{file}) - 200) =~ /payload "$run->{size}"/;
	});
	survey_ask($run->{observer}, "\\o\n");
	return;
}

sub notify_rows
{
	my %listened = (setup => [ \&start_listener ],
		check => q{SELECT regexp_count(pg_read_file(':file'), 'payload') = :n});

	return (
		notify => { size => 2000, %listened, work => [ [q{NOTIFY c, ':i'}], \&await_notifications ] },
		notify_many => { size => 50_000, %listened,
			work => [ q{SELECT count(pg_notify('c', g::text)) FROM generate_series(1, :n) g},
				\&await_notifications ] });
}

# The size of a large object is in kilobytes.
sub large_object_rows
{
	my $bytes  = q{(SELECT string_agg(sha256(int4send(g)), '') FROM generate_series(1, 32 * :n) g)};
	my $create = q{SELECT count(lo_from_bytea(0, sha256(int4send(g)))) FROM generate_series(1, :n) g};
	my $unlink = 'SELECT count(lo_unlink(oid)) FROM pg_largeobject_metadata';
	my $count  = 'FROM pg_largeobject_metadata';
	my %one    = (cleanup => [$unlink],
		check => "SELECT sum(length(lo_get(oid))) = 1024 * :n $count");

	return (
		lo_create => { size => 5000, work => [$create], cleanup => [$unlink],
			check => "SELECT count(*) = :n $count" },
		lo_create_statements => { size => 1000, work => [ [q{SELECT lo_from_bytea(0, ':i')}] ],
			cleanup => [$unlink], check => "SELECT count(*) = :n $count" },
		lo_unlink => { size => 5000, setup => [$create], work => [$unlink],
			check => "SELECT count(*) = 0 $count" },
		lo_import => { size => 10_000, %one, work => ['\lo_import :file'],
			setup => [ "SELECT lo_from_bytea(4711, $bytes)", q{SELECT lo_export(4711, ':file')}, $unlink ] },
		lo_put => { size => 5000, %one, setup => ['SELECT lo_create(4711)'],
			work => [ in_loop(q{PERFORM lo_put(4711, 1024 * (i - 1), repeat(md5(i::text), 32)::bytea)}) ] });
}

sub read_stream
{
	my ($run) = @_;
	my $consumer = spawn("$ENV{MG_BIN}/pg_recvlogical", survey_login($run->{session}{server}),
		qw(-d survey --slot=cluster_survey --start --no-loop), "--file=$run->{file}");

	push @{ $run->{programs} }, $consumer;
	return survey_wait(sub {
		survey_file_text($run->{file}, (-s $run->{file} // 0) - 300) =~ /id\[integer\]:$run->{size} /;
	});
}

# Returns a function that runs a script on the publisher.
sub on_publisher
{
	my (@script) = @_;
	return sub { my ($run) = @_; run_script({ %$run, session => $run->{publisher} }, \@script) };
}

sub stream_rows
{
	my $each  = ['INSERT INTO t VALUES (:i)'];
	my $slot  = q{SELECT pg_create_logical_replication_slot('cluster_survey', 'test_decoding')};
	my %slot  = (work => [ \&read_stream ],
		check   => q{SELECT regexp_count(pg_read_file(':file'), 'INSERT') = :n},
		cleanup => [ \&end_programs, q{SELECT pg_drop_replication_slot(slot_name)
			FROM pg_replication_slots WHERE slot_name = 'cluster_survey'} ]);
	my @empty = ($table, on_publisher('DROP TABLE IF EXISTS t', $table));
	my $subscribe = q{CREATE SUBSCRIPTION s CONNECTION ':publisher' PUBLICATION everything};
	my %subscriber = (wait => 'SELECT count(*) = 1 FROM t WHERE id = :n', check => $is_full,
		cleanup => ['DROP SUBSCRIPTION IF EXISTS s']);

	return (
		slot_transactions => { size => 2000,    %slot, setup => [ $table, $slot, $each ] },
		slot_rows         => { size => 100_000, %slot, setup => [ $table, $slot, $fill ] },
		subscription_copy => { size => 100_000, %subscriber, work => [$subscribe],
			setup => [ @empty, on_publisher($fill) ] },
		subscription_transactions => { size => 2000, %subscriber,
			setup => [ @empty, "$subscribe WITH (enabled = false, copy_data = false)", on_publisher($each) ],
			work  => ['ALTER SUBSCRIPTION s ENABLE'] });
}

sub group_rows
{
	my $shard  = q{SELECT mgrepl.shard_table('t', 'id')};
	my $export = q{COPY (SELECT g, md5(g::text) FROM generate_series(1, :n) g) TO ':file'};
	my %empty  = (sharded => [$shard], setup => [ $table, $export ], check => $is_full);
	my %full   = (%empty, setup => [ $table, $fill ]);

	# The reference of a conversion or a move copies the table.
	my $copy = [ 'CREATE TABLE copy (LIKE t INCLUDING INDEXES)', 'INSERT INTO copy TABLE t' ];

	return (
		sharded_copy       => { size => 100_000, %empty, work => [q{\copy t FROM ':file'}] },
		sharded_insert     => { size => 20_000,  %empty, work => [$fill] },
		sharded_statements => { size => 500, %empty, work => [ ['INSERT INTO t VALUES (:i)'] ] },
		sharded_export     => { size => 50_000, %empty, setup => [$table], sharded => [ $shard, $fill ],
			unsharded => [$fill], work => [q{COPY (TABLE t) TO ':file'}],
			check => q{SELECT regexp_count(pg_read_file(':file'), '\n') = :n} },
		shard_table => { size => 20_000, %full, sharded => [], work => [$shard], reference => $copy,
			against => 'a copy of the table' });
}

# ---- running a row ----

sub expand_sql
{
	my ($run, $sql) = @_;
	my %value = (n => $run->{size}, file => $run->{file}, publisher => $run->{conninfo});

	return $sql =~ s/(?<!:):(n|file|publisher)\b/$value{$1}/gr;
}

# Writes the SQL of a script to files.  Returns functions that run the script.
sub script_steps
{
	my ($run, $script) = @_;
	my (@steps, $path);

	for my $item (@{ $script // [] })
	{
		if (ref $item eq 'CODE')
		{
			push @steps, sub { $item->($run) };
			undef $path;
			next;
		}
		if (!defined $path)
		{
			my $own = $path = "$run->{file}." . ++${ $run->{scripts} };
			push @steps, sub { survey_ask($run->{session}, "\\o /dev/null\n\\i $own\n\\o\n") };
		}
		my $sql = join '', map { expand_sql($run, $_) . (/^\\/ ? "\n" : ";\n") } ref $item ? @$item : $item;
		append($path, join '', map { $sql =~ s/:i\b/$_/gr } 1 .. (ref $item ? $run->{size} : 1));
	}
	return @steps;
}

sub run_script
{
	my ($run, $script) = @_;
	$_->() for script_steps($run, $script);
	return;
}

sub end_programs
{
	my ($run) = @_;

	for my $pid (splice @{ $run->{programs} })
	{
		kill 'TERM', $pid;
		waitpid $pid, 0;
	}
	return wait_for($run->{session}{server}, 'SELECT count(*) FROM pg_replication_slots WHERE active', 0);
}

# Returns the seconds of a row's work on a system.
sub feature_seconds
{
	my ($row, $system, $run) = @_;
	my $catch_up = sub { survey_catch_up(@$_) for @{ $system->{monitors} } };
	my $is_plain = !@{ $system->{monitors} };
	my $is_true  = sub { survey_ask($run->{observer}, expand_sql($run, $_[0])) eq 't' };

	run_script($run, $_) for $row->{setup}, $row->{ $is_plain ? 'unsharded' : 'sharded' };
	$catch_up->();

	my @steps   = script_steps($run, $is_plain && $row->{reference} || $row->{work});
	my $seconds = survey_time(sub {
		$_->() for @steps;
		survey_wait(sub { $is_true->($row->{wait}) }) if $row->{wait};
		$catch_up->();
	});

	$is_true->($row->{check}) or die "the result is wrong\n";
	return $seconds;
}

# Runs a row, and leaves the database empty even if the row fails.
sub run_feature
{
	my ($name, $row, $system, %run) = @_;

	local $ENV{PGOPTIONS} = '-c client_min_messages=warning';
	@run{qw(session observer)} = map { session_open($_) } @$system{qw(client observer)};
	my $outcome = survey_attempt($name, sub { feature_seconds($row, $system, \%run) });

	session_close(@run{qw(session observer)});
	query($system->{client}, q{SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity
		WHERE datname = 'survey' AND application_name = 'psql' AND pid <> pg_backend_pid()})
	  if !is_seconds($outcome);
	$run{session} = session_open($system->{client});
	my @prepared = split /\n/, query($system->{client}, 'SELECT gid FROM pg_prepared_xacts');
	run_script(\%run, [ (map { "ROLLBACK PREPARED '$_'" } @prepared), @{ $row->{cleanup} // [] },
		$row->{sharded} ? 'DROP TABLE IF EXISTS t, copy' : 'DROP SCHEMA public CASCADE; CREATE SCHEMA public' ]);
	session_close($run{session});
	unlink glob "$run{file}*";
	return $outcome;
}

# Returns a system whose clients use the first of these clusters.
sub feature_system
{
	my (@clusters) = @_;

	return {
		client   => $clusters[0][-1],
		observer => $clusters[0][0],
		monitors => [ map { [ map { session_open({ %$_, database => 'postgres' }) } @$_ ] } @clusters ] };
}

sub measure_features
{
	my ($rows, $plain, @clusters) = @_;
	my $mgrepl    = feature_system(@clusters);
	my $publisher = new_server('publisher', conf => survey_conf());
	my %run       = (file => "$ENV{BENCH_WORK}/survey.data", scripts => \my $scripts, programs => [],
		publisher => session_open($publisher),
		conninfo  => "host=$ENV{BENCH_WORK} port=$publisher->{port} user=postgres");

	session_ask($run{publisher}, 'SET client_min_messages = warning; CREATE PUBLICATION everything FOR ALL TABLES');
	for my $pair (@$rows)
	{
		my ($name, $row) = @$pair;

		for my $size (survey_sizes($row->{size}))
		{
			survey_record($name, size => $size, against => $row->{against} // 'PostgreSQL',
				reference => run_feature($name, $row, $plain,  %run, size => $size),
				mgrepl    => run_feature($name, $row, $mgrepl, %run, size => $size));
		}
	}
	session_close($run{publisher}, map { @$_ } @{ $mgrepl->{monitors} });
	return stop($publisher, map { reverse @$_ } @clusters);
}

sub survey_features
{
	my @chosen = grep { survey_is_chosen($_->key) } pairs sequence_rows(), lock_rows(),
	  transaction_rows(), notify_rows(), large_object_rows(), stream_rows(), group_rows();
	my @sharded = grep { $_->value->{sharded} } @chosen;
	my @others  = grep { !$_->value->{sharded} } @chosen;

	return if !@chosen;
	my $server = new_server('plain', conf => survey_conf());
	my $plain  = { client => $server, observer => $server, monitors => [] };

	query($server, 'CREATE DATABASE survey');
	$server->{database} = 'survey';
	measure_features(\@others, $plain,
		groups_database([ make_cluster('survey', survey_conf(1), 0) ], 'survey')) if @others;
	measure_features(\@sharded, $plain,
		add_groups($ENV{BENCH_WORK}, 'survey', groups_cluster('query'), map { make_group("group$_") } 1, 2))
	  if @sharded;
	return stop($server);
}

1;
