// Sequelize: sync() with ENUM and alter, migrations by its query interface, models on all nodes at once.
// needs npm: pg@8 sequelize@6
'use strict';

const { Sequelize, DataTypes, Op } = require('sequelize');
const { ports, url, retried, level, main } = require('../common');

const define = (db, more) => {
  const User = db.define('User', {
    email: { type: DataTypes.STRING, unique: true, allowNull: false },
    kind: { type: DataTypes.ENUM('a', 'b', ...(more ? ['c'] : [])), defaultValue: 'a' },
    balance: { type: more ? DataTypes.DECIMAL(12, 2) : DataTypes.INTEGER, defaultValue: 0, allowNull: false },
    ...(more ? { seen: { type: DataTypes.DATE, defaultValue: DataTypes.NOW }, tags: DataTypes.ARRAY(DataTypes.STRING) } : {}),
  }, { paranoid: true, version: true });
  const Group = db.define('Group', { id: { type: DataTypes.UUID, defaultValue: DataTypes.UUIDV4, primaryKey: true }, name: DataTypes.TEXT });
  User.belongsToMany(Group, { through: 'Membership' });
  Group.belongsToMany(User, { through: 'Membership' });
  return { User, Group };
};

// A batch job reads each row and updates it by key, in one transaction.
async function batch(dbs) {
  const rows = await dbs[0].models.User.bulkCreate(Array.from({ length: 2000 }, (_, n) => ({ email: `batch${n}`, balance: n })));
  await level();
  await dbs[1].transaction(async (transaction) => {
    await dbs[1].query('SET LOCAL mgrepl.mode = transparent', { transaction });
    for (const { id } of rows) {
      const user = await dbs[1].models.User.findByPk(id, { transaction });
      await user.update({ balance: user.balance * 2 }, { transaction });
    }
  });
  await level();
  console.log('batch', await dbs[2].models.User.sum('balance'));
}

main(async () => {
  const dbs = ports.map((_, i) => new Sequelize(url(i), { logging: false, pool: { max: 4 } }));
  define(dbs[0], false);
  await dbs[0].sync({ force: true });
  await level();
  define(dbs[1], true);
  await dbs[1].sync({ alter: true });
  await level();
  const q = dbs[2].getQueryInterface();
  await dbs[2].transaction(async (transaction) => {
    await q.addColumn('Groups', 'size', { type: DataTypes.INTEGER, defaultValue: 0 }, { transaction });
    await q.addIndex('Groups', ['name'], { unique: true, transaction });
    await q.renameColumn('Groups', 'size', 'members', { transaction });
    await q.removeColumn('Groups', 'members', { transaction });
  });
  await level();
  const described = await dbs[0].getQueryInterface().describeTable('Users');
  console.log('columns:', Object.keys(described).join(' '), described.kind.special);

  const models = dbs.map((db) => define(db, true));
  const { User, Group } = models[0];
  await User.create({ email: 'bank', balance: 1000 });
  await Group.create({ name: 'all' });
  await level();
  await Promise.all(models.map(async ({ User, Group }, i) => {
    const db = dbs[i];
    for (let n = 0; n < 40; n++) {
      await retried(() => db.transaction(async (transaction) => {
        const user = await User.create({ email: `${i}.${n}`, tags: ['x', 'y'] }, { transaction });
        const bank = await User.findOne({ where: { email: 'bank' }, lock: transaction.LOCK.UPDATE, transaction });
        await bank.update({ balance: bank.balance - 5 }, { transaction });
        await user.increment('balance', { by: 5, transaction });
        await user.addGroup(await Group.findOne({ where: { name: 'all' }, transaction }), { transaction });
      }));
      await retried(() => User.upsert({ email: `shared${n}`, kind: 'c' }));
      await retried(() => Group.findOrCreate({ where: { name: `g${n}` } }));
      if (n % 4 === 0) await retried(() => User.destroy({ where: { email: { [Op.like]: `${i}.${n}` } }, force: n % 8 === 0 }));
    }
  }));
  await level();
  console.log('users', await User.count({ paranoid: false }), 'groups', await Group.count(), 'members', await dbs[1].models.Membership.count());
  console.log('balance', await User.sum('balance', { paranoid: false }), 'bank', (await User.findOne({ where: { email: 'bank' } })).balance);
  await batch(dbs);
  await dbs[2].drop({});
  console.log('tables left', (await dbs[2].getQueryInterface().showAllTables()).length);
});
