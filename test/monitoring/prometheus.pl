# make test-prometheus: the metrics, the alert rules and the dashboard of docs/examples, with
# promtool and with a Prometheus server that scrapes a real cluster.  Grafana is not run.

use strict;
use warnings;

use FindBin;
use IPC::Run;
use JSON::PP qw(decode_json);
use MgCluster;
use MgGroups;
use MgHttp;
use PostgreSQL::Test::Utils;
use Test::More;

my $examples = "$FindBin::Bin/../../docs/examples";
my $rules = slurp_file("$examples/prometheus-alerts.yml");

sub promtool_ok
{
	my ($name, $input, @args) = @_;
	my $said;
	ok(IPC::Run::run([ 'promtool', @args ], '<', \$input, '>&', \$said), $name) or diag($said);
	return;
}

promtool_ok('each rule fires when it should, and only then',
	'', 'test', 'rules', "$FindBin::Bin/alerts_test.yml");
my %tested = map { $_ => 1 } slurp_file("$FindBin::Bin/alerts_test.yml") =~ /alertname="(\w+)"/g;
is_deeply([ grep { !$tested{$_} } $rules =~ /- alert: (\w+)/g ], [], 'each rule has a test');

my $c = MgHttp::cluster(nodes => 3, mode => 'transparent', calm => 1, setup => 'CREATE TABLE t (id int)');
my $rig = MgGroups->new(groups => 1, add => 0, calm => 1);
$c->sql(1, "SELECT mgrepl.add_group('a', '" . $rig->conninfo('a') . "')");
$c->sql(1, q{SELECT pg_create_physical_replication_slot('standby', true)});
my $metrics = MgHttp::get(1, '/metrics')->{content};
promtool_ok('the metrics pass promtool', $metrics, 'check', 'metrics');

my $dir = PostgreSQL::Test::Utils::tempdir;
my $server = '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
my $targets = join ', ', map { "'127.0.0.1:" . MgHttp::port($_) . "'" } $c->all;
append_to_file("$dir/prometheus.yml", <<"YAML");
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: ['$examples/prometheus-alerts.yml']
scrape_configs:
  - job_name: mgrepl
    static_configs: [{targets: [$targets]}]
YAML
my $prometheus = IPC::Run::start(
	[   'prometheus', "--config.file=$dir/prometheus.yml", "--storage.tsdb.path=$dir/data",
		"--web.listen-address=$server"
	],
	'<', '/dev/null', '>&', "$dir/prometheus.log");
END { local $?; $prometheus->kill_kill if $prometheus; }

# Returns the series that have a numeric value.
sub query
{
	my ($expr) = @_;
	my $answer = MgHttp::client()->post_form("http://$server/api/v1/query", { query => $expr });
	return () unless $answer->{success};
	return grep { $_->{value}[1] ne 'NaN' } @{ decode_json($answer->{content})->{data}{result} };
}

sub has_data
{
	my ($expr, $name) = @_;
	my $found = eval {
		MgCluster::wait_for($expr, sub { $c->sql(1, 'INSERT INTO t VALUES (1)'); query($expr) }, 10);
	};
	return ok($found, $name) || diag($@);
}

MgCluster::wait_for('three scraped nodes', sub { my @up = query('up == 1'); @up == 3 });

my %selectors = map { $_ => 1 } $rules =~ /\b(mgrepl_\w+(?:\{.*?})?)/g;
has_data($_, "the rules' selector $_ matches a real series") for sort keys %selectors;

for my $panel (@{ decode_json(slurp_file("$examples/grafana-dashboard.json"))->{panels} })
{
	for my $target (@{ $panel->{targets} })
	{
		my $expr = $target->{expr} =~ s/\$instance/.+/gr =~ s/\$__rate_interval/1m/gr;
		has_data($expr, "panel \"$panel->{title}\" has data") or next;
		my $labels = (query($expr))[0]{metric};
		is_deeply([ grep { !$labels->{$_} } ($target->{legendFormat} // '') =~ /\{\{(\w+)}}/g ],
			[], '... with the labels of its legend');
	}
}

MgCluster::wait_for('no alert on a healthy cluster', sub { !query('ALERTS') });
$c->node(3)->stop;
has_data('ALERTS{alertname="MgreplMemberAbsent",member="n3"}', 'a stopped node raises an alert');

done_testing();
