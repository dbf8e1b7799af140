# A joiner by dump gives its types the donor's OIDs, in every database.

use strict;
use warnings;

use MgCluster;
use MgTypes;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

# Types from before the bootstrap have low OIDs, as the joiner's own objects do.
my $c = MgCluster->new(nodes => 1, main => 'postgres', conf => $MgCluster::transfer_conf,
	setup => MgTypes::every_kind('older') . 'CREATE EXTENSION earthdistance CASCADE');
$c->sql(1, 'CREATE DATABASE shop');
my $shop = $c->in('shop');
$shop->sql(1, MgTypes::every_kind('newer') . <<'SQL');
ALTER TYPE newer.color RENAME TO "it's \ :odd";
CREATE EXTENSION hstore;
SQL

my $new = $c->add_lone(conf => "mgrepl.sst_method = dump\n");
$c->sql($new, 'CREATE EXTENSION earthdistance CASCADE');
is($c->sql($new, q{SELECT count(*) FROM pg_type WHERE typnamespace = 'mgrepl'::regnamespace AND oid < 1 << 30}),
	0, "mgrepl's own types leave the low OIDs free");
$c->join_by_snapshot($new);
MgTypes::same($c, 'older types, and extensions that the joiner had');
MgTypes::same($shop, 'a further database');
unlike(slurp_file($c->node($new)->logfile), qr/mgrepl-sst-dump: tables or types with other OIDs than on the donor: \d/,
	'no difference is reported');

# A dump does not tell whether the cluster's upgrade is complete, so the joiner must find out.
$c->log_like($new, qr/all members are upgraded/, 'the joiner learns that no upgrade is under way');

done_testing();
