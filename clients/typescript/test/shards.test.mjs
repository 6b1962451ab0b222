// Three shards of one validator each, together with the command.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { after, test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { Client, Prepared, ReaderKeys, ShardedWallet, Shards, SigningKey, Wallet } from 'cairn-client'
import { writeKeyFile } from 'cairn-client/node'
import { cairn, newOwner, problem, run, sparePort, until } from './harness.mjs'
import { candidates } from './node_modules/cairn-client/dist/shards/placement.js'

const start = `dev --data-dir cairn-shards --validators 1 --shards 3 --base-port ${sparePort + 30}`
const dev = spawn(process.env.CAIRN, start.split(' '), { stdio: ['ignore', 'pipe', 'inherit'] })
after(() => dev.kill() && once(dev, 'exit'))
for await (const line of createInterface(dev.stdout)) if (line === 'ready') break

const list = JSON.parse(readFileSync('cairn-shards/shards.json'))
const shards = new Shards(list, { retries: 100 })
const amounts = async (owner, asset) => (await shards.balance(owner, asset)).shards.map((it) => it.value)

async function account(shard) {
  const key = SigningKey.generate()
  const [wallet, owner] = [new ShardedWallet(shards, key), key.publicKey]
  const { asset } = await wallet.on(shard).create({ shares: Array(4).fill({ to: owner, amount: 25n }) })
  return { key, wallet, owner, asset }
}

test('all languages place a creation alike', () => {
  for (const it of JSON.parse(readFileSync(`${process.env.ROOT}/clients/shard-vectors.json`)).candidates)
    assert.deepEqual(candidates(it.issuer, it.text, it.shards), it.candidates)
})

test('the page runs', async () => {
  assert.equal(await run(process.execPath, 'sharded.js'), '1 20n\n30n\n')
})

test('one key pays once on all shards, and one shard is not taken for the ledger', async () => {
  const [{ key, wallet, owner, asset }, to] = [await account('shard-0'), newOwner()]
  await wallet.move({ asset, toLedger: 'shard-1', to: owner, amount: 50n })
  const [second, voucher] = [wallet.on('shard-1'), await shards.idOn('shard-1', asset)]
  const anywhere = async (idempotencyKey) => (await wallet.transfer({ asset, to, amount: 5n, idempotencyKey })).value
  const onSecond = (idempotencyKey, amount = 5n) => second.transfer({ asset: voucher, to, amount, idempotencyKey })
  assert.equal((await anywhere('a')).id, (await onSecond('a')).id)
  await assert.rejects(onSecond('b'), { code: 'NOT_HOME' })
  const part = await second.client.prepareTransfer({ asset: voucher, to, amount: 5n, idempotencyKey: 'b' }, [owner])
  const { id } = await second.client.send((await part.sign(key)).signed())
  assert.deepEqual([(await onSecond('b')).id, (await anywhere('b')).id], [id, id])
  await assert.rejects(onSecond('a', 6n), { code: 'IDEMPOTENCY_KEY_USED' })
  assert.deepEqual(await amounts(to, asset), [5n, 5n, 0n])
  const made = await second.create({ idempotencyKey: 'c' })
  assert.equal((await wallet.on('shard-2').create({ idempotencyKey: 'c' })).id, made.id)

  const bare = new Client(list.shards[0].urls, { retries: 100 })
  for (const call of [
    () => bare.balance(owner, asset),
    () => bare.holders(asset).toArray(),
    () => bare.supply(asset),
    () => new Wallet(bare, key).transfer({ asset, to, amount: 5n, idempotencyKey: 'd' }),
  ])
    await assert.rejects(call, { code: 'OTHER_SHARDS' })
})

