# Connections that stay open without reaching the intended member are replaced, with both
# transports.  No node is restarted.

use strict;
use warnings;

use MgCluster;
use MgProxy;
use PostgreSQL::Test::Utils;
use Test::More;

my $c;

# Sets $c to a new cluster whose nodes connect through the returned proxy.
sub start_cluster
{
	my ($name, $keys) = @_;

	$c = MgCluster->new(
		name => $name,
		keys => $keys,
		calm => 1,
		setup => 'CREATE TABLE t (id serial PRIMARY KEY)',
		node_conf => { 1 => "mgrepl.transport = zeromq\n", 2 => "mgrepl.transport = plain\n" });
	my $proxy = MgProxy->new(map { $c->address($_) } $c->all);
	my $seeds = join ',', map { $proxy->address($_) } $c->all;

	$c->node($_)->stop for reverse $c->all;
	for my $i ($c->all)
	{
		$c->node($i)->append_conf('postgresql.conf', join "\n",
			"mgrepl.node_address = '" . $proxy->address($i) . "'",
			"mgrepl.cluster_address = 'gcomm://$seeds'",
			'mgrepl.suspect_timeout = 1s',
			'mgrepl.inactive_timeout = 2s');
		$c->start_node($i);
	}
	all_write();
	return $proxy;
}

sub all_write
{
	for my $i ($c->all)
	{
		MgCluster::wait_for("a commit on node $i",
			sub { return $c->try($i, 'INSERT INTO t DEFAULT VALUES')->{ok} });
	}
	return;
}

# Runs $fault, and waits until each node has logged the message.
sub logs_after
{
	my ($message, $fault) = @_;
	my %offset = map { $_ => -s $c->node($_)->logfile } $c->all;

	$fault->();
	for my $i ($c->all)
	{
		MgCluster::wait_for("$message on node $i", sub {
			return slurp_file($c->node($i)->logfile, $offset{$i}) =~ $message;
		});
	}
	return;
}

sub recovers
{
	my ($name) = @_;

	all_write();
	$c->wait_synced($_) for $c->all;
	$c->same_content($name);
	return;
}

sub misroute
{
	my ($proxy, $message, $name) = @_;

	logs_after($message, sub { $proxy->route(2, 3, 1); $proxy->close_all });
	$proxy->route(1, 2, 3);
	recovers("$name: the cluster recovers after each address has led to another member");
	is($c->status($_, 'frames_damaged'), 0, "node $_ counts no frame as damaged") for $c->all;
	return;
}

my $redial = qr/node\ "\w\d"\ does\ not\ answer\ at\ 127\.0\.0\.1:\d+,\ connecting\ again/x;
my $with_keys = start_cluster('n', 1);
logs_after($redial, sub { $with_keys->swallow });
recovers('the cluster recovers from a proxy that keeps dead connections open');
misroute($with_keys, qr/expected\ node\ "n\d"\ at\ \S+,\ but\ "n\d"\ answered/x, 'with keys');

# Without keys, only the missing receipts reveal the wrong member.
my $without_keys = start_cluster('p', 0);
misroute($without_keys, $redial, 'without keys');

done_testing();
