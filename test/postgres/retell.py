#!/usr/bin/python3
"""Says the statements of PostgreSQL's regression suite in other ways than the suite does.

    retell.py SEED DIRECTORY LIBRARIES CONNINFO CONNINFO... -- FILE...

The suite says nearly each statement in a transaction of its own, and drops what it has made before
anything could be compared.  Here a few statements at a time are said on one of the nodes, in one of
the WAYS below, and the nodes are compared behind each such group.  What a statement answers is not
judged: many fail in their new place, as they would on one server.

Prints a line that begins with FAULT for each difference, internal error and node that
is not SYNCED, with the statements that led to it.  The exit code is 1 if there was one.
"""

import io
import itertools
import random
import re
import sys
import threading
import time

import psycopg2

PATIENCE = 120  # seconds, for a node that has to catch up or is rebuilt
LONGEST_GROUP = 14
WITH_NEIGHBOURS = 0.3  # the share of groups

# ---- reading ----

TOKEN = re.compile(r"""--[^\n]*|/\*.*?\*/|(?<!\w)[eE]'(?:[^'\\]|\\.|'')*'|'[^']*'|"[^"]*"|(\$(?:[A-Za-z_]\w*)?\$).*?\1"""
                   r"""|\\[;:]|\\[^\n]*|::|:'\w+'|\w+|.""", re.S)


def psql_command(line, variables):
    """The two by which the suite finds its files."""
    words = re.findall(r"'[^']*'|\S+", line)
    if words[0] == '\\set' and len(words) > 1:
        variables[words[1]] = ''.join(variables.get(w[1:], '') if w[0] == ':' else w.strip("'") for w in words[2:])


def statements_of(text, variables):
    """Pairs of a statement and the rows that it reads from the client."""
    at, words, sql, depth = 0, [], '', 0
    while at < len(text):
        token = TOKEN.match(text, at).group()
        at += len(token)
        word = token.lower()
        if token[:2] in ('--', '/*'):
            token = ' '
        elif token[:2] == ":'":
            token = "'%s'" % variables.get(token[2:-1], '')
        elif token == '\\;' or token[:2] == '\\g' and not token.startswith('\\getenv'):
            token = ';'
        elif token[0] == '\\':
            psql_command(token, variables)
            continue
        elif token[0].isalpha():
            words.append(word)
        depth += token == '(' or words[-2:] == ['begin', word] and word == 'atomic' or word == 'case' and 'atomic' in words
        depth -= depth > 0 and (token == ')' or word == 'end' and 'atomic' in words)
        if token != ';' or depth > 0:
            sql += token
            continue
        rows = None
        if words[:1] == ['copy'] and 'stdin' in words:
            end = re.compile(r'^\\\.$', re.M).search(text, at)
            rows, at = (text[at:end.start()].partition('\n')[2], end.end()) if end else ('', at)
        if words:
            yield sql.strip(), rows
        words, sql = [], ''


def matcher(pattern):
    return re.compile(pattern, re.I | re.S).match


is_control = matcher(r'(begin|start|commit|end|rollback|abort|savepoint|release|prepare\s+transaction|set\s+transaction)\b')
is_setting = matcher(r'(set|reset)\s+(?!local|constraints)')
is_query = matcher(r'[(\s]*(select|values|table|explain|show|fetch|move|declare|close)\b')
may_write = matcher(r'.*\b(into|insert|update|delete|create|merge|nextval|setval|lo_\w+|lowrite)\b')
stands_alone = matcher(r'(vacuum|call|discard|cluster|reindex|(create|alter|drop)\s+(database|tablespace|subscription))\b|(?!refresh).*\bconcurrently\b')

# No node of a cluster is to be told these: they change catalogs by hand, start workers that stay, or leave the session unable to go on.
is_left_out = matcher(r'(insert\s+into|update|delete\s+from)\s+(pg_catalog\.)?pg_|set\s+session\s+characteristics|set\s+\w+_timeout'
                      r'|set\s+(default_)?transaction_|set\s+allow_system_table_mods|.*\bpg_(sleep|terminate)|copy.*\bprogram\b|\w+\s+subscription'
                      r'|alter\s+tablespace\s+\w+\s+owner')  # tablespaces are local, so one node would retain the dropped owner


