"""A load in the style of TPC-C at READ COMMITTED: six clients that never retry, on 1 and on 10 warehouses.

Transactions lock rows in one order, so a standalone server has neither deadlocks nor other failures.
"""
# behind the balancer
# needs apt: python3-psycopg2
import collections
import contextlib
import os
import pathlib
import random
import sys

import psycopg2

import balanced as b

CLIENTS, TRANSACTIONS = 6, 300
DISTRICTS, CUSTOMERS, ITEMS = 10, 30, 500
SEED = os.environ.get('MG_SEED') or '1'


def connect():
    return contextlib.closing(psycopg2.connect(host=b.HOST, port=b.PORT, user=b.USER, dbname=b.DATABASE))


def new_order(q, rng, w, d, c):
    items = sorted(rng.sample(range(1, ITEMS + 1), rng.randint(5, 15)))
    q('SELECT tax, balance FROM warehouse JOIN customer USING (w) WHERE (w, d, c) = (%s, %s, %s)', w, d, c)
    [(o,)] = q('UPDATE district SET next_o = next_o + 1 WHERE (w, d) = (%s, %s) RETURNING next_o - 1', w, d)
    q('INSERT INTO orders VALUES (%s, %s, %s, %s, %s)', w, d, o, c, len(items))
    q('INSERT INTO new_order VALUES (%s, %s, %s)', w, d, o)
    for i in items:
        n = rng.randint(1, 10)
        q('UPDATE stock SET quantity = 10 + mod(quantity + 81 - %s, 91), sold = sold + %s WHERE (w, i) = (%s, %s)', n, n, w, i)
        q('INSERT INTO order_line SELECT %s, %s, %s, i, %s, %s * price FROM item WHERE i = %s', w, d, o, n, n, i)


def payment(q, rng, w, d, c):
    amount = rng.randint(1, 5000)
    q('UPDATE warehouse SET paid = paid + %s WHERE w = %s', amount, w)
    q('UPDATE district SET paid = paid + %s WHERE (w, d) = (%s, %s)', amount, w, d)
    q('UPDATE customer SET balance = balance - %s WHERE (w, d, c) = (%s, %s, %s)', amount, w, d, c)
    q('INSERT INTO history VALUES (%s, %s, %s, %s)', w, d, c, amount)


def delivery(q, rng, w, _d, _c):
    for d in range(1, DISTRICTS + 1):
        [(o,)] = q('SELECT min(o) FROM new_order WHERE (w, d) = (%s, %s)', w, d)

        # A concurrent delivery may have taken the order.
        if o is None or not q('DELETE FROM new_order WHERE (w, d, o) = (%s, %s, %s) RETURNING o', w, d, o):
            continue
        [(c,)] = q('UPDATE orders SET carrier = %s WHERE (w, d, o) = (%s, %s, %s) RETURNING c', rng.randint(1, 10), w, d, o)
        lines = q('UPDATE order_line SET delivered = now() WHERE (w, d, o) = (%s, %s, %s) RETURNING amount', w, d, o)
        q('UPDATE customer SET balance = balance + %s WHERE (w, d, c) = (%s, %s, %s)', sum(a for a, in lines), w, d, c)


def order_status(q, _rng, w, d, c):
    [(o,)] = q('SELECT max(o) FROM orders WHERE (w, d, c) = (%s, %s, %s)', w, d, c)
    q('SELECT * FROM order_line WHERE (w, d, o) = (%s, %s, %s)', w, d, o)


def stock_level(q, _rng, w, d, _c):
    q('''SELECT count(DISTINCT i) FROM district JOIN order_line USING (w, d) JOIN stock USING (w, i)
         WHERE (w, d) = (%s, %s) AND o >= next_o - 20 AND stock.quantity < 20''', w, d)


MIX = {new_order: 45, payment: 43, delivery: 4, order_status: 4, stock_level: 4}

# Each query returns two numbers that must be equal.
INVARIANTS = {
    'payments by warehouse': 'SELECT (SELECT sum(paid) FROM warehouse), (SELECT sum(amount) FROM history)',
    'payments by district': 'SELECT (SELECT sum(paid) FROM district), (SELECT sum(amount) FROM history)',
    'order numbers': 'SELECT (SELECT sum(next_o - 1) FROM district), (SELECT count(*) FROM orders)',
    'order lines': 'SELECT (SELECT sum(lines) FROM orders), (SELECT count(*) FROM order_line)',
    'open orders': 'SELECT (SELECT count(*) FROM new_order), (SELECT count(*) FROM orders WHERE carrier IS NULL)',
    'stock': 'SELECT (SELECT sum(sold) FROM stock), (SELECT sum(quantity) FROM order_line)',
    'balances': '''SELECT (SELECT sum(balance) FROM customer) + (SELECT sum(amount) FROM history),
                          (SELECT coalesce(sum(amount), 0) FROM order_line WHERE delivered IS NOT NULL)''',
}


def client(warehouses, number):
    """Returns how many transactions of each kind were committed."""
    committed = collections.Counter()
    with connect() as connection, connection.cursor() as cursor:
        def q(text, *values):
            cursor.execute(text, values)
            return cursor.fetchall() if cursor.description else None

        for i in range(TRANSACTIONS):
            rng = random.Random(f'{SEED} {warehouses} {number} {i}')
            [transaction] = rng.choices(list(MIX), list(MIX.values()))
            failure = None
            try:
                with connection:
                    transaction(q, rng, rng.randint(1, warehouses), rng.randint(1, DISTRICTS), rng.randint(1, CUSTOMERS))
                committed[transaction] += 1
            except psycopg2.Error as error:
                failure = f'{error.pgcode} {str(error).splitlines()[0]}'
            b.record(f'{warehouses} warehouses, {transaction.__name__}', failure)
    return committed


def run(warehouses):
    with connect() as connection, connection, connection.cursor() as cursor:
        cursor.execute(pathlib.Path(__file__).with_name('schema.sql').read_text(),
                       dict(warehouses=warehouses, districts=DISTRICTS, customers=CUSTOMERS, items=ITEMS))
    committed = sum(b.at_once(lambda number: client(warehouses, number), range(CLIENTS)), collections.Counter())
    for name, query in INVARIANTS.items():
        b.expect(f'invariant: {name}', *b.sql(query).split('|'))
    for table, transaction in ('orders', new_order), ('history', payment):
        b.expect(f'invariant: one row of {table} per commit', int(b.sql(f'SELECT count(*) FROM {table}')), committed[transaction])


print(f'MG_SEED={SEED}', file=sys.stderr)
run(1)
run(10)
b.finish()
