"""Statements at random, in sessions of three nodes as on one server.

What there is to say is asked of the server: each statement is made from what its catalogs hold by then, and an error is
a result like any other.  So a seed gives the same statements wherever the same comes out of them, and the transcripts
of one server and of three nodes are equal, or differ from the fault on.  Then all sessions work at once.

  SEEDS=20 FIRST=1   how many, and the first one
"""
# needs apt: python3-psycopg2
import hashlib
import os
import random
import threading

import psycopg2
from statements import Statements

PORTS = os.environ['APP_PORTS'].split()
STEPS, STEPS_AT_ONCE = 100, 60
# What no statement may meet, whoever works beside it: connections, resources, operators, internal errors.
NEVER = tuple(f'ERROR {kind}' for kind in ('08', '53', '57', '58', 'XX', 'None'))


class Session:
    def __init__(self, port, schema, rng, told, exact):
        # One server takes the setting for one of an extension that is not loaded.
        self.connection = psycopg2.connect(host='127.0.0.1', port=port, user='postgres', dbname=os.environ['APP_DATABASE'], options='-c mgrepl.sync_wait=on -c jit=off')
        self.connection.autocommit = True
        self.cursor = self.connection.cursor()
        self.statements = Statements(rng, exact)
        self.rng, self.told = rng, told
        self.run(f'SET search_path = {schema}, public')

    def run(self, statement):
        try:
            self.cursor.execute(statement)
            outcome = f"{self.cursor.statusmessage} {self.cursor.fetchone() if self.cursor.description else ''}".strip()
        except psycopg2.Error as error:
            outcome = f'ERROR {error.pgcode}'      # None: the connection is lost
        self.told.append((statement, outcome))
        return outcome

    def step(self, definitions, few=False):
        """A statement by itself, or a transaction."""
        try:
            self.transaction(definitions, few)
        except psycopg2.Error:                  # the catalogs could not be read: who works at once can lose also by that
            self.run('ROLLBACK')

    def transaction(self, definitions, few):
        self.cursor.execute('BEGIN; COMMIT')    # waits for other nodes: a statement by itself has looked its tables up before it does
        self.statements.read(self.cursor)
        block = self.chance(0.5)
        if block:
            self.run(f'BEGIN ISOLATION LEVEL {self.rng.choice(("READ COMMITTED", "REPEATABLE READ"))}')
        for _ in range(self.rng.randint(1, 4) if block else 1):
            try:
                statement = self.statements.definition(few) if self.chance(definitions) else self.statements.rows()
            except IndexError:                  # there is nothing that it could be about
                continue
            if block:
                self.run('SAVEPOINT s')
            outcome = self.run(statement)
            if block and outcome.startswith('ERROR') and self.run('ROLLBACK TO s') != 'ROLLBACK':
                break
            if block and not statement.startswith(('INSERT', 'UPDATE', 'DELETE')):
                self.statements.read(self.cursor)
        if block:
            self.run(self.rng.choice(('COMMIT', 'COMMIT', 'COMMIT', 'ROLLBACK')))

    def chance(self, share):
        return self.rng.random() < share


def work(seed):
    """One after the other: what came of it is the same on one server."""
    told, rng, schema = [], random.Random(seed), f'random_{seed}'
    sessions = [Session(port, schema, rng, told, exact=True) for port in PORTS]
    sessions[0].run('CREATE EXTENSION IF NOT EXISTS btree_gist')
    sessions[0].run(f'CREATE SCHEMA {schema}')
    for step in range(STEPS):
        if step < STEPS / 4:
            sessions[0].step(0.8, few=True)
        else:
            rng.choice(sessions).step(0.4)
    sessions[0].step(0)
    for table in sessions[0].statements.tables:
        sessions[0].run(f'SELECT count(*), sum(hashtext(t::text)::bigint) FROM {table.name} t')
    return told


def work_at_once(seed):
    told = []
    sessions = [Session(port, f'random_{seed}', random.Random(f'{seed} {number}'), told, exact=False) for number, port in enumerate(PORTS * 2)]
    threads = [threading.Thread(target=lambda session=session: [session.step(0.2) for _ in range(STEPS_AT_ONCE)]) for session in sessions]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return told


first = int(os.environ.get('FIRST') or 1)
for seed in range(first, first + int(os.environ.get('SEEDS') or 5)):
    told = work(seed)
    path = f"{os.environ.get('TESTLOGDIR', '.')}/random-{seed}-{len(set(PORTS))}"
    with open(path, 'w', encoding='utf-8') as transcript:
        transcript.writelines(f'{outcome}: {statement}\n' for statement, outcome in told)
    print(f"seed {seed}: {len(told)} statements, {sum(outcome.startswith('ERROR') for _, outcome in told)} errors, {hashlib.md5(repr(told).encode()).hexdigest()}")
    for statement, outcome in work_at_once(seed):
        # Concurrent DDL can raise XX000 on one server; the cluster must not be expected to repeat that.
        if outcome.startswith(NEVER) and len(set(PORTS)) > 1:
            print(f'seed {seed}, all at once: {outcome}: {statement}')
