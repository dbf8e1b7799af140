# An apply does not depend on its session: on one node of three every setting that
# could reach it is wrong, for the database, for the role that appliers are, and in
# postgresql.conf, and the clock is a day behind.  All that can be captured is
# written on all nodes, and they are equal.  (docs/internals/apply.md says what keeps it out.)

use strict;
use warnings;

use MgCapture;
use MgCluster;
use Test::More;

MgLogs::expect(qr/local changes are not recorded/, qr/invalid value for parameter/);

my $wrong = 3;

# Autovacuum would take the wrong role too, and warn about each table.
my $c = MgCluster->new(nodes => 3, calm => 1, conf => "autovacuum = off\n", setup => q{
CREATE ROLE tester SUPERUSER LOGIN;
CREATE ROLE nobody;
});

# Clients are another role than the appliers, so that their own sessions can be right everywhere.
my ($owner) = $c->sql(1, 'SELECT rolname FROM pg_roles WHERE oid = 10');
$ENV{PGUSER} = 'tester';

# ---- what is wrong ----
my ($locale) = grep { !/^(?:C|POSIX)$/ } split /\n/, qx{locale -a};
my %wrong_setting = (
	TimeZone => 'Pacific/Kiritimati',
	timezone_abbreviations => 'Australia',
	DateStyle => 'SQL, DMY',
	IntervalStyle => 'sql_standard',
	bytea_output => 'escape',
	extra_float_digits => '-15',
	array_nulls => 'off',
	xmloption => 'document',
	xmlbinary => 'hex',
	client_encoding => 'LATIN1',
	quote_all_identifiers => 'on',
	search_path => 'nowhere',
	row_security => 'off',
	session_replication_role => 'local',
	default_transaction_read_only => 'on',
	default_transaction_isolation => 'serializable',
	default_transaction_deferrable => 'on',
	statement_timeout => '1ms',
	lock_timeout => '1ms',
	idle_in_transaction_session_timeout => '1ms',
	idle_session_timeout => '1ms',
	transaction_timeout => '1ms',
	exit_on_error => 'on',
	temp_file_limit => '0',
	default_table_access_method => 'other_heap',
	default_toast_compression => 'lz4',
	default_text_search_config => 'pg_catalog.german',
	standard_conforming_strings => 'off',
	backslash_quote => 'off',
	transform_null_equals => 'on',
	constraint_exclusion => 'on',
	gin_fuzzy_search_limit => '1',
	check_function_bodies => 'on',
	lo_compat_privileges => 'on',
	restrict_nonsystem_relation_kind => 'view, foreign-table',
	createrole_self_grant => 'set, inherit',
	icu_validation_level => 'error',
	password_encryption => 'md5',
	enable_seqscan => 'off',
	enable_indexscan => 'off',
	work_mem => '64kB',
	maintenance_work_mem => '1MB',
	jit_above_cost => '0',
	force_parallel_mode => 'regress',
	debug_parallel_query => 'regress',
	vacuum_cost_delay => '100ms',
	(map { $_ => $locale } grep { defined $locale } qw(lc_monetary lc_numeric lc_time)),
	'mgrepl.commit_timeout' => '1ms',
	'mgrepl.max_ws_size' => '64kB',
	'mgrepl.replicate' => 'off',
	'plpgsql.extra_errors' => 'all',
	role => 'nobody',
);

# A setting that is not of this version, or of this build, cannot be wrong.
for my $name (sort keys %wrong_setting)
{
	next if $name eq 'role' or $name =~ /^plpgsql/;
	delete $wrong_setting{$name} if $c->sql(1, "SELECT count(*) FROM pg_settings WHERE name = '$name'") == 0;
}
delete $wrong_setting{standard_conforming_strings} if $c->major >= 19;
delete $wrong_setting{default_toast_compression}
  if $c->sql(1, q{SELECT 'lz4' = ANY (enumvals) FROM pg_settings WHERE name = 'default_toast_compression'}) ne 't';

