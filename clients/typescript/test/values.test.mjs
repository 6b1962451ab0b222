// Each value that a program can have is written as it was meant, or refused before anything is sent.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { addressOf, bareKey, Client, canonical, ReaderKeys, SigningKey, Wallet } from 'cairn-client'
import dayjs from 'dayjs'
import Decimal from 'decimal.js'
import fc from 'fast-check'
import { DataTypes, Sequelize } from 'sequelize'
import { newOwner, through, until, urls } from './harness.mjs'

const sent = []
const client = through(({ body }) => void (body && sent.push(body)))
const wallet = new Wallet(client, SigningKey.generate())
const REFUSED = Symbol()

const Row = new Sequelize({ dialect: 'postgres' }).define('row', { it: DataTypes.JSON }, { timestamps: false })
Row.removeAttribute('id')
class Record {
  constructor(it) {
    this.it = it
  }
}
class Hidden {
  #it = 1
  get it() {
    return this.#it
  }
}

/** The ways in which programs hold `{ it }`. */
const holders = [
  (it) => ({ it }),
  (it) => new Record(it),
  (it) => ({ old: 0, toJSON: () => ({ it }) }),
  (it) => Object.assign(Object.create(null), { it }),
]
const foreign = [
  NaN,
  2 ** 53 + 1,
  2 ** 60,
  -Infinity,
  new Date('31.12.2026'),
  dayjs('no date'),
  new Map([[1, 2]]),
  new Set([1]),
  new Hidden(),
  () => 1,
  Symbol(),
  Promise.resolve(),
  new Uint8Array(1),
  /a/,
  new Error(),
  '\ud800',
  [undefined],
]
const date = fc.date({ noInvalidDate: true })

/** A value, and the JSON that it means. */
const { value } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 3 },
    fc
      .oneof(
        fc.boolean(),
        fc.string({ unit: 'binary' }),
        fc.bigInt(),
        fc.double({ noNaN: true, min: -1e15, max: 1e15 }),
      )
      .map((it) => [it, it]),
    fc.tuple(date, fc.boolean()).map(([it, wraps]) => [wraps ? dayjs(it) : it, it.toISOString()]),
    fc
      .nat()
      .map((it) => `${it}.100000000000000000001`)
      .map((it) => [new Decimal(it), it]),
    date.map((it) => [Row.build({ it }), { it: it.toISOString() }]),
    fc.nat(foreign.length - 1).map((at) => [foreign[at], REFUSED]),
    fc
      .array(tie('value'), { maxLength: 3 })
      .map((all) => [all.map((it) => it[0]), all.some((it) => it[1] === REFUSED) ? REFUSED : all.map((it) => it[1])]),
    fc
      .tuple(fc.constantFrom(...holders), tie('value'))
      .map(([hold, [given, it]]) => [hold(given), it === REFUSED ? it : { it }]),
  ),
}))

async function refuses(call) {
  const before = sent.length
  await assert.rejects(
    async () => call(),
    (it) => it instanceof TypeError || it instanceof RangeError,
  )
  assert.equal(sent.length, before)
}

test('a value is written as it was meant, with the terms, or not at all', async () => {
  const holds = async ([given, it], hold) => {
    const create = () => wallet.create({ data: hold(given), metadata: hold(given), until })
    if (it === REFUSED) return refuses(create)
    const { asset, metadata } = (await client.transaction((await create()).id)).fields
    assert.equal(
      canonical([asset.data, { ...metadata, $cairn: metadata.$cairn?.until }]),
      canonical([{ it }, { it, $cairn: until }]),
    )
  }
  await fc.assert(fc.asyncProperty(value, fc.constantFrom(...holders), holds), { seed: 1, numRuns: 100 })
  for (const it of foreign) await holds([it, REFUSED], holders[0])
})

test('metadata with toJSON pays once, and is sealed', async () => {
  await wallet.publishReaderKey(await ReaderKeys.generate())
  await wallet.declareClass({ name: 'valued', sealed: [{ field: 'it', readers: [wallet.publicKey] }] })
  for (const hold of [...holders, (it) => Row.build({ it })]) {
    const [metadata, to] = [hold('secret!'), newOwner()]
    const { asset } = await wallet.create({ class: 'valued', data: metadata, metadata, amount: 100n })
    for (const _ of [1, 2]) await wallet.transfer({ asset, to, amount: 10n, metadata, idempotencyKey: asset })
    assert.equal(await client.balance(to, asset, { until: new Date(until) }), 10n)
  }
  assert.ok(!sent.join().includes('secret!'))
})

test('an unknown, undefined or empty option is refused', async () => {
  const { asset } = await wallet.create({})
  const terms = { toJSON: () => ({ $cairn: { retire: 0 } }) }
  for (const it of [
    { to: undefined },
    { to: null },
    { shares: [] },
    { data: '{}' },
    { until: new Date('') },
    { about: asset },
    { metadata: terms },
  ])
    await refuses(() => wallet.create(it))
  await refuses(() => wallet.attest(undefined, { data: {} }))
  await refuses(() => wallet.transfer({ asset, escrow: { receiver: undefined, amount: 1n, until } }))
  await refuses(() => wallet.offer({ with: newOwner(), gives: { [asset]: 1n }, gets: {}, until, seals: {} }))
  await refuses(() => wallet.erase({ assets: [asset], dryRun: true }))
  await refuses(() => client.outputs({ public_key: [] }).toArray())
  await refuses(() => client.assets({ since: new Date('') }).toArray())
  await refuses(() => client.balance(wallet.publicKey, asset, new Date()))
  await refuses(() => client.assets(new URLSearchParams({ class: 'a' })).toArray())
  await refuses(() => new Client(urls, { api_key: 'k' }))
})

test('an inherited option counts', async () => {
  const order = Object.create({ amount: 7n, idempotencyKey: 'inherited' })
  const [first, again] = [await wallet.create(order), await wallet.create(order)]
  assert.deepEqual([again.id, await client.balance(wallet.publicKey, first.id)], [first.id, 7n])
  class Past {
    get until() {
      return '2020-01-01'
    }
  }
  assert.equal(await client.balance(wallet.publicKey, first.id, new Past()), 0n)
  await refuses(() => wallet.create(Object.create({ idempotency_key: 'misspelled' })))
  await refuses(() => wallet.create({ data: { price: 1 }, seal: Object.create({ prise: [wallet.publicKey] }) }))
})

test('addresses are those of the vectors', async () => {
  const { valid, invalid } = JSON.parse(readFileSync(`${process.env.ROOT}/clients/address-vectors.json`))
  for (const { key, address } of valid)
    assert.deepEqual([bareKey(address), addressOf(key)], [key, address.toLowerCase()])
  for (const { address } of invalid) await refuses(() => bareKey(address))
})
