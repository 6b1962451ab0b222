// What a recall costs.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SigningKey, Wallet } from 'cairn-client'
import { through } from './harness.mjs'

for (const splits of [1, 7]) {
  test(`a recall of ${15 * splits} parts and its end take at most three blocks`, async () => {
    let requests = 0
    // A busy machine causes repetitions, and waits for the search index.
    const client = through(({ url, response }) => {
      if (response.status !== 503 && !/status|descendants/.test(url)) requests++
    })
    const mill = new Wallet(client, SigningKey.generate())
    const name = `c${mill.publicKey.toLowerCase()}`
    await mill.declareClass({ name, authority: { keys: [mill.publicKey], may: ['freeze'] } })
    const { asset } = await mill.create({ class: name, shares: [{ to: mill.publicKey, amount: 100n }] })
    for (let split = 0; split < splits; split++) {
      const parts = Array.from({ length: 15 }, (_, part) => ({ class: name, data: { split, part } }))
      await mill.split({ asset, retire: 1n, parts })
    }

    requests = 0
    const recall = await mill.recall({ asset, reason: 'mould' })
    const ofRecall = requests
    const end = await mill.endRecall({ asset, reason: 'tested' })

    // A part takes one read of its last freeze, and at the end also one of that freeze's reason.
    assert.ok(ofRecall <= 15 * splits + 12, `${ofRecall} requests`)
    assert.ok(requests - ofRecall <= 2 * 15 * splits + 12, `${requests - ofRecall} requests`)
    assert.deepEqual([recall.frozen.length, end.frozen], [15 * splits, []])
    for (const { sent } of [recall, end]) {
      assert.equal(sent.length, 15 * splits + 1)
      assert.ok(new Set(sent.map((it) => it.height)).size <= 3)
    }
  })
}
