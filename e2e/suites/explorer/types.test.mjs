// Filters and forms know the type of a field. These stories have a validator of their own.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { DATA, DESK, PHONE, assertFitsAndIsAccessible, cairn, close, key, open, ownLedger } from './harness.mjs'

const root = await ownLedger('types', 48)
const by = (line, ...rest) => cairn(...line.split(' '), ...rest, '--key', 'Clerk.key')
key('Clerk')

const text = (format) => ({ type: 'string', format })
const properties = {
  fee: text('decimal'),
  due: text('date'),
  at: text('date-time'),
  count: { type: 'integer' },
  weight: { type: 'number' },
  paid: { type: 'boolean' },
  note: { type: ['string', 'null'] },
  ended: { type: ['string', 'null'], format: 'date' }
}
writeFileSync(join(DATA, 'bill.json'), JSON.stringify({ required: ['no', 'ended'], properties: { no: { type: 'string' }, ...properties } }))
by('class create bill --records --unique no --schema bill.json')
by('class create plain --records --unique no')
const bills = [
  '"no": "A", "fee": "20.00", "due": "2026-12-24", "at": "2026-12-31T23:59:59Z", "count": 9007199254740992, "paid": true, "code": "0018", "opens": "09:30", "km": 5',
  '"no": "B", "fee": "100.50", "due": "2027-03-01", "at": "2027-01-01T00:30:00+02:00", "count": 9007199254740993, "paid": false, "code": "18", "opens": "14:00", "km": "1200"',
  '"no": "C", "fee": "1250.00", "due": "2027-01-01", "at": "2027-01-01T23:59:59.5Z", "count": 7, "code": "", "km": "n/a", "sent": "2027-02-01"',
  '"no": "D", "due": "", "code": null, "km": 30, "sent": "24.12.2026"'
]
const create = (name, fields) => by(`asset create --class ${name} --data`, `{${fields}}`).asset_id
for (const name of ['bill', 'plain']) for (const fields of bills) create(name, `${fields}, "ended": null`)

const visit = (path, options) => open(`/explorer/${path}`, { root, viewport: PHONE, bypassCSP: true, ...options })
const shownRows = async (page) => (await page.locator('.sheet tbody th').allInnerTexts()).sort().join('')

/** A refusal is no fault of the page. */
async function leave (page) {
  page.faults = page.faults.filter((fault) => !/status of 4\d\d/.test(fault))
  await close(page)
}

async function filter (page, field, comparison, value) {
  await page.getByLabel('Field').selectOption(field)
  await page.getByLabel('Comparison').selectOption(comparison, { timeout: 5000 })
  await page.getByLabel('Value').fill(value)
  await Promise.all([page.waitForEvent('load'), page.getByRole('button', { name: 'Filter' }).click()])
}

/** The page, its count and its file have these rows. */
async function assertRows (page, rows, message) {
  assert.equal(await shownRows(page), rows, message)
  assert.equal(Number.parseInt(await page.locator('.tools b').innerText(), 10), rows.length, message)
  const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name: 'Download as CSV' }).click()])
  const lines = readFileSync(await file.path(), 'utf8').trim().split('\r\n').slice(1)
  assert.equal(lines.map((line) => line.split(',')[6]).sort().join(''), rows, message)
}

