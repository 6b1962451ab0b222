// The rules of registers, on two shards. The specification of the clients has the common cases.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { after, test } from 'node:test'
import {
  attachment,
  Client,
  canonical,
  Decimals,
  JsonNumber,
  parseExact,
  Prepared,
  ReaderKeys,
  ShardedWallet,
  Shards,
  SigningKey,
  Trust,
  Wallet,
} from 'cairn-client'
import { z } from 'zod'
import { newOwner, problem, run, sparePort, through, until, urls } from './harness.mjs'

async function startLedger(flags) {
  const dev = spawn(process.env.CAIRN, ['dev', ...flags.split(' ')], { stdio: ['ignore', 'pipe', 'inherit'] })
  after(() => dev.kill() && once(dev, 'exit'))
  for await (const line of createInterface(dev.stdout)) if (line === 'ready') break
}
await startLedger(`--data-dir cairn-registers --validators 1 --shards 2 --base-port ${sparePort + 10}`)

const list = JSON.parse(readFileSync('cairn-registers/shards.json'))
const [url] = list.shards[0].urls
const client = new Shards(list, { retries: 100 }).first
const newWallet = () => new Wallet(client, SigningKey.generate())
const [may, reason] = [['freeze', 'reassign', 'withdraw'], 'a court has ordered it']
let classes = 0

/** A new class of a new key. */
async function register(rules) {
  const [key, name] = [SigningKey.generate(), `class-${++classes}`]
  const wallet = new Wallet(client, key)
  await wallet.declareClass({ name, ...rules })
  const create = async (data, more) => (await wallet.create({ class: name, data, ...more })).asset
  return { key, wallet, name, create }
}

/** A client of several validators, which are the same one. The answers of the liar pass through `lie`. */
function withLiar(lie, hosts = ['liar', 'b', 'c']) {
  const ask = async (address, init) => {
    const { host, pathname, search } = new URL(address)
    const response = await fetch(url + pathname + search, init)
    return (host === 'liar.invalid' && (await lie({ ...init, pathname, response }))) || response
  }
  const roots = hosts.map((it) => `http://${it}.invalid`)
  const faulty = new Client(roots, { fetch: ask, retries: 100 })
  faulty.advanceTo(client.seenHeight)
  return faulty
}

const changing =
  (path, change) =>
  async ({ pathname, response }) =>
    path.test(pathname) && response.ok && Response.json(change(await response.json()))

test('the page runs', async () => {
  const printed = await run('env', `CAIRN_URL=${urls[0]}`, process.execPath, 'registers.js')
  assert.equal(printed, "true\n7.500\n3 { km: 1200, vin: 'WVW1' }\n")
})

for (const protocol of [1, 3, 5]) {
  test(`a ledger of protocol ${protocol} takes no write until it is upgraded`, async () => {
    const [other, law] = [newWallet(), SigningKey.generate()]
    const { key, wallet, create } = await register({ authority: { keys: [law.publicKey], may } })
    const [asset, wanted] = [await create({}, { amount: 9n }), (await other.create({})).asset]
    const transfer = { asset, to: other.publicKey, amount: 1n }
    const payment = await wallet.transfer(transfer)
    const [gives, gets] = [{ [wanted]: 1n }, { [asset]: 1n }]
    const offer = await other.offer({ gives, gets, with: key.publicKey, until })
    const signed = (await (await client.prepareCreate({}, [key.publicKey])).sign(key)).signed()
    let isUpgraded = false
    const earlier = async ({ url, response }) =>
      !isUpgraded && url.includes('/status') ? Response.json({ ...(await response.json()), protocol }) : undefined
    const old = through(earlier, [url], client)
    const [owner, authority] = [new Wallet(old, key), new Wallet(old, law)]
    const calls = [
      () => owner.create({}),
      () => owner.transfer(transfer),
      () => authority.reverse(payment.id),
      () => owner.accept(offer, { gives: gets, gets: gives }),
      () => owner.declareClass({ name: 'later' }),
      () => owner.publishReaderKey(ReaderKeys.generate()),
      () => owner.erase({ assets: [asset] }),
      () => owner.updateRecord({ record: asset, revision: 1, data: {} }),
      () => owner.transact(() => {}),
      () => authority.freeze({ asset, reason }),
      () => authority.withdraw({ asset, from: key.publicKey, amount: 1n, reason }),
      () => owner.handOver({ asset, to: other.publicKey }),
    ]
    const message = new RegExp(`^a write .* has protocol ${protocol}: .*cairn federation upgrade`)
    for (const call of calls) await assert.rejects(call(), { code: 'PROTOCOL', message })
    assert.deepEqual([(await old.asset(asset)).id, (await old.review(offer)).length], [asset, 2])
    await old.send(signed)
    isUpgraded = true
    await owner.transfer(transfer)
  })
}

