# Each step of mgreplctl join gets a failure and an interruption.  The node replaces an unused
# cluster of Debian's, in a directory that cannot be renamed, like a mount point.
#
# Before the copy is complete, a failure leaves that cluster running with its configuration.  In any
# case the same command then succeeds.

use strict;
use warnings;

use File::Basename qw(dirname);
use File::Path qw(make_path rmtree);
use MgCluster;
use MgJoin qw(data port sockets options ends sql stop invite init retire);
use MgSeed;
use MgSteps;
use PostgreSQL::Test::Utils;
use Test::More;

plan skip_all => 'postgresql-common is not installed' if !-x '/usr/bin/pg_conftool';
MgSeed::init();
MgLogs::expect_cancels();

my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir);
my ($bindir) = run_command([qw(pg_config --bindir)]);
my ($major) = (run_command([qw(pg_config --version)]))[0] =~ /(\d+)/;
my $etc = "$dir/etc/$major/main";
my $data = data('b');

local $ENV{PG_CLUSTER_CONF_ROOT} = "$dir/etc";
local $ENV{HOME} = $dir;
local $ENV{PATH} = "$dir/bin:$ENV{PATH}";
delete local @ENV{qw(PGUSER PGDATABASE PGDATA)};

# The real pg_ctlcluster would run the system's server instead of the one under test.
make_path($etc, "$dir/bin");
append_to_file("$dir/bin/pg_ctlcluster", qq{#!/bin/sh
exec pg_ctl -s -D '$data' -l '$dir/b.log' -o '--config_file=$etc/postgresql.conf' "\$3"\n});
chmod 0755, "$dir/bin/pg_ctlcluster";

my %files = (
	'pg_hba.conf' => "local all all trust\n",
	'postgresql.conf' => "data_directory = '$data'\nhba_file = '$etc/pg_hba.conf'\nfsync = off\n"
	  . "timezone = 'Etc/UTC'\nport = ${\ port('b')}\nunix_socket_directories = '${\ sockets()}'\n");

init('a', '--set=app.region=east');
append_to_file(data('a') . '/postgresql.conf', "timezone = 'Asia/Tokyo'\n");
sql('a', 'SELECT pg_reload_conf()');
system_or_bail(qw(initdb --no-sync --wal-segsize=1), "$dir/unused");
unlink glob "$dir/unused/{postgresql,pg_hba}.conf";

sub prepare
{
	my @options = options('b');

	retire('a', 'b');
	chmod 0755, dirname($data);
	rmtree([ $data, glob "$etc/*" ]);
	append_to_file("$etc/$_", $files{$_}) for keys %files;
	system_or_bail(qw(cp -a), "$dir/unused", $data);
	chmod 0555, dirname($data);
	system_or_bail(qw(pg_ctlcluster any main start));
	return ('mgreplctl', 'join', invite('a', 'b'), @options, '--weight=0', "--bindir=$bindir",
		qw(-- --no-sync));
}

sub is_undone
{
	my ($output) = @_;

	return if $output =~ /its files are now in/;
	is_deeply({ map { s{.*/}{}r => slurp_file($_) } glob "$etc/*" }, \%files,
		'the configuration is as before');
	is(sql('b', q{SELECT to_regclass('t') IS NULL}), 't', 'the unused server runs');
	return is(join(' ', grep { !/mgrepl_key$/ } glob "$data/pgsql_tmp.*"), '',
		"only the node's key is left");
}

sub is_member
{
	is(sql('b', 'TABLE t', 'SHOW timezone', q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}),
		"1\nAsia/Tokyo\nSYNCED", "the node is SYNCED, with the donor's rows and settings");
	return ok(-e "$data/pgsql_tmp.mgrepl_unused/global/pg_control", 'the unused files are kept');
}

MgSteps::check(prepare => \&prepare, after_failure => \&is_undone, after_success => \&is_member,
	always => [ qr/^fail at file postgresql.auto.conf/, qr/^interrupt at statement SELECT peer/ ],
	sample => 1);

# The root of a new file system is empty, and open to all users.
retire('a', 'b');
chmod 0755, dirname($data);
my @options = options('c');
mkdir data('c') and chmod 0755, data('c') or BAIL_OUT("mkdir: $!");
ends([ 'join', invite('a', 'c'), @options, qw(-- --no-sync) ], 0, qr/node "c" is SYNCED/,
	'join restricts the permissions of an empty directory');

done_testing();