for (const [name, source] of [['bill', 'its schema'], ['plain', 'its values']]) {
  test(`without scripts, a filter reads a value by the type that a field has from ${source}`, async () => {
    const page = await visit(`classes/${name}`, { javaScriptEnabled: false })
    for (const [field, comparison, value, rows, reading] of [
      ['fee', 'is more than', '20,5', 'BC', 'fee is more than the number 20.5'],
      ['fee', 'is', '1.250,0', 'C', 'the number 1250.0'],
      ['count', 'is at least', '9 007 199 254 740 993', 'B', 'the number 9007199254740993'],
      ['km', 'is more than', '10', 'BD', 'the number 10'],
      ['km', 'is', 'n/a', 'C', 'the text “n/a”'],
      ['code', 'is', '0018', 'A', 'the text “0018”'],
      ['paid', 'is', 'No', 'B', 'paid is false'],
      ['due', 'is more than', '01.01.2027', 'B', 'the day 2027-01-01'],
      ['due', 'is less than', '2027-01-01', 'A', 'the day 2027-01-01'],
      // In UTC, the time of B is on the day before.
      ['at', 'is', '1.1.2027', 'C', 'the whole day 2027-01-01 in UTC'],
      ['at', 'is', '2027-01-01[Europe/Athens]', 'AB', 'the whole day 2027-01-01 in Europe/Athens'],
      ['at', 'is at most', '2027-01-01', 'ABC', 'the whole day'],
      ['at', 'is more than', '12/31/2026', 'C', 'the whole day 2026-12-31'],
      ['at', 'is less than', '2027-01-01 00:00+01:00', 'B', 'the time 2027-01-01 00:00 in +01:00'],
      ['sent', 'is more than', '2027-01-01', 'C', 'the day 2027-01-01'],
      ['opens', 'is more than', '9:30', 'B', 'the time 09:30'],
      ['code', 'is empty', '', 'CD', 'code is empty'],
      ['due', 'is not empty', '', 'ABC', 'due is not empty']
    ].filter(([field]) => name === 'plain' || field in properties)) {
      await page.goto(`${root}/explorer/classes/${name}`)
      await filter(page, field, comparison, value)
      await assertRows(page, rows, `${field} ${comparison} ${value}`)
      assert.ok((await page.getByRole('status').innerText()).includes(reading), reading)
      // A warning says that the filter cannot judge 24.12.2026.
      assert.equal(await page.getByRole('alert').count(), field === 'sent' ? 1 : 0, reading)
    }
    await close(page)
  })
}

test('a file that may lack rows is saved only after a warning, and its name says so', async () => {
  const page = await visit('classes/plain')
  await page.getByLabel('Field').selectOption('sent')
  await page.getByLabel('Comparison').selectOption('is more than')
  await page.getByLabel('Value').fill('2027-01-01')
  await page.getByRole('button', { name: 'Download as CSV' }).click()
  await page.getByText('Nothing was downloaded').waitFor({ timeout: 10_000 })
  await assertFitsAndIsAccessible(page)
  const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name: 'Download as CSV anyway' }).click()])
  assert.match(file.suggestedFilename(), /^INCOMPLETE-plain-\d+\.csv$/)
  assert.equal((await fetch(`${withCondition('plain', 'asset.due < "31.01.2027"')}&format=csv`)).status, 400)
  const whole = await fetch(`${root}/explorer/classes/plain?format=partial-csv`)
  assert.match(whole.headers.get('content-disposition'), /"plain-\d+\.csv"/)
  await leave(page)
})

test('a value with two meanings or none is refused with an example, and stays in the form', async () => {
  const page = await visit('classes/plain')
  for (const [field, value, example] of [
    ['fee', '1,250', /Write 1250 or 1\.25\./], ['fee', '1.250', /Write 1250 or 1\.25\./], ['count', 'many', /such as 1250\.5/],
    ['paid', 'maybe', /true nor false/], ['code', '20,5', /letter by letter/], ['due', '30.02.2027', /such as 2027-01-31/],
    ['due', '01/02/2027', /Write 2027-02-01 or 2027-01-02/]
  ]) {
    await filter(page, field, 'is more than', value)
    assert.deepEqual(await page.locator('.tools, .sheet').allInnerTexts(), [], value)
    assert.match(await page.getByRole('alert').innerText(), example)
    assert.equal(await page.getByLabel('Value').inputValue(), value)
    assert.equal((await fetch(`${page.url()}&format=csv`)).status, 400)
  }
  await assertFitsAndIsAccessible(page)
  await leave(page)
})

const withCondition = (name, condition) => `${root}/explorer/classes/${name}?filter=${encodeURIComponent(condition)}`

test('a condition that orders dates or numbers as text is refused, or flagged if no schema gives the type', async () => {
  const page = await visit('classes/bill')
  for (const [condition, example] of [
    ['asset.due < "31.01.2027"', /due .* dates.* such as "2027-01-31"/], ['asset.due < "2027-31-01"', /such as "2027-01-31"/],
    ["asset.paid = true or not (asset.at ≥ '2027-2-1')", /such as "2027-02-01"/], ['asset.due < 2027', /matches no text/],
    ['asset.fee > "20,5"', /such as 20\.5/], ['asset.count > "5"', /such as 5 /]
  ]) {
    assert.equal((await page.goto(withCondition('bill', condition))).status(), 400, condition)
    assert.match(await page.getByRole('alert').innerText(), example)
    assert.deepEqual(await page.locator('.tools, .sheet').allInnerTexts(), [], condition)
    assert.equal(await page.getByLabel('Condition').inputValue(), condition)
    assert.equal((await fetch(`${page.url()}&format=csv`)).status, 400)
    assert.equal((await page.goto(withCondition('plain', condition))).status(), 200, condition)
    assert.match(await page.getByRole('alert').innerText(), /^These rows may be wrong/)
    assert.match(await page.getByRole('alert').innerText(), example)
  }
  await assertFitsAndIsAccessible(page)
  for (const [condition, rows] of [
    ['asset.due >= "2027-01"', 'BC'], ['asset.due > "2027-01-01"', 'B'], ['asset.due > ""', 'ABC'], ['asset.at < "2027-01-01T00:00:00Z"', 'AB'],
    ['asset.fee > "20.5"', 'BC'], ['asset.no > "B"', 'CD'], ['asset.sent = "24.12.2026"', 'D']
  ]) {
    await page.goto(withCondition('bill', condition))
    await assertRows(page, rows, condition)
    assert.equal(await page.getByRole('alert').count(), 0, condition)
  }
  await leave(page)
})

