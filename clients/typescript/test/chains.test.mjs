// Concurrent writes share requests, and payments spend each other's change.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Client, SigningKey, Trust, Wallet } from 'cairn-client'
import { account, client, genesis, newOwner, problem, urls } from './harness.mjs'

const times = (count, call) => Array.from({ length: count }, (_, at) => call(at))
const lose = () => Promise.reject(new TypeError('fetch failed'))
const blocksOf = (all) => new Set(all.map((it) => it.height)).size
const outcomes = async (calls) => (await Promise.allSettled(calls)).map((it) => it.value ?? it.reason)

/**
 * A new client with a wallet of the account. `requests` has the route of each read, and the number of transactions of
 * each write. `write` replaces the sending of a write, unless it returns nothing.
 */
function paying({ key, asset }, { write, roots = urls.slice(0, 1), signer = key } = {}) {
  const requests = []
  const counting = async (url, init) => {
    const route = new URL(url).pathname.split('/')[3]
    const count = route === 'transactions' && init.body && [JSON.parse(init.body)].flat().length
    requests.push(count || route)
    return (count && (await write?.({ count, url, send: () => fetch(url, init) }))) || fetch(url, init)
  }
  const own = new Client(roots, { fetch: counting, retries: 100 })
  own.advanceTo(client.seenHeight)
  const [wallet, to] = [new Wallet(own, signer), newOwner()]
  const pay = (more, by = wallet) => by.transfer({ asset, to, amount: 1n, ...more })
  const paid = async () => {
    await client.currentHeight()
    return client.balance(to, asset)
  }
  return { own, wallet, pay, paid, requests }
}

test('a further payment is one request, and a lookup if it has a key', async () => {
  const { pay, requests } = paying(await account(100n))
  await pay()
  assert.deepEqual(requests.splice(0), ['status', 'funds', 1])
  await pay()
  await pay({ idempotencyKey: 'a' })
  const { id } = await pay({ idempotencyKey: 'b' })
  assert.equal((await pay({ idempotencyKey: 'b' })).id, id)
  assert.deepEqual(requests, [1, 'links', 'lookups', 1, 'lookups', 1, 'lookups', 'idempotency-keys', 'transactions'])
})

test('64 callers share each request, and each payment has its own transaction and receipt', async () => {
  const { pay, paid, requests } = paying(await account(1000n))
  await pay()
  requests.length = 0
  const all = (await Promise.all(times(64, async () => [await pay(), await pay()]))).flat()
  assert.deepEqual(requests, [64, 64])
  assert.deepEqual([new Set(all.map((it) => it.id)).size, await paid()], [128, 129n])
  assert.ok(blocksOf(all) <= 6, `128 payments took ${blocksOf(all)} blocks`)
  assert.equal((await client.verify(all[77].id, new Trust(genesis))).proven.height, all[77].height)
})

test('payments with metadata look their keys up first, in one request', async () => {
  const { pay, requests } = paying(await account(100n))
  const invoice = (at) => pay({ idempotencyKey: `${at}`, metadata: { at } })
  const { id } = await invoice('first')
  requests.length = 0
  const all = await Promise.all([invoice('first'), ...times(5, invoice)])
  assert.deepEqual([all[0].id, requests.sort()], [id, [5, 'idempotency-keys', 'lookups', 'transactions']])
})

for (const count of [20, 60]) {
  test(`${count} payers share lists and lookups`, async () => {
    const [held, keys] = [await account(1n), times(count, () => SigningKey.generate())]
    const { asset } = await held.wallet.create({ shares: keys.map((it) => ({ to: it.publicKey, amount: 10n })) })
    const { pay, paid, own, requests } = paying({ key: held.key, asset })
    const payAll = (idempotencyKey) => Promise.all(keys.map((key) => pay({ idempotencyKey }, new Wallet(own, key))))
    await payAll('cold')
    requests.length = 0
    const sent = await payAll('warm')
    const [writes, reads] = [requests.filter(Number), requests.filter((it) => !Number(it) && it !== 'links')]
    assert.deepEqual(new Set(reads), new Set(['lookups']))
    // Four writes leave alone, and the others of each lookup together.
    assert.ok(reads.length <= 3 && writes.length <= 5 * reads.length, `${requests}`)
    assert.ok(blocksOf(sent) <= writes.length)
    assert.equal(await paid(), BigInt(2 * count))
  })
}

