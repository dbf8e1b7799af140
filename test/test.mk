# Targets for people; included by the Makefile.
#
# None of them needs anything but bash and make to begin with: each script
# installs the missing packages first and calls make again for the build.
#
#   make test                        each feature and each promise; test-quick is another name
#   make test-all                    all but the long tests, with the linters; CI's test-rest omits "make test" and the slow files
#   make test TIER=unit              one tier: lint unit sim build regress pgtap tap
#   make test TESTS="ddl 002"        these TAP tests only: by folder, number or path
#   make test MG_MODE=optimistic     in optimistic mode, where a test does not choose one
#   make test-long                   all tests, with more rounds where a test has rounds, and the fuzzers and canaries
#   make test-slow-nodes             the TAP tests with background workers that come late: finds tests that do not wait
#   make docs                        the manual as a site in build/site; fails on a broken link
#   make test-prometheus             the metrics, alert rules and dashboard, with promtool and Prometheus
#   make test-pgbackrest             backup and restore with pgBackRest
#   make test-pools                  six connection pools see no error during a rolling restart
#   make test-memcheck               two nodes under valgrind
#   make test-page                   the status page in Chromium
#   make test-databases              load in five databases while others come and go and nodes are killed
#   make test-followers              a server feeds a cluster, which feeds a standby cluster, through 30 faults
#   make test-groups                 sharded tables, with faults and moves under load
#   make release-check               the gate before a release; resumes after a fix
#   make check-next                  the long check whose last pass is oldest, for at most 45 minutes
#   make soak                        20 minutes of light load: nothing grows
#   make test-versions               "make test" on other versions of PostgreSQL
#   make test-maintenance            rolling restarts, full disks, new keys and passwords
#   make test-major-upgrade          a rolling restart, then PostgreSQL 15 to 18 in place, behind HAProxy
#   make test-upgrade                only the tests of upgrades from earlier releases
#   make test-upgrade-latest         only those from the latest release
#   make test-asserts                "make test" on a PostgreSQL with assertions; TESTS=all for the other files
#   make test-lto                    the same on one that is built as Ubuntu and RHEL build it
#   make server-diff OLD=dir NEW=dir   the internals that differ between two PostgreSQL source trees; DIFF=1, ONLY="portal DoCopy"
#   make check-postgres              PostgreSQL's own regression and isolation suites on a cluster
#   make check-apps                  real applications on a cluster: ORMs, their migrations, queues, poolers; ONLY="django knex"
#   make check-random SEEDS=20 FIRST=1   statements at random, on a cluster as on one server
#   make check-differential MINUTES=30   concurrent workloads, as on one server; or SEEDS=20 FIRST=1 LENGTHS="1 100"
#   make check-operations SEEDS=30 FIRST=1   commands and mishaps at random lose no row; ONLY=each raises every condition
#   make check-bystanders            long statements delay only whom they delay on one server; ONLY=attach/partitioned
#   make check-operations check-bystanders LAYOUT=sharded   the same with node groups
#   make deb                         Debian packages, in build/deb
#   make test-packages               they install on a clean Debian, and the README's steps work there
#   make test-systemd test-rpm test-pgxn test-helm test-image test-kubernetes   the other packages; see test/packaging/README.md
#   make test-bare                   make demo in a minimal Debian 13, or DEBIAN=12; with TARGETS="demo test", the tests too
#   make test-arm64                  cross-compiles for ARM64; the unit tests and three nodes under QEMU
#   make bench                       three availability zones, beside Galera and quorum standbys
#   make bench-release               the same loads against release 1.6, also on loopback
#   make bench-loopback              the CPU cost of small transactions, and the other loads of the performance page
#   make bench BENCH_FILTER=large    one transaction of 1,000,000 rows beside small ones
#   make bench BENCH_FILTER=compare  against Galera and synchronous standbys, with sysbench
#   make bench-group                 ordering alone; how long a fault is felt
#   make bench-transfer              nodes that come and go: catching up, copying
#   make bench-join                  mgreplctl join of 10 GB under load, against pg_basebackup
#   make bench-sql                   what statements hold up, what numbers and row locks cost
#   make bench-sql BENCH_PART=long_work BENCH_SIZE=10   only long work, beside one server, at ten times the size
#   make bench-large-table           a backfill, an index and a new partition for 10 million rows, under load

.PHONY: deps demo demo-stop test test-quick test-long test-slow-nodes soak test-versions test-upgrade test-asserts check-postgres check-apps check-random deb dist test-packages test-container test-bare bench bench-group bench-transfer bench-sql lint

deps:
	@bash test/deps test

demo:
	@bash test/demo start

demo-stop:
	@bash test/demo stop

test test-quick:
	@bash test/run main

.PHONY: test-all test-rest
test-all test-rest:
	@bash test/run $(@:test-%=%)

test-long:
	@MGREPL_LONG=1 bash test/run all
	@$(MAKE) --no-print-directory fuzz sim-canaries

test-slow-nodes:
	@MG_LAG_MS=$${MG_LAG_MS:-80} TIER=tap bash test/run all

.PHONY: docs

docs:
	@bash test/deps docs
	@bash site/render

.PHONY: test-prometheus test-page

test-prometheus:
	@bash test/deps test prometheus
	@TESTS=test/monitoring/prometheus.pl bash test/run

test-page:
	@bash test/deps test chromium chromium-driver
	@TESTS=test/monitoring/page.pl bash test/run

