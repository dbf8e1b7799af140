# The findings of verification survive a restart, until a pass or the lack of other nodes ends them.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect(qr/mgrepl: verification of/, qr/could not read file "pg_logical.mgrepl_findings"/);

my $c = MgCluster->new(nodes => 2, calm => 1,
	setup => 'CREATE TABLE stock (id int PRIMARY KEY, n int); INSERT INTO stock VALUES (1, 1)');
my $findings = 'SELECT table_name, result, nodes FROM mgrepl.verify_findings';
my $difference = 'public.stock|rows differ|n1, n2';

sub change_and_verify
{
	my ($n, $expected) = @_;
	$c->sql(2, "SET mgrepl.replicate = off; UPDATE stock SET n = $n");
	$c->sql(1, 'SELECT mgrepl.verify()');
	$c->wait_sql($_, $findings, $expected) for $c->all;
	return;
}

sub restart
{
	$c->node(2)->restart;
	$c->wait_synced(2);
	$c->wait_size(2);
	return;
}

change_and_verify(0, $difference);
my $found = $c->sql(2, 'TABLE mgrepl.verify_findings');
restart();
is($c->sql(2, 'TABLE mgrepl.verify_findings'), $found, 'a finding survives a restart');
is($c->sql(2, 'SELECT passes FROM mgrepl.stat_verify'), 0, 'without a new pass');

my $file = $c->node(2)->data_dir . '/pg_logical/mgrepl_findings';
my $saved = PostgreSQL::Test::Utils::slurp_file($file);
truncate $file, 10 or die "$file: $!";
restart();
ok($c->wait_sql(2, $findings, $difference), 'a damaged file causes a pass');

change_and_verify(1, '');
restart();
is($c->sql(2, $findings), '', 'a finding that was removed does not return');

# A restored backup has the file, but perhaps no node to compare with.
my $alone = MgCluster->new(nodes => 1, name => 'alone');
my $copy = $alone->node(1)->data_dir . '/pg_logical/mgrepl_findings';
PostgreSQL::Test::Utils::append_to_file($copy, $saved);
chmod 0600, $copy;
$alone->node(1)->restart;
MgCluster::wait_for('the removal of the file', sub { !-e $copy });
is($alone->sql(1, $findings), '', 'the only data node forgets the findings');

done_testing();
