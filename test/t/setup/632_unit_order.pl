# mgreplctl finds a server's systemd unit in whatever order systemctl prints the properties.
# A script replaces systemctl, and a private /run makes the machine look as if systemd ran.

use strict;
use warnings;

use File::Path qw(make_path);
use MgNetns;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

plan skip_all => MgNetns::reason() if MgNetns::reason();

MgNetns::mount_disk('/run', 1);
make_path('/run/systemd/system');

my $dir = PostgreSQL::Test::Utils::tempdir;
my $node = PostgreSQL::Test::Cluster->new('plain');
$node->init;
my $data = $node->data_dir;

append_to_file("$dir/environment", "PGDATA=$data\n");
append_to_file("$dir/systemctl", qq{#!/bin/sh\n[ "\$1" != show ] || cat '$dir/units'\n});
chmod 0755, "$dir/systemctl";
local $ENV{PATH} = "$dir:$ENV{PATH}";
local $ENV{PG_CLUSTER_CONF_ROOT} = "$dir/none";

# The properties of a service, and then the four that all units have
sub unit
{
	my ($name, $program, @more) = @_;
	return [
		'Type=notify', 'Restart=no', 'MainPID=0', "ExecStart={ path=$program ; argv[]=$program }", @more,
		"Id=$name.service", 'LoadState=loaded', 'ActiveState=inactive', 'UnitFileState=enabled'
	];
}

my $own = unit('database', $node->config_data('--bindir') . '/postgres',
	'Environment=PGDATA=/elsewhere', "EnvironmentFiles=$dir/environment (ignore_errors=no)");
my ($before, $after) = map { unit($_, "/usr/sbin/$_") } qw(chronyd sshd);
my %orders = (
	'systemd 257' => [ 0 .. 9 ],
	'systemd 258' => [ 6 .. 9, 0 .. 5 ],
	'the reverse order' => [ reverse 0 .. 9 ]);

# Only root can use the unit, so the command starts the server itself and names the unit in a warning.
for my $name (sort keys %orders)
{
	for my $units ([ $before, $own, $after ], [ $before, $own ])
	{
		my @texts = map { join '', map { "$_\n" } grep { defined } @$_[ @{ $orders{$name} } ] } @$units;
		unlink "$dir/units";
		append_to_file("$dir/units", join "\n", @texts);
		my (undef, $err) = run_command([ 'mgreplctl', 'restart', "--pgdata=$data", "--log=$dir/log" ]);
		like($err, qr/outside its systemd unit "database[.]service"/, "$name: the unit is found among " . @$units);
		system_or_bail(qw(pg_ctl -s stop -D), $data);
	}
}

done_testing();
