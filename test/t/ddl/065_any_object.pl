# Every ALTER, COMMENT, SECURITY LABEL and DROP that the grammar has, for every kind
# of object, there or not, with rights and without: no session ends by it.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect(qr/is insufficient to publish/, qr/database "(?:nosuch|template1)" does not exist/);

# Elsewhere, DROP EXTENSION plpgsql CASCADE would drop the extension.
my $c = MgCluster->new(nodes => 1, main => 'postgres');

# kind => [ what makes one, its name, a name of none ]
my %kinds = (
	'AGGREGATE' => [ 'CREATE AGGREGATE o_agg (int) (sfunc = int4pl, stype = int)', 'o_agg (int)', 'nosuch (int)' ],
	'ACCESS METHOD' => [ undef, 'heap', 'nosuch' ],
	'CAST' => [ undef, '(int AS text)', '(nosuch AS text)' ],
	'COLLATION' => [ q{CREATE COLLATION o_coll (locale = 'C')}, 'o_coll', 'nosuch.o_coll' ],
	'COLUMN' => [ undef, 'o_table.a', 'o_table.nosuch' ],
	'CONSTRAINT' => [ undef, 'o_table_pkey ON o_table', 'nosuch ON o_table' ],
	'CONSTRAINT ' => [ undef, 'positive ON DOMAIN o_domain', 'nosuch ON DOMAIN nosuch' ],
	'CONVERSION' => [ q{CREATE CONVERSION o_conv FOR 'UTF8' TO 'LATIN1' FROM utf8_to_iso8859_1}, 'o_conv', 'nosuch' ],
	'DATABASE' => [ undef, 'template1', 'nosuch' ],
	'DOMAIN' => [ 'CREATE DOMAIN o_domain AS int CONSTRAINT positive CHECK (VALUE > 0)', 'o_domain', 'nosuch' ],
	'EVENT TRIGGER' => [ undef, 'o_event', 'nosuch' ],
	'EXTENSION' => [ undef, 'plpgsql', 'nosuch' ],
	'FOREIGN DATA WRAPPER' => [ 'CREATE FOREIGN DATA WRAPPER o_fdw', 'o_fdw', 'nosuch' ],
	'FOREIGN TABLE' => [ 'CREATE FOREIGN TABLE o_foreign (a int) SERVER o_server', 'o_foreign', 'nosuch.t' ],
	'FUNCTION' => [ q{CREATE FUNCTION o_func(int) RETURNS int LANGUAGE sql AS 'SELECT 1'}, 'o_func(int)', 'nosuch(nosuch)' ],
	'INDEX' => [ undef, 'o_table_pkey', 'nosuch' ],
	'LANGUAGE' => [ undef, 'plpgsql', 'nosuch' ],
	'PROCEDURAL LANGUAGE' => [ undef, 'plpgsql', 'nosuch' ],
	'LARGE OBJECT' => [ undef, '1', '2' ],
	'MATERIALIZED VIEW' => [ 'CREATE MATERIALIZED VIEW o_matview AS SELECT 1 AS a WITH NO DATA', 'o_matview', 'nosuch' ],
	'OPERATOR' => [ 'CREATE OPERATOR === (leftarg = int, rightarg = int, function = int4eq)', '=== (int, int)', '==== (int, nosuch)' ],
	'OPERATOR CLASS' => [ undef, 'int4_ops USING btree', 'nosuch USING nosuch' ],
	'OPERATOR FAMILY' => [ 'CREATE OPERATOR FAMILY o_family USING btree', 'o_family USING btree', 'nosuch USING btree' ],
	'POLICY' => [ undef, 'o_policy ON o_table', 'nosuch ON nosuch' ],
	'PROCEDURE' => [ q{CREATE PROCEDURE o_proc() LANGUAGE sql AS 'SELECT 1'}, 'o_proc()', 'nosuch()' ],
	'PUBLICATION' => [ 'CREATE PUBLICATION o_publication', 'o_publication', 'nosuch' ],
	'ROLE' => [ 'CREATE ROLE o_role', 'o_role', 'nosuch' ],
	'ROUTINE' => [ undef, 'o_func(int)', 'nosuch()' ],
	'RULE' => [ undef, 'o_rule ON o_table', 'nosuch ON nosuch' ],
	'SCHEMA' => [ 'CREATE SCHEMA o_schema', 'o_schema', 'nosuch' ],
	'SEQUENCE' => [ 'CREATE SEQUENCE o_seq', 'o_seq', 'nosuch' ],
	'SERVER' => [ 'CREATE SERVER o_server FOREIGN DATA WRAPPER o_fdw', 'o_server', 'nosuch' ],
	'STATISTICS' => [ 'CREATE STATISTICS o_stat ON a, b FROM o_table', 'o_stat', 'nosuch' ],
	'SUBSCRIPTION' => [ undef, 'nosuch', 'nosuch' ],
	'TABLE' => [ 'CREATE TABLE o_table (a int PRIMARY KEY, b int)', 'o_table', 'nosuch.o_table' ],
	'TABLESPACE' => [ undef, 'pg_default', 'nosuch' ],
	'TEXT SEARCH CONFIGURATION' => [ 'CREATE TEXT SEARCH CONFIGURATION o_ts (PARSER = "default")', 'o_ts', 'nosuch' ],
	'TEXT SEARCH DICTIONARY' => [ 'CREATE TEXT SEARCH DICTIONARY o_dict (TEMPLATE = simple)', 'o_dict', 'nosuch' ],
	'TEXT SEARCH PARSER' => [ undef, '"default"', 'nosuch' ],
	'TEXT SEARCH TEMPLATE' => [ undef, 'simple', 'nosuch' ],
	'TRANSFORM' => [ undef, 'FOR int LANGUAGE sql', 'FOR nosuch LANGUAGE nosuch' ],
	'TRIGGER' => [ undef, 'o_trigger ON o_table', 'nosuch ON nosuch' ],
	'TYPE' => [ 'CREATE TYPE o_type AS (a int)', 'o_type', 'nosuch' ],
	'TYPE ' => [ undef, 'pg_catalog.int4', 'nosuch.int4' ],
	'USER MAPPING' => [ undef, 'FOR o_role SERVER o_server', 'FOR nosuch SERVER nosuch' ],
	'VIEW' => [ 'CREATE VIEW o_view AS SELECT 1 AS a', 'o_view', 'nosuch' ],
);
my @actions = map { my $verb = $_; map { [ 'ALTER', "$verb $_" ] } qw(o_new o_role o_schema) } 'RENAME TO', 'OWNER TO', 'SET SCHEMA';
push @actions, map { [ 'ALTER', $_ ] } 'RENAME CONSTRAINT positive TO negative', 'RENAME CONSTRAINT nosuch TO nosuch2', 'RENAME ATTRIBUTE a TO b',
  'RENAME ATTRIBUTE nosuch TO b CASCADE', 'RENAME COLUMN b TO c', 'RENAME a TO c', 'DEPENDS ON EXTENSION plpgsql', 'NO DEPENDS ON EXTENSION nosuch',
  'ADD CHECK (VALUE > 1)', 'DROP CONSTRAINT nosuch', 'VALIDATE CONSTRAINT nosuch', 'SET NOT NULL', 'SET DEFAULT 1', 'ADD ATTRIBUTE z int', q{ADD VALUE 'v'},
  'SET (n_distinct = 1)', 'RESET (nosuch)', 'REFRESH VERSION', 'SET STATISTICS 1', 'SET search_path = public', q{UPDATE TO '2'}, 'ADD TABLE o_table', 'DISABLE', 'CASCADE';
