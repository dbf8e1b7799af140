"""Django: all migrations forth, back and forth from three nodes, then its ORM on all nodes at once."""
# needs apt: python3-django python3-psycopg2
import os
import sys
import tempfile
import threading
from decimal import Decimal

import django
from django.conf import settings
from django.core.management import call_command
from django.db import OperationalError, connections, transaction
from django.db.models import F

work = tempfile.mkdtemp()
os.mkdir(f'{work}/shop_migrations')
open(f'{work}/shop_migrations/__init__.py', 'w').close()
sys.path.append(work)
ports = os.environ['APP_PORTS'].split()
nodes = ['default', 'second', 'third']

settings.configure(
    DATABASES={
        alias: dict(ENGINE='django.db.backends.postgresql', HOST='127.0.0.1', PORT=port, USER='postgres', NAME=os.environ['APP_DATABASE'])
        for alias, port in zip(nodes, ports)
    },
    INSTALLED_APPS=['django.contrib.' + app for app in ('auth', 'contenttypes', 'sessions', 'admin', 'messages', 'sites', 'flatpages', 'redirects', 'postgres')] + ['shop'],
    MIGRATION_MODULES={'shop': 'shop_migrations'},
    SITE_ID=1, SECRET_KEY='x', USE_TZ=True, DEFAULT_AUTO_FIELD='django.db.models.BigAutoField',
    PASSWORD_HASHERS=['django.contrib.auth.hashers.MD5PasswordHasher'], SILENCED_SYSTEM_CHECKS=['admin.E410', 'admin.E403'],
)


def level():
    """What was committed on any node until now is seen on all of them."""
    with connections['default'].cursor() as c:
        c.execute("SELECT 1 FROM pg_extension WHERE extname = 'mgrepl'")
        if not c.fetchone():
            return
    at = []
    for alias in nodes:
        with connections[alias].cursor() as c:
            c.execute("SELECT value::bigint FROM mgrepl.status WHERE name = 'committed_seqno'")
            at.append(c.fetchone()[0])
    for alias in nodes:
        with connections[alias].cursor() as c:
            c.execute('SELECT mgrepl.wait_for_seqno(%s, 60000)', [max(at)])


def command_on(number, *args, **options):
    """Some migrations use the default database whatever they are told: it is another node then."""
    connections['default'].close()
    connections['default'].settings_dict['PORT'] = ports[number]
    call_command(*args, verbosity=0, **options)
    level()


def retried(alias, work):
    while True:
        try:
            with transaction.atomic(using=alias):
                return work()
        except OperationalError as e:
            if getattr(e.__cause__, 'pgcode', None) not in ('40001', '40P01'):
                raise


def worker(alias, number, failures):
    from django.contrib.auth.models import User
    from shop.models import Line, Order, Product, Tag
    try:
        for n in range(40):
            def buy():
                user = User.objects.db_manager(alias).create_user(f'{alias}{n}', 'a@b.c', 'secret')
                order = Order.objects.using(alias).create(user=user)
                for name in ('apple', 'pear'):
                    product = Product.objects.using(alias).select_for_update().get(name=name)
                    if product.stock >= 1:
                        Line.objects.using(alias).create(order=order, product=product, count=1)
                        product.stock = F('stock') - 1
                        product.save(using=alias)
                order.lines.using(alias).filter(product__name='pear').update(count=F('count') + 1)
            retried(alias, buy)
            tag = retried(alias, lambda: Tag.objects.using(alias).get_or_create(name=f't{n}'))[0]
            if n % 5 == number:
                product = retried(alias, lambda: Product.objects.using(alias).update_or_create(name=f'p{n}', defaults={'price': Decimal(n)}))[0]
                retried(alias, lambda: product.tags.add(tag))
            retried(alias, lambda: Tag.objects.using(alias).bulk_create([Tag(name=f'b{n}-{i}') for i in range(5)], ignore_conflicts=True))
            if n % 8 == 0:
                retried(alias, lambda: User.objects.using(alias).get(username=f'{alias}{n}').delete())
    except Exception as e:
        failures.append(f'{alias}: {type(e).__name__} {e}')
    finally:
        connections[alias].close()


def batch():
    """A batch job reads each row and updates it by key, in one transaction."""
    from shop.models import Product
    keys = [p.pk for p in Product.objects.bulk_create(Product(name=f'batch{n}', stock=n, price=1) for n in range(2000))]
    level()
    with transaction.atomic(using='second'), connections['second'].cursor() as c:
        c.execute('SET LOCAL mgrepl.mode = transparent')
        for key in keys:
            product = Product.objects.using('second').get(pk=key)
            product.stock *= 2
            product.save(update_fields=['stock'])
    level()
    print('batch:', sum(Product.objects.filter(pk__in=keys).values_list('stock', flat=True)))


def main():
    django.setup()
    from django.contrib.auth.models import User
    from shop.models import Line, Order, Product, Tag

    call_command('makemigrations', 'shop', verbosity=0)
    command_on(0, 'migrate')
    for app in ('shop', 'redirects', 'flatpages', 'sites', 'sessions', 'admin', 'auth', 'contenttypes'):
        command_on(1, 'migrate', app, 'zero')
    with connections['third'].cursor() as c:
        print('tables after zero:', connections['third'].introspection.table_names(c))
    command_on(2, 'migrate')

    Product.objects.bulk_create([Product(name='apple', stock=100, price=1, sizes=[1, 2], facts={'a': [1]}), Product(name='pear', stock=50, price=2)])
    level()
    failures = []
    threads = [threading.Thread(target=worker, args=(alias, i, failures)) for i, alias in enumerate(nodes)]
    for t in threads:
        t.start()
    for t in threads:
        t.join()
    level()
    print('failures:', failures)
    print('users', User.objects.count(), 'orders', Order.objects.using('second').count(), 'tags', Tag.objects.using('third').count())
    print('stock', sorted(Product.objects.values_list('name', 'stock').filter(sizes__len__gte=0)), 'lines', Line.objects.filter(count__gt=2).count())

    with open(os.devnull, 'w') as nothing:
        call_command('dumpdata', database='second', stdout=nothing)
    batch()
    command_on(1, 'flush', interactive=False)
    print('after flush:', User.objects.count(), Product.objects.using('third').count())


main()
