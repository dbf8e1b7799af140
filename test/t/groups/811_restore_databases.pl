# Backups and restores with groups in several databases, a later group, and one cluster alone.

use strict;
use warnings;

use MgInstallation qw(backup_of archive_of cluster_option create add_group back_up checkpoint
  archive_all);
use MgJoin qw(port sockets options ends must sql stop);
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/the mark does not cover/);

local $ENV{PG_CLUSTER_CONF_ROOT} = '/nonexistent';
delete local @ENV{qw(PGUSER PGDATABASE PGDATA)};

my @all = qw(q a b c);
my @plan = (qw(restore --installation), map { cluster_option($_) } @all);

# Returns the exit code and the output of a restore of one backup as a copy.
sub restore_copy
{
	my ($name, @options) = @_;
	my $result = MgCluster::tool('', 'restore', '--backup=' . backup_of($name),
		'--archive=' . archive_of($name), options("copy_$name"), @options);
	return "$result->{exit} $result->{err}$result->{out}";
}

create('q');
my $result = MgCluster::tool('', 'backup', '-h', sockets(), '-p', port('q'),
	'--target=' . backup_of('plain'), qw(-- --no-sync));
unlike("$result->{out}$result->{err}", qr/group|warning/i, 'a cluster without groups says nothing of them');

sql('q', 'CREATE DATABASE "my shop"', '\c "my shop"', 'CREATE EXTENSION IF NOT EXISTS mgrepl');
add_group('a');
add_group('b', '"my shop"');
sql('q', 'CREATE TABLE t (id int PRIMARY KEY)', q{SELECT mgrepl.shard_table('t', 'id', shards => 2)});
like(back_up('q')->{out}, qr/group "b" of database "my shop".*group "a" of database "postgres"/s,
	'backup covers the groups of all databases');

sql('q', 'CREATE ROLE copier LOGIN REPLICATION IN ROLE mgrepl_admin',
	'REVOKE CONNECT ON DATABASE "my shop" FROM PUBLIC');
$result = MgCluster::tool('', 'backup', '-h', sockets(), '-p', port('q'), '-U', 'copier',
	'--target=' . backup_of('blind'), qw(--groups-backed-up -- --no-sync));
like("$result->{exit} $result->{err}$result->{out}",
	qr/^0 .*could not check database "my shop".*\nUNCHECKED: my%20shop\n/s,
	'a database that cannot be checked is reported and recorded');

add_group('c');
back_up($_) for qw(a b c);
my $before = checkpoint('"my shop"');
my $leading = checkpoint();
checkpoint('"my shop"');
archive_all($_) for @all;
stop($_) for @all;

# ---- several databases ----
ends(\@plan, 5, qr/several databases have node groups.*--database/s, 'the operator chooses a database');
ends([ @plan, '--database=none' ], 5, qr/no node groups in database "none"/, '... that has groups');
ends([ @plan, '--database=postgres' ], 5, qr/have is $leading,.*does not cover database "my shop"/s,
	'the proposal warns of the other database');
my $steps = must(@plan, '--database=postgres', "--mark=$leading");
is(join(' ', $steps =~ /--mark=(\w+)/g), "$leading $leading $before $leading",
	"its group gets the last earlier checkpoint, and a later group the chosen one");
like($steps, qr/"my shop":\n[^\n]*attach_group\('b'\).*"postgres":\n[^\n]*attach_group\('a'\)/s,
	'each group is attached in its database');

# ---- one cluster ----
my $said = restore_copy('q');
like($said, qr/^0 .*has only the query cluster of a sharded installation.*restore --installation/s,
	'a restore of the query cluster alone succeeds with a warning');
like($said, qr/does not list group "c"/, '... names a group that was added after the backup');
like($said, qr/bootstrap --force.*attach_group\('c'\)/s, '... and prints the remaining steps');
unlike($said, qr/force => true/, '... but does not invite a copy to take over the live groups');
like(restore_copy('a'), qr/^0 .*has only one node group.*until you accept the loss/s,
	'so does that of a group');

unlink backup_of('a') . '/mgrepl_backup_label';
stop('copy_a');
system_or_bail('rm', '-r', MgJoin::data('copy_a'));
like(restore_copy('a'), qr/^0 .*This is a node group/s, "... also from another tool's backup");

done_testing();
