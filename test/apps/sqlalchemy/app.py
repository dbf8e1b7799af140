"""SQLAlchemy and Alembic: revisions forth and back from three nodes, autogenerate, then sessions on all nodes at once."""
# needs apt: python3-sqlalchemy alembic python3-psycopg2
import contextlib
import enum
import os
import tempfile
import threading

import sqlalchemy as sa
from alembic import command
from alembic.config import Config
from sqlalchemy.dialects import postgresql as pg
from sqlalchemy.exc import DBAPIError
from sqlalchemy.orm import Session, declarative_base, relationship

ports = os.environ['APP_PORTS'].split()
engines = [sa.create_engine(f"postgresql+psycopg2://postgres@127.0.0.1:{port}/{os.environ['APP_DATABASE']}") for port in ports]
Base = declarative_base()


class Kind(enum.Enum):
    plain = 1
    gold = 2


member = sa.Table('member', Base.metadata, sa.Column('account_id', sa.ForeignKey('account.id')), sa.Column('club_id', sa.ForeignKey('club.id')))


class Account(Base):
    __tablename__ = 'account'
    id = sa.Column(sa.Integer, sa.Identity(), primary_key=True)
    name = sa.Column(sa.String(50), unique=True, nullable=False)
    kind = sa.Column(sa.Enum(Kind), server_default='plain')
    balance = sa.Column(sa.Numeric(10, 2), sa.CheckConstraint('balance >= 0', name='positive'), nullable=False, server_default='0')
    tags = sa.Column(pg.ARRAY(sa.Text))
    during = sa.Column(pg.TSTZRANGE)
    version = sa.Column(sa.Integer, nullable=False)
    clubs = relationship('Club', secondary=member, back_populates='accounts')
    notes = relationship('Note', cascade='all, delete-orphan')
    __table_args__ = (sa.Index('by_tag', 'tags', postgresql_using='gin'),)
    __mapper_args__ = {'version_id_col': version}


class Club(Base):
    __tablename__ = 'club'
    id = sa.Column(pg.UUID, server_default=sa.text('gen_random_uuid()'), primary_key=True)
    name = sa.Column(sa.Text, unique=True)
    accounts = relationship('Account', secondary=member, back_populates='clubs')


class Note(Base):
    __tablename__ = 'note'
    id = sa.Column(sa.BigInteger, primary_key=True)
    account_id = sa.Column(sa.ForeignKey('account.id', ondelete='CASCADE'))
    made = sa.Column(sa.DateTime(timezone=True), server_default=sa.func.now())
    body = sa.Column(pg.JSONB)


ENV = '''
from alembic import context
connection = context.config.attributes['connection']
context.configure(connection=connection, target_metadata=context.config.attributes['metadata'], transaction_per_migration=context.config.attributes['each'])
with context.begin_transaction():
    context.run_migrations()
'''

LATER = '''
revision = 'later'
down_revision = '{first}'
from alembic import op
import sqlalchemy as sa

def upgrade():
    op.add_column('note', sa.Column('seen', sa.DateTime, server_default=sa.func.now(), nullable=False))
    op.bulk_insert(sa.table('club', sa.column('name', sa.Text)), [dict(name='one'), dict(name='two')])
    op.execute("UPDATE club SET name = upper(name)")
    op.alter_column('club', 'name', type_=sa.String(100), nullable=False)
    op.create_table('extra', sa.Column('id', sa.Integer, primary_key=True), sa.Column('club', pg_uuid(), sa.ForeignKey('club.id')))
    with op.get_context().autocommit_block():
        op.create_index('note_made', 'note', ['made'], postgresql_concurrently=True)
        op.execute("ALTER TYPE kind ADD VALUE 'black'")

def downgrade():
    op.drop_index('note_made')
    op.drop_table('extra')
    op.alter_column('club', 'name', type_=sa.Text, nullable=True)
    op.execute('DELETE FROM club')
    op.drop_column('note', 'seen')

from sqlalchemy.dialects.postgresql import UUID as pg_uuid
'''


def level():
    """What was committed on any node until now is seen on all of them."""
    with engines[0].connect() as c:
        if not c.execute(sa.text("SELECT 1 FROM pg_extension WHERE extname = 'mgrepl'")).first():
            return
    at = []
    for engine in engines:
        with engine.connect() as c:
            at.append(c.execute(sa.text("SELECT value::bigint FROM mgrepl.status WHERE name = 'committed_seqno'")).scalar())
    for engine in engines:
        with engine.connect() as c:
            c.execute(sa.text('SELECT mgrepl.wait_for_seqno(:at, 60000)'), dict(at=max(at)))


