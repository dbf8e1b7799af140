# test/bench/zone.pl - the network, disks and clocks of one system in three availability zones.
#
# delay.pl delays the network, and zone.c does the rest.  All systems get the same delays.

use strict;
use warnings;

use Fcntl qw(SEEK_SET);
use FindBin;
use List::Util  qw(max);
use Time::HiRes qw(CLOCK_MONOTONIC clock_gettime sleep time);

my ($round_trip_ms, $flush_us, $read_us) = (1.5, 1000, 1000);

my $notice_s = 0.2;     # a new stretch is announced this long before it begins
my $margin_s = 0.01;    # between the change of the clocks and that of the network

# The layout of Zone in zone.c, in 64-bit words.
my %word = (
	counters => 0, has_slow_clocks => 2, flush_us => 4, read_us => 5,
	last_period => 6, periods => 7);
my ($period_words, $periods_max, $zone_bytes) = (3, 255, 1 << 19);

sub zone_write
{
	my ($zone, $word, @values) = @_;

	sysseek $zone->{file}, 8 * $word, SEEK_SET;
	syswrite $zone->{file}, pack 'q*', @values or die "$zone->{path}: $!";
	return;
}

# Returns the flushes and the slow page reads of the system so far.
sub zone_counters
{
	my ($zone) = @_;

	sysseek $zone->{file}, 8 * $word{counters}, SEEK_SET;
	sysread $zone->{file}, my $bytes, 16 or die "$zone->{path}: $!";
	return unpack 'q2', $bytes;
}

# Servers run in the zone if they start with its "environment" and use its "network".  The disk has
# no delays at first.  The network always has its delay, because nodes remember the shortest one.
sub make_zone
{
	my ($name, $has_slow_clocks) = @_;
	my ($library, $path) = map { "$ENV{BENCH_WORK}/$_" } 'zone.so', "$name.zone";
	my $zone = {
		path        => $path,
		network     => make_network(3, 1),
		environment => { LD_PRELOAD => $library, BENCH_ZONE => $path },
		period      => { number => 0, since_ns => 0, lag_ns => 0, stretch => 1 } };

	run(qw(cc -O2 -D_GNU_SOURCE -shared -fPIC -o), $library, "$FindBin::RealBin/zone.c")
	  if !-e $library;
	run('truncate', "--size=$zone_bytes", $path);
	open $zone->{file}, '+<', $path or die "$path: $!";
	zone_write($zone, $word{has_slow_clocks}, $has_slow_clocks,
		1e9 * (time() - clock_gettime(CLOCK_MONOTONIC)));
	zone_write($zone, $word{periods}, 0, 0, 1);
	set_round_trip($zone->{network}, $round_trip_ms);
	return $zone;
}

sub zone_set_disk
{
	my ($zone, %is_slow) = @_;
	return zone_write($zone, $word{flush_us},
		$is_slow{flushes} ? $flush_us : 0, $is_slow{reads} ? $read_us : 0);
}

sub zone_add_period
{
	my ($zone, $since_ns, $stretch) = @_;
	my $old     = $zone->{period};
	my $elapsed = $since_ns - $old->{since_ns};
	my $new     = {
		number   => $old->{number} + 1,
		since_ns => $since_ns,
		lag_ns   => $old->{lag_ns} + $elapsed - int($elapsed / $old->{stretch}),
		stretch  => $stretch };

	die "the stretch has changed too often\n" if $new->{number} >= $periods_max;
	zone_write($zone, $word{periods} + $period_words * $new->{number},
		@$new{qw(since_ns lag_ns stretch)});
	zone_write($zone, $word{last_period}, $new->{number});
	$zone->{period} = $new;
	return;
}

# Changes the stretch of the zones, which must all have the same.  The network slows before the
# clocks and speeds up after them, so that no node measures too short a round trip.
sub zones_stretch
{
	my ($stretch, @zones) = @_;
	return if !@zones;
	my $since_s   = clock_gettime(CLOCK_MONOTONIC) + $notice_s;
	my $network_s = $since_s + ($stretch > $zones[0]{period}{stretch} ? -$margin_s : $margin_s);

	zone_add_period($_, int(1e9 * $since_s), $stretch) for @zones;
	sleep max(0, $network_s - clock_gettime(CLOCK_MONOTONIC));
	set_round_trip($_->{network}, $round_trip_ms * $stretch) for @zones;
	sleep $margin_s;
	return;
}

1;
