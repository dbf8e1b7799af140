// client.js PORT LIFETIME NAME: the node-postgres client of restart.pl.
'use strict';

const { existsSync } = require('fs');
const { setTimeout: pause } = require('timers/promises');
const { Pool } = require('pg');

const [port, lifetime, name] = process.argv.slice(2);
const limit = lifetime === 'default' ? {} : { maxLifetimeSeconds: Number(lifetime) };
const pool = new Pool({ host: '127.0.0.1', port, user: 'app', database: 'shop', ...limit });

// The end of an idle connection is an error too: without a listener, it would end the program.
pool.on('error', (error) => console.log(`idle: ${error}`));

async function transaction() {
  const client = await pool.connect();
  const ignore = () => {}; // The query that fails reports the same error.
  client.on('error', ignore);
  try {
    await client.query('BEGIN');
    await client.query('SELECT pg_sleep(0.05)');
    await client.query('INSERT INTO entry (pool) VALUES ($1)', [name]);
    await client.query('COMMIT');
  } finally {
    client.release();
    client.off('error', ignore);
  }
}

async function repeat() {
  while (!existsSync('stop')) {
    console.log(await transaction().then(() => 'ok', String));
    await pause(200);
  }
}

Promise.all(Array.from({ length: 4 }, repeat)).then(() => pool.end());
