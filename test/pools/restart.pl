# Real connection pools see no error during a rolling restart, if they have the manual's settings.
# With their default settings, they see no more than when one server closes idle sessions.
# "make test-pools" runs this file.
#
# Each pool connects through the manual's haproxy.cfg, and never retries.  Its client program takes
# a port, a lifetime or "default", and a name.  It runs transactions that insert the name into the
# table "entry", until the file "stop" exists.  For each, it prints a line with "ok" or the error.

use strict;
use warnings;

use FindBin;
use List::Util qw(uniq);
use MgCluster;
use MgMajor qw(place port start finish ends sql everywhere create_cluster start_haproxy);
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);
use Test::More;

my $docs = "$FindBin::Bin/../../docs";
my ($section) = slurp_file("$docs/admin/cluster.md") =~ /^\#\#\# Pool settings$(.*?)^\#/ms
  or BAIL_OUT('the manual has no pool settings');
my ($drain_timeout) = $section =~ /(--drain-timeout=\d+)/;
my %lifetime = $section =~ /^\| ([\w-]+).*? \| `\D*(\d+)/mg;

# MgCluster sets PGSSLMODE=prefer, which makes node-postgres require a trusted certificate.
my @node = qw(env -u PGSSLMODE node);

my @python = ('/usr/bin/python3', "$FindBin::Bin/client.py");
my %command = (
	'HikariCP' => [ 'java', '-cp', join(':', map { "/usr/share/java/$_.jar" } qw(HikariCP slf4j-api slf4j-nop postgresql)),
		"$FindBin::Bin/Client.java" ],
	'PgBouncer'     => [ @python, 'session' ],
	'SQLAlchemy'    => [ @python, 'sqlalchemy' ],
	'Django'        => [ @python, 'django' ],
	'Go'            => [ place('client') ],
	'node-postgres' => [ @node, "$FindBin::Bin/client.js" ]);
is_deeply([ sort keys %lifetime ], [ sort keys %command ], 'each pool of the manual has a client');

chdir place('') or BAIL_OUT("chdir: $!");
ends(start(qw(env GO111MODULE=off GOPATH=/usr/share/gocode CGO_ENABLED=0 go build -o client), "$FindBin::Bin/client.go"),
	0, qr/^/, 'the Go client compiles');

$MgMajor::old_bindir = $MgMajor::new_bindir;
create_cluster('max_connections=200');
sql('a', 'shop', q{CREATE TABLE entry (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, pool text,
	server_start timestamptz DEFAULT pg_postmaster_start_time())}, 'GRANT ALL ON entry TO app');
start_haproxy();

# These pools give out a connection without a test, so the first statement on a closed one fails.
my %is_blind = map { $_ => 1 } $section =~ /^\| ([\w-]+).*\| Fails one statement/mg;
my $threads = 4;
for my $pool (keys %command)
{
	$command{"default $pool"} = $command{$pool};
	$lifetime{"default $pool"} = 'default';
}

my $users = place('userlist.txt');
append_to_file($users, qq{"app" ""\n});
my %jobs;
END { local $?; chdir '/'; $_->{run}->kill_kill for values %jobs; }

my %bouncer_port = ('PgBouncer' => 6432, 'default PgBouncer' => 6433);
for my $name (sort keys %bouncer_port)
{
	my $port = port($bouncer_port{$name});
	my $file = place("pgbouncer$port.ini");
	my $config = slurp_file("$docs/examples/pgbouncer.ini");

	$config =~ s/\b(500[01])\b/port($1)/ge;
	$config =~ s/\b6432\b/$port/g;
	$config =~ s/^auth_type = \K.*/trust/m;
	$config =~ s/^auth_file = \K.*/$users/m;
	$config =~ s/^server_lifetime = \K.*/$lifetime{$name}/m;
	$config =~ s/^server_lifetime = default//m;
	append_to_file($file, $config);
	$jobs{$file} = start(qw(/usr/sbin/pgbouncer -q), $file);
	MgCluster::wait_for($name, sub { system(qw(pg_isready -q -h 127.0.0.1 -U app -d shop -p), $port) == 0 });
}

for my $name (sort keys %command)
{
	$jobs{$name} = start('sh', '-c', 'exec "$@" >"$0"', "$name.out", @{ $command{$name} },
		port($bouncer_port{$name} // 5000), $lifetime{$name}, $name);
}

sub wait_for_commits
{
	my ($servers_since) = @_;
	my $pools = "SELECT count(DISTINCT pool) FROM entry WHERE server_start > '$servers_since'";
	MgCluster::wait_for('a commit of each pool', sub { sql('a', 'shop', $pools) == keys %command });
	return;
}

wait_for_commits('-infinity');
my $before = sql('a', 'shop', 'SELECT now()');
note(ends(start(qw(mgreplctl restart --all), $drain_timeout, qw(-h 127.0.0.1 -p), port('a')),
	0, qr/restarted 3 of 3/, 'rolling restart'));
wait_for_commits($before);
append_to_file(place('stop'), '');

for my $name (sort keys %command)
{
	my ($code, $messages) = finish(delete $jobs{$name});
	my @lines = split /\n/, slurp_file("$name.out");
	my @errors = grep { $_ ne 'ok' && !/^idle:/ } @lines;
	my $commits = grep { $_ eq 'ok' } @lines;
	my ($pool) = $name =~ /^default (.*)/;

	is($code, 0, "$name: the client has ended normally") or diag($messages);
	if (!defined $pool)
	{
		is(@lines - $commits, 0, "... without an error in $commits transactions")
		  or diag(join "\n", uniq(@lines));
	}
	elsif ($is_blind{$pool})
	{
		ok(@errors > 0 && @errors <= 3 * $threads, '... after at most one error for each closed session')
		  or diag(join "\n", @errors);
	}
	else
	{
		# A statement can cross the end of its session on the network.
		cmp_ok(scalar @errors, '<', $threads, '... with hardly an error') or diag(join "\n", @errors);
	}
	is(everywhere('shop', "SELECT count(*) FROM entry WHERE pool = '$name'"),
		"$commits $commits $commits", '... and each node has each commit once');
}

done_testing();
