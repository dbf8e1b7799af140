# Statements, host lists, /health, donors, the metrics and doctor follow the table of conditions.
# The manual and the generated test of operations cover each of its rows.

use strict;
use warnings;

use FindBin;
use JSON::PP qw(decode_json);
use MgCluster;
use MgDamage;
use MgHttp;
use MgMishaps;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/data files are damaged/, qr/verification of .*: damaged on/);

my $c = MgHttp::cluster(nodes => 3, setup => 'CREATE ROLE app;
	CREATE TABLE t WITH (autovacuum_enabled = off) AS SELECT generate_series(1, 1000) AS id');
my $listed = q{SELECT coalesce(string_agg(concat_ws(':', node, condition), ' ' ORDER BY node, condition), 'none')
	FROM mgrepl.conditions};

sub health { my ($i) = @_; return MgHttp::get($i, '/health')->{status}; }

# The node that a writer with this host list reaches
sub chosen_from
{
	my (@nodes) = @_;
	my $hosts = join ',', map { $c->node($_)->host } @nodes;
	my $ports = join ',', map { $c->node($_)->port } @nodes;

	return (run_command([ 'psql', '-XAtc', 'SHOW mgrepl.node_name',
				"host=$hosts port=$ports dbname=postgres target_session_attrs=read-write" ]))[0];
}

sub damage
{
	my ($i) = @_;
	my $file = MgDamage::file_of($c, $i, q{'t'});
	my $original;

	MgDamage::while_stopped($c, $i, sub { $original = slurp_file($file); MgDamage::spoil_page($file, 1) });
	$c->try($i, 'TABLE t');
	return sub { MgDamage::overwrite($file, 0, $original) };
}

# ---- the table ----
my $page = slurp_file("$FindBin::Bin/../../../docs/reference/conditions.md") =~ s/.*^## All conditions$//msr;
my $rows = $c->sql(1, q{SELECT format('| %s | %s | %s | %s | %s |', condition, scope, finding,
		CASE cardinality(forbids) WHEN 0 THEN 'nothing' WHEN 10 THEN 'everything'
			ELSE array_to_string(forbids, ', ') END || CASE WHEN yields THEN ' (yields)' ELSE '' END,
		clears) FROM mgrepl.condition_type_rows()});
is(join("\n", $page =~ /^[|] `.*/gm) =~ s/`//gr, $rows, 'the manual lists the table');
is($c->sql(1, q{SELECT string_agg(condition, ' ') FROM mgrepl.condition_type_rows()
	WHERE 'writes' = ANY (forbids) AND 'work' <> ALL (forbids)}), '', 'a node that cannot write offers no work');

my %raised = map { $_ => 1 } map { @{ $_->{raises} // [] } } values %MgMishaps::all;

# Mishaps have no node groups, so the tests of groups must wait for those conditions.
$raised{$_} = 1 for map { slurp_file($_) =~ /wait_condition[(]'(\w+)',\s1/gx } glob "$FindBin::Bin/../groups/*.pl";
is(join(' ', grep { !$raised{$_} } $rows =~ /^[|] (\w+)/gm), '', 'each row has a mishap that raises it');

$c->wait_sql($_, $listed, 'none') for $c->all;
is(chosen_from(3, 1), 'n3', 'a host list leads to its first node');

# ---- a condition of one member ----
my @repair = damage(3);
$c->wait_sql($_, $listed, 'n3:damaged') for $c->all;
like($c->sql(1, 'SELECT detail FROM mgrepl.conditions'), qr/invalid page/, 'members learn the evidence');
is($c->status(3, 'conditions'), 'damaged', 'the status has the code');
like(MgHttp::get(3, '/metrics')->{content}, qr/^mgrepl_condition[{]condition="damaged"[}] 1$/m,
	'so have the metrics');
is(health(3), 503, 'load balancers avoid the node');
is(chosen_from(3, 1), 'n1', 'so do host lists');
is($c->sql(1, 'SELECT donor FROM mgrepl.check_donors()'), 'n2', 'and joiners');
like($c->try(3, q{SELECT mgrepl.donate('new')})->{err}, qr/condition "damaged"/, 'it refuses to donate');

# ---- a condition that would close every node only warns ----
push @repair, damage(2);
$c->wait_sql(3, $listed, 'n2:damaged n3:damaged');
is(health(3), 503, 'the last intact node gets all clients');
$c->node(1)->stop;
MgCluster::wait_for('the damaged nodes to serve', sub { health(2) == 200 && health(3) == 200 });
is(chosen_from(1, 3), 'n3', 'without it, clients reach a damaged node');
is($c->sql(3, 'SELECT forbids FROM mgrepl.conditions WHERE is_self'), '{donating,data_votes}',
	'whose data is still not trusted');

# ---- one of three nodes is down ----
$c->wait_sql(3, $listed, 'n1:absent n2:damaged n3:damaged no_spare_vote');
my $shown = decode_json(MgHttp::get(3, '/status.json')->{content})->{conditions};
ok(scalar(grep { $_->{finding} eq 'another failure stops the cluster' } @$shown), 'the page warns');
$_->() for @repair;

# ---- a cause is named instead of its symptom ----
$c->node(1)->append_conf('postgresql.conf', q{mgrepl.cluster_name = 'typo'});
$c->start_node(1);
$c->wait_sql(1, 'SELECT condition FROM mgrepl.conditions WHERE is_self', 'setting_changed');
like($c->try(1, $_)->{err}, qr/57P03.*\nDETAIL:  The node has condition "setting_changed" .*"typo"/,
	"the error of $_ names the condition") for 'TABLE t', 'DELETE FROM t';
$c->node(1)->stop;

done_testing();
