// Tables, statements and the search answer what was asked. These stories have a validator of their own.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { CAIRN, DATA, DESK, PHONE, assertFitsAndIsAccessible, cairn, close, key, open, ownLedger, transfer } from './harness.mjs'

const root = await ownLedger('tables', 56)
const by = (line, ...rest) => cairn(...line.split(' '), ...rest, '--key', 'Keeper.key')
const keeper = key('Keeper')
const buyer = key('Customer')

function addClass (name, rows, ...flags) {
  by(`class create ${name} --unique no`, ...flags)
  writeFileSync(join(DATA, `${name}.json`), JSON.stringify(rows))
  execFileSync(CAIRN, ['asset', 'import', `${name}.json`, '--class', name, '--key', 'Keeper.key'], { cwd: DATA, stdio: 'pipe' })
}

const hours = [10, 11, 12, 13, 14, 15, 16, 17]
const event = (hour, offset) => ({ no: `h${hour}`, at: `2027-01-04T${String(hour - 1 + offset).padStart(2, '0')}:00:00${offset < 0 ? '-' : '+'}0${Math.abs(offset)}:00` })
writeFileSync(join(DATA, 'timed.json'), JSON.stringify({ properties: { no: { type: 'string' }, at: { type: 'string', format: 'date-time' } } }))
addClass('declared', hours.map((hour) => event(hour, 1)), '--schema', 'timed.json')
// By their characters, the early ones are within the period.
const early = Array.from({ length: 20 }, (_, at) => ({ no: `e${at}`, at: `2027-01-04T13:${10 + at}:00+09:00` }))
addClass('undeclared', [...early, ...hours.map((hour) => event(hour, 1))])
const fees = ['139.32', '14.58', '140.43', '9', '1000.5', '-2.5', '20', '3.25']
addClass('mixed', hours.map((hour, at) => ({ ...event(hour, [5, -5, 0][at % 3]), fee: fees[at] })))
const wide = Object.fromEntries(Array.from({ length: 30 }, (_, at) => [`w${at}`, at]))
addClass('stone', Array.from({ length: 120 }, (_, at) => ({ no: `P-${1000 + at}-A`, rank: at, ...(at === 0 && { ...wide, note: 'The twin of P-1001-A' }) })))

const visit = (path, options) => open(`/explorer/${path}`, { root, viewport: PHONE, bypassCSP: true, ...options })
const rows = (page) => page.locator('.sheet tbody th').allInnerTexts()
const follow = (page, control) => Promise.all([page.waitForEvent('load'), control.click({ timeout: 5000 })])
const link = (page, name) => page.getByRole('link', { name, exact: true })

/** A refusal is no fault of the page. */
async function leave (page) {
  page.faults = page.faults.filter((fault) => !/status of 400/.test(fault))
  await close(page)
}

async function fill (page, field, comparison, value) {
  await page.getByLabel('Field').selectOption(field, { timeout: 5000 })
  await page.getByLabel('Comparison').selectOption(comparison)
  await page.getByLabel('Value').fill(value)
}

async function filter (page, ...comparison) {
  await fill(page, ...comparison)
  await follow(page, page.getByRole('button', { name: 'Filter' }))
}

/** The name of the file, and the cells of its rows. */
async function download (page) {
  const [file] = await Promise.all([page.waitForEvent('download'), page.getByText('Download as CSV').click()])
  return [file.suggestedFilename(), readFileSync(await file.path(), 'utf8').trim().split('\r\n').slice(1).map((line) => line.split(','))]
}

for (const name of ['declared', 'undeclared']) {
  test(`a filter on ${name} times has the rows that it says`, async () => {
    const page = await visit(`classes/${name}`)
    await filter(page, 'at', 'is at least', '2027-01-04 12:00+01:00')
    await filter(page, 'at', 'is at most', '2027-01-04 14:00+01:00')
    assert.deepEqual((await rows(page)).sort(), ['h12', 'h13', 'h14'])
    assert.match(await page.getByRole('status').innerText(), /at least the time 2027-01-04 12:00 in \+01:00.*at most the time 2027-01-04 14:00 in \+01:00/s)
    await fill(page, 'at', 'is not', '2027-01-04 07:00[America/New_York]')
    const [, lines] = await download(page)
    assert.deepEqual(lines.map((cells) => cells[6]).sort(), ['h12', 'h14'])
    await close(page)
  })
}

test('a sort has the order in which the filter compares', async () => {
  const page = await visit('classes/mixed')
  await follow(page, link(page, 'at'))
  assert.deepEqual(await rows(page), hours.map((hour) => `h${hour}`))
  await follow(page, link(page, 'fee'))
  assert.deepEqual(await rows(page), ['h15', 'h17', 'h13', 'h11', 'h16', 'h10', 'h12', 'h14'])
  const { items } = await (await fetch(`${root}/api/v2/assets?class=mixed&sort=-asset.at`)).json()
  assert.deepEqual(items.map(({ data }) => data.no), hours.map((hour) => `h${hour}`).reverse())
  await close(page)
})

