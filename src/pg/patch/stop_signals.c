/*
 * pg/patch/stop_signals.c - see stop_signals.h.
 */
#include "postgres.h"

#include <unistd.h>

#include "pg/patch/stop_signals.h"

static const int stop_signals[] = {SIGINT, SIGTERM, SIGQUIT};
static struct sigaction own_handlers[lengthof(stop_signals)];
static MgStopFilter stop_filter;
static pid_t postmaster;

static void
at_stop_signal(int signo, siginfo_t *info, void *context)
{
	int			saved_errno = errno;

	/* A new child has this handler until it installs its own. */
	bool		passes = getpid() != postmaster || stop_filter(signo, info);

	errno = saved_errno;
	for (int i = 0; passes && i < lengthof(stop_signals); i++)
	{
		if (stop_signals[i] != signo)
			continue;
		if (own_handlers[i].sa_flags & SA_SIGINFO)
			own_handlers[i].sa_sigaction(signo, info, context);
		else
			own_handlers[i].sa_handler(signo);
	}
}

static bool
wrap_handler(int signo, struct sigaction *own)
{
	struct sigaction ours;

	if (sigaction(signo, NULL, own) != 0 ||
		own->sa_handler == SIG_DFL || own->sa_handler == SIG_IGN)
		return false;
	ours = *own;
	ours.sa_flags |= SA_SIGINFO;
	ours.sa_sigaction = at_stop_signal;
	return sigaction(signo, &ours, NULL) == 0;
}

bool
mgrepl_stop_signals_filter(MgStopFilter filter)
{
	bool		has_all = true;

	postmaster = getpid();
	stop_filter = filter;
	for (int i = 0; i < lengthof(stop_signals); i++)
		has_all &= wrap_handler(stop_signals[i], &own_handlers[i]);
	return has_all;
}

bool
mgrepl_stop_signals_are_pending(void)
{
	sigset_t	pending;

	if (sigpending(&pending) != 0)
		return false;
	for (int i = 0; i < lengthof(stop_signals); i++)
		if (sigismember(&pending, stop_signals[i]))
			return true;
	return false;
}
