# test/bench/survey_commands.pl - the rows of survey.pl that administrators meet.
#
# Each step runs with many tables in one database, and with many databases.  Its rows are named
# STEP/tables and STEP/databases.  The steps lead one cluster from "init" to "uninstall", while a
# standalone server with the same data runs the references.  A step has these fields:
#
#	against  the name of its reference
#	before   a function that is not measured
#	work     the function that is measured; it returns an output
#	output   a pattern that the output must match
#	check    a function that must then return true
#	needs    an earlier step that runs even if it is not selected
#	limits   multiplies the time limit of a step that later steps cannot do without

use strict;
use warnings;

use HTTP::Tiny;
use List::Util qw(any pairs);

my %full_size = (tables => 10_000, databases => 100);
my $tables_per_database = 10;

# The servers of the present size, their databases, and the number of tables in each.
my ($plain, @nodes, @databases, $tables, $http_port);

sub survey_path { my ($name) = @_; return "$ENV{BENCH_WORK}/survey-$name"; }

# Runs mgreplctl with a connection to a node's main database.
sub survey_tool
{
	my ($node, $command, @arguments) = @_;
	my @codes = $command eq 'doctor' ? [ 0, 7 ] : ();

	return survey_program(@codes, 'mgreplctl', $command, survey_login($node), '-d', 'postgres', @arguments);
}

sub survey_psql
{
	my ($server, $database, @statements) = @_;

	return survey_program('psql', survey_login($server), qw(-XAtq -v ON_ERROR_STOP=1 -d), $database,
		map { ('-c', $_) } @statements);
}

sub in_each_database
{
	my ($server, $sql) = @_;
	return survey_psql($server, 'postgres', map { ("\\connect $_", $sql) } @databases);
}

sub has_all_tables
{
	my ($server, @settings) = @_;
	return survey_psql($server, $databases[-1], @settings, "SELECT count(*) FROM t$tables") eq "10\n";
}

sub is_synced
{
	my ($node) = @_;
	return query($node, "SELECT value FROM mgrepl.status WHERE name = 'node_state'") eq 'SYNCED';
}

# Reading a table makes the node apply the requests that it has not queued yet.
sub await_maintenance
{
	my ($node) = @_;
	my $session = session_open($node);

	has_all_tables($node);
	survey_wait(sub {
		survey_ask($session, "SELECT value FROM mgrepl.status WHERE name = 'maintenance_queue'") == 0;
	});
	return session_close($session);
}

sub server_control
{
	my ($server, $action) = @_;
	return survey_program('pg_ctl', '-D', $server->{dir}, '-l', "$server->{dir}.log", $action);
}

sub base_backup
{
	my ($directory) = @_;
	return survey_program('pg_basebackup', survey_login($plain), '-D', $directory, '--checkpoint=fast');
}

my $write_each_table = q{DO $$ DECLARE t regclass; BEGIN
	FOR t IN SELECT relid FROM pg_stat_user_tables WHERE schemaname = 'public' LOOP
		EXECUTE format('UPDATE %s SET v = ''new'' WHERE id = 1', t); COMMIT; END LOOP; END $$};

my %references = (
	psql          => sub { survey_psql($plain, 'postgres', 'TABLE pg_stat_activity') },
	catalogs      => sub { in_each_database($plain, 'SELECT count(pg_relation_size(oid)) FROM pg_class') },
	statistics    => sub { survey_psql($plain, $databases[0], 'SELECT count(t) FROM pg_stat_user_tables t') },
	updates       => sub { in_each_database($plain, $write_each_table) },
	restart       => sub { server_control($plain, 'restart') },
	pg_basebackup => sub { base_backup(survey_path('1')) },
	pg_amcheck    => sub {
		survey_program('pg_amcheck', survey_login($plain), qw(--all --install-missing --schema=public));
	},
	vacuum        => sub { survey_psql($plain, $databases[0], 'VACUUM') },
	analyze       => sub { survey_psql($plain, $databases[0], 'ANALYZE') });

