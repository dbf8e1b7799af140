// knex: migrations forth and back from different nodes, then its query builder on all nodes at once.
// needs npm: pg@8 knex@3
'use strict';

const Knex = require('knex');
const { ports, config, retried, level, main } = require('../common');

const migrations = {
  '01_users': {
    up: (db) => db.schema.createTable('users', (t) => {
      t.increments('id');
      t.string('email').notNullable().unique();
      t.enu('role', ['admin', 'reader'], { useNative: true, enumName: 'user_role' }).defaultTo('reader');
      t.jsonb('settings').defaultTo('{}');
      t.integer('balance').notNullable().defaultTo(100);
      t.timestamps(true, true);
    }),
    down: async (db) => { await db.schema.dropTable('users'); await db.schema.raw('DROP TYPE user_role'); },
  },
  '02_posts': {
    up: (db) => db.schema.createTable('posts', (t) => {
      t.uuid('id').primary().defaultTo(db.raw('gen_random_uuid()'));
      t.integer('author').references('users.id').onDelete('CASCADE').index();
      t.text('title');
      t.specificType('tags', 'text[]');
    }).createTable('likes', (t) => {
      t.integer('user').references('users.id').onDelete('CASCADE');
      t.uuid('post').references('posts.id').onDelete('CASCADE');
      t.unique(['user', 'post']);
    }),
    down: (db) => db.schema.dropTable('likes').dropTable('posts'),
  },
  '03_alter': {
    up: async (db) => {
      await db('users').insert([{ email: 'first@x' }, { email: 'second@x' }]);
      await db.schema.alterTable('users', (t) => {
        t.string('name', 50).notNullable().defaultTo('');
        t.timestamp('seen').defaultTo(db.fn.now());
        t.bigInteger('balance').alter();
        t.index(['role', 'name'], 'by_role');
      });
      await db('users').update({ name: db.raw("split_part(email, '@', 1)") });
      await db.schema.alterTable('posts', (t) => { t.renameColumn('title', 'headline'); t.check('length(headline) < 100', [], 'short'); });
    },
    down: async (db) => {
      await db.schema.alterTable('posts', (t) => { t.dropChecks('short'); t.renameColumn('headline', 'title'); });
      await db.schema.alterTable('users', (t) => { t.dropIndex([], 'by_role'); t.dropColumn('name'); t.dropColumn('seen'); });
      await db('users').del();
    },
  },
  '04_concurrently': {
    config: { transaction: false },
    up: (db) => db.raw('CREATE INDEX CONCURRENTLY posts_tags ON posts USING gin (tags)'),
    down: (db) => db.raw('DROP INDEX CONCURRENTLY posts_tags'),
  },
};

const migrationSource = {
  getMigrations: async () => Object.keys(migrations),
  getMigrationName: (name) => name,
  getMigration: async (name) => migrations[name],
};

// A batch job reads each row and updates it by key, in one transaction.
async function batch(dbs) {
  const keys = await dbs[0]('users').insert(Array.from({ length: 2000 }, (_, n) => ({ email: `batch${n}@x`, balance: n }))).returning('id');
  await level();
  await dbs[1].transaction(async (trx) => {
    await trx.raw('SET LOCAL mgrepl.mode = transparent');
    for (const key of keys) {
      const user = await trx('users').where(key).first();
      await trx('users').where(key).update({ balance: user.balance * 2 });
    }
  });
  await level();
  console.log('batch', await dbs[2]('users').sum('balance'));
}

main(async () => {
  const dbs = ports.map((_, i) => Knex({ client: 'pg', connection: config(i), pool: { min: 0, max: 4 }, migrations: { migrationSource } }));
  const told = async (what) => { console.log(what); await level(); };

  await dbs[0].migrate.latest();
  await told('up');
  await dbs[1].migrate.rollback(undefined, true);
  await told('down');
  await dbs[2].migrate.up();
  await level();
  await dbs[0].migrate.latest();
  await told(`up again: ${(await dbs[1].migrate.currentVersion())}`);

  await Promise.all(dbs.map(async (db, i) => {
    for (let n = 0; n < 40; n++) {
      await retried(() => db.transaction(async (trx) => {
        const [user] = await trx('users').insert({ email: `${i}.${n}@x`, name: `u${n}` }).returning('id');
        const [post] = await trx('posts').insert({ author: user.id, headline: `h${n}`, tags: ['a', `t${n % 3}`] }).returning('id');
        await trx('likes').insert({ user: user.id, post: post.id });
        await trx('users').where({ email: 'first@x' }).decrement('balance', 1);
        await trx('users').where({ email: 'second@x' }).increment('balance', 1);
        await trx.transaction(async (inner) => { await inner('likes').where({ user: user.id }).del(); throw new Error('undo'); }).catch((e) => { if (e.message !== 'undo') throw e; });
      }));
      await retried(() => db('users').insert({ email: `shared${n}@x` }).onConflict('email').merge({ seen: db.fn.now() }));
      if (n % 4 === 0) await retried(() => db('users').where({ email: `${i}.${n}@x` }).del());
    }
  }));
  await level();
  const one = async (sql) => (await dbs[1].raw(sql)).rows[0];
  console.log(await one("SELECT count(*)::int AS users, sum(balance)::int AS balance FROM users"));
  console.log(await one("SELECT balance::int FROM users WHERE email = 'first@x'"));
  console.log(await one('SELECT count(*)::int AS posts, (SELECT count(*)::int FROM likes) AS likes FROM posts'));
  await batch(dbs);
});
