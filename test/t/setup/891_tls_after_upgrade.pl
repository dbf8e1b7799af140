# A cluster with keys that does not require TLS, as after an upgrade, gets certificates by itself.
# Transfers require TLS only when every data node has one.

use strict;
use warnings;

use MgCluster;
use Test::More;

delete local $ENV{PGSSLMODE};
my $c = MgCluster->new(nodes => 2, calm => 1, main => 'postgres',
	conf => $MgCluster::transfer_conf);
my $login = "user=$MgCluster::superuser";
my $requires = q{SELECT current_setting('mgrepl.sst_conninfo') ~ 'sslmode=require'};
my $reports = q{SELECT count(*) FROM pg_roles, unnest(rolconfig) s WHERE s ^@ 'mgrepl_tls.'};

is($c->sql(1, 'SHOW ssl'), 'off', 'an sslmode that permits plain text declines a certificate');

$c->node(2)->append_conf('postgresql.conf', "ssl = off\n");
$c->alter_system($_, 'mgrepl.sst_conninfo' => $login) for $c->all;
$c->wait_sql(1, $reports, 1);
is($c->sql(1, 'SHOW ssl'), 'on', 'without that, a member gets a certificate');
is($c->sql(2, 'SHOW ssl'), 'off', '... unless its operator has turned ssl off');
is($c->sql(1, 'SELECT error IS NULL FROM mgrepl.check_donors()'), 't', 'that node remains a donor');

$c->node(2)->adjust_conf('postgresql.conf', 'ssl', undef);
$c->alter_system(2, ssl_ca_file => 'missing.crt');
$c->wait_log(2, qr/could not enable TLS/);
unlike(PostgreSQL::Test::Utils::slurp_file($c->node(2)->data_dir . '/postgresql.auto.conf'),
	qr/^ssl =/m, 'ssl stays off if the server would not start with it');

$c->sql(2, 'ALTER SYSTEM RESET ssl_ca_file');
$c->node(2)->reload;
ok($c->wait_sql($_, $requires), "node $_ requires TLS when all have a certificate") for $c->all;
is($c->sql(1, 'SELECT error IS NULL FROM mgrepl.check_donors()'), 't', '... and transfers work');

$c->alter_system(1, 'mgrepl.sst_conninfo' => "$login sslmode=disable");
is($c->sql(1, 'SHOW mgrepl.sst_conninfo'), "$login sslmode=disable",
	'an explicit sslmode is respected');

$c->alter_system(2, 'mgrepl.sst_conninfo' => 'connect_timeout=9');
$c->node(2)->stop;
{
	local $ENV{PGSSLMODE} = 'verify-full';
	$c->node(2)->start;
}
is($c->sql(2, 'SHOW mgrepl.sst_conninfo'), 'connect_timeout=9',
	"a strict PGSSLMODE of the server is not weakened");

done_testing();