test('a further filter and an order keep the reading of an earlier one', async () => {
  const page = await visit('classes/plain', { viewport: DESK })
  await filter(page, 'fee', 'is more than', '3')
  await filter(page, 'due', 'is at least', '2026')
  await assertRows(page, 'ABC')
  await assertFitsAndIsAccessible(page)
  await page.getByRole('link', { name: 'fee', exact: true }).click()
  await page.locator('[aria-sort=ascending]').waitFor()
  assert.deepEqual(await page.locator('.sheet tbody th').allInnerTexts(), ['A', 'B', 'C'])
  await close(page)
})

test('released links have their rows', async () => {
  const page = await visit('classes/bill')
  for (const [query, rows] of [
    ['field=asset.fee&is=%3E&value=20.5', 'BC'], ['field=asset.count&value=7', 'C'], ['field=asset.count&is=%3E&value=1e3', 'AB'],
    ['field=asset.due&is=%5E%3D&value=2027-0', 'BC'], ['field=asset.due&is=%3E%3D&value=2027-02', 'B'], ['field=asset.code&value=%2218%22', 'B'],
    ['field=asset.fee&is=%3D&value=', 'ABCD'], ['field=metadata.order&value=1', ''], ['filter=asset.km%3E10&sort=-asset.km', 'D']
  ]) {
    await page.goto(`${root}/explorer/classes/bill?${query}`)
    await assertRows(page, rows, query)
  }
  await close(page)
})

test('the search box orders numbers and days as such', async () => {
  const page = await visit(`search?q=${encodeURIComponent('due > 01.01.2027')}`)
  assert.deepEqual(await page.locator('.lines .what').allInnerTexts(), ['B plain', 'B bill'])
  assert.match(await page.locator('main').innerText(), /read as the day 2027-01-01/)
  await page.goto(`${root}/explorer/search?q=${encodeURIComponent('at = 31.12.2026')}`)
  assert.deepEqual(await page.locator('.lines .what').allInnerTexts(), ['A plain', 'A bill'])
  await page.goto(`${root}/explorer/search?q=${encodeURIComponent('km > 1,250')}`)
  assert.match(await page.locator('main').innerText(), /Write 1250 or 1\.25/)
  await leave(page)
})

async function withKey (path) {
  const page = await visit(path)
  await page.getByLabel('Load your key file').setInputFiles(join(DATA, 'Clerk.key'))
  await page.getByText('You sign as').waitFor()
  return page
}

const input = (page, name) => page.locator(`[data-field=${name}]`)
const chooser = (page, name) => page.locator('.field', { has: input(page, name) }).getByLabel('Type')
const stored = async (id) => (await (await fetch(`${root}/api/v2/records/${id}`)).text()).match(/"data":(\{.*?\})/)[1]

/** Fills fields, adds those that the form lacks, and sends it. Returns the outcome. */
async function send (page, form, values) {
  for (const [name, value] of Object.entries(values)) {
    if (await input(page, name).count() === 0) {
      await page.getByLabel('Name of a further field').fill(name)
      await page.getByRole('button', { name: 'Add' }).click()
    }
    await input(page, name).fill(value)
  }
  await page.locator(form).getByRole('button', { name: 'Sign and' }).click()
  return page.locator(`${form} .outcome`).filter({ hasNotText: 'Waiting for' }).innerText()
}

