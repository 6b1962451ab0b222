// Sealed fields across Rust, Python and TypeScript; erasure; pruned history.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { Client, Prepared, ReaderKeys, Trust, Wallet } from 'cairn-client'
import { addReaderKey, readReaderFile } from 'cairn-client/node'
import { account, cairn, client, genesis, newOwner, problem, run, through, until, urls } from './harness.mjs'

const rust = async (line) => JSON.parse(await cairn(`--output json ${line}`))
const python = async (...line) => JSON.parse(await run(process.env.PYTHON, 'third_language.py', ...line))
const values = (fields) => Object.values(fields).flatMap((it) => (it.error ? [] : [it.value]))

/** The first validator has only the state of this asset. */
function pruning(asset) {
  const needsBlocks = new RegExp(`(?<!classes)/${asset}`)
  return ({ url }) => (url.startsWith(urls[0]) && needsBlocks.test(url) ? problem(410, 'PRUNED') : undefined)
}

test('what one language seals, the others open, and all refuse it in another transaction', async () => {
  const [r, p, t, later] = await Promise.all([1, 2, 3, 4].map(() => account(1n)))
  await rust(`reader publish --key ${r.file}`)
  for (const it of [t, t, later]) await it.wallet.publishReaderKey(await addReaderKey(`${it.owner}.reader`))
  const [secret, name] = [{ price: 1e-7, note: 'ü漢😀\u001f"', list: [null] }, `größe${'x'.repeat(200)}`]
  const [data, readers] = [{ clear: 1e-7, terms: { [name]: secret } }, [r.owner, p.owner, t.owner]]
  const write = { data, seal: { [`terms.${name}`]: readers }, idempotencyKey: 'sealed' }
  const ids = [
    await python(p.owner, 'seal', JSON.stringify(data), JSON.stringify(write.seal)),
    (await rust(`asset create --key ${r.file} --data ${JSON.stringify(data)} --seal terms.${name} --for ${readers}`))
      .asset_id,
    (await t.wallet.create(write)).id,
  ]
  assert.equal((await p.wallet.create(write)).id, ids[0])
  await assert.rejects(p.wallet.create({ ...write, data: { ...data, terms: { [name]: 1 } } }), {
    code: 'IDEMPOTENCY_KEY_USED',
  })

  const { fields, terms } = await client.transaction(ids[2])
  const contents = { shares: [{ to: t.owner, amount: 1n }], terms: { chain: terms.chain, salt: terms.salt } }
  const moved = (
    await client.send((await Prepared.create(fields.asset.data, [t.owner], contents).sign(t.key)).signed())
  ).id
  const keys = await readReaderFile(`${t.owner}.reader`)
  await t.wallet.grant({ transaction: ids[0], to: later.owner }, keys)
  await rust(`reader grant ${ids[2]} --for ${later.owner} --key ${r.file}`)

  for (const [reader, expected] of [
    [p, [[secret], [secret], [secret], []]],
    [later, [[secret], [], [secret], []]],
  ]) {
    assert.deepEqual(await python(reader.owner, 'open', ...ids, moved), expected)
    for (const [at, id] of [...ids, moved].entries()) {
      assert.deepEqual(values(await client.open(id, await readReaderFile(`${reader.owner}.reader`))), expected[at])
      const opening = rust(`open ${id} --key ${reader.file}`)
      if (expected[at].length > 0) assert.deepEqual(values((await opening).fields), expected[at])
      else await assert.rejects(opening)
    }
  }
  const hiding = through(({ url }) => (url.startsWith(urls[0]) && url.includes('0002?') ? problem(404) : undefined))
  assert.equal(await hiding.readerKey(t.owner), keys.newest)
})

test('a class has its field sealed in every write, and its data erased', { timeout: 300_000 }, async () => {
  const [{ wallet, owner, key }, other, keys] = [await account(1n), await account(1n), ReaderKeys.generate()]
  await wallet.publishReaderKey(keys)
  await wallet.declareClass({
    name: 'deal',
    salted: true,
    sealed: [{ field: 'metadata.price', readers: [owner] }],
    erasure: { by: ['issuer'] },
    unique: ['serial'],
  })
  const creation = { class: 'deal', data: { serial: 1, customer: 'C-17' }, amount: 10n, idempotencyKey: 'deal' }
  const [{ asset }, metadata] = [await wallet.create(creation), { price: 9 }]
  await assert.rejects(wallet.create({ ...creation, seal: { Customer: [owner] } }), RangeError)
  await assert.rejects(wallet.transfer({ asset, to: owner, amount: 1n, metadata: { Price: 9 } }), /in clear/)
  const named = { asset, to: owner, amount: 10n, metadata, spend: [{ transaction_id: asset, output_index: 0 }] }
  assert.equal((await wallet.transfer(named)).id, (await wallet.transfer(named)).id)
  const [gives, gets] = [{ [asset]: 1n }, { [other.asset]: 1n }]
  const offer = await wallet.offer({ with: other.owner, gives, gets, until, metadata: { [asset]: metadata } })
  const [swapped] = await other.wallet.accept(offer, { gives: gets, gets: gives })
  assert.deepEqual(values(await client.open(swapped.id, keys)), [9])
  await wallet.transfer({ asset, to: { threshold: 1, of: [owner, other.owner] }, amount: 9n, metadata })

  await assert.rejects(other.wallet.erase({ assets: [asset] }), { code: 'ERASURE_GROUND' })
  const { ids, warnings } = await wallet.erase({ assets: [asset] })
  assert.match(warnings.join(), /guess of its unique serial$/)
  assert.deepEqual((await wallet.erase({ assets: [asset] })).ids, ids)
  while (!(await client.erasureStatus(ids[0])).complete) await setTimeout(100)
  assert.doesNotMatch((await client.verify(asset, new Trust(genesis))).text, /C-17/)
  assert.deepEqual([(await client.asset(asset)).erased.signers, (await wallet.create(creation)).id], [[owner], asset])
  const payment = { asset, to: newOwner(), amount: 1n }
  await assert.rejects(new Wallet(new Client(urls[0], { retries: 100 }), key).transfer(payment), {
    code: 'UNPROVEN_OUTPUT',
  })
  await wallet.transfer(payment)
  const late = await new Wallet(through(pruning(asset), urls.slice(0, 2)), key).transfer({ ...payment, metadata })
  assert.deepEqual(values(await client.open(late.id, keys)), [9])

  const changed = (text) => text.replaceAll('"time_ms":1', '"time_ms":2').replace('"10"', '"11"')
  const lie = async ({ url, response }) =>
    url.startsWith(urls[0]) ? new Response(changed(await response.text()), response) : undefined
  assert.equal((await through(lie, [urls[0]]).erasureStatus(ids[0])).complete, false)
  assert.equal((await through(lie).transaction(asset)).output(0).amount, 10n)
})

test('pruned history comes from another node, and stops no payment', async () => {
  const { key, asset } = await account(2n)
  const prune = pruning(asset)
  assert.equal((await through(prune).transaction(asset)).id, asset)
  const pruned = through(prune, [urls[0]])
  await assert.rejects(pruned.history(asset).toArray(), { code: 'PRUNED' })
  await new Wallet(pruned, key).transfer({ asset, to: newOwner(), amount: 1n, metadata: { note: 1 } })
})