# The suite has most of its tables and indexes in one kind only.
OTHER_WORDS = [(r'^(create\s+)temp(?:orary)?\s+(?!.*\bon\s+commit)', r'\1', 0.7),
               (r'^(create\s+)(table\s)', r'\1UNLOGGED \2', 0.04),
               (r'^((?:create|drop)\s+(?:unique\s+)?index\s)(?!\s*concurrently|.*\bcascade)', r'\1CONCURRENTLY ', 0.15)]


def in_other_words(sql, chance):
    for said, other, share in OTHER_WORDS:
        if chance.random() < share:
            sql = re.sub(said, other, sql, flags=re.I | re.S)
    return sql


def groups_of(statements, chance):
    """Queries that write nothing are left out, and so are the suite's own ends of transactions, but for a rollback."""
    group, functions = [], set()
    for sql, rows in statements:
        sql = in_other_words(sql, chance)
        functions.update(re.findall(r'^create\s+(?:or\s+replace\s+)?function\s+(?:\w+\.)?(\w+)', sql.lower()))
        if is_left_out(sql) or is_query(sql) and not may_write(sql) and not functions & set(re.findall(r'(\w+)\s*\(', sql.lower())):
            continue
        alone = stands_alone(sql) or is_setting(sql)
        if group and (alone or is_control(sql) or re.match(r'drop\b', sql, re.I) and chance.random() < 0.5 or
                      chance.random() < 2 / LONGEST_GROUP or len(group) == LONGEST_GROUP):
            yield group
            group = []
        if alone:
            yield [(sql, rows)]
        elif not is_control(sql):
            group.append((sql, rows))
    if group:
        yield group


# ---- saying ----

def when_it_works(attempt):
    """Waits for a server that starts, or a node that is rebuilt."""
    end = time.monotonic() + PATIENCE
    while True:
        try:
            return attempt()
        except (Fault, psycopg2.Error):
            if time.monotonic() > end:
                raise
            time.sleep(0.2)


class Session:
    def __init__(self, conninfo, told, label='', timeout='20s'):
        self.conninfo, self.told, self.label, self.timeout = conninfo, told, label, timeout
        self.connect()

    def connect(self):
        self.connection = when_it_works(lambda: psycopg2.connect(self.conninfo, options=f'-c statement_timeout={self.timeout} -c mgrepl.sync_wait=off'))
        self.connection.autocommit = True
        self.cursor = self.connection.cursor()

    def give_up(self):
        try:
            self.cursor.execute('ROLLBACK')
        except psycopg2.Error:
            self.connect()

    def ask(self, sql):
        self.cursor.execute(sql)
        return self.cursor.fetchall()

    def say(self, sql, rows=None):
        """Whether it has worked."""
        line = [self.label + sql]
        self.told.append(line)
        try:
            if re.match(r'copy\b.*\bstd(in|out)\b', sql, re.I | re.S):
                self.cursor.copy_expert(sql, io.StringIO(rows or ''))
            else:
                self.cursor.execute(sql)
            return True
        except (psycopg2.Error, UnicodeError) as error:
            code = getattr(error, 'pgcode', None)
            line.append('  -- %s %s' % (code, str(error).partition('\n')[0]))
            if self.connection.closed:
                self.connect()  # its temporary objects were in the way; the logs tell of a crash
            if code == '08007' and 'by the cluster as seqno' in str(error):
                return True  # it had to make way, and its temporary tables were undone
            if sql.startswith('execute s1(') and str(error).startswith('cache lookup failed for type'):
                return False  # as on one server: PREPARE survives the rollback of its parameter's domain
            if code in ('XX001', 'XX002', '08007') or code == 'XX000' and error.diag.source_file != 'regress.c' and not postgres_says(str(error)):
                raise Fault('%s in %s' % (code, error.diag.source_file)) from error
            return False


class Fault(Exception):
    pass


# Internal errors that one server raises, too, for what a user has said.
postgres_says = matcher(r'cannot rename trigger|role .* cannot (have explicit members|be a member)|could not find suitable unique index|could not open collator'
                        r'|cannot alter constraint|cannot start a subtransaction when there are unprocessed inval'
                        r'|could not find cast from \d+ to 3500\b'  # ALTER TYPE of an enum column with a foreign key
                        r'|could not find tuple for constraint')  # it is newer than the snapshot of REPEATABLE READ


