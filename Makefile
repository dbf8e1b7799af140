# mgrepl - synchronous multi-master for unmodified PostgreSQL
#
#   make            core, host, extension
#   make demo       a three-node cluster on loopback (make demo-stop removes it)
#   make test       the main tests; test/test.mk lists the others
#   make bench      figures, one JSON line each
#   make lint       the rules of the house
#
# Settings, from the command line or the environment:
#
#   CFLAGS, CPPFLAGS, LDFLAGS   added after the default flags of every program and library
#   COPT=-O0                    added last, when compiling and when linking
#   HTTP=yes|no                 the HTTP endpoint; by default, built if libmicrohttpd is found
#   LINKDIR=dir                 where make install links mgreplctl; empty for no link
#   WERROR=1                    warnings are errors, until WERROR=0 or make clean
#
# The core is built without PostgreSQL's include path: a slip does not compile.

MODULE_big = mgrepl
EXTENSION = mgrepl
# docs/internals/releases.md says what a new version needs.
OWN_VERSION := $(shell sed -n "s/^default_version *= *'\(.*\)'/\1/p" mgrepl.control)
.DEFAULT_GOAL := all
include src/sql/scripts.mk
DATA_built = $(SQL_SCRIPTS)
PGFILEDESC = "mgrepl - synchronous multi-master replication"

CORE_SRC := $(wildcard src/core/*.c src/core/*/*.c)
HOST_SRC := $(wildcard src/host/*.c src/host/*/*.c)
GLUE_SRC := $(wildcard src/pg/*.c src/pg/*/*.c src/pg/*/*/*.c bgworkers/*.c bgworkers/*/*.c)

OBJS = $(GLUE_SRC:.c=.o)
CORE_LIB = build/libmgcore.a
HOST_LIB = build/libmghost.a
SST_LIB = build/libmgsst.a
BUILD_ID = build/build_id.o

PG_CONFIG ?= pg_config
PG_INCLUDE := $(shell $(PG_CONFIG) --includedir 2>/dev/null)

# "make install" installs what was built: a setting that it is not given keeps its recorded value.
INSTALL_ONLY := $(if $(filter-out install%,$(or $(MAKECMDGOALS),all)),,yes)
recorded = $(strip $(file <build/flags/$(1)))
setting = $(or $($(1)),$(USER_$(1)),$(if $(INSTALL_ONLY),$(call recorded,USER_$(1))))

# PGXS ignores these variables in the environment, and on the command line they would replace
# flags that the server's headers require, such as -fwrapv.  So they are moved to USER_*, which
# a recursive make inherits.
export USER_CFLAGS := $(call setting,CFLAGS)
export USER_CPPFLAGS := $(call setting,CPPFLAGS)
export USER_LDFLAGS := $(call setting,LDFLAGS)
export USER_COPT := $(call setting,COPT)
USER_HTTP := $(call setting,HTTP)
override undefine CFLAGS
override undefine CPPFLAGS
override undefine LDFLAGS
override undefine COPT

ifneq ($(filter-out yes no,$(USER_HTTP)),)
$(error HTTP must be "yes" or "no", not "$(USER_HTTP)")
endif

# Remembered, so that alternating "make" and "make test" does not recompile everything.
WERROR_FLAG := $(if $(WERROR),$(if $(filter-out 0 no,$(WERROR)),-Werror),$(call recorded,WERROR_FLAG))

# Each object notes the headers that it was made from, in a file beside it.
DEPFLAGS = -MMD -MP

VERSION_FLAGS = -DMGREPL_VERSION='"$(OWN_VERSION)"'

# These and -Bsymbolic-functions avoid the PLT, whose jumps are slow in a process that has just woken.
CALL_CFLAGS = -fno-semantic-interposition -fno-plt

