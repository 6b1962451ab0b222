// What a buyer and a clerk must not mistake: a proof of the past, a copy, a freeze and a point. These stories have a validator of their own.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { DATA, addresses, assertFitsAndIsAccessible, cairn, close, create, key, open, ownLedger } from './harness.mjs'

const root = await ownLedger('buyers', 92)
const GENESIS = join(DATA, 'buyers', 'genesis.json')
const SCREEN = { width: 390, height: 720 }
const CAVEAT = /A proof shows the past\. It does not show that an asset is genuine, or that anything is still in force\./

const by = (name, line, ...rest) => cairn(...line.split(' ').map((word) => addresses.get(word) ?? word), ...rest, '--key', `${name}.key`)
const [dealer, , patron] = ['Dealer', 'Copier', 'Patron'].map(key)
const member = join('buyers', 'members', 'validator-0')
by(member, `class create ruby --unique serial --issuer ${dealer} --authority ${dealer}`)
by('Copier', 'class create rubies --unique serial')
by('Dealer', 'class create van --records --unique no')
const ruby = (serial) => create('Dealer', { serial }, '--class', 'ruby')
const sell = (asset) => by('Dealer', `asset transfer --asset ${asset} --to ${patron}`).transaction_id
const [real, copy] = [ruby('R-7'), create('Copier', { serial: 'R-7' }, '--class', 'rubies')]
const sale = sell(real)

const visit = (path) => open(`/explorer/${path}`, { root, viewport: SCREEN, bypassCSP: true })
const textsIn = async (page, selector) => (await page.locator(selector).allInnerTexts()).map((text) => text.replace(/\s+/g, ' ').trim())

async function leave (page) {
  await assertFitsAndIsAccessible(page)
  page.faults = page.faults.filter((fault) => !/status of 4\d\d/.test(fault))
  await close(page)
}

/** What a phone shows of a verdict without scrolling, and whether it is green. */
async function verdictOn (page) {
  await page.locator('#genesis').setInputFiles(GENESIS)
  return page.locator('#verdict.yes').evaluate((verdict) => ({
    // biome-ignore lint/performance/useDomNodeTextContent: only the rendered text counts
    text: [...verdict.children].filter((it) => it.getBoundingClientRect().bottom <= innerHeight).map((it) => it.innerText).join(' ').replace(/\s+/g, ' '),
    isGreen: getComputedStyle(verdict).borderLeftColor === 'rgb(27, 127, 75)'
  }))
}

test('a proof says that it shows the past, and the explorer adds what holds now', async () => {
  const stolen = ruby('R-8')
  const sold = sell(stolen)
  const statement = by('Dealer', `attest asset ${stolen} --data {"grade":"A"}`).transaction_id
  by('Dealer', `authority freeze --asset ${stolen} --reason Stolen`)
  for (const id of [stolen, statement, sold]) {
    const page = await visit(`verify/${id}`)
    const { text, isGreen } = await verdictOn(page)
    assert.match(text, CAVEAT)
    assert.match(text, /R-8 ruby issued by .* Frozen .* Stolen/)
    assert.equal(isGreen, false)
    await leave(page)
  }

  const file = join(DATA, 'sold.json')
  writeFileSync(file, await (await fetch(`${root}/api/v2/transactions/${sold}/receipt`)).text())
  const offline = await open(new URL('../../../docs/verify.html', import.meta.url).href, { root: '', viewport: SCREEN, bypassCSP: true })
  // The good status of the page's own receipt must not pass to the chosen one.
  const served = await visit(`verify/${sale}`)
  for (const page of [offline, served]) {
    await page.locator('#receipt').setInputFiles(file)
    const { text, isGreen } = await verdictOn(page)
    assert.match(text, CAVEAT)
    assert.deepEqual([isGreen, text.includes('In force')], [false, false])
  }
  await served.getByRole('link', { name: 'Show the present status' }).click()
  await served.getByRole('heading', { name: 'Frozen' }).waitFor()
  await close(served)
  await leave(offline)
})

