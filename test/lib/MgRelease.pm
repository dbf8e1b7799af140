# MgRelease - clusters that run an earlier release, as test/releases has built it.
#
# The test must "use MgNetns" first: old servers see their own extension directory through a
# mount namespace.

package MgRelease;

use strict;
use warnings;

use Carp;
use Cwd;
use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

# MgCluster sets parameters that the first releases lack.
MgLogs::expect(qr/invalid configuration parameter name "mgrepl[.]/);

sub _pg_config
{
	my ($option) = @_;
	my ($out) = run_command([ 'pg_config', $option ]);
	return $out;
}

# Skips the test if that release is not available.
sub new
{
	my ($class, $version) = @_;
	my $dir = ($ENV{MG_RELEASES} // croak 'MG_RELEASES is not set; use test/run') . "/$version";

	plan skip_all => MgNetns::reason() if MgNetns::reason();
	plan skip_all => slurp_file("$dir.skip") if -e "$dir.skip";
	-d $dir or croak "release $version was not built";

	my $tmp = Cwd::abs_path($PostgreSQL::Test::Utils::tmp_check) . "/release-$version";
	my $share = _pg_config('--sharedir') . '/extension';
	my $bin = _pg_config('--bindir');
	mkdir $tmp or croak "$tmp: $!";
	system_or_bail('cp', '-R', $share, $tmp);
	unlink grep { !/([0-9.]+)[.]sql$/x || $1 > $version } glob "$tmp/extension/mgrepl*";
	system_or_bail('cp', glob("$dir/extension/*"), "$tmp/extension");
	append_to_file("$tmp/pg_ctl", <<"S");
#!/bin/sh
exec unshare --mount sh -c 'mount --bind "$tmp/extension" "$share" && exec "\$0" "\$@"' \\
	$bin/pg_ctl "\$@"
S
	chmod oct 755, "$tmp/pg_ctl";
	return bless { version => $version, dir => $dir, bin => $tmp }, $class;
}

# Runs $code so that the servers which it starts see this release's SQL scripts.
sub run
{
	my ($self, $code) = @_;
	local $ENV{PATH} = "$self->{bin}:$ENV{PATH}";
	return $code->();
}

# Adapts parameters of MgCluster->new to this release: its library, and as many of today's
# defaults as it supports.
sub options
{
	my ($self, %p) = @_;
	$p{conf} .= "dynamic_library_path = '$self->{dir}:\$libdir'\n";
	%p = (keys => 0, %p) if $self->{version} < 1.1;
	%p = (built_in => 1, %p) if $self->{version} < 1.3;
	%p = (quorum => 'voters', %p) if $self->{version} >= 1.5;
	%p = (mode => $MgCluster::mode, databases => '*', %p);
	return (prepared_transactions => '', %p);
}

# A running cluster of this release; the parameters are those of MgCluster->new.
sub cluster
{
	my ($self, %p) = @_;
	return $self->run(sub { MgCluster->new(main => 'postgres', $self->options(%p)) });
}

sub library_path { my ($self) = @_; return "$self->{dir}:\$libdir"; }

# Runs this release's mgreplctl, as MgCluster::tool does.  The servers that it starts see this
# release's SQL scripts.  Only the last release has the program.
sub tool
{
	my ($self, @arguments) = @_;
	my $share = _pg_config('--sharedir') . '/extension';
	my %r     = (out => '', err => '');

	IPC::Run::run(
		[   qw(unshare --mount sh -c), 'mount --bind "$1" "$2" && shift 2 && exec "$@"', 'sh',
			"$self->{bin}/extension", $share, "$self->{dir}/mgreplctl", @arguments ],
		'<', '/dev/null', '>', \$r{out}, '2>', \$r{err},
		IPC::Run::timeout(MgCluster::limit_s(120)));
	return { %r, exit => $? >> 8 };
}

# Starts a stopped node with this release.
sub start
{
	my ($self, $c, $i) = @_;
	$c->node($i)->append_conf('postgresql.conf', "dynamic_library_path = '$self->{dir}:\$libdir'\n");
	return $self->run(sub { $c->node($i)->start });
}

# Starts stopped nodes with the current build.
sub upgrade
{
	my ($c, @nodes) = @_;
	for my $i (@nodes)
	{
		$c->node($i)->append_conf('postgresql.conf', "dynamic_library_path = '\$libdir'\n");
		$c->node($i)->start;
	}
	return;
}

# Waits until all nodes are synced members with a weight, and have the same commits.
sub wait_for_all
{
	my ($c) = @_;
	$c->wait_synced($_) for $c->all;
	$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE weight > 0 AND synced', $c->size)
	  for $c->all;
	$c->settle;
	return;
}

my $objects = <<'SQL';
SELECT concat_ws(' ', 'extension', extversion, extnamespace::regnamespace)
FROM pg_extension WHERE extname = 'mgrepl'
UNION ALL
SELECT 'member ' || pg_describe_object(classid, objid, 0)
FROM pg_depend JOIN pg_extension e ON e.oid = refobjid WHERE deptype = 'e' AND extname = 'mgrepl'
UNION ALL
SELECT concat_ws(' ', 'schema', nspacl, obj_description(oid, 'pg_namespace'))
FROM pg_namespace WHERE nspname = 'mgrepl'
UNION ALL
SELECT concat_ws(' ', pg_get_functiondef(oid), ARRAY(SELECT unnest(proacl)::text ORDER BY 1),
                 obj_description(oid, 'pg_proc'))
FROM pg_proc WHERE pronamespace = 'mgrepl'::regnamespace
UNION ALL
SELECT concat_ws(' ', relname, pg_get_viewdef(c.oid), reloptions,
                 ARRAY(SELECT unnest(relacl)::text ORDER BY 1), obj_description(c.oid, 'pg_class'),
                 ARRAY(SELECT col_description(c.oid, attnum) FROM pg_attribute
                       WHERE attrelid = c.oid ORDER BY attnum))
FROM pg_class c WHERE relnamespace = 'mgrepl'::regnamespace
SQL
my $new_objects;

# A test: the extension on that node has exactly the objects of a new installation.
sub same_objects_as_new
{
	my ($c, $i) = @_;
	my $sql = "SELECT replace(line, E'\\n', ' ') FROM ($objects) o (line)";
	my %balance;

	if (!defined $new_objects)
	{
		my $fresh = MgCluster->lone_server(name => 'fresh');

		$new_objects = $fresh->sql(1, $sql);
		$fresh->node(1)->stop;
	}
	$balance{$_}++ for split /\n/x, $c->sql($i, $sql);
	$balance{$_}-- for split /\n/x, $new_objects;
	cmp_ok(scalar keys %balance, '>', 50, 'the objects of the extension are listed');
	my @differ = map { ($balance{$_} > 0 ? 'updated' : 'new') . " only: $_" }
	  grep { $balance{$_} } sort keys %balance;
	return is(join("\n", @differ), '', 'an updated extension has the objects of a new one');
}

1;
