# Each rule of src/pg/node/error_policy.c decides the case for which it exists, and no combination
# of error and circumstances breaks an invariant.  The test compiles the table into a program.

use strict;
use warnings;

use FindBin;
use PostgreSQL::Test::Utils;
use Test::More;

my @phases  = qw(STATEMENT BEFORE_TURN TURN DRAFT TRIAL STEP);
my @classes = qw(CONFLICT CANCELED DISK_FULL RESOURCE IN_USE MACHINE READ_FAILED DAMAGE PERMANENT
  TIMEOUT READER EXIT DIFFERENCE);
my @ifs     = qw(NO_VOLUME UNFIT DESYNCED FULL_MINORITY DOUBTED DAMAGED IO_IS_RECENT HAS_DONOR
  OTHER_RULES);
my @actions = qw(RETRY WORK_AROUND AWAIT_TURN WAIT VOTE LEAVE ABSTAIN OBJECT REFUSE);
my %bit     = map { $ifs[$_] => 1 << $_ } 0 .. $#ifs;

# The class, SQLSTATE and further fields of an error.  Tests 176 and 420 provoke such errors.
my @errors = (
	(map { [ CONFLICT  => $_ ] } qw(40001 40P01 55P03)),
	(map { [ RESOURCE  => $_ ] } qw(53200 53300 53400 57P01 57P03 58000 58030 58P01)),
	(map { [ IN_USE    => $_ ] } qw(55006 25006)),
	(map { [ PERMANENT => $_ ] } qw(22012 23505 42501 42883 54000 55000 0A000 XX000 XX001 XX002)),
	(map { [ PERMANENT => $_, '.funcname = "exec_stmt_raise"' ] } qw(40001 53100 57014 F0000)),
	(map { [ RESOURCE  => $_, '.saved_errno = ENOMEM' ] } qw(2201B XX000)),
	[ CANCELED    => '57014' ],
	[ DISK_FULL   => '53100' ],
	[ MACHINE     => 'F0000' ],
	[ MACHINE     => '42883', '.message_id = "could not find function \"%s\" in file \"%s\""' ],
	[ RESOURCE    => '58030', '.filename = "md.c", .funcname = "mdwrite"' ],
	[ READ_FAILED => '58030', '.filename = "md.c", .funcname = "mdread"' ],
	[ DAMAGE      => '58P01', '.filename = "md.c", .funcname = "mdopenfork"' ],
	[ DAMAGE      => 'XX001', '.filename = "bufmgr.c"' ],
	[ DAMAGE      => 'XX001', '.filename = "heaptoast.c"' ],
	[ PERMANENT   => 'XX001', '.filename = "heaptoast.c", .context = "PL/pgSQL function f()"' ]);

