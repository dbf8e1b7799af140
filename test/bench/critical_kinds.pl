# test/bench/critical_kinds.pl - the tables and the kinds of work that critical.pl measures.
#
# All systems get the same rows.  They come from the table "staging", or from a file with its first
# rows.  A text of SQL is either common to both servers, or a hash with the keys "postgres" and
# "galera".

use strict;
use warnings;

use Digest::MD5 qw(md5_hex);
use List::Util  qw(max min pairs);
use POSIX       qw(strftime);

my $rows       = $ENV{BENCH_ROWS} || 100_000;
my $customers  = 2000;
my $batch_rows = 1000;
my $year_start = 1_735_689_600;    # 2025-01-01

# TIME_TYPE stands for a timestamp without a time zone.
my $columns = 'id uuid NOT NULL, seq int NOT NULL, customer int NOT NULL, status varchar(12), '
  . 'total decimal(12, 2), placed TIME_TYPE NOT NULL, note varchar(200)';

sub month_end { my ($month) = @_; return $month == 12 ? '2026-01-01' : sprintf '2025-%02d-01', $month + 1; }

# The trigger functions of PostgreSQL outlast their tables.
my $functions = <<'SQL';
CREATE FUNCTION set_fee() RETURNS trigger LANGUAGE plpgsql
	AS 'BEGIN NEW.fee := round(NEW.amount * 0.02, 2); RETURN NEW; END';
CREATE FUNCTION log_payment() RETURNS trigger LANGUAGE plpgsql
	AS 'BEGIN INSERT INTO payment_log (payment, amount) VALUES (NEW.id, NEW.amount); RETURN NULL; END'
SQL

# A table comes after those that it references.
my @tables = pairs(
	orders => "CREATE TABLE orders ($columns, PRIMARY KEY (id), UNIQUE (seq),
			FOREIGN KEY (customer) REFERENCES customers (id));
		CREATE INDEX orders_customer ON orders (customer, placed);
		CREATE INDEX orders_status ON orders (status)",
	order_lines => 'CREATE TABLE order_lines (order_id uuid, line int, quantity int,
			PRIMARY KEY (order_id, line),
			FOREIGN KEY (order_id) REFERENCES orders (id) ON DELETE CASCADE)',
	events => {
		postgres => "CREATE TABLE events ($columns, PRIMARY KEY (seq, placed))
			PARTITION BY RANGE (placed);" . join('', map {
				sprintf "CREATE TABLE events_$_ PARTITION OF events FOR VALUES FROM ('%s') TO ('%s');\n",
				  month_end($_ - 1), month_end($_)
			} 1 .. 12) . 'CREATE INDEX events_customer ON events (customer)',
		galera => "CREATE TABLE events ($columns, PRIMARY KEY (seq, placed), KEY (customer))
			PARTITION BY RANGE COLUMNS (placed) ("
		  . join(', ', map { "PARTITION p$_ VALUES LESS THAN ('" . month_end($_) . "')" } 1 .. 12) . ')' },
	payment_log => {
		postgres => 'CREATE TABLE payment_log (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
			payment int, amount decimal(12, 2))',
		galera => 'CREATE TABLE payment_log (id bigint AUTO_INCREMENT PRIMARY KEY,
			payment int, amount decimal(12, 2))' },
	payments => {
		postgres => 'CREATE TABLE payments (id int PRIMARY KEY, amount decimal(12, 2), fee decimal(12, 2));
			CREATE TRIGGER fee BEFORE INSERT OR UPDATE ON payments
				FOR EACH ROW EXECUTE FUNCTION set_fee();
			CREATE TRIGGER log AFTER INSERT OR UPDATE ON payments
				FOR EACH ROW EXECUTE FUNCTION log_payment()',
		galera => 'CREATE TABLE payments (id int PRIMARY KEY, amount decimal(12, 2), fee decimal(12, 2))'
		  . join '', map {
			";\nCREATE TRIGGER fee_$_ BEFORE $_ ON payments
				FOR EACH ROW SET NEW.fee = round(NEW.amount * 0.02, 2);
			CREATE TRIGGER log_$_ AFTER $_ ON payments
				FOR EACH ROW INSERT INTO payment_log (payment, amount) VALUES (NEW.id, NEW.amount)"
		  } qw(insert update) },
	follows => 'CREATE TABLE follows (customer int, seq int, PRIMARY KEY (customer, seq))',
	stock   => 'CREATE TABLE stock (shop int, article varchar(40), quantity int, changed TIME_TYPE,
			PRIMARY KEY (shop, article));
		CREATE INDEX stock_changed ON stock (changed)',
	documents => {
		postgres => 'CREATE TABLE documents (id int PRIMARY KEY, body text)',
		galera   => 'CREATE TABLE documents (id int PRIMARY KEY, body longtext)' },
	report => undef);