def literal(sql):
    return "E'" + sql.replace('\\', '\\\\').replace("'", "''") + "'"


def each_alone(session, group, chance):
    for statement in group:
        session.say(*statement)


def in_savepoints(session, group, undone_first=lambda: False):
    for statement in group:
        if undone_first():
            session.say('SAVEPOINT retold')
            session.say(*statement)
            session.say('ROLLBACK TO retold')
        session.say('SAVEPOINT retold')
        session.say('RELEASE retold' if session.say(*statement) else 'ROLLBACK TO retold')


def begin(session, chance):
    session.say('BEGIN ISOLATION LEVEL ' + chance.choice(['READ COMMITTED', 'READ COMMITTED', 'REPEATABLE READ', 'SERIALIZABLE']))


def commit(session, group, chance):
    """What a deferred constraint has taken back is needed by the statements behind it."""
    if not session.say('COMMIT'):
        each_alone(session, group, chance)


def in_one_transaction(session, group, chance):
    begin(session, chance)
    in_savepoints(session, group)
    commit(session, group, chance)


def each_undone_first(session, group, chance):
    begin(session, chance)
    in_savepoints(session, group, lambda: chance.random() < 0.6)
    commit(session, group, chance)


def all_undone_first(session, group, chance):
    begin(session, chance)
    cut = chance.randrange(len(group))
    in_savepoints(session, group[:cut])
    session.say('SAVEPOINT retold_all')
    in_savepoints(session, group[cut:])
    session.say('ROLLBACK TO retold_all')
    in_savepoints(session, group[cut:])
    commit(session, group, chance)


def without_savepoints(session, group, chance):
    """A first try finds the statements that work."""
    session.say('BEGIN')
    working = []
    for statement in group:
        session.say('SAVEPOINT retold')
        if session.say(*statement):
            working.append(statement)
        else:
            session.say('ROLLBACK TO retold')
    session.say('ROLLBACK')
    begin(session, chance)
    if all(session.say(*statement) for statement in working):
        commit(session, group, chance)
    else:
        session.say('ROLLBACK')
        each_alone(session, group, chance)


def prepared(session, group, chance):
    session.say('BEGIN')
    in_savepoints(session, group)
    if not session.say("PREPARE TRANSACTION 'retold'"):
        each_alone(session, group, chance)
        return
    end = 'COMMIT' if chance.random() < 0.7 else 'ROLLBACK'
    if not session.say(end + " PREPARED 'retold'"):
        raise Fault('a prepared transaction cannot be ended')
    if end == 'ROLLBACK':
        each_alone(session, group, chance)


def array_of(group):
    return 'ARRAY[%s]' % ',\n'.join(literal(sql) for sql, _ in group)


def in_a_function(session, group, chance):
    if not session.say('SELECT retold.say(s) FROM pg_catalog.unnest(%s) s' % array_of(group)):
        each_alone(session, group, chance)


def in_a_trigger(session, group, chance):
    moment = chance.choice(['before', 'after', 'deferred'])
    if not session.say("INSERT INTO retold.said SELECT '%s', s FROM pg_catalog.unnest(%s) s" % (moment, array_of(group))):
        each_alone(session, group, chance)


WAYS = [in_one_transaction, each_undone_first, all_undone_first, without_savepoints, prepared, in_a_function, in_a_trigger, each_alone]

CARRIERS = """
CREATE SCHEMA IF NOT EXISTS retold;
CREATE OR REPLACE FUNCTION retold.say(statement text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN EXECUTE statement; EXCEPTION WHEN OTHERS THEN IF SQLSTATE = '40001' THEN RAISE; END IF; END $$;
CREATE OR REPLACE FUNCTION retold.say_row() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM retold.say(NEW.statement); RETURN NEW; END $$;
DROP TABLE IF EXISTS retold.said;
CREATE TABLE retold.said (moment text, statement text);
CREATE TRIGGER b BEFORE INSERT ON retold.said FOR EACH ROW WHEN (NEW.moment = 'before') EXECUTE FUNCTION retold.say_row();
CREATE TRIGGER a AFTER INSERT ON retold.said FOR EACH ROW WHEN (NEW.moment = 'after') EXECUTE FUNCTION retold.say_row();
CREATE CONSTRAINT TRIGGER d AFTER INSERT ON retold.said INITIALLY DEFERRED FOR EACH ROW WHEN (NEW.moment = 'deferred') EXECUTE FUNCTION retold.say_row();
GRANT USAGE ON SCHEMA retold TO PUBLIC;
GRANT ALL ON retold.said TO PUBLIC"""