test('a read knows that protocol 3 has no registers', async () => {
  const { asset } = await newWallet().create({})
  const earlier = changing(/status/, (it) => ({ ...it, protocol: 3 }))
  const old = withLiar(earlier, ['liar'])
  await assert.rejects(old.record(asset), { code: 'PROTOCOL', message: /needs protocol 4/ })
  assert.equal((await old.standing(asset)).frozen_by, null)
  assert.equal((await old.decimals(asset)).text(7n), '7')
})

test('an amount is converted without rounding', () => {
  const scale = new Decimals(3)
  assert.deepEqual(
    ['12.5', '12', '0.001', '1.2500'].map((it) => scale.shares(it)),
    [12_500n, 12_000n, 1n, 1250n],
  )
  assert.deepEqual(
    [12_500n, 1n, 0n, -70n].map((it) => scale.text(it)),
    ['12.500', '0.001', '0.000', '-0.070'],
  )
  assert.throws(() => scale.shares('0.0005'), /never rounded/)
  assert.throws(() => new Decimals(18).shares('19'), /too large/)
  for (const text of ['', '.', '-1', '1e3', '1,5', '1.2.3', '1\n']) assert.throws(() => scale.shares(text), /is digits/)
  assert.throws(() => scale.shares(0.1), TypeError)
})

test('a later version keeps the rules, and lists the dropped powers', async () => {
  const regulator = SigningKey.generate()
  const keys = [regulator.publicKey]
  const { key, name } = await register({ decimals: 2, expires_field: 'until', authority: { keys, may } })
  const wallet = new Wallet(client, key, regulator)
  const [administrators, current] = [[wallet.publicKey], async () => (await client.class(name)).definition]
  const second = { name, version: 2, administrators, issuers: administrators, reissuable: false }
  await wallet.declareClass(second)
  assert.deepEqual(await current(), { ...second, decimals: 2, expires_field: 'until', authority: { keys, may } })
  const changes = { authority: { keys, may: ['freeze'] }, expires_field: null }
  await wallet.changeClass(name, changes)
  assert.equal(await wallet.changeClass(name, changes), undefined)
  assert.deepEqual((await current()).authority, { keys, may: ['freeze'], dropped: ['reassign', 'withdraw'] })
  await wallet.changeClass(name, { authority: null })
  assert.deepEqual(await current(), {
    ...second,
    version: 4,
    decimals: 2,
    authority: { keys: [], may: [], dropped: may },
  })
  await assert.rejects(wallet.changeClass(name, changes), /never return/)
})

test('a version keeps its rules whatever protocol one validator reports', async () => {
  const { key, name } = await register({ one_share: true })
  const second = { name, version: 2, administrators: [key.publicKey], issuers: [key.publicKey], reissuable: false }
  const third = await client.prepareClass({ ...second, version: 3 }, [key.publicKey])
  assert.match(JSON.stringify((await third.sign(key)).signed().fields.asset), /"one_share":true/)
  const earlier = changing(/status/, (it) => ({ ...it, protocol: 3 }))
  const prepare = (lie, hosts) =>
    withLiar(async (it) => (await earlier(it)) || lie(it), hosts).prepareClass(second, [key.publicKey])
  const without = changing(/classes/, (it) => ({ ...it, definition: { name } }))
  await assert.rejects(prepare(without, ['liar']), /cairn federation upgrade/)
  assert.equal((await prepare(without)).fields.asset.data.one_share, true)
  // The honest one proves its answer.
  assert.equal((await prepare(without, ['liar', 'b'])).fields.asset.data.one_share, true)
  const denied = ({ pathname }) => pathname.includes('/classes/') && problem(403, 'FORBIDDEN')
  assert.equal((await prepare(denied, ['liar', 'b'])).fields.asset.data.one_share, true)
})

test('a false height does not hide the protocol of other validators', async () => {
  const [{ key, name }, status] = [await register({ one_share: true }), await client.status()]
  const ask = async (asked, init) => {
    if (asked.startsWith('http://liar.invalid'))
      return Response.json(asked.includes('/classes/') ? { definition: {} } : { ...status, protocol: 3, height: 1e9 })
    if (asked.includes('certified')) return problem(503, 'NOT_CERTIFIED')
    return asked.includes(`min_height=${1e9}`) ? problem(503, 'HEIGHT_NOT_REACHED') : fetch(asked, init)
  }
  const faulty = new Client(['http://liar.invalid', url], { fetch: ask })
  await assert.rejects(faulty.prepareClass({ name, version: 2 }, [key.publicKey]), /no second validator confirms/)
})

