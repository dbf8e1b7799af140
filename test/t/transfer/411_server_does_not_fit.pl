# A server that lacks what the data needs is refused as a joiner, and warns as a member.  It waits
# at a writeset that needs a missing file or other time zone rules, and does not disturb the others.

use strict;
use warnings;

use Cwd;
use File::Copy qw(copy);
use IO::Socket::INET;
use MgCluster;
use MgKeys;
use MgNetns;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(
	qr/mgrepl: snapshot:/,
	qr/local changes are not recorded/,
	qr/this node continues without/,
	qr/the cluster lacks transactions/);

plan skip_all => MgNetns::reason() if MgNetns::reason();

my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
my ($bin, $lib, $share, $configure) =
  map { (run_command([ 'pg_config', "--$_" ]))[0] } qw(bindir pkglibdir sharedir configure);

# Node 3 and the new servers have their own machine, with other libraries and shared files.
mkdir "$dir/$_" or die "$dir/$_: $!" for qw(lib own own/lib own/bin);
system_or_bail('cp', '-RL', "$share/extension", "$share/tsearch_data", "$dir/own");
my $zones = $configure =~ /--with-system-tzdata=([^' ]+)/ ? $1 : "$share/timezone";
mkdir "$dir/own/zones" or die "$dir/own/zones: $!";
system_or_bail('cp', '-RL', (grep { !m{/(?:posix|right|localtime)$} } glob "$zones/*"),
	"$dir/own/zones");
copy("$lib/autoinc.so", "$dir/$_/private.so") or die "copy: $!" for qw(lib own/lib);
append_to_file("$dir/own/bin/pg_ctl", <<"S");
#!/bin/sh
exec unshare --mount sh -c 'mount --bind "$dir/own/extension" "$share/extension" &&
	mount --bind "$dir/own/tsearch_data" "$share/tsearch_data" &&
	mount --bind "$dir/own/zones" "$zones" &&
	mount --bind "$dir/own/lib" "$dir/lib" && exec "\$0" "\$@"' $bin/pg_ctl "\$@"
S
chmod oct 755, "$dir/own/bin/pg_ctl";

my $http = PostgreSQL::Test::Cluster::get_free_port();
my $c    = MgCluster->new(conf => $MgCluster::transfer_conf,
	node_conf => { 3 => "mgrepl.http_port = $http\n" });
$c->sql(1, 'CREATE DATABASE shop');
my $shop = $c->in('shop');
$shop->sql(1, qq{
CREATE EXTENSION ltree;
CREATE TEXT SEARCH DICTIONARY words (TEMPLATE = simple, STOPWORDS = german);
CREATE FUNCTION private() RETURNS trigger LANGUAGE c AS '$dir/lib/private', 'autoinc';
CREATE TABLE place (id serial PRIMARY KEY, at ltree, n int);
});
$c->settle;

sub on_own_machine
{
	my ($work) = @_;
	local $ENV{PATH} = "$dir/own/bin:$ENV{PATH}";
	return $work->();
}

sub restart_own
{
	my ($i) = @_;
	$c->node($i)->stop;
	return on_own_machine(sub { $c->start_node($i) });
}

sub hide    { my ($file) = @_; return rename("$dir/own/$file", "$dir/own/$file~") || die "$file: $!"; }
sub restore { my ($file) = @_; return rename("$dir/own/$file~", "$dir/own/$file") || die "$file: $!"; }

sub reason_becomes
{
	my ($pattern, $name) = @_;
	my $reason;
	my $seen = eval {
		MgCluster::wait_for($name, sub { ($reason = $c->status(3, 'node_state_reason')) =~ $pattern });
		1;
	};
	return ok($seen, $name) || diag($reason);
}

sub warns
{
	my ($pattern, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return like($c->sql(3, q{SELECT FROM mgrepl.check_start();
		SELECT detail || '. ' || remedy FROM mgrepl.conditions
		WHERE is_self AND condition = 'missing_files'}), $pattern, $name);
}

# ---- packages were removed while a member was down ----
$c->main->sql(1, 'CREATE EXTENSION seg');
$c->settle;
hide($_) for qw(extension/ltree.control extension/seg.control lib/private.so);
restart_own(3);
$c->wait_synced(3);
is($c->status(3, 'conditions') =~ s/,.*//r, 'missing_files', 'the start only warns');
warns(qr/database "shop" uses extension "ltree", which is not.*Install/, 'a missing control file');
ok($shop->try($_, q{INSERT INTO place (at) VALUES ('a')})->{ok}, "node $_ writes") for 1, 3;
like(MgCluster::tool('', 'doctor', '-d', $c->node(1)->connstr('main'))->{out},
	qr/n3: .*extension "ltree".*\n.*missing_files/, 'doctor names the cause');
$c->main->sql(3, 'DROP EXTENSION seg');
$c->wait_sql(3, q{SELECT count(*) FROM mgrepl.conditions WHERE detail ~ 'seg'}, 0);
pass('DROP EXTENSION ends the warning');
SKIP:
{
	my $socket = IO::Socket::INET->new("127.0.0.1:$http") or skip 'built without HTTP', 1;
	print {$socket} "GET /health HTTP/1.0\r\n\r\n";
	like(scalar <$socket>, qr/ 200 /, '/health passes');
}

append_to_file("$dir/own/extension/ltree.control", "default_version = '1.1'\n");
system_or_bail("mkdir $dir/own/newer && mv $dir/own/extension/ltree--1.[1-9]--* $dir/own/newer");
warns(qr/of extension "ltree", but this machine has only version 1.1/, 'an old package');
system_or_bail("mv $dir/own/newer/* $dir/own/extension");
restore('extension/ltree.control');
warns(qr/library ".*private" of function "public.private", which is not installed/,
	'a missing library');
append_to_file("$dir/own/lib/private.so", 'no library' x 100);
warns(qr/which cannot be loaded: invalid ELF header/, 'a library that cannot be loaded');
restore('lib/private.so');
warns(qr/\A\s*\z/, 'with all files, the warning ends');

# ---- time zones ----
my $drift = q{SELECT count(*) FROM mgrepl.drift WHERE name = 'time zone rules'};
my $year  = 2030;

sub partition
{
	my ($setting, $literal) = @_;
	$year++;
	return "SET timezone = '$setting'; CREATE TABLE visit_$year PARTITION OF visit
		FOR VALUES FROM ('$year-01-01 $literal') TO ('$year-02-01 $literal')";
}

sub waits_for_zone
{
	my ($zone, $sql, $name) = @_;
	$c->sql(1, $sql);
	reason_becomes(qr/waiting until .*time zone "$zone"/i, "$name makes the node wait");
	restore("zones/$zone");
	return $c->settle;
}

$c->sql(1, q{CREATE TABLE visit (at timestamptz PRIMARY KEY) PARTITION BY RANGE (at);
	CREATE TABLE day (at timestamptz PRIMARY KEY); INSERT INTO day VALUES (now())});
is($c->sql(1, $drift), 0, 'equal time zone rules are no difference');
hide("zones/Asia/$_") for qw(Baku Dubai Seoul Tokyo);
copy("$zones/Europe/Paris", "$dir/own/zones/Asia/Seoul") or die "copy: $!";
is($c->sql(1, $drift), 1, 'other rules are reported');

waits_for_zone('Asia/Baku', partition('Asia/Baku', ''), 'an unknown zone of the session');
waits_for_zone('Asia/Dubai', q{CREATE INDEX ON day ((at AT TIME ZONE 'Asia/Dubai'))},
	'an unknown zone in an index');
$c->sql(1, q{SET timezone = 'Asia/Seoul'; COMMENT ON TABLE day IS 'no time'});
$c->settle;
pass('other rules do not stop a statement that does not depend on them');
my $in_seoul = partition('UTC', 'Asia/Seoul');
$c->refuses(1, $in_seoul, '58000', qr{"Asia/Seoul" has other rules},
	'a literal with other rules is refused');
waits_for_zone('Asia/Seoul', "SET mgrepl.confirm = never; $in_seoul",
	'without a trial, that literal');
my $bounds = q{SELECT pg_get_expr(relpartbound, oid) FROM pg_class WHERE relispartition ORDER BY 1;
	SELECT count(*) FROM pg_index WHERE NOT indisvalid};
is($c->sql(3, $bounds), $c->sql(1, $bounds), "with the zones, it gets the origin's results");

restart_own(2);
$c->wait_synced(2);
$c->settle;
$c->refuses(1, partition('Asia/Tokyo', ''), '58000', qr{lacks time zone "Asia/Tokyo"},
	'a statement at which a majority would wait is refused');
$c->node(2)->restart;
$c->wait_synced(2);

# ---- a file is removed while the member runs ----
hide('tsearch_data/german.stop');
ok($shop->try(1, q{CREATE INDEX ON place (ts_lexize('words', at::text))})->{ok},
	'a member that has lost a file does not veto a transaction');
reason_becomes(qr/german\.stop/, 'it waits for the file');

# ---- the cluster no longer needs the file ----
$shop->sql(1, 'DROP TEXT SEARCH DICTIONARY words CASCADE');
restart_own(3);
reason_becomes(qr/german\.stop/, 'it waits again after a restart');
warns(qr/uses file "german.stop" of text search dictionary "words"/,
	'a missing dictionary file');
my $rebuild = "SELECT mgrepl.rebuild('gcomm://" . $c->address(1) . "')";
$c->main->command(3, 'SELECT mgrepl.leave()');
hide('extension/ltree.control');
$c->main->refuses(3, $rebuild, '55000', qr/uses extension "ltree"/,
	'rebuild() checks what the donors need');
restore('extension/ltree.control');
$c->main->command(3, $rebuild);
$c->wait_synced(3);
pass('rebuild() brings the node back');

# ---- the automatic rebuild of a diverged node, with an extension that no machine has ----
$c->settle;
MgCluster::wait_for('a verification that makes the copies independent', sub {
	$c->main->sql(1, 'SELECT mgrepl.verify()');
	return !grep { $c->status($_, 'data_independent') ne 'yes' } 1, 2;
});
$shop->sql(1, 'CREATE EXTENSION cube');
$c->settle;
$shop->sql($_, q{SET mgrepl.replicate = off;
	UPDATE pg_extension SET extname = 'gone' WHERE extname = 'cube';
	UPDATE pg_proc SET probin = '$libdir/gone' WHERE probin = '$libdir/cube'}) for $c->all;
hide('extension/ltree.control');
$c->alter_system(3, 'mgrepl.auto_rebuild' => 'on');
$shop->sql(3, 'SET mgrepl.replicate = off; DELETE FROM place');
$shop->unconfirmed(1, 'UPDATE place SET n = 1');
reason_becomes(qr/uses extension "ltree"/, 'the automatic rebuild refuses the donors');
restart_own(3);
reason_becomes(qr/n[12]: database "shop" uses extension "ltree"/, 'also after a restart');
restore('extension/ltree.control');
$c->node(3)->reload;
$c->wait_synced(3);
is($shop->sql(3, 'SELECT sum(n) FROM place'), 2, 'and succeeds with the package');

# ---- joiners; all donors have the package ----
$c->node(3)->restart;
$c->wait_synced(3);
hide('extension/ltree.control');
my $new = on_own_machine(sub { $c->add_lone });
my $r   = $c->main->refuses($new, "SELECT mgrepl.join('gcomm://" . $c->address(1) . "')",
	'55000', qr/database "shop" uses extension "ltree"/, 'join() checks all databases');
like($r->{hint}, qr/Install the extension's package/, 'and names the remedy');

symlink "$bin/$_", "$dir/own/bin/$_" or die "symlink: $!" for qw(initdb postgres);
$r = MgCluster::tool('', 'join', "--pgdata=$dir/data", "--bindir=$dir/own/bin", '--node-name=tool',
	'--donor=' . $c->node(1)->connstr('main'),
	'--set=mgrepl.key_file=' . MgKeys::key_file('tool'),
	'--server-port=' . PostgreSQL::Test::Cluster::get_free_port(),
	'--listen-address=127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port(), '--', '--no-sync');
like("$r->{exit} $r->{err}", qr/^5 .*database "shop" uses extension "ltree"/,
	"mgreplctl join reports its server's refusal");
ok(!-e "$dir/data", 'nothing was copied');

done_testing();
