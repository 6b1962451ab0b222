// The pages of a node without the search index. These stories have a validator of their own, and such an observer.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cairn, close, create, key, open, ownLedger } from './harness.mjs'

process.env.CAIRN_SEARCH_ON = 'validator-0'
const validator = await ownLedger('unindexed', 84, '--observers', '1')
const root = `http://127.0.0.1:${Number(new URL(validator).port) + 10}`
const by = (line, ...rest) => cairn(...line.split(' '), ...rest, '--key', 'Packer.key')

test('a recalled lot is recalled without the search index, and a frozen one is frozen', async () => {
  by(`class create crate --unique no --authority ${key('Packer')}`)
  const lots = [['Recalled', '--descendants'], ['Frozen', '--no-descendants']].map(([heading, flag]) => {
    const lot = create('Packer', { no: heading }, '--class', 'crate')
    by(`asset split ${lot} --part`, JSON.stringify({ no: `${heading}-1` }))
    by(`authority freeze --asset ${lot} ${flag} --reason Mould`)
    return [lot, heading]
  })
  const height = (await fetch(`${validator}/api/v2/classes/crate`)).headers.get('cairn-height')
  assert.equal((await fetch(`${root}/api/v2/classes/crate?min_height=${height}`)).status, 200)
  for (const [lot, heading] of lots) {
    const page = await open(`/explorer/assets/${lot}`, { root })
    assert.match(await page.locator('body').innerText(), /Keys have no names here/)
    assert.deepEqual(await page.locator('.alert h2').allInnerTexts(), [heading])
    await close(page)
  }
})
