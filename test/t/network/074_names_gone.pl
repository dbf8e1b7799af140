# Members known by host names, and the name server gone: nothing happens while all
# are up; one node's death costs the others no more than it would with addresses;
# a node that comes back at another address is found there.

use strict;
use warnings;

use IO::Socket::INET;
use MgNetns;
use MgCluster;
use Test::More;

plan skip_all => MgNetns::reason() if MgNetns::reason();

# ---- names of the test's own, and a name server that takes every question and answers none ----
my $dir = $PostgreSQL::Test::Utils::tmp_check;

sub put
{
	my ($name, $text) = @_;
	open my $f, '>', "$dir/$name" or die "$name: $!";
	print $f $text;
	close $f or die "$name: $!";
	return;
}

# Which address each node's name has; a node that is not given has none.
sub names_are
{
	my (%at) = @_;
	put('hosts', join '', "127.0.0.1 localhost\n", map { "$at{$_} node$_.test\n" } sort keys %at);
	return;
}

names_are(map { $_ => '127.0.0.1' } 1 .. 3);
put('resolv.conf', "nameserver 127.0.0.9\noptions timeout:20 attempts:1\n");
put('nsswitch.conf', "hosts: files dns\npasswd: files\ngroup: files\n");
for my $name (qw(hosts resolv.conf nsswitch.conf))
{
	system('mount', '--bind', "$dir/$name", "/etc/$name") == 0 or plan skip_all => "/etc/$name cannot be replaced for the test";
}
my $silent = IO::Socket::INET->new(Proto => 'udp', LocalAddr => '127.0.0.9:53') or plan skip_all => "no port 53: $!";

# What MgCluster asks of a network: here a node's host is its name.
sub ByName::host { my ($self, $i) = @_; return "node$i.test"; }
sub ByName::path { return '/nonexistent'; }

my $c = MgCluster->new(nodes => 3, net => bless({}, 'ByName'), setup => q{
CREATE TABLE t (id int PRIMARY KEY, n int NOT NULL DEFAULT 0);
INSERT INTO t SELECT g FROM generate_series(1, 3) g;
});
like($c->sql(1, 'SELECT address FROM mgrepl.members ORDER BY 1 LIMIT 1'), qr/^node1\.test:/, 'members are known by names');

sub writes
{
	my ($name, @nodes) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my @failed;
	my %session = map { $_ => $c->session($_) } @nodes;
	for my $round (1 .. 50)
	{
		for my $i (@nodes)
		{
			my $r = $session{$i}->run("UPDATE t SET n = n + 1 WHERE id = $i");
			push @failed, "node $i: $r->{err}" unless $r->{ok};
		}
	}
	$_->quit for values %session;
	is("@failed", '', $name);
	return;
}

writes('names are there', 1 .. 3);
names_are();
writes('names are gone, all nodes are up', 1 .. 3);

# ---- a node dies: the others try to reach it, by a name that nobody knows any more ----
my %log_at = map { $_ => -s $c->node($_)->logfile } 1, 2;
$c->kill_node(3);
MgCluster::wait_for('a component of the other two', sub { $c->status(1, 'cluster_size') == 2 && $c->status(2, 'cluster_size') == 2 });
writes('the other two write', 1, 2);
for my $i (1, 2)
{
	my $log = PostgreSQL::Test::Utils::slurp_file($c->node($i)->logfile, $log_at{$i});
	unlike($log, qr/-> NON_PRIMARY/, "node $i never left the primary component");
}

# ---- it comes back elsewhere ----
names_are(1 => '127.0.0.1', 2 => '127.0.0.1', 3 => '127.0.0.3');
$c->start_node(3);
$c->wait_synced(3);
$c->wait_size(3);
writes('it is found at its new address', 1 .. 3);

# ---- and all of them move ----
$c->node($_)->stop for 1 .. 3;
names_are(1 => '127.0.0.4', 2 => '127.0.0.5', 3 => '127.0.0.6');
$c->start_node($_) for 1 .. 3;
$c->wait_synced($_) for 1 .. 3;
$c->wait_size(3);
writes('all of them have other addresses', 1 .. 3);
$c->same_content('after all that');
$c->log_clean('nothing unexpected in the logs', qr/network: host|57P03|terminating|provider|starting up|shutting down|terminated by signal/);
done_testing();