# The phase, class and circumstances, and the action.  Each rule needs a case.
my @cases = map { [split] } split /\n/, <<'CASES';
STATEMENT    RESOURCE     -                          RETRY
STATEMENT    DAMAGE       -                          RETRY
STATEMENT    IN_USE       -                          WORK_AROUND
STATEMENT    MACHINE      -                          WORK_AROUND
STATEMENT    PERMANENT    -                          WORK_AROUND
BEFORE_TURN  CANCELED     -                          RETRY
BEFORE_TURN  PERMANENT    DOUBTED                    AWAIT_TURN
TURN         CONFLICT     -                          RETRY
TURN         DISK_FULL    DOUBTED                    WAIT
TURN         DAMAGE       NO_VOLUME,HAS_DONOR        WAIT
TURN         READ_FAILED  IO_IS_RECENT,HAS_DONOR     WAIT
TURN         READ_FAILED  HAS_DONOR                  LEAVE
TURN         READ_FAILED  DOUBTED,DAMAGED            WAIT
TURN         DAMAGE       -                          LEAVE
TURN         PERMANENT    DOUBTED                    LEAVE
TURN         PERMANENT    DESYNCED,HAS_DONOR         VOTE
DRAFT        CONFLICT     -                          RETRY
DRAFT        PERMANENT    -                          ABSTAIN
TRIAL        CANCELED     DESYNCED                   RETRY
TRIAL        PERMANENT    DESYNCED                   ABSTAIN
TRIAL        RESOURCE     OTHER_RULES,DOUBTED        REFUSE
TRIAL        RESOURCE     OTHER_RULES,NO_VOLUME      REFUSE
TRIAL        RESOURCE     OTHER_RULES,DESYNCED       ABSTAIN
TRIAL        DAMAGE       OTHER_RULES,HAS_DONOR      ABSTAIN
TRIAL        DIFFERENCE   DOUBTED,DAMAGED,HAS_DONOR  REFUSE
TRIAL        READER       DOUBTED,DAMAGED,HAS_DONOR  REFUSE
TRIAL        DISK_FULL    FULL_MINORITY              ABSTAIN
TRIAL        DISK_FULL    -                          REFUSE
TRIAL        PERMANENT    NO_VOLUME,DOUBTED          REFUSE
TRIAL        PERMANENT    NO_VOLUME,UNFIT            OBJECT
TRIAL        RESOURCE     NO_VOLUME,DOUBTED          OBJECT
TRIAL        DAMAGE       NO_VOLUME,HAS_DONOR        OBJECT
TRIAL        DAMAGE       HAS_DONOR                  ABSTAIN
TRIAL        READ_FAILED  -                          OBJECT
TRIAL        MACHINE      UNFIT                      OBJECT
TRIAL        MACHINE      -                          REFUSE
TRIAL        PERMANENT    DOUBTED,DAMAGED,HAS_DONOR  ABSTAIN
TRIAL        EXIT         DOUBTED,DAMAGED,HAS_DONOR  ABSTAIN
TRIAL        RESOURCE     DOUBTED,DAMAGED,HAS_DONOR  OBJECT
TRIAL        TIMEOUT      DOUBTED,DAMAGED,HAS_DONOR  OBJECT
TRIAL        PERMANENT    DOUBTED,DAMAGED            OBJECT
TRIAL        PERMANENT    DOUBTED,HAS_DONOR          OBJECT
TRIAL        PERMANENT    FULL_MINORITY,HAS_DONOR    REFUSE
STEP         CONFLICT     -                          RETRY
STEP         CANCELED     DOUBTED                    REFUSE
STEP         DISK_FULL    FULL_MINORITY              ABSTAIN
STEP         DISK_FULL    -                          REFUSE
STEP         DAMAGE       -                          ABSTAIN
STEP         RESOURCE     NO_VOLUME                  ABSTAIN
STEP         PERMANENT    DOUBTED                    ABSTAIN
STEP         PERMANENT    DESYNCED,HAS_DONOR         REFUSE
CASES

# ---- the program ----

# Compilation fails if an enum has changed and the lists above have not.
sub assertions
{
	my ($prefix, @names) = @_;
	return map { "_Static_assert($prefix$names[$_] == $_, \"$names[$_]\");\n" } 0 .. $#names;
}

my $tmp = PostgreSQL::Test::Utils::tempdir();
my $src = "$FindBin::RealBin/../../../src";
my $declarations = join '', assertions('MG_PHASE_', @phases, 'COUNT'),
  assertions('MG_ERROR_', @classes, 'CLASS_COUNT'), assertions('MG_ACTION_', @actions),
  map { "_Static_assert(MG_IF_$_ == $bit{$_}, \"$_\");\n" } @ifs;
