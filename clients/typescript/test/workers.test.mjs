import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { Client } from 'cairn-client'
import { account, client, newOwner, run, urls } from './harness.mjs'

test('twenty workers pay each invoice once, and pages and streams resume, while a validator is killed', async (t) => {
  const [{ file, asset }, to] = [await account(100n, 100n, 100n), newOwner()]
  const ended = new AbortController()
  t.after(() => ended.abort())
  const atVictim = () => new Client([urls[2], ...urls], { retries: 100 }).withSignal(ended.signal)
  const rows = atVictim().outputs({ asset_id: asset, limit: 1, min_height: client.seenHeight })[Symbol.asyncIterator]()
  await rows.next()

  const follow = async () => {
    const ids = []
    for await (const { id } of atVictim().stream({
      from: 1,
      asset_id: [asset],
      operation: ['TRANSFER'],
      events: 'transaction',
    })) {
      if (ids.push(id) === 10) process.kill(Number(readFileSync('cairn-dev/validator-2/pid', 'utf8')), 'SIGKILL')
      if (ids.length === 20) return ids
    }
  }
  const workers = ['0', '1', '2', '3'].map((index) => run(process.execPath, 'worker.mjs', file, asset, to, index))
  const [streamed, ...printed] = await Promise.all([follow(), ...workers])

  assert.deepEqual(printed.join('').trim().split('\n').sort(), [...streamed, ...streamed].sort())
  await client.currentHeight()
  assert.equal(await client.balance(to, asset), 60n)
  const rest = []
  for await (const row of rows) rest.push(row.output_index)
  assert.deepEqual(rest, [1, 2])
})