test('a shard gets no shares of a class before it has the freezes', async () => {
  const [{ key, wallet, owner }, to] = [await account('shard-0'), newOwner()]
  const [first, freeze] = [wallet.on('shard-0'), { class: 'late', owner: to, reason: 'order' }]
  await first.declareClass({ name: 'late', authority: { keys: [owner], may: ['freeze'] } })
  const { asset } = await first.create({ class: 'late', amount: 9n })
  await first.freeze(freeze)
  const away = { asset, toLedger: 'shard-1', to, amount: 1n }
  await assert.rejects(wallet.move(away), { code: 'FREEZE_MISSING' })
  await assert.rejects(wallet.on('shard-1').create({ class: 'late' }), { code: 'FREEZE_MISSING' })
  const bare = (at) => new Wallet(new Client(list.shards[at].urls, { retries: 100 }), key)
  await assert.rejects(bare(0).move(away), { code: 'OTHER_SHARDS' })
  await assert.rejects(bare(1).create({ class: 'late' }), { code: 'OTHER_SHARDS' })
  const isFirst = (url) => list.shards[0].urls.some((it) => url.startsWith(it))
  const cutOff = (url, init) => (isFirst(url) ? Promise.reject(new Error('down')) : fetch(url, init))
  const alone = new ShardedWallet(new Shards(list, { retries: 0, fetch: cutOff }), key)
  await assert.rejects(alone.on('shard-1').create({ class: 'late' }), { name: 'Transient' })
  await wallet.freeze(freeze)
  await wallet.move(away)
})

test('an act with a key takes once on all shards', async () => {
  const { wallet, owner } = await account('shard-0')
  const first = wallet.on('shard-0')
  await first.declareClass({ name: 'taken', authority: { keys: [owner], may: ['withdraw'] } })
  const { asset } = await first.create({ class: 'taken', amount: 9n })
  await wallet.move({ asset, toLedger: 'shard-1', to: owner, amount: 4n })
  const act = { from: owner, amount: 1n, reason: 'order', idempotencyKey: 'k' }
  await wallet.on('shard-1').withdraw({ ...act, asset: await shards.idOn('shard-1', asset) })
  await assert.rejects(first.withdraw({ ...act, asset }), { code: 'IDEMPOTENCY_KEY_USED' })
})

test('a refund needs a second validator', async () => {
  for (const [others, code] of Object.entries({ refunded: 'REFUNDED', locked: 'UNDER_WAY' })) {
    const fetch = async (url) => Response.json({ state: url.startsWith('http://a') ? 'refunded' : others })
    const client = new Client('http://a,http://b,http://c', { fetch })
    await assert.rejects(client.awaitMove({ lock: { id: 'a' } }, 0), { code })
  }
})

test('an arrival needs a second validator', async () => {
  for (const [a, b, c, timeoutMs, code] of [
    ['settled', 'locked', 'locked', 0, 'UNDER_WAY'],
    ['settled', 'refunded', 'refunded', 0, 'REFUNDED'],
    ['settled', 'locked', 'settled', 0],
    ['locked', 'settled', 'settled', 600_000],
  ]) {
    const fetch = async (url) => Response.json({ state: { a, b, c }[new URL(url).host] })
    const ended = new Client('http://a,http://b,http://c', { fetch }).awaitMove({ lock: { id: 'a' } }, timeoutMs)
    await (code ? assert.rejects(ended, { code }) : ended)
  }
})

test('a keyed creation is found with any number of keyed shards', async () => {
  const [key, ids] = [SigningKey.generate(), new Set()]
  const idempotencyKey = [...Array(1000).keys()].map(String).find((it) => candidates(key.publicKey, it, 3).length === 3)
  for (const keyed_shards of [2, 1, 3]) {
    const made = await new ShardedWallet(new Shards({ ...list, keyed_shards }), key).create({ idempotencyKey })
    assert.deepEqual([made.shard, ids.add(made.value.id).size], ['shard-1', 1])
  }
})

test('a voucher moves through its home once, also if the command repeats it', async () => {
  const [{ key, wallet, owner, asset }, to] = [await account('shard-0'), newOwner()]
  await wallet.move({ asset, toLedger: 'Shard-1', to: owner, amount: 'everything' })
  const onward = { asset, toLedger: 'shard-2', to, amount: 10n, idempotencyKey: 'onward' }
  await assert.rejects(wallet.move({ ...onward, toLedger: 'shard-9' }), { code: 'LINK_UNKNOWN' })
  await assert.rejects(wallet.move({ ...onward, idempotency_key: 'misspelled' }), TypeError)
  const [first, second] = await wallet.move(onward)
  assert.deepEqual([first.toLedger, second.id], ['shard-0', (await wallet.move(onward)).at(-1).id])
  await writeKeyFile('mover.key', key)
  const flags = '--idempotency-key onward --key mover.key --shards cairn-shards/shards.json'
  await cairn(`asset move ${asset} 10 --to-ledger shard-2 --to ${to} ${flags}`)
  assert.deepEqual(await amounts(owner, asset), [0n, 90n, 0n])
  assert.deepEqual((await shards.balances(to)).total, { [asset]: 10n })
  assert.equal((await shards.home(await shards.idOn('shard-2', asset))).name, 'shard-0')
  await assert.rejects(wallet.transfer({ asset, to, amount: 91n }), { code: 'INSUFFICIENT' })
  await assert.rejects(shards.balance(to, first.lock.id), { code: 'NOT_FOUND' })
})