PG_CPPFLAGS = $(DEPFLAGS) $(VERSION_FLAGS) -Isrc -I. -I$(PG_INCLUDE) -include src/pg/util/late_symbols.h
PG_CFLAGS = -std=gnu11 $(CALL_CFLAGS) -Wall -Wextra -Wshadow=compatible-local $(WERROR_FLAG) -Wno-unused-parameter -Wno-sign-compare -Wno-missing-field-initializers -Wno-declaration-after-statement -Wno-cast-function-type
SHLIB_LINK = -Wl,-Bsymbolic-functions $(BUILD_ID) $(SST_LIB) $(HOST_LIB) $(CORE_LIB) -lzmq -lsodium -lzstd -lpq -lpthread -lrt $(HTTP_LIBS) \
	$(filter -lcrypto,$(LIBS))

# Programs: the arbitrator needs no PostgreSQL, the command-line tool its client libraries.
ARBITRATOR = build/mgrepl-arbitrator
MGREPLCTL = build/mgreplctl
SCRIPTS_built = $(ARBITRATOR) $(MGREPLCTL)
SCRIPTS = src/sst/mgrepl-sst-rsync src/sst/mgrepl-sst-dump

EXTRA_CLEAN = build $(OBJS:.o=.d)

PGXS := $(shell $(PG_CONFIG) --pgxs 2>/dev/null)
# No bitcode: just-in-time inlining would gain nothing here and needs clang.
override with_llvm = no
ifneq ($(wildcard $(PGXS)),)
include $(PGXS)
else
.PHONY: all install clean
all install:
	$(error PGXS not found: install PostgreSQL's server development files, or set PG_CONFIG)
clean:
	rm -rf $(EXTRA_CLEAN) $(OBJS) mgrepl.so
endif
# The server may come from another, newer compiler than the one that is here.
CC := $(if $(shell command -v $(firstword $(CC))),$(CC),gcc)
AR := $(if $(shell command -v $(firstword $(AR))),$(AR),ar)

# ---- flags ----
# The hardening of Debian's postgres.  A level of _FORTIFY_SOURCE that the user, the server or
# the compiler has chosen takes precedence, in this order.
USER_FLAGS := $(USER_CPPFLAGS) $(USER_CFLAGS) $(USER_COPT)
USER_FORTIFY := $(findstring _FORTIFY_SOURCE,$(USER_FLAGS))
CC_FORTIFY := $(shell $(CC) -O2 -dM -E -x c /dev/null 2>/dev/null | grep _FORTIFY_SOURCE)
HARDEN_CPPFLAGS := $(if $(USER_FORTIFY)$(CC_FORTIFY),,-D_FORTIFY_SOURCE=2)
HARDEN_CFLAGS = -fstack-protector-strong -Wformat -Werror=format-security
HARDEN_LDFLAGS = -Wl,-z,relro -Wl,-z,now

# For the code that PGXS does not compile and link.
BUILD_CFLAGS = $(HARDEN_CPPFLAGS) $(HARDEN_CFLAGS) $(USER_FLAGS)
BUILD_LDFLAGS = -pie $(HARDEN_LDFLAGS) $(USER_CFLAGS) $(USER_LDFLAGS) $(USER_COPT)

WITH_HTTP := $(filter yes,$(or $(USER_HTTP),$(shell $(CC) -I$(PG_INCLUDE) $(USER_FLAGS) \
	-include microhttpd.h -E -x c /dev/null >/dev/null 2>&1 && echo yes)))
HTTP_LIBS = $(if $(WITH_HTTP),-lmicrohttpd)

override CPPFLAGS := $(if $(findstring _FORTIFY_SOURCE,$(CPPFLAGS) $(CFLAGS)),,$(HARDEN_CPPFLAGS)) \
	$(filter-out $(if $(USER_FORTIFY),-D_FORTIFY_SOURCE%),$(CPPFLAGS)) \
	$(if $(WITH_HTTP),-DMGREPL_HTTP) $(USER_CPPFLAGS)
override CFLAGS := $(HARDEN_CFLAGS) $(filter-out -Wmissing-variable-declarations,$(CFLAGS)) \
	$(USER_CFLAGS) $(USER_COPT)
override LDFLAGS := $(HARDEN_LDFLAGS) $(LDFLAGS) $(USER_LDFLAGS)

# $(eval $(call record,NAME[,FILE])): FILE, by default build/flags/NAME, holds the value of the
# variable NAME.  It is rewritten only when the value changes, so targets can depend on it.
define record
ifneq ($$(strip $$($(1))),$$(strip $$(file <$(or $(2),build/flags/$(1)))))
$(or $(2),build/flags/$(1)): FORCE
endif
$(or $(2),build/flags/$(1)):
	@mkdir -p $$(@D)
	@printf '%s\n' '$$(subst ','\'',$$(strip $$($(1))))' >$$@
