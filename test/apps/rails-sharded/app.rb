# Rails migrates sharded tables with foreign keys forwards and backwards, and dumps the schema after each step.
# The tables belong to an ordinary role.  Only shard() knows of groups.
# needs apt: ruby-activerecord ruby-pg
# with node groups
require 'active_record'
require 'stringio'

ActiveRecord::Migration.verbose = false

def connect(node, role)
  ActiveRecord::Base.establish_connection(
    adapter: 'postgresql', host: '127.0.0.1', port: ENV['APP_PORTS'].split[node], username: role,
    database: ENV['APP_DATABASE'], schema_search_path: 'rails'
  )
  ActiveRecord::Base.connection
end

def shard
  return unless ENV['APP_GROUPS']

  admin = connect(0, 'postgres')
  admin.execute("SELECT mgrepl.reference_table('plans')")
  admin.execute("SELECT mgrepl.shard_table('accounts', 'id', 4, cascade => true)")
end

# The tables that exist before the database is sharded.
class CreateAccounts < ActiveRecord::Migration[6.1]
  def change
    create_table(:plans) { |t| t.string :name }
    create_table :accounts do |t|
      t.string :name
      t.references :plan, foreign_key: true
    end
    create_table :projects, primary_key: %i[account_id id] do |t|
      t.references :account, null: false, foreign_key: { on_delete: :cascade }
      t.bigserial :id
      t.string :title
    end
  end
end

# New tables that reference a sharded one, in both ways that Rails writes.
class CreateNotes < ActiveRecord::Migration[6.1]
  def change
    enable_extension 'hstore'
    create_table :notes, primary_key: %i[account_id id], comment: 'free text' do |t|
      t.references :account, null: false, foreign_key: true
      t.bigserial :id
      t.hstore :tags, index: { using: :gin }
      t.timestamps
    end
    create_table(:visits, id: false) { |t| t.bigint :account_id }
    add_foreign_key :visits, :accounts
  end
end

# Changes that must not block the application.
class ChangeOnline < ActiveRecord::Migration[6.1]
  disable_ddl_transaction!

  def change
    add_index :projects, %i[account_id title], unique: true, algorithm: :concurrently
    add_reference :projects, :plan, index: { algorithm: :concurrently }
    up_only do
      add_foreign_key :projects, :plans, validate: false
      validate_foreign_key :projects, :plans
    end
  end
end

# Changes for which Rails looks up the existing foreign keys.
class Reorganize < ActiveRecord::Migration[6.1]
  def change
    remove_foreign_key :visits, :accounts
    remove_reference :accounts, :plan, foreign_key: true
    rename_table :notes, :memos
    rename_column :projects, :title, :label
    change_column_null :accounts, :name, false, 'none'
    up_only { change_column :projects, :label, :text }
  end
end

MIGRATIONS = [CreateAccounts, CreateNotes, ChangeOnline, Reorganize].each_with_index.map do |migration, i|
  migration.new(migration.name, i + 1)
end

def migrate(direction, version)
  ActiveRecord::Migrator.new(direction, MIGRATIONS, connect(version % 3, 'rails').schema_migration, version).migrate
  schema = ActiveRecord::SchemaDumper.dump(connect((version + 1) % 3, 'rails'), StringIO.new).string
  puts schema.lines.grep_v(/enable_extension "(?!hstore)/)
end

def attempt(sql)
  p ActiveRecord::Base.connection.select_rows(sql)
rescue ActiveRecord::StatementInvalid => e
  puts e.class, e.message.lines.first
end

connect(0, 'postgres').execute(<<~SQL)
  CREATE ROLE rails LOGIN; CREATE SCHEMA rails AUTHORIZATION rails;
  GRANT CREATE ON DATABASE #{ENV['APP_DATABASE']} TO rails
SQL
migrate(:up, 1)
attempt 'INSERT INTO accounts (id) SELECT generate_series(1, 20)'
attempt "INSERT INTO projects SELECT id, 1, 'first' FROM accounts"
shard
(2..4).each { |version| migrate(:up, version) }
attempt "INSERT INTO projects VALUES (1, 2, 'first')"
attempt "INSERT INTO memos VALUES (21, 1, 'a=>1', now(), now())"
attempt 'DELETE FROM accounts WHERE id > 15'
attempt 'SELECT name, count(*) FROM accounts a JOIN projects ON account_id = a.id GROUP BY 1'
3.downto(0) { |version| migrate(:down, version) }
connect(0, 'postgres').execute('DROP SCHEMA rails CASCADE')
