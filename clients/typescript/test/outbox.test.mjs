// The outbox with pg and a real PostgreSQL. e2e/sinks tests the faults.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Client, Outbox, SigningKey } from 'cairn-client'
import pg from 'pg'
import { order } from './both-or-neither.js'
import { newOwner, sparePort } from './harness.mjs'

test('the work is done once, and only with its transaction', { timeout: 300_000 }, async (t) => {
  const port = sparePort + 40
  // For root, PostgreSQL runs as another user, who has to enter this directory.
  const data = mkdtempSync(`${tmpdir()}/cairn-outbox-`)
  chmodSync(data, 0o755)
  const line = `--output json dev --sql --validators 1 --data ${data} --base-port ${port}`
  const dev = spawn(process.env.CAIRN, line.split(' '), { stdio: ['ignore', 'pipe', 'inherit'] })
  let printed = ''
  for await (const text of createInterface(dev.stdout)) {
    printed += text
    if (text === '}') break
  }
  const db = new pg.Client(JSON.parse(printed).database)
  t.after(() => db.end().finally(() => dev.kill() && once(dev, 'exit')))
  t.after(() => rmSync(data, { recursive: true }))
  await db.connect()
  const ready = "SELECT FROM cairn.position, cairn.outbox_settings WHERE resolvers <> '{}'"
  while (!(await db.query(ready).catch(() => {}))?.rowCount) await sleep(50, 0, t)
  await db.query('CREATE TABLE orders (key text, state text)')
  const work = ({ key }) => db.query('INSERT INTO orders VALUES ($1)', [key])

  const [client, shop, to] = [new Client(`http://127.0.0.1:${port}`), SigningKey.generate(), newOwner()]
  const outbox = new Outbox(client, shop)
  const { id: asset } = await outbox.commitBoth(
    db,
    { data: { rate: 0.00005 }, amount: 100n, idempotencyKey: 'asset' },
    work,
  )
  await order(outbox, db, asset, to)
  await order(outbox, db, asset, to)

  const payment = { asset, to, amount: 45n, idempotencyKey: 'rest' }
  await assert.rejects(outbox.add(new pg.Pool(), payment), /pool.connect/)
  await assert.rejects(outbox.add(db, payment), { code: 'SETUP' })
  await assert.rejects(outbox.commitBoth(db, { ...payment, amount: 46n }, work), { code: 'INSUFFICIENT' })
  await assert.rejects(
    outbox.commitBoth(db, payment, () => db.query('SELECT 1 / 0').catch(() => {})),
    { code: '25P02' },
  )
  await assert.rejects(
    outbox.commitBoth(db, payment, () => outbox.add(db, payment)),
    /await that first/,
  )
  // A busy machine can miss the deadline.
  for (let error; error?.code !== 'DOUBLE_SPEND'; ) {
    const twice = { ...payment, spend: [{ transaction_id: asset, output_index: 0 }], until: Date.now() + 1000 }
    const transactions = [(await (await client.prepareTransfer(twice, [shop.publicKey])).sign(shop)).signed()]
    error = await outbox.commitBoth(db, { idempotencyKey: 'rest', transactions }, work).catch((it) => it)
    assert.match(error.message, /neither side|deadline/)
  }
  const members = [
    await client.prepareTransfer(payment, [shop.publicKey]),
    await client.prepareCreate({}, [shop.publicKey]),
  ]
  const transactions = (await (await client.bind(members, Date.now() + 300_000)).sign(shop)).signed()
  await outbox.commitBoth(db, { idempotencyKey: 'rest', transactions }, work)

  const { rows } = await db.query('SELECT key FROM orders ORDER BY key')
  assert.deepEqual(
    rows.map((it) => it.key),
    ['asset', 'order-17', 'order-18', 'rest'],
  )
  const paid = await client.outputs({ public_key: to }).toArray()
  assert.deepEqual(
    paid.map((it) => it.amount),
    [25n, 30n, 45n],
  )
})
