// The requests and blocks of many writes at two sizes, and what a shared read may not change.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SigningKey, Wallet } from 'cairn-client'
import { account, client, newOwner, problem, through } from './harness.mjs'

const times = (count, call) => Array.from({ length: count }, (_, at) => call(at))
const blocksOf = (all) => new Set(all.map((it) => it.height)).size

/** A new client with the route of each read, and the number of transactions of each write. `fault` gets bulk answers. */
function counted(fault) {
  const [reads, writes] = [[], []]
  const own = through(({ url, body, response }) => {
    // A busy machine causes repetitions, and waits for the search index.
    if (response.status === 503 || /status|links|descendants/.test(url)) return undefined
    const route = new URL(url).pathname.split('/')[3]
    if (route === 'transactions' && body) writes.push([JSON.parse(body)].flat().length)
    else reads.push(route)
    return ['funds', 'reads'].includes(route) ? fault?.(response) : undefined
  })
  return { own, reads, writes }
}

/** An asset, and new keys that have 10 shares each from a transaction of their own. */
async function funded(count) {
  const [{ key, wallet, asset }, keys] = [await account(BigInt(10 * count)), times(count, () => SigningKey.generate())]
  await Promise.all(keys.map((it) => wallet.transfer({ asset, to: it.publicKey, amount: 10n })))
  const payment = { asset, to: newOwner(), amount: 1n }
  const paid = () => client.currentHeight().then(() => client.balance(payment.to, asset))
  return { issuer: key, keys, payment, paid }
}

/** A lot with 15 parts for each split. The rules are those of the parts. */
async function lotOf(splits, rules) {
  const key = SigningKey.generate()
  const [mill, name] = [new Wallet(client, key), `c${key.publicKey.toLowerCase()}`]
  const authority = { keys: [key.publicKey], may: ['freeze'] }
  await mill.declareClass({ name, authority })
  await mill.declareClass({ name: `p${name}`, authority, ...rules })
  const { asset } = await mill.create({ class: name, shares: [{ to: key.publicKey, amount: 100n }] })
  for (let split = 0; split < splits; split++)
    await mill.split({ asset, retire: 1n, parts: times(15, (part) => ({ class: `p${name}`, data: { split, part } })) })
  return { key, mill, recall: { asset, reason: 'mould' } }
}

const changing = (change) => async (response) => {
  const found = await response.json()
  return Response.json({ ...found, ...change(found) }, response)
}
const replacing = (from, to) => changing((it) => JSON.parse(JSON.stringify(it).replaceAll(from, to)))

for (const count of [20, 100]) {
  test(`${count} new payers share their reads`, async () => {
    const [{ keys, payment, paid }, { own, reads, writes }] = [await funded(count), counted()]
    const sent = await Promise.all(keys.map((it) => new Wallet(own, it).transfer({ ...payment, idempotencyKey: 'k' })))
    assert.deepEqual(new Set(reads), new Set(['lookups', 'funds']))
    assert.ok(reads.length <= 6 && writes.length <= 15 && blocksOf(sent) <= 15, `${reads}; ${writes}`)
    assert.equal(await paid(), BigInt(count))
  })

  test(`a list from ${count} payers takes a few reads and one write`, async () => {
    const [{ keys, payment, paid }, { own, reads, writes }] = [await funded(count), counted()]
    const signed = async (key) => (await (await own.prepareTransfer(payment, [key.publicKey])).sign(key)).signed()
    const reports = await own.sendAll(await Promise.all(keys.map(signed)))
    assert.ok(reads.length <= 4 && blocksOf(reports) <= 3, `${reads}`)
    assert.deepEqual([writes, await paid()], [[count], BigInt(count)])
  })

  test(`one payer with ${count} receipts reads once for a chain`, async () => {
    const { issuer, keys, payment } = await funded(count)
    const whole = { ...payment, amount: 10n }
    await Promise.all(keys.map((it) => new Wallet(client, it).transfer({ ...whole, to: issuer.publicKey })))
    const { own, reads, writes } = counted()
    const sent = await Promise.all(times(count, () => new Wallet(own, issuer).transfer(whole)))
    assert.ok(reads.length <= 3 && writes.length <= 2 && blocksOf(sent) <= 4, `${reads}; ${writes}`)
  })

  test(`${count} concurrent creations share lists, and an update takes one read`, async () => {
    const key = SigningKey.generate()
    const name = `c${key.publicKey.toLowerCase()}`
    await new Wallet(client, key).declareClass({ name, records: true })
    const { own, reads, writes } = counted()
    const wallet = new Wallet(own, key)
    const made = await Promise.all(times(count, (n) => wallet.create({ class: name, data: { n } })))
    assert.ok(reads.length <= 10 && writes.length <= 15 && blocksOf(made) <= 15, `${reads}; ${writes}`)
    reads.length = writes.length = 0
    const update = ({ asset }) => wallet.updateRecord({ record: asset, revision: 1, data: { n: -1 } })
    await Promise.all(made.map(update))
    // Each update leaves when its own read is answered, so the machine decides how many share a list.
    assert.ok(reads.length <= count + 10 && writes.length <= count, `${reads}; ${writes}`)
  })
}