test('a swap and a split move first', async () => {
  const [alice, bob] = await Promise.all(['shard-0', 'shard-2'].map(account))
  const [gold, euro] = [{ [alice.asset]: 4n }, { [bob.asset]: 9n }]
  const offer = await alice.wallet.offer({ with: bob.owner, gives: gold, gets: euro, until })
  await bob.wallet.accept(offer.value.toText(), { gives: euro, gets: gold })
  const split = await bob.wallet.split({ asset: alice.asset, retire: 3n, parts: [{ data: { ring: 1 } }] })
  assert.deepEqual(
    [offer, split].flatMap((it) => [it.shard, it.moves[0].amount]),
    ['shard-2', 4n, 'shard-0', 3n],
  )
  const held = {}
  for await (const { shard, value } of shards.holders(alice.asset)) held[shard] = value.amount
  assert.deepEqual(held, { 'shard-0': 96n, 'shard-2': 1n })
})

test('a class has its home, and seals on every shard', async () => {
  const [wallet, keys] = [new ShardedWallet(shards, SigningKey.generate()), ReaderKeys.generate()]
  const to = wallet.publicKey
  await wallet.on('shard-1').publishReaderKey(keys)
  const sealed = [{ field: 'metadata.price', readers: [to] }]
  await wallet.on(shards.first).declareClass({ name: 'gem', unique: ['serial'], home: list.shards[1].chain_id, sealed })
  const { asset } = (await wallet.create({ class: 'gem', data: { serial: 1 } })).value
  await wallet.move({ asset, toLedger: 'shard-2', to, amount: 1n })
  const sold = await wallet.transfer({ asset, to, amount: 1n, metadata: { price: 5 } })
  assert.equal((await shards.shard('shard-2').open(sold.value.id, keys))['metadata.price'].value, 5)
  assert.equal((await wallet.transfer({ asset, retire: 1n })).shard, 'shard-1')
})

test('shares under way to their owner are no shortage', async () => {
  const { key, wallet, owner, asset } = await account('shard-0')
  const [{ id }] = await wallet.move({ asset, toLedger: 'shard-1', to: owner, amount: 1n })
  const items = [await (await fetch(`${list.shards[0].urls[0]}/api/v2/moves/${id}`)).json()]
  const stillOpen = async (url, init) => (url.includes('/moves?') ? Response.json({ items }) : fetch(url, init))
  const payer = new ShardedWallet(new Shards(list, { fetch: stillOpen }), key)
  await assert.rejects(payer.transfer({ asset, retire: 101n }), /Transient.*under way/)
})

test('a copy on another shard is not added', async () => {
  const key = SigningKey.generate()
  const unchained = Prepared.create(null, [key.publicKey], { shares: [{ to: key.publicKey, amount: 1n }] })
  const { id } = await shards.first.send((await unchained.sign(key)).signed())
  await shards.shard('shard-1').send(await shards.first.transaction(id))
  assert.deepEqual((await shards.balances(key.publicKey)).total, { [`${id}@shard-0`]: 1n, [`${id}@shard-1`]: 1n })
})

test('one validator does not decide where a creation has run', async () => {
  const [key, alone] = [SigningKey.generate(), structuredClone(list)]
  const idempotencyKey = [...Array(1000).keys()].map(String).find((it) => candidates(key.publicKey, it, 3).length > 1)
  alone.shards[0].urls.push(`http://127.0.0.1:${sparePort + 39}`)
  const withoutProof = (url, init) => (url.includes('certified') ? problem(503, 'NOT_CERTIFIED') : fetch(url, init))
  const create = (settings) => new ShardedWallet(new Shards(alone, settings), key).create({ idempotencyKey })
  await assert.rejects(create({ retries: 0, fetch: withoutProof }), /no second validator/)
  await create({ retries: 0 })
})

