# The statement analysis visits each field of a plan node that can run code, or refuses the node.
# The fields are read from the server's plannodes.h.  PLANNODES can name that of another version.

use strict;
use warnings;

use File::Basename qw(dirname);
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

# Fields of these types contain no node and no operator.
my $plain = qr/^(?:AttrNumber|Bitmapset|bool|char|int)$/;

# The other pointers that need no visit, by the reason
my %reasons = (
	'holds only numbers' => [ qw(
		Agg.groupingSets Append.child_append_relid_sets MergeAppend.child_append_relid_sets
		ModifyTable.arbiterIndexes ModifyTable.onConflictCols ModifyTable.resultRelations
		ModifyTable.updateColnosLists ModifyTable.rowMarks LockRows.rowMarks
		HashJoin.hashcollations) ],
	'holds only columns' => [qw(NestLoop.nestParams)],
	'is never evaluated' => [ qw(
		BitmapIndexScan.indexqualorig IndexOnlyScan.indextlist ModifyTable.exclRelTlist
		WindowAgg.runConditionOrig) ],
	'belongs to foreign tables, which are refused' => [qw(ModifyTable.fdwPrivLists)],
	'repeats the operators of visited expressions' => [ qw(
		HashJoin.hashoperators IndexScan.indexorderbyops MergeJoin.mergeFamilies) ],
	'repeats the conditions of the scans below' => [ qw(
		Append.part_prune_info MergeAppend.part_prune_info) ],
	'holds the default operators of the column types' => [ qw(
		SetOp.dupOperators SetOp.cmpOperators) ]);
my %is_harmless = map { $_ => 1 } map { @$_ } values %reasons;

sub read_code
{
	my ($path) = @_;
	return slurp_file($path) =~ s{/\*.*?\*/}{}gsr =~ s/pg_node_attr(\((?:[^()]++|(?1))*\))//gr;
}

sub header_path
{
	return $ENV{PLANNODES} if $ENV{PLANNODES};
	my ($directory) = PostgreSQL::Test::Utils::run_command([ 'pg_config', '--includedir-server' ]);
	return "$directory/nodes/plannodes.h";
}

# ---- the server's nodes ----

my (%parent, %fields);
my $header = read_code(header_path());
while ($header =~ /typedef struct (\w+)\s*\{(.*?)\}/gs)
{
	my ($node, $body) = ($1, $2);
	my @members = grep { /\S/ } split /;/, $body;

	($parent{$node}) = $members[0] =~ /(\w+)/;
	$fields{$node} = [];
	for my $member (grep { /\*/ } @members)
	{
		my ($type, $name) = $member =~ /(\w+)\s*\*+\s*(\w+)\s*$/
		  or BAIL_OUT("could not parse $member in $node");
		push @{ $fields{$node} }, "$node.$name"
		  if $type !~ $plain && !($type eq 'Oid' && $name =~ /collations$/i);
	}
}

# Returns the struct and those that it extends.
sub lineage
{
	my ($node) = @_;
	return exists $fields{$node} ? ($node, lineage($parent{$node})) : ();
}

my @nodes = grep { (lineage($_))[-1] eq 'Plan' } sort keys %fields;
cmp_ok(scalar @nodes, '>', 40, 'plannodes.h defines the plan nodes');

# ---- the visited fields ----

sub fields_in
{
	my ($code) = @_;
	my @found;

	push @found, "$1.$2" while $code =~ /\b(?:\w*EXPRESSION|PLANS?|OPERATORS)\((\w+), (\w+)/g;
	return @found;
}

my $source = read_code(dirname(__FILE__) . '/../../../src/pg/shortcut/plan_fields.c');
my @common = fields_in($source =~ /^mgrepl_plan_fields_visit\((.*)/ms);
my %visited;
while ($source =~ /((?:case T_\w+:\s*)+)(return [^;]*;)/g)
{
	my ($labels, $code) = ($1, $2);
	$visited{$_} = { map { $_ => 1 } @common, fields_in($code) } for $labels =~ /T_(\w+)/g;
}
like($source, qr/default:\s*return visitor->on_unknown_node/, 'any other node is refused');
cmp_ok(scalar keys %visited, '>', 30, 'the analysis knows most nodes');

for my $node (grep { $visited{$_} } @nodes)
{
	my @missed = grep { !$visited{$node}{$_} && !$is_harmless{$_} }
	  map { @{ $fields{$_} } } lineage($node);
	is("@missed", '', "no field of $node is missed");
}

done_testing();
