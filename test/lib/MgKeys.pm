# MgKeys - node keys for the servers and arbitrators of one test file.
#
# All of them share one peers file, so that a test can join nodes by address.  Tests of
# invitations create their cluster with keys => 0, and configure keys themselves.

package MgKeys;

use strict;
use warnings;

use Carp;
use Cwd;
use PostgreSQL::Test::Utils;

my %listed;
my @readers;

sub _path
{
	my ($file) = @_;
	return Cwd::abs_path($PostgreSQL::Test::Utils::tmp_check) . "/keys-$file";
}

sub in_use     { return scalar %listed; }
sub peers_file { return _path('peers'); }

# The file with the secret key of that name.  The options are those of "mgreplctl keygen".
sub key_file
{
	my ($name, @options) = @_;
	my $path = _path("$name.key");

	return $path if $listed{$name}++;
	my ($line, $error) = run_command([ 'mgreplctl', 'keygen', "--name=$name", @options, $path ]);
	croak "mgreplctl keygen: $error" if $line eq '';
	append_to_file(peers_file(), "$line\n");
	for my $node (@readers)
	{
		my ($pid) = (eval { slurp_file($node->data_dir . '/postmaster.pid') } // '') =~ /\A(\d+)/x;
		kill 'HUP', $pid if $pid && $node->{_pid};
	}
	return $path;
}

# The settings for a server.  It is told to reload whenever a key is added.
sub conf
{
	my ($node, $name) = @_;
	my $key = key_file($name // $node->name);

	push @readers, $node;
	return "mgrepl.key_file = '$key'\nmgrepl.peers_file = '" . peers_file() . "'\n";
}

1;
