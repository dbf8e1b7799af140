# A state transfer by rsync uses all TLS options of mgrepl.sst_conninfo.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/mgrepl: snapshot:/);

my $dir = PostgreSQL::Test::Utils::tempdir;
my @certificate = qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -days 2);
system_or_bail(@certificate, qw(-nodes -subj /CN=127.0.0.1),
	'-keyout', "$dir/server.key", '-out', "$dir/server.crt");
system_or_bail(@certificate, '-subj', "/CN=$MgCluster::superuser", '-passout', 'pass:a phrase',
	'-keyout', "$dir/client.key", '-out', "$dir/client.crt");
chmod 0600, "$dir/server.key", "$dir/client.key";

my $c = MgCluster->new(nodes => 1, calm => 1, setup => 'CREATE TABLE t AS SELECT 1 AS id', conf => qq{
listen_addresses = '127.0.0.1'
ssl = on
ssl_cert_file = '$dir/server.crt'
ssl_key_file = '$dir/server.key'
ssl_ca_file = '$dir/client.crt'
mgrepl.sst_method = rsync
mgrepl.sst_conninfo = 'user=$MgCluster::superuser sslmode=verify-full sslrootcert=$dir/server.crt sslcert=$dir/client.crt sslkey=$dir/client.key sslpassword=''a phrase'''
});
my $hba = $c->node(1)->data_dir . '/pg_hba.conf';
unlink $hba;
append_to_file($hba, "local all all trust\nhostssl all,replication all 127.0.0.1/32 cert\n");
$c->node(1)->reload;

my $joiner = $c->add_lone;
$c->join_by_snapshot($joiner, 1);
is($c->sql($joiner, 'SELECT count(*) FROM t'), 1, 'with a root certificate and an encrypted client key');

done_testing();
