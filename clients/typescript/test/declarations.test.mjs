import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Client, Wallet } from 'cairn-client'
import { readKeyFile } from 'cairn-client/node'
import { account, cairn, client, newOwner, problem, until, urls } from './harness.mjs'

test('batches keep groups whole, and report each transaction', async () => {
  const { key, owner } = await account(1n)
  const draft = (options) => client.prepareCreate(options, [owner])
  const data = { padding: 'x'.repeat(60_000) }
  const late = (await (await draft({ data, until: 1 })).sign(key)).signed()
  const group = await (await client.bind([await draft({ data }), await draft({})], until)).sign(key)
  // The first member of the group fills the first request.
  const reports = await client.sendAll([...Array(34).fill(late), ...group.signed(), late])
  assert.deepEqual(
    reports.slice(33).map((it) => it.reason?.code ?? it.status),
    ['EXPIRED', 'committed', 'committed', 'EXPIRED'],
  )
})

test('a split happens once', async () => {
  const { wallet, asset, owner } = await account(10n)
  const cut = { asset, retire: 4n, parts: [{ data: { carat: 1 } }, { data: { carat: 1 } }], idempotencyKey: 'cut' }
  const { id } = (await wallet.split(cut))[2]
  assert.equal((await wallet.split(cut))[2].id, id)
  assert.deepEqual([await client.balance(owner, asset), (await client.asset(id)).parents], [6n, [asset]])
  await assert.rejects(wallet.split({ ...cut, parts: cut.parts.slice(1) }), { code: 'IDEMPOTENCY_KEY_USED' })
})

test('a change of a class keeps the other fields', async () => {
  const [{ wallet }, changes] = [await account(1n), { issuers: [newOwner()], description: null }]
  await wallet.declareClass({ name: 'gem', unique: ['serial'], description: 'old' })
  const next = (settings) => new Client([urls[0], `${urls[1]}/absent`], settings).nextVersion('gem', changes)
  const withoutProof = (url, init) => (url.includes('certified') ? problem(503, 'NOT_CERTIFIED') : fetch(url, init))
  await assert.rejects(next({ fetch: withoutProof }), /no second validator/)
  assert.equal((await next({ retries: 100 })).version, 2)
  assert.ok((await wallet.changeClass('gem', changes)) && !(await wallet.changeClass('gem', changes)))
  const { version, unique, issuers, description } = (await client.class('gem')).definition
  assert.deepEqual([version, unique, issuers, description], [2, ['serial'], changes.issuers, undefined])
})

test('votes for a policy count with those of the command', async () => {
  const file = (at) => `cairn-dev/members/validator-${at}.key`
  await cairn(`policy vote --nobody-makes-classes --key ${file(0)}`)
  for (const class_makers of [[], null]) {
    for (const at of [0, 1, 1, 2, 3]) {
      const member = new Wallet(client, await readKeyFile(file(at)))
      assert.equal(await member.voteForPolicy({ classes_only: false, class_makers }), at >= 2)
    }
    assert.deepEqual((await client.policy()).class_makers, class_makers)
  }
})
