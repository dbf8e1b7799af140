# Generated statements give the change events of one server: on their origin and on another node,
# with test_decoding and pgoutput, from ordinary and cluster slots.  Event triggers see the same too.
#
#   MG_SEED=4711    the same statements again
#   MGREPL_LONG=1   more rounds

use strict;
use warnings;

use IPC::Run;
use List::Util qw(shuffle);
use MgCluster;
use MgSeed;
use MgStream;
use Test::More;

MgSeed::init();
my $rounds = $ENV{MGREPL_LONG} ? 40 : 2;
my $conf = "client_min_messages = warning\nmax_slot_wal_keep_size = 1GB\n";
my $plain = MgCluster->lone_server(without_library => 1, conf => "wal_level = logical\n$conf");
my $c = MgCluster->new(nodes => 2, calm => 1, conf => $MgStream::conf . $conf);

# The values of kind 1 are short, 2 compressed, 3 out of line, and 4 compressed and out of line.
$_->sql(1, <<'SQL') for $plain, $c;
CREATE FUNCTION noise(seed int, n int) RETURNS text IMMUTABLE
	RETURN (SELECT string_agg(md5(seed || '.' || g), '') FROM generate_series(1, n) g);
CREATE FUNCTION value(kind int, seed int) RETURNS text IMMUTABLE RETURN CASE kind
	WHEN 1 THEN seed::text WHEN 2 THEN repeat(seed::text, 3000)
	WHEN 3 THEN noise(seed, 70) WHEN 4 THEN repeat(noise(seed, 70), 3) END;
CREATE TABLE filtered (id int PRIMARY KEY, shown bool NOT NULL, a text, b text);
CREATE UNIQUE INDEX shown ON filtered (id, shown);
ALTER TABLE filtered REPLICA IDENTITY USING INDEX shown;
CREATE TABLE listed (LIKE filtered, PRIMARY KEY (id), code text UNIQUE);
CREATE INDEX ON listed USING hash (a);
CREATE TABLE keyless (LIKE filtered);
ALTER TABLE keyless REPLICA IDENTITY FULL;
CREATE TABLE named (LIKE filtered, code text PRIMARY KEY);
ALTER TABLE listed ALTER code SET STORAGE external;
ALTER TABLE named ALTER code SET STORAGE external;
CREATE TABLE referring (id serial REFERENCES listed);
CREATE MATERIALIZED VIEW summary AS SELECT id, a FROM filtered;
CREATE UNIQUE INDEX ON summary (id);
ALTER MATERIALIZED VIEW summary REPLICA IDENTITY FULL;
CREATE PUBLICATION p
	FOR TABLE filtered WHERE (shown), listed (id, a, code), keyless WHERE (shown), named, referring;
SQL
$c->settle;

# ---- statements; each changes at most one row of a table, because scan orders differ ----

sub pick
{
	my (@choices) = @_;
	return $choices[ rand @choices ];
}

sub value { return sprintf 'value(%d, %d)', pick(0 .. 4, 3, 4), pick(1, 2); }

my @tables = qw(filtered listed keyless named);
my %has_code = (listed => 1, named => 1);
my %ids;
my $last_id = 0;

sub insert
{
	my ($table, $id) = @_;
	return sprintf "INSERT INTO $table VALUES ($id, %s, %s, %s%s)", pick('true', 'false'), value(),
	  value(), $has_code{$table} ? ", noise($id, 70)" : '';
}

sub add_row
{
	my ($table) = @_;
	push @{ $ids{$table} }, ++$last_id;
	return insert($table, $last_id);
}

# Concatenation gives a new datum with the old value, as a parameter of an ORM does.
sub assignments
{
	my ($table) = @_;
	my @columns = map { "$_ = " . pick("$table.$_", ("$table.$_ || ''") x 2, value()) } qw(a b);
	push @columns, 'code = ' . pick("$table.code", "$table.code || ''") if $has_code{$table};
	return join ', ', @columns, 'shown = ' . pick("$table.shown", "NOT $table.shown");
}

