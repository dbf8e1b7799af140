#!/bin/bash
# ActiveRecord's own tests of its PostgreSQL adapter and of migrations.
# needs apt: ruby-activerecord ruby-pg ruby-minitest ruby-mocha ruby-bcrypt
# needs source: rails
#
# Left out: two that want a SERIALIZABLE transaction and one that writes to pg_depend itself, which are refused;
# foreign tables, which look for a server at the default place; change_table_test, which asks no server.
. "$(dirname "$0")/../common.sh"

q 0 'CREATE DATABASE other' 2>/dev/null
cd "$APP_SOURCE"/rails-*/activerecord || exit 1
cat >test/config.yml <<S
default_connection: postgresql
connections:
  postgresql:
    arunit: &node
      host: 127.0.0.1
      port: ${ports[0]}
      username: postgres
      database: $APP_DATABASE
      min_messages: warning
    arunit_without_prepared_statements:
      <<: *node
      prepared_statements: false
    arunit2:
      <<: *node
      database: other
S
ARCONN=postgresql PGPORT=${ports[0]} /usr/bin/ruby -W1 -I test:lib:../activemodel/lib:../activesupport/lib \
	-e 'ARGV.each { |f| require File.expand_path(f) }; ARGV.replace(["--seed", "1", "--exclude", "/unserializable|raises_SerializationFailure|with_collision_pg_class_oid|ForeignTableTest/"])' \
	test/cases/adapters/postgresql/*_test.rb $(echo test/cases/migration/*_test.rb | sed 's/[^ ]*change_table_test.rb//') test/cases/migration_test.rb >"$work/out" 2>&1
sed -nE 's/^([0-9]+ runs), [0-9]+ assertions/\1/p; /^ *([0-9]+\) )?(Error|Failure):$/{n;s/(:| \[.*)$//;p}' "$work/out" | sort
grep -A8 -E '^ *([0-9]+\) )?(Error|Failure):$' "$work/out" >&2
psql -X -q -p "${ports[0]}" -d postgres -c 'DROP DATABASE other'
