# A cluster whose quorum shrinks gets a warning, and changes its rule while it runs.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $c = MgCluster->new(
	nodes => 3,
	quorum => 'current',
	keys => 0,
	setup => 'CREATE TABLE t (id int PRIMARY KEY)');
my $voters = q{SELECT string_agg(name || ':' || present, ' ' ORDER BY name) FROM mgrepl.voters};
my $rule = q{SELECT value FROM mgrepl.status WHERE name = 'quorum'};

sub doctor
{
	return MgCluster::tool('', 'doctor', '-d', $c->node(1)->connstr('postgres'))->{out};
}

sub set_rule
{
	my ($value) = @_;
	my $r = MgCluster::tool('', qw(config set mgrepl.quorum),
		$value, '-d', $c->node(1)->connstr('postgres'));
	is($r->{exit}, 0, "the rule is set to $value") or diag $r->{err};
	$c->wait_sql($_, $rule, $value) for $c->all;
	return;
}

is($c->sql(1, $rule), 'members', 'a cluster that is created with the value "current" has a shrinking quorum');
like(doctor(), qr/lose\ their\ votes.*mgrepl[.]quorum\ voters/sx, 'doctor says how to change that');

set_rule('voters');
unlike(doctor(), qr/lose\ their\ votes/x, 'the warning is gone');
set_rule('members');
$c->node(3)->stop;
$c->wait_sql(1, $voters, 'n1:true n2:true');
$c->start_node(3);
$c->wait_synced(3);
set_rule('voters');

$c->wait_sql(1, 'SELECT count(*) FROM mgrepl.members WHERE weight > 0', 3);
$c->node(3)->stop;
$c->wait_sql(1, $voters, 'n1:true n2:true n3:false');
$c->main->sql(2, q{SELECT mgrepl.expel('n3')});
is($c->sql(2, $voters), 'n1:true n2:true', 'a cluster without keys can expel an absent node');

done_testing();