endef

.PHONY: FORCE
FORCE:

# The page of the HTTP endpoint, as a text in C.
build/page.h: bgworkers/page.html
	@mkdir -p $(@D)
	sed 's/[\\"]/\\&/g; s/^/"/; s/$$/\\n"/' $< >$@

bgworkers/http.o: build/page.h

# For make test-slow-nodes only.
bgworkers/%.o: override CPPFLAGS += $(if $(MG_LAG_MS),-DMGREPL_LAG_MS=$(MG_LAG_MS))

# ---- core and host: plain C11, no PostgreSQL ----
PURE_CFLAGS = -std=c11 -O2 -g -fPIC $(CALL_CFLAGS) -fno-omit-frame-pointer -Wall -Wextra $(WERROR_FLAG) -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Isrc
HOST_CFLAGS = $(PURE_CFLAGS) -D_GNU_SOURCE -pthread

build/core/%.o: src/core/%.c build/flags/COMPILE
	@mkdir -p $(@D)
	$(CC) $(PURE_CFLAGS) $(BUILD_CFLAGS) $(DEPFLAGS) -c -o $@ $<

build/host/%.o: src/host/%.c build/flags/COMPILE
	@mkdir -p $(@D)
	$(CC) $(HOST_CFLAGS) $(BUILD_CFLAGS) $(DEPFLAGS) -c -o $@ $<

$(CORE_LIB): $(CORE_SRC:src/core/%.c=build/core/%.o)
	@rm -f $@
	$(AR) rcs $@ $^

$(HOST_LIB): $(HOST_SRC:src/host/%.c=build/host/%.o)
	@rm -f $@
	$(AR) rcs $@ $^

# ---- for the extension and mgreplctl: with PostgreSQL's client library ----
PROGRAM_CFLAGS = $(HOST_CFLAGS) $(VERSION_FLAGS)

build/sst/%.o: src/sst/%.c build/flags/COMPILE build/flags/SERVER
	@mkdir -p $(@D)
	$(CC) $(PROGRAM_CFLAGS) -I$(PG_INCLUDE) $(BUILD_CFLAGS) $(DEPFLAGS) -c -o $@ $<

$(SST_LIB): $(patsubst src/%.c,build/%.o,$(wildcard src/sst/*.c))
	@rm -f $@
	$(AR) rcs $@ $^

# ---- the commit: one small object, so that a new commit recompiles nothing else ----
BUILD_COMMIT := $(or $(shell sh packaging/commit 2>/dev/null),unknown)

build/build_id.c: build/flags/BUILD_COMMIT
	printf '#include "host/os/build_id.h"\nconst char mg_build_commit[] = "%s";\n' '$(BUILD_COMMIT)' >$@

$(BUILD_ID): build/build_id.c build/flags/COMPILE
	$(CC) $(PURE_CFLAGS) $(BUILD_CFLAGS) $(DEPFLAGS) -c -o $@ $<

# ---- programs ----
ARBITRATOR_OBJS := $(patsubst src/%.c,build/%.o,$(wildcard src/arbitrator/*.c))
MGREPLCTL_OBJS := $(patsubst src/%.c,build/%.o,$(wildcard src/cli/*.c src/cli/*/*.c))

