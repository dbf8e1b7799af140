"""SQL at random, about what a server's catalogs hold: see app.py."""

# How the k-th value of a type is written.
VALUES = {
    'integer': str, 'bigint': str, 'smallint': str, 'oid': str, 'real': '{}.25'.format, 'money': '{}.10'.format,
    'double precision': lambda k: f'{k}.1' if k else '-0',
    'numeric': lambda k: f'{k}.' + '0' * (k % 3 + 1),
    'text': lambda k: f'v{k}' if k % 5 else 'x' * (300 * k + 1),
    'character varying': 'v{}'.format, 'character': 'c{}'.format, 'name': 'n{}'.format, 'boolean': lambda k: 'tf'[k % 2],
    'bytea': lambda k: f'\\x{k % 256:02x}00', 'bit varying': '{:b}'.format, 'bit': lambda k: f'{k % 256:08b}',
    'date': lambda k: f'2020-{k % 12 + 1}-{k % 28 + 1}', 'time without time zone': lambda k: f'{k % 24}:{k % 60}',
    'timestamp with time zone': lambda k: f'2020-1-{k % 28 + 1} 10:00+{k % 5}', 'interval': lambda k: f'{k} days' if k % 2 else f'{24 * k} hours',
    'uuid': '{:08x}-0000-4000-8000-000000000000'.format, 'inet': lambda k: f'10.0.{k % 256}.1/24', 'macaddr': lambda k: f'08:00:2b:01:02:{k % 256:02x}',
    'json': '{{"a": {},  "a": null}}'.format, 'jsonb': lambda k: f'{{"a": {k}.' + '0' * (k % 3 + 1) + '}', 'xml': '<a>{}</a>'.format,
    'point': '({},1)'.format, 'box': lambda k: f'({k},{k}),({k + 2},{k + 2})', 'circle': '<({},0),2>'.format, 'polygon': '((0,0),({},1),(2,2))'.format,
    'tsvector': 'word{} other:3'.format, 'int4range': lambda k: f'[{3 * k},{3 * k + 4})' if k % 9 else 'empty', 'numrange': '[{},)'.format,
    'int4multirange': lambda k: f'{{[{k},{k + 2}),[{k + 5},{k + 9})}}', 'pg_lsn': '0/{:X}'.format, 'tid': '({},1)'.format,
    'regtype': lambda k: ('int4', 'text[]')[k % 2], 'regclass': lambda k: ('pg_class', 'pg_type')[k % 2],
}
USUAL = ['integer'] * 12 + ['text'] * 6 + ['bigint', 'numeric', 'numeric(10,2)', 'date', 'uuid', 'jsonb', 'int4range', 'character(5)', 'bit(8)']
COMPUTED = {'integer': '(100 * random())::int', 'text': 'md5(random()::text)', 'timestamp with time zone': 'clock_timestamp()', 'uuid': 'gen_random_uuid()'}
NAMES = ('"Weird Name"', '"a.b"', '"it\'s"', '"quo""te"', '"é"', 'x' * 60)
FREE = 'AND attnum > 0 AND NOT attisdropped'

CATALOGS = {
    'tables': f"""SELECT c.oid::regclass::text, relkind::text, coalesce(pg_get_partkeydef(c.oid), ''),
        array_agg(ARRAY[quote_ident(attname), format_type(atttypid, atttypmod), attgenerated::text || attidentity::text] ORDER BY attnum)
        FROM pg_class c JOIN pg_attribute ON attrelid = c.oid {FREE}
        WHERE relnamespace = current_schema()::regnamespace AND relkind IN ('r', 'p', 'v', 'm') GROUP BY c.oid""",
    'keys': """SELECT indrelid::regclass::text, indexrelid::regclass::text, ARRAY(SELECT quote_ident(attname)
        FROM unnest(indkey::int2[]) WITH ORDINALITY AS k (number, place) JOIN pg_attribute ON attrelid = indrelid AND attnum = number WHERE place <= indnkeyatts ORDER BY place)
        FROM pg_index JOIN pg_class c ON c.oid = indexrelid
        WHERE relnamespace = current_schema()::regnamespace AND indisunique AND indimmediate AND indpred IS NULL AND indexprs IS NULL""",
    'indexes': "SELECT c.oid::regclass::text FROM pg_class c WHERE relnamespace = current_schema()::regnamespace AND relkind IN ('i', 'I')",
    'constraints': 'SELECT quote_ident(conname), conrelid::regclass::text FROM pg_constraint WHERE connamespace = current_schema()::regnamespace AND conrelid <> 0',
    'triggers': """SELECT quote_ident(tgname), tgrelid::regclass::text FROM pg_trigger JOIN pg_class c ON c.oid = tgrelid
        WHERE relnamespace = current_schema()::regnamespace AND NOT tgisinternal AND tgname !~ 'mgrepl'""",
    'functions': """SELECT oid::regproc::text, proargtypes[0]::regtype::text, prorettype::regtype::text FROM pg_proc
        WHERE pronamespace = current_schema()::regnamespace AND provolatile = 'i' AND pronargs = 1""",
    'types': f"""SELECT t.oid::regtype::text, typtype::text, CASE typtype WHEN 'd' THEN ARRAY[format_type(typbasetype, typtypmod)]
        WHEN 'e' THEN ARRAY(SELECT enumlabel::text FROM pg_enum WHERE enumtypid = t.oid ORDER BY enumsortorder)
        WHEN 'r' THEN ARRAY(SELECT rngsubtype::regtype::text FROM pg_range WHERE rngtypid = t.oid)
        ELSE ARRAY(SELECT format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = typrelid {FREE} ORDER BY attnum) END, typrelid = 0 OR relkind = 'c'
        FROM pg_type t LEFT JOIN pg_class c ON c.oid = typrelid WHERE typnamespace = current_schema()::regnamespace AND typtype IN ('c', 'd', 'e', 'r')""",
}