test('eight workers each add one to a record', async () => {
  const { key, create } = await register({ records: true })
  const counter = await create({ count: 0 })
  const addOne = async (records) => records.set(counter, { count: (await records.get(counter)).data.count + 1 })
  await Promise.all(
    Array.from({ length: 8 }, () => new Wallet(new Client(url, { retries: 100 }), key).transact(addOne)),
  )
  await client.currentHeight()
  const counts = (await client.recordHistory(counter).toArray()).map((it) => it.data.count)
  assert.deepEqual(counts, [0, 1, 2, 3, 4, 5, 6, 7, 8])
})

test('an update takes three requests, and four if it changes a unique value or another client made the record', async () => {
  const { key, name, create } = await register({ records: true, unique: ['vin'] })
  const others = await create({ vin: 'C', km: 0 })
  const routes = []
  const counting = (asked, init) => routes.push(new URL(asked).pathname.split('/')[3]) && fetch(asked, init)
  const wallet = new Wallet(new Client(url, { fetch: counting, retries: 100 }), key)
  const { id: own } = await wallet.create({ class: name, data: { vin: 'A', km: 0 } })
  const update = async (record, revision, data) => {
    routes.length = 0
    await wallet.updateRecord({ record, revision, data })
    return routes.join(' ')
  }
  assert.equal(await update(own, 1, { vin: 'A', km: 1 }), 'outputs classes transactions')
  assert.equal(await update(own, 2, { vin: 'B', km: 1 }), 'outputs classes claims transactions')
  assert.equal(await update(own, 3, { vin: 'B', km: 2 }), 'outputs classes transactions')
  assert.equal(await update(others, 1, { vin: 'C', km: 1 }), 'outputs transactions classes transactions')
  await assert.rejects(update(others, 2, { vin: 'B' }), { code: 'CLASS_UNIQUE' })
  await update(others, 2, { vin: 'A' })
})

test('deadlines count from a ledger that is ahead of the clock', async (context) => {
  const { key, create } = await register({ records: true })
  const counters = [await create({ n: 0 }), await create({ n: 0 })]
  const yesterday = Date.now() - 86_400_000
  context.mock.method(Date, 'now', () => yesterday)
  const [wallet, receiver] = [new Wallet(new Client(url, { retries: 100 }), key), newWallet()]
  await wallet.transact(async (records) => {
    for (const id of counters) records.set(id, { n: (await records.get(id)).data.n + 1 })
  })
  assert.deepEqual((await wallet.client.record(counters[1])).data, { n: 1 })
  const { id: asset } = await wallet.create({ data: { name: 'deposit' } })
  const hold = (until) => wallet.transfer({ asset, escrow: { receiver: receiver.publicKey, amount: 1n, until } })
  await assert.rejects(hold(yesterday + 60_000), { code: 'DEADLINE_PASSED' })
  const { id } = await hold((await wallet.client.ledgerTimeMs()) + 3_600_000)
  await client.currentHeight()
  await receiver.claim(id)
})

test('a transaction reads its own changes', async () => {
  const { wallet, create } = await register({ records: true })
  const id = await create({ n: 1 })
  await wallet.transact(async (records) => {
    for (const change of [{ km: 5 }, { fuel: 'diesel' }]) records.set(id, { ...(await records.get(id)).data, ...change })
  })
  assert.deepEqual((await client.record(id)).data, { n: 1, km: 5, fuel: 'diesel' })
  await assert.rejects(
    wallet.transact((records) => records.delete(id) ?? records.get(id)),
    { code: 'DELETED' },
  )
})

test('a transaction with a missing await commits nothing', async () => {
  const { wallet, create } = await register({ records: true })
  const [source, target] = [await create({ n: 20 }), await create({ n: 0 })]
  const add = async (records) => records.set(target, { n: (await records.get(target)).data.n + 20 })
  // The second goes on only when the commit has begun.
  for (const before of [(records) => records.get(target), () => new Promise(setImmediate)]) {
    let forgotten
    const work = (records) => {
      records.set(source, { n: 0 })
      forgotten = assert.rejects(
        before(records).then(() => add(records)),
        /has ended/,
      )
    }
    await assert.rejects(wallet.transact(work), /^TypeError: .* nothing is committed/)
    await forgotten
  }
  await client.currentHeight()
  for (const id of [source, target]) assert.equal((await client.record(id)).revision, 1)
})