sub new_node
{
	my ($number) = @_;
	my $node = { name => "n$number", dir => survey_path($number), port => free_port() };

	$node->{options} = [ "--pgdata=$node->{dir}", "--log=$node->{dir}.log",
		"--server-port=$node->{port}", '--listen-address=127.0.0.1:' . free_port() ];
	return $nodes[ $number - 1 ] = $node;
}

# The first node is the copy that the reference pg_basebackup has made.
sub prepare_first_node
{
	my $node    = new_node(1);
	my $archive = survey_path('archive');

	run('mkdir', $archive);
	append("$node->{dir}/postgresql.conf", survey_conf(1) . "port = $node->{port}\n"
		  . "archive_mode = on\narchive_command = 'cp %p $archive/new && mv $archive/new $archive/%f'\n");
	return server_control($node, 'start');
}

sub join_node
{
	my ($number) = @_;
	my $token = survey_tool($nodes[0], 'invite', '-q', "n$number") =~ s/\n//r;

	return survey_program('mgreplctl', 'join', $token, @{ new_node($number)->{options} },
		'--set=mgrepl.http_port=' . free_port());
}

sub http_get
{
	my ($path) = @_;
	my $client = HTTP::Tiny->new(proxy => undef, http_proxy => undef, timeout => 10);

	return $client->get("http://127.0.0.1:$http_port$path")->{content};
}

sub creation_steps
{
	my $init = sub {
		survey_program('mgreplctl', 'init', @{ $nodes[0]{options} }, qw(-U postgres --node-name=n1),
			qw(--database=postgres --invite= --network=127.0.0.1/32), "--http-port=$http_port", @_);
	};

	return (
		init_dry_run => { against => 'catalogs', work => sub { $init->('--dry-run') }, output => qr/mgrepl/ },
		init => { against => 'restart', work => $init, limits => 10, check => sub { is_synced($nodes[0]) } },
		join => { against => 'pg_basebackup', limits => 10, work => sub { join_node(2) },
			check => sub { join_node(3); is_synced($nodes[1]) && has_all_tables($nodes[1]) } });
}