def quote(text):
    return "'" + text.replace("'", "''") + "'"


class Table:
    def __init__(self, name, kind, partition_key, columns):
        self.name, self.kind, self.partition_key = name, kind, partition_key
        self.columns = [(name, type_) for name, type_, computed in columns]
        self.writable = [(name, type_) for name, type_, computed in columns if not computed]

    def of_type(self, type_):
        return [name for name, other in self.columns if other == type_]


class Statements:
    """exact: nothing whose outcome could differ from run to run."""

    def __init__(self, rng, exact):
        self.rng, self.exact, self.made, self.depth = rng, exact, 0, 0

    def read(self, cursor):
        for name, query in CATALOGS.items():
            cursor.execute(query)
            setattr(self, name, sorted(cursor.fetchall()))
        cursor.execute('SHOW server_version_num')
        self.version = int(cursor.fetchone()[0])
        self.tables = [Table(*row) for row in self.tables]
        self.types = {row[0]: row[1:] for row in self.types}

    # ---- choosing ----

    def chance(self, share):
        return self.rng.random() < share

    def one(self, *choices):
        return self.rng.choice(choices)

    def some(self, choices, most=3):
        return self.rng.sample(choices, min(len(choices), self.rng.randint(1, most)))

    def number(self):
        return self.rng.randrange(12 if self.chance(0.85) else 250)

    def table(self, kinds='rp'):
        """An IndexError, as every lack of something to choose, means: another statement."""
        return self.rng.choice([table for table in self.tables if table.kind in kinds])

    def name(self, prefix):
        self.made += 1
        return self.one(*NAMES) if self.chance(0.05) else f'{prefix}{self.made}'

    def type(self):
        type_ = self.one(*USUAL) if self.chance(0.6) else self.one(*VALUES, *self.types)
        return type_ + '[]' if self.chance(0.08) else type_

    def value(self, type_, k=None, depth=0):
        k = self.number() if k is None else k
        if self.chance(0.06) or depth > 5:
            return 'NULL'
        if type_.endswith('[]'):
            return 'ARRAY[' + ', '.join(self.value(type_[:-2], k + i, depth + 1) for i in range(self.rng.randrange(4))) + f']::{type_}'
        if type_ not in self.types:
            write = VALUES.get(type_.split('(')[0])
            return f'{quote(write(k))}::{type_}' if write else 'NULL'
        kind, parts, _ = self.types[type_]
        if kind == 'e':
            return f'{quote(parts[k % len(parts)])}::{type_}'
        if kind == 'r':
            return f'{type_}({self.value(parts[0], k % 9, depth + 1)}, {self.value(parts[0], 9, depth + 1)})'
        values = ', '.join(self.value(part, k, depth + 1) for part in parts)
        return f'({values})::{type_}' if kind == 'd' else f'ROW({values})::{type_}'

    def expression(self, table, type_, alias):
        same = table.of_type(type_)
        if same and self.chance(0.5):
            column = f'{alias}.{self.one(*same)}'
            if type_ in ('integer', 'bigint', 'numeric'):
                return f'{column} {self.one("+", "-", "*")} {self.rng.randint(1, 3)}'
            return f"{column} || '+'" if type_ == 'text' and self.chance(0.5) else column
        return COMPUTED[type_] if not self.exact and type_ in COMPUTED and self.chance(0.2) else self.value(type_)

    def condition(self, table, alias):
        column, type_ = self.one(*[column for column in table.columns if column[1] in ('integer', 'text')] or table.columns)
        if type_ == 'integer' and self.chance(0.8):
            k = self.number()
            return self.one(f'{alias}.{column} = {k}', f'{alias}.{column} BETWEEN {k} AND {k + 5}', f'{alias}.{column} % 3 = {k % 3}')
        return self.one(f'hashtext({alias}::text) % 3 = {self.rng.randrange(3)}', f'{alias}.{column} IS NOT NULL', f'{alias}.{column}::text > {quote(f"v{self.number()}")}')

    # ---- rows ----

    def settings(self, table, alias):
        return ', '.join(f'{name} = {self.expression(table, type_, alias)}' for name, type_ in self.some(table.writable))

    def insert(self):
        table, other = self.table(), self.table('rpvm')
        columns = table.writable
        if self.chance(0.75):
            k = self.number()
            source = 'VALUES ' + ', '.join('(' + ', '.join(self.value(type_, k + i) for _, type_ in columns) + ')' for i in range(self.rng.randint(1, 5)))
        else:
            source = f'SELECT {", ".join(self.expression(other, type_, "o") for _, type_ in columns)} FROM {other.name} o WHERE {self.condition(other, "o")}'
        statement = f'INSERT INTO {table.name} AS t ({", ".join(name for name, _ in columns)}) {source}'
        keys = [key for key in self.keys if key[0] == table.name]
        if keys and self.chance(0.5):
            target = ', '.join(self.one(*keys)[2])
            actions = ['NOTHING', f'UPDATE SET {self.settings(table, "t")}']
            if self.version >= 190000 and self.depth == 0:
                actions.append(f'SELECT {self.one("", "FOR UPDATE", "FOR KEY SHARE")} RETURNING 1')
            statement += f' ON CONFLICT ({target}) DO {self.one(*actions)}'
        return statement

    def update(self):
        table, other = self.table(), self.table('rpvm')
        both = [(mine, yours) for mine, type_ in table.columns for yours in other.of_type(type_)]
        if both and self.chance(0.2):
            mine, yours = self.one(*both)
            return f'DELETE FROM {table.name} t USING {other.name} o WHERE t.{mine} = o.{yours} AND {self.condition(other, "o")}'
        return f'UPDATE {table.name} t SET {self.settings(table, "t")} WHERE {self.condition(table, "t")}'

    def delete(self):
        table = self.table()
        return f'DELETE FROM {table.name} t WHERE {self.condition(table, "t")} AND {self.condition(table, "t")}'

    def merge(self):
        table, other = self.table(), self.table('rpvm')
        mine, yours = self.one(*[(mine, yours) for mine, type_ in table.columns for yours in other.of_type(type_)])
        return (f'MERGE INTO {table.name} t USING (SELECT DISTINCT ON (o.{yours}) o.* FROM {other.name} o ORDER BY o.{yours}, o::text) s ON t.{mine} = s.{yours}'
                f' WHEN MATCHED AND {self.condition(table, "t")} THEN DELETE WHEN MATCHED THEN UPDATE SET {self.settings(table, "t")}'
                f' WHEN NOT MATCHED THEN INSERT ({", ".join(name for name, _ in table.writable)}) VALUES ({", ".join(self.expression(other, type_, "s") for _, type_ in table.writable)})')

    def move(self):
        table, to = self.table(), self.table()
        return (f'WITH gone AS (DELETE FROM {table.name} t WHERE {self.condition(table, "t")} RETURNING *) INSERT INTO {to.name} ({", ".join(name for name, _ in to.writable)})'
                f' SELECT {", ".join(self.expression(table, type_, "gone") for _, type_ in to.writable)} FROM gone')

    def block(self):
        self.depth += 1
        parts = ''.join(self.one('{}; ', 'BEGIN {}; EXCEPTION WHEN integrity_constraint_violation OR data_exception THEN NULL; END; ').format(self.rows()) for _ in range(self.rng.randint(1, 3)))
        self.depth -= 1
        return f'DO $do$ BEGIN {parts}END $do$'

    def rows(self):
        makers = [self.insert] * 10 + [self.update] * 8 + [self.delete] * 3 + [self.merge, self.move] * 2 + [lambda: f'TRUNCATE {self.table().name} CASCADE'] + [self.block] * (self.depth == 0)
        return self.one(*makers)()

    # ---- definitions ----

    def create_type(self):
        name = self.name('type')
        return self.one(f"CREATE TYPE {name} AS ENUM ('a', 'b', 'c')", f'CREATE TYPE {name} AS (a {self.type()}, b {self.type()})', f'CREATE TYPE {name} AS RANGE (subtype = {self.type()})',
                        f"CREATE DOMAIN {name} AS {self.type()} CHECK (VALUE::text <> 'v3')")

    def create_function(self):
        type_, result = self.one(('integer', '$1 % 10'), ('text', 'lower($1)'), ('numeric', 'round($1, 1)'))
        return f'CREATE FUNCTION {self.name("f")}({type_}) RETURNS {type_} LANGUAGE sql IMMUTABLE RETURN {result}'

    def constraint(self, columns):
        names = ', '.join(name for name, _ in self.some(columns))
        later = self.one('', '', ' DEFERRABLE', ' DEFERRABLE INITIALLY DEFERRED')
        there = {table.name: dict(table.columns) for table in self.tables}
        targets = []
        for table, _, key in self.keys:
            fitting = [[name for name, type_ in columns if type_ == there.get(table, {}).get(column)] for column in key]
            if all(fitting):
                targets.append(f'FOREIGN KEY ({", ".join(self.one(*names) for names in fitting)}) REFERENCES {table} ({", ".join(key)})')
        if targets and self.chance(0.5):
            action = ('', ' CASCADE', ' CASCADE', ' SET NULL', ' RESTRICT')
            return self.one(*targets) + ''.join(f' ON {event}{what}' for event in ('DELETE', 'UPDATE') for what in [self.one(*action)] if what) + later
        column, type_ = self.one(*columns)
        return self.one(f'UNIQUE {self.one("", "NULLS NOT DISTINCT ")}({names}){later}', f'CHECK ({column} IS DISTINCT FROM {self.value(type_)})',
                        f'EXCLUDE USING gist ({column} WITH {"&&" if "range" in type_ else "="}){later}')

    def column(self, columns):
        name, type_ = self.name('c'), 'integer' if not columns else self.type()
        same = [other for other, other_type in columns if other_type == type_]
        extra = self.one(*[''] * 6, ' NOT NULL', f' DEFAULT {self.value(type_)}', f' GENERATED ALWAYS AS ({self.one(*same)}) STORED' if same else '')
        if not self.exact and self.chance(0.1):
            extra = ' GENERATED BY DEFAULT AS IDENTITY' if type_ == 'integer' else f' DEFAULT {COMPUTED[type_]}' if type_ in COMPUTED else extra
        return name, type_, extra

    def create_table(self):
        name, columns, parts, partitioned = self.name('t'), [], [], ''
        if self.chance(0.1):
            return f'CREATE TABLE {name} ' + self.one('(LIKE {} INCLUDING ALL)', 'AS SELECT * FROM {}', '(more int) INHERITS ({})').format(self.table().name)
        for _ in range(self.rng.randint(1, 7)):
            column, type_, extra = self.column(columns)
            columns.append((column, type_))
            parts.append(f'{column} {type_}{extra}')
        if self.chance(0.2):
            partitioned = f' PARTITION BY {self.one("RANGE", "LIST", "HASH")} ({columns[0][0]})'
        if self.chance(0.75):
            parts.append(f'PRIMARY KEY ({", ".join(dict.fromkeys([columns[0][0]] + [self.one(*columns)[0]] * self.chance(0.3)))})')
        return f'CREATE TABLE {name} ({", ".join(parts + [self.constraint(columns)] * self.chance(0.6))}){partitioned}'

    def partition(self):
        table, k = self.table('p'), self.number()
        bound = {'RANGE': f'FROM ({k}) TO ({k + self.rng.randint(1, 9)})', 'LIST': f'IN ({k}, {self.number()})', 'HASH': f'WITH (MODULUS 2, REMAINDER {k % 2})'}
        where = f'FOR VALUES {bound[table.partition_key.split()[0]]}' if self.chance(0.8) else 'DEFAULT'
        return self.one(f'CREATE TABLE {self.name("p")} PARTITION OF {table.name} {where}', f'CREATE TABLE {self.name("p")} PARTITION OF {table.name} {where}',
                        f'ALTER TABLE {table.name} ATTACH PARTITION {self.table().name} {where}', f'ALTER TABLE {table.name} DETACH PARTITION {self.table().name}')

    def create_index(self):
        table = self.table('rpm')
        columns = [name for name, _ in self.some(table.columns)] + [f'{function}({name})' for name, type_ in table.columns for function, takes, _ in self.functions if takes == type_][:1]
        self.rng.shuffle(columns)
        return (f'CREATE {self.one("", "UNIQUE ")}INDEX {self.one("", "", "CONCURRENTLY ")}ON {table.name} ({", ".join(columns[:self.rng.randint(1, 3)])})' +
                self.one('', '', '', f' INCLUDE ({columns[0]})', f' WHERE {columns[0]} IS NOT NULL'))

    def create_trigger(self):
        table, function, when = self.table(), self.name('g'), self.one('BEFORE', 'AFTER')
        column, type_ = self.one(*table.writable)
        self.depth += 1
        change = f"IF TG_OP <> 'DELETE' THEN NEW.{column} := {self.value(type_)}; END IF" if when == 'BEFORE' and self.chance(0.5) else self.rows()
        self.depth -= 1
        return (f"CREATE FUNCTION {function}() RETURNS trigger LANGUAGE plpgsql AS $body$ BEGIN IF pg_trigger_depth() < 3 THEN {change}; END IF; IF TG_OP = 'DELETE' THEN RETURN OLD; END IF;"
                f' RETURN NEW; END $body$; CREATE TRIGGER {function} {when} {self.one("INSERT", "UPDATE", "DELETE", "INSERT OR UPDATE")} ON {table.name}'
                f' FOR EACH {self.one("ROW", "ROW", "STATEMENT")} EXECUTE FUNCTION {function}()')

    def create_view(self):
        table = self.table('rpvm')
        return f'CREATE {self.one("", "MATERIALIZED ")}VIEW {self.name("v")} AS SELECT * FROM {table.name} o WHERE {self.condition(table, "o")}'

    def alter_table(self):
        table = self.table()
        (column, type_), name, other = self.one(*table.columns), self.name('n'), self.type()
        constraints = [constraint for constraint, of in self.constraints if of == table.name] or [name]
        return f'ALTER TABLE {table.name} ' + self.one(
            'ADD {} {}{}'.format(*self.column(table.columns)), 'ADD {} {}{}'.format(*self.column(table.columns)), f'ADD {self.constraint(table.columns)}', f'ADD {self.constraint(table.columns)} NOT VALID',
            f'DROP {column} CASCADE', f'RENAME {column} TO {name}', f'ALTER {column} TYPE {other}', f'ALTER {column} TYPE text USING {column}::text', f'ALTER {column} SET DEFAULT {self.value(type_)}',
            f'ALTER {column} SET NOT NULL', f'ALTER {column} DROP NOT NULL', f'DROP CONSTRAINT {self.one(*constraints)} CASCADE', f'VALIDATE CONSTRAINT {self.one(*constraints)}', f'RENAME TO {name}',
            f'REPLICA IDENTITY {self.one("FULL", "NOTHING", "DEFAULT")}', f'{self.one("DISABLE", "ENABLE", "FORCE")} ROW LEVEL SECURITY')

    def alter_type(self):
        name, (kind, parts, own) = self.one(*self.types.items())
        if not own:
            return f'ALTER TABLE {name} RENAME TO {self.name("n")}'
        return self.one({'e': f"ALTER TYPE {name} ADD VALUE '{self.name('e')}' BEFORE 'a'", 'c': f'ALTER TYPE {name} ADD ATTRIBUTE {self.name("a")} {self.type()} CASCADE',
                         'd': f'ALTER DOMAIN {name} ADD CHECK (VALUE IS DISTINCT FROM {self.value(parts[0])})', 'r': f'ALTER TYPE {name} RENAME TO {self.name("n")}'}[kind], f'ALTER TYPE {name} RENAME TO {self.name("n")}')

    def drop(self):
        kinds = {'r': 'TABLE', 'p': 'TABLE', 'v': 'VIEW', 'm': 'MATERIALIZED VIEW'}
        things = [f'{kinds[table.kind]} {table.name} CASCADE' for table in self.tables] + [f'INDEX {name}' for name, in self.indexes]
        things += [f'TRIGGER {name} ON {table}' for name, table in self.triggers] * 2 + [f'FUNCTION {name} CASCADE' for name, _, _ in self.functions]
        return f'DROP {self.one(*things)}'

    def definition(self, few=False):
        """few: there is little yet."""
        making = ([self.create_table] * 8 + [self.partition] * 4 + [self.create_index] * 4 + [self.create_trigger, self.create_type] * 2 + [self.create_function, self.create_view] +
                  [lambda: f'REFRESH MATERIALIZED VIEW {self.table("m").name}', lambda: f'CREATE RULE {self.name("r")} AS ON DELETE TO {self.table().name} DO ALSO {self.insert()}'])
        return self.one(*making + ([] if few else [self.alter_table] * 12 + [self.alter_type] * 3 + [self.drop] * 4))()