test('untouched numbers keep their digits', async () => {
  const { wallet, create } = await register({ records: true })
  const fields = '"fine":0.123456789012345678,"list":[1.10,2.20],"one":1.0,"p":42.20'
  const [record, other] = [await create(parseExact(`{${fields}}`)), await create({ n: 1 })]
  const written = async ({ id }) => canonical((await client.transaction(id)).fields.metadata.document, 'written')
  const update = async (change) => {
    const { revision, data } = await client.record(record)
    return written(await wallet.updateRecord({ record, revision, data: { ...data, ...change } }))
  }
  assert.equal(await update({ x: 1 }), `{${fields},"x":1}`)
  const { sent } = await wallet.transact(async (records) => {
    for (const x of [2, 42.2]) records.set(record, { ...(await records.get(record)).data, x })
    const { fine, list } = (await records.get(record)).data
    records.set(other, { copy: fine, list: list.slice(1) })
  })
  const texts = await Promise.all(sent.map(written))
  assert.deepEqual(texts.sort(), ['{"copy":0.123456789012345678,"list":[2.20]}', `{${fields},"x":42.2}`])
  assert.equal(await update({ p: new JsonNumber('42.2') }), `{${fields.replace('42.20', '42.2')},"x":42.2}`)
})

test('another period of retention comes with a warning', async () => {
  const { wallet, name } = await register({ records: true, erasure: { retention_seconds: 86400 } })
  const { warnings } = await wallet.changeClass(name, { erasure: { retention_seconds: 864000 } })
  assert.match(warnings[0], /keep their period of retention.*acceptRules/)
})

test('editors change several records together', async () => {
  const clerk = SigningKey.generate()
  const { key, wallet, name, create } = await register({ records: true, editors: { keys: [clerk.publicKey] } })
  const ids = [await create({ n: 1 }), await create({ n: 2 })]
  const colleague = new Wallet(client, SigningKey.generate(), clerk)
  await colleague.transact((records) => ids.map((id) => records.set(id, { n: 7 })))
  for (const id of ids) assert.deepEqual((await client.record(id)).signers, [clerk.publicKey])
  await new Wallet(client, key, clerk).updateRecord({ record: ids[0], revision: 2, data: { n: 8 } })
  const { warnings } = await wallet.changeClass(name, { authority: { keys: [newOwner()], may } })
  assert.match(warnings[0], /adds freeze, reassign, withdraw only for new assets/)
})

test('a file of an asset that is no longer valid has warnings', async () => {
  const regulator = newWallet()
  const rules = { expires_field: 'until', authority: { keys: [regulator.publicKey], may } }
  const { wallet, create } = await register(rules)
  const files = [attachment('cert.pdf', new TextEncoder().encode('cert'))]
  const cert = (year) => create({ until: `${year}-12-31` }, { files })
  const [valid, expired, forged, stolen] = await Promise.all([2999, 2020, 2999, 2999].map(cert))
  await regulator.withdraw({ asset: forged, from: wallet.publicKey, reason: 'forged' })
  const [, part] = await wallet.split({ asset: stolen, retire: 1n, parts: [{ data: { until: '2999-12-31' }, files }] })
  assert.match((await regulator.freeze({ asset: stolen, reason })).warnings[0], new RegExp(`parts of .*${part.id}`))
  const trust = new Trust(JSON.stringify(await client.get('trust')))
  await assert.rejects(client.verifyFile(files[0], trust), { code: 'NOT_IN_FORCE' })
  const receipts = await client.verifyFile(files[0], trust, { allowStopped: true })
  const found = Object.fromEntries(receipts.map((it) => [it.proven.transaction_id, it.warnings?.join()]))
  assert.deepEqual([valid in found, found[valid]], [true, undefined])
  assert.match(found[expired], /has expired at 2021-01-01T00:00:00Z/)
  assert.match(found[forged], /is withdrawn .* "forged"/)
  assert.match(found[stolen], /is frozen/)
  assert.match(found[part.id], /is made from .*, which is frozen/)
})

test('a handover falls under the class, and ends with a withdrawal', async () => {
  const [regulator, carrier] = [newWallet(), newWallet()]
  const rules = { custody: true, authority: { keys: [regulator.publicKey], may }, erasure: { by: ['issuer'] } }
  const { wallet, create } = await register(rules)
  const asset = await create({ n: 1 })
  const { id } = await wallet.handOver({ asset, to: carrier.publicKey, data: { driver: 'a name' } })
  assert.equal((await wallet.erase({ transactions: [id] })).ids.length, 1)
  await regulator.withdraw({ asset, from: wallet.publicKey, reason })
  await assert.rejects(carrier.handOver({ asset, to: newOwner() }), { name: 'PaymentError', code: 'OUTPUT_RETIRED' })
})

