# A node that was away comes back to a cluster whose keys have changed.  One that a wrong
# setting keeps out says which.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $dir = PostgreSQL::Test::Utils::tempdir;

MgCluster::tool('', 'keygen', '--name=n1', "$dir/n1.key")->{exit} == 0 or die 'no key was made';

# The admission table is in the main database.  One node serves alone while two are away.
my $c = MgCluster->new(nodes => 1, keys => 0, quorum => 'members', main => 'postgres',
	conf => $MgCluster::transfer_conf, node_conf => { 1 => "mgrepl.key_file = '$dir/n1.key'\n" },
	setup => 'CREATE TABLE t (id serial PRIMARY KEY)');

sub add_invited
{
	my $i = $c->add_place;
	my $r = MgCluster::tool($c->sql(1, "SELECT mgrepl.invite('n$i')"), 'join', '--token=-', '--pgdata=' . $c->node($i)->data_dir,
		'--listen-address=' . $c->address($i), '--server-port=' . $c->node($i)->port, '-U', $MgCluster::superuser);
	$r->{exit} == 0 or die "$r->{out}$r->{err}";
	$c->start_node($i);
	$c->wait_synced($i);
	return;
}

sub redeem { my ($name) = @_; return MgCluster::tool($c->sql(1, "SELECT mgrepl.invite('$name')"), 'keygen', '--token=-', '-U', $MgCluster::superuser, "$dir/$name.key"); }
sub writes { my ($i) = @_; $c->wait_synced($i); return $c->try($i, 'INSERT INTO t DEFAULT VALUES')->{ok}; }

sub let_n3_lead
{
	$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE weight > 0', 2) for 1, 3;
	$c->node(1)->restart;
	$c->wait_synced(1);
	is($c->leader(1), 3, 'n3 leads');
	return;
}

# ---- the leader came while a node was away ----
add_invited();
$c->wait_sql(2, 'SELECT count(*) FROM mgrepl.keys', 2);
$c->node(2)->stop;
$c->wait_size(1, 1);
add_invited();
let_n3_lead();
$c->node(2)->start;
ok(writes(2), 'n2 comes back by itself');
$c->wait_size(3);

# ---- a token on a node that mgreplctl has made ----
my $keys = q{SELECT string_agg(line, ', ' ORDER BY name) FROM mgrepl.keys};
my $old_keys = $c->sql(1, "$keys WHERE name = 'n3'");
is(redeem('gone')->{exit}, 0, 'one more key is let in');
$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.keys', 4) for $c->all;
$c->node(1)->run_log([ 'pg_dump', '--clean', '--inserts', '-n', 'mgrepl_admission', '-f', "$dir/list.sql", 'postgres' ]) or die 'pg_dump failed';
$c->node(2)->stop;
$c->wait_size(2, 1, 3);
$c->sql(3, 'SELECT mgrepl.leave()');
$c->wait_size(1, 1);
unlink $c->node(3)->data_dir . '/pgsql_tmp.mgrepl_key' or die "there is no key: $!";
my $r = $c->try(3, q{SELECT mgrepl.join('} . $c->sql(1, q{SELECT mgrepl.invite('n3')}) . q{')});
ok($r->{ok}, 'a node that mgreplctl has made takes a token') or die $r->{err};
ok(writes(3), '... and is a member');
isnt($c->sql(1, "$keys WHERE name = 'n3'"), $old_keys, '... with a new key');

# ---- the leader has got a new key while a node was away ----
let_n3_lead();
my $logged = -s $c->node(2)->logfile;
$c->node(2)->start;
ok(writes(2), 'n2 comes back by itself, though it knew the leader by another key');
unlike(slurp_file($c->node(2)->logfile, $logged), qr/admitted, catching up.*does not complete the handshake/s, '... and does not lose the key when the leader answers, too');
$c->wait_size(3);

# ---- an old dump is restored, and a node is invited again ----
$c->sql(1, q{SELECT mgrepl.expel('gone')});
$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.keys', 3) for $c->all;
my $keys_now = $c->sql(1, $keys);
my $rows = 'SELECT name, key FROM mgrepl_admission.nodes ORDER BY 1';
my $rows_now = $c->sql(1, $rows);

