/*
 * cli/progress.c - progress and time remaining: a bar on a terminal, periodic lines elsewhere.
 */
#include "cli/cli.h"

#include <ftw.h>
#include <inttypes.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "host/os/clock.h"

#define LINE_EVERY_US	5000000
#define LINE_PERCENT	10
#define DRAW_EVERY_US	100000
#define SAMPLE_US		1000000
#define BAR_MIN			10
#define BAR_MAX			40

void
cli_progress_begin(cli_progress *progress, const char *what)
{
	memset(progress, 0, sizeof(*progress));
	progress->what = what;
	progress->terminal = !cli_quiet && isatty(STDOUT_FILENO);
	progress->started_us = mg_clock_monotonic_us();
	progress->shown_percent = -LINE_PERCENT;
}

void
cli_progress_step(cli_progress *progress, const char *what, const char *unit)
{
	cli_progress_begin(progress, what);
	progress->unit = unit;
	progress->is_step = true;
}

static void
sample(cli_progress *progress, int64_t now)
{
	int			n = progress->n_samples;
	int			max = (int) (sizeof(progress->samples) / sizeof(progress->samples[0]));

	/* A step advances in jumps, so its rate is the mean since the first sample. */
	if (n > 0 && (progress->is_step || now - progress->samples[n - 1].at_us < SAMPLE_US))
		return;
	if (n == max)
	{
		memmove(progress->samples, progress->samples + 1, sizeof(progress->samples[0]) * (size_t) (max - 1));
		n--;
	}
	progress->samples[n].at_us = now;
	progress->samples[n].done = progress->done;
	progress->n_samples = n + 1;
}

/* Bytes a second: since the oldest sample, 0 while it is too early to say. */
static double
rate_of(const cli_progress *progress, int64_t now)
{
	if (progress->n_samples == 0 || now - progress->samples[0].at_us < SAMPLE_US / 2 ||
		progress->done < progress->samples[0].done)
		return 0;
	return (double) (progress->done - progress->samples[0].done) * 1e6 / (double) (now - progress->samples[0].at_us);
}

static int
bar_width(size_t text)
{
	struct winsize size;
	int			columns = 80;

	if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 0)
		columns = size.ws_col;
	columns -= (int) text + 4;
	return columns > BAR_MAX ? BAR_MAX : columns < BAR_MIN ? 0 : columns;
}

static void
draw(int percent, const char *text)
{
	char		bar[BAR_MAX + 1];
	int			width = bar_width(strlen(text));

	memset(bar, ' ', sizeof(bar));
	memset(bar, '#', (size_t) (width * percent / 100));
	if (width > 0)
		printf("\r[%.*s] %s\033[K", width, bar, text);
	else
		printf("\r%s\033[K", text);
	cli_bar_is_drawn = true;
	fflush(stdout);
}

static const char *
amount(const cli_progress *progress, uint64_t n, char text[CLI_SIZE_BYTES])
{
	if (progress->unit == NULL)
		return cli_size(n, text);
	snprintf(text, CLI_SIZE_BYTES, "%" PRIu64, n);
	return text;
}

