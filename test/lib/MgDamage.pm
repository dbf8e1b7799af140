# MgDamage - damages the files of relations, for tests of what a node does about that.
#
# A server does not see a change to a page that it has cached, so most tests stop it first.

package MgDamage;

use strict;
use warnings;

use Carp;

our $page_bytes = 8192;

# The path of the relation's file on node $i.  The argument is an SQL expression.
sub file_of
{
	my ($c, $i, $relation) = @_;
	return $c->node($i)->data_dir . '/' . $c->sql($i, "SELECT pg_relation_filepath($relation)");
}

# Overwrites the file at this offset.
sub overwrite
{
	my ($file, $offset, $bytes) = @_;
	open my $handle, '+<:raw', $file or croak "$file: $!";
	seek $handle, $offset, 0 or croak "$file: $!";
	print {$handle} $bytes;
	close $handle or croak "$file: $!";
	return;
}

# Gives the page an invalid header.
sub spoil_page
{
	my ($file, $block) = @_;
	return overwrite($file, $block * $page_bytes, 'Z' x $page_bytes);
}

# Gives the running node $i the condition "damaged", in a new table "spoiled_$i".  An index is built
# outside the shared buffers, so the first query reads its file.
sub make_damaged
{
	my ($c, $i) = @_;
	$c->sql($i, "CREATE TABLE spoiled_$i (id int); CREATE INDEX spoiled_${i}_id ON spoiled_$i (id)");
	$c->settle;
	spoil_page(file_of($c, $i, "'spoiled_${i}_id'"), 0);
	$c->try($i, "TABLE spoiled_$i")->{err} =~ /invalid page/ or croak "node $i saw no damage";
	return;
}

# Calls $change while node $i is stopped, and waits until the node is synced again.
sub while_stopped
{
	my ($c, $i, $change) = @_;
	$c->node($i)->stop;
	$change->();
	$c->start_node($i);
	$c->wait_synced($i);
	$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE synced AND weight > 0', $c->size)
	  for $c->all;
	return;
}

# Waits until node $i names exactly these nodes as damaged.
sub wait_named
{
	my ($c, $i, $names) = @_;
	return $c->wait_sql($i, q{SELECT coalesce(string_agg(name, ' ' ORDER BY name), 'none')
		FROM mgrepl.member_health WHERE condition = 'damaged'}, $names);
}

1;