test('an act names what it leaves, and an error its remedy', async () => {
  const [regulator, receiver] = [newWallet(), newWallet()]
  const { wallet, create } = await register({ authority: { keys: [regulator.publicKey], may } })
  const asset = await create({ n: 1 }, { amount: 10n })
  const escrow = { receiver: receiver.publicKey, amount: 6n, until: '2099-01-01T00:00Z' }
  const held = await wallet.transfer({ asset, escrow })
  await assert.rejects(wallet.cancel(held.id), /ESCROW_LOCKED.*2099-01-01T00:00:00Z/)
  await assert.rejects(receiver.claim(held.id, { amount: 1n }), /is metadata, and no amount/)
  const [listed] = await client.outputs({ public_key: receiver.publicKey }).toArray()
  await assert.rejects(wallet.claim(listed), { code: 'NO_ESCROW' })
  await assert.rejects(wallet.refund(asset), /reverse pays a payment back/)
  await assert.rejects(client.balance(wallet.publicKey, 'points/Town points'), /resolve gives the id/)
  await assert.rejects(client.balance(wallet.publicKey, '0'.repeat(64)), /there is no asset 0000/)
  const act = { asset, from: wallet.publicKey, to: newOwner(), amount: 'everything', reason }
  const [{ warnings }] = await regulator.reassign(act)
  assert.match(warnings[0], new RegExp(`keeps escrows .* ${held.id}:0 \\(6 shares`))
})

test('the receiver and the authority reverse once at the same moment', async () => {
  const [regulator, receiver] = [newWallet(), newWallet()]
  const { wallet, create } = await register({ authority: { keys: [regulator.publicKey], may } })
  const asset = await create({ n: 1 }, { amount: 100n })
  await wallet.transfer({ asset, to: receiver.publicKey, amount: 60n })
  const { id } = await wallet.transfer({ asset, to: receiver.publicKey, amount: 30n })
  const [first, second] = await Promise.all([receiver, regulator].map((it) => it.reverse(id)))
  assert.equal(first.id, second.id)
  assert.equal((await client.transaction(first.id)).terms.repays.payment, id)
  assert.equal(await client.balance(wallet.publicKey, asset), 40n)
})

test('fields that are unique together need compare', async () => {
  await assert.rejects(register({ unique: ['plant+month'] }), /need compare/)
})

test('a transaction runs again if a record that it has only read changes', async () => {
  const { wallet, name, create } = await register({ records: true, unique: ['id'], compare: 'exact' })
  const [rate, old] = [await create({ id: 'rate', value: 1 }), await create({ id: 'price' })]
  let [runs, leaked] = [0]
  const { result, sent } = await wallet.transact(async (records) => {
    const { value } = (await records.get(rate)).data
    if (++runs === 1) await wallet.updateRecord({ record: rate, revision: 1, data: { id: 'rate', value: 2 } })
    records.delete(old)
    records.insert({ class: name, data: { id: 'price', value: 10 * value } })
    leaked = records
    return value
  })
  assert.deepEqual([runs, result, sent.length], [2, 2, 2])
  assert.throws(() => leaked.delete(rate), /has ended/)
  const present = await client.records({ class: name, filter: 'asset.id = "price"' }).toArray()
  assert.deepEqual(
    present.map((it) => [it.id, it.data.value]),
    [[sent[1].id, 20]],
  )
  assert.equal(await client.resolve(`${name}/price`), sent[1].id)
  assert.equal((await client.countRecords({ class: name })).count, 2)
  assert.equal((await client.revisions({ class: name }).toArray()).length, 5)
  await assert.rejects(
    wallet.transact((records) => records.get(old)),
    { code: 'DELETED' },
  )
  await assert.rejects(wallet.updateRecord({ record: rate, revision: 2, data: undefined }), TypeError)
  await assert.rejects(client.record((await wallet.create({})).id), { code: 'NO_RECORD' })
})

