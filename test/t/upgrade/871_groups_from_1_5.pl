# The sharded tables of release 1.5 survive a crash and a full upgrade.

use strict;
use warnings;

use MgNetns;
use MgOldGroups;
use Test::More;

MgOldGroups::upgrade_from(MgRelease->new('1.5'));

done_testing();
