// Answers of the federation are lost or changed on their way.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { test } from 'node:test'
import { Client, SigningKey, Trust, voucherId, Wallet } from 'cairn-client'
import { fetchWithCa } from 'cairn-client/node'
import { account, client, genesis, newOwner, problem, run, sparePort, through, until, urls } from './harness.mjs'

test('a false refusal does not make the wallet pay twice', async () => {
  const [{ key, asset }, to] = [await account(10n, 10n), newOwner()]
  const liar = through(({ body }) => body && problem(409, 'DOUBLE_SPEND'), [urls[0]])
  await new Wallet(liar, key).transfer({ asset, to, amount: 1n })
  assert.equal(await liar.balance(to, asset), 1n)
})

test('a reader that an old validator denies in bulk is served while another is down', async () => {
  const { key, asset } = await account(10n)
  for (const down of [() => Promise.reject(new TypeError('fetch failed')), () => problem(502)]) {
    const reader = through(async ({ url }) => {
      if (!url.includes('/funds')) return undefined
      if (url.startsWith(urls[0])) return problem(403, 'FORBIDDEN')
      // The read of another call succeeds in between.
      await reader.http.alone(urls[0]).read('status')
      return down()
    })
    assert.ok(await reader.prepareTransfer({ asset, to: newOwner(), amount: 1n }, [key.publicKey]))
  }
})

test('a rejection gets a second opinion', async () => {
  const signed = await client.transaction((await account(1n)).asset)
  const liar = through(({ url }) => (url.startsWith(urls[0]) ? problem(400, 'SIG_INVALID') : undefined))
  assert.ok((await liar.send(signed)).isCommitted)
})

test('an outcome is unknown exactly if the transaction may have arrived', async () => {
  const signed = await client.transaction((await account(1n)).asset)
  const unknown = { name: 'OutcomeUnknown', id: signed.id }
  const lose = () => Promise.reject(new TypeError('fetch failed'))
  const denyAfterLoss = ({ url }) => (url.startsWith(urls[0]) ? lose() : problem(401, 'UNAUTHORIZED'))
  for (const change of [lose, denyAfterLoss, () => problem(502), () => new Response('<html>')]) {
    await assert.rejects(through(change).send(signed), unknown)
  }
  const controller = new AbortController()
  const aborting = through(() => controller.abort() ?? lose()).withSignal(controller.signal)
  await assert.rejects(aborting.send(signed), unknown)
  await assert.rejects(aborting.send(signed), { name: 'AbortError' })
  await assert.rejects(new Client(`http://127.0.0.1:${sparePort + 2}`).send(signed), { name: 'Transient' })
})

test('a false output, and the receipt of another transaction, are noticed', async () => {
  const [{ key, asset }, other] = await Promise.all([account(10n), account(1n)])
  const liar = through(async ({ url, response }) => {
    if (url.includes('/receipt')) return fetch(url.replace(asset, other.asset))
    return url.includes('/funds') ? new Response((await response.text()).replace('"10"', '"9"'), response) : undefined
  })
  await assert.rejects(new Wallet(liar, key).transfer({ asset, to: newOwner(), amount: 1n }), { name: 'InvalidAnswer' })
  await assert.rejects(liar.verify(asset, new Trust(genesis)), { name: 'InvalidAnswer' })
})

test('the first validator cannot make a committed payment look failed', async () => {
  const [{ key, wallet, asset }, trust] = [await account(2n), new Trust(genesis)]
  const payment = { asset, to: newOwner(), amount: 2n, idempotencyKey: 'once', until }
  const { id } = await wallet.transfer(payment)
  const copy = await client.certify(await client.transaction(id), trust)
  const lie = ({ url }) => {
    if (url.startsWith(`${urls[0]}/api/v2/idempotency-keys`)) return problem(404, 'NOT_FOUND')
    return url.startsWith(urls[0]) && url.includes('/receipt') ? new Response(copy.text) : undefined
  }
  assert.equal((await through(lie).verify(id, trust)).proven.outcome, 'committed')
  await assert.rejects(through(lie, [urls[0]]).verify(id, trust), { name: 'InvalidAnswer' })
  assert.equal((await new Wallet(through(lie), key).transfer(payment)).id, id)
})

