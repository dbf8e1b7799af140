"""client.py KIND PORT LIFETIME NAME: the Python clients of restart.pl."""

import os
import sys
import threading
import time

KIND, PORT, LIFETIME, NAME = sys.argv[1:]
STATEMENTS = ["SELECT pg_sleep(0.05)", f"INSERT INTO entry (pool) VALUES ('{NAME}')"]


def sqlalchemy_transaction():
    import sqlalchemy

    limit = {} if LIFETIME == "default" else {"pool_recycle": int(LIFETIME)}
    engine = sqlalchemy.create_engine(f"postgresql://app@127.0.0.1:{PORT}/shop", **limit)

    def run():
        with engine.begin() as connection:
            for statement in STATEMENTS:
                connection.execute(sqlalchemy.text(statement))

    return run


def django_transaction():
    """Sends the signals of a request, at which Django closes old connections."""
    import django
    from django import db
    from django.conf import settings
    from django.core import signals
    from django.db import transaction

    limit = {} if LIFETIME == "default" else {"CONN_MAX_AGE": int(LIFETIME)}
    settings.configure(DATABASES={"default": {
        "ENGINE": "django.db.backends.postgresql", "HOST": "127.0.0.1", "PORT": PORT,
        "USER": "app", "NAME": "shop", **limit}})
    django.setup()

    def run():
        signals.request_started.send(sender=None)
        try:
            with transaction.atomic(), db.connection.cursor() as cursor:
                for statement in STATEMENTS:
                    cursor.execute(statement)
        finally:
            signals.request_finished.send(sender=None)

    return run


def session_transaction():
    """Keeps one connection in each thread until it breaks.  The pool is PgBouncer's."""
    import psycopg2

    local = threading.local()

    def run():
        if not hasattr(local, "connection") or local.connection.closed:
            local.connection = psycopg2.connect(host="127.0.0.1", port=PORT, user="app", dbname="shop")
        with local.connection, local.connection.cursor() as cursor:
            cursor.execute("SELECT pg_sleep(0.5)")
            for statement in STATEMENTS:
                cursor.execute(statement)

    return run


def repeat(run):
    while not os.path.exists("stop"):
        try:
            run()
            outcome = "ok"
        except Exception as error:
            outcome = repr(error)
        os.write(sys.stdout.fileno(), f"{outcome}\n".encode())
        time.sleep(0.2)


def main():
    # PgBouncer renews a full pool most slowly, so its clients fill the pool.
    prepare, threads = {
        "sqlalchemy": (sqlalchemy_transaction, 4),
        "django": (django_transaction, 4),
        "session": (session_transaction, 4 if LIFETIME == "default" else 30),
    }[KIND]
    run = prepare()
    for _ in range(threads):
        threading.Thread(target=repeat, args=[run]).start()


main()
