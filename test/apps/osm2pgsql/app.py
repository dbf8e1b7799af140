"""osm2pgsql: three kinds of import, which fill unlogged tables through several connections."""
# behind the balancer
# needs apt: osm2pgsql postgresql-MAJOR-postgis-3
import balanced as b

POINTS = 2000
LINES = POINTS // 2

with open('map.osm', 'w') as osm:
    osm.write('<?xml version="1.0" encoding="UTF-8"?>\n<osm version="0.6">\n')
    for i in range(POINTS):
        osm.write(f'<node id="{i + 1}" lat="{50 + i // 50 / 1000}" lon="{8 + i % 50 / 1000}"><tag k="amenity" v="cafe"/></node>\n')
    for i in range(LINES):
        osm.write(f'<way id="{i + 1}"><nd ref="{2 * i + 1}"/><nd ref="{2 * i + 2}"/><tag k="highway" v="residential"/></way>\n')
    osm.write('</osm>\n')

b.sql('CREATE EXTENSION postgis', user='postgres')
for prefix, options in ('plain', []), ('slim', ['--slim']), ('slim_drop', ['--slim', '--drop']):
    b.run('osm2pgsql', '-H', b.HOST, '-P', str(b.PORT), '-U', b.USER, '-d', b.DATABASE, '--prefix', prefix,
          '--cache', '50', '--number-processes', '2', *options, 'map.osm')
    for table, rows in ('point', POINTS), ('line', LINES):
        b.expect(f'rows of {prefix}_{table}', int(b.sql(f'SELECT count(way) FROM {prefix}_{table}')), rows)
b.finish()