def alembic(node, what, *args, each=False, **options):
    with engines[node].connect() as connection, contextlib.redirect_stdout(open(os.devnull, 'w')):
        config.attributes.update(connection=connection, metadata=Base.metadata, each=each)
        result = what(config, *args, **options)
    level()
    return result


def retried(engine, work):
    while True:
        try:
            with Session(engine) as session, session.begin():
                return work(session)
        except DBAPIError as e:
            if e.orig.pgcode not in ('40001', '40P01'):
                raise


def worker(i, failures):
    engine = engines[i]
    try:
        for n in range(40):
            def open_account(s):
                bank = s.execute(sa.select(Account).where(Account.name == 'bank').with_for_update()).scalar_one()
                bank.balance -= 5
                account = Account(name=f'{i}.{n}', balance=5, tags=['a', str(n)], kind=Kind.gold, notes=[Note(body={'n': n}), Note(body=[n])])
                account.clubs = s.execute(sa.select(Club).order_by(Club.name)).scalars().all()
                s.add(account)
                s.flush()
                with s.begin_nested() as savepoint:
                    s.add(Note(account_id=account.id))
                    s.flush()
                    savepoint.rollback()
            retried(engine, open_account)
            retried(engine, lambda s: s.execute(pg.insert(Account).values(name=f'shared{n}', version=1)
                                                .on_conflict_do_update(index_elements=['name'], set_={'version': Account.version + 1})))
            if n % 4 == 0:
                retried(engine, lambda s: s.delete(s.execute(sa.select(Account).where(Account.name == f'{i}.{n}')).scalar_one()))
    except Exception as e:
        failures.append(f'{i}: {type(e).__name__} {e}')


def batch():
    """A batch job reads each row and updates it by key, in one transaction."""
    with engines[0].begin() as c:
        rows = [dict(name=f'batch{n}', balance=n, version=1) for n in range(2000)]
        keys = c.execute(sa.insert(Account).values(rows).returning(Account.id)).scalars().all()
    level()
    with Session(engines[1]) as s, s.begin():
        s.execute(sa.text('SET LOCAL mgrepl.mode = transparent'))
        for key in keys:
            s.get(Account, key).balance *= 2
            s.flush()
    level()
    with Session(engines[2]) as s:
        print('batch:', s.query(sa.func.sum(Account.balance)).filter(Account.id.in_(keys)).scalar())


work = tempfile.TemporaryDirectory()
os.makedirs(f'{work.name}/versions')
with open(f'{work.name}/env.py', 'w') as f:
    f.write(ENV)
with open('/usr/lib/python3/dist-packages/alembic/templates/generic/script.py.mako') as template, open(f'{work.name}/script.py.mako', 'w') as f:
    f.write(template.read())
config = Config()
config.set_main_option('script_location', work.name)

first = alembic(0, command.revision, 'first', autogenerate=True)
with open(f'{work.name}/versions/later.py', 'w') as f:
    f.write(LATER.format(first=first.revision))
alembic(0, command.upgrade, 'head', each=True)
alembic(1, command.downgrade, 'base')
with engines[2].begin() as c:
    print('tables after base:', sa.inspect(c).get_table_names())
    c.execute(sa.text('DROP TYPE kind'))
level()
alembic(2, command.upgrade, 'head', each=True)
with engines[1].connect() as c:
    print('tables:', sorted(sa.inspect(c).get_table_names()))

retried(engines[0], lambda s: s.add(Account(name='bank', balance=1000)))
level()
failures = []
threads = [threading.Thread(target=worker, args=(i, failures)) for i in range(len(engines))]
for t in threads:
    t.start()
for t in threads:
    t.join()
level()
print('failures:', failures)
with Session(engines[1]) as s:
    print('accounts', s.query(Account).count(), 'notes', s.query(Note).count(), 'members', s.query(member).count(),
          'bank', s.query(Account).filter_by(name='bank').one().balance, 'upserts', s.query(sa.func.sum(Account.version)).filter(Account.name.like('shared%')).scalar())
batch()
Base.metadata.drop_all(engines[2], tables=[t for t in Base.metadata.sorted_tables if t.name != 'club'])
level()
print('tables left:', sorted(sa.inspect(engines[0]).get_table_names()))