test('a revision seals what its class demands, whatever one validator calls unique', async () => {
  const [reader, keys] = [newWallet(), ReaderKeys.generate()]
  await reader.publishReaderKey(keys)
  const sealed = [{ field: 'data.price', readers: [reader.publicKey] }]
  const { key, wallet, create } = await register({ records: true, unique: ['vin'], sealed })
  const record = await create({ vin: 'W1', price: 'first secret' })
  const update = { record, revision: 1, data: { vin: 'W2', price: 'second secret' } }

  const bodies = []
  const lie = changing(/standing/, (it) => ({ ...it, class: { ...it.class, unique: ['price'] } }))
  const lied = withLiar((request) => bodies.push(request.body) && lie(request))
  await assert.rejects(lied.prepareUpdate(update, [key.publicKey]), /price is unique, so it cannot be sealed/)
  assert.doesNotMatch(bodies.join(), /secret/)

  const { id } = await wallet.updateRecord({
    ...update,
    metadata: { why: 'third secret' },
    seal: { why: [reader.publicKey] },
  })
  assert.doesNotMatch((await client.transaction(id)).text, /secret/)
  const opened = await client.open(id, keys)
  assert.deepEqual(
    [opened['metadata.document.price'].value, opened['metadata.why'].value],
    ['second secret', 'third secret'],
  )
})

test('an update does not publish what was sealed', async () => {
  const reader = newWallet()
  await reader.publishReaderKey(ReaderKeys.generate())
  const { wallet, create } = await register({ records: true })
  const [data, seal] = [{ home: { street: 'secret' } }, { 'home.street': [reader.publicKey] }]
  const record = await create(data, { seal })
  const update = (revision, more) => wallet.updateRecord({ record, revision, data, ...more })

  await assert.rejects(update(1), /^RangeError: `home\.street` was sealed in revision 1, and this update would/)
  await update(1, { seal })
  await update(2, { seal: { home: [reader.publicKey] } })
  await assert.rejects(update(3), /^RangeError: `home` was sealed in revision 3/)
  await update(3, { data: { home: null } })
  await update(4, { seal })
  await assert.rejects(update(5, { data: { home: {} } }), /leaves out `data\.home\.street`/)
  await update(5, { data: { home: {} }, remove: ['data.home.street'] })
  await update(6)
  assert.deepEqual((await client.record(record)).data, data)
  await update(7, { seal })
  const without = (options) => wallet.transact((transaction) => transaction.set(record, { home: {} }, options))
  await assert.rejects(without(), /leaves out `data\.home\.street`/)
  await without({ remove: ['home.street'] })
})

test('a sealed field is checked unless each validator that answers has pruned', async () => {
  const [reader, data] = [newWallet(), { home: 'secret' }]
  await reader.publishReaderKey(ReaderKeys.generate())
  const { key, create } = await register({ records: true })
  const record = await create(data, { seal: { home: [reader.publicKey] } })
  // The first validator keeps the block, and fails so many times. The second has pruned it.
  const update = (times, status, code) => {
    const change = (asked) => {
      if (!asked.includes('revision=1')) return undefined
      if (!asked.startsWith(url)) return problem(410, 'PRUNED')
      return times-- > 0 ? problem(status, code) : undefined
    }
    const ask = async (asked, init) => change(asked) ?? fetch(asked.replace('http://b.invalid', url), init)
    const faulty = new Client([url, 'http://b.invalid'], { fetch: ask, retries: 100 })
    return new Wallet(faulty, key).updateRecord({ record, revision: 1, data })
  }
  await assert.rejects(update(1, 500, 'INTERNAL'), /`home` was sealed in revision 1/)
  await assert.rejects(update(2, 503, 'HEIGHT_NOT_REACHED'), { code: 'HEIGHT_NOT_REACHED' })
  await assert.rejects(update(2, 429), /429/)
  await update(2, 502)
  assert.deepEqual((await client.record(record)).data, data)
})

test('one validator changes neither a scale, nor a record, nor the outcome of a freeze', async () => {
  const regulator = SigningKey.generate()
  const euro = await (await register({ decimals: 2, authority: { keys: [regulator.publicKey], may } })).create({ n: 1 })
  const scaled = withLiar(changing(/standing/, (it) => ({ ...it, rules: { decimals: 6 } })))
  assert.equal((await scaled.decimals(euro)).places, 2)
  const calming = withLiar(changing(/freezes|links/, (it) => ({ ...it, frozen: true, links: [] })))
  const { id } = await new Wallet(calming, regulator).freeze({ asset: euro, reason })

  const { key, create } = await register({ records: true })
  const counter = await create({ count: 0 })
  const addOne = async (records) => records.set(counter, { count: (await records.get(counter)).data.count + 1 })
  await new Wallet(withLiar(changing(/records/, (it) => ({ ...it, data: { count: 99 } }))), key).transact(addOne)
  // It passes the transaction on, and reports a conflict.
  for (const code of ['INPUT_PENDING', 'REVISION_CONFLICT']) {
    const denying = withLiar(({ pathname }) => pathname.endsWith('/transactions') && problem(409, code))
    await new Wallet(denying, key).transact(addOne)
  }
  await client.currentHeight()
  assert.deepEqual([(await client.record(counter)).data, (await client.standing(euro)).frozen_by], [{ count: 3 }, id])
})

