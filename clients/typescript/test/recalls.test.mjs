// What a recall costs.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SigningKey, Wallet } from 'cairn-client'
import { client } from './harness.mjs'

for (const splits of [1, 7]) {
  test(`a recall of ${15 * splits} parts and its end take at most three blocks`, async () => {
    const [mill, name] = [new Wallet(client, SigningKey.generate()), `lots-${splits}`]
    await mill.declareClass({ name, authority: { keys: [mill.publicKey], may: ['freeze'] } })
    const { asset } = await mill.create({ class: name, shares: [{ to: mill.publicKey, amount: 100n }] })
    for (let split = 0; split < splits; split++) {
      const parts = Array.from({ length: 15 }, (_, part) => ({ class: name, data: { split, part } }))
      await mill.split({ asset, retire: 1n, parts })
    }

    const recall = await mill.recall({ asset, reason: 'mould' })
    const end = await mill.endRecall({ asset, reason: 'tested' })

    assert.deepEqual([recall.frozen.length, end.frozen], [15 * splits, []])
    for (const { sent } of [recall, end]) {
      assert.equal(sent.length, 15 * splits + 1)
      assert.ok(new Set(sent.map((it) => it.height)).size <= 3)
    }
  })
}
