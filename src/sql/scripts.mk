# The extension's SQL scripts; included by the Makefile.  docs/internals/releases.md describes a release.

SQL_PARTS = $(addprefix src/sql/,mgrepl.sql check.sql local.sql voters.sql turn.sql admission.sql rotate.sql identity.sql token.sql health.sql conditions.sql databases.sql settings.sql advice.sql skipped.sql verify.sql locks.sql sessions.sql slots.sql conflicts.sql)
SQL_PARTS += src/sql/statistics.sql
SQL_PARTS += $(addprefix src/pg/groups/,query.sql map.sql resolve.sql history.sql checkpoint.sql monitor/deadlock.sql monitor.sql)
SQL_PARTS += $(addprefix src/pg/groups/schema/,dependents.sql convert.sql send_rows.sql reference.sql move.sql move_copy.sql move_progress.sql convert_online.sql foreign_keys.sql objects.sql concurrent.sql ddl.sql)
SQL_PARTS += src/pg/groups/monitor/group_conditions.sql
SQL_PARTS += src/sql/rights.sql

SQL_RELEASES = 1.0 1.1 1.2 1.3 1.4 1.5 1.6 1.7
# A join by dump installs the donor's version, so the last release can still be installed.
SQL_LAST_RELEASE = $(lastword $(SQL_RELEASES))
# Outside the main database, updates are replicated.  So a member of the last release, or a log, can
# ask for an update from one of these versions to that release.
SQL_REPLICATED_RELEASES = 1.4 1.5 1.6
SQL_SCRIPTS = build/mgrepl--$(SQL_LAST_RELEASE).sql build/mgrepl--$(OWN_VERSION).sql

build/mgrepl--$(OWN_VERSION).sql: $(SQL_PARTS)
	@mkdir -p $(@D)
	cat $^ >$@

build/mgrepl--%.sql: src/sql/released/mgrepl--%.sql
	@mkdir -p $(@D)
	cp $< $@

# $(call is_later,A,B) is not empty if version A is later than version B.
is_later = $(filter-out $(2),$(lastword $(sort $(1) $(2))))

# $(call update_steps,FROM,TO): the files in updates/ for the versions after FROM, up to TO.
update_steps = $(foreach version,$(SQL_RELEASES) $(OWN_VERSION), \
	$(if $(call is_later,$(version),$(1)),$(if $(call is_later,$(version),$(2)),, \
		$(wildcard src/sql/updates/$(version).sql))))

# An update script is the installation script of its target version, changed to replace existing
# objects, followed by the changes that CREATE OR REPLACE cannot make.
define update_script
SQL_SCRIPTS += build/mgrepl--$(1)--$(2).sql
build/mgrepl--$(1)--$(2).sql: build/mgrepl--$(2).sql $(call update_steps,$(1),$(2)) src/sql/updates/privileges.sql
	sed -e 's/"CREATE EXTENSION mgrepl"/"ALTER EXTENSION mgrepl UPDATE"/' -e '/^CREATE SCHEMA /d' \
		-e 's/^CREATE \(FUNCTION\|VIEW\|PROCEDURE\) /CREATE OR REPLACE \1 /' $$^ >$$@
endef

$(foreach from,$(SQL_RELEASES),$(eval $(call update_script,$(from),$(OWN_VERSION))))
$(foreach from,$(SQL_REPLICATED_RELEASES),$(eval $(call update_script,$(from),$(SQL_LAST_RELEASE))))
