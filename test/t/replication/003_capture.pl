# Every way to change a row, every built-in type: the same rows everywhere.

use strict;
use warnings;

use MgCapture;
use MgCluster;
use Test::More;

my $c = MgCluster->new(nodes => 3, calm => 1, conf => "mgrepl.capture_mem = '64kB'\n");

MgCapture::everything($c);
$c->log_clean('no errors but serialization failures in the logs');
done_testing();
