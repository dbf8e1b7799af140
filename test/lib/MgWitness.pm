# MgWitness - checks what applications get from a cluster of MgOperator while the causes last.
#
# A node needs time to notice a cause, so each check passes as soon as its claim has held once.

package MgWitness;

use strict;
use warnings;

use List::Util qw(all any);
use MgCluster;
use MgLayout;
use Test::More;

my @databases = qw(postgres side);
my $jobs = 12;

sub setup
{
	my ($op) = @_;

	$op->sql(1, <<'SQL');
CREATE ROLE app LOGIN;
ALTER ROLE app SET statement_timeout = '2s';
CREATE TABLE documents (id int PRIMARY KEY, n int) WITH (autovacuum_enabled = off, fillfactor = 50);
INSERT INTO documents SELECT generate_series(1, 1000), 0;
VACUUM FREEZE documents;
CREATE TABLE job_runs (job int, minute timestamptz, n int);
SQL
	$op->sql(1, 'CREATE EXTENSION pg_cron') if MgLayout::has_cron();
	$op->in($_)->sql(1, 'CREATE TABLE visits (at timestamptz); GRANT ALL ON visits TO app')
	  for @databases;
	return;
}

sub eventually
{
	my ($claim) = @_;
	my $attempt = sub { $claim->() || MgCluster::think_time(0.3) };

	return eval { MgCluster::wait_for('a claim', $attempt, 15) };
}

# ---- clients ----

my $last_error = '';

# Returns the SQLSTATE, which is empty after success.
sub _run
{
	my ($op, $i, $database, $sql) = @_;
	my $result = eval { $op->in($database)->try($i, $sql, timeout => 3) } // { err => $@ };

	return '' if $result->{ok};
	$last_error = "node $i, database $database: $result->{err}";
	return $result->{sqlstate} // 'none';
}

# A new client of the application, with a host list, inserts a row.
sub _visit
{
	my ($op, $i, $database) = @_;

	local @ENV{qw(PGUSER PGTARGETSESSIONATTRS)} = qw(app read-write);
	return _run($op, $i, $database, 'INSERT INTO visits VALUES (now())');
}

# Is a write acknowledged, also to a client that names only this node?
sub commits
{
	my ($op, $i, $database) = @_;

	local $ENV{PGUSER} = 'app';
	return !_run($op, $i, $database, 'INSERT INTO visits VALUES (now())');
}

# The other nodes try this write before it commits.  A damaged one does not find the row.
sub _confirms
{
	my ($op, $i) = @_;

	return !_run($op, $i, 'postgres', q{SET statement_timeout = '2s'; SET mgrepl.confirm = always;
		UPDATE documents SET n = n + 1 WHERE id = 1});
}

# ---- claims ----

sub _holds
{
	my ($op, $name, $claim) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$last_error = '';
	return 1 if ok(eventually($claim), $name);
	diag("the last error was: $last_error");
	$op->show_conditions;
	return 0;
}

# A full standalone server also admits clients, and refuses their inserts.  If the commits of all
# nodes are blocked, the most advanced one keeps the clients, whose statements then time out.
sub _is_admitted
{
	my ($op, $i, $database) = @_;
	my $sqlstate = _visit($op, $i, $database);

	return 1 if $sqlstate eq '' || $sqlstate eq '53100';
	return $sqlstate eq '57014' && $op->is_healthy($i) &&
	  !any { $op->is_healthy($_) } $op->others($i);
}

# A node that passes serves the main database.  One that fails does not serve all databases.
sub _health_agrees
{
	my ($op, $i) = @_;

	return _is_admitted($op, $i, 'postgres') && $op->is_healthy($i) if $op->is_healthy($i);
	return !all { _is_admitted($op, $i, $_) } @databases;
}

sub check_health
{
	my ($op, $title) = @_;

	for my $i (grep { $op->postmaster($_) && !$op->is_paused($_) } $op->members)
	{
		_holds($op, "$title: /health of node $i agrees with a new client",
			sub { _health_agrees($op, $i) });
	}
	return;
}

# Returns the data nodes without any harm, provided that the voters that can serve this database are
# a majority.  %harm maps a voter to "side" or "node".
sub _must_serve
{
	my ($op, $database, %harm) = @_;
	my @able = grep { !$harm{$_} || $harm{$_} eq 'side' && $database ne 'side' } $op->voters;

	return 2 * @able > $op->voters ? grep { !$harm{$_} } $op->members : ();
}

# A harmed minority stops nobody else, and a harmed database stops no other one.
sub check_service
{
	my ($op, $title, %harm) = @_;

	# This write can fail, but the nodes that cannot apply it must not stop the cluster.
	commits($op, $_, 'side') for _must_serve($op, 'postgres', %harm);
	for my $database (@databases)
	{
		for my $i (_must_serve($op, $database, %harm))
		{
			_holds($op, "$title: node $i serves database $database",
				sub { !_visit($op, $i, $database) });
		}
	}
	for my $i (_must_serve($op, 'postgres', %harm))
	{
		_holds($op, "$title: node $i commits a confirmed write", sub { _confirms($op, $i) });
	}
	return;
}

# Each job reads a table that mishaps damage.  This waits for the next full minute.
sub check_jobs
{
	my ($op, $title, %harm) = @_;
	my ($i) = _must_serve($op, 'postgres', %harm);

	return if !$i || !MgLayout::has_cron();
	$op->sql($i, <<"SQL");
DELETE FROM job_runs;
DELETE FROM cron.job_run_details;
SELECT cron.schedule('job' || job, '* * * * *', format(
	\$\$INSERT INTO job_runs SELECT %s, date_trunc('minute', now()), sum(n) FROM cold\$\$, job))
FROM generate_series(1, $jobs) job;
SQL

	# A job that was scheduled at the turn of the minute can miss it, so a later minute counts too.
	my $runs = eval {
		MgCluster::wait_for('all jobs to run in one minute', sub {
			MgCluster::think_time(1);
			return $op->peek($i, "SELECT count(*) FROM job_runs GROUP BY minute
				HAVING count(DISTINCT job) = $jobs LIMIT 1");
		}, 45);
	};
	is($runs, $jobs, "$title: each job runs once in a minute")
	  or diag($op->peek($i, 'SELECT jobid, status, return_message FROM cron.job_run_details'));
	is($op->sql($i, q{SELECT max(return_message) FROM cron.job_run_details
		WHERE return_message ~ 'invalid page|could not (open|read)'}), '',
		"$title: no job fails on the files of a harmed node");
	$op->sql($i, 'DELETE FROM cron.job');
	return;
}

1;
