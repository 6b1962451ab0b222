import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { addressOf, JsonNumber, Prepared, Signed, Trust, Wallet } from 'cairn-client'
import { readKeyFile } from 'cairn-client/node'
import { account, cairn, client, genesis, newOwner, run, until } from './harness.mjs'

const trust = new Trust(genesis)

test('the programs of the documentation run', async () => {
  assert.match(await run(process.execPath, 'readme.js'), /^25n\n\d+ CREATE\n\d+ TRANSFER\ncommitted\n9000\n$/)
  await client.currentHeight()
  const euro = await client.uniqueAsset('deposit', 'name', 'Euro')
  const { issued, retired } = await client.supply(euro)
  assert.deepEqual([issued, retired], [150n, 18n])
  assert.deepEqual((await client.holders(euro).toArray()).map((it) => it.amount).sort(), [3n, 54n, 75n])
  assert.ok((await client.attestations({ about: euro }).toArray())[0].revoked)
  const { wallet } = await account(1n)
  await assert.rejects(wallet.create({ class: 'part' }), { code: 'CLASS_UNKNOWN' })
  await wallet.declareClass({ name: 'part', unique: ['serial', 'code'] })
  await wallet.create({ class: 'part', data: { serial: 1, code: 1 } })
  const twin = wallet.create({ class: 'part', data: { serial: 1, code: 2 } })
  await assert.rejects(twin, { code: 'CLASS_UNIQUE', field: 'asset.data.serial' })
})

test('the first steps work', async () => {
  await cairn('key new --out alice.key')
  const alice = new Wallet(client, await readKeyFile('alice.key'))
  const { asset } = await alice.create({ data: { bicycle: { serial: 'A-17', price: 250 } } })
  await alice.transfer({ asset, to: newOwner(), amount: 'everything' })
  const again = { asset, to: newOwner(), amount: 1n }
  await assert.rejects(alice.transfer({ ...again, spend: [{ transaction_id: asset, output_index: 0 }] }), {
    code: 'DOUBLE_SPEND',
  })
  await assert.rejects(alice.transfer(again), { code: 'INSUFFICIENT' })
  const [found] = await client.assets({ filter: 'asset.bicycle.price < 300', sort: '-asset.bicycle.price' }).toArray()
  assert.equal(found.id, asset)
  assert.equal((await client.history(asset, { limit: 1 }).toArray()).length, 2)
  writeFileSync('receipt.json', (await client.verify(asset, trust)).text)
  await cairn('verify receipt receipt.json --genesis cairn-dev/genesis.json')
})

test('amounts and data are exact, and mistakes are refused', async () => {
  const { wallet, asset, owner } = await account(9_000_000_000_000_000_000n)
  const metadata = { amount: 'ten', large: 2n ** 70n, small: 0.00005, one: new JsonNumber('1.00') }
  const payment = { asset, to: newOwner(), amount: 1n, metadata }
  await Promise.all([wallet.transfer(payment), wallet.transfer(payment)])
  assert.equal(await client.balance(owner, asset), 8_999_999_999_999_999_998n)
  const { $cairn: _, ...stored } = (await client.asset(asset)).last_transaction.metadata
  assert.deepEqual(stored, { ...metadata, one: 1 })
  for (const wrong of [
    { amount: 1 },
    { amount: 0n },
    { amount: undefined },
    { to: 'bob' },
    { idempotency_key: 'a' },
    { idempotencyKey: '' },
  ]) {
    await assert.rejects(wallet.transfer({ ...payment, ...wrong }), /^(Type|Range)Error/)
  }
})

test('the command and the library share idempotency keys', async () => {
  const [{ wallet, asset, file }, to] = [await account(100n), newOwner()]
  const command = `asset transfer --key ${file} --asset ${asset} --to ${addressOf(to)}`
  const first = await cairn(`${command}:5 --idempotency-key one`)
  assert.ok(first.includes((await wallet.transfer({ asset, to, amount: 5n, idempotencyKey: 'one' })).id))
  await assert.rejects(wallet.transfer({ asset, to, amount: 6n, idempotencyKey: 'one' }), {
    code: 'IDEMPOTENCY_KEY_USED',
  })
  const { id } = await wallet.transfer({ asset, to, amount: 'everything', idempotencyKey: 'two' })
  assert.ok((await cairn(`${command}:all --idempotency-key two`)).includes(id))
  assert.equal((await wallet.create({ amount: 100n, idempotencyKey: 'account' })).asset, asset)
})

