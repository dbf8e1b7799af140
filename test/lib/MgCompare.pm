# MgCompare - the judge of all tests with several servers: are these nodes the same?
#
# Two depths.  "lines" is what one query of SQL tells: the rows of every table and
# materialized view by a hash of this module's own, the content of large objects, how
# far numbers of sequences are handed out, and every definition as mgrepl.definitions() has them, one line each.  "dumps" stands
# on nothing of the extension: pg_dump's and pg_dumpall's schema, statement by
# statement, without what is a node's own.  Each gives lines that are equal on
# equal nodes; "differences" says which are not.

package MgCompare;

use strict;
use warnings;

use Carp;
use PostgreSQL::Test::Utils ();

# Column by column: the text of a whole row is quoted byte by byte, which takes long for large values.
# Integers and texts, which most columns are, need not be printed at all.
# An array's hash is linear in its elements: without a second hash the sum misses values that two rows have swapped.
my $rows_sql = q{
SET search_path = '';
SET mgrepl.dirty_reads = on;
SELECT pg_catalog.format('SELECT %L, pg_catalog.count(*), coalesce(pg_catalog.sum(pg_catalog.hashint8extended(pg_catalog.hash_array_extended(ARRAY[%s]::bigint[], 0), 0)), 0) FROM ONLY %s t',
		'rows of ' || c.oid::regclass,
		(SELECT pg_catalog.string_agg(pg_catalog.format(CASE atttypid
				WHEN 'pg_catalog.int4'::regtype THEN 't.%I'
				WHEN 'pg_catalog.text'::regtype THEN 'pg_catalog.hashtextextended(t.%I COLLATE "C", 0)'
				ELSE 'pg_catalog.hashtextextended(pg_catalog.concat(t.%1$I) COLLATE "C", pg_catalog.num_nulls(t.%1$I))' END, attname), ', ' ORDER BY attnum)
		 FROM pg_catalog.pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped),
		c.oid::regclass)
FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'm') AND c.relpersistence = 'p' AND c.relispopulated
	AND n.nspname NOT IN ('pg_catalog', 'information_schema', 'mgrepl') AND n.nspname NOT LIKE 'pg\_%'
ORDER BY c.oid::regclass::text COLLATE "C" \gexec
SELECT 'content of large objects', mgrepl.large_objects_hash();
SELECT 'position of ' || c.oid::regclass || ': ' || coalesce(pg_catalog.pg_sequence_last_value(c.oid)::text, 'not used')
FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind = 'S' AND c.relpersistence = 'p' AND n.nspname <> 'mgrepl';
};

# Asked in the session that stays open: it has the plan of this large query already.
my $definitions_sql = q{
SET LOCAL search_path = '';
SET LOCAL mgrepl.dirty_reads = on;
SELECT class || ' ' || name || ': ' || pg_catalog.replace(coalesce(definition, ''), pg_catalog.chr(10), ' ') FROM mgrepl.definitions()
};

sub lines
{
	my ($cluster, $i) = @_;
	return [ map { split /\n/ } $cluster->sql($i, $rows_sql), $cluster->_ask($i, $definitions_sql) ];
}

sub _dump
{
	my ($node, @cmd) = @_;
	my ($out, $err) = ('', '');
	IPC::Run::run([ $cmd[0], '-h', $node->host, '-p', $node->port, @cmd[ 1 .. $#cmd ] ], '<', '/dev/null', '>', \$out, '2>', \$err,
		IPC::Run::timeout(MgCluster::limit_s()))
	  or croak "@cmd of " . $node->name . ": $err";
	return $out;
}

# Statements, or lines of a function's body, in one order: pg_dump puts what is
# equal in its eyes in the order of OIDs, which are a node's own.
sub dumps
{
	my ($cluster, $i) = @_;
	my $node = $cluster->node($i);

	# Earlier releases would reject these settings.
	local $ENV{PGOPTIONS} = ($ENV{PGOPTIONS} // '')
	  . ($INC{'MgGroups.pm'} ? ' -c mgrepl.allow_partial_dump=on -c mgrepl.consistent_group_reads=off' : '');
	my $schema = _dump($node, 'pg_dump', '--schema-only', '--create', '--no-tablespaces', '-d', 'postgres');
	my $roles  = _dump($node, 'pg_dumpall', '--roles-only', '--no-role-passwords');
	$schema =~ s/^--[^\n]*\n|^\\(?:un)?restrict [^\n]*\n|^SET default_table_access_method[^\n]*\n//mg;
	my @statements = map { s/\s*\n\s*/ /gr } split /\n\n+/, $schema;
	return [ map { "pg_dump: $_" } sort(grep { /\S/ } @statements),
		sort(grep { !/^(?:--|\\(?:un)?restrict |\s*$)/ } split /\n/, $roles) ];
}

# Rows and entries of indexes are written to the tables' files directly by appliers: PostgreSQL's own
# amcheck sees whether they fit.  It is there as long as it takes.  An index is passed over
# if its function does not work without the search_path of its sessions.
my $damage_sql = q{
BEGIN;
SET LOCAL mgrepl.replicate = off;
SET LOCAL search_path = '';
CREATE EXTENSION amcheck SCHEMA pg_catalog;
CREATE FUNCTION pg_temp.damage(index regclass) RETURNS text LANGUAGE plpgsql AS $$ BEGIN
	PERFORM pg_catalog.bt_index_check(index, true);
	RETURN NULL;
EXCEPTION
	WHEN syntax_error_or_access_rule_violation THEN RETURN NULL;
	WHEN data_corrupted OR index_corrupted THEN RETURN index || ': ' || SQLERRM;
END $$;
SELECT c.oid::regclass || ': ' || v.msg FROM pg_catalog.pg_class c, LATERAL pg_catalog.verify_heapam(c.oid) v
WHERE c.relkind IN ('r', 'm', 't') AND c.relam = 2 AND c.relpersistence = 'p' AND c.oid >= 16384 AND c.relpages < 20000;
SELECT pg_temp.damage(i.indexrelid)
FROM pg_catalog.pg_index i JOIN pg_catalog.pg_class c ON c.oid = i.indexrelid JOIN pg_catalog.pg_class t ON t.oid = i.indrelid
WHERE c.relkind = 'i' AND c.relam = 403 AND c.relpersistence = 'p' AND i.indisvalid AND c.oid >= 16384 AND t.relpages < 20000;
ROLLBACK;
};

sub damage
{
	my ($cluster, $i) = @_;
	return '' if $cluster->sql($i, q{SELECT count(*) FROM pg_catalog.pg_language WHERE lanname = 'plpgsql'}) == 0;	# a test has renamed it
	my $r = $cluster->try($i, $damage_sql);
	return $r->{err} if !$r->{ok};
	return join "\n", grep { $_ ne '' && !($cluster->{may_differ} && /$cluster->{may_differ}/) } split /\n/, $r->{out};
}

# Lines that one of the two has and the other has not, each with its node; what matches $ignore does not count.
sub differences
{
	my ($ignore, %lines) = @_;
	my ($first, @others) = sort { $a <=> $b } keys %lines;
	my @differences;
	for my $other (@others)
	{
		my %count;
		$count{$_}++ for @{ $lines{$first} };
		$count{$_}-- for @{ $lines{$other} };
		push @differences, map { 'only on node ' . ($count{$_} > 0 ? "$first, not on $other" : "$other, not on $first") . ": $_" }
		  grep { $count{$_} && !(defined $ignore && $_ =~ $ignore) } sort keys %count;
	}
	return @differences;
}

1;
