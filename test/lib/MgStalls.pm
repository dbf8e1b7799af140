# MgStalls - measures what a long task does to a paced load, on a cluster or on one server.
#
# The load has the same clients on both: on one server, all three "nodes" are that server.

package MgStalls;

use strict;
use warnings;

use Carp;
use List::Util qw(any max);
use MgAsync;
use MgCluster;
use PostgreSQL::Test::Utils qw(slurp_file);
use Time::HiRes qw(time);

# A client pauses for this long after each answer, so a stall can be longer by as much.
my $pause_s  = 0.1;
my $sample_s = 0.1;
my $limit_s  = 4 * 3600;

# Returns a cluster of three nodes, or for "plain" one server.  $setup runs before the cluster exists.
sub start_system
{
	my ($system, $conf, $setup) = @_;
	my %options = (conf => "max_connections = 100\nmax_prepared_transactions = 10\njit = off\n$conf");
	my $c = $system eq 'plain' ? MgCluster->lone_server(%options, without_library => 1) : MgCluster->new(%options, setup => $setup);

	$c->sql(1, $setup) if $system eq 'plain';
	$_->sql(1, 'CREATE TABLE unrelated (id int PRIMARY KEY, v int); INSERT INTO unrelated VALUES (1, 0), (2, 0), (3, 0)')
	  for $c, $c->main;
	return $c;
}

# Dies if the nodes differ.
sub stop_system
{
	my ($c) = @_;

	if ($c->size > 1)
	{
		$c->settle;
		my @hashes = map { $c->sql($_, 'SELECT * FROM mgrepl.database_hash()') } $c->all;
		croak 'the nodes differ' if any { $_ ne $hashes[0] } @hashes;
	}
	$c->node($_)->stop for $c->all;
	return;
}

sub session
{
	my ($c, $i) = @_;
	return MgAsync->new($c, $c->size > 1 ? $i : 1);
}

# Starts with the clients named "unrelated": a reader and a writer on each node, in two databases.
sub new
{
	my ($class, $c) = @_;
	my $self = bless { c => $c, clients => [], tasks => [], sampled => 0 }, $class;

	for my $database ($c, $c->main)
	{
		$self->add_clients(unrelated => $database, $_, 1 .. 3)
		  for sub { 'TABLE unrelated' }, sub { "UPDATE unrelated SET v = v + 1 WHERE id = $_[0]" };
	}
	return $self;
}

# Adds a client on each of these nodes.  $sql gets the node's number, and returns the next statement.
sub add_clients
{
	my ($self, $name, $c, $sql, @nodes) = @_;

	push @{ $self->{clients} }, map { +{ name => $name, c => $c, node => $_, sql => $sql, due => 0, answered => 0 } } @nodes;
	return;
}

# Starts statements of the task in a new session.
sub start
{
	my ($self, $c, $i, @statements) = @_;

	push @{ $self->{tasks} }, session($c, $i)->start(@statements);
	return;
}

# Restarts a node.  As behind a balancer, its clients leave first, and return when it is SYNCED.
sub restart
{
	my ($self, $i) = @_;
	my $node    = $self->{c}->node($i);
	my @clients = grep { $_->{node} == $i } @{ $self->{clients} };

	local $self->{absent} = $i;
	$self->run_until(sub { !any { $_->{sent} } @clients });
	delete $_->{session} for @clients;

	# pg_ctl runs in the background, because the other clients must go on.
	my $pg_ctl = IPC::Run::start([ 'pg_ctl', '-D', $node->data_dir, '-l', $node->logfile, 'restart' ], '>', '/dev/null');
	$self->run_until(sub { $pg_ctl->reap_nb; !$pg_ctl->pumpable });
	$pg_ctl->finish or croak "could not restart node $i";
	$node->_update_pid(1);
	$self->run_until(sub { (eval { $self->{c}->status($i, 'node_state') } // '') eq 'SYNCED' });
	return;
}

# RssAnon leaves out shared memory and mapped files.
sub _sample_memory
{
	my ($self) = @_;
	my ($c, $result) = @$self{qw(c result)};

	$self->{sampled} = time;
	for my $pid (map { $c->processes($_) } grep { $_ != ($self->{absent} // 0) } $c->all)
	{
		my ($kb) = (eval { slurp_file("/proc/$pid/status") } // '') =~ /^RssAnon:\s*(\d+)/m or next;

		next if $kb / 1024 <= $result->{memory_mb};
		$result->{memory_mb} = $kb / 1024;
		$result->{process}   = (eval { slurp_file("/proc/$pid/cmdline") } // '') =~ s/^postgres: |[\s\0]+$//gr =~ tr/"\\\0/ /r;
	}
	return;
}

sub _drive
{
	my ($self, $client) = @_;
	my ($session, $result) = ($client->{session}, $self->{result});

	if ($client->{sent} && !$session->is_busy)
	{
		$result->{stall_s}{ $client->{name} } = max($session->seconds, $result->{stall_s}{ $client->{name} } // 0);
		push @{ $result->{errors} }, "$client->{name}: " . $session->error if $session->error;
		@$client{qw(answered due)} = (delete $client->{sent}, time + $pause_s);
	}
	return if $client->{sent} || time < $client->{due} || $client->{node} == ($self->{absent} // 0);
	$client->{session} //= session(@$client{qw(c node)});
	$client->{sent} = time;
	$client->{session}->start($client->{sql}->($client->{node}));
	return;
}

# Runs the load and the task until $is_done returns true.
sub run_until
{
	my ($self, $is_done) = @_;
	my $end = time + $limit_s;

	until ($is_done->())
	{
		croak "the task has not ended within $limit_s s" if time > $end;
		MgAsync::poll(0.01, @{ $self->{tasks} }, map { $_->{session} // () } @{ $self->{clients} });
		$self->_drive($_) for @{ $self->{clients} };
		$self->_sample_memory if time > $self->{sampled} + $sample_s;
	}
	return;
}

sub is_running
{
	my ($self) = @_;
	return any { $_->is_busy } @{ $self->{tasks} };
}

# Runs until each client has the answer to a new statement, for which its node must be current.
sub _run_round
{
	my ($self) = @_;
	my $from = time;

	return $self->run_until(sub { !any { $_->{answered} < $from } @{ $self->{clients} } });
}

# Runs a task beside the load: statements for node 1, or a function that calls start().  Returns
# { seconds, stall_s => { name of clients => longest answer }, errors => [], memory_mb, process }.
sub measure
{
	my ($self, @task) = @_;

	# The first round only opens the connections and fills their caches.
	$self->{result} = { memory_mb => 0 };
	$self->_run_round;

	my $result = $self->{result} = { memory_mb => 0, errors => [] };
	my $from   = time;
	ref $task[0] ? $task[0]->() : $self->start($self->{c}, 1, @task);
	$self->run_until(sub { !$self->is_running });
	$result->{seconds} = time - $from;
	$self->_run_round;
	unshift @{ $result->{errors} }, map { 'task: ' . $_->error } grep { $_->error } splice @{ $self->{tasks} };
	return $result;
}

# The errors of some results, as fields for MgFigure.
sub error_fields
{
	my (@results) = @_;
	my @errors = map { @{ $_->{errors} } } @results;

	return errors => scalar @errors, @errors ? (first_error => $errors[0] =~ tr/"\\/'/r) : ();
}

1;