test('a client remembers 20,000 idle payers, and each busy one', async () => {
  const { withQueue } = await import(new URL('queue.js', import.meta.resolve('cairn-client')))
  const { http } = new Client(urls)
  const using = (key, call = (queue) => queue) => withQueue(http, 'asset', [key], call)
  await using('busy', async (busy) => {
    const queues = []
    for (let key = 0; key < 20_000; key++) queues.push(await using(key))
    assert.equal(await using(0), queues[0])
    await using('further')
    assert.equal(await using('busy'), busy)
    assert.equal(await using(2), queues[2])
    assert.notEqual(await using(1), queues[1])
  })
})

test('concurrent creations share lists, and a refusal fails one call', async () => {
  const { wallet, own, requests } = paying(await account(1n))
  await own.chainForTerms()
  const all = await outcomes(times(40, (at) => wallet.create({ data: at === 20 ? { '$cairn.x': 1 } : { at } })))
  assert.deepEqual(
    all.map((it) => it.isCommitted ?? it.code),
    times(40, (at) => at !== 20 || 'KEY_NAME'),
  )
  assert.deepEqual(requests, ['status', 1, 1, 1, 1, 36, 1, 'idempotency-keys'])
})

test('a refusal, a failing signer and too large an amount each fail one payment of a chain', async () => {
  const held = await account(100n)
  const { pay, paid, own } = paying(held)
  const broken = new Wallet(own, { publicKey: held.owner, sign: () => Promise.reject(new Error('the KMS is down')) })
  const all = await outcomes([
    pay(),
    pay({ metadata: { '$cairn.x': 1 } }),
    pay(),
    pay({}, broken),
    pay({ amount: 99n }),
    pay({ until: 1 }),
    pay(),
  ])
  assert.deepEqual(
    all.map((it) => it.isCommitted ?? it.code ?? it.message),
    [true, 'KEY_NAME', true, 'the KMS is down', 'INSUFFICIENT', 'EXPIRED', true],
  )
  assert.equal(await paid(), 3n)
})

test('payments from outputs of their own do not follow a refused one', async () => {
  const { pay, paid, own, requests } = paying(await account(1n, 1n, 1n))
  await own.chainForTerms()
  const all = await outcomes(times(3, (at) => pay({ until: at === 0 ? 1 : undefined })))
  assert.deepEqual([all[0].code, await paid()], ['EXPIRED', 2n])
  assert.deepEqual(requests.filter(Number), [3, 1])
})

test('a repeated run, and two calls with one key, pay once', async () => {
  const held = await account(100n)
  const [first, second] = [paying(held), paying(held)]
  const to = newOwner()
  const invoice = (it, key) => it.pay({ to, idempotencyKey: `${key}` })
  const before = await Promise.all(times(10, (at) => invoice(first, at % 5)))
  second.own.advanceTo(first.own.seenHeight)
  await invoice(second, 'new')
  const again = await Promise.all(times(5, (at) => invoice(second, at)))
  const ids = (all) => all.map((it) => it.id)
  assert.deepEqual(ids(before), ids([...again, ...again]))
  assert.deepEqual(second.requests.filter(Number), [1])
  await invoice(first, 'newer')
  await assert.rejects(first.pay({ idempotencyKey: 'new' }), { name: 'PaymentError', code: 'IDEMPOTENCY_KEY_USED' })
  assert.equal((await client.history(held.asset, { min_height: first.own.seenHeight }).toArray()).length, 8)
})

test('a chain is paid once whatever happens to its list', async (t) => {
  const refuseAll = async (send) => {
    const reports = await (await send()).json()
    return Response.json(reports.map(({ id }) => ({ id, status: 'refused', reason: { code: 'DOUBLE_SPEND' } })))
  }
  const faults = {
    'the request is lost': lose,
    'the answer is lost': (send) => send().then(lose),
    'the answer is no list': (send) => send().then(() => Response.json({})),
    'a liar refuses what it has committed': refuseAll,
    'a proxy takes no lists': () => problem(413),
  }
  for (const [name, fault] of Object.entries(faults)) {
    await t.test(name, async () => {
      const write = ({ count, send }) => count > 1 && fault(send)
      const { pay, paid } = paying(await account(100n), { write })
      await pay()
      assert.equal(new Set((await Promise.all(times(3, () => pay()))).map((it) => it.id)).size, 3)
      assert.equal(await paid(), 4n)
    })
  }
})