.PHONY: test-memcheck test-pgbackrest

test-memcheck:
	@TESTS=008 bash test/run

test-pgbackrest:
	@bash test/deps test pgbackrest
	@TESTS=test/backup/pgbackrest.pl bash test/run

.PHONY: test-pools

test-pools:
	@bash test/pools/run

.PHONY: test-databases

test-databases:
	@TESTS="test/databases.pl 245 351" bash test/run

.PHONY: test-followers

test-followers:
	@MG_FAULTS=$${MG_FAULTS:-30} TESTS=337 bash test/run

.PHONY: test-groups

test-groups:
	@TESTS=groups bash test/run

soak:
	@MG_FILE_SECONDS=$$(($${MG_SOAK_SECONDS:-1200} + 1800)) TESTS=test/soak.pl bash test/run

.PHONY: release-check check-next

release-check:
	@perl test/checks/run gate

check-next:
	@perl test/checks/run next

test-versions:
	@bash test/versions

.PHONY: test-maintenance test-major-upgrade

test-maintenance:
	@MGREPL_LONG=1 TESTS="353 360 362 483" bash test/run

test-major-upgrade:
	@command -v micromamba >/dev/null || { echo "$@ needs micromamba to install both versions" >&2; exit 2; }
	@VERSIONS=$${VERSIONS:-18} TIER=tap TESTS="145 355 356" bash test/versions

test-upgrade:
	@TESTS=upgrade bash test/run

.PHONY: test-upgrade-latest
test-upgrade-latest:
	@TESTS=$$(grep -lF "MgRelease->new('$$(awk 'END { print $$1 }' test/upgrade/releases.txt)')" test/t/*/*.pl) && \
		TESTS="$$TESTS 137" bash test/run

.PHONY: test-lto
test-asserts test-lto:
	@SOURCE="$(SOURCE)" bash test/server-builds $(@:test-%=%) $(TARGET)

.PHONY: server-diff
server-diff:
	@perl test/server-diff $(if $(DIFF),--diff) "$(OLD)" "$(NEW)" $(ONLY)

check-postgres:
	@SOURCE="$(SOURCE)" bash test/postgres/run

check-apps:
	@ONLY="$(ONLY)" bash test/apps/run

check-random:
	@ONLY=random bash test/apps/run

.PHONY: check-differential

# The default of SEEDS is the simulator's, which would take hours here.
check-differential: SEEDS = 20
check-differential:
	@SEEDS=$(SEEDS) FIRST=$(FIRST) MINUTES=$(MINUTES) LENGTHS="$(LENGTHS)" TESTS=310 \
		MG_FILE_SECONDS=$$((900 + $(if $(MINUTES),60 * $(MINUTES),300 * $(SEEDS)))) bash test/run

.PHONY: check-operations

# LAYOUT=sharded selects the variants of these two tests that have node groups.
is_sharded = $(filter sharded sharded/%,$(LAYOUT) $(ONLY))

check-operations: SEEDS = 30
check-operations:
	@SEEDS=$(SEEDS) FIRST=$(FIRST) ONLY="$(ONLY)" TESTS=$(if $(is_sharded),835,531) \
		MG_FILE_SECONDS=$$((3600 + 120 * $(SEEDS))) bash test/run

.PHONY: check-bystanders

# PART divides the cases here, not the files.
check-bystanders:
	@CASES=$(or $(CASES),all) CASES_PART=$(PART) PART= ONLY="$(ONLY)" TESTS=$(if $(is_sharded),836,560) \
		MG_FILE_SECONDS=14400 bash test/run

deb:
	@bash packaging/build-deb

# The sources as an archive, of what is committed.
dist:
	@mkdir -p build
	@git --git-dir=.git archive --prefix=mgrepl-$(OWN_VERSION)/ -o build/mgrepl-$(OWN_VERSION).tar.gz HEAD
	@echo build/mgrepl-$(OWN_VERSION).tar.gz

test-packages:
	@bash test/packages

test-container:
	@bash test/container

.PHONY: test-arm64 test-systemd test-rpm test-pgxn test-helm test-image test-kubernetes
test-arm64 test-systemd test-rpm test-pgxn test-helm test-image test-kubernetes:
	@COPT='$(USER_COPT)' bash test/packaging/$(@:test-%=%)

test-bare:
	@bash test/bare

bench:
	@bash test/bench/run

.PHONY: bench-release bench-loopback
bench-release: export BENCH_RELEASE ?= 1.6
bench-release: export BENCH_FILTER ?= ^loopback|^zones .* one-node
bench-release:
	@BENCH_SYSTEMS='mgrepl-baseline mgrepl' BENCH_ALTERNATE=1 bash test/bench/run

bench-loopback: export BENCH_FILTER ?= ^compare .* (8|9|63)$$|^distance|^slot|^sequences|^groups|^(standbys|mgrepl-one) large-(insert|update)
bench-loopback:
	@bash test/bench/run

bench-group:
	@bash test/bench/group

bench-transfer:
	@bash test/bench/transfer

.PHONY: bench-join
bench-join:
	@bash test/bench/transfer join

bench-sql:
	@bash test/bench/sql

.PHONY: bench-large-table
bench-large-table:
	@bash test/bench/sql large_table

lint:
	@bash test/deps lint
	@$(MAKE) --no-print-directory WERROR=1 all
	@bash test/lint

-include test/unit.mk
-include test/sim.mk
