import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { Client, Trust } from 'cairn-client'
import { account, client, genesis, urls } from './harness.mjs'

test('certified reads have the verdicts of the vectors', async () => {
  const vectors = JSON.parse(readFileSync(`${process.env.ROOT}/docs/receipt-vectors/reads.json`))
  const camelCase = ([name, value]) => [name.replace(/_(.)/g, (_, letter) => letter.toUpperCase()), value]
  for (const { name, read, trust, expected, field, verdict } of vectors.reads) {
    const required = Object.fromEntries(Object.entries(expected).map(camelCase))
    const verified = new Trust(vectors.trust[trust]).verifyRead(read, required)
    if (field) await assert.rejects(verified, { field }, name)
    else assert.deepEqual(await verified, verdict, name)
  }
})

test('a list and an absence are proven, and other answers are passed over', async () => {
  const [{ owner, asset }, how] = [await account(1n, 2n, 3n), { trust: new Trust(genesis) }]
  const [amounts, path] = [[], `/api/v2/outputs?public_key=${owner}`]
  const query = { limit: 2, filter: 'asset.a != "ü ~*+"' }
  for await (const it of client.certifiedItems(path, query, how)) amounts.push(it.amount)
  assert.deepEqual(amounts, [1n, 2n, 3n])
  const absent = await client.certified(`assets/${'0'.repeat(64)}`, {}, how)
  assert.equal(absent.value, null)
  await assert.rejects(client.asset(asset, { certified: true }), TypeError)

  for (const [status, text] of Object.entries({ 200: absent.text, 404: '{"code":"NOT_FOUND"}' })) {
    const lying = async (url, init) => (url.startsWith(urls[0]) ? new Response(text, { status }) : fetch(url, init))
    const read = (some) => new Client(some, { fetch: lying }).certified(`assets/${asset}`, {}, how)
    await assert.rejects(read(urls[0]), { name: 'InvalidAnswer' })
    assert.equal((await read(urls)).value.amount, 6n)
  }
})