# ---- migrations of what the suite has made ----

# Each leaves the table about as it was, if all of it works.
WITH_ROWS_ONLY = 3  # the first ones
MIGRATIONS = [
    ['UPDATE {table} SET {column} = {column}'],
    ['WITH d AS (DELETE FROM ONLY {table} RETURNING *) INSERT INTO {table} OVERRIDING SYSTEM VALUE SELECT * FROM d'],
    ['SELECT FROM {table} FOR UPDATE', 'LOCK {table}'],
    ['ALTER TABLE {table} ALTER {column} TYPE {type}'],
    ['ALTER TABLE {table} ALTER {column} TYPE {type} USING CASE WHEN random() >= 0 THEN {column} END'],
    ['ALTER TABLE {table} ALTER {column} TYPE text', 'ALTER TABLE {table} ALTER {column} TYPE {type} USING {column}::{type}'],
    ['ALTER TABLE {table} ADD retold float DEFAULT random()', 'UPDATE {table} SET retold = random()', 'ALTER TABLE {table} DROP retold'],
    ['ALTER TABLE {table} ADD retold timestamptz DEFAULT now()', 'ALTER TABLE {table} DROP retold'],
    ['ALTER TABLE {table} ADD retold serial UNIQUE', 'UPDATE {table} SET retold = -retold', 'ALTER TABLE {table} DROP retold'],
    ['ALTER TABLE {table} ADD retold {type} GENERATED ALWAYS AS ({column}) STORED', 'ALTER TABLE {table} DROP retold'],
    ['ALTER TABLE {table} RENAME {column} TO retold', 'UPDATE {table} SET retold = retold', 'ALTER TABLE {table} RENAME retold TO {column}'],
    ['ALTER TABLE {table} RENAME TO retold', 'UPDATE {schema}.retold SET {column} = {column}', 'ALTER TABLE {schema}.retold RENAME TO {name}'],
    ['ALTER TABLE {table} SET SCHEMA retold', 'ALTER TABLE retold.{name} SET SCHEMA {schema}'],
    ['ALTER TABLE {table} SET UNLOGGED', 'UPDATE {table} SET {column} = {column}', 'ALTER TABLE {table} SET LOGGED'],
    ['CREATE TABLE retold.copy (LIKE {table} INCLUDING ALL)', 'INSERT INTO retold.copy OVERRIDING SYSTEM VALUE TABLE {table}',
     'DELETE FROM retold.copy WHERE random() < 0.5', 'DROP TABLE retold.copy CASCADE'],
    ['CREATE TABLE retold.copy AS TABLE ONLY {table}', 'TRUNCATE ONLY {table}', 'INSERT INTO {table} OVERRIDING SYSTEM VALUE TABLE retold.copy',
     'DROP TABLE retold.copy CASCADE'],
    ['CREATE TABLE retold.heir () INHERITS ({table})', 'INSERT INTO retold.heir TABLE ONLY {table}', 'DROP TABLE retold.heir CASCADE'],
    ['CREATE MATERIALIZED VIEW retold.view AS SELECT t, {column} FROM {table} t', 'REFRESH MATERIALIZED VIEW retold.view', 'DROP MATERIALIZED VIEW retold.view'],
    ['CREATE UNIQUE INDEX retold ON {table} ({column})', 'UPDATE {table} SET {column} = {column}', 'CLUSTER {table} USING retold', 'DROP INDEX {schema}.retold'],
    ['CREATE UNIQUE INDEX CONCURRENTLY retold ON {table} ({column})', 'UPDATE {table} SET {column} = {column}', 'DROP INDEX CONCURRENTLY {schema}.retold'],
    ['ALTER TABLE {parent} DETACH PARTITION {table}', 'UPDATE {table} SET {column} = {column}', 'ALTER TABLE {parent} ATTACH PARTITION {table} {bound}'],
    ['ALTER TABLE {parent} DETACH PARTITION {table} CONCURRENTLY', 'ALTER TABLE {parent} ATTACH PARTITION {table} {bound}'],
    ['REINDEX TABLE CONCURRENTLY {table}'],
    ['REINDEX TABLE {table}'],
    ['VACUUM FULL {table}'],
]