# Returns a line for COPY.  Its uuid is like a random one, and the lines alternate between months.
sub staging_line
{
	my ($seq) = @_;
	my $hash   = md5_hex($seq);
	my $number = hex substr $hash, 0, 7;

	return join("\t",
		sprintf('%s-%s-4%s-8%s-%s', unpack 'A8 A4 A3 A3 A12', $hash),
		$seq,
		1 + $number % $customers,
		(qw(new paid sent))[ $seq % 3 ],
		$number % 100_000 / 100,
		strftime('%Y-%m-%d %H:%M:%S', gmtime $year_start + $number % (365 * 86_400)),
		"Leave parcel $seq at the door, code " . substr $hash, 0, 8 + $seq % 24) . "\n";
}

# Returns the statement that loads the first rows of "staging" into a table, from a file.
sub copy_sql
{
	my ($table, $count) = @_;
	my $path = "$ENV{BENCH_WORK}/rows-$count";

	append($path, join '', map { staging_line($_) } 1 .. $count) if !-e $path;
	return { postgres => "COPY $table FROM '$path'", galera => "LOAD DATA INFILE '$path' INTO TABLE $table" };
}

sub insert_sql
{
	my ($table, $values, $count) = @_;
	return "INSERT INTO $table SELECT $values FROM staging WHERE seq <= $count";
}

sub orders_sql { my ($count) = @_; return insert_sql('orders', '*', $count); }
sub payments_sql { my ($count) = @_; return insert_sql('payments', 'seq, total, NULL', $count); }

sub stock_sql
{
	my ($count) = @_;
	return insert_sql('stock', "customer % 50, concat('article-', seq), 1, placed", $count);
}

sub batches_sql
{
	my ($count) = @_;

	return join ";\n", map {
		orders_sql(min($count, ($_ + 1) * $batch_rows)) . ' AND seq > ' . $_ * $batch_rows
	} 0 .. ($count - 1) / $batch_rows;
}

# Each value is a compressible text of about 90 kB.
sub documents_sql
{
	my ($count) = @_;
	my $line = "concat('<order id=\"', s.id, '\" status=\"', s.status, '\">', s.note, '</order>')";
	my $from = 'FROM staging d JOIN staging s ON s.seq <= 700 WHERE d.seq <= ' . $count . ' GROUP BY d.seq';

	return {
		postgres => "INSERT INTO documents SELECT d.seq, string_agg($line, d.seq::text) $from",
		galera   => "INSERT INTO documents SELECT d.seq, group_concat($line, d.seq) $from" };
}

my $report = 'SELECT s.id, s.placed, s.total, c.name FROM staging s JOIN customers c ON c.id = s.customer';

# A kind has a "share" of BENCH_ROWS, chosen so that all take a similar time.  Its "tables" are
# created before each run, and compared afterwards.  "fill" and "work" get the number of rows, and
# return SQL.  Only "work" is measured.  Galera skips a kind whose work has no text for it.
my @kinds = (
	{   name => 'insert_uuid', share => 0.15, tables => ['orders'], work => \&orders_sql },
	{   name => 'insert_partitions', share => 0.4, tables => ['events'],
		work => sub { insert_sql('events', '*', @_) } },
	{   name => 'insert_triggers', share => 0.2, tables => [qw(payment_log payments)],
		work => \&payments_sql },
	{   name => 'batches', share => 0.15, tables => ['orders'], work => \&batches_sql },
	{   name => 'copy_uuid', share => 0.15, tables => ['orders'], work => sub { copy_sql('orders', @_) } },
	{   name => 'copy_partitions', share => 0.4, tables => ['events'],
		work => sub { copy_sql('events', @_) } },
	{   name => 'update_indexes', share => 0.15, tables => ['orders'], fill => \&orders_sql,
		work => sub { "UPDATE orders SET status = 'closed', total = total + 1" } },
	{   name => 'update_triggers', share => 0.15, tables => [qw(payment_log payments)],
		fill => \&payments_sql,
		work => sub { 'UPDATE payments SET amount = amount + 1' } },
	{   name => 'delete_narrow', share => 1, tables => ['follows'],
		fill => sub { insert_sql('follows', 'customer, seq', @_) },
		work => sub { 'DELETE FROM follows WHERE seq % 20 <> 0' } },
	{   name => 'delete_cascade', share => 0.1, tables => [qw(orders order_lines)],
		fill => sub {
			my ($count) = @_;
			join ";\n", orders_sql($count), map { insert_sql('order_lines', "id, $_, 1", $count) } 1, 2;
		},
		work => sub { 'DELETE FROM orders WHERE seq % 20 <> 0' } },
	{   name => 'upsert', share => 0.25, tables => ['stock'],
		fill => sub { stock_sql(@_) . ' AND seq % 2 = 0' },
		work => sub {
			+{  postgres => stock_sql(@_)
				  . ' ON CONFLICT (shop, article) DO UPDATE SET quantity = stock.quantity + 1',
				galera => stock_sql(@_) . ' ON DUPLICATE KEY UPDATE quantity = quantity + 1' };
		} },

	# MariaDB refuses CREATE TABLE AS with streaming replication, and has no materialized views.
	{   name => 'create_table_as', share => 1, tables => ['report'],
		work => sub { +{ postgres => "CREATE TABLE report AS $report" } } },
	{   name => 'refresh', share => 1, tables => ['summary'],
		fill => sub {
			"CREATE MATERIALIZED VIEW summary AS $report WITH NO DATA;
			CREATE UNIQUE INDEX ON summary (id)";
		},
		work => sub { +{ postgres => 'REFRESH MATERIALIZED VIEW summary' } } },
	{   name => 'index', share => 1, tables => ['staging'],
		work => sub { 'CREATE INDEX staging_note ON staging (status, note)' } },
	{   name => 'rewrite', share => 0.3, tables => ['orders'], fill => \&orders_sql,
		work => sub {
			+{  postgres => 'ALTER TABLE orders ALTER seq TYPE bigint',
				galera   => 'ALTER TABLE orders MODIFY seq bigint NOT NULL' };
		} },
	{   name => 'large_values', share => 0.0008, tables => ['documents'], work => \&documents_sql });

