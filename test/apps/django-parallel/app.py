"""Django's test runner with --parallel: it creates a database, clones it for each worker, and drops all."""
# behind the balancer
# needs apt: python3-django python3-psycopg2 python3-tblib
import pathlib
import re
import sys

import balanced as b

RUNS = 2
CLASSES = 4

FILES = {
    'settings.py': f'''
SECRET_KEY = 'test'
INSTALLED_APPS = ['django.contrib.auth', 'django.contrib.contenttypes', 'django.contrib.sessions']
DATABASES = {{'default': {{'ENGINE': 'django.db.backends.postgresql', 'NAME': 'shop',
                          'USER': '{b.USER}', 'HOST': '{b.HOST}', 'PORT': {b.PORT}}}}}
''',
    'test_users.py': '''
from django.contrib.auth.models import Group, User
from django.db import IntegrityError, connection, transaction
from django.test import TestCase, TransactionTestCase


class Committed:
    """Each reconnection reaches the next node."""

    def test_rows_outlast_the_connection(self):
        for number in range(6):
            User.objects.create(username=f'user{number}').groups.add(Group.objects.get_or_create(name='all')[0])
            connection.close()
            self.assertEqual(User.objects.filter(groups__name='all').count(), number + 1)

    def test_each_test_starts_empty(self):
        self.assertFalse(User.objects.exists())
        User.objects.create(username='one')
        connection.close()
        with self.assertRaises(IntegrityError):
            User.objects.create(username='one')


class RolledBack:
    def test_savepoints(self):
        User.objects.create(username='one')
        with self.assertRaises(IntegrityError), transaction.atomic():
            User.objects.create(username='one')
        self.assertEqual(User.objects.count(), 1)
''' + ''.join(f'''

class Committed{number}(Committed, TransactionTestCase):
    pass


class RolledBack{number}(RolledBack, TestCase):
    pass
''' for number in range(CLASSES)),
}

for name, text in FILES.items():
    pathlib.Path(name).write_text(text)
b.sql(f'ALTER ROLE {b.USER} CREATEDB', user='postgres')
for _ in range(RUNS):
    output = b.run(sys.executable, '-m', 'django', 'test', '--settings=settings', '--pythonpath=.', '--noinput',
                   '--parallel', '3')
    b.expect('tests', re.findall(r'^Ran (\d+) tests', output, re.M), [str(3 * CLASSES)])
    b.expect('clones', output.count('Cloning test database'), 3)
    b.expect('databases left', b.sql("SELECT count(*) FROM pg_database WHERE datname LIKE 'test%'"), '0')
b.sql(f'ALTER ROLE {b.USER} NOCREATEDB', user='postgres')
b.finish()
