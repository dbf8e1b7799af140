# MgInterface - lists the names that programs may rely on, one on each line.

package MgInterface;

use strict;
use warnings;

use HTTP::Tiny;
use PostgreSQL::Test::Utils;

# A function has one line for each number of arguments with which it can be called.  Functions
# whose comment begins with "internal" are not part of the interface.
my $sql_names = <<'SQL';
WITH f AS (
    SELECT * FROM pg_proc WHERE pronamespace = 'mgrepl'::regnamespace
    AND coalesce(obj_description(oid, 'pg_proc'), '') NOT LIKE 'internal%')
SELECT format('function %s(%s) %s', proname,
              (SELECT string_agg(concat_ws(' ', nullif(proargnames[i], ''),
                                           proargtypes[i - 1]::regtype), ', ' ORDER BY i)
               FROM generate_series(1, n) i), prorettype::regtype)
FROM f, generate_series((pronargs - pronargdefaults)::int, pronargs::int) n
UNION ALL
SELECT format('result %s.%s %s', proname, a.name, a.type::regtype)
FROM f, unnest(proargnames, proargmodes, proallargtypes) a (name, mode, type)
WHERE a.mode IN ('o', 't')
UNION ALL
SELECT format('column %s.%s %s %s', relname, attname, attnum, atttypid::regtype)
FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
WHERE relnamespace = 'mgrepl'::regnamespace AND relkind = 'v' AND attnum > 0
UNION ALL
SELECT concat_ws(' ', 'setting', name, vartype, unit) FROM pg_settings WHERE name LIKE 'mgrepl.%'
UNION ALL
SELECT concat_ws(' ', 'value', name, unnest(enumvals)) FROM pg_settings WHERE name LIKE 'mgrepl.%'
UNION ALL
SELECT 'status ' || name FROM mgrepl.status
SQL

sub _output
{
	my @command = @_;
	my ($out) = run_command(\@command);
	return $out;
}

sub _options
{
	my @command = @_;
	my $help = _output(@command, '--help');
	return map { "option @command $_" } $help =~ /(?:^|[ ,\[])(--[a-z][a-z-]*|-[A-Za-z](?=,))/gmx;
}

sub _programs
{
	my ($node) = @_;
	my @commands = _output('mgreplctl', '--help') =~ /^\ \ ([a-z][a-z-]*)\ /gmx;
	my $json = _output('mgreplctl', 'status', '--json', '-d', $node->connstr('postgres'));

	return (map { "command $_" } @commands), (map { _options('mgreplctl', $_) } @commands),
	  _options('mgrepl-arbitrator'), map { "json $_" } $json =~ /"([a-z_]+)"\s*:/gx;
}

sub _http
{
	my ($port) = @_;
	my $http = HTTP::Tiny->new(proxy => undef, http_proxy => undef);
	my %answer = map { $_ => $http->get("http://127.0.0.1:$port$_") }
	  qw(/ /health /health/read /metrics);

	return (map { "route $_" } grep { $answer{$_}{success} } keys %answer),
	  map { "metric $_" } $answer{'/metrics'}{content} =~ /^\#\ TYPE\ (\w+\ \w+)$/gmx;
}

# Of node 1 of a running cluster, whose mgrepl.http_port is $http_port; sorted.
sub names
{
	my ($c, $http_port) = @_;
	my %names = map { $_ => 1 }
	  split(/\n/x, $c->sql(1, $sql_names)), _programs($c->node(1)), _http($http_port);
	my @sorted = sort keys %names;
	return @sorted;
}

1;
