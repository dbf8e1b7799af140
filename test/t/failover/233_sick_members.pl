# mgreplctl status, doctor and the HTTP endpoint show lagging and absent members, and the cause
# of a failed state transfer.  doctor tests the transfer credentials in advance.

use strict;
use warnings;

use IPC::Run;
use JSON::PP qw(decode_json);
use MgCluster;
use MgHttp;
use Test::More;

MgLogs::expect(qr/still counts in the quorum/, qr/mgrepl: snapshot:/);

my $c = MgHttp::cluster(nodes => 3,
	conf  => 'mgrepl.inactive_timeout = ' . (MgCluster::limit_s(1) + 1) . "s\n",
	setup => 'CREATE ROLE plain LOGIN; CREATE ROLE copier LOGIN REPLICATION');
my $conditions =
  q{SELECT string_agg(name || ' ' || condition, ', ' ORDER BY name) FROM mgrepl.member_health};

sub at { my ($i) = @_; return ('-h', '127.0.0.1', '-p', $c->node($i)->port, '-d', 'postgres'); }
sub tool { my ($i, @args) = @_; return MgCluster::tool('', @args, at($i))->{out}; }

sub use_conninfo
{
	my ($i, $conninfo) = @_;
	$c->alter_system($i, 'mgrepl.sst_conninfo' => $conninfo);
	return;
}

# ---- credentials, before they are needed ----
my $donors = q{SELECT string_agg(donor || ' ' || coalesce(error, 'ok'), ', ' ORDER BY donor)
	FROM mgrepl.check_donors()};
is($c->sql(1, $donors), 'n2 ok, n3 ok', 'a node can use both others as donors');
like($c->try(1, "SET ROLE plain; $donors")->{err}, qr/permission denied/, 'the test is privileged');

my $hba = $c->node(1)->data_dir . '/pg_hba.conf';
my $rules = PostgreSQL::Test::Utils::slurp_file($hba);
unlink $hba or die "$hba: $!";
PostgreSQL::Test::Utils::append_to_file($hba, "host replication copier all reject\n$rules");
use_conninfo(1, 'user=plain');
use_conninfo(2, 'user=copier');
use_conninfo(3, 'user=unknown');
my $said = tool(1, 'doctor');
like($said, qr/^n1: a state transfer from n2 would fail: role "plain" lacks the REPLICATION/m,
	'doctor finds a role that cannot copy');
like($said, qr/^n2: a state transfer from n1 would fail: .*pg_hba.conf rejects replication/m,
	'... a donor that refuses replication connections');
unlike($said, qr/^n2: a state transfer from n3/m, '... but not the donor that accepts them');
like($said, qr/^n3: a state transfer from n1 .*"unknown".*\n.*\n  do: .*mgrepl.sst_conninfo/m,
	'... and a failed login of another node');

# ---- a transfer that fails ----
my $new = $c->add_lone(conf => "mgrepl.sst_conninfo = 'user=unknown'\n");
$c->try($new, "SELECT mgrepl.join('" . $c->address(1) . "')");
$c->wait_sql($new, q{SELECT node_state_reason ~ 'role "unknown"' FROM mgrepl.stat_node});
like(tool($new, 'status'), qr/^reason .*state transfer failed: .*role "unknown"/m,
	'status shows why the transfer failed');
like(tool($new, 'doctor'), qr/^n4: .*role "unknown".*\n  why: .*without a copy/m, 'so does doctor');
like(MgHttp::get($new, '/metrics')->{content}, qr/^mgrepl_transfer_failed\{cause="credentials"} 1/m,
	'a metric has the kind of cause');
my $page = MgHttp::get($new, '/status.json')->{content};
is(decode_json($page)->{transfer_failure}, 'credentials', 'so has the page');
unlike($page, qr/unknown/, '... but not the error message');
$c->node($new)->stop('immediate');

# ---- one member lags, another is evicted ----
$c->main->sql(1, 'CREATE TABLE t (id int PRIMARY KEY)');
$c->settle(1 .. 3);
$c->main->pause_appliers(2);
$c->main->sql(1, 'INSERT INTO t VALUES (1)');
$c->kill_node(3);
$c->wait_sql(1, $conditions, 'n1 ok, n2 lagging, n3 evicted');
like(tool(1, 'status'), qr/^n1 .* ok\nn2 .* LAGGING by \d+ writesets.*\nn3 .* EVICTED since \d/m,
	'status shows both');
is(join(' ', map { $_->{condition} } @{ decode_json(tool(1, 'status', '--json'))->{health} }),
	'ok lagging evicted', '... also as JSON');
is(join(' ', MgHttp::get(1, '/metrics')->{content} =~ /^mgrepl_member_condition\S*="(\w+)"} 1/mg),
	'ok lagging evicted', 'the metrics show both');

# mgrepl.advice waits for the lagging member.
my $doctor = IPC::Run::start([ 'mgreplctl', 'doctor', at(1) ], '<', '/dev/null', '>', \$said);
MgCluster::wait_for('doctor to ask for advice', sub {
	$doctor->pump_nb;
	return !$doctor->pumpable || $c->sql(1, q{SELECT count(*) FROM pg_stat_activity
		WHERE pid <> pg_backend_pid() AND query ~ 'advice'});
});
$c->resume(2);
$doctor->finish;
like($said, qr/\Acluster: another failure stops the cluster\n/, 'doctor begins with the margin');
like($said, qr/\A(?:.*\n){3}n2: it lags: \d+ writesets.*\n.*\n.*\nn3: it is absent: evicted at \d/,
	'doctor reports both first');
unlike($said, qr/two nodes and no arbitrator/, '... and does not ask for another node');

# ---- remembering and forgetting ----
$c->node(2)->restart;
$c->wait_synced(2);
$c->wait_sql(2, q{SELECT condition FROM mgrepl.member_health WHERE name = 'n3'}, 'evicted');
pass('a restart does not hide the absent node');
$c->wait_sql(1, $conditions, 'n1 ok, n2 ok, n3 evicted');
pass('a node that has returned is no longer absent');
my $forgotten = $c->try(1, q{SELECT mgrepl.forget_member('n2'), mgrepl.forget_member('n3')});
is($forgotten->{out}, 'f|t', 'only an absent node can be forgotten');
like($forgotten->{err}, qr/"n3" still counts in the quorum/, '... which does not remove its vote');
$c->main->sql(1, q{SELECT mgrepl.expel('n3')});
$c->wait_sql(2, 'SELECT count(*) FROM mgrepl.voters', 2);
$c->command(2, 'SELECT mgrepl.leave()');
$c->wait_sql(1, $conditions, 'n1 ok, n2 left');
pass('a clean departure is not shown as an eviction');

done_testing();
