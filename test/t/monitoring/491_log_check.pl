# The check that ends every test finds a warning, an internal error and a crash, and nothing else.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $c = MgCluster->lone_server(without_library => 1, conf => "restart_after_crash = on\n");

sub found { return join "\n", MgLogs::unexpected($PostgreSQL::Test::Utils::tmp_check); }

$c->try(1, q{SELECT 'WARNING:  in a statement', 1 / 0});
is(found(), '', 'an ordinary error passes');

$c->sql(1, q{DO $$ BEGIN RAISE WARNING 'made up'; END $$});
like(found(), qr/WARNING:  made up/, 'a warning is found');
MgLogs::expect(qr/WARNING:  made up/);
is(found(), '', '... unless it is expected');

$c->try(1, q{DO $$ BEGIN RAISE internal_error; END $$});
like(found(), qr/XX000 ERROR:  internal_error/, 'an internal error is found');

$c->sql(1, "DO 'BEGIN RAISE WARNING ''archive command failed with exit code $_''; END'") for 131, 127;
like(found(), qr/exit code 131/, 'an interrupted program is found');
$c->node(1)->restart;
unlike(found(), qr/exit code 131/, '... unless the test has stopped a server');
like(found(), qr/exit code 127/, '... which excuses no other failure');

kill 'ABRT', $c->sql(1, q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'});
$c->wait_log(1, qr/reinitializing/);
like(found(), qr/terminated by signal 6/, 'a crash is found');

MgLogs::expect(qr/internal_error/, qr/exit code 127/, qr/WAL writer process .* signal 6/);
done_testing();