sub monitoring_steps
{
	my $tool = sub {
		my ($against, $output, @command) = @_;
		return { against => $against, output => $output, work => sub { survey_tool($nodes[1], @command) } };
	};
	my $sql = sub {
		my ($against, $statement) = @_;
		return { against => $against, output => qr/^t$/m,
			work => sub { survey_psql($nodes[1], 'postgres', $statement) } };
	};
	my $view = sub {
		my ($name) = @_;
		return { against => 'statistics', output => qr/^t$/m,
			before => sub { survey_psql($nodes[1], $databases[0], 'CREATE EXTENSION IF NOT EXISTS mgrepl') },
			work   => sub { survey_psql($nodes[1], $databases[0], "SELECT count(v) >= $tables FROM mgrepl.$name v") } };
	};

	return (
		metrics     => { against => 'psql', work => sub { http_get('/metrics') }, output => qr/^mgrepl_/m },
		status_page => { against => 'psql', work => sub { http_get('/status.json') }, output => qr/n3/ },
		status      => $tool->('psql', qr/SYNCED/, 'status'),
		locks       => $tool->('psql', qr/\[/, 'locks', '--json'),
		progress    => $tool->('psql', qr/\A\z/, 'progress', '--once'),
		config_show => $tool->('psql', qr/work_mem/, 'config', 'show', 'work_mem'),
		config_set  => $tool->('psql', qr/5MB/, 'config', 'set', 'work_mem', '5MB'),
		hba_add     => $tool->('psql', qr/nobody/, 'hba', 'add', 'host all nobody 192.0.2.0/24 reject'),
		invite      => $tool->('psql', qr/^mgrepl\d:/, 'invite', '-q', 'guest'),
		doctor      => $tool->('catalogs', qr/\A(?!.*were not).*needs a new base backup/s, 'doctor'),
		check       => $tool->('pg_amcheck', qr/all the same/, 'check'),
		advice      => $sql->('catalogs', 'SELECT count(a) >= 0 FROM mgrepl.advice a'),
		drift       => $sql->('catalogs', 'SELECT count(d) >= 0 FROM mgrepl.drift d'),
		database_hash => $sql->('pg_amcheck',
			q{SELECT count(*) >= 10 AND bool_and(hash LIKE '10:%') FROM mgrepl.database_hash()
				WHERE table_name LIKE 'public.t%'}),
		stat_tables  => $view->('stat_tables'),
		stat_indexes => $view->('stat_indexes'),
		first_writes => { against => 'updates', work => sub { in_each_database($nodes[1], $write_each_table) },
			check => sub { survey_psql($nodes[0], $databases[-1], "SELECT v FROM t$tables WHERE id = 1") eq "new\n" } },
		log => { against => 'catalogs', needs => 'first_writes', output => qr/public.t\d/,
			work => sub { survey_tool($nodes[0], 'log', $nodes[0]{dir}) } });
}

sub maintenance_steps
{
	my $is_serving = sub { is_synced($nodes[2]) && has_all_tables($nodes[2]) };
	my $tool       = sub {
		my ($against, @commands) = @_;
		return { against => $against, check => $is_serving, limits => 3,
			work => sub { survey_tool($nodes[2], @$_) for @commands } };
	};
	my $counts = sub {
		my ($node, $counter) = @_;
		survey_psql($node, $databases[0], "SELECT count(*) FROM pg_stat_user_tables
			WHERE schemaname = 'public' AND $counter > 0") == $tables;
	};
	my $restored = { dir => survey_path('restored'), port => free_port() };

	return (
		analyze => { against => 'analyze', check => sub { $counts->($nodes[2], 'analyze_count') },
			work => sub {
				survey_psql($nodes[1], $databases[0], 'ANALYZE');
				await_maintenance($nodes[2]);
			} },
		maintain => { against => 'vacuum', check => sub { $counts->($nodes[2], 'vacuum_count') },
			work => sub { survey_tool($nodes[2], 'maintain', '-d', $databases[0], '--node=n3', 'VACUUM') } },
		desync          => $tool->('psql', [qw(desync on)], [qw(desync off)]),
		drain           => $tool->('psql', ['drain'], ['undrain']),
		rotate_key      => $tool->('psql', ['rotate-key']),
		rotate_password => $tool->('psql', ['rotate-password']),
		restart_check   => $tool->('catalogs', [qw(restart --check n3)]),
		restart         => $tool->('restart', [qw(restart n3)]),
		rebuild         => $tool->('pg_basebackup', [qw(rebuild n3)]),
		backup => { against => 'pg_basebackup', limits => 3,
			work  => sub { survey_tool($nodes[0], 'backup', '--target=' . survey_path('backup')) },
			check => sub { -s survey_path('backup/mgrepl_backup_label') } },
		restore => { against => 'pg_basebackup', needs => 'backup', limits => 3,
			before => sub { query($nodes[0], q{SELECT mgrepl.mark('survey')}) },
			work   => sub {
				survey_program(qw(mgreplctl restore --mark=survey), "--pgdata=$restored->{dir}",
					(map { "--$_=" . survey_path($_) } qw(backup archive)),
					"--source=host=$ENV{BENCH_WORK} port=$nodes[0]{port} user=postgres",
					"--server-port=$restored->{port}", '--listen-address=127.0.0.1:' . free_port(),
					"--set=unix_socket_directories=$ENV{BENCH_WORK}");
			},
			check => sub { has_all_tables($restored, 'SET mgrepl.dirty_reads = on') && !stop($restored) } });
}

sub final_steps
{
	my $members = q{SELECT value FROM mgrepl.status WHERE name = 'cluster_size'};

	# A pass that has reached the time limit continues, and would slow down other steps.
	return (
		verify => { against => 'pg_amcheck', output => qr/^t$/m,
			work => sub {
				survey_psql($nodes[1], 'postgres', 'SELECT mgrepl.verify()',
					"SELECT tables >= $tables AND NOT EXISTS (TABLE mgrepl.verify_findings) FROM mgrepl.stat_verify");
			} },
		leave => { against => 'psql', work => sub { survey_tool($nodes[2], 'leave') },
			check => sub { !wait_for($nodes[0], $members, 2) } },
		expel => { against => 'psql', needs => 'leave', work => sub { survey_tool($nodes[0], 'expel', 'n3') },
			check => sub { query($nodes[0], 'SELECT count(*) FROM mgrepl.voters') == 2 } },
		uninstall => { against => 'pg_amcheck', needs => 'leave',
			before => sub {
				append("$nodes[2]{dir}/postgresql.auto.conf", "shared_preload_libraries = ''\n");
				server_control($nodes[2], 'restart');
			},
			work  => sub { survey_tool($nodes[2], 'uninstall') },
			check => sub { survey_psql($nodes[2], $databases[-1], "DELETE FROM t$tables RETURNING 1") } });
}

# Creates the standalone server.  Each table has a sequence, an index and ten rows.
sub make_populated
{
	my ($kind, $size) = @_;

	$tables    = $kind eq 'tables' ? $size : $tables_per_database;
	@databases = map { "app$_" } 1 .. ($kind eq 'tables' ? 1 : $size);
	$http_port = free_port();
	$plain     = new_server('plain', conf => survey_conf() . "max_locks_per_transaction = 256\n");
	query($plain, 'CREATE DATABASE app1');
	survey_psql($plain, 'app1', "DO \$\$ BEGIN FOR i IN 1..$tables LOOP
		EXECUTE format('CREATE TABLE t%s (id bigserial PRIMARY KEY, v varchar(40));
			INSERT INTO t%1\$s (v) SELECT md5(g::text) FROM generate_series(1, 10) g', i);
		COMMIT; END LOOP; END \$\$");
	query($plain, "CREATE DATABASE $_ TEMPLATE app1 STRATEGY file_copy") for @databases[ 1 .. $#databases ];
	return query($plain, 'CHECKPOINT');
}

sub step_seconds
{
	my ($step) = @_;
	my $output;

	$step->{before}->() if $step->{before};
	my $seconds = survey_time(sub { $output = $step->{work}->() }, $step->{limits});

	die 'the output is wrong: ', substr($output, -1000), "\n"
	  if $step->{output} && $output !~ $step->{output};
	die "the result is wrong\n" if $step->{check} && !$step->{check}->();
	return $seconds;
}

sub measure_steps
{
	my ($kind, $size, @steps) = @_;
	my %runs = map { $_ => 1 } qw(init join),
	  map { ($_->key, $_->value->{needs} // ()) } grep { survey_is_chosen($_->key . "/$kind") } @steps;
	my %reference;

	make_populated($kind, $size);
	$reference{pg_basebackup} = survey_time($references{pg_basebackup}, 10);
	prepare_first_node();
	for my $pair (grep { $runs{ $_->key } } @steps)
	{
		my ($name, $step) = ($pair->key . "/$kind", $pair->value);
		my $against = $step->{against};

		$reference{$against} //= survey_attempt($name, sub { survey_time($references{$against}) });
		my $outcome = survey_attempt($name, sub { step_seconds($step) });

		die "the survey cannot continue without $name\n" if !is_seconds($outcome) && $name =~ m{^(init|join)/};
		survey_record($name, size => $size, against => $against, reference => $reference{$against},
			mgrepl => $outcome) if survey_is_chosen($name);
	}
	stop(reverse $plain, splice @nodes);
	return run('rm', '-rf', glob survey_path('*'));
}

sub survey_commands
{
	my @steps = pairs creation_steps(), monitoring_steps(), maintenance_steps(), final_steps();

	for my $kind (sort keys %full_size)
	{
		next if !any { survey_is_chosen($_->key . "/$kind") } @steps;
		measure_steps($kind, $_, @steps) for survey_sizes($full_size{$kind});
	}
	return;
}

1;