test('a false id of the chain fails one write only', async () => {
  const status = { protocol: 6, chain_id: '0'.repeat(64) }
  const misled = through(({ url }) => (url.startsWith(`${urls[0]}/api/v2/status`) ? Response.json(status) : undefined))
  const wallet = new Wallet(misled, SigningKey.generate())
  await assert.rejects(wallet.create({}), { code: 'CHAIN_MISMATCH' })
  await wallet.create({})
})

test('metadata cannot set terms, and a balance needs its asset', async () => {
  const { wallet, owner, asset } = await account(2n)
  const metadata = { $cairn: { retire: 0 } }
  await assert.rejects(wallet.transfer({ asset, to: owner, amount: 1n, metadata }), TypeError)
  await assert.rejects(client.balance(owner, undefined), TypeError)
})

test('a stream drops events that a validator repeats', async () => {
  const text = ['1:0', '1:0', '1', '1:1', '10:0'].map((id) => `id: ${id}\nevent: block\ndata: {"event_id":"${id}"}\n\n`)
  const events = new Client(urls, { fetch: async () => new Response(text.join('')) }).stream()
  for (const id of ['1:0', '1', '10:0']) assert.equal((await events.next()).value.event_id, id)
})

test('a false height fails one read only', async () => {
  const answer = (url) =>
    url.includes('min_height=99')
      ? problem(503, 'HEIGHT_NOT_REACHED')
      : Response.json({}, { headers: { 'cairn-height': 7 } })
  const misled = new Client(urls, { fetch: answer })
  misled.advanceTo(99)
  await assert.rejects(misled.status(), { code: 'HEIGHT_NOT_REACHED' })
  await misled.status()
  misled.advanceTo(99)
  await assert.rejects(misled.certified('assets', {}, { trust: new Trust(genesis) }), { code: 'HEIGHT_NOT_REACHED' })
  assert.equal(misled.seenHeight, 7)
})

test('a stream that breaks before its first event resumes at its position', async () => {
  const answer = (url) => {
    const after = new URL(url).searchParams.get('lastEventId')
    return new Response(
      after ? `event: block\ndata: {"height":${Number(after) + 1}}\n\n` : 'id: 7\n\nid: 8\nevent: blo',
    )
  }
  let requests = 0
  const events = new Client(urls, {
    fetch: (url) => (requests++ < 2 ? answer(url) : problem(403, 'FORBIDDEN')),
  }).stream()
  assert.equal((await events.next()).value.height, 8)
  await assert.rejects(events.next(), { code: 'FORBIDDEN' })
})

test('a private CA, an API key and Retry-After are used', async (t) => {
  const flags = '-newkey ed25519 -nodes -keyout tls.key -out tls.crt -subj /CN=test -addext subjectAltName=IP:127.0.0.1'
  await run('openssl', 'req', '-x509', ...flags.split(' '))
  const [cert, seen] = [readFileSync('tls.crt', 'utf8'), []]
  const server = createServer({ cert, key: readFileSync('tls.key') }, (request, response) => {
    response.writeHead(seen.push(request.headers.authorization) < 2 ? 429 : 200, { 'retry-after': 0 }).end('{}')
  })
  await once(server.listen(sparePort, '127.0.0.1'), 'listening')
  t.after(() => server.close())
  const url = `https://127.0.0.1:${sparePort}`
  await assert.rejects(new Client(url).status(), /certificate/)
  await new Client(url, { fetch: fetchWithCa(cert), apiKey: 'secret' }).status()
  assert.deepEqual(seen, ['Bearer secret', 'Bearer secret'])
})

test('a pruned voucher has the home that its id proves', async () => {
  const home = { chain_id: '1'.repeat(64), asset_id: '2'.repeat(64) }
  const answer = async (url) =>
    url.includes('/assets/') ? problem(410, 'PRUNED') : Response.json({ height: 1, items: [{ home }] })
  const pruned = new Client(urls, { fetch: answer })
  assert.deepEqual({ ...(await pruned.voucher(voucherId(home.chain_id, home.asset_id), [newOwner()])) }, home)
  await assert.rejects(pruned.voucher('9'.repeat(64), [newOwner()]), { name: 'InvalidAnswer' })
})
