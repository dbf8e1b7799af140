# Who is let into a cluster with keys is said once, on any member: a token lets one new
# node in, which makes its own key; a node that was down hears of it; who is expelled is
# out everywhere.  What is sent, logged or stored lets nobody else in.

use strict;
use warnings;

use Digest::SHA qw(hmac_sha256 sha256);
use IPC::Run;
use MgCluster;
use MgSeed;
use PostgreSQL::Test::Utils;
use Test::More;

MgSeed::init();
MgLogs::expect(qr/is insufficient to publish/, qr/is in each publication FOR ALL TABLES/);

my $dir = PostgreSQL::Test::Utils::tempdir;
my %token;

is(MgCluster::tool('', 'keygen', '--name=n1', "$dir/n1.key")->{exit}, 0, 'the first node has a key');
my $c = MgCluster->new(nodes => 1, keys => 0, main => 'postgres', conf => "listen_addresses = '127.0.0.1'\nlog_statement = all\nmgrepl.inactive_timeout = 3s\n",
	node_conf => { 1 => "mgrepl.key_file = '$dir/n1.key'\n" },
	setup => q{CREATE TABLE t (id int PRIMARY KEY, v text);
		CREATE ROLE copier LOGIN REPLICATION IN ROLE pg_read_all_settings;
		CREATE ROLE operator LOGIN IN ROLE mgrepl_admin;
		CREATE ROLE writer LOGIN IN ROLE pg_write_all_data;
		GRANT SET ON PARAMETER session_replication_role TO writer;
		ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO writer;
		ALTER DEFAULT PRIVILEGES GRANT ALL ON SCHEMAS TO writer});
