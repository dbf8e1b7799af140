# A restore into a cluster of Debian's takes the backup's settings, and keeps them private.

use strict;
use warnings;

use File::stat;
use MgCluster;
use MgJoin qw(data port sockets options ends must sql init);
use PostgreSQL::Test::Utils;
use Test::More;

plan skip_all => 'postgresql-common is not installed' if !-x '/usr/bin/pg_createcluster';

my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
local $ENV{PG_CLUSTER_CONF_ROOT} = "$dir/etc";
delete local @ENV{qw(PGUSER PGDATABASE PGDATA)};

mkdir "$dir/$_" or BAIL_OUT("$_: $!") for qw(archive bin etc);
init('a', '--segment=2', '--set=archive_mode=on', "--set=archive_command=cp %p $dir/archive/%f");
append_to_file(data('a') . '/postgresql.conf', <<'END');
timezone = 'Asia/Tokyo'
lock_timeout = 40min
ssl_min_protocol_version = 'TLSv1.3'
ssl_crl_file = ''
app.billing_url = 'postgresql://billing:hush@localhost/billing'
END
sql('a', 'SELECT pg_reload_conf()');
MgCluster::wait_for('the saved settings',
	sub { slurp_file(data('a') . '/mgrepl.configuration') =~ /hush/ });
must('backup', '-h', sockets(), '-p', port('a'), "--target=$dir/backup", qw(-- --no-sync));

my $major = slurp_file(data('a') . '/PG_VERSION') + 0;
my $etc = "$dir/etc/$major/copy";
my @options = options('copy');
mkdir $_ or BAIL_OUT("$_: $!") for "$dir/etc/$major", $etc, "$etc/conf.d", data('copy');
append_to_file("$etc/pg_hba.conf", "local all all trust\n");
append_to_file("$etc/pg_ident.conf", '');
append_to_file("$etc/conf.d/site.conf", "lock_timeout = 30min\n");
append_to_file("$etc/postgresql.conf", <<"END");
data_directory = '${\ data('copy')}'
port = ${\ port('copy')}
timezone = 'Etc/UTC'
include_dir = 'conf.d'
END
chmod oct 644, "$etc/postgresql.conf";

# The real pg_ctlcluster would run the system's server instead of the one under test.
append_to_file("$dir/bin/pg_ctlcluster", qq{#!/bin/sh
exec pg_ctl -s -D '${\ data('copy')}' -l '$dir/copy.log' \\
	-o '--config_file=$etc/postgresql.conf' "\$3"\n});
chmod oct 755, "$dir/bin/pg_ctlcluster";
local $ENV{PATH} = "$dir/bin:$ENV{PATH}";

ends([ 'restore', "--backup=$dir/backup", "--archive=$dir/archive", @options,
		'--source=host=' . sockets() . ' port=' . port('a') ],
	0, qr/lock_timeout = '1800000' of this server is kept, but the backup has '2400000'/,
	"restore reports a value in the server's conf.d");
is(sql('copy', map { "SHOW $_" } qw(timezone ssl_min_protocol_version lock_timeout mgrepl.segment)),
	"Asia/Tokyo\nTLSv1.3\n30min\n0", "the copy has the cluster's settings, but not the node's");
like(sql('copy', 'SHOW app.billing_url'), qr/hush/, 'it has a setting from a private file');
is(join(' ', grep { -f && stat($_)->mode & oct(77) && slurp_file($_) =~ /hush/ } glob "$etc/*"),
	'', '... in no file that other users can read');
unlike(slurp_file("$etc/mgrepl.inherited.conf"), qr/ssl_crl_file/, '... and no path of a TLS file');

done_testing();
