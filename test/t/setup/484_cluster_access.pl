# The pg_hba.conf rules and the preloaded libraries of all members change with one command.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/mgrepl: could not update/);

my $c = MgCluster->new(nodes => 3, mode => 'transparent', calm => 1,
	conf => $MgCluster::transfer_conf, setup => 'CREATE ROLE app LOGIN');
my $own = "# it's mine\r\nlocal all all trust\nhost all,replication $MgCluster::superuser 127.0.0.1/32 trust";
my $rule = 'host all app 127.0.0.1/32 trust';
my $file = PostgreSQL::Test::Utils::tempdir() . '/rules';

sub at   { my ($i) = @_; return ('-d', $c->node($i)->connstr('postgres')); }
sub path { my ($i) = @_; return $c->node($i)->data_dir . '/pg_hba.conf'; }

sub ctl
{
	my @args = @_;
	my $r = MgCluster::tool('', @args, at(1));
	return "$r->{exit}: $r->{out}$r->{err}";
}

sub overwrite
{
	my ($i, $text) = @_;
	truncate path($i), 0;
	append_to_file(path($i), $text);
	$c->node($i)->reload;
	return;
}

sub login
{
	my ($i, $user, $expected, $what) = @_;
	my $to = "host=127.0.0.1 user=$user dbname=postgres port=" . $c->node($i)->port;
	my $said;
	MgCluster::wait_for($what,
		sub { ($said = join '', run_command([ 'psql', '-XAtc', 'SELECT 1', $to ])) =~ $expected });
	return like($said, $expected, $what);
}

overwrite($_, $own) for $c->all;
login(2, 'app', qr/no pg_hba.conf entry/, 'no rule admits the application');
for my $case (
	[ 'host all all 10.0.0.0/33 trust', qr/rule 1: invalid CIDR/ ],
	[ 'hostssl all all all trust',      qr/SSL is disabled/ ],
	[ 'host all @admins all trust',     qr/refers to a file/ ],
	[ 'include more.conf',              qr/connection type/ ],
	[ 'host all all all "trust',        qr/unterminated/ ],
	[ 'host all all all ldap ldapbindpasswd=x', qr/secret/ ],
	[ "$rule; $rule",                   qr/semicolon/ ],
	[ '# nothing',                      qr/no rule/ ])
{
	like(ctl(qw(hba add), $case->[0]), qr/^[15]: .*$case->[1]/, "refused: $case->[0]");
}
like(ctl(qw(hba add -U app), $rule), qr/^5: .*superuser/, 'an application cannot add a rule');
like(ctl(qw(hba set), $file), qr/^5: .*could not open/, 'a missing file is not an empty list');
like(ctl(qw(hba remove), $rule), qr/^5: .*has no rule/, 'an unknown rule cannot be removed');
is(slurp_file(path(1)), $own, 'none of that has changed the file');

$c->node(3)->stop;
like(ctl(qw(hba add), split / /, $rule), qr/^0: $rule\n  applied on n1, n2\n  deferred on n3/, 'add');
login(2, 'app', qr/^1$/, 'another node admits the application');
$c->node(3)->start;
login(3, 'app', qr/^1$/, 'so does the node that was down');
overwrite(2, "$own\nhost nonsense\n");
like(ctl(qw(hba add), $rule), qr/^6: $rule\n  applied.*rejected on n2: .*has an error/s,
	'a broken file is reported, and no rule is added twice');
overwrite(2, $own);
overwrite(1, "$own\nhost all all all md5\n");
$c->wait_sql(1, q{SELECT count(*) FROM pg_hba_file_rules WHERE user_name = '{app}'}, 1);
like(ctl(qw(hba add), $rule), qr/warning: line 4 .* "n1" matches all/, 'a line that hides the rules');
overwrite(1, $own);
$c->wait_sql(2, q{SELECT count(*) FROM pg_hba_file_rules WHERE user_name = '{app}'}, 1);

my @adds = map { IPC::Run::start([ qw(mgreplctl hba -q add), "host all u$_ all md5", at($_ % 3 + 1) ]) } 1 .. 4;
ok($_->finish, 'a concurrent edit succeeds') for @adds;
is(join('', sort(ctl('hba') =~ /all u(\d)/g)), '1234', '... and none is lost');
ctl(qw(hba remove), $rule =~ s/ /\t /gr);
login(2, 'app', qr/no pg_hba.conf entry/, 'remove');

$c->node(2)->append_conf('postgresql.conf', 'wrok_mem = 1');
like(ctl(qw(hba add), $rule), qr/rejected on n2/, 'a node that cannot reload does not report success');
$c->node(2)->adjust_conf('postgresql.conf', 'wrok_mem', undef);
$c->node(2)->reload;

my $odd = q{host "a  #b" "o'\n" all md5};
append_to_file($file, "\xef\xbb\xbf# a; b\r\n$odd # \"c\r\n\r\nhost all all \\\r\n all reject\nlocal all all reject");
is(ctl(qw(hba set), $file),
	"0: $odd\nhost all all all reject\nlocal all all reject\n  applied on n1, n2, n3\n", 'set');
like(slurp_file(path(2)), qr/^\Q$own\E\n#.*\n\Q$odd\E #/, 'quoted text reaches the file unchanged');
login(2, 'app', qr/rejects connection/, 'a rule can reject');
login(2, $MgCluster::superuser, qr/^1$/, "... but not what the node's own lines admit");
like(ctl(qw(hba reset)), qr/^0: the cluster has no access rules/, 'reset');
is(slurp_file(path(2)), "$own\n", "... leaves the node's own lines");

my @libraries = qw(config set shared_preload_libraries);
like(ctl(@libraries, $_), qr/^1: .*without mgrepl/, "refused: $_")
  for 'auto_explain', 'mgrepl auto_explain', '"mgrepl, auto_explain"', 'mgrepl,';
like(ctl(@libraries, 'mgrepl,absent'), qr/^1: .*would not start.*"absent"/, 'a missing library');
like(ctl(@libraries, 'mgrepl', 'auto_explain'), qr/^2: /, 'words without a comma are no list');
like(ctl(@libraries, 'mgrepl,', 'auto_explain'), qr/^0: .*pending restart on n1, n2, n3/s, 'a list');
$c->node(3)->restart;
$c->wait_synced(3);
is($c->sql(3, 'SHOW auto_explain.log_analyze'), 'off', 'the library is loaded after a restart');
$c->node(1)->append_conf('postgresql.conf', "shared_preload_libraries = ''");
like(ctl(qw(config reset shared_preload_libraries)), qr/^1: .*without mgrepl/, 'a reset keeps mgrepl');
like(ctl(qw(config set log_temp_files -1)), qr/^0: log_temp_files = -1\n/, 'a negative value');
like(ctl(qw(config set work_mem -1)), qr/^1: .*outside the valid range/, '... is validated');

done_testing();
