// TypeORM: synchronize(), migrations forth and back, repositories on all nodes at once.
// needs npm: pg@8 typeorm@0.3 reflect-metadata@0.2
'use strict';

require('reflect-metadata');
const { DataSource, EntitySchema } = require('typeorm');
const { ports, url, retried, level, main } = require('../common');

const Account = (more) => new EntitySchema({
  name: 'Account',
  columns: {
    id: { type: 'int', primary: true, generated: 'increment' },
    name: { type: 'varchar', unique: true },
    balance: { type: more ? 'bigint' : 'int', default: 100 },
    kind: { type: 'enum', enum: more ? ['plain', 'gold', 'black'] : ['plain', 'gold'], default: 'plain' },
    created: { type: 'timestamptz', createDate: true },
    version: { type: 'int', version: true },
    ...(more ? { token: { type: 'uuid', generated: 'uuid' }, extra: { type: 'jsonb', nullable: true } } : {}),
  },
  relations: { tags: { type: 'many-to-many', target: 'Tag', joinTable: true, cascade: true } },
});
const Tag = new EntitySchema({ name: 'Tag', columns: { id: { type: 'int', primary: true, generated: 'identity' }, label: { type: 'text' } }, indices: [{ columns: ['label'] }] });

class Notes1700000000000 {
  async up(q) {
    await q.query('CREATE TABLE note (id serial PRIMARY KEY, account int REFERENCES account ON DELETE CASCADE, body text)');
    await q.query('INSERT INTO note (body) SELECT \'n\' || i FROM generate_series(1, 100) i');
    await q.query('ALTER TABLE note ADD length int GENERATED ALWAYS AS (length(body)) STORED');
  }
  async down(q) { await q.query('DROP TABLE note'); }
}
class Views1700000000001 {
  async up(q) { await q.query('CREATE MATERIALIZED VIEW notes AS SELECT length, count(*) FROM note GROUP BY 1'); await q.query('CREATE UNIQUE INDEX ON notes (length)'); }
  async down(q) { await q.query('DROP MATERIALIZED VIEW notes'); }
}

const source = (i, more) => new DataSource({ type: 'postgres', url: url(i), entities: [Account(more), Tag], migrations: [Notes1700000000000, Views1700000000001], extra: { max: 4 } }).initialize();

// A batch job reads each row and updates it by key, in one transaction.
async function batch(dbs) {
  const { identifiers } = await dbs[0].manager.insert('Account', Array.from({ length: 2000 }, (_, n) => ({ name: `batch${n}`, balance: String(n) })));
  await level();
  await dbs[1].transaction(async (m) => {
    await m.query('SET LOCAL mgrepl.mode = transparent');
    for (const key of identifiers) {
      const account = await m.findOneBy('Account', key);
      await m.update('Account', key, { balance: String(account.balance * 2) });
    }
  });
  await level();
  console.log('batch', await dbs[2].manager.sum('Account', 'balance'));
}

main(async () => {
  const first = await source(0, false);
  await first.synchronize();
  await first.getRepository('Account').save([{ name: 'bank', balance: 10000 }, { name: 'other' }]);
  await first.destroy();
  await level();
  const dbs = [];
  for (let i = 0; i < ports.length; i++) dbs.push(await source(i, true));
  await dbs[1].synchronize();
  await level();
  console.log('up', (await dbs[2].runMigrations({ transaction: 'all' })).length);
  await level();
  await dbs[0].undoLastMigration();
  await dbs[0].undoLastMigration();
  await level();
  console.log('up again', (await dbs[1].runMigrations({ transaction: 'each' })).length);
  await level();

  await Promise.all(dbs.map(async (db, i) => {
    for (let n = 0; n < 40; n++) {
      await retried(() => db.transaction(async (m) => {
        const bank = await m.findOne('Account', { where: { name: 'bank' }, lock: { mode: 'pessimistic_write' } });
        await m.update('Account', bank.id, { balance: String(bank.balance - 10) });
        await m.save('Account', { name: `${i}.${n}`, balance: '10', extra: { n }, tags: [{ label: 'a' }, { label: `b${n}` }] });
      }));
      await retried(() => db.getRepository('Account').upsert({ name: `shared${n}`, balance: '0', kind: 'black' }, ['name']));
      if (n % 8 === 0) await retried(() => db.query('REFRESH MATERIALIZED VIEW CONCURRENTLY notes'));
    }
  }));
  await level();
  console.log('accounts', await dbs[1].getRepository('Account').count(), 'tags', await dbs[1].getRepository('Tag').count());
  console.log((await dbs[2].query("SELECT sum(balance)::int, max(balance) FILTER (WHERE name = 'bank')::int AS bank FROM account"))[0]);
  await batch(dbs);
});
