# The extension's SQL scripts; included by the Makefile.  docs/internals/releases.md describes a release.

SQL_PARTS = $(addprefix src/sql/,mgrepl.sql check.sql local.sql voters.sql turn.sql admission.sql rotate.sql identity.sql token.sql health.sql conditions.sql databases.sql settings.sql advice.sql skipped.sql verify.sql locks.sql sessions.sql slots.sql conflicts.sql)
SQL_PARTS += $(addprefix src/pg/groups/,query.sql map.sql resolve.sql history.sql checkpoint.sql monitor/deadlock.sql monitor.sql)
SQL_PARTS += $(addprefix src/pg/groups/schema/,dependents.sql convert.sql reference.sql move.sql move_copy.sql move_progress.sql convert_online.sql foreign_keys.sql objects.sql concurrent.sql ddl.sql)
SQL_PARTS += src/pg/groups/monitor/group_conditions.sql
SQL_PARTS += src/sql/rights.sql
SQL_SCRIPTS = $(patsubst %,build/mgrepl--%.sql,1.1 1.2 1.3 1.4 1.5 1.6 1.7 2.0 \
	1.0--1.1 1.1--1.2 1.2--1.3 1.3--1.4 1.4--1.5 1.5--1.6 1.6--1.7 1.7--2.0)

build/mgrepl--$(OWN_VERSION).sql: $(SQL_PARTS)
	@mkdir -p $(@D)
	cat $^ >$@

build/mgrepl--%.sql: src/sql/released/mgrepl--%.sql
	@mkdir -p $(@D)
	cp $< $@

# An update script is the installation script of its target version, changed to replace existing
# objects, followed by the changes that CREATE OR REPLACE cannot make.  The third argument adds
# kinds of objects; the scripts of releases must stay as they are.
define update_script
build/mgrepl--$(1)--$(2).sql: build/mgrepl--$(2).sql src/sql/updates/$(2).sql
	sed -e 's/"CREATE EXTENSION mgrepl"/"ALTER EXTENSION mgrepl UPDATE"/' -e '/^CREATE SCHEMA /d' \
		-e 's/^CREATE \(FUNCTION\|VIEW$(3)\) /CREATE OR REPLACE \1 /' $$^ >$$@
endef

$(eval $(call update_script,1.0,1.1))
$(eval $(call update_script,1.1,1.2))
$(eval $(call update_script,1.2,1.3))
$(eval $(call update_script,1.3,1.4))
$(eval $(call update_script,1.4,1.5,\|PROCEDURE))
$(eval $(call update_script,1.5,1.6,\|PROCEDURE))
$(eval $(call update_script,1.6,1.7,\|PROCEDURE))
$(eval $(call update_script,1.7,2.0,\|PROCEDURE))