RECENT_COLUMNS = """
SELECT c.oid::regclass::text AS table, relnamespace::regnamespace::text AS schema, quote_ident(relname) AS name, quote_ident(attname) AS column,
    format_type(atttypid, atttypmod) AS type, (SELECT min(inhparent)::regclass::text FROM pg_inherits WHERE inhrelid = c.oid) AS parent,
    pg_get_expr(relpartbound, c.oid) AS bound
FROM pg_class c JOIN pg_attribute a ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped
WHERE c.oid <> ALL ('%s') AND relkind IN ('r', 'p') AND relpersistence <> 't' AND relnamespace <> 'retold'::regnamespace AND pg_relation_size(c.oid) < 200000
ORDER BY c.oid DESC, attnum LIMIT 40"""


def migration_of(columns, chance, among=MIGRATIONS):
    names = dict(zip(['table', 'schema', 'name', 'column', 'type', 'parent', 'bound'], chance.choice(columns)))
    return [(sql.format(**names), None) for sql in chance.choice([m for m in among if names['bound'] or '{bound}' not in m[-1]])]


def with_migrations(groups, columns_of, chance):
    """A migration is said by itself, or with the statements that follow it."""
    for group in groups:
        while chance.random() < 0.25 and (columns := columns_of()):
            steps = migration_of(columns, chance)
            if any(stands_alone(sql) for sql, _ in steps) or chance.random() < 0.3:
                yield from ([step] for step in steps)
            elif stands_alone(group[0][0]) or is_setting(group[0][0]) or chance.random() < 0.5:
                yield steps
            else:
                group = steps + group
        yield group


class Neighbour(threading.Thread):
    """Another session, of any node, that works on the same tables while a group is said."""

    def __init__(self, session, columns, chance):
        super().__init__()
        self.session, self.columns, self.chance = session, columns, random.Random(chance.random())
        self.is_over = False
        self.fault = None

    def run(self):
        try:
            while not self.is_over:
                steps = migration_of(self.columns, self.chance, MIGRATIONS if self.chance.random() < 0.3 else MIGRATIONS[:WITH_ROWS_ONLY])
                if stands_alone(steps[0][0]):
                    each_alone(self.session, steps, self.chance)
                else:
                    begin(self.session, self.chance)
                    all(self.session.say(*step) for step in steps)
                    time.sleep(self.chance.random() * 0.02)  # waits for nothing: others are to meet an idle holder of locks
                    self.session.say('COMMIT')
        except Fault as fault:
            self.fault = fault


def beside(neighbours, work):
    for neighbour in neighbours:
        neighbour.start()
    try:
        work()
    finally:
        for neighbour in neighbours:
            neighbour.is_over = True
    for neighbour in neighbours:
        neighbour.join()
    for neighbour in neighbours:
        if neighbour.fault:
            raise neighbour.fault


# ---- comparing ----

# Large tables, and those of earlier files, are compared at the end of a file only.
RECENT_ROWS = """
SELECT c.oid::regclass::text, CASE WHEN pg_relation_size(c.oid) < 200000 THEN mgrepl.table_hash(c.oid) END FROM pg_class c
WHERE c.oid <> ALL ('%s') AND relkind IN ('r', 'm') AND relpersistence = 'p' AND relispopulated AND pg_relation_size(c.oid) > 0"""
NO_ROWS = '0:0'


class Cluster:
    def __init__(self, conninfos):
        self.watchers = [Session(conninfo, [], timeout='5min') for conninfo in conninfos]
        self.known = set()

    def ask(self, sql):
        return [watcher.ask(sql)[0] for watcher in self.watchers]

    def settle(self):
        """The position at which all nodes are."""
        status = self.ask("SELECT min(value) FILTER (WHERE name = 'node_state'), min(value) FILTER (WHERE name = 'committed_seqno') FROM mgrepl.status")
        if any(state != 'SYNCED' for state, _ in status):
            raise Fault('the nodes are ' + ', '.join(state for state, _ in status))
        seqno = max(int(at) for _, at in status)
        if not all(there for there, in self.ask('SELECT mgrepl.wait_for_seqno(%d, 30000)' % seqno)):
            raise Fault('a node does not reach seqno %d' % seqno)
        return seqno

    def compare(self, queries):
        """Each name is told once: a difference stays."""
        found = [dict(watcher.ask(sql)) for watcher, sql in zip(self.watchers, queries)]
        names = {name for rows in found for name in rows if len({other.get(name, NO_ROWS) for other in found} - {None}) > 1} - self.known
        self.known |= names
        if names:
            raise Fault('the nodes differ in ' + ', '.join(sorted(names)[:8]))

    def settle_anew(self):
        for watcher in self.watchers:
            if watcher.connection.closed:
                watcher.connect()
        return self.settle()