sub row_statements
{
	my ($table) = @_;
	my @makers = (
		sub { add_row($table) },
		sub { "DELETE FROM $table WHERE id = " . shift @{ $ids{$table} } },
		(sub { "UPDATE $table SET " . assignments($table) . " WHERE id = $ids{$table}[-1]" }) x 4,
		sub {
			my $old = pop @{ $ids{$table} };
			push @{ $ids{$table} }, ++$last_id;
			my $set = assignments($table);
			$set =~ s/code = [^,]*/code = noise($last_id, 70)/;
			return "UPDATE $table SET id = $last_id, $set WHERE id = $old";
		});
	push @makers, sub {
		my $key = $table eq 'named' ? 'code' : 'id';
		return insert($table, $ids{$table}[0]) . " ON CONFLICT ($key) DO UPDATE SET "
		  . assignments($table);
	} if $table ne 'keyless';
	return @makers;
}

my @other_statements = (
	'REFRESH MATERIALIZED VIEW summary',
	'REFRESH MATERIALIZED VIEW CONCURRENTLY summary',
	'REFRESH MATERIALIZED VIEW CONCURRENTLY summary',
	'REFRESH MATERIALIZED VIEW summary WITH NO DATA; REFRESH MATERIALIZED VIEW summary',
	'CREATE MATERIALIZED VIEW made AS SELECT value(3, 1); DROP MATERIALIZED VIEW made',
	'CREATE MATERIALIZED VIEW made AS SELECT 1; REFRESH MATERIALIZED VIEW made;
		DROP MATERIALIZED VIEW made',
	'CREATE MATERIALIZED VIEW made AS SELECT 1 WITH NO DATA; REFRESH MATERIALIZED VIEW made;
		DROP MATERIALIZED VIEW made',
	'CREATE TABLE made AS SELECT value(4, 1); ALTER TABLE made ADD r float8 DEFAULT random();
		DROP TABLE made');

# Every kind of statement occurs in each round.  No table becomes empty before the end of a round.
sub script
{
	my @statements = map { (add_row($_), add_row($_), add_row($_)) } @tables;
	my @makers = map { row_statements($_) } @tables;
	push @statements, map { ref $_ ? $_->() : $_ } shuffle @makers, @other_statements;
	push @statements, 'TRUNCATE listed ' . pick('', 'RESTART IDENTITY') . ' CASCADE';
	$ids{listed} = [];

	my $script = '';
	$script .= join ";\n", 'BEGIN', splice(@statements, 0, pick(1, 1, 2, 5)), "COMMIT;\n"
	  while @statements;
	return $script;
}

# ---- streams, each as a list of events ----

# Rows that one refresh inserts, or deletes, have no particular order.
sub text_events
{
	my ($stream) = @_;
	my @runs;
	my $previous = '';
	for my $event (grep { /^table (?!mgrepl)/ } split /\n/, $stream)
	{
		my $kind = $event =~ /^table public.summary: (\w+)/ ? $1 : '';
		push @runs, [] if $kind eq '' || $kind ne $previous;
		push @{ $runs[-1] }, $event;
		$previous = $kind;
	}
	return map { sort @$_ } @runs;
}

# Reads messages of pgoutput's protocol 1.  Each is followed by a line feed.
sub binary_events
{
	my ($stream) = @_;
	my (@events, %names);
	my $take = sub {
		my ($template) = @_;
		my @fields = unpack "$template .", $stream;
		substr $stream, 0, pop @fields, '';
		return wantarray ? @fields : $fields[0];
	};
	my $column = sub {
		my $kind = $take->('a');
		return $kind eq 't' ? $take->('N/a') : { n => 'null', u => 'unchanged' }->{$kind};
	};
	my $change = sub {
		my @event = $names{ $take->('N') };
		push @event, $take->('a'), map { $column->() } 1 .. $take->('n') while $stream !~ /\A\n/;
		return @event;
	};
	my %readers = (
		B => sub { $take->('a20'); return; },
		C => sub { $take->('a25'); return 'commit'; },
		O => sub { $take->('a8 Z*'); return; },
		R => sub {
			my ($oid, undef, $name, undef, $columns) = $take->('N Z* Z* a n');
			$names{$oid} = join ',', $name, map { ($take->('C Z* N N'))[1] } 1 .. $columns;
			return;
		},
		T => sub {
			my ($tables, $flags) = $take->('N C');
			return $flags, @names{ $take->("N$tables") };
		},
		map { $_ => $change } qw(I U D));
	while ($stream ne '')
	{
		my $type = $take->('a');
		my @event = $readers{$type}->();
		push @events, "$type @event" if @event;
		$take->('a');
	}
	return @events;
}

my %plugins = (test_decoding => {}, pgoutput => { proto_version => 1, publication_names => 'p' });

sub from_ordinary_slot
{
	my ($server, $i, $plugin) = @_;
	my $options = join '', map { ", '$_'" } %{ $plugins{$plugin} };
	return pack 'H*', $server->sql($i, "SELECT string_agg(encode(data, 'hex') || '0a', '')
		FROM pg_logical_slot_get_binary_changes('$plugin', NULL, NULL $options)");
}

sub from_cluster_slot
{
	my ($i, $plugin, $seqno) = @_;
	my @options = map { "--option=$_=$plugins{$plugin}{$_}" } keys %{ $plugins{$plugin} };
	my @command = (
		'pg_recvlogical', '-d', $c->node($i)->connstr('postgres'), '-S', "cluster_${plugin}_$i",
		'-E', sprintf('40000000/%X', $seqno << 16), qw(--start --no-loop -f -), @options);
	IPC::Run::run(\@command, '>', \my $out, IPC::Run::timeout(MgCluster::limit_s()))
	  or die "pg_recvlogical failed on node $i";
	return $out;
}

# Shortens the long values, so that a difference is legible.
sub events
{
	my ($plugin, $stream) = @_;
	my @events = $plugin eq 'pgoutput' ? binary_events($stream) : text_events($stream);
	return [ map { s/(\w{8})(\w{30,})/$1 . '+' . length $2/ger } @events ];
}

for my $plugin (sort keys %plugins)
{
	my $create = "SELECT FROM pg_create_logical_replication_slot('%s', '$plugin')";
	$plain->sql(1, sprintf $create, $plugin);
	$c->sql($_, sprintf "$create; $create", $plugin, "cluster_${plugin}_$_") for $c->all;
}

for my $round (1 .. $rounds)
{
	my $script = script();
	my $origin = 1 + $round % 2;
	$plain->sql(1, $script);
	$c->sql($origin, $script);
	my $seqno = $c->settle;

	# Commits in a cluster are asynchronous, and decoding reads only flushed WAL.
	$c->sql($_, 'CREATE TEMP TABLE flush (); CHECKPOINT') for $c->all;
	for my $plugin (sort keys %plugins)
	{
		my $expected = events($plugin, from_ordinary_slot($plain, 1, $plugin));
		cmp_ok(scalar @$expected, '>', 20, "round $round: one server has events for $plugin");
		for my $i ($c->all)
		{
			my $name = "round $round: $plugin on " . ($i == $origin ? 'the origin' : 'another node');
			is_deeply(events($plugin, from_ordinary_slot($c, $i, $plugin)), $expected, $name);
			is_deeply(events($plugin, from_cluster_slot($i, $plugin, $seqno)),
				$expected, "$name, from a cluster slot");
		}
	}
}

# ---- statements that mgrepl adds fire no event trigger ----

my $maintenance = <<'SQL';
CREATE TABLE part (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE rest PARTITION OF part DEFAULT;
CREATE TEMP TABLE fired (n serial, what text);
CREATE FUNCTION note() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
	INSERT INTO fired (what) VALUES (TG_EVENT || ' ' || TG_TAG);
	IF TG_EVENT = 'ddl_command_end' THEN
		CLUSTER named USING named_pkey;
		INSERT INTO fired (what) SELECT object_identity FROM pg_event_trigger_ddl_commands();
	END IF; END $$;
CREATE EVENT TRIGGER starts ON ddl_command_start EXECUTE FUNCTION note();
CREATE EVENT TRIGGER ends ON ddl_command_end EXECUTE FUNCTION note();
CLUSTER filtered USING filtered_pkey;
BEGIN; CLUSTER filtered USING shown; COMMIT;
CLUSTER part USING part_pkey;
COMMENT ON TABLE rest IS 'fires';
SELECT what FROM fired ORDER BY n;
DROP EVENT TRIGGER starts; DROP EVENT TRIGGER ends;
SQL
my $fired = $plain->sql(1, $maintenance);
like($fired, qr/ddl_command_end COMMENT\npublic.rest/, 'event triggers fire on one server');
is($c->sql(1, $maintenance), $fired, 'they see the same in a cluster');
$c->settle;
is($c->sql(2, 'SELECT indexrelid::regclass::text FROM pg_index WHERE indisclustered ORDER BY 1'),
	"named_pkey\nrest_pkey\nshown", 'the added statements are replicated');

$plain->node(1)->stop;
done_testing();
