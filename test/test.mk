# The targets for tests, packages and benchmarks; included by the Makefile.
#
# test/README.md says what to run when, and docs/internals/testing.md describes each target.
# They need only bash, perl and make to begin with: each script installs the missing packages first.

.PHONY: deps demo demo-stop test test-slow-nodes soak test-versions test-asserts check-postgres check-apps check-random deb dist test-packages test-container test-bare bench bench-group bench-transfer bench-sql lint

deps:
	@bash test/deps test

demo:
	@bash test/demo start

demo-stop:
	@bash test/demo stop

test:
	@bash test/run main

.PHONY: test-all test-rest
test-all test-rest:
	@bash test/run $(@:test-%=%)

test-slow-nodes:
	@MG_LAG_MS=$${MG_LAG_MS:-80} TIER=tap bash test/run all

.PHONY: docs

docs:
	@bash test/deps docs
	@bash site/render

.PHONY: test-prometheus test-page test-lock-tools

test-prometheus:
	@bash test/deps test prometheus
	@TESTS=test/monitoring/prometheus.pl bash test/run

test-page:
	@bash test/deps test chromium chromium-driver
	@TESTS=test/monitoring/page.pl bash test/run

test-lock-tools:
	@bash test/deps test check-postgres pg-activity pgbadger
	@TESTS=test/monitoring/lock_tools.pl bash test/run

.PHONY: test-pgbackrest

test-pgbackrest:
	@bash test/deps test pgbackrest
	@TESTS=test/backup/pgbackrest.pl bash test/run

.PHONY: test-extensions

test-extensions:
	@bash test/extensions/run

.PHONY: test-pools

test-pools:
	@bash test/pools/run

soak:
	@MG_FILE_SECONDS=$$(($${MG_SOAK_SECONDS:-1200} + 1800)) TESTS=test/soak.pl bash test/run

.PHONY: release-check check-next

release-check:
	@perl test/checks/run gate

check-next:
	@perl test/checks/run next

test-versions:
	@bash test/versions

.PHONY: test-major-upgrade

test-major-upgrade:
	@command -v micromamba >/dev/null || { echo "$@ needs micromamba to install both versions" >&2; exit 2; }
	@VERSIONS="$${VERSIONS:-18 19}" TIER=tap TESTS="145 355 356" bash test/versions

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
bench-release: export BENCH_RELEASE ?= 1.7
bench-release: export BENCH_FILTER ?= ^loopback|^zones .* one-node
bench-release:
	@BENCH_SYSTEMS='mgrepl-baseline mgrepl' BENCH_ALTERNATE=1 bash test/bench/run

bench-loopback: export BENCH_FILTER ?= ^compare .* (8|9|63)$$|^distance|^slot|^sequences|^groups
bench-loopback:
	@bash test/bench/run

# Flushes would distort the estimate, so the files are on tmpfs.  Those of "memory" are too large.
.PHONY: bench-critical
bench-critical: export BENCH_DIR ?= $(if $(filter memory,$(BENCH_PART)),,/dev/shm)
bench-critical:
	@BENCH_FILTER='^critical' bash test/bench/run

.PHONY: bench-survey
bench-survey: export BENCH_DIR ?= /dev/shm
bench-survey:
	@BENCH_FILTER='^survey' bash test/bench/run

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
