# test/bench/groups.pl - CPU time and data of each node, with and without node groups.
#
# bench.pl calls it, if BENCH_FILTER matches "groups", "groups bulk", "groups move", "groups reads"
# or "routing".
#
# All servers share one machine, so
# throughput says nothing about sharding.  Instead, each layout gets the same transactions at the
# same rate.  The layouts with one, two and four groups are three databases of the same clusters.

use strict;
use warnings;

use List::Util qw(max shuffle sum0);
use POSIX ();
use Time::HiRes qw(sleep time);

my $seconds   = $ENV{BENCH_SECONDS}     || 3;
my $rounds    = $ENV{BENCH_ROUNDS}      || 3;
my $rate      = $ENV{BENCH_RATE}        || 300;
my $nodes     = $ENV{BENCH_GROUP_NODES} || 3;
my $customers = ($ENV{BENCH_ROWS} || 40_000) / 2;
my $clients   = 8;
my $warm_up_s = 1.5;
my %target    = (cpu => 0.45, data => 0.3, routing => 0.8, reads => 0.8);

sub lines_of
{
	my ($path) = @_;
	open my $file, '<', $path or return;    # a process can end at any time
	my @lines = <$file>;
	close $file;
	return @lines;
}

# Nanoseconds for each thread of a server.  Clock ticks are too coarse for a lightly loaded node.
sub thread_times
{
	my ($server) = @_;
	my $pid = $server->{pid};
	my @children = map { split } lines_of("/proc/$pid/task/$pid/children")
	  or die "cannot list the processes of $server->{name}\n";
	my %ns;

	for my $path (map { glob "/proc/$_/task/*/schedstat" } $pid, @children)
	{
		($ns{$path}) = split for lines_of($path);
	}
	return \%ns;
}

sub groups_cluster
{
	my ($name) = @_;
	my $settings = "max_prepared_transactions = 100\nshared_buffers = 64MB";
	return [ make_cluster($name, $settings, 0, make_network($nodes)) ];
}

# Returns the cluster's servers with that database.
sub groups_database
{
	my ($cluster, $database) = @_;
	my @servers = map { +{ %$_, database => $database } } @$cluster;

	query($cluster->[0], "CREATE DATABASE $database");
	query($servers[0], 'CREATE EXTENSION mgrepl');
	return \@servers;
}

sub make_group
{
	my ($name) = @_;
	my $group = groups_cluster($name);

	query($group->[0], q{CREATE ROLE shards LOGIN PASSWORD 'bench'});
	for my $server (@$group)
	{
		run('sed', '-i', '1i local all shards scram-sha-256', "$server->{dir}/pg_hba.conf");
		query($server, 'SELECT pg_reload_conf()');
	}
	return $group;
}