build/arbitrator/%.o: src/arbitrator/%.c build/flags/COMPILE mgrepl.control
	@mkdir -p $(@D)
	$(CC) $(PROGRAM_CFLAGS) $(BUILD_CFLAGS) $(DEPFLAGS) -c -o $@ $<

# PostgreSQL's headers define types such as "text", which local variables may shadow.
CLI_CFLAGS := $(filter-out -Wshadow,$(PROGRAM_CFLAGS)) -Wshadow=local -Wno-unused-parameter \
	-isystem $(shell $(PG_CONFIG) --includedir-server 2>/dev/null) -I$(PG_INCLUDE) \
	-isystem $(shell $(PG_CONFIG) --pkgincludedir 2>/dev/null)/internal

# Debian keeps these libraries with each version's server, and other builds in their libdir.
FRONTEND_LIBS = libpgfeutils.a libpgcommon.a libpgport.a
vpath libpg%.a $(shell $(PG_CONFIG) --pkglibdir --libdir 2>/dev/null)

build/cli/%.o: src/cli/%.c build/flags/COMPILE build/flags/SERVER
	@mkdir -p $(@D)
	$(CC) $(CLI_CFLAGS) $(BUILD_CFLAGS) $(DEPFLAGS) -c -o $@ $<

$(ARBITRATOR): $(ARBITRATOR_OBJS) $(BUILD_ID) $(HOST_LIB) $(CORE_LIB) build/flags/LINK
	$(CC) $(BUILD_LDFLAGS) -o $@ $(filter %.o %.a,$^) -lzmq -lsodium -lzstd -lpthread

$(MGREPLCTL): $(MGREPLCTL_OBJS) $(BUILD_ID) $(SST_LIB) $(HOST_LIB) $(CORE_LIB) $(FRONTEND_LIBS) build/flags/LINK
	$(CC) $(BUILD_LDFLAGS) -o $@ $(filter %.o %.a,$^) -lpq -lzmq -lsodium -lzstd -larchive -llz4 -lz -lpthread -lm

# PGDG's RPM packages keep libpq outside the linker's default path.  -Xlinker puts the directory
# after that path, because it can have other libraries that the loader would not find.
$(MGREPLCTL): private BUILD_LDFLAGS += $(addprefix -Xlinker -L,$(shell $(PG_CONFIG) --libdir))

# PGXS would look for the installed programs in $(bindir)/build.
.PHONY: uninstall-programs
uninstall: uninstall-programs
uninstall-programs:
	rm -f $(addprefix '$(DESTDIR)$(bindir)'/,$(notdir $(SCRIPTS_built) $(SCRIPTS)))

PREFIX ?= /usr/local

# The bindir of a system-wide PostgreSQL is usually not on the PATH, so mgreplctl gets a link there.
# A copy would not find the programs beside it.  A private installation changes nothing outside its
# own directories.
SYSTEM_BINDIR = $(filter-out /usr/bin /usr/local/bin,$(filter /usr/% /opt/%,$(bindir)))
LINKDIR ?= $(if $(SYSTEM_BINDIR),$(PREFIX)/bin)
CTL_LINK = $(DESTDIR)$(LINKDIR)/mgreplctl

.PHONY: install-link uninstall-link install-http-note
install: install-link install-http-note
uninstall: uninstall-link

ifneq ($(filter-out $(abspath $(bindir)),$(abspath $(LINKDIR))),)
# The owner of a PostgreSQL below /opt may lack the permission.  That need not fail the installation.
install-link: all
	mkdir -p '$(DESTDIR)$(LINKDIR)' && ln -sfT '$(bindir)/mgreplctl' '$(CTL_LINK)' || \
		echo 'note: mgreplctl is not linked; add $(bindir) to your PATH' >&2