def retell(name, groups, cluster, conninfos, chance):
    """Returns the number of faults."""
    told, faults = [], 0
    sessions = [Session(conninfo, told) for conninfo in conninfos]
    others = [Session(conninfo, told, '/* beside it, node %d */ ' % i) for i, conninfo in enumerate(conninfos, 1)]
    node = chance.randrange(len(sessions))
    oids = [oid for oid, in cluster.ask('SELECT array_agg(oid)::text FROM pg_class')]
    recent = [RECENT_ROWS % oid for oid in oids]
    seqno = cluster.settle()

    def columns_of():
        return cluster.watchers[0].ask(RECENT_COLUMNS % oids[0])

    for group in itertools.chain(with_migrations(groups, columns_of, chance), [None]):
        del told[:]
        neighbours = []
        try:
            if group is None:
                for session in sessions + others:
                    session.connection.close()
                cluster.settle()
                cluster.compare(['SELECT * FROM mgrepl.database_hash()'] * len(sessions))
                break
            if is_setting(group[0][0]):
                for session in sessions:
                    session.say(*group[0])
                continue
            if chance.random() < WITH_NEIGHBOURS and (columns := columns_of()):
                neighbours = [Neighbour(other, columns[:12], chance) for other in chance.sample(others, 2)]
            is_bound = any(rows is not None for _, rows in group) or len(group) == 1 and stands_alone(group[0][0])
            way = chance.choice(WAYS if not is_bound else [each_alone] if len(group) == 1 else WAYS[:5])
            beside(neighbours, lambda: way(sessions[node], group, chance))
            before, seqno = seqno, cluster.settle()
            if seqno != before:
                cluster.compare(recent)

            # Temporary objects are needed by the statements behind these.
            if chance.random() < (0.03 if has_temporary(sessions[node]) else 0.5):
                node = chance.randrange(len(sessions))
        except (Fault, psycopg2.Error) as fault:
            faults += 1
            print('FAULT in %s, node %d, behind seqno %d: %s' % (name, node + 1, seqno, fault))
            print('\t' + ';\n'.join(map(''.join, told)).replace('\n', '\n\t'), flush=True)
            for session in sessions if group is not None else []:
                session.give_up()
            for neighbour in neighbours:
                neighbour.join()
                neighbour.session.give_up()
            seqno = when_it_works(cluster.settle_anew)
    return faults


def has_temporary(session):
    return session.say("SELECT FROM pg_catalog.pg_depend WHERE refobjid = pg_catalog.pg_my_temp_schema() "
                       "AND refclassid = 'pg_catalog.pg_namespace'::pg_catalog.regclass LIMIT 1") and session.cursor.rowcount > 0


def main():
    cut = sys.argv.index('--')
    seed, directory, libraries, *conninfos = sys.argv[1:cut]
    cluster = Cluster(conninfos)
    cluster.watchers[0].cursor.execute(CARRIERS)
    faults = 0
    for name in sys.argv[cut + 1:]:
        chance = random.Random(seed + name)
        variables = {'abs_srcdir': directory, 'abs_builddir': '/nonexistent', 'libdir': libraries, 'dlsuffix': '.so'}
        with open('%s/sql/%s.sql' % (directory, name), errors='replace') as file:
            groups = list(groups_of(statements_of(file.read(), variables), chance))
        start = time.monotonic()
        faults += retell(name, groups, cluster, conninfos, chance)
        print('%s: %d statements, %.0f s' % (name, sum(map(len, groups)), time.monotonic() - start), flush=True)
    return faults > 0


if __name__ == '__main__':
    sys.exit(main())