test('the command and the library share offers and prepared transactions', async () => {
  const [a, b] = await Promise.all([account(10n), account(10n)])
  const side = { gives: { [a.asset]: 1n }, gets: { [b.asset]: 2n } }
  const flags = `--give ${b.asset}:2 --get ${a.asset}:1 --key ${b.file}`
  writeFileSync('offer.json', (await a.wallet.offer({ ...side, with: b.owner, until })).toText())
  await cairn(`swap accept offer.json ${flags}`)
  const offer = await cairn(`swap offer ${flags} --with ${a.owner} --deadline 1h`)
  await assert.rejects(a.wallet.accept(offer, { ...side, gets: { [b.asset]: 3n } }), { code: 'NO_SWAP' })
  assert.equal((await a.wallet.accept(offer, side))[0].id, (await a.wallet.accept(offer, side))[0].id)
  assert.equal(await client.balance(a.owner, b.asset), 4n)

  const stale = await a.wallet.offer({ ...side, with: b.owner, until })
  await a.wallet.transfer({ asset: a.asset, to: { threshold: 2, of: [a.owner, b.owner] }, amount: 8n })
  await assert.rejects(b.wallet.accept(stale, { gives: side.gets, gets: side.gives }), { code: 'DOUBLE_SPEND' })
  const joint = await client.prepareTransfer({ asset: a.asset, to: newOwner(), amount: 8n }, [a.owner, b.owner])
  writeFileSync('joint.json', (await joint.sign(a.key)).toText())
  await client.send(new Signed(await cairn(`tx sign joint.json --key ${b.file}`)))
})

test('a payment does not guess whose shared outputs pay', async () => {
  const [{ wallet, asset, owner }, bob, carol] = [await account(85n), newOwner(), newOwner()]
  const withOwner = (other, amount) => ({ to: { threshold: 1, of: [owner, other] }, amount })
  const shares = [withOwner(bob, 30n), withOwner(carol, 30n), withOwner(carol, 20n)]
  const { id } = await wallet.transfer({ asset, shares })
  const payment = (amount) => ({ asset, to: newOwner(), amount })
  const spent = async (amount) =>
    (await client.prepareTransfer(payment(amount), [owner])).fields.inputs.map((it) => it.fulfills.output_index)
  await assert.rejects(wallet.transfer(payment(35n)), { name: 'PaymentError', code: 'AMBIGUOUS' })
  await assert.rejects(spent(56n), { code: 'AMBIGUOUS' })
  await assert.rejects(spent(86n), { code: 'INSUFFICIENT' })
  assert.deepEqual(await spent(5n), [3])
  await assert.rejects(spent(36n), { code: 'AMBIGUOUS' })
  assert.deepEqual(await spent(85n), [3, 0, 1, 2])
  assert.deepEqual(await spent('everything'), [3, 0, 1, 2])
  await wallet.transfer({ ...payment(30n), spend: [{ transaction_id: id, output_index: 0 }] })
  await wallet.transfer(payment(35n))
})

test('outputs that do not fit into one transaction are merged', async () => {
  const { wallet, asset } = await account(...Array(40).fill(1n))
  await wallet.transfer({ asset, to: newOwner(), amount: 39n, metadata: { padding: 'x'.repeat(48_000) } })
  assert.equal((await client.history(asset).toArray()).length, 3)
})

test('after its deadline an escrow returns, and a transaction is proven expired', async () => {
  const [{ wallet, asset, owner, key }, receiver] = [await account(5n), newOwner()]
  const shares = [{ to: { threshold: 2, of: [receiver, owner] }, amount: 5n }]
  const terms = { chain: await client.chainForTerms(), escrow: [{ output: 0, receiver, until: 1 }] }
  const prepared = Prepared.transfer(asset, [(await client.transaction(asset)).output(0)], { shares, terms })
  await wallet.refund((await client.send((await prepared.sign(key)).signed())).id)
  assert.equal(await client.balance(owner, asset), 5n)
  const late = (await (await client.prepareCreate({ until: 1 }, [owner])).sign(key)).signed()
  assert.equal((await client.certify(late, trust)).proven.refusal.number, 52)
  await assert.rejects(client.verify(late.id, trust), { name: 'Rejected' })
})
