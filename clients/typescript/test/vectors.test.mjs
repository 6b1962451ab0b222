import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { inspect } from 'node:util'
import {
  canonical,
  Group,
  idempotencyKey,
  openFields,
  Prepared,
  parseExact,
  ReaderKeys,
  SigningKey,
  Trust,
} from 'cairn-client'

const read = (path) => readFileSync(`${process.env.ROOT}/${path}`, 'utf8')
const vectors = JSON.parse(read('clients/vectors.json'))
const keys = Object.fromEntries(vectors.keys.map((it) => [it.public, SigningKey.fromText(it.private)]))
const [owner] = Object.keys(keys)

test('texts, keys and conditions equal the vectors', () => {
  for (const it of vectors.canonical) assert.equal(canonical(parseExact(it.json)), it.canonical)
  for (const it of vectors.idempotency_keys) assert.equal(idempotencyKey(owner, it.text).key, it.key)
  assert.equal(inspect(keys[owner], { breakLength: Infinity }), `SigningKey { publicKey: '${owner}' }`)
  const conditionOf = (it) => it.public_key ?? { threshold: it.threshold, of: it.subconditions.map(conditionOf) }
  for (const { details, uri } of vectors.conditions) {
    const { fields } = Prepared.create(null, [owner], { shares: [{ to: conditionOf(details), amount: 1n }] })
    assert.deepEqual(fields.outputs[0].condition, { details, uri })
  }
})

test('the signature of a payer in an inner threshold stays', async () => {
  const [payer, partner, director] = [1, 2, 3].map(() => SigningKey.generate())
  const to = { threshold: 1, of: [{ threshold: 2, of: [payer.publicKey, partner.publicKey] }, director.publicKey] }
  const asset = '07'.repeat(32)
  const contents = { shares: [{ to: owner, amount: 1n }], terms: { idempotency: idempotencyKey(payer.publicKey, 'a') } }
  const prepared = Prepared.transfer(asset, [{ to, output: { transaction_id: asset, output_index: 0 } }], contents)

  await prepared.sign(payer, director)
  assert.deepEqual(prepared.missing(), [partner.publicKey])
  await prepared.sign(partner)
  assert.ok(prepared.signed().isSignedBy(payer.publicKey))
})

test('a successor signs for its address', async () => {
  const [it] = vectors.successors
  const key = SigningKey.fromText(it.file)
  assert.equal(key.toText(), it.file)
  assert.equal((await new Prepared(it.prepared).sign(key)).toText(), it.with_signatures)
  const signed = new Prepared(it.with_signatures).signed()
  assert.deepEqual([signed.text, signed.signerFor(it.address), signed.isSignedBy(it.address)], [it.signed, it.signer, false])
})

test('the signature of another key displaces none', async () => {
  const [owner, ...others] = [1, 2, 3].map(() => SigningKey.generate())
  const { publicKey } = owner
  const [first, second] = others.map((it) => ({ publicKey, ownKey: it.publicKey, sign: (m) => it.sign(m) }))
  const by = (key) => Prepared.create(null, [publicKey], { shares: [{ to: publicKey, amount: 1n }] }).sign(key)
  const combined = async (a, b) => (await by(a)).combine(await by(b)).toText()
  const own = (await by(owner)).toText()
  assert.deepEqual([await combined(owner, first), await combined(first, owner)], [own, own])
  await assert.rejects(combined(first, second), /two other keys/)
})

test('what is not JSON is refused', () => {
  for (const value of [NaN, new Map(), [undefined], '\ud800', () => {}]) assert.throws(() => canonical({ value }))
  for (const text of ['01', '--1', '1.', '"1', '[1e]']) assert.throws(() => parseExact(text), SyntaxError)
})

test('transactions and groups equal the vectors', async () => {
  for (const it of vectors.transactions) {
    const prepared = new Prepared(it.prepared)
    for (const key of it.signers) prepared.combine(await new Prepared(it.prepared).sign(keys[key]))
    assert.deepEqual([prepared.bodyHash, prepared.signed().text], [it.body_hash, it.signed], it.name)
  }
  for (const it of vectors.groups) {
    const group = Group.bind(
      it.members.map((text) => new Prepared(text)),
      vectors.chain,
      it.until,
    )
    assert.deepEqual([group.hash, (await group.sign(keys[it.signers[0]])).toText()], [it.hash, it.offer])
    const whole = await new Group(it.offer).sign(...it.signers.slice(1).map((key) => keys[key]))
    assert.deepEqual(
      whole.signed().map(({ text }) => text),
      it.signed,
    )
    assert.throws(() => new Group(canonical(parseExact(it.offer).reverse())), { code: 'GROUP_INCOMPLETE' })
  }
})

test('receipts have the verdicts of the vectors', async () => {
  const file = (name) => read(`docs/receipt-vectors/${name}`)
  for (const { receipt, genesis, verdict } of JSON.parse(file('proven.json'))) {
    assert.deepEqual(await new Trust(file(genesis)).verify(file(receipt), { allowsRefusal: true }), verdict)
  }
  await assert.rejects(new Trust(file('genesis.json')).verify(file('refused.json')), { field: 'receipt.outcome' })
  for (const { receipt, genesis, field } of JSON.parse(file('broken.json'))) {
    await assert.rejects(new Trust(file(genesis)).verify(receipt), { field })
  }
})

test('the envelopes of the vectors open, and changed or moved ones do not', async () => {
  const { readers, opens, refused } = JSON.parse(read('clients/sealing-vectors.json'))
  const opened = ({ transaction, reader, grants = [] }) =>
    openFields(
      parseExact(transaction),
      ReaderKeys.fromText(readers[reader].secret),
      grants.map((it) => it.grant),
    )
  for (const it of opens) {
    const texts = Object.entries(await opened(it)).flatMap(([path, field]) => (field.error ? [] : [[path, field.text]]))
    assert.deepEqual(Object.fromEntries(texts), it.fields, it.name)
  }
  for (const it of refused) {
    const fields = await opened(it)
    assert.throws(() => fields[it.field].value, { name: 'SealError' }, it.name)
  }
})