test('after an outage each payment is unknown, and can be sent again before its ancestors', async () => {
  let isDown = false
  const { pay, paid, own } = paying(await account(100n), { write: () => isDown && lose() })
  await pay()
  isDown = true
  const errors = await outcomes(times(4, () => pay()))
  assert.deepEqual(new Set(errors.map((it) => it.name)), new Set(['OutcomeUnknown']))
  await assert.rejects(own.send(errors[2].transaction), { name: 'OutcomeUnknown', id: errors[2].id })
  isDown = false
  assert.equal((await own.send(errors[2].transaction)).id, errors[2].id)
  assert.equal(await paid(), 4n)
})

test('an aborted call harms no other, and is not signed again', async () => {
  const [early, late] = [new AbortController(), new AbortController()]
  const write = ({ count }) => void (count > 1 && late.abort())
  const { pay, paid, wallet } = paying(await account(100n), { write })
  await pay()
  const until = (it) => wallet.withSignal(it.signal)
  const calls = [pay({}, until(late)), pay({}, until(early)), pay(), pay({ until: 1 }), pay({}, until(late)), pay()]
  early.abort()
  assert.deepEqual(
    (await outcomes(calls)).map((it) => it.isCommitted ?? it.name),
    ['OutcomeUnknown', 'AbortError', true, 'Rejected', 'OutcomeUnknown', true],
  )
  // The second unknown one has spent the change of the refused one.
  assert.equal(await paid(), 4n)
})

test('remembered change that is spent costs no payment, also without a second opinion', async () => {
  const held = await account(100n)
  const write = ({ url }) => url.startsWith(urls[1]) && lose()
  const [first, second] = [paying(held, { write, roots: urls.slice(0, 2) }), paying(held)]
  await first.pay()
  second.own.advanceTo(first.own.seenHeight)
  await second.pay()
  await Promise.all(times(3, () => first.pay()))
  assert.deepEqual([await first.paid(), await second.paid()], [4n, 1n])
})

test('two clients with one output both advance while the other is busy', async () => {
  const held = await account(1_000_000n)
  const both = [paying(held), paying(held, { roots: [urls[1]] })]
  const sent = [[], []]
  const work = async (at) => {
    while (sent.some((it) => it.length < 64)) sent[at].push(await both[at].pay())
  }
  await Promise.all(times(32, (at) => work(at % 2)))
  assert.deepEqual(
    [await both[0].paid(), await both[1].paid()],
    sent.map((it) => BigInt(it.length)),
  )
  const perBlock = sent.flat().length / blocksOf(sent.flat())
  assert.ok(perBlock >= 6, `${perBlock} payments a block`)
})

test('outputs beyond the first page are found', async () => {
  const { pay, paid } = paying(await account(...Array(120).fill(1n)))
  await Promise.all([pay({ amount: 60n }), pay({ amount: 60n })])
  assert.equal(await paid(), 120n)
})

test('equal prepared payments are distinct, and take different outputs while there are some', async () => {
  const [{ key, owner, asset }, to] = [await account(10n, 10n, 10n), newOwner()]
  const prepared = await Promise.all(times(4, () => client.prepareTransfer({ asset, to, amount: 10n }, [owner])))
  const reports = await client.sendAll(await Promise.all(prepared.map(async (it) => (await it.sign(key)).signed())))
  assert.deepEqual(reports.map((it) => it.reason?.code ?? it.status).sort(), [
    'DOUBLE_SPEND',
    ...times(3, () => 'committed'),
  ])
  assert.equal(await client.balance(to, asset), 30n)
})

test('a key signs with the platform as it does without', async () => {
  const [{ ed25519 }, seed] = [await import('@noble/curves/ed25519.js'), new Uint8Array(32).fill(7)]
  assert.deepEqual(new SigningKey(seed).sign(seed), ed25519.sign(seed, seed))
})
