# MgSeccomp - runs a program under a seccomp filter, as a hardened systemd unit installs it.

package MgSeccomp;

use strict;
use warnings;

use Cwd;
use Errno ();
use Exporter qw(import);
use PostgreSQL::Test::Utils;

our @EXPORT_OK = qw(restricted);

my ($program, %number);

# "restrict RULE... -- PROGRAM..." runs a program.  A rule is NUMBER:ERRNO, where 0 kills the
# caller, or "netlink".
my $source = <<'C';
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Answers a call with an error, if the given word of its description also has the given value. */
static int
forbid(unsigned call, unsigned word, unsigned value, unsigned error)
{
	struct sock_filter code[] = {
		{BPF_LD | BPF_W | BPF_ABS, 0, 0, offsetof(struct seccomp_data, nr)},
		{BPF_JMP | BPF_JEQ, 0, 3, call},
		{BPF_LD | BPF_W | BPF_ABS, 0, 0, word},
		{BPF_JMP | BPF_JEQ, 0, 1, value},
		{BPF_RET, 0, 0, error ? SECCOMP_RET_ERRNO | error : SECCOMP_RET_KILL_PROCESS},
		{BPF_RET, 0, 0, SECCOMP_RET_ALLOW}
	};

	return prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &(struct sock_fprog) {6, code});
}

int
main(int argc, char **argv)
{
	int failed = prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
	unsigned call, error;

	while (strcmp(*++argv, "--") != 0)
		if (sscanf(*argv, "%u:%u", &call, &error) == 2)
			failed |= forbid(call, offsetof(struct seccomp_data, nr), call, error);
		else
			failed |= forbid(SYS_socket, offsetof(struct seccomp_data, args), AF_NETLINK,
							 EAFNOSUPPORT);
	if (!failed)
		execvp(argv[1], argv + 1);
	perror("restrict");
	return 1;
}
C

sub _build
{
	my ($macros) = run_command([qw(gcc -E -dM -include sys/syscall.h -x c /dev/null)]);

	%number = $macros =~ /^\#define\ __NR_(\w+)\ (\d+)$/gmx;
	$program = Cwd::abs_path($PostgreSQL::Test::Utils::tmp_check) . '/restrict';
	append_to_file("$program.c", $source);
	system_or_bail('gcc', '-o', $program, "$program.c");
	return;
}

# Returns the start of a command line.  A call is killed, or fails if its name ends with an
# error such as "=EPERM".
sub restricted
{
	my (@calls) = @_;
	my @rules;

	_build() if !$program;
	for my $call (@calls)
	{
		my ($name, $fails) = split /=/x, $call;
		push @rules, $name eq 'netlink' ? $name : "$number{$name}:" . ($fails ? Errno->can($fails)->() : 0);
	}
	return ($program, @rules, '--');
}

sub has_call
{
	my ($name) = @_;

	_build() if !$program;
	return exists $number{$name};
}

sub is_available { return run_log([ restricted('netlink'), 'true' ]); }

1;