static void
show(cli_progress *progress, int64_t now)
{
	char		done[CLI_SIZE_BYTES];
	char		total[CLI_SIZE_BYTES];
	char		speed[CLI_SIZE_BYTES];
	char		text[256] = "";
	int			percent = progress->total == 0 ? 0 : (int) (progress->done * 100 / progress->total);
	double		rate = rate_of(progress, now);
	bool		predicts = rate > 0 && progress->total > progress->done;
	long		s = predicts ? (long) ((double) (progress->total - progress->done) / rate) + 1 : (now - progress->started_us) / 1000000;

	if (progress->terminal && progress->is_step)
		(void) cli_append(text, sizeof(text), "%s: ", progress->what);
	if (progress->total > 0)
		(void) cli_append(text, sizeof(text), "%3d%%  %s of %s ", percent, amount(progress, progress->done, done), amount(progress, progress->total, total));
	else if (progress->done > 0 || !progress->is_step)
		(void) cli_append(text, sizeof(text), "%s ", amount(progress, progress->done, done));
	if (progress->unit != NULL && progress->total + progress->done > 0)
		(void) cli_append(text, sizeof(text), "%s ", progress->unit);
	if (rate > 0 && progress->unit == NULL)
		(void) cli_append(text, sizeof(text), " %s/s ", cli_size((uint64_t) rate, speed));
	if (s >= 3600)
		(void) cli_append(text, sizeof(text), " %ld:%02ld:%02ld %s", s / 3600, s / 60 % 60, s % 60, predicts ? "left" : "elapsed");
	else if (s > 0)
		(void) cli_append(text, sizeof(text), " %ld:%02ld %s", s / 60, s % 60, predicts ? "left" : "elapsed");
	else if (text[0] != '\0')
		text[strlen(text) - 1] = '\0';
	if (progress->terminal)
		draw(percent, text);
	else
		cli_say("%s: %s", progress->what, text);
	progress->shown_us = now;
	progress->shown_percent = percent;
}

void
cli_progress_show(cli_progress *progress, uint64_t done, uint64_t total)
{
	int64_t		now = mg_clock_monotonic_us();
	int			percent;

	progress->done = done;
	progress->total = total > 0 && total < done ? done : total;
	percent = progress->total == 0 ? 0 : (int) (done * 100 / progress->total);
	sample(progress, now);
	if (progress->is_step && now - progress->started_us < (progress->terminal ? SAMPLE_US : LINE_EVERY_US))
		return;
	if (progress->terminal ? now - progress->shown_us >= DRAW_EVERY_US :
		percent >= progress->shown_percent + LINE_PERCENT || now - progress->shown_us >= LINE_EVERY_US)
		show(progress, now);
}

void
cli_progress_end(cli_progress *progress, bool well)
{
	int64_t		now = mg_clock_monotonic_us();
	char		size[CLI_SIZE_BYTES];

	cli_erase_bar();
	if (well && !progress->is_step)
		cli_say("%s: %s in %.1f s", progress->what, cli_size(progress->done, size), (double) (now - progress->started_us) / 1e6);
}

static struct
{
	cli_progress progress;
	cli_measure measure;
	const void *arg;
	uint64_t	total;
	int64_t		next_us;
}			running;

static bool
measure_program(void *arg)
{
	if (cli_quiet || mg_clock_monotonic_us() < running.next_us)
		return true;
	cli_progress_show(&running.progress, running.measure != NULL ? running.measure(running.arg) : 0, running.total);
	running.next_us = mg_clock_monotonic_us() + SAMPLE_US;
	return true;
}

int
cli_progress_run(mg_program *program, const char *what, cli_measure measure, const void *arg, uint64_t total)
{
	int			code;

	cli_progress_step(&running.progress, what, NULL);
	running.measure = measure;
	running.arg = arg;
	running.total = total;
	program->goes_on = measure_program;
	code = mg_program_run(program);
	cli_erase_bar();
	return code;
}

static uint64_t path_bytes;

static int
add_file(const char *path, const struct stat *st, int flag, struct FTW *ftw)
{
	path_bytes += flag == FTW_F ? (uint64_t) st->st_size : 0;
	return 0;
}

uint64_t
cli_path_bytes(const void *path)
{
	char		inside[CLI_PATH_MAX];
	struct stat st;

	/* The path itself may be a symbolic link; those below it are not followed. */
	path_bytes = stat(path, &st) == 0 && S_ISREG(st.st_mode) ? (uint64_t) st.st_size : 0;
	snprintf(inside, sizeof(inside), "%s/.", (const char *) path);
	(void) nftw(inside, add_file, 16, FTW_PHYS);
	return path_bytes;
}
