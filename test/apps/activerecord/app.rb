# Rails' ActiveRecord: migrations forth and back from three nodes, schema.rb, then models on all nodes at once.
# needs apt: ruby-activerecord ruby-pg
require 'active_record'
require 'stringio'

PORTS = ENV['APP_PORTS'].split
ActiveRecord::Migration.verbose = false
ActiveRecord::Base.belongs_to_required_by_default = false

def on(node)
  ActiveRecord::Base.establish_connection(adapter: 'postgresql', host: '127.0.0.1', port: PORTS[node], username: 'postgres', database: ENV['APP_DATABASE'])
  ActiveRecord::Base.connection
end

def value(sql) = ActiveRecord::Base.connection.select_value(sql)

# What was committed on any node until now is seen on all of them.
def level
  on(0)
  return unless value("SELECT 1 FROM pg_extension WHERE extname = 'mgrepl'")
  highest = PORTS.each_index.map { |i| on(i) && value("SELECT value::bigint FROM mgrepl.status WHERE name = 'committed_seqno'") }.max
  PORTS.each_index { |i| on(i) && value("SELECT mgrepl.wait_for_seqno(#{highest}, 60000)") }
end

class CreateShop < ActiveRecord::Migration[6.1]
  def change
    enable_extension 'citext'
    create_table :customers do |t|
      t.citext :email, null: false, index: { unique: true }
      t.integer :points, null: false, default: 0
      t.integer :lock_version
      t.timestamps
    end
    create_table :products, id: :uuid do |t|
      t.string :name
      t.decimal :price, precision: 10, scale: 2
      t.jsonb :facts, default: {}
      t.string :sizes, array: true
      t.timestamps default: -> { 'CURRENT_TIMESTAMP' }
    end
    create_table(:customers_products, id: false) { |t| t.references :customer; t.references :product, type: :uuid }
    create_table(:orders) { |t| t.references :customer, foreign_key: { on_delete: :cascade }; t.references :product, type: :uuid }
  end
end

class Grow < ActiveRecord::Migration[6.1]
  def up
    add_column :products, :seen_at, :datetime, default: -> { 'now()' }
    execute "INSERT INTO products (name, price) SELECT 'p' || i, i FROM generate_series(1, 20) i"
    change_column :products, :price, :float
    rename_column :products, :name, :title
    change_column_null :products, :title, false, 'none'
    add_check_constraint :products, 'price >= 0', name: 'price_positive'
    rename_table :orders, :purchases
    add_timestamps :purchases, default: Time.at(0)
  end

  def down
    remove_timestamps :purchases
    rename_table :purchases, :orders
    remove_check_constraint :products, name: 'price_positive'
    rename_column :products, :title, :name
    change_column_null :products, :name, true
    change_column :products, :price, :decimal, precision: 10, scale: 2
    execute 'DELETE FROM products'
    remove_column :products, :seen_at
  end
end

class IndexPurchases < ActiveRecord::Migration[6.1]
  disable_ddl_transaction!
  def change = add_index(:purchases, %i[customer_id created_at], algorithm: :concurrently, name: 'by_customer')
end

STEPS = [CreateShop, Grow, IndexPurchases].each_with_index.map { |m, i| ActiveRecord::MigrationProxy.new(m.name, i + 1, nil, nil).tap { |p| p.define_singleton_method(:migration) { @m ||= m.new(m.name, version) } } }

def migrate(node, direction, target = nil)
  on(node)
  ActiveRecord::SchemaMigration.reset_column_information
  ActiveRecord::SchemaMigration.create_table
  ActiveRecord::InternalMetadata.create_table
  ActiveRecord::Migrator.new(direction, STEPS, ActiveRecord::SchemaMigration, target).migrate
  level
end

def schema
  StringIO.new.tap { |out| ActiveRecord::SchemaDumper.dump(ActiveRecord::Base.connection, out) }.string
end

class Customer < ActiveRecord::Base
  has_and_belongs_to_many :products
  has_many :purchases, dependent: :destroy
end
class Product < ActiveRecord::Base
  has_and_belongs_to_many :customers
end
class Purchase < ActiveRecord::Base
  belongs_to :customer, touch: true
  belongs_to :product
end

# Rails 6.1 throws its connection away after 40001: tries take their time.
def retried(&work)
  Customer.transaction(&work)
rescue ActiveRecord::SerializationFailure, ActiveRecord::Deadlocked
  retry
end

migrate(0, :up)
first = (on(1); schema)
migrate(1, :down, 0)
on(2)
puts "tables after down: #{ActiveRecord::Base.connection.tables.sort.join(' ')}"
migrate(2, :up)
on(0)
puts "the same schema: #{schema == first}, #{ActiveRecord::Base.connection.tables.sort.join(' ')}"

Customer.create!(email: 'bank@x', points: 1000)
level
workers = PORTS.each_index.map do |i|
  fork do
    on(i)
    15.times do |n|
      retried do
        customer = Customer.create!(email: "#{i}.#{n}@x")
        bank = Customer.lock.find_by!(email: 'BANK@x')
        bank.update!(points: bank.points - 5)
        Customer.update_counters(customer.id, points: 5)
        customer.reload
        customer.products = Product.order(:title).limit(3)
        customer.purchases.create!(product: Product.first)
        Customer.transaction(requires_new: true) { customer.products.clear; raise ActiveRecord::Rollback }
      end
      retried { Customer.upsert({ email: "shared#{n}@x", created_at: Time.now, updated_at: Time.now }, unique_by: :email) }
      retried { Customer.find_by!(email: "#{i}.#{n}@x").destroy! } if (n % 4).zero?
    end
  end
end
ended = workers.map { |pid| Process.wait2(pid)[1].exitstatus }
level
on(1)
puts "workers: #{ended.join(' ')}; customers #{Customer.count}, purchases #{Purchase.count}, joined #{value('SELECT count(*) FROM customers_products')}, " \
     "points #{Customer.sum(:points)}, bank #{Customer.find_by(email: 'bank@x').points}"

# A batch job reads each row and updates it by key, in one transaction.
ids = Customer.insert_all!((1..2000).map { |n| { email: "batch#{n}@x", points: n, lock_version: 0, created_at: Time.now, updated_at: Time.now } }).rows.flatten
level
on(2)
Customer.transaction do
  Customer.connection.execute('SET LOCAL mgrepl.mode = transparent')
  ids.each { |id| Customer.find(id).then { |customer| customer.update!(points: customer.points * 2) } }
end
level
on(0)
puts "batch: #{Customer.where(id: ids).sum(:points)}"