# The link may belong to the installation for another PostgreSQL by now.
uninstall-link:
	[ "$$(readlink '$(CTL_LINK)')" != '$(bindir)/mgreplctl' ] || rm '$(CTL_LINK)'
endif

ifeq ($(WITH_HTTP)$(USER_HTTP),)
install-http-note: all
	@echo 'note: without libmicrohttpd, this build has no /health, /metrics or status page' >&2
endif

# For a machine without PostgreSQL: the arbitrator, its unit for systemd and an
# example of its configuration.
.PHONY: install-arbitrator
install-arbitrator: $(ARBITRATOR)
	install -d $(DESTDIR)$(PREFIX)/bin $(DESTDIR)$(PREFIX)/lib/systemd/system $(DESTDIR)$(PREFIX)/share/doc/mgrepl
	install -m 755 $(ARBITRATOR) $(DESTDIR)$(PREFIX)/bin/
	sed 's|@bindir@|$(PREFIX)/bin|; s|@docdir@|$(PREFIX)/share/doc/mgrepl|' src/arbitrator/mgrepl-arbitrator.service.in \
		>$(DESTDIR)$(PREFIX)/lib/systemd/system/mgrepl-arbitrator.service
	chmod 644 $(DESTDIR)$(PREFIX)/lib/systemd/system/mgrepl-arbitrator.service
	install -m 644 src/arbitrator/mgrepl-arbitrator.conf $(DESTDIR)$(PREFIX)/share/doc/mgrepl/

# Manual page and completion of mgreplctl, from what it tells itself.
build/mgreplctl.1: $(MGREPLCTL) packaging/man
	bash packaging/man $(MGREPLCTL) >$@

.PHONY: install-docs
install-docs: build/mgreplctl.1
	install -d $(DESTDIR)$(PREFIX)/share/man/man1 $(DESTDIR)$(PREFIX)/share/bash-completion/completions
	install -m 644 build/mgreplctl.1 $(DESTDIR)$(PREFIX)/share/man/man1/
	install -m 644 packaging/mgreplctl.bash $(DESTDIR)$(PREFIX)/share/bash-completion/completions/mgreplctl

mgrepl.so: $(BUILD_ID) $(CORE_LIB) $(HOST_LIB) $(SST_LIB) build/flags/LINK

# ---- what was built with other flags, or for another server, is rebuilt ----
COMPILE := $(CC) $(HOST_CFLAGS) $(BUILD_CFLAGS)
LINK := $(CC) $(BUILD_LDFLAGS)
SERVER := $(shell $(PG_CONFIG) --version --pgxs 2>/dev/null) $(VERSION_FLAGS)
EXTENSION_COMPILE := $(CC) $(CFLAGS) $(filter-out $(DEPFLAGS),$(CPPFLAGS)) $(MG_LAG_MS)
SETTINGS = USER_CFLAGS USER_CPPFLAGS USER_LDFLAGS USER_COPT USER_HTTP WERROR_FLAG

$(foreach name,COMPILE LINK SERVER EXTENSION_COMPILE BUILD_COMMIT $(SETTINGS),$(eval $(call record,$(name))))

$(OBJS): build/flags/EXTENSION_COMPILE build/flags/SERVER
build/flags/COMPILE: | $(addprefix build/flags/,$(SETTINGS))

include test/test.mk

DEP_FILES := $(wildcard $(OBJS:.o=.d)) $(shell find build -name '*.d' 2>/dev/null)
-include $(DEP_FILES)

# Without these empty rules, make spends half of its time on searching for ways to remake the files.
$(DEP_FILES) $(CORE_SRC) $(HOST_SRC) $(GLUE_SRC): ;
%:: %,v
%:: RCS/%,v
%:: RCS/%
%:: s.%
%:: SCCS/s.%