push @actions, [ 'DROP', '' ], [ 'DROP', 'CASCADE' ], [ 'COMMENT', q{IS 'words'} ], [ 'COMMENT', 'IS NULL' ], [ 'SECURITY LABEL', q{IS 'words'} ];

my @made = map { $kinds{$_}[0] // () } qw(TABLE DOMAIN TYPE ROLE SCHEMA), 'FOREIGN DATA WRAPPER', 'SERVER';
push @made, map { $kinds{$_}[0] // () } grep { !/^(?:TABLE|DOMAIN|TYPE|ROLE|SCHEMA|FOREIGN DATA WRAPPER|SERVER)$/ } sort keys %kinds;
$c->sql(1, $_) for @made;
$c->sql(1, 'CREATE ROLE stranger LOGIN');

# One psql for all: what would end a session ends it.
for my $user ('stranger', $MgCluster::superuser)
{
	my @statements;
	for my $kind (sort keys %kinds)
	{
		for my $name (@{ $kinds{$kind} }[ 2, 1 ])
		{
			(my $word = $kind) =~ s/ $//;
			for my $action (@actions)
			{
				my $on = $action->[0] =~ /COMMENT|LABEL/ ? 'ON ' : '';
				# names like "x USING btree" and "x ON t" stand before the action
				push @statements, "$action->[0] $on$word $name $action->[1];";
				push @statements, "DROP $word IF EXISTS $name;" if $action->[0] eq 'DROP' and $name =~ /nosuch/;
			}
		}
	}
	my $set = $user eq 'stranger' ? "SET SESSION AUTHORIZATION stranger;\n" : '';
	my ($out, $err);
	$c->node(1)->psql('postgres', $set . join("\n", @statements) . "\n\\echo all said\n", stdout => \$out, stderr => \$err, on_error_stop => 0);
	like($out, qr/^all said$/m, scalar(@statements) . " statements as $user");
	unlike($err, qr/server closed the connection|terminat|cache lookup|unrecognized|unexpected/, "$user: nothing unforeseen");
}
is($c->status(1, 'node_state'), 'SYNCED', 'the node is well');
$c->sql(1, 'ALTER TYPE pg_catalog.o_new RENAME TO int4');	# the judge needs it
done_testing();