test('a copy does not verify with the first screen of the original', async () => {
  for (const [id, said, isGood] of [[sale, /R-7 ruby issued by .* In force\. The federation's member/, true], [copy, /R-7 rubies issued by .* This may be a copy.* not vouched for/, false]]) {
    const page = await visit(`verify/${id}`)
    const { text, isGreen } = await verdictOn(page)
    assert.match(text, said)
    assert.equal(isGreen, isGood)
    await leave(page)
  }
})

test('an open verdict does not stay green', async () => {
  const page = await visit(`verify/${sale}`)
  await page.clock.install()
  await page.reload()
  assert.equal((await verdictOn(page)).isGreen, true)
  await page.clock.fastForward(61_000)
  await page.getByRole('link', { name: 'Show the present status' }).waitFor()
  assert.equal((await verdictOn(page)).isGreen, false)
  await close(page)
})

test('the statement of a forger about a good asset is not green', async () => {
  const page = await visit(`verify/${by('Copier', `attest asset ${real} --data {"grade":"A"}`).transaction_id}`)
  const { text, isGreen } = await verdictOn(page)
  assert.equal(isGreen, false)
  assert.match(text, /Anybody can make a statement\. It is about: R-7 ruby/)
  await leave(page)
})

test('a buyer finds his address on the asset, the receipt and the verdict', async () => {
  for (const [name, id, part] of [['assets', real, '.owners'], ['receipts', sale, '.receipt'], ['verify', sale, '#verdict']]) {
    const page = await visit(`${name}/${id}`)
    if (name === 'verify') await verdictOn(page)
    assert.ok((await textsIn(page, part))[0].includes(addresses.get(patron)), name)
    await leave(page)
  }
})

test('lists mark what nobody vouches for', async () => {
  for (const path of ['search?q=R-7', 'assets', 'transactions']) {
    const page = await visit(path)
    const rows = (await textsIn(page, '.lines > li')).filter((row) => row.includes('R-7'))
    assert.ok(rows.length > 1, path)
    for (const row of rows) assert.equal(row.includes('not vouched for'), row.includes('rubies'), row)
    await leave(page)
  }
  for (const [name, marks] of [['ruby', 0], ['rubies', 1]]) {
    const page = await visit(`classes/${name}`)
    assert.equal(await page.getByText('not vouched for').count(), marks)
    await leave(page)
  }
})

test('single freezes of a lot and its parts are no recall', async () => {
  const lot = ruby('L-1')
  const [part] = by('Dealer', `asset split ${lot} --part {"serial":"L-1-A"}`).assets
  for (const id of [part, lot]) by('Dealer', `authority freeze --asset ${id} --no-descendants --reason Dispute`)
  for (const [id, alerts] of [[lot, ['Frozen']], [part, ['Frozen', 'Made from a frozen asset']]]) {
    const page = await visit(`assets/${id}`)
    assert.deepEqual(await textsIn(page, '.alert h2'), alerts)
    assert.doesNotMatch((await textsIn(page, 'main'))[0], /recall/i)
    await close(page)
  }
})

test('a point before three digits is refused, unless the field has such values', async () => {
  const van = create('Dealer', { no: 'V1', km: 900, tons: 1.125 }, '--class', 'van')
  writeFileSync(join(DATA, 'truck.json'), JSON.stringify({ properties: { no: { type: 'string' }, km: { type: 'number' } } }))
  by('Dealer', 'class create truck --schema truck.json')
  for (const [path, form] of [[`try?record=${van}`, '#edit'], ['try?class=truck', '#create']]) {
    const page = await visit(path)
    if (form === '#edit') await page.locator('input[type=file]').first().setInputFiles(join(DATA, 'Dealer.key'))
    const field = (name) => page.locator(`${form} [data-field=${name}]`)
    const send = () => page.locator(form).evaluate((it) => it.requestSubmit())
    await field('no').fill('V2')
    for (const [typed, remedy] of [['1.250', '1250 or 1.25.'], ['12.500', '12500 or 12.5.'], ['1.234', '1234 or 1.2340.']]) {
      await field('km').fill(typed)
      await send()
      await page.getByText(`km: ${typed} has two meanings. Write ${remedy}`).waitFor({ timeout: 8000 })
    }
    if (form === '#edit') {
      await field('km').fill('1250')
      await field('tons').fill('2.375')
      await send()
      await page.getByText('Saved as revision 2').waitFor()
    }
    await close(page)
  }
})

test('a filter on a sealed field says that it is sealed', async () => {
  by('Dealer', 'reader publish')
  create('Dealer', { no: 'V3', price: 200 }, '--class', 'van', '--seal', 'price', '--for', dealer)
  const page = await visit('classes/van?field=asset.price&is=%3E&value=150')
  assert.match((await textsIn(page, '#refusal'))[0], /this field is sealed/)
  await leave(page)
})
