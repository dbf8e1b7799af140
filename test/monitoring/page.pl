# make test-page: the status page in headless Chromium, driven by ChromeDriver.
#
# MG_SCREENSHOT=FILE also saves the picture for the manual, after a minute of load.  The
# user that runs the servers must be able to write that file.

use strict;
use warnings;

use IPC::Run;
use JSON::PP qw(decode_json encode_json);
use MIME::Base64 qw(decode_base64);
use MgCluster;
use MgHttp;
use PostgreSQL::Test::Utils;
use Test::More;

my $c = MgHttp::cluster(main => 'postgres', mode => 'optimistic', nodes => 3,
	conf => "mgrepl.cluster_name = 'shop'\nmgrepl.inactive_timeout = "
	  . (MgCluster::limit_s(1) + 1) . "s\n",
	setup => q{CREATE TABLE orders (id text PRIMARY KEY, n int); CREATE TABLE log (n int);
		INSERT INTO orders VALUES ('secret key', 0)});

my $dir = PostgreSQL::Test::Utils::tempdir;
my $port = PostgreSQL::Test::Cluster::get_free_port();
my $driver = IPC::Run::start([ 'env', "HOME=$dir", 'chromedriver', "--port=$port" ],
	'<', '/dev/null', '>&', "$dir/chromedriver.log");
my $base = "http://127.0.0.1:$port";

END
{
	local $?;
	MgHttp::client()->delete($base) if $driver;
	$driver->kill_kill if $driver;
}

sub browser
{
	my ($path, $body) = @_;
	my $answer = MgHttp::client()->request($body ? 'POST' : 'GET', "$base/$path",
		$body ? { content => encode_json($body) } : {});
	die "$path: $answer->{content}" unless $answer->{success};
	return decode_json($answer->{content})->{value};
}

sub run_script { my ($js) = @_; return browser('execute/sync', { script => $js, args => [] }); }

sub visit
{
	my ($i) = @_;
	return browser('url', { url => 'http://127.0.0.1:' . MgHttp::port($i) . '/' });
}

# Waits until the visible text of the selected elements matches.
sub shows
{
	my ($selector, $pattern, $name) = @_;
	my $text;
	my $found = eval {
		MgCluster::wait_for($name, sub {
			$text = run_script("return [...document.querySelectorAll('$selector')]"
				  . ".filter(e => e.checkVisibility()).map(e => e.innerText ?? e.textContent)"
				  . ".join('\\n')");
			return $text =~ $pattern;
		}, 20);
	};
	return ok($found, $name) || diag("$@$text");
}

sub conflict
{
	my ($table) = @_;
	my $loser = $c->session(1);
	$loser->run("BEGIN; UPDATE $table SET n = n + 1 WHERE id = 'secret key'");
	$c->sql(2, "UPDATE $table SET n = n + 1 WHERE id = 'secret key'");
	$loser->run('COMMIT');
	$loser->quit;
	$c->settle;
	return;
}

MgCluster::wait_for('ChromeDriver', sub { MgHttp::client()->get("$base/status")->{success} });
my @flags = (
	qw(--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking
	  --disable-component-update --disable-sync --no-proxy-server --hide-scrollbars),
	'--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
	'--window-size=1000,900', "--user-data-dir=$dir/profile");
my $wanted = { 'goog:chromeOptions' => { args => \@flags },
	'goog:loggingPrefs' => { browser => 'ALL' } };
$base .= '/session/' . browser('session', { capabilities => { alwaysMatch => $wanted } })->{sessionId};

# Discard the messages of the browser's own start page.
browser('url', { url => 'about:blank' });
browser('se/log', { type => 'browser' });

# ---- what happened before the page was opened ----
my $rounds = $ENV{MG_SCREENSHOT} ? 25 : 3;
for my $round (1 .. $rounds)
{
	my $taken = @{ decode_json(MgHttp::get(1, '/status.json')->{content})->{samples} };
	$c->sql(1 + $_ % 2, 'INSERT INTO log VALUES (1)') for 1 .. 20 + 15 * sin($round / 6);
	conflict('orders') if $round % 10 == 1;
	MgCluster::wait_for('the next sample',
		sub { @{ decode_json(MgHttp::get(1, '/status.json')->{content})->{samples} } > $taken });
}
visit(1);
my $version = $c->status(1, 'version');
shows('h1', qr/^n1 SYNCED$/, 'the page names the node and its state');
cmp_ok(run_script(q{return document.querySelector('.line').getAttribute('d')}) =~ tr/L//,
	'>=', 2, 'the first plot already has a history');
shows('p', qr/^Cluster shop .* mgrepl \Q$version\E /, 'it names the cluster and the version');
shows('figure:first-child text', qr/^[1-9]\d*\n[\d.]+\n0\n10 min ago\n5 min ago\nnow$/,
	'a plot has two labeled axes');
shows('#members tbody', qr/^n1\tok\t.*\nn2\tok\t.*\nn3\tok\t/, 'all members are listed');
unlike(MgHttp::get(1, '/status.json')->{content},
	qr/orders|secret|UPDATE/, 'no table name, key or statement is sent');