test('further payments share one request, also of a voucher', async () => {
  for (const shard of ['shard-0', 'shard-1']) {
    const [{ key, wallet, owner, asset }, to] = [await account('shard-0'), newOwner()]
    if (shard === 'shard-0') await wallet.transfer({ asset, to: owner, amount: 'everything' })
    else await wallet.move({ asset, toLedger: shard, to: owner, amount: 'everything' })
    let requests = 0
    const counting = (url, init) => ++requests && fetch(url, init)
    const payer = new ShardedWallet(new Shards(list, { fetch: counting, retries: 100 }), key)
    await payer.transfer({ asset, to, amount: 1n })
    requests = 0
    const all = await Promise.all(Array.from({ length: 20 }, () => payer.transfer({ asset, to, amount: 1n })))
    assert.deepEqual([requests, all[19].shard, all[19].value.asset], [1, shard, asset])
    assert.equal((await shards.balance(to, asset)).total, 21n)
  }
})

test('a wrong list gives no sum', async () => {
  const [a, b, c] = list.shards
  const read = async (...entries) => new Shards({ shards: entries }).balances(newOwner())
  await assert.rejects(read(a, b), /lacks the shard shard-2/)
  await assert.rejects(read(a, { ...b, urls: c.urls }, { ...c, urls: b.urls }), /the list has chain/)
  await assert.rejects(read(a, b, { ...b, name: 'again' }), /two shards have/)
})

test('locks take turns on a link with a cap', { timeout: 120_000 }, async ({ signal }) => {
  appendFileSync('cairn-shards/links.toml', 'cap = 1000\n')
  const { wallet, owner, asset } = await account('shard-0')
  while (!(await shards.first.link('shard-2')).link.cap) await setTimeout(100, undefined, { signal })
  await Promise.all([1n, 2n, 3n].map((amount) => wallet.move({ asset, toLedger: 'shard-2', to: owner, amount })))
  assert.deepEqual({ ...(await shards.first.link('shard-2', asset)).tallies.out[0] }, { number: 3, total: '6' })
})

// The test before has set the cap.
test('a false tally is passed over', async () => {
  const [{ key, owner, asset }, [honest]] = [await account('shard-0'), list.shards[0].urls]
  let lies = 0
  const lying = async (url, init) => {
    const response = await fetch(url.replace('http://liar', honest), init)
    if (!/liar.*links.*asset_id/.test(url)) return response
    return Response.json({ ...(await response.json()), tallies: { out: [{ number: ++lies, total: '7' }] } })
  }
  const client = new Client(['http://liar', honest], { fetch: lying, retries: 100 })
  await new Wallet(client, key).move({ asset, toLedger: 'shard-2', to: owner, amount: 1n })
  assert.ok(lies > 0)
})

test('a move is found after its receiver is replaced', async () => {
  const [{ key, asset }, receiver] = [await account('shard-0'), SigningKey.generate()]
  const withoutShards = async (url, init) => {
    const response = await fetch(url, init)
    if (!url.includes('/links/')) return response
    const found = await response.json()
    return Response.json({ ...found, link: { ...found.link, shard: false } })
  }
  const wallet = new Wallet(new Client(list.shards[0].urls, { fetch: withoutShards, retries: 100 }), key)
  const move = { asset, toLedger: 'shard-1', to: receiver.publicKey, amount: 1n, idempotencyKey: 'before' }
  const { id } = await wallet.move(move)
  await writeKeyFile('receiver.key', receiver)
  const replace = 'key replace --key receiver.key --successor successor.key --shards cairn-shards/shards.json'
  await run('env', '-u', 'CAIRN_URL', process.env.CAIRN, ...replace.split(' '))
  assert.equal((await wallet.move(move)).id, id)
  await assert.rejects(wallet.move({ ...move, idempotencyKey: 'after' }), { code: 'KEY_REPLACED' })
})

// It kills a shard, so it is the last.
test('a shard that is down fails only the calls that need it', async () => {
  const { wallet, owner: to, asset } = await account('shard-2')
  process.kill(Number(readFileSync('cairn-shards/shard-1/validator-0/pid')), 'SIGKILL')
  assert.equal((await wallet.transfer({ asset, to, amount: 1n })).shard, 'shard-2')
  await assert.rejects(shards.balance(to, asset), /needs shard shard-1/)
  await assert.rejects(shards.first.prepareCreate({ idempotencyKey: 'new' }, [to]), /needs shard shard-1/)
  const waiting = await wallet.move({ asset, toLedger: 'shard-1', to, amount: 1n, timeoutMs: 0 }).catch((it) => it)
  assert.equal(waiting.code, 'UNDER_WAY')
  assert.equal((await shards.shard('shard-2').moveReport(waiting.lock)).state, 'locked')
})