for (const count of [3, 15]) {
  test(`a split into ${count} parts is one write`, async () => {
    const [{ key, recall }, { own, reads, writes }] = [await lotOf(0), counted()]
    const parts = times(count, (part) => ({ data: { part } }))
    const sent = await new Wallet(own, key).split({ asset: recall.asset, retire: 1n, parts })
    assert.ok(reads.length <= 12, `${reads}`)
    assert.deepEqual([writes, blocksOf(sent)], [[count + 1], 1])
  })
}

for (const [splits, records] of [[1], [7], [1, true], [7, true]]) {
  const parts = 15 * splits
  test(`a recall of ${parts} ${records ? 'records' : 'parts'} and its end take a few requests and three blocks`, async () => {
    const [{ key, recall }, { own, reads, writes }] = [await lotOf(splits, { records }), counted()]
    for (const [change, frozen, readsMax] of [
      ['recall', parts, 5],
      ['endRecall', 0, 7],
    ]) {
      const result = await new Wallet(own, key)[change](recall)
      assert.ok(reads.length <= readsMax && blocksOf(result.sent) <= 3, `${reads}`)
      assert.deepEqual([writes, result.frozen.length, result.sent.length], [[1, parts], frozen, parts + 1])
      reads.length = writes.length = 0
    }
  })
}

const faults = {
  'lacks the routes': () => problem(404),
  'answers nonsense': changing(() => ({ accounts: 1, answers: 1 })),
  'answers nothing': changing(() => ({ accounts: [], answers: [] })),
  'ends early': changing((it) => ({ accounts: it.accounts?.slice(0, 2), answers: it.answers?.slice(0, 2) })),
  'leaves bodies out': changing(({ answers }) => ({
    transactions: [],
    answers: answers?.map((it) => ({ ...it, status: 410 })),
  })),
}
for (const [name, fault] of Object.entries(faults)) {
  test(`if a validator ${name} in bulk, the rest is read alone`, async () => {
    const [{ keys, payment, paid }, { key, recall }] = await Promise.all([funded(6), lotOf(1)])
    const { own } = counted(fault)
    await Promise.all(keys.map((it) => new Wallet(own, it).transfer(payment)))
    assert.equal(await paid(), 6n)
    assert.equal((await new Wallet(own, key).recall(recall)).frozen.length, 15)
    assert.equal((await new Wallet(own, key).endRecall(recall)).sent.length, 16)
  })
}

test('a false amount in a shared read is noticed, also with a forged transaction', async () => {
  const { keys, payment } = await funded(3)
  const { own, writes } = counted(replacing('"10"', '"9"'))
  const paying = (key) => assert.rejects(new Wallet(own, key).transfer(payment), { name: 'InvalidAnswer' })
  await Promise.all(keys.map(paying))
  assert.deepEqual(writes, [])
})

test('a forged reason in a shared read ends no freeze', async () => {
  const { key, mill, recall } = await lotOf(1)
  const [{ asset }] = await client.descendants(recall.asset).toArray()
  await mill.freeze({ asset: asset.id, reason: 'stolen' })
  await mill.recall(recall)
  const { own } = counted(replacing('stolen', `it [recall of ${recall.asset}]`))
  assert.deepEqual((await new Wallet(own, key).endRecall(recall)).frozen, [asset.id])
})

test('a poor payer and a slow signer hold up no other', { timeout: 120_000 }, async () => {
  const [{ keys, payment, paid }, { own }] = [await funded(6), counted()]
  const [slow, poor, ...others] = keys
  const rest = Promise.all([
    assert.rejects(new Wallet(own, poor).transfer({ ...payment, amount: 11n }), { code: 'INSUFFICIENT' }),
    ...others.map((it) => new Wallet(own, it).transfer(payment)),
  ])
  const sign = (message) => rest.then(() => slow.sign(message))
  await new Wallet(own, { publicKey: slow.publicKey, sign }).transfer(payment)
  assert.equal(await paid(), 5n)
})
