# mgrepl.check_start() predicts what the next start would find, and doctor has all members run it.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $c    = MgCluster->new(nodes => 2, conf => $MgCluster::transfer_conf)->main;
my $data = $c->node(2)->data_dir;
my $rows = q{SELECT condition || ': ' || error FROM mgrepl.check_start()};

# Appends a line to a file of node 2 for the time of a test.
sub with_line
{
	my ($file, $line, $test) = @_;
	my $size = -s "$data/$file";
	append_to_file("$data/$file", "$line\n");
	$test->();
	return truncate("$data/$file", $size) || die "$file: $!";
}

$c->sql(1, 'CREATE ROLE watcher IN ROLE pg_monitor; CREATE ROLE plain');
$c->settle;
is($c->sql(2, "SET ROLE watcher; $rows"), '', 'a sound node has no rows');
$c->refuses(2, "SET ROLE plain; SELECT mgrepl.$_()", '42501', qr/permission denied/,
	"other roles cannot call $_()", no_hint => 1)
  for qw(check_start check_members);

my $taken = $c->address(1);
for my $case (
	[ 'shared_preload_libraries', 'mgrepl, gone', qr/^restart_unsafe: .*not start.*"gone"/ ],
	[ 'shared_preload_libraries', '',             qr/^restart_unsafe: .*without mgrepl/ ],
	[ 'mgrepl.database',          'template1',    qr/^main_database: / ],
	[ 'mgrepl.cluster_name',      'other',        qr/^setting_changed: .*"other"/ ],
	[ 'mgrepl.key_file',          "$data/gone",   qr/^keys_unreadable: / ],
	[ 'mgrepl.gcache_dir',        'gone/log',     qr/^log_unusable: could not use/ ],
	[ 'mgrepl.gcache_dir',        'pgsql_tmp.x',  qr/^log_unusable: .*node\.state/ ],
	[ 'mgrepl.listen_address',    $taken,         qr/^cannot_listen: / ])
{
	my ($name, $value, $row) = @$case;
	with_line('postgresql.auto.conf', "$name = '$value'",
		sub { like($c->sql(2, $rows), $row, "$name = '$value'") });
}
is($c->sql(2, $rows), '', 'the rows go with their causes');

with_line('postgresql.auto.conf', "mgrepl.cluster_name = 'other'", sub {
	my @restart = ('', 'restart', '-d', $c->node(1)->connstr('main'));
	for my $form ([qw(n2)], [qw(--all)], [qw(--check n2)])
	{
		my $r = MgCluster::tool(@restart, @$form);
		like("$r->{exit} $r->{err}", qr/^5 .*"n2" would not serve/, "restart @$form is refused");
	}
	is(MgCluster::tool(@restart, qw(--check --skip-start-checks n2))->{exit}, 0, '... unless told');
});

$c->sql(1, 'CREATE ROLE nurse LOGIN IN ROLE pg_monitor');
$c->settle;
$c->sql(2, 'SET client_min_messages = error; SET mgrepl.replicate = off; ALTER ROLE nurse NOLOGIN');
with_line('pg_hba.conf', 'nonsense', sub {
	like(MgCluster::tool('', 'doctor', '-d', $c->node(1)->connstr('main') . ' user=nurse')->{out},
		qr/^n2: it would fail a check at its next start: .*pg_hba\.conf/m,
		'doctor checks a member to which it cannot log in');
});
$c->sql(2, 'SET client_min_messages = error; SET mgrepl.replicate = off; ALTER ROLE nurse LOGIN');
$c->wait_sql(1, q{SELECT count(*) FROM mgrepl.conditions WHERE condition = 'restart_unsafe'}, 0);
pass('the condition clears by itself');

done_testing();
