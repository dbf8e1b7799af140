# MgGroups - a query cluster and its node groups.  Each is an MgCluster in transparent mode.
#
#   my $rig = MgGroups->new(groups => 2);
#   $rig->query->sql(1, q{SELECT mgrepl.shard_table('account', 'id')});
#   $rig->group('a')->sql(1, 'SELECT count(*) FROM account');
#
#   groups => 2             groups "a" and "b"; [ 3, 1 ] gives the number of nodes of each
#   nodes => 1              nodes of each group
#   query_nodes => 1        nodes of the query cluster
#   add => 0                do not call mgrepl.add_group()
#   conf => '...'           settings of all clusters
#   calm => 1               no node is suspected
#   query => { ... }        further options of MgCluster->new for the query cluster
#   group => { ... }        the same for each group
#
# The database is "postgres".  It is a further database in the query cluster and in group "a",
# and the main database in the other groups.  Query nodes connect by TCP, with SCRAM, as the
# unprivileged role "shards".

package MgGroups;

use strict;
use warnings;

use Carp;
use MgCluster;
use Test::More;

# Background work of a query cluster goes on while a test stops or cuts off a node.
MgLogs::expect(qr/could not list sessions on node/);

our $role     = 'shards';
our $password = 'secret-of-the-groups';

# Prepares a group for add_group().
our $setup = "CREATE ROLE $role LOGIN PASSWORD '$password';
	GRANT CREATE ON DATABASE postgres TO $role;
	GRANT EXECUTE ON FUNCTION mgrepl.mark(text) TO $role;
	GRANT CREATE ON SCHEMA public TO $role;";

my $base_conf = "max_prepared_transactions = 60\nshared_buffers = 16MB\n";

sub new
{
	my ($class, %p) = @_;
	my $self  = bless { options => \%p, groups => {} }, $class;
	my @sizes = ref $p{groups} ? @{ $p{groups} } : ($p{nodes} // 1) x ($p{groups} // 2);

	$self->{query} = $self->_cluster('', name => 'q', nodes => $p{query_nodes} // 1,
		%{ $p{query} // {} });
	$self->start_group(chr(ord('a') + $_), nodes => $sizes[$_]) for 0 .. $#sizes;
	if ($p{add} // 1)
	{
		$self->add_group($_) for $self->names;
	}
	return $self;
}

sub _cluster
{
	my ($self, $conf, %p) = @_;
	my $common = $self->{options};
	return MgCluster->new(mode => 'transparent', calm => $common->{calm}, %p,
		conf => join "\n", $base_conf, $conf, $common->{conf} // '', $p{conf} // '', '');
}

# Starts a cluster that is ready for add_group, and returns it.  Takes MgCluster's options.
sub start_group
{
	my ($self, $name, %given) = @_;
	my %p = (name => $name, nodes => 1, $name eq 'a' ? () : (main => 'postgres'),
		%{ $self->{options}{group} // {} }, %given);
	my $listen = $p{net} ? '*' : '127.0.0.1';

	return $self->{groups}{$name} = $self->_cluster("listen_addresses = '$listen'", %p,
		hba   => "host all $role all scram-sha-256\n",
		setup => $setup . ($p{setup} // ''));
}

# The connection string for these members of a group, by default all.
sub conninfo
{
	my ($self, $name, @nodes) = @_;
	my $group = $self->group($name);
	@nodes = $group->all if !@nodes;
	my $hosts = join ',', map { $group->address($_) =~ s/:\d+$//r } @nodes;
	my $ports = join ',', map { $group->node($_)->port } @nodes;
	return "host=$hosts port=$ports dbname=postgres user=$role password=$password";
}

sub add_group
{
	my ($self, $name) = @_;
	$self->query->sql(1, "SELECT mgrepl.add_group('$name', '" . $self->conninfo($name) . "')");
	$self->query->settle;
	return;
}

sub query { my ($self) = @_; return $self->{query}; }
sub group { my ($self, $name) = @_; return $self->{groups}{$name} // croak "no group $name"; }
sub names { my ($self) = @_; my @names = sort keys %{ $self->{groups} }; return @names; }
sub groups { my ($self) = @_; return map { $self->group($_) } $self->names; }
sub clusters { my ($self) = @_; return ($self->query, $self->groups); }

# Waits until no member of any group has a prepared transaction.
sub wait_resolved
{
	my ($self) = @_;
	for my $group ($self->groups)
	{
		$group->wait_sql($_, 'SELECT count(*) FROM pg_prepared_xacts', 0) for $group->all;
	}
	return;
}

1;