# Returns one script for "postgres" or "galera", without the texts that are undefined for it.
sub script_for
{
	my ($dialect, @texts) = @_;
	my $time_type = $dialect eq 'galera' ? 'datetime' : 'timestamp';

	return join(";\n", map { (ref $_ ? $_->{$dialect} : $_) // () } @texts) =~ s/TIME_TYPE/$time_type/gr;
}

sub critical_kinds
{
	return map { +{ %$_, rows => max(1, int($rows * $_->{share})) } } @kinds;
}

# Returns the script for the objects that all kinds share.
sub shared_script
{
	my ($dialect) = @_;

	return script_for($dialect,
		{ postgres => $functions },
		'CREATE TABLE customers (id int PRIMARY KEY, name varchar(40))',
		'INSERT INTO customers VALUES ' . join(', ', map { "($_, 'Customer $_')" } 1 .. $customers),
		"CREATE TABLE staging ($columns, PRIMARY KEY (seq))",
		copy_sql('staging', $rows),
		{ postgres => 'VACUUM (FREEZE, ANALYZE) customers, staging', galera => 'ANALYZE TABLE customers, staging' });
}

# Returns the script that removes what any kind has left, and prepares this one.
sub setup_script
{
	my ($dialect, $kind) = @_;
	my %is_used = map { $_ => 1 } @{ $kind->{tables} };
	my $used    = join ', ', @{ $kind->{tables} };

	return script_for($dialect,
		{   postgres => 'SET client_min_messages = warning;
				DROP MATERIALIZED VIEW IF EXISTS summary; DROP INDEX IF EXISTS staging_note',
			galera => 'DROP INDEX IF EXISTS staging_note ON staging' },
		'DROP TABLE IF EXISTS ' . join(', ', reverse map { $_->key } @tables),
		(map { $_->value } grep { $is_used{ $_->key } } @tables),
		$kind->{fill}
		? ($kind->{fill}->($kind->{rows}), { postgres => "ANALYZE $used", galera => "ANALYZE TABLE $used" })
		: ());
}

# Returns an empty string if that server has no such work.
sub work_script
{
	my ($dialect, $kind) = @_;
	return script_for($dialect, $kind->{work}->($kind->{rows}));
}

# Writes a file of this size for the part "memory".  Returns the number of its rows, the script that
# creates their table "imported", and the COPY.  The table has no foreign key, whose queue of checks
# would grow on any server.
sub memory_scripts
{
	my ($megabytes) = @_;
	my $path = "$ENV{BENCH_WORK}/rows-memory";
	my ($count, $chunk) = (0, 1000);

	while ((-s $path || 0) < $megabytes * 2**20)
	{
		append($path, join '', map { staging_line($count + $_) } 1 .. $chunk);
		$count += $chunk;
	}
	return ($count,
		script_for('postgres', "CREATE TABLE imported ($columns, PRIMARY KEY (seq));
			CREATE INDEX ON imported (customer)"),
		"COPY imported FROM '$path'");
}

1;