my $initializers = join ",\n", map {
	sprintf q[{.sqlerrcode = MAKE_SQLSTATE('%s', '%s', '%s', '%s', '%s'), %s}], split(//, $_->[1]),
	  $_->[2] // ''
} @errors;

append_to_file("$tmp/policy.c", <<"C");
#include "postgres.h"
#include "pg/node/error_policy.h"
#undef printf

$declarations
static const ErrorData errors[] = {$initializers};

int
main(void)
{
	printf("%d\\n", mgrepl_n_error_rules);
	for (size_t i = 0; i < lengthof(errors); i++)
		printf("%d\\n", mgrepl_error_class(&errors[i]));
	for (int phase = 0; phase < MG_PHASE_COUNT; phase++)
		for (int class = 0; class < MG_ERROR_CLASS_COUNT; class++)
			for (int ifs = 0; ifs <= MG_IF_ALL; ifs++)
			{
				const MgErrorRule *rule = mgrepl_error_rule(phase, class, ifs);

				printf("%d %d %d %d %d\\n", phase, class, ifs, rule->action,
					   (int) (rule - mgrepl_error_rules));
			}
	return 0;
}
C
my @include =
  map { '-I' . (run_command([ 'pg_config', "--$_" ]))[0] } qw(includedir-server includedir);

# The linker drops the functions of these files that need a server.
system_or_bail(qw(gcc -D_GNU_SOURCE -ffunction-sections -fdata-sections), '-Wl,--gc-sections',
	@include, "-I$src", '-o', "$tmp/policy", "$tmp/policy.c",
	map { "$src/$_.c" }
	  qw(pg/node/error_policy pg/node/damage pg/patch/error_texts pg/patch/patches core/base));
open my $program, '-|', "$tmp/policy" or die "policy: $!\n";
chomp(my ($n_rules, @lines) = <$program>);
ok(close $program, 'each combination has a rule');

# ---- classes ----
is($classes[ shift @lines ], $_->[0], "class of @$_[1 .. $#$_]") for @errors;

# ---- rules ----
my %decisions;
for (@lines)
{
	my ($phase, $class, $ifs, $action, $rule) = split;
	$decisions{"$phases[$phase] $classes[$class] $ifs"} = {
		phase => $phases[$phase], class => $classes[$class], action => $actions[$action],
		rule  => $rule, map { $_ => $ifs & $bit{$_} } @ifs };
}

my %reached;
for (@cases)
{
	my ($phase, $class, $names, $action) = @$_;
	my $ifs = 0;
	$ifs |= $bit{$_} for $names =~ /\w+/g;
	my $decision = $decisions{"$phase $class $ifs"};
	is($decision->{action}, $action, "$phase, $class, $names");
	$reached{ $decision->{rule} } = 1;
}
is(join(' ', grep { !$reached{$_} } 0 .. $n_rules - 1), '', 'each rule has a case');

# ---- invariants ----

# Each decision that $applies selects has one of these actions.
sub only
{
	my ($name, $applies, @allowed) = @_;
	my %seen = map { $_->{action} => 1 } grep { $applies->() } values %decisions;
	return is(join(' ', grep { $seen{$_} } @actions), "@allowed", $name);
}

sub at { my (@names) = @_; my $phase = $_->{phase}; return grep { $_ eq $phase } @names; }
sub of { my (@names) = @_; my $class = $_->{class}; return grep { $_ eq $class } @names; }

sub is_intact { return !$_->{DOUBTED} && !of(qw(READ_FAILED DAMAGE)); }

# Whatever the state of the node's data, nothing else protects it from these.
sub must_refuse
{
	return of(qw(READER DIFFERENCE)) || (of('RESOURCE') && $_->{OTHER_RULES}) ||
	  (of('PERMANENT') && $_->{NO_VOLUME} && !$_->{UNFIT});
}

only('a statement', sub { at('STATEMENT') }, qw(RETRY WORK_AROUND));
only('no error counts before the turn', sub { at('BEFORE_TURN') }, qw(RETRY AWAIT_TURN));
only('the turn', sub { at('TURN') }, qw(RETRY WAIT VOTE LEAVE));
only('a draft without a trial is not refused', sub { at('DRAFT') }, qw(RETRY ABSTAIN));
only('a trial', sub { at('TRIAL') }, qw(RETRY ABSTAIN OBJECT REFUSE));
only('a step', sub { at('STEP') }, qw(RETRY ABSTAIN REFUSE));
only('a conflict is always retried', sub { of('CONFLICT') }, 'RETRY');
only('a transient error evicts no node',
	sub { at('TURN') && of(qw(CANCELED DISK_FULL RESOURCE IN_USE MACHINE)) }, qw(RETRY WAIT));
only('nor does a missing volume', sub { at('TURN') && $_->{NO_VOLUME} }, qw(RETRY WAIT));
only('an intact node does not leave without a vote',
	sub { at('TURN') && is_intact() }, qw(RETRY WAIT VOTE));
only('and does not abstain from a writeset that would evict it',
	sub { at('TRIAL') && is_intact() && !$_->{DAMAGED} && !$_->{DESYNCED} && !of('DISK_FULL') },
	qw(RETRY OBJECT REFUSE));
only('another node starts no vote', sub { at('TURN') && !is_intact() }, qw(RETRY WAIT LEAVE));
only('and refuses no transaction that it need not',
	sub { at('TRIAL') && !is_intact() && !must_refuse() }, qw(RETRY ABSTAIN OBJECT));
only('nor a step', sub { at('STEP') && !is_intact() && !of('CANCELED') }, qw(RETRY ABSTAIN));
only('only the operator overrules a necessary refusal',
	sub { at('TRIAL') && must_refuse() && !$_->{DESYNCED} }, 'REFUSE');
only('a majority without a donor is not sacrificed',
	sub { at('TRIAL') && !$_->{HAS_DONOR} && !$_->{DESYNCED} && !of('DISK_FULL') },
	qw(RETRY OBJECT REFUSE));

done_testing();