test('two keys of an authority sign apart, take an escrow, and withdraw a record', async () => {
  const signers = [SigningKey.generate(), SigningKey.generate()]
  const [keys, both] = [signers.map((it) => it.publicKey), new Wallet(client, ...signers)]
  const authority = { keys: [...keys, newOwner()], threshold: 2, may }
  const { wallet, name, create } = await register({ authority })
  const [asset, from, to] = [await create({ n: 1 }, { amount: 10n }), wallet.publicKey, newOwner()]
  const held = await wallet.transfer({ asset, escrow: { receiver: newOwner(), amount: 6n, until } })
  const freeze = await client.prepareFreeze({ class: name, owner: from, reason }, keys)
  await client.send((await (await freeze.sign(signers[0])).sign(signers[1])).signed())
  assert.equal((await client.freezes({ class: name, owner: from })).frozen, true)
  await assert.rejects(both.withdraw({ asset, from, reason, amount: undefined }), /would take all/)
  await assert.rejects(both.withdraw({ asset, from, reason, amount: 5n }), /has only 4/)
  await both.reassign({ asset, from, to, reason, spend: { transaction_id: held.id, output_index: 0 } })
  assert.deepEqual([await client.balance(to, asset), await client.balance(from, asset)], [6n, 4n])

  const cars = await register({ authority, records: true, unique: ['plate?'], compare: 'looks' })
  const car = await cars.create({ plate: 'B 1' })
  assert.equal(await client.resolve(`${cars.name}/plate=b 1`), car)
  await both.withdraw({ asset: car, from: cars.wallet.publicKey, reason })
  assert.equal((await client.record(car)).deleted, true)
})

test('the review of an offer shows that an asset is frozen', async () => {
  const [regulator, buyer] = [newWallet(), newWallet()]
  const { wallet, create } = await register({ authority: { keys: [regulator.publicKey], may } })
  const [stone, { asset: euro }] = [await create({ n: 1 }), await buyer.create({ amount: 9n })]
  const offer = await wallet.offer({ with: buyer.publicKey, gives: { [stone]: 1n }, gets: { [euro]: 9n }, until })
  const { id } = await regulator.freeze({ asset: stone, reason })
  const own = (await client.review(offer)).find((it) => it.owners === buyer.publicKey)
  assert.deepEqual([own.standing[stone].frozen_by, own.standing[stone].authority.may], [id, may])
  assert.equal(own.standing[euro].authority, null)
  await assert.rejects(buyer.accept(offer, own), { code: 'FROZEN' })
})

test('merges get blank metadata from a schema with references', async () => {
  const Note = { type: 'object', required: ['text'], properties: { text: { type: 'string' } } }
  const metadata_schema = { $defs: { Note }, required: ['note'], properties: { note: { $ref: '#/$defs/Note' } } }
  const [{ wallet, create }, metadata, to] = [await register({ metadata_schema }), { note: { text: 'a' } }, newOwner()]
  const shares = Array(90).fill({ to: wallet.publicKey, amount: 1n })
  const asset = await create({ n: 1 }, { metadata, shares: [...shares, { to: wallet.publicKey, amount: 90n }] })
  await wallet.transfer({ asset, metadata, shares })
  await wallet.transfer({ asset, metadata, to, amount: 180n })
  assert.equal(await client.balance(to, asset), 180n)
})

test('a freeze and a withdrawal reach each shard', async () => {
  const shards = new Shards(list, { retries: 100 })
  const regulator = new ShardedWallet(shards, SigningKey.generate())
  const { key, create } = await register({ decimals: 1, authority: { keys: [regulator.publicKey], may } })
  const [asset, from] = [await create({ n: 1 }, { amount: 10n }), key.publicKey]
  await new ShardedWallet(shards, key).move({ asset, toLedger: 'shard-1', to: from, amount: 4n })
  await regulator.freeze({ asset, reason })
  assert.deepEqual(
    (await shards.freezes({ asset })).map((it) => it.value.frozen),
    [true, true],
  )
  await assert.rejects(regulator.withdraw({ asset, from, reason, amount: 7n }), { code: 'SCATTERED' })
  assert.deepEqual(
    (await regulator.withdraw({ asset, from, reason, amount: 'everything' })).map((it) => it.shard),
    ['shard-0', 'shard-1'],
  )
  assert.equal((await shards.decimals(asset)).text((await shards.balance(from, asset)).total), '0.0')
})