# Creates the database in all clusters, and makes the others node groups of the first.  Returns the
# servers of each cluster with that database.
sub add_groups
{
	my ($work, $database, @clusters) = @_;
	my ($front, @groups) = map { groups_database($_, $database) } @clusters;

	for my $i (0 .. $#groups)
	{
		my $hosts = join ',', ($work) x $nodes;
		my $ports = join ',', map { $_->{port} } @{ $groups[$i] };

		query($groups[$i][0], "GRANT CREATE ON DATABASE $database TO shards; GRANT CREATE ON SCHEMA public TO shards");
		query($front->[0], "SELECT mgrepl.add_group('g$i', 'host=$hosts port=$ports dbname=$database user=shards password=bench')");
	}
	return ($front, @groups);
}

# Without groups, the table stays in the cluster that has the clients.
sub make_layout
{
	my ($work, $cluster, @clusters) = @_;
	my ($front, @groups) = add_groups($work, 'groups' . @clusters, $cluster, @clusters);

	query($front->[0], "CREATE TABLE account (customer int, kind int, balance bigint, filler char(84),
			PRIMARY KEY (customer, kind));
		INSERT INTO account SELECT c, k, 0, '' FROM generate_series(1, $customers) c, generate_series(1, 2) k");
	query($front->[0], q{SELECT mgrepl.shard_table('account', 'customer')}) if @groups;
	my @data = map { @$_ } @groups ? @groups : $front;
	query($_, 'VACUUM ANALYZE account') for @data;
	my $size = q{SELECT sum(pg_total_relation_size(oid)) FROM pg_class WHERE relname = 'account'};
	return {
		front  => $front,
		from   => [ $front->[0] ],
		query  => @groups ? $front : [],
		data   => \@data,
		groups => \@groups,
		bytes  => max(map { query($_, $size) } @data) };
}

# Writes a transfer between the customers that two pgbench expressions give.
sub transfer_script
{
	my ($path, $payer, $payee) = @_;
	append($path, <<"SQL");
\\set n random(0, 199)
\\set payer $payer
\\set payee $payee
BEGIN;
UPDATE account SET balance = balance - 1 WHERE customer = :payer AND kind = 1;
UPDATE account SET balance = balance + 1 WHERE customer = :payee AND kind = 2;
COMMIT;
SQL
	return $path;
}

sub customer_in
{
	my ($group) = @_;
	my @keys = split /\n/, query($group->[0], 'SELECT DISTINCT customer FROM account ORDER BY 1 LIMIT 200');
	return join ' ', 'CASE', (map { "WHEN :n = $_ THEN $keys[$_]" } 1 .. $#keys), "ELSE $keys[0] END";
}

# One round.  Returns the rate, and microseconds for each transaction.
sub groups_round
{
	my ($work, $case) = @_;
	my @servers = map { @$_ } @$case{qw(query data)};
	my $log     = "$work/pgbench_log.groups";
	my @options = ('-M', $case->{protocol}, '-R', $case->{rate} / @{ $case->{from} }, '-f', "'$case->{file}'");
	my @pgbench = load_begin(\@options, $clients, $case->{from}, 86_400, $log);

	sleep $warm_up_s;
	my $began  = time;
	my @before = map { thread_times($_) } @servers;
	sleep $seconds;
	my $ended = time;
	my @after = map { thread_times($_) } @servers;
	kill 'ALRM', map { $_->{pid} } @pgbench;
	my $failed = (load_end(@pgbench))[3];
	my ($done) = read_turns({ log => $log, turns => [ [ $began, $ended ] ] });
	die "$case->{name}: $done transactions, $failed failures\n" if $failed || !$done;

	my @us;
	for my $i (0 .. $#servers)
	{
		push @us, sum0(map { $after[$i]{$_} - ($before[$i]{$_} // 0) } keys %{ $after[$i] }) / 1000 / $done;
	}
	my $total = sum0(@us);
	my ($query) = splice @us, 0, scalar @{ $case->{query} };
	return { tps => $done / ($ended - $began), data_us => max(@us), total_us => $total,
		query_us => $query // 0 };
}

sub groups_print
{
	my ($case, $base) = @_;
	my @ratios = sort { $a <=> $b } map { $case->{rounds}[$_]{data_us} / $base->{rounds}[$_]{data_us} } 0 .. $rounds - 1;
	my $ratio  = $ratios[ $#ratios / 2 ];
	my $data   = $case->{bytes} / $base->{bytes};
	my @figures;

	for my $name (sort keys %{ $case->{rounds}[0] })
	{
		my @values = sort { $a <=> $b } map { $_->{$name} } @{ $case->{rounds} };
		push @figures, $name => sprintf '%.0f', $values[ $#values / 2 ];
	}
	push @figures,
	  target => "ratio <= $target{cpu}, data_ratio <= $target{data}",
	  met    => $ratio <= $target{cpu} && $data <= $target{data} ? 'yes' : 'no'
	  if @{ $case->{groups} } == 4;
	print json(
		figure     => 'groups',
		system     => $case->{name},
		reference  => $base->{name},
		ratio      => sprintf('%.2f', $ratio),
		ratio_low  => sprintf('%.2f', $ratios[0]),
		ratio_high => sprintf('%.2f', $ratios[-1]),
		data_ratio => sprintf('%.2f', $data),
		@figures);
	return;
}

# Seconds of CPU time that these servers have used, including the processes that have ended.
sub groups_cpu
{
	my (@servers) = @_;
	my $ticks = sum0(map { (split /\s/x, (lines_of("/proc/$_->{pid}/stat"))[0])[ 15, 16 ] } @servers);

	return $ticks / POSIX::sysconf(POSIX::_SC_CLK_TCK()) + sum0(map { values %{ thread_times($_) } } @servers) / 1e9;
}

# The reads wait until all nodes have applied the statement.
sub bulk_cpu
{
	my ($layout, $sql, $repeats) = @_;
	my @servers = map { @$_ } @$layout{qw(query data)};
	my $before  = groups_cpu(@servers);

	query($layout->{front}[0], join ';', ($sql) x $repeats);
	query($_, 'SELECT FROM account LIMIT 1') for $repeats > 1 ? () : @servers;
	sleep 0.2;
	return (groups_cpu(@servers) - $before) / $repeats;
}

# Shards a table while clients on all query nodes update it.
sub measure_conversion
{
	my ($work, $front, $rows) = @_;
	my $log = "$work/pgbench_log.conversion";

	query($front->[0], "CREATE TABLE used (LIKE event INCLUDING INDEXES);
		INSERT INTO used SELECT * FROM event WHERE id <= $rows");
	query($_, 'SELECT FROM used LIMIT 1') for @$front;
	append("$work/used.sql", "\\set id random(1, $rows)\nUPDATE used SET v = v + 1 WHERE k = :id % 1000 AND id = :id;\n");
	my @pgbench = load_begin([ '-R', 50 / @$front, '-f', "'$work/used.sql'" ], scalar @$front, $front, 86_400, $log);

	sleep $warm_up_s;
	my $began = time;
	query($front->[0], q{SELECT mgrepl.shard_table('used', 'k')});
	my $took = time - $began;
	sleep $warm_up_s;
	kill 'ALRM', map { $_->{pid} } @pgbench;
	die "updates have failed during the conversion\n" if (load_end(@pgbench))[3];
	my $longest = (read_turns({ log => $log, turns => [ [ $began, time ] ] }))[-1] / 1000;
	print json(figure => 'groups_conversion', rows => $rows, seconds => sprintf('%.1f', $took),
		longest_s => sprintf('%.2f', $longest), target => 'longest_s <= 1', met => $longest <= 1 ? 'yes' : 'no');
	return;
}

# Statements over all rows of a table, unsharded and in two groups.
sub measure_bulk
{
	my ($work) = @_;
	my $rows     = $ENV{BENCH_ROWS} || 1_000_000;
	my @clusters = ((map { groups_cluster("bulk$_") } qw(whole query)), map { make_group("bulk$_") } 1, 2);
	my @layouts  = (make_layout($work, $clusters[0]), make_layout($work, @clusters[ 1 .. 3 ]));
	my @cases    = (
		[ '`COPY`', 3, 1, "COPY event FROM '$work/events'" ],
		[ '`count(*)`', 1.5, 20, 'SELECT count(*) FROM event' ],
		[ '`GROUP BY` another column', 1.5, 10, 'SELECT kind, sum(v) FROM event GROUP BY 1' ],
		[ 'colocated join with a sum', 1.5, 10, 'SELECT plan, sum(v) FROM event JOIN tenant USING (k) GROUP BY 1' ],
		[ '`UPDATE ... SET ts = now()`', 2, 1, 'UPDATE event SET ts = now()' ]);

	query($clusters[0][0], "COPY (SELECT i % 1000, i, i % 7, i % 100, now() FROM generate_series(1, $rows) i) TO '$work/events'");
	query($_->{front}[0], 'CREATE TABLE tenant (k int PRIMARY KEY, plan int);
		CREATE TABLE event (k int, id int, kind int, v int, ts timestamptz, PRIMARY KEY (k, id));
		INSERT INTO tenant SELECT i, i % 3 FROM generate_series(0, 999) i') for @layouts;
	query($layouts[1]{front}[0], "SELECT mgrepl.shard_table('$_', 'k')") for qw(tenant event);
	for my $case (@cases)
	{
		my ($name, $target, $repeats, $sql) = @$case;
		my ($whole, $sharded) = map { bulk_cpu($_, $sql, $repeats) } @layouts;

		print json(figure => 'groups_bulk', statement => $name, unsharded_s => sprintf('%.3f', $whole),
			sharded_s => sprintf('%.3f', $sharded), ratio => sprintf('%.2f', $sharded / $whole),
			target => "ratio <= $target", met => $sharded <= $target * $whole ? 'yes' : 'no');
		next if $case != $cases[0];
		query($_, 'VACUUM tenant, event') for map { @{ $_->{data} } } @layouts;
		query($_->{front}[0], 'ANALYZE tenant, event') for @layouts;
		sleep 20;    # the other nodes repeat ANALYZE
	}
	measure_conversion($work, $layouts[1]{front}, int($rows / 5));
	stop(reverse @$_) for @clusters;
	return;
}

# The query node's CPU time for a transaction on one key, against that of the node that runs it unsharded.
sub measure_routing
{
	my ($work) = @_;
	my @clusters = ((map { groups_cluster("routing$_") } qw(whole query)), map { make_group("routing$_") } 1, 2);
	my @layouts  = (make_layout($work, $clusters[0]), make_layout($work, @clusters[ 1 .. 3 ]));

	query($_->{front}[0], 'CREATE TABLE entry (customer int, id bigint, amount int, PRIMARY KEY (customer, id))')
	  for @layouts;
	query($layouts[1]{front}[0], q{SELECT mgrepl.shard_table('entry', 'customer')});
	append("$work/routing.sql", <<"SQL");
\\set customer random(1, $customers)
\\set id random(1, 1000000000000000)
BEGIN;
UPDATE account SET balance = balance + 1 WHERE customer = :customer AND kind = 1;
INSERT INTO entry VALUES (:customer, :id, 1);
COMMIT;
SQL
	for my $protocol (qw(prepared extended))
	{
		my @cases = map { +{ %$_, name => 'routing', file => "$work/routing.sql", rate => $rate, protocol => $protocol } }
		  @layouts;
		my @results;

		for (1 .. $rounds)
		{
			my ($whole, $sharded) = map { groups_round($work, $_) } @cases;
			push @results, { %$sharded, whole_us => $whole->{data_us}, ratio => $sharded->{query_us} / $whole->{data_us} };
		}
		@results = sort { $a->{ratio} <=> $b->{ratio} } @results;
		my $median = $results[ $#results / 2 ];
		my @verdict = (target => "ratio <= $target{routing}", met => $median->{ratio} <= $target{routing} ? 'yes' : 'no');

		print json(
			figure       => 'groups_routing',
			protocol     => $protocol,
			ratio        => sprintf('%.2f', $median->{ratio}),
			ratio_low    => sprintf('%.2f', $results[0]{ratio}),
			ratio_high   => sprintf('%.2f', $results[-1]{ratio}),
			unsharded_us => sprintf('%.0f', $median->{whole_us}),
			(map { $_ => sprintf '%.0f', $median->{$_} } qw(query_us data_us tps)),
			$protocol eq 'prepared' ? @verdict : ());
	}
	stop(reverse @$_) for @clusters;
	return;
}

# Runs pgbench scripts side by side, each with its number of clients.  Returns their rates.
sub rates_of
{
	my ($front, @loads) = @_;
	my @running = map { [ load_begin([ '-M', 'prepared', '-f', "'$_->[0]'" ], $_->[1], $front, $seconds) ] } @loads;
	my @results = map { [ load_end(@$_) ] } @running;

	die "transactions have failed beside reads\n" if grep { $_->[3] } @results;
	return map { $_->[1] } @results;
}

# Transfers across two groups at full speed, beside a client that continuously reads both groups.
# All share the machine, so the reference has the same reader without consistent reads.
sub measure_reads
{
	my ($work) = @_;
	my @clusters = (groups_cluster('readsquery'), map { make_group("reads$_") } 1, 2);
	my $layout   = make_layout($work, @clusters);
	my $writers  = [ transfer_script("$work/reads-transfer.sql", map { customer_in($_) } @{ $layout->{groups} }), $clients ];
	my $keys     = join ', ', map { query($_->[0], 'SELECT min(customer) FROM account') } @{ $layout->{groups} };

	for my $isolation ('READ COMMITTED', 'REPEATABLE READ')
	{
		my %reader = map { $_ => [ "$work/reads-$_-" . ($isolation =~ tr/ /-/r) . '.sql', 1 ] } qw(on off);
		my @results;

		append($reader{$_}[0], "BEGIN ISOLATION LEVEL $isolation;\nSET LOCAL mgrepl.consistent_group_reads = $_;\n"
			  . "SELECT sum(balance) FROM account WHERE customer IN ($keys);\nCOMMIT;\n") for keys %reader;
		for (1 .. $rounds)
		{
			my %rates = map { $_ => [ rates_of($layout->{front}, $writers, $reader{$_} // ()) ] } shuffle qw(on off none);

			push @results, { ratio => $rates{on}[0] / $rates{off}[0], tps => $rates{on}[0], reads => $rates{on}[1],
				reference_tps => $rates{off}[0], reference_reads => $rates{off}[1], alone_tps => $rates{none}[0] };
		}
		@results = sort { $a->{ratio} <=> $b->{ratio} } @results;
		my $median = $results[ $#results / 2 ];

		print json(
			figure     => 'groups_reads',
			isolation  => $isolation,
			ratio      => sprintf('%.2f', $median->{ratio}),
			ratio_low  => sprintf('%.2f', $results[0]{ratio}),
			ratio_high => sprintf('%.2f', $results[-1]{ratio}),
			(map { $_ => sprintf '%.0f', $median->{$_} } qw(tps reads reference_tps reference_reads alone_tps)),
			target => "ratio >= $target{reads}",
			met    => $median->{ratio} >= $target{reads} ? 'yes' : 'no');
	}
	stop(reverse @$_) for @clusters;
	return;
}

# Moves a shard of BENCH_MB megabytes with its indexes, while clients update it and another shard.
sub measure_move
{
	my ($work) = @_;
	my $bytes   = ($ENV{BENCH_MB} || 35) * 1024 * 1024;
	my $tables  = $ENV{BENCH_TABLES} || 2;
	my @clusters = (groups_cluster('movequery'), map { make_group("move$_") } 1, 2);
	my $layout  = make_layout($work, @clusters);
	my ($front, $source) = ($layout->{front}[0], $layout->{groups}[0][0]);
	my @servers = map { @$_ } @$layout{qw(query data)};
	my $size    = q{SELECT sum(pg_total_relation_size(oid)) FROM pg_class
		WHERE relnamespace = 'mgrepl_s0_public'::regnamespace AND relkind = 'r'};

	query($front, "CREATE TABLE entry$_ (customer int, kind int, id bigint, note text, PRIMARY KEY (customer, id),
		FOREIGN KEY (customer, kind) REFERENCES account)") for 2 .. $tables;
	for (my $round = 0; query($source, $size) < $bytes; $round++)
	{
		my $table = 'mgrepl_s0_public.entry' . (2 + $round % ($tables - 1));

		# Checking the foreign key would take longer than the move.
		query($source, "SET session_replication_role = replica;
			INSERT INTO $table SELECT customer, kind, 10 * $round + g, repeat(md5(g::text), 2)
			FROM mgrepl_s0_public.account, generate_series(0, 9) g WHERE kind = 1");
	}
	query($_, 'VACUUM ANALYZE') for map { @$_ } @{ $layout->{groups} };
	my $mb   = query($source, $size) / 1024 / 1024;
	my $rows = sum0(map { query($source, "SELECT count(*) FROM mgrepl_s0_public.$_") } 'account', map { "entry$_" } 2 .. $tables);

	my $log     = "$work/pgbench_log.move";
	my $script  = transfer_script("$work/move.sql", "random(1, $customers)", ':payer');
	my @pgbench = load_begin([ '-R', 20 / $nodes, '-f', "'$script'" ], $nodes, $layout->{front}, 86_400, $log);

	sleep $warm_up_s;
	my ($began, $before) = (time, groups_cpu(@servers));
	query($front, q{CALL mgrepl.move_shard('account', 0, 'g1')});
	my ($took, $cpu) = (time - $began, groups_cpu(@servers) - $before);
	sleep $warm_up_s;
	kill 'ALRM', map { $_->{pid} } @pgbench;
	die "transfers have failed during the move\n" if (load_end(@pgbench))[3];
	my $longest = (read_turns({ log => $log, turns => [ [ $began, time ] ] }))[-1] / 1000;
	print json(figure => 'groups_move', mb => sprintf('%.0f', $mb), rows => $rows, tables => $tables,
		nodes => $nodes, seconds => sprintf('%.1f', $took), mb_per_s => sprintf('%.1f', $mb / $took),
		cpu_s => sprintf('%.1f', $cpu), longest_s => sprintf('%.2f', $longest),
		target => 'longest_s <= 2', met => $longest <= 2 ? 'yes' : 'no');
	stop(reverse @$_) for @clusters;
	return;
}

sub measure_groups
{
	my ($work) = @_;

	measure_bulk($work) if 'groups bulk' =~ ($ENV{BENCH_FILTER} || '.');
	measure_routing($work) if 'routing' =~ ($ENV{BENCH_FILTER} || '.');
	measure_move($work) if 'groups move' =~ ($ENV{BENCH_FILTER} || '.');
	measure_reads($work) if 'groups reads' =~ ($ENV{BENCH_FILTER} || '.');
	return if 'groups' !~ ($ENV{BENCH_FILTER} || '.');
	my ($whole, $query) = map { groups_cluster($_) } qw(unsharded query);
	my @groups = map { make_group("group$_") } 1 .. 4;
	my $plain  = make_layout($work, $whole);
	my ($one, $two, $four) = map { make_layout($work, $query, @groups[ 0 .. $_ - 1 ]) } 1, 2, 4;
	my $within = transfer_script("$work/one-key.sql", "random(1, $customers)", ':payer');
	my $across = transfer_script("$work/two-groups.sql", map { customer_in($_) } @{ $two->{groups} });
	my @cases  = map { +{ file => $within, rate => $rate, protocol => 'extended', %$_ } } (
		{ %$plain, name => 'unsharded' },
		{ %$plain, name => 'unsharded, prepared statements', protocol => 'prepared' },
		{ %$plain, name => 'unsharded, clients on all nodes', from => $plain->{front} },
		{ %$one,   name => '1 group' },
		{ %$two,   name => '2 groups' },
		{ %$four,  name => '4 groups' },
		{ %$two,   name => '2 groups, writing in both', file => $across, rate => $rate / 4 });

	for (1 .. $rounds)
	{
		for my $case (shuffle @cases)
		{
			push @{ $case->{rounds} }, groups_round($work, $case);
		}
	}
	groups_print($_, $cases[0]) for @cases;
	stop(reverse @$_) for $query, $whole, @groups;
	return;
}

1;
