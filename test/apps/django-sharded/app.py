"""Django uses sharded tables, and migrates them forwards and backwards.  Only shard() knows of groups."""
# needs apt: python3-django python3-psycopg2
# with node groups
import os
from decimal import Decimal

import django
from django.conf import settings
from django.db import IntegrityError, connection, migrations, models, transaction
from django.db.migrations.state import ProjectState

settings.configure(USE_TZ=True, DATABASES={'default': dict(
    ENGINE='django.db.backends.postgresql', HOST='127.0.0.1', PORT=os.environ['APP_PORTS'].split()[0],
    USER='postgres', NAME=os.environ['APP_DATABASE'])})
django.setup()


def migration(*operations):
    result = migrations.Migration('step', 'shop')
    result.operations = operations
    return result


def migrate(direction, state):
    with connection.schema_editor() as editor:
        return direction(state.clone(), editor)


def shard():
    if os.environ.get('APP_GROUPS'):
        connection.cursor().execute("""SELECT mgrepl.reference_table('shop_country'),
            mgrepl.shard_table('shop_customer', 'id', 4, cascade => true)""")


def show(state):
    print(list(state.apps.get_model('shop.Customer').objects.order_by('id').values()))


initial = migration(
    migrations.CreateModel('Country', [('code', models.CharField(primary_key=True, max_length=2))]),
    migrations.CreateModel('Customer', [
        ('id', models.BigAutoField(primary_key=True)), ('name', models.CharField(max_length=20)),
        ('points', models.CharField(max_length=9, null=True)), ('fax', models.TextField(null=True))]),
    migrations.CreateModel('Wallet', [
        ('customer', models.OneToOneField('shop.Customer', models.CASCADE, primary_key=True)),
        ('balance', models.IntegerField())]))
change = migration(
    migrations.AddField('Country', 'name', models.TextField(default='unknown')),
    migrations.AddField('Customer', 'active', models.BooleanField(default=True)),
    migrations.AlterField('Customer', 'name', models.CharField(max_length=80, db_index=True)),
    migrations.AlterField('Customer', 'points', models.PositiveIntegerField(null=True)),
    migrations.RenameField('Customer', 'points', 'score'),
    migrations.RemoveField('Customer', 'fax'),
    migrations.AddField('Customer', 'country', models.ForeignKey('shop.Country', models.PROTECT, null=True)),
    migrations.AlterUniqueTogether('Customer', {('id', 'name')}),
    migrations.AlterField('Wallet', 'balance', models.DecimalField(max_digits=9, decimal_places=2)),
    migrations.AddIndex('Wallet', models.Index(fields=['balance'], name='by_balance')),
    migrations.RenameModel('Wallet', 'Account'))

first = migrate(initial.apply, ProjectState())
shard()
Customer, Wallet = (first.apps.get_model('shop', name) for name in ('Customer', 'Wallet'))
for customer in Customer.objects.bulk_create(Customer(name=f'c{i}', points=str(i)) for i in range(12)):
    Wallet.objects.create(customer=customer, balance=100)

second = migrate(change.apply, first)
Country, Customer, Account = (second.apps.get_model('shop', name) for name in ('Country', 'Customer', 'Account'))
with transaction.atomic():
    Customer.objects.filter(score__lt=6).update(country=Country.objects.create(code='se'))
    for account in Account.objects.select_for_update():
        account.balance += Decimal('0.25')
        account.save()
Customer.objects.get_or_create(name='new')
print(Customer.objects.filter(name='c3').delete())
print(Account.objects.filter(customer__country__name='unknown').aggregate(models.Sum('balance')))
for wrong in ({'country_id': 'xx'}, {'score': -1}):
    try:
        Customer.objects.update(**wrong)
    except IntegrityError as error:
        print(error.__cause__.pgcode)
show(second)

migrate(change.unapply, first)
show(first)
migrate(initial.unapply, ProjectState())
print(connection.introspection.table_names())
