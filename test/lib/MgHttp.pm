# MgHttp - a cluster whose nodes have an HTTP endpoint, and requests to it.

package MgHttp;

use strict;
use warnings;

use HTTP::Tiny;
use MgCluster;

my %ports;

sub port
{
	my ($i) = @_;
	return $ports{$i} //= PostgreSQL::Test::Cluster::get_free_port();
}

sub client
{
	return HTTP::Tiny->new(timeout => MgCluster::limit_s(20), proxy => undef, http_proxy => undef,
		keep_alive => 0);
}

sub get
{
	my ($i, $path) = @_;
	return client()->get('http://127.0.0.1:' . port($i) . $path);
}

# Takes the arguments of MgCluster->new.  One node that is added later gets an endpoint, too.
sub cluster
{
	my (%p) = @_;
	my $c = MgCluster->new(%p,
		conf => $MgCluster::transfer_conf . ($p{conf} // ''),
		node_conf => { map { $_ => 'mgrepl.http_port = ' . port($_) . "\n" } 1 .. $p{nodes} + 1 });
	for my $i ($c->all)
	{
		MgCluster::wait_for("the endpoint of node $i", sub { get($i, '/health')->{success} });
	}
	return $c;
}

1;