test('a clerk sees and chooses the type of a field that no schema describes', async () => {
  const id = create('plain', '"no": "E", "km": null, "old": "1200", "none": "", "lines": "a\\r\\nb", "price": 1.10')
  const page = await withKey(`try?record=${id}`)
  assert.match(await send(page, '#edit', { km: '1200', seats: '5', zip: '0018', version: '1.10', big: '12345678901234567890', used: 'true' }), /^Saved/)
  assert.equal(await stored(id), '{"big":12345678901234567890,"km":1200,"lines":"a\\r\\nb","no":"E","none":"","old":"1200","price":1.10,"seats":5,"used":true,"version":"1.10","zip":"0018"}')
  assert.deepEqual(await Promise.all(['km', 'old', 'used'].map((name) => chooser(page, name).inputValue())), ['number', 'string', 'boolean'])
  assert.match(await send(page, '#edit', { due: '01/02/2027' }), /^due: Write a day/)
  assert.match(await send(page, '#edit', { due: '2027-02-01', tax: '1,250' }), /^tax: Choose a type/)
  await assertFitsAndIsAccessible(page)
  for (const [name, type] of [['tax', 'Text'], ['seats', 'Text'], ['old', 'Number']]) await chooser(page, name).selectOption({ label: type })
  // The choices outlast a colleague's revision.
  by(`record update ${id} --revision 2 --data`, '{"no": "E", "old": "1200", "seats": 5}')
  assert.match(await send(page, '#edit', {}), /^Not saved/)
  assert.match(await send(page, '#edit', {}), /^Saved/)
  assert.equal(await stored(id), '{"due":"2027-02-01","no":"E","old":1200,"seats":"5","tax":"1,250"}')
  assert.match(await send(page, '#edit', { no: '' }), /unique/)
  await leave(page)
})

test('an emptied field becomes null if it may, and a date is checked', async () => {
  const id = create('bill', '"no": "F", "ended": "2027-01-01", "count": 1')
  const page = await withKey(`try?record=${id}`)
  assert.match(await send(page, '#edit', { ended: '', count: '' }), /^Saved/)
  assert.match(await send(page, '#edit', { due: '2027-02-30' }), /^due: Write a day/)
  assert.match(await send(page, '#edit', { due: '', at: '2027-01-31 14:30' }), /^at: Write a day, a time and its zone/)
  assert.match(await send(page, '#edit', { at: '2027-01-31 14:30+01:00', fee: '20,5' }), /^fee: Write a number/)
  assert.match(await send(page, '#edit', { fee: '0.123456789012345678901230' }), /^Saved/)
  assert.equal(await stored(id), '{"at":"2027-01-31T14:30:00+01:00","ended":null,"fee":"0.123456789012345678901230","no":"F"}')
  await leave(page)
})

test('an optional field that may be null can also be left out', async () => {
  const id = create('bill', '"no": "H", "ended": null, "note": "late"')
  const page = await withKey(`try?record=${id}`)
  const ifEmpty = (label) => page.getByLabel('If note is empty', { exact: true }).selectOption({ label }, { timeout: 5000 })
  assert.match(await send(page, '#edit', { note: '' }), /^Saved/)
  assert.equal(await stored(id), '{"ended":null,"no":"H","note":null}')
  await ifEmpty('leave out')
  by(`record update ${id} --revision 2 --data`, '{"no": "H", "ended": null, "note": "paid"}')
  assert.match(await send(page, '#edit', {}), /^Not saved/)
  assert.match(await send(page, '#edit', {}), /^Saved/)
  assert.equal(await stored(id), '{"ended":null,"no":"H"}')
  await ifEmpty('null')
  assert.match(await send(page, '#edit', {}), /^Saved/)
  assert.equal(await stored(id), '{"ended":null,"no":"H","note":null}')
  await assertFitsAndIsAccessible(page)
  await leave(page)
})

test('a new asset has all digits, checked dates and an amount with one meaning', async () => {
  const page = await withKey('try?class=bill')
  assert.match(await send(page, '#create', { no: 'G', ended: '01/02/2027' }), /^ended: Write a day/)
  await page.locator('#create [name=amount]').fill('1.000')
  assert.match(await send(page, '#create', { ended: '', count: '12345678901234567890', weight: '0.10000000000000000000010' }), /two meanings. Write 1000 or 1\./)
  await page.locator('#create [name=amount]').fill('1')
  assert.match(await send(page, '#create', {}), /^Committed/)
  const id = (await page.getByRole('link', { name: 'See the asset' }).getAttribute('href')).slice(-64)
  assert.equal(await stored(id), '{"count":12345678901234567890,"ended":null,"no":"G","weight":0.10000000000000000000010}')
  assert.match(await page.locator('#signed').innerText(), /"count": 12345678901234567890,/)
  await assertFitsAndIsAccessible(page)
  await leave(page)
})