test('all fields are offered, also without matches, and a filter can be removed alone', async () => {
  const page = await visit('classes/stone')
  await filter(page, 'rank', 'is less than', '2')
  await filter(page, 'no', 'is', 'none')
  await filter(page, 'w9', 'is empty', '')
  assert.deepEqual(await rows(page), [])
  await assertFitsAndIsAccessible(page)
  await follow(page, page.getByRole('link', { name: 'Remove: no is' }))
  assert.deepEqual(await rows(page), ['P-1001-A'])
  await close(page)
})

test('pages lead back', async () => {
  const page = await visit('classes/stone?sort=asset.rank')
  for (const [name, first] of [['More rows', 1050], ['More rows', 1100], ['Previous rows', 1050], ['Previous rows', 1000]]) {
    await follow(page, link(page, name))
    assert.equal((await rows(page))[0], `P-${first}-A`)
  }
  assert.equal(await page.locator('[rel=prev]').count(), 0)
  await page.goto(`${root}/explorer/assets?class=stone`)
  const newest = await page.locator('.lines .what').allInnerTexts()
  await follow(page, link(page, 'Older'))
  await follow(page, link(page, 'Newer'))
  assert.deepEqual(await page.locator('.lines .what').allInnerTexts(), newest)
  await close(page)
})

test('an unknown serial number is not found, and a known one is set apart', async () => {
  const page = await visit('search?q=P-9999-Z')
  assert.match(await page.locator('main').innerText(), /Nothing was found/)
  await page.goto(`${root}/explorer/search?q=P-1001-B`)
  assert.match(await page.locator('main').innerText(), /Nothing was found/)
  await page.goto(`${root}/explorer/search?q=p-1001-a`)
  assert.deepEqual(await page.locator('main h2, .lines .what').allInnerTexts(), ['With exactly this value', 'P-1001-A stone', 'Other results', 'P-1000-A stone'])
  await close(page)
})

const coin = by('asset create --amount 100 --data {"name":"Coin"}').asset_id
transfer('Keeper', coin, `${buyer}:30`)

test('a name and the short form of a key find the account', async () => {
  by(`attest key ${buyer} --name`, 'Old Quarry')
  for (const asked of [`${buyer.slice(0, 6)}…${buyer.slice(-4)}`, `${buyer.slice(0, 6)}...${buyer.slice(-4)}`, 'quarry']) {
    const page = await visit(`search?q=${encodeURIComponent(asked)}`)
    assert.deepEqual(await page.locator('main h2').allInnerTexts(), ['Accounts'], asked)
    await follow(page, link(page, 'Old Quarry'))
    assert.equal(page.url(), `${root}/explorer/keys/${buyer}`)
    await close(page)
  }
})

test('a statement is downloaded for the days in its form, and names them', async () => {
  const page = await visit(`keys/${buyer}/statement`)
  await page.getByLabel('First day').fill('2020-02-03')
  await page.getByLabel('Last day').fill('2020-02-04')
  await page.getByLabel('Time zone').fill('Europe/Paris')
  await page.getByLabel('Asset').selectOption(coin)
  const [name, lines] = await download(page)
  assert.deepEqual(lines.map((cells) => `${cells[2]} ${cells[0]}`), ['opening 2020-02-03T00:00:00.000+01:00', 'closing 2020-02-04T23:59:59.999+01:00'])
  assert.match(name, /-from-2020-02-03-to-2020-02-04-/)
  await close(page)
})

test('a mistake keeps the form, and says what to change', async () => {
  for (const [path, button, values, advice] of [
    [`keys/${keeper}/statement`, 'Show', { 'First day': '2027-01-04', 'Time zone': 'Paris' }, /^Time zone: .* such as Europe\/Paris/],
    [`keys/${keeper}/statement`, 'Download as CSV', { 'First day': '2027-01-04', 'Last day': '2027-01-03' }, /^Last day: must not be before the first day/],
    ['transactions', 'Show', { Class: 'stone', Condition: 'rank < 3' }, /at character 1, .* like this: asset.price < 300/],
    ['assets', 'Show', { 'Key of the issuer': 'me' }, /^Key of the issuer: must be a public key/],
    ['classes/stone', 'Filter', { Condition: 'asset.rank <' }, /at character 13/],
    ['classes/stone', 'Download as CSV', { Condition: 'asset.data.rank < 3' }, /write asset.rank/]
  ]) {
    const page = await visit(path, { viewport: DESK })
    for (const [label, value] of Object.entries(values)) await page.getByLabel(label).fill(value)
    await follow(page, page.getByRole('button', { name: button }))
    assert.match(await page.getByRole('alert').innerText({ timeout: 5000 }), advice)
    for (const [label, value] of Object.entries(values)) assert.equal(await page.getByLabel(label).inputValue(), value)
    assert.equal(await page.locator('[aria-invalid]').count(), 1)
    await leave(page)
  }
})

test('a shared link may have tracking parameters, and no others', async () => {
  for (const [query, status] of [['fbclid=IwAR%ff&utm_source=mail&utm_source=web', 200], ['gclid=1&as_of=x', 400], ['asof=1', 400]]) {
    for (const path of [`assets/${coin}`, 'classes/stone', `keys/${buyer}`]) {
      assert.equal((await fetch(`${root}/explorer/${path}?${query}`)).status, status, `${path}?${query}`)
    }
  }
})
