# Transactions that are prepared and forgotten, or prepared by many at once, stop
# nobody: one more than there is room for is refused, and what is there can be ended.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect(qr/prepared transaction .*is blocking replication/);

# Appliers are paused.
my $c = MgCluster->new(main => 'postgres',
	nodes => 2, calm => 1, conf => "max_connections = 12\nmax_prepared_transactions = 2\n", setup => 'CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE earlier (LIKE t INCLUDING ALL)');
my $count = 'SELECT count(*) FROM pg_prepared_xacts';

sub prepare { my ($id) = @_; return "BEGIN; INSERT INTO t VALUES ($id); PREPARE TRANSACTION '$id'"; }

$c->sql(1, join ";\n", map { prepare($_) } 1 .. 64);
$c->settle;
$c->refuses($_, prepare(65), '53200', qr/maximum number of prepared transactions/, "node $_ has no place for one more") for $c->all;
$c->sql(2, qq{ROLLBACK PREPARED '$_'}) for 1, 2;
$c->settle;

# All see that there are two places, and none is prepared before all have asked: each node has an
# earlier commit to apply.
my @s = map { $c->session($_) } (1) x 9, (2) x 9;
$s[$_]->run("BEGIN; INSERT INTO t VALUES (100 + $_)") for 0 .. $#s;
my @earlier = map { $c->session($_) } $c->all;
$earlier[$_]->run("BEGIN; INSERT INTO earlier VALUES ($_)") for 0, 1;
$c->pause_appliers($_) for $c->all;
$earlier[0]->run('COMMIT');
$earlier[1]->start('COMMIT');
$c->wait_sql(2, q{SELECT count(*) FROM mgrepl.activity WHERE stage = 'waiting for its turn'}, 1);
$s[$_]->start("PREPARE TRANSACTION 'late $_'") for 0 .. $#s;
$c->wait_sql($_, q{SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'PREPARE%' AND state = 'active' AND wait_event_type = 'Extension'}, 9) for $c->all;
$c->resume($_) for $c->all;
my @told = map { $_->finish } @s;
my $prepared = grep { $_->{ok} } @told;
is(scalar(grep { $_->{ok} || $_->{sqlstate} eq '40000' } @told), 18, 'more than all places at once: each client is told what became of it');
$earlier[1]->finish;
$_->quit for @s, @earlier;
$c->settle;
is($c->sql($_, $count), 62 + $prepared, "and that is so on node $_") for $c->all;
$c->sql(1, $_) for split /\n/, $c->sql(2, q{SELECT 'COMMIT PREPARED ' || quote_literal(gid) FROM pg_prepared_xacts});
$c->settle;
is($c->sql($_, 'SELECT count(*) FROM t'), 62 + $prepared, "all can be ended: node $_") for $c->all;

done_testing();