# Without this setting the script is not recognized as a dump, and runs as on a member of 1.6.
my $script = slurp_file("$dir/list.sql") =~ s/^SET xmloption .*//mr;
is($c->node(1)->psql('postgres', $script), 0, 'the list is restored, with an expelled key and the old one of n3');
isnt($c->sql(1, $rows), $rows_now, '... which are in the table again');
$c->settle;
$c->sql(2, 'SELECT mgrepl.leave()');
$c->wait_size(2, 1, 3);
$c->sql(2, q{SELECT mgrepl.join('} . $c->sql(1, q{SELECT mgrepl.invite('n2')}) . q{')});

# The file that the token has brought has no heading.
MgCluster::wait_for('n2 to read the table', sub { slurp_file($c->node(2)->data_dir . '/pg_stat/mgrepl.peers') =~ /^# mgrepl_admission/ });
is($c->sql(2, $keys), $keys_now, 'a node that is invited again has the present keys');
like(redeem('gone')->{err}, qr/this key was expelled/, 'the key that was expelled after the dump is not let in again');
$c->wait_size(3);

# ---- the dump of a copy of the cluster has later keys for the same names ----
my $later = $c->sql(1, q{COPY (SELECT cluster, name, kind, md5(key) || md5(name), since + 1000 FROM mgrepl_admission.nodes WHERE name ~ '^n[123]$') TO STDOUT});
$keys_now = $c->sql(1, $keys);
isnt($later, '', 'there are such rows');
$c->node(1)->psql('postgres', "TRUNCATE mgrepl_admission.nodes; COPY mgrepl_admission.nodes (cluster, name, kind, key, since) FROM STDIN;\n$later\n\\.\n", on_error_die => 1);
is($c->sql(1, 'SELECT count(*) FROM mgrepl_admission.nodes'), 0, 'a restore does not bring them');
$c->sql(1, q{SELECT mgrepl.invite('n4')});
is($c->sql(1, $keys =~ s/mgrepl.keys/mgrepl.keys WHERE name <> 'n4'/r), $keys_now, 'the members keep their keys');

# ---- a wrong setting: the others are well, and silent ----
my $auto = $c->node(1)->data_dir . '/postgresql.auto.conf';

sub restart_with
{
	my ($conf) = @_;
	$c->node(1)->stop('immediate');
	unlink $auto;
	append_to_file($auto, $conf);
	$c->node(1)->start;
	return;
}

for (
	[ 'cluster_name', 'tset', qr/but was "test"/ ],
	[ 'key_file', 'none', qr/had keys/ ],
	[ 'node_address', '127.0.0.1:1', qr/was at "\Q${\ $c->address(1)}\E"/ ])
{
	my ($setting, $value, $before) = @$_;
	restart_with("mgrepl.$setting = '$value'\n");
	$c->wait_sql(1, qq{SELECT value ^@ 'mgrepl.$setting is "$value"' FROM mgrepl.status WHERE name = 'node_state_reason'});

	# The members can reach the node at its old address, until they have learned the new one.
	my $said = MgCluster::wait_for('doctor to find the node outside', sub {
		my $out = MgCluster::tool('', 'doctor', '-h', '127.0.0.1', '-p', $c->node(1)->port, '-U', $MgCluster::superuser)->{out};
		return $out =~ /^n1: it is not in the primary component/m && $out;
	});
	like($said, qr/^n1: .*$before.*\n.*\n  do: .*mgrepl\.$setting/, "the status and the doctor name a wrong mgrepl.$setting");
	unlike($said, qr/bootstrap/, '... and the doctor suggests no bootstrap');
	unlike($said, qr/^n[23]: it is joining/m, '... and does not blame the members');
}
restart_with('');
ok(writes(1), 'with the right settings it is back');
unlike($c->status(1, 'node_state_reason'), qr/mgrepl\./, '... and its status names none');
$c->wait_size(3);
$c->node(2)->append_conf('postgresql.auto.conf', "mgrepl.key_file = 'none'\n");
$c->node(2)->restart;
ok($c->wait_sql(2, q{SELECT value ^@ 'mgrepl.key_file is "none"' FROM mgrepl.status WHERE name = 'node_state_reason'}), 'a node that mgreplctl has made names a missing key, too');
$c->node(2)->append_conf('postgresql.auto.conf', "mgrepl.key_file = ''\n");
$c->node(2)->restart;
$c->wait_synced(2);

$c->wait_size(3);
$c->settle;
$c->same_content;
done_testing();