# The right value: what a session of a node has of which nothing was set.
sub literal { my ($v) = @_; $v =~ s/'/''/g; return "'$v'"; }
my %right = map { $_ => $c->sql(1, "SELECT current_setting('$_', true)") } grep { !/^plpgsql/ } keys %wrong_setting;
$right{'plpgsql.extra_errors'} = 'none';

# search_path is a list of names, not one.
sub put { my ($of, $name, $value) = @_; return "ALTER $of SET $name TO " . ($name eq 'search_path' ? $value : literal($value)) . ';'; }

# The role's settings also reach autovacuum in the other databases.
$c->in($_)->sql($wrong, 'SET mgrepl.replicate = off; CREATE ACCESS METHOD other_heap TYPE TABLE HANDLER heap_tableam_handler')
  for qw(postgres main template1);
$c->sql($wrong, join "\n", 'SET mgrepl.replicate = off;',
	map { (put('ROLE tester', $_, $right{$_}), put(qq{ROLE "$owner"}, $_, $wrong_setting{$_}), put('DATABASE postgres', $_, $wrong_setting{$_})) }
	sort keys %wrong_setting);
$c->node($wrong)->append_conf('postgresql.conf', join '', "max_locks_per_transaction = 10\n", "max_pred_locks_per_transaction = 10\n",
	map { "$_ = " . literal($wrong_setting{$_}) . "\n" } grep { $_ ne 'role' && $_ ne 'transaction_timeout' } sort keys %wrong_setting);	# the latter would keep clients from logging in

# It has a library that judges passwords.
my $judge = -e $c->sql(1, q{SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR'}) . '/passwordcheck.so';
$c->node($wrong)->append_conf('postgresql.conf', "shared_preload_libraries = 'passwordcheck, mgrepl'\n") if $judge;

# What was made wrong is the one thing in which the nodes differ.
$c->may_differ(qr/^(?:access method other_heap|role setting |database setting |pg_dump: (?:ALTER (?:ROLE|DATABASE) \S+ SET |CREATE ACCESS METHOD other_heap |SET statement_timeout|\\connect ))/);

# ---- a clock that is a day behind ----
my ($faketime) = glob('/usr/lib/*/faketime/libfaketimeMT.so.1');
{
	local %ENV = %ENV;
	@ENV{qw(LD_PRELOAD FAKETIME FAKETIME_DONT_FAKE_MONOTONIC)} = ($faketime, '-1d', '1') if defined $faketime;
	$c->node($wrong)->restart;
}
$c->wait_synced($wrong);
$c->mark_logs;
SKIP:
{
	skip 'libfaketime is not installed: the clock of that node is right', 1 unless defined $faketime;
	my $behind = time() - $c->sql($wrong, 'SELECT floor(extract(epoch FROM clock_timestamp()))');
	cmp_ok($behind, '>', 86000, 'the clock of one node is a day behind');
}

# The settings are in force there, for whoever does not have others.
is($c->sql($wrong, q{SELECT setting FROM pg_file_settings WHERE lower(name) = 'timezone' AND applied ORDER BY seqno DESC LIMIT 1}) // '',
	$wrong_setting{TimeZone}, 'its settings are wrong in postgresql.conf');
is($c->sql($wrong, qq{SELECT count(*) FROM pg_db_role_setting, unnest(setconfig) WHERE setrole = 10 AND unnest NOT LIKE 'mgrepl%'}),
	scalar(grep { !/^mgrepl/ } keys %wrong_setting), 'and for the role that appliers are');

# ---- all that can be captured ----
my $reloads = 0;
MgCapture::everything($c, sub {
	# a reload puts the file's values in force, where nothing stronger holds
	$c->sql($wrong, 'SELECT pg_reload_conf()');
	$reloads++;
});
cmp_ok($reloads, '>', 0, 'with reloads in between');

# ---- values that a time zone or a date style would change, where text is between ----
$c->sql(1, 'CREATE TYPE moment AS (at timestamptz, day date, span interval, f float8, bytes bytea)');
$c->sql(1, 'CREATE TABLE moments (id int PRIMARY KEY, m moment, ms moment[], r tstzrange)');
$c->settle;
for my $i ($c->all)
{
	$c->sql($i, qq{INSERT INTO moments SELECT $i, m, ARRAY[m, NULL], tstzrange((m).at, NULL)
		FROM (SELECT ROW('2024-01-02 03:04:05.678901+09', '2024-01-02', '1 mon -2 days 03:04:05', pi(), '\\x005cff')::moment) AS x(m)});
}
$c->same_content('times, dates, intervals, numbers in composite values');
is($c->sql($wrong, 'SELECT count(DISTINCT (m, ms, r)) FROM moments'), 1, 'the same value, whichever node wrote it');

SKIP:
{
	skip 'passwordcheck is not installed', 2 unless $judge;
	$c->sql(1, q{CREATE ROLE easily_guessed PASSWORD 'easily_guessed'});
	$c->settle;
	is($c->sql($wrong, q{SELECT rolpassword IS NOT NULL FROM pg_authid WHERE rolname = 'easily_guessed'}), 't', 'a password that its own node has taken');
	is($c->try($wrong, q{CREATE ROLE guessed PASSWORD 'guessed'})->{sqlstate}, '22023', 'which this one would not have');
}

is($c->status($_, 'node_state'), 'SYNCED', "node $_ is SYNCED") for $c->all;
# PostgreSQL's own workers are less lucky with such settings.  The self-test also connects to
# template0, which lacks the access method that the role's setting names.
$c->log_clean('no errors but serialization failures in the logs', qr/skipping ".*" --- only|permission denied to \w+ ".*", skipping it|password is too short|invalid value for parameter "default_table_access_method": "other_heap"/);
done_testing();
