# MgPrivileges - a node whose OID counter wraps, and grants whose result depends on the order of
# OIDs, for the generated test of operations.

package MgPrivileges;

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use Test::More;

my $oids_left = 20_000;
my $round = 0;

# Creates two roles of the role "lead", which sort in the opposite order on node $i.
sub _create_roles
{
	my ($op, $i, $older, $newer, $lead) = @_;

	$op->while_stopped($i,
		sub { system_or_bail('pg_resetwal', '-o', 2**32 - $oids_left, $op->dir($i)) });
	$op->recover;
	$op->sql($i, "CREATE ROLE $lead; CREATE ROLE $older ROLE $lead");
	$op->sql($i, "SELECT count(pg_nextoid('pg_class', 'oid', 'pg_class_oid_index'))
		FROM generate_series(1, $oids_left)");
	$op->sql($i, "CREATE ROLE $newer ROLE $lead");
	is($op->sql($i, "SELECT '$newer'::regrole < '$older'::regrole"), 't',
		"the OID counter of node $i has wrapped");
	return;
}

# Node $i and another one grant and revoke, and node $i misses some of that.  The counter stays
# wrapped for the later scenarios.
sub grant_across_wraparound
{
	my ($op, $i) = @_;
	my ($other) = $op->others($i);
	$round++;
	my ($older, $newer, $lead, $table) = map { "${_}_$round" } qw(older newer lead salary);
	my $as_lead = "SET ROLE $lead;";

	_create_roles($op, $i, $older, $newer, $lead);
	$op->sql($i, "CREATE TABLE $table (a int, b int);
		GRANT ALL ON $table TO $older, $newer WITH GRANT OPTION");
	$op->sql($i, "$as_lead GRANT INSERT, UPDATE (a), DELETE ON $table TO app");
	$op->sql($i, "$as_lead REVOKE DELETE ON $table FROM app");
	$op->while_stopped($i, sub {
		$op->wait_size($op->voters - 1, $other);
		$op->sql($other, "$as_lead GRANT SELECT, UPDATE (b) ON $table TO app");
		$op->sql($other, "REVOKE ALL ON $table FROM $older CASCADE");
	});

	# The other nodes must have what the origin of the last statements has.
	push @{ $op->{afterwards} }, sub {
		my $sql = "SELECT relacl, ARRAY(SELECT attacl::text FROM pg_attribute
			WHERE attrelid = c.oid AND attnum > 0 ORDER BY attnum)
			FROM pg_class c WHERE relname = '$table'";

		$op->recover;
		my $expected = $op->sql($other, $sql);
		like($expected, qr{app=a/$newer}, "node $i has chosen the grantor");
		is($op->sql($_, $sql), $expected, "node $_ has the same privileges") for $op->others($other);
	};
	return;
}

1;
