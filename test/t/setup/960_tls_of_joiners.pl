# A node of mgreplctl join offers TLS if its donor does, whichever of the donor's files it gets.

use strict;
use warnings;

use MgCluster;
use MgJoin qw(data options ends sql invite init);
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/permits unencrypted state transfers/);

my $dir = PostgreSQL::Test::Utils::tempdir();
local $ENV{PG_CLUSTER_CONF_ROOT} = '/nonexistent';
delete local @ENV{qw(PGDATA PGDATABASE PGUSER PGSSLMODE)};

sub certificate
{
	my ($cert, $key) = @_;
	return system_or_bail(qw(openssl req -x509 -nodes -newkey ec -subj /CN=operator),
		qw(-pkeyopt ec_paramgen_curve:P-256), '-out', $cert, '-keyout', $key);
}

sub configure
{
	my ($name, $value) = @_;
	sql('a', "ALTER SYSTEM SET $name = '$value'", 'SELECT pg_reload_conf()');
	return MgCluster::wait_for($name, sub { sql('a', "SHOW $name") =~ /\Q$value/ });
}

sub joins
{
	my ($name, $test, @options) = @_;
	return ends(
		[ 'join', invite('a', $name), options($name), '--weight=0', @options, qw(-- --no-sync) ],
		0, qr/is SYNCED/, $test);
}

# Transfers do not require TLS, and the donor's key is outside its data directory.
init('a', '--set=mgrepl.sst_conninfo=sslmode=prefer');
certificate(data('a') . '/server.crt', "$dir/a.key");
configure(ssl_key_file => "$dir/a.key");
configure(ssl => 'on');
joins('b', 'a node joins a donor whose certificate it cannot use');
is(sql('b', 'SHOW ssl'), 'on', '... and offers TLS with its own');

configure('mgrepl.sst_conninfo' => 'sslmode=require');
certificate(data('a') . '/shared.crt', data('a') . '/shared.key');
configure(ssl_ca_file => 'shared.crt');
joins('c', 'a node names files that arrive with the copy', '--donor=a',
	'--set=ssl_cert_file=shared.crt', '--set=ssl_key_file=shared.key');
is(sql('c', 'SHOW ssl', 'SHOW ssl_cert_file'), "on\nshared.crt", '... and uses them');
is(sql('c', 'SHOW ssl_ca_file'), 'shared.crt', "... and the donor's authority for clients");

done_testing();