$c->log_like(1, qr/knows no other node's key, so no node can connect/, '... and lets nobody in');

# ---- who may invite whom ----
sub as { my ($role, $sql) = @_; return $c->try(1, "SET SESSION AUTHORIZATION $role; $sql"); }

is(as('copier', q{SELECT mgrepl.invite('n2')})->{sqlstate}, '42501', 'to invite takes a right');
$c->sql(1, 'CREATE SCHEMA mgrepl_admission AUTHORIZATION writer');
is(as('operator', q{SELECT mgrepl.invite('n2')})->{sqlstate}, '42501', 'a list that somebody else could write to is not taken');
$c->sql(1, 'DROP SCHEMA mgrepl_admission');
$c->refuses(1, qq{SELECT mgrepl.invite(E'n2\\tx')}, '22023', qr/invalid node name/, 'a name is plain text');
$c->refuses(1, q{SELECT mgrepl.invite('n1')}, '42710', qr/is a member/, 'who is there is not invited');

# Its output is the token, and nothing else.
sub invite
{
	my ($i, $name, @more) = @_;
	my $r = MgCluster::tool('', 'invite', '-h', '127.0.0.1', '-p', $c->node($i)->port, '-U', 'operator', @more, $name);
	like($r->{out}, qr/^mgrepl2:\w{64}\@[\w.:,]+\/postgres\n\z/, "$name is invited on node $i") or diag($r->{err});
	return $token{$name} = $r->{out};
}

invite(1, 'n2');
my $insert = q{INSERT INTO mgrepl_admission.nodes (cluster, name) VALUES ('x', 'x')};
for my $sql ($insert, "SET session_replication_role = replica; $insert", 'TRUNCATE mgrepl_admission.nodes')
{
	is(as('writer', $sql)->{sqlstate}, '42501', 'who may write to all tables changes nothing of the list: ' . lc((split ' ', $sql)[0]));
}

# pg_dump reads all tables, whoever runs it.
IPC::Run::run([ 'pg_dump', '-h', '127.0.0.1', '-p', $c->node(1)->port, '-U', 'copier', '-T', 't', 'postgres' ], '>', '/dev/null', '2>', \my $complaint);
is($complaint, '', 'the list ends no dump of a role that has no rights to it');

# ---- a new machine, with the token ----
sub join_by_token
{
	my ($name, @more) = @_;
	my $i = $c->add_place;
	my $r = MgCluster::tool($token{$name}, 'join', '--token=-', '--pgdata=' . $c->node($i)->data_dir, '--listen-address=' . $c->address($i),
		'--server-port=' . $c->node($i)->port, '-U', 'copier', @more);
	is($r->{exit}, 0, "$name has its data") or diag("$r->{out}$r->{err}");
	$c->start_node($i);
	$c->wait_synced($i);
	return $i;
}

join_by_token('n2');
$c->wait_size(2);
ok($c->try(2, q{INSERT INTO t VALUES (2, 'of n2')})->{ok}, 'a token is all that a new node needs');
$c->wait_sql($_, q{SELECT string_agg(name, ' ' ORDER BY name) FROM mgrepl.keys}, 'n1 n2') for 1, 2;

# ---- what a token is worth ----
sub redeem
{
	my ($token, $file, @more) = @_;
	return MgCluster::tool($token, 'keygen', '--token=-', '-U', 'copier', @more, "$dir/$file");
}

my $again = redeem($token{n2}, 'thief');
ok($again->{exit} == 5 && $again->{err} =~ /invitation token is not valid/, 'a token that was used lets nobody else in') or diag($again->{err});
invite(2, 'late');
$c->sql(2, q{UPDATE mgrepl_admission.nodes SET until = now() - interval '1 s' WHERE name = 'late'});
is(redeem($token{late}, 'late')->{exit}, 5, '... nor one whose time is over');
is(redeem("mgrepl1:$token{late}", 'late')->{exit}, 2, '... nor what is none');
$again = do { delete local $ENV{PGDATABASE}; redeem($token{late} =~ s/postgres$/shop/r, 'late') };
ok($again->{exit} == 3 && $again->{err} =~ /database "shop" does not exist/, 'the new node asks in the database that the token names') or diag($again->{err});

# What a listener, or a reader of the log, has seen: a proof that is good for one key.
invite(1, 'seen', '--arbitrator');
my $secret = pack 'H*', $token{seen} =~ /:(\w{64})/ ? $1 : '';
my $key = join '', map { chr int rand 256 } 1 .. 32;
my $client_key = hmac_sha256("client key\0", $secret);
my $proof = $client_key ^ hmac_sha256("proof\0$key", sha256($client_key));
my $accept = sub { return sprintf q{SELECT encode(answer, 'escape') FROM mgrepl.accept_invitation('\x%s', '\x%s', '\x%s')}, map { unpack 'H*', $_ } hmac_sha256("invitation\0", $secret), @_ };
$c->refuses(1, $accept->($key ^ ("\1" . "\0" x 31), $proof), '28000', qr/invitation token is not valid/, 'a proof that was overheard is worth nothing for another key');
like($c->try(1, $accept->($key, $proof))->{out}, qr/^seen\narbitrator\ntest\n/, 'with the right one an arbitrator is let in, too');
$c->settle;
ok($c->try(2, $accept->($key, $proof))->{ok}, '... and may say it again, on any node');

# ---- a member that is down meanwhile ----
$c->node(2)->stop;
$c->wait_size(1, 1);
invite(1, 'n3');
join_by_token('n3');
$c->wait_size(2, 1, 3);
$c->node(2)->start;
$c->wait_synced(2);
$c->wait_size(3);
ok($c->try(3, q{INSERT INTO t VALUES (3, 'of n3')})->{ok}, 'a node that was down when another was let in knows it');
$c->wait_sql(2, 'SELECT count(*) FROM mgrepl.keys', 4);

# ---- out ----
$c->node(1)->run_log([ 'pg_dump', '--clean', '--inserts', '-n', 'mgrepl_admission', '-f', "$dir/list.sql", 'postgres' ]) or die 'pg_dump failed';
$c->refuses(1, q{SELECT mgrepl.expel('n1')}, '55006', qr/cannot expel itself/, 'a node does not expel itself');
$c->refuses(1, q{SELECT mgrepl.expel('nobody')}, '42704', qr/no node named/, '... nor whom nobody knows');
is(MgCluster::tool('', 'expel', '-h', '127.0.0.1', '-p', $c->node(2)->port, '-U', 'operator', 'n3')->{exit}, 0, 'n3 is expelled, on one node');
$c->wait_size(2, 1, 2);
$c->node(1)->restart;
$c->wait_synced(1);
$c->wait_size(2, 1, 2);
$c->refuses(1, q{SELECT mgrepl.expel('n2')}, '55000', qr/would not be a majority/, 'one of two members does not expel the other: both would stop');
isnt($c->try(3, q{INSERT INTO t VALUES (4, 'of nobody')})->{ok}, 1, 'it is out, also after a restart of another one');
$c->wait_sql(3, q{SELECT value ~ 'its key is not listed under this name' FROM mgrepl.status WHERE name = 'node_state_reason'});
my $doctor = MgCluster::tool('', 'doctor', '-h', '127.0.0.1', '-p', $c->node(3)->port, '-U', 'operator');
like($doctor->{out}, qr/^n3: it is not in the primary component.*\n.*key is not in any list.*\n  do:  If it was expelled, stop its server/, '... and its doctor says why') or diag($doctor->{err});

# ---- and in again, as somebody new ----
invite(2, 'n3');
my $r = MgCluster::tool($token{n3}, 'keygen', '--token=-', '-U', 'copier', $c->node(3)->data_dir . '/pgsql_tmp.mgrepl_key');
ok($r->{exit} == 5 && $r->{err} =~ /this key was expelled/, 'a key that was expelled is not let in again, whoever has it') or diag("$r->{out}$r->{err}");

# A token that has failed is still good.  It is copied with the blank that psql puts before it.
for my $function ('join', 'rebuild')
{
	$c->node(3)->psql('postgres', "SET log_statement = none;\nSELECT mgrepl.$function(' $token{n3}')", stderr => \my $said);
	like($said, qr/this key was expelled/, "$function() knows a token between blanks; the log is searched for it below");
}
$r = redeem($token{n3}, 'n3.key');
is(() = $r->{out} =~ /^\w{64} (?:node|arbitrator) \w+$/mg, 4, 'a server that is there gets a new key, and all whom it has to know') or diag($r->{err});
append_to_file("$dir/n3.peers", $r->{out});
$c->node(3)->append_conf('postgresql.auto.conf', "mgrepl.key_file = '$dir/n3.key'\nmgrepl.peers_file = '$dir/n3.peers'\n");
$c->node(3)->restart;
$c->wait_synced(3);
$c->wait_size(3);
ok($c->try(3, q{INSERT INTO t VALUES (5, 'of n3')})->{ok}, 'it is a member again');

# ---- an older list, with the key that n3 had before ----
my $keys = q{SELECT string_agg(line, ', ' ORDER BY name) FROM mgrepl.keys};
my $keys_now = $c->sql(1, $keys);

# Without this setting the script is not recognized as a dump, and runs as on a member of 1.6.
my $script = slurp_file("$dir/list.sql") =~ s/^SET xmloption .*//mr;
is($c->node(1)->psql('postgres', $script), 0, 'an older dump is restored over the list');

# A node that shows this key has read the list since.
redeem(invite(1, 'later'), 'later.key');
$c->wait_sql($_, q{SELECT count(*) FROM mgrepl.keys WHERE name = 'later'}, 1) for 1, 2;
is($c->sql($_, "$keys WHERE name <> 'later'"), $keys_now, "node $_ keeps the later key of n3") for 1, 2;
ok($c->try(3, q{INSERT INTO t VALUES (7, 'of n3')})->{ok}, '... which goes on');
$c->sql(1, q{SELECT mgrepl.expel('later')});
$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.keys', 4) for $c->all;

# ---- a list that somebody else could write to ----
my $owner = $c->sql(1, 'SELECT current_user');
$c->sql(1, 'ALTER SCHEMA mgrepl_admission OWNER TO writer');
$c->wait_log(2, qr/was not updated: table mgrepl_admission.nodes or its schema is not owned by a superuser/);
is($c->sql(2, 'SELECT count(*) FROM mgrepl.keys'), 4, 'a list whose owner is no superuser any more changes nothing');
$c->sql(1, "ALTER SCHEMA mgrepl_admission OWNER TO $owner");
$c->wait_size(3);

# ---- a list that is dropped and created again ----
$c->sql(1, 'DROP SCHEMA mgrepl_admission CASCADE');
$c->settle;
$c->sql(2, q{SELECT mgrepl.expel('seen')});
$c->wait_sql($_, q{SELECT string_agg(name, ' ' ORDER BY name) FROM mgrepl.keys}, 'n1 n2 n3') for $c->all;
ok($c->try(3, q{INSERT INTO t VALUES (6, 'of n3')})->{ok}, 'only who is expelled is out: a new list has not to name the others');
is(MgCluster::transport_of($c->provider_pid($_)), $ENV{MG_TRANSPORT} || 'zeromq', "node $_ has the transport that it was told") for 1 .. 3;

for my $i ($c->all)
{
	my $log = slurp_file($c->node($i)->logfile);
	my @told = grep { my ($hex) = /:(\w{64})/; $log =~ /$hex/i } values %token;
	is(scalar @told, 0, "no secret of a token is in the log of node $i, which has all statements");
}
$c->settle;
$c->same_content('all who were invited');

# ---- the role that has made the extension is a superuser no longer ----
{
	my $lone = MgCluster->lone_server(keys => 0, main => 'postgres', without_extension => 1, conf => "mgrepl.key_file = '$dir/n1.key'\nlisten_addresses = '127.0.0.1'\n");

	$lone->sql(1, 'CREATE ROLE app; ALTER DEFAULT PRIVILEGES GRANT ALL ON FUNCTIONS TO app; ALTER DEFAULT PRIVILEGES GRANT ALL ON SCHEMAS TO app');
	$lone->sql(1, 'CREATE ROLE installer SUPERUSER; SET ROLE installer; CREATE EXTENSION mgrepl; RESET ROLE; ALTER ROLE installer NOSUPERUSER');
	is($lone->sql(1, q{SELECT string_agg(proname, ' '), has_schema_privilege('app', 'mgrepl', 'CREATE') FROM pg_proc WHERE pronamespace = 'mgrepl'::regnamespace
		AND has_function_privilege('app', oid, 'EXECUTE') AND NOT has_function_privilege('public', oid, 'EXECUTE')}), '|f',
		'default privileges give a role no function of mgrepl that is not for everybody, and no place in its schema');
	$lone->command(1, 'SELECT mgrepl.bootstrap()');
	$lone->wait_synced(1);
	$lone->sql(1, 'CREATE PUBLICATION everything FOR ALL TABLES');
	my $r = $lone->try(1, q{SELECT mgrepl.invite('next'); SELECT mgrepl.expel('next')});
	like($r->{err}, qr/WARNING: .*mgrepl_admission.nodes is in each publication/, 'the first invitation warns that subscribers need its table');
	is($lone->sql(1, q{SELECT has_schema_privilege('app', 'mgrepl_admission', 'CREATE')}), 'f', 'default privileges give no place beside the list of keys');
	ok($r->{ok}, 'nodes are invited and expelled when the role that has made the extension is no superuser any more') or diag($r->{err});
	$lone->sql(1, 'SET mgrepl.replicate = off; ALTER FUNCTION mgrepl.expel OWNER TO installer; GRANT USAGE ON SCHEMA mgrepl TO installer;
		GRANT EXECUTE ON FUNCTION mgrepl.admission_cluster TO installer');
	$lone->refuses(1, q{SELECT mgrepl.expel('next')}, '42501', qr/"installer" owns the functions/, 'an owner from before that lacks the rights is named');
	$lone->node(1)->stop;
}

done_testing();
