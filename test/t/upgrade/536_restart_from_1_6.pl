# mgreplctl restart keeps a majority while the leader and the SQL objects are of release 1.6.

use strict;
use warnings;

use MgNetns;
use IPC::Run;
use MgCluster;
use MgRelease;
use Test::More;

my $c = MgRelease->new('1.6')->cluster(calm => 1,
	conf => $MgCluster::transfer_conf . "mgrepl.drain_grace = 0\nmgrepl.quorum = voters\n"
	  . "mgrepl.suspect_timeout = 10s\n");    # the old leader awaits it before a rebuilt node joins
my %out;

sub restart
{
	my ($i, @options) = @_;
	$out{$i} = '';
	MgQuery::look_away($c->node($i));
	return IPC::Run::start([ qw(mgreplctl restart -h 127.0.0.1 -p), $c->node($i)->port, "n$i",
			'--timeout=' . MgCluster::limit_s(60), @options ], '>&', \$out{$i});
}

$c->node(3)->stop;
$c->wait_size(2, 1, 2);
restart(2, '--timeout=1')->finish;
like($out{2}, qr/cannot stop.*cluster needs node "n2"/, 'release 1.6 waits for a stopped voter');
MgRelease::upgrade($c, 3);
MgRelease::wait_for_all($c);

my $offset = -s $c->node(1)->logfile;
my %commands = map { $_ => restart($_) } 2, 3;
ok($commands{$_}->finish, "node $_ restarts beside release 1.6") or diag($out{$_}) for 2, 3;
ok(!$c->node(1)->log_contains(qr/-> NON_PRIMARY|refused|not a valid/, $offset),
	'the old member keeps its majority, and understands all messages');
is(join(' ', map { $c->status($_, 'version') } $c->all), '1.6 1.6 1.7', 'releases are mixed');

$c->sql(3, 'SELECT mgrepl.rebuild()');
ok($c->node(1)->wait_for_log(qr/(?:node "n3" left and keeps its vote.*){2}/s, $offset),
	'an old leader keeps the vote of a node that is rebuilt');
$c->wait_sql(1, 'SELECT count(*) FROM mgrepl.voters WHERE present', 3);
MgRelease::wait_for_all($c);

done_testing();
