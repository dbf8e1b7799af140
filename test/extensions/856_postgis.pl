# PostGIS with topology and raster: writes on every node, a failover, and a join.

use strict;
use warnings;

use MgExtensions;
use Test::More;

my $c = MgExtensions->create;
$c->install(1, 'postgis');
$c->install(2, 'postgis_topology');
$c->install(3, 'postgis_raster');

$c->everywhere('SELECT count(*) > 5000 FROM spatial_ref_sys', 't', 'spatial_ref_sys is filled');
$c->sql(2, q{INSERT INTO spatial_ref_sys (srid, proj4text)
	VALUES (990001, '+proj=tmerc +lat_0=50 +lon_0=10 +ellps=WGS84 +units=m')});
my $custom = 'SELECT ST_AsText(ST_Transform(ST_Point(10, 50, 4326), 990001), 3)';
$c->everywhere($custom, 'POINT(0 0)', 'a custom SRID works');

$c->sql(3, q{
	CREATE TABLE places (id bigserial PRIMARY KEY, geom geometry(Point, 4326),
		geog geography GENERATED ALWAYS AS (geom::geography) STORED, CHECK (ST_IsValid(geom)));
	CREATE INDEX places_geom ON places USING gist (geom);
	CREATE INDEX places_local ON places USING gist (ST_Transform(geom, 990001));
	CREATE TABLE shapes (node int, geom geometry);
	CREATE INDEX ON shapes USING spgist (geom);
	CREATE INDEX ON shapes USING brin (geom);
	CREATE TABLE tiles (id serial PRIMARY KEY, rast raster);
	CREATE INDEX ON tiles USING gist (ST_ConvexHull(rast));
	CREATE TABLE plain_tiles (n int, rast raster, box box2d);
	CREATE TABLE parcels (id serial PRIMARY KEY)});
$c->sql(1, q{SELECT AddGeometryColumn('parcels', 'center', 990001, 'POINT', 2)});
$c->sql(2, q{SELECT topology.CreateTopology('land', 990001)});
$c->sql(3, q{SELECT topology.AddTopoGeometryColumn('land', 'public', 'parcels', 'shape', 'POLYGON')});

my $rounds = 0;

# A shape has 40,000 points, or 640 kB.  Each parcel overlaps the previous one, and splits its face.
sub write_on
{
	my (@nodes) = @_;
	for my $i (@nodes)
	{
		my $x = 10 * ++$rounds;
		$c->sql($i, qq{
			INSERT INTO places (geom) SELECT ST_Point(10 + random(), 50 + random(), 4326)
				FROM generate_series(1, 100);
			UPDATE places SET geom = ST_Translate(geom, 0.01, 0) WHERE id % 5 = $i;
			INSERT INTO shapes SELECT $i, ST_Buffer(ST_Point($x, 0), 1, 10000) FROM generate_series(1, 2);
			UPDATE shapes SET node = node + 1;
			DELETE FROM shapes WHERE ctid = (SELECT min(ctid) FROM shapes);
			INSERT INTO tiles (rast) VALUES (ST_AddBand(
				ST_MakeEmptyRaster(300, 300, $x, 0, 1, -1, 0, 0, 990001), '32BF'::text, $i));
			UPDATE tiles SET rast = ST_SetValue(rast, 1, 1, $x);
			INSERT INTO plain_tiles SELECT 0, rast, Box2D(ST_Point(1 / 3.0, pi())) FROM tiles LIMIT 1;
			UPDATE plain_tiles SET n = n + 1;
			INSERT INTO parcels (center, shape) SELECT ST_Centroid(g), topology.toTopoGeom(g, 'land', 1)
				FROM ST_MakeEnvelope($x, $x, $x + 15, $x + 15, 990001) g});
	}
	return;
}

sub check_queries
{
	my ($when) = @_;
	my %queries = (
		places_geom  => 'ORDER BY geom <-> ST_Point(10.5, 50.5, 4326) LIMIT 10',
		places_geog  => 'WHERE ST_DWithin(geog, ST_Point(10.5, 50.5)::geography, 20000) ORDER BY id + 0',
		places_local =>
		  'WHERE ST_DWithin(ST_Transform(geom, 990001), ST_Point(0, 0, 990001), 50000) ORDER BY id + 0');

	for my $index (sort keys %queries)
	{
		my $query = "SELECT id FROM places $queries{$index}";
		my $force = 'SET enable_seqscan = off;';

		is(scalar(grep { $c->sql($_, "$force EXPLAIN $query") =~ /$index/ } $c->members),
			3, "$when: all nodes use $index");
		$c->everywhere("$force $query",
			$c->sql(1, "SET enable_indexscan = off; SET enable_bitmapscan = off; $query"),
			"$when: $index finds the same rows as a scan");
	}
	$c->everywhere(qq{$custom;
		SELECT count(*), min(ST_NPoints(geom)) FROM shapes;
		SELECT count(*), min(ST_Value(rast, 1, 1)) FROM tiles;
		SELECT sum(n), bool_and(ST_XMin(box) = (1 / 3.0)::float8) FROM plain_tiles;
		SELECT sum(ST_Area(shape::geometry)) FROM parcels;
		SET client_min_messages = warning;
		SELECT count(*) FROM topology.ValidateTopology('land')},
		join("\n", 'POINT(0 0)', "$rounds|40001", "$rounds|" . 10 * $rounds,
			$rounds * ($rounds + 1) / 2 . '|t', 225 * $rounds, 0),
		"$when: shapes, rasters and the topology are complete");
	return;
}

write_on($c->members);
$c->sql(2, 'CREATE INDEX CONCURRENTLY places_geog ON places USING gist (geog)');
$c->sql(1, q{SELECT AddRasterConstraints('tiles'::name, 'rast'::name, 'srid', 'pixel_types')});
$c->sql(3, 'CLUSTER places USING places_geom; ANALYZE');
check_queries('after writes on all nodes');

$c->fail_over($c->main->leader(1), \&write_on);
$c->main->replace_machine(3);
write_on($c->members);
check_queries('after a failover and a join');
$c->agree('at the end');

done_testing();
