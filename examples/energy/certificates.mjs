// A register of energy certificates, with the TypeScript library. It runs once on a new ledger.
// Copy it into a project that has installed the library, as clients/typescript/README.md says. Then, in two terminals:
//
//   cairn dev --data-dir cairn-dev
//   node certificates.mjs cairn-dev/genesis.json
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { Client, Decimals, SigningKey, Trust, Wallet } from 'cairn-client'

const trust = new Trust(await readFile(process.argv[2] ?? 'cairn-dev/genesis.json'))
const client = new Client(process.env.CAIRN_URL ?? 'http://127.0.0.1:9984')
const party = () => new Wallet(client, SigningKey.generate())
const [agency, regulator, windPark, bank, buyer] = [party(), party(), party(), party(), party()]

// Calls take whole shares. These convert the text that people write, and never round.
const [kwh, eur] = [new Decimals(3), new Decimals(2)]

// 1. The agency declares the rules once, and every validator enforces them.
await agency.declareClass({
  name: 'green-kwh',
  decimals: kwh.places,
  unique: ['plant+month'],
  compare: 'looks',
  expires_field: 'valid_until',
  authority: { keys: [regulator.publicKey], may: ['freeze', 'withdraw'] },
  data_schema: {
    required: ['plant', 'month', 'valid_until'],
    properties: { plant: { type: 'string' }, month: { pattern: '^\\d{4}-\\d{2}$' }, valid_until: { type: 'string' } },
  },
})
await bank.declareClass({ name: 'bank-euro', decimals: eur.places })
const { asset: euro } = await bank.create({ class: 'bank-euro', to: buyer.publicKey, amount: eur.shares('500') })

// 2. A plant gets one issue for each month, however its name is written.
const year = new Date().getUTCFullYear()
const issue = (plant, month, valid_until, amount) =>
  agency.create({
    class: 'green-kwh',
    data: { plant, month, valid_until },
    to: windPark.publicKey,
    amount: kwh.shares(amount),
  })
await issue('W-01', `${year}-01`, `${year + 1}-12-31`, '5000.250')
await assert.rejects(issue('w-01 ', `${year}-01`, `${year + 1}-12-31`, '1'), { code: 'CLASS_UNIQUE' })
const asset = await client.resolve(`green-kwh/W-01+${year}-01`)

// 3. Expired certificates get no other owner.
const { asset: old } = await issue('W-01', '2020-01', '2021-01-31', '80')
await assert.rejects(windPark.transfer({ asset: old, to: buyer.publicKey, amount: 1n }), { code: 'ASSET_EXPIRED' })

// 4. The regulator stops the certificates of a doubtful meter, and withdraws what was issued in excess.
await regulator.freeze({ asset, reason: 'The meter is being checked.' })
await assert.rejects(windPark.transfer({ asset, to: buyer.publicKey, amount: 1n }), { code: 'FROZEN' })
await regulator.withdraw({
  asset,
  from: windPark.publicKey,
  amount: kwh.shares('200.25'),
  reason: 'The meter has counted too much.',
  idempotencyKey: 'case-17',
})
await regulator.unfreeze({ asset, reason: 'The check has ended.' })

// 5. Certificates and euros change hands together. The buyer first looks at what could stop the certificates.
const [goods, price] = [{ [asset]: kwh.shares('4000') }, { [euro]: eur.shares('119.99') }]
const offer = await windPark.offer({ with: buyer.publicKey, gives: goods, gets: price, until: Date.now() + 3_600_000 })
const { standing } = (await client.review(offer)).find((it) => it.owners === buyer.publicKey)
assert.equal(standing[asset].frozen_by, null)
assert.ok(standing[asset].expires_ms > Date.now())
await buyer.accept(offer, { gives: price, gets: goods })

// 6. The buyer retires what it has consumed. With the receipt and the genesis file, anybody checks that offline.
const retired = await buyer.transfer({ asset, retire: kwh.shares('1200.5'), metadata: { beneficiary: 'Head office' } })
const { text } = await client.verify(retired.id, trust)
const proof = await trust.verify(text)
assert.deepEqual([proof.outcome, proof.transaction_id], ['committed', retired.id])
assert.equal((await client.transaction(proof.transaction_id)).fields.metadata.beneficiary, 'Head office')

// 7. The books: what a key owns of each class, without expired shares.
async function total({ publicKey }, name) {
  let [shares, places] = [0n, 0]
  for await (const { own, decimals, expires_ms } of client.balances(publicKey, { class: name })) {
    if ((expires_ms ?? Infinity) > Date.now()) [shares, places] = [shares + own, decimals ?? 0]
  }
  return new Decimals(places).text(shares)
}
async function balancesByClass(key) {
  return { 'green-kwh': await total(key, 'green-kwh'), 'bank-euro': await total(key, 'bank-euro') }
}
const books = { windPark: await balancesByClass(windPark), buyer: await balancesByClass(buyer) }
assert.deepEqual(books, {
  windPark: { 'green-kwh': '800.000', 'bank-euro': '119.99' },
  buyer: { 'green-kwh': '2799.500', 'bank-euro': '380.01' },
})
console.table(books)
