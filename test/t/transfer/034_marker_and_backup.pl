# Backups of a cluster: a mark is at the same place in every node's WAL, so that any
# node's base backup and archive end with the same data there; a backup carries
# its position; a copied data directory is another node, not the same one twice.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(
	qr/WAL ends before end of online backup/,
	qr/this node continues without/,
	qr/the cluster lacks transactions/,
	qr/mgrepl: snapshot:/);

my $tmp = $PostgreSQL::Test::Utils::tmp_check;
mkdir "$tmp/archive$_" or die $! for 1, 2;

my $c = MgCluster->new(nodes => 2,
	node_conf => { map { $_ => "archive_mode = on\narchive_command = 'cp \"%p\" \"$tmp/archive$_/%f\"'\n" } 1, 2 },
	setup => q{
CREATE TABLE t (id int PRIMARY KEY, n int NOT NULL DEFAULT 0, v text);
INSERT INTO t SELECT g FROM generate_series(1, 1000) g;
CREATE TABLE log (id bigserial PRIMARY KEY, node text, n int);
CREATE ROLE plain LOGIN;
});

my $script = "$tmp/load.sql";
open my $f, '>', $script or die $!;
print $f <<'SQL';
\set id random(1, 1000)
BEGIN;
UPDATE t SET n = n + 1, v = repeat('x', n % 100) WHERE id = :id;
INSERT INTO t (id, n) VALUES (1000000 + :client_id * 100000 + random() * 90000, 1) ON CONFLICT (id) DO UPDATE SET n = t.n + 1;
COMMIT;
SQL
close $f;

sub line_of
{
	my ($i, $pattern) = @_;
	my @found = grep { /$pattern/ } split /\n/, slurp_file($c->node($i)->logfile);
	return @found;
}

# ---- the label of a backup ----
{
	my $label = $c->sql(1, 'SELECT mgrepl.backup_label()');
	my $gtid = $c->sql(1, 'SELECT mgrepl.gtid()');
	like($label, qr/^GTID: \Q$gtid\E\nNODE: n1\nCLUSTER: test\nSTATE: SYNCED\nTIME: 20\d\d-/, 'mgrepl.backup_label() says what to record');
}

# ---- marks under load, from both nodes ----
$c->node($_)->backup("base$_") for 1, 2;

# That of node 2 is as cp takes it: with what pg_basebackup leaves out, the members' addresses among it.
system_or_bail('cp', '-a', $c->node(2)->data_dir . '/pgsql_tmp.mgrepl', $c->node(2)->backup_dir . '/base2');
my @runs = map { $c->pgbench_start($_, '-f', $script, '-T', 600, '-c', 4, '--max-tries', 100000) } 1, 2;
my $from = $c->status(1, 'committed_seqno');
MgCluster::wait_for('load', sub { $c->status(1, 'committed_seqno') > $from + 300 });
my %mark;
for my $round (1 .. 3)
{
	for my $i (1, 2)
	{
		my $at = $c->status($i, 'committed_seqno');
		$mark{"m$round.$i"} = $c->sql($i, "SELECT mgrepl.mark('m$round.$i')");
		MgCluster::wait_for('more load', sub { $c->status($i, 'committed_seqno') > $at + 100 });
	}
}
for (@runs)
{
	MgCluster::pgbench_stop($_);
	is($_->{rc}, 0, "clients of node $_->{node} see no error of the marks") or diag($_->{err});
}
$c->same_content('both nodes have the same');
for my $name (sort keys %mark)
{
	my ($seqno) = $mark{$name} =~ /:(\d+)$/;
	for my $i (1, 2)
	{
		is(scalar line_of($i, qr/mark "\Q$name\E" is at seqno $seqno$/), 1, "mark $name is at seqno $seqno in the WAL of node $i");
	}
}
my ($first, $last) = map { $mark{$_} =~ /:(\d+)$/ } 'm1.1', 'm3.2';
cmp_ok($last, '>', $first, 'later marks are later');

