# The simulator; included by test/test.mk.  docs/internals/simulator.md
#
#   make sim SEEDS=500 FIRST=1     the seeds that once failed, then these
#   make sim SAN=1                 with AddressSanitizer and UndefinedBehaviorSanitizer
#   make sim-canaries              each deliberate bug in the core must be found
#   make sim-mutations             so must many more (hours)
#   build/mgsim --seed 7 --trace   one seed, told line by line
#   build/mgsim --replay FILE      one node, with what it was told elsewhere
#
# It links the core, src/host/replica.c and journal.c: the objects that ship, or for SAN those of its own.

SEEDS ?= 500
FIRST ?= 1
THIN_SEEDS ?= 20
SITE_SEEDS ?= 20
LOCK_SEEDS ?= 32
ONCE_FAILED ?= test/sim/once-failed.txt

SIM_CORE := $(wildcard src/core/*.c src/core/*/*.c)
SIM_SRC := $(wildcard test/sim/*.c test/sim/*/*.c)

# The core with its own flags, optimised.
SIM_CFLAGS = $(PURE_CFLAGS) -D_GNU_SOURCE -Itest $(filter -g%,$(USER_CFLAGS)) $(SIM_DEFINES)
SIM_DIR = build/sim/plain
SIM_PROGRAM = build/mgsim
ifneq ($(SAN),)
SIM_DIR = build/sim/san
SIM_PROGRAM = build/mgsim-san
SIM_CFLAGS += -fsanitize=address,undefined -fno-sanitize-recover=all
endif

SIM_FROM = $(if $(SAN)$(SIM_DEFINES),$(SIM_DIR),build)
SIM_OBJECTS = $(SIM_CORE:src/%.c=$(SIM_FROM)/%.o) $(SIM_FROM)/host/replica.o $(SIM_FROM)/host/journal.o $(SIM_SRC:test/%.c=$(SIM_DIR)/%.o)

.PHONY: sim mgsim sim-canaries sim-mutations

SIM_COMPILE := $(CC) $(SIM_CFLAGS)
$(eval $(call record,SIM_COMPILE,$(SIM_DIR)/flags))

$(SIM_DIR)/core/%.o: src/core/%.c $(SIM_DIR)/flags
	@mkdir -p $(@D)
	$(CC) $(SIM_CFLAGS) $(DEPFLAGS) -c -o $@ $<

$(SIM_DIR)/host/%.o: src/host/%.c $(SIM_DIR)/flags
	@mkdir -p $(@D)
	$(CC) $(SIM_CFLAGS) $(DEPFLAGS) -c -o $@ $<

$(SIM_DIR)/sim/%.o: test/sim/%.c $(SIM_DIR)/flags
	@mkdir -p $(@D)
	$(CC) $(SIM_CFLAGS) $(DEPFLAGS) -c -o $@ $<

$(SIM_PROGRAM): $(SIM_OBJECTS)
	@mkdir -p $(@D)
	$(CC) $(SIM_CFLAGS) $(BUILD_LDFLAGS) -o $@ $^

mgsim: $(SIM_PROGRAM)

sim: $(SIM_PROGRAM)
	$(SIM_PROGRAM) $(addprefix --list ,$(ONCE_FAILED)) --seeds $(SEEDS) --first $(FIRST)
	$(SIM_PROGRAM) --thin --seeds $(THIN_SEEDS) --first $(FIRST) --quiet
	$(SIM_PROGRAM) --sites --seeds $(SITE_SEEDS) --first $(FIRST) --quiet
	$(SIM_PROGRAM) --locks --seeds $(LOCK_SEEDS) --first $(FIRST) --quiet

sim-canaries:
	@bash test/deps test
	@MAKE="$(MAKE)" perl test/sim/mutations canaries

sim-mutations:
	@bash test/deps test
	@MAKE="$(MAKE)" perl test/sim/mutations