shows('#groups', qr/^$/, 'a cluster without node groups has no table of them');
is( run_script(q{return fetch('status.json').then(r => r.json()).then(status => {
		show({ ...status, groups: [
			{ database: 'shop', name: 'a', reachable: 1, shards: 2, bytes: 3 << 24,
				largest_shard_bytes: 2 << 24, in_doubt: 1, age_seconds: 3 },
			{ database: 'shop', name: 'b', reachable: 0, shards: 2, age_seconds: 3 }] });
		return [...byId('groups').tBodies[0].rows].map(r => r.className + ' ' + r.innerText).join();
	})}) =~ s/\s+/ /gr,
	'warn shop a ok 2 48 MB 32 MB 1 3 s ago,bad shop b unreachable 2 3 s ago', 'groups are shown');
is( run_script(q{return fetch('status.json').then(r => r.json()).then(status => {
		const group = { database: 'shop', group_name: 'a', age_seconds: 1 };
		show({ ...status, groups: [{ database: 'shop', name: 'a', reachable: 1, age_seconds: 3 }],
			group_members: [
				{ ...group, member: 'a1', usable: true, connections: 7, max_connections: 100 },
				{ ...group, member: 'a2', usable: false, state: 'silent' }],
			group_conditions: [
				{ ...group, node: 'a2', condition: 'absent', finding: '<b>gone', is_fault: true }] });
		return [...document.querySelectorAll('#group-members tbody tr, #group-conditions p')]
			.map(e => e.className + ' ' + e.innerText).join();
	})}) =~ s/\s+/ /gr,
	' shop a a1 ok 7 of 100 1 s ago,bad shop a a2 silent 1 s ago,'
	  . 'warn Group a of shop, member a2: <b>gone (absent).', '... with their members and conditions');
shows('#transfer', qr/^$/, 'no transfer has failed');

# ---- lock waits ----
shows('#waiters', qr/^$/, 'no session waits for a lock');
my ($holder, @waiters) = map { $c->session($_) } 2, 1, 1, 1;
my $lock = 'SET mgrepl.mode = transparent; BEGIN; SELECT FROM orders FOR UPDATE';
$holder->run($lock);
$_->start("$lock; COMMIT") for @waiters;
shows('#waiters', qr/^3 sessions of this node wait for a lock, the first for \d+ s[.] Run mgreplctl/,
	'long lock waits are shown with their number and age');
unlike(MgHttp::get(1, '/status.json')->{content}, qr/orders|SELECT/, '... but no name or statement');

# ---- sick members ----
$c->pause_appliers(2);
$c->sql(1, 'INSERT INTO log VALUES (1)');
$c->kill_node(3);
shows('#members .warn', qr/^n2\tlagging\t\w+\t[1-9]/, 'a lagging member is highlighted');
shows('#members .bad',  qr/^n3\tevicted\t/,           'an evicted member stays on the page');
shows('#events tbody',  qr/ago\tn3\tevicted/,         'the eviction is a recent change');
shows('h1 .warn', qr/^SYNCED . another failure stops the cluster$/, 'the heading warns');
shows('#conditions', qr/\A(?!.*another failure).*^n3: it is absent[.]$/ms, '... and nothing is said twice');
if ($ENV{MG_SCREENSHOT})
{
	my ($body) = values %{ browser('element', { using => 'css selector', value => 'body' }) };
	open my $file, '>:raw', $ENV{MG_SCREENSHOT} or die "$ENV{MG_SCREENSHOT}: $!";
	print {$file} decode_base64(browser("element/$body/screenshot"));
	close $file or die "$ENV{MG_SCREENSHOT}: $!";
}
$c->resume(2);
$holder->run('COMMIT');
$_->finish for @waiters;
shows('#waiters', qr/^$/, 'the notice of lock waits ends with them');
shows('#members tbody', qr/^n2\tok\t/m, 'the page follows when the member recovers');
shows('figcaption b', qr/\A(?:[\d.K\x{2013}]+(?:\n|\z)){8}\z/, 'each plot has a current value');
is(run_script(q{return document.querySelectorAll('.line[d*=L]').length}) >= 5, 1, '... and a curve');
is(encode_json(browser('se/log', { type => 'browser' })), '[]', 'the console has no errors');

# ---- a failed transfer, and a server that stops ----
MgLogs::expect(qr/the state transfer failed: .*role "unknown" does not exist/);
my $new = $c->add_lone(conf => "mgrepl.sst_conninfo = 'user=unknown'\n");
$c->try($new, "SELECT mgrepl.join('" . $c->address(1) . "')");
MgCluster::wait_for('the endpoint', sub { MgHttp::get($new, '/')->{success} });
visit($new);
shows('#transfer', qr/failed: the donor refused the credentials/, 'a failed transfer has its cause');
$c->node($new)->stop;
shows('.stale h1', qr/not responding/, 'the page of a stopped server is marked as stale');

done_testing();