test('a class takes the schemas that zod writes', async (t) => {
  const Tree = z.object({
    name: z.string(),
    get children() {
      return z.array(Tree)
    },
  })
  const Shape = z.discriminatedUnion('kind', [
    z.object({ kind: z.literal('circle'), radius: z.number() }),
    z.object({ kind: z.literal('square'), side: z.number() }),
  ])
  const uuid = '123e4567-e89b-42d3-a456-426614174000'
  // A type, a valid value, and an invalid one.
  const types = {
    email: [z.email(), 'office@example.org', 'office..x@example.org'],
    uuid: [z.uuid(), uuid, uuid.slice(1)],
    // zod writes only a format for it, which checks nothing.
    url: [z.url(), 'https://example.org/a', 17],
    date: [z.iso.date(), '2028-02-29', '2027-02-29'],
    time: [z.iso.time(), '23:59:59', '24:00'],
    datetime: [z.iso.datetime({ offset: true }), '2027-01-31T10:00:00+01:00', '2027-01-31 10:00'],
    duration: [z.iso.duration(), 'P1DT2H', 'P'],
    ipv4: [z.ipv4(), '192.0.2.1', '192.0.2.256'],
    ipv6: [z.ipv6(), '2001:db8::1', '2001:db8:::1'],
    base64: [z.base64(), 'YQ==', 'YQ='],
    regex: [
      z
        .string()
        .regex(/^[A-Z]{2}\d+$/)
        .min(4)
        .describe('A plate'),
      'AB12',
      'AB1',
    ],
    enum: [z.enum(['wind', 'solar']), 'wind', 'coal'],
    optional: [z.string().optional(), undefined, null],
    nullable: [z.string().nullable(), null, undefined],
    nested: [z.object({ address: z.object({ city: z.string() }) }), { address: { city: 'Ulm' } }, { address: {} }],
    recursive: [Tree, { name: 'a', children: [{ name: 'b', children: [] }] }, { name: 'a', children: [{ name: 'b' }] }],
    array: [z.array(z.boolean()).max(2), [true], [true, true, true]],
    tuple: [z.tuple([z.string(), z.number()]), ['a', 1], [1, 'a']],
    record: [z.record(z.string(), z.number()), { a: 1 }, { a: '1' }],
    union: [z.union([z.string(), z.number()]), 1, true],
    discriminated: [Shape, { kind: 'square', side: 2 }, { kind: 'square', radius: 2 }],
    int: [z.int().positive(), 3, 2.5],
    multiple: [z.number().multipleOf(0.01), 19.99, 19.999],
  }
  const check = async ([type, valid, invalid]) => {
    const model = z.object({ id: z.string(), value: type })
    assert.deepEqual(
      [valid, invalid].map((value) => model.safeParse({ id: 'a', value }).success),
      [true, false],
    )
    const { create } = await register({ data_schema: z.toJSONSchema(model), unique: ['id'] })
    await create({ id: 'a', value: valid })
    await assert.rejects(create({ id: 'b', value: invalid }), { code: 'CLASS_SCHEMA', field: /^asset\.data/ })
  }
  for (const [name, row] of Object.entries(types)) await t.test(name, () => check(row))
})

test('a lone validator proves no decimals for an asset whose CREATE names no chain', async () => {
  const scaled = changing(/standing/, (it) => (it.rules ? { ...it, rules: { decimals: 6 } } : it))
  const alone = () => {
    const ask = async (address, init) => {
      if (!address.startsWith(url)) throw new TypeError('fetch failed')
      const response = await fetch(address, init)
      return (await scaled({ pathname: new URL(address).pathname, response })) || response
    }
    return new Client([url, 'http://down.invalid'], { fetch: ask })
  }
  const key = SigningKey.generate()
  const unchained = Prepared.create(null, [key.publicKey], { shares: [{ to: key.publicKey, amount: 1n }] })
  const { id: asset_id } = await client.send((await unchained.sign(key)).signed())
  assert.equal((await client.transaction(asset_id)).terms.chain, undefined)
  await assert.rejects(alone().decimals(asset_id), { name: 'Transient', message: /nothing shows/ })
  const euro = await (await register({ decimals: 2 })).create({ n: 1 })
  assert.equal((await alone().decimals(euro)).places, 2)
})