# after the last mark: what must not be there after the recovery
$c->sql(1, 'DELETE FROM t WHERE id > 500');
$c->settle;
for my $i (1, 2)
{
	my $segment = $c->sql($i, 'SELECT pg_walfile_name(pg_switch_wal())');
	$c->wait_sql($i, "SELECT last_archived_wal >= '$segment' FROM pg_stat_archiver", 't');
}

sub recover
{
	my ($i, $name) = @_;
	my $node = PostgreSQL::Test::Cluster->new("r$i" . ($name =~ tr/.//dr));
	$node->init_from_backup($c->node($i), "base$i");
	MgCluster::out_of_reach($node);
	my $port = PostgreSQL::Test::Cluster::get_free_port();
	$node->append_conf('postgresql.conf', qq{
archive_mode = off
restore_command = 'cp "$tmp/archive$i/%f" "%p"'
recovery_target_name = '$name'
recovery_target_action = 'promote'
mgrepl.node_name = 'recovered$i'
mgrepl.listen_address = '127.0.0.1:$port'
mgrepl.cluster_address = ''
});
	$node->set_recovery_mode;
	$node->start;
	$node->poll_query_until('postgres', 'SELECT NOT pg_is_in_recovery() AND mgrepl.gtid() IS NOT NULL') or die 'no recovery';
	$node->poll_query_until('postgres', q{SELECT value <> '0' FROM mgrepl.status WHERE name = 'provider_loops'}) or die 'no provider';
	unlike(slurp_file($node->logfile), qr/waiting for admission to the primary component/, "node $i, recovered to mark $name, stays out of the cluster that went on");
	my $r = {
		gtid => $node->safe_psql('postgres', 'SELECT mgrepl.gtid()'),
		hash => $node->safe_psql('postgres', 'SELECT * FROM mgrepl.database_hash(positions => true)'),
		rows => $node->safe_psql('postgres', 'SET mgrepl.dirty_reads = on; SELECT count(*) FROM t WHERE id > 500'),
		node => $node,
	};
	return $r;
}

for my $name ('m1.2', 'm3.1')
{
	my @r = map { recover($_, $name) } 1, 2;
	is($r[0]{gtid}, $mark{$name}, "recovery of node 1 to mark $name ends at the GTID that mark() has returned");
	is($r[1]{gtid}, $mark{$name}, "recovery of node 2 to mark $name, too");
	is($r[1]{hash}, $r[0]{hash}, "and both have the same rows, and numbers to give");
	cmp_ok($r[0]{rows}, '>', 0, 'what was deleted later is there');

	# One of them becomes a cluster again.
	if ($name eq 'm3.1')
	{
		$r[1]{node}->safe_psql('postgres', 'SELECT mgrepl.bootstrap(force => true)');
		$r[1]{node}->poll_query_until('postgres', q{SELECT value = 'SYNCED' FROM mgrepl.status WHERE name = 'node_state'}) or die 'not synced';
		$r[1]{node}->safe_psql('postgres', 'UPDATE t SET n = 0 WHERE id = 1');
		pass('a recovered node can be made a cluster');
	}
	$_->{node}->stop for @r;
}

# ---- a base backup whose first recovery is interrupted: PostgreSQL alone never starts it again ----
{
	my $node = PostgreSQL::Test::Cluster->new('again');
	$node->init_from_backup($c->node(1), 'base1');
	my $port = PostgreSQL::Test::Cluster::get_free_port();
	$node->append_conf('postgresql.conf', "archive_mode = off\nmgrepl.node_name = 'again'\nmgrepl.listen_address = '127.0.0.1:$port'\nmgrepl.cluster_address = ''\n");
	my ($wal, $at);
	for my $segment (glob($node->data_dir . '/pg_wal/0*'))
	{
		($wal, $at) = ($segment, hex($1) % (16 * 1024 * 1024)) if `pg_waldump '$segment' 2>/dev/null` =~ m{lsn: [0-9A-F]+/([0-9A-F]+), .*BACKUP_END};
	}
	my $bytes = slurp_file($wal);
	my $write = sub { open my $out, '+<', $wal or die $!; binmode $out; print $out $_[0]; close $out };

	$write->(substr($bytes, 0, $at) . "\0" x (length($bytes) - $at));
	ok(!$node->start(fail_ok => 1), 'a backup whose WAL ends too early does not start');
	like(slurp_file($node->logfile), qr/WAL ends before end of online backup/, 'and says so');
	$write->($bytes);
	ok($node->start(fail_ok => 1), 'its recovery begins again, and ends, when the WAL is there');
	is($node->safe_psql('postgres', 'SET mgrepl.dirty_reads = on; SELECT count(*) >= 1000 FROM t'), 't', 'with all rows');
	$node->stop;
}

# ---- a mark survives a crash right behind it, and is not lost on the other node either ----
{
	my $gtid = $c->sql(2, q{SELECT mgrepl.mark('crash')});
	my ($seqno) = $gtid =~ /:(\d+)$/;
	$c->kill_node(1);
	$c->start_node(1);
	$c->wait_synced($_) for 1, 2;
	cmp_ok(scalar line_of(1, qr/mark "crash" is at seqno $seqno$/), '>=', 1, 'a node that is killed behind a mark has it all the same');
	ok($c->try(1, 'UPDATE t SET n = n + 1 WHERE id = 2')->{ok}, 'and works on');
	$c->same_content('after the crash');
}

# ---- marks whose caller gives up at some point are on both nodes, at the same place, or on none ----
{
	my $load = $c->pgbench_start(2, '-f', $script, '-T', 600, '-c', 4, '--max-tries', 100000);
	my $s = $c->session(1);
	my %answer;
	for my $k (1 .. 60)
	{
		my $ms = 1 + $k % 6;
		$s->run("SET statement_timeout = '${ms}ms'");
		my $r = $s->run("SELECT mgrepl.mark('given_up.$k')");
		$answer{ $r->{ok} ? 'done' : $r->{sqlstate} }++;
		fail("mark given_up.$k: $r->{err}") if !$r->{ok} && $r->{sqlstate} !~ /^(?:57014|08007)$/;
	}
	$s->quit;
	MgCluster::pgbench_stop($load);
	note(join ', ', map { "$_: $answer{$_}" } sort keys %answer);
	is($load->{rc}, 0, 'clients see no error of marks that were given up') or diag($load->{err});
	$c->settle;
	my @there = map { my $i = $_; join "\n", sort map { /mark "(given_up\.\d+" is at seqno \d+)$/ } line_of($i, qr/mark "given_up/) } 1, 2;
	is($there[1], $there[0], 'marks whose caller gave up are at the same places on both nodes');
	cmp_ok(scalar(split /\n/, $there[0]), '>=', $answer{done} // 0, 'and none that was answered is missing');
	$c->same_content('after marks that were given up');
}

# ---- a log that lies elsewhere stays when a backup is put in the place of the data: it does not undo that ----
{
	my $lone = MgCluster->new(name => 'lone', nodes => 1, conf => "mgrepl.gcache_dir = '$tmp/log'\n", setup => 'CREATE TABLE kept (id int PRIMARY KEY)');
	my $node = $lone->node(1);
	my $put_back = sub {
		$node->stop;
		PostgreSQL::Test::Utils::system_or_bail('rm', '-r', $node->data_dir);
		PostgreSQL::Test::Utils::system_or_bail('cp', '-a', $node->backup_dir . '/full', $node->data_dir);
		$node->start;
		$lone->wait_sql(1, q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'mgrepl provider'}, 1);
	};

	$lone->sql(1, 'INSERT INTO kept VALUES (1)');
	my $then = $lone->sql(1, 'SELECT mgrepl.gtid()');
	$node->backup('full');
	$lone->sql(1, 'DROP TABLE kept');
	$put_back->();
	MgCluster::wait_for('the line', sub { slurp_file($node->logfile) =~ /was restored from a backup at seqno/ });
	$lone->refuses(1, 'SELECT mgrepl.bootstrap()', '55000', qr/was restored from a backup that is older/, 'it makes no cluster by accident');
	is($lone->sql(1, 'SET mgrepl.dirty_reads = on; SELECT mgrepl.gtid()'), $then, 'the data is as in the backup');

	# It may be all that is left of what came after.
	$node->stop;
	unlink "$tmp/log/reached" or die $!;
	rename "$tmp/log/node.state.copied", "$tmp/log/node.state" or die $!;
	$node->start;
	$lone->wait_synced(1);
	is($lone->sql(1, q{SELECT to_regclass('kept') IS NULL}), 't', 'whoever says so gets what the log holds behind it');

	$put_back->();
	$lone->command(1, 'SELECT mgrepl.bootstrap(force => true)');
	$lone->wait_synced(1);
	is($lone->sql(1, 'SELECT id FROM kept'), 1, 'a cluster that is restored has what was dropped since');
	$node->restart;
	$lone->wait_synced(1);
	$lone->sql(1, 'INSERT INTO kept VALUES (2)');
	pass('and goes on from there');
}

# ---- marks that are refused ----
$c->refuses(1, q{BEGIN; SELECT mgrepl.mark('x')}, '25001', qr/transaction block/, 'mark refuses a transaction block');
$c->refuses(1, q{SELECT mgrepl.mark('')}, '22023', qr/1 to 63 bytes/, 'mark needs a name');
$c->refuses(1, q{SELECT mgrepl.mark(repeat('x', 64))}, '22023', qr/1 to 63 bytes/, 'mark refuses a name that is too long');
$c->refuses(1, q{SET ROLE plain; SELECT mgrepl.mark('x')}, '42501', qr/permission denied/, 'mark is for who was granted it', no_hint => 1);

# ---- a copy of a stopped node's data directory ----

# Another node from a plain copy of node $i's files.
sub copy_of
{
	my ($i) = @_;
	my $node = $c->_make_node;
	my $k    = $c->size;
	my $dir  = $node->data_dir;
	system('cp', '-a', $c->node($i)->data_dir, $dir) == 0 or die "cp failed";
	unlink "$dir/postmaster.pid";
	$node->append_conf('postgresql.conf', 'port = ' . $node->port . "\narchive_mode = off\n");
	$c->_configure($k, conf => 'archive_mode = off' . "\n");
	return $k;
}

for my $mode ('fast', 'immediate')
{
	$c->sql(2, 'UPDATE t SET n = n + 1');
	$c->settle(1, 2);
	$c->node(2)->stop($mode);
	my $k = copy_of(2);
	$c->sql(1, 'UPDATE t SET n = n + 1') if $mode eq 'fast';	# the other one sees no majority after a crash
	$c->start_node(2);
	$c->start_node($k);
	$c->wait_synced($_) for 1, 2, $k;
	$c->wait_size($k, 1, 2, $k);
	pass("a node stopped $mode and its copy are both members");
	$c->sql($k, "UPDATE t SET v = 'from the copy' WHERE id = 7");
	$c->same_content("and have the same ($mode)");
	is(scalar line_of($k, qr/is a copy of another node's: this node joins as a new member/), 1,
		"the copy says so once ($mode)");
	is(scalar line_of(2, qr/is a copy of another node's/), 0, "the one that was copied does not ($mode)");
	is(scalar line_of($k, qr/needs a state transfer/), 0, "the copy needs only what it lacks ($mode)");
	my $same = $c->sql(1, 'SELECT count(DISTINCT id) = count(*) AND count(DISTINCT name) = count(*) FROM mgrepl.members');
	is($same, 't', "nobody is the same member ($mode)");

	# It is at home now: a restart finds the member that it was.
	$c->kill_node($k);
	$c->start_node($k);
	$c->wait_synced($k);
	is(scalar line_of($k, qr/is a copy of another node's/), 1, "a restart of the copy is the same member ($mode)");
}

my @crashes = grep { /PANIC|TRAP|inconsistent/i } $c->unexpected_log;
is("@crashes", '', 'no process crashed, no node became inconsistent');
done_testing();
