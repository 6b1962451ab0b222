// A vehicle register as clerks and the public use it. These stories have a validator of their own.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { DATA, DESK, PHONE, PICTURES, assertFitsAndIsAccessible, cairn, close, create, key, open, ownLedger } from './harness.mjs'

const root = await ownLedger('office', 44)
const by = (name, line, ...rest) => cairn(...line.split(' '), ...rest, '--key', `${name}.key`)
const [office, ann, ben] = ['Registry', 'Ann', 'Ben', 'Visitor'].map(key)
const visit = (path, viewport = PHONE) => open(`/explorer/${path}`, { root, viewport, bypassCSP: true })
const read = async (path) => (await fetch(`${root}/api/v2/${path}`)).text()
const update = (name, id, revision, data) => by(name, `record update ${id} --revision ${revision} --data`, JSON.stringify(data))

const text = { type: 'string' }
const properties = { vin: text, plate: text, make: text, model: text, km: { type: 'integer' }, status: { enum: ['registered', 'stolen'] } }
function schema (more) {
  writeFileSync(join(DATA, 'car.json'), JSON.stringify({ properties: { ...properties, ...more } }))
  return 'car.json'
}
by('Registry', 'reader publish')
by('Registry', `class create car --records --unique vin --unique-optional plate --issuer ${ann} --issuer ${ben} --issuers-edit --authority ${office} --authority-may freeze --schema`, schema())
for (const [name, it] of [['Ann', ann], ['Ben', ben]]) by('Registry', `attest key ${it} --name ${name}`)
const car = (vin, plate, make, model, km, more) => ({ vin, plate, make, model, km, status: 'registered', ...more })
const cars = [car('WVW101', 'KX19 ABC', 'Volkswagen', 'Golf', 84000), car('WBA202', 'LM70 DEF', 'BMW', '=1+1', 9000), car('VF1303', 'RE68 GHI', 'Renault', 'Clio', 120500)]
const [golf, bmw, clio] = cars.map((it) => create('Ann', it, '--class', 'car'))

/** Opens the form of a record with a key file. */
async function edit (id, name, viewport) {
  const page = await visit(`assets/${id}`, viewport)
  await page.getByRole('link', { name: 'Edit' }).click()
  await page.locator('#editor').waitFor()
  await page.getByLabel('Load your key file').setInputFiles(join(DATA, `${name}.key`))
  await page.getByText('You sign as').waitFor()
  return page
}

/** Fills fields and saves. Returns the outcome. A refusal is no fault of the page. */
async function save (page, values) {
  for (const [name, value] of Object.entries(values)) await page.locator(`[data-field=${name}]`).fill(value)
  await page.getByRole('button', { name: 'Sign and save' }).click()
  const outcome = await page.locator('#edit .outcome').filter({ hasNotText: 'Waiting for' }).innerText()
  page.faults = page.faults.filter((it) => !/status of 4\d\d/.test(it))
  return outcome
}

test('a search for a plate finds its present holder first, and a number finds a payment', async () => {
  update('Ann', golf, 1, { ...cars[0], km: 84100 })
  update('Ben', golf, 2, { ...cars[0], plate: 'GF24 NEW' })
  update('Ben', bmw, 1, { ...cars[1], plate: 'KX19 ABC' })
  const page = await visit('search?q=kx19+abc')
  assert.deepEqual(await page.locator('main h2, .lines .what').allInnerTexts(), ['With exactly this value', 'KX19 ABC · WBA202 · =1+1 car', 'Outdated revisions', 'Updated'])
  assert.deepEqual((await (await fetch(`${root}/api/v1/assets?search=KX19`)).json()).map((it) => it.id), [bmw])
  const points = create('Ann', { name: 'Points' }, '--amount', '100')
  // The index keeps the numbers of a rare field in another way than those of a frequent one.
  const payments = [1001, 1002, 1003, 1004, 1005].map((order) =>
    by('Ann', `asset transfer --asset ${points} --to ${ben}:1 --metadata`, JSON.stringify({ order, [`till ${order}`]: order + 1000 })).transaction_id)
  for (const [asked, at] of [['1001', 0], ['1005', 4], ['2003', 2], ['metadata.order = 1003', 2], ['order=1004', 3]]) {
    await page.goto(`${root}/explorer/search?q=${encodeURIComponent(asked)}`)
    assert.deepEqual(await page.locator('.when .id').evaluateAll((all) => all.map((it) => it.title)), [payments[at]], asked)
  }
  await close(page)
})

test('a class is a table with filters, an order and a file', async () => {
  by('Registry', `authority freeze --asset ${clio} --reason`, 'Inquiry')
  const page = await visit('classes/car', { ...DESK, height: 560 })
  const first = () => page.locator('.sheet tbody th').allInnerTexts()
  await page.getByLabel('Field').selectOption('km')
  await page.getByLabel('Comparison').selectOption('is more than')
  await page.getByLabel('Value').fill('10000')
  await page.getByRole('button', { name: 'Filter' }).click()
  await page.getByText('2 records').waitFor()
  await page.getByRole('link', { name: 'km', exact: true }).click()
  await page.locator('[aria-sort=ascending]').waitFor()
  assert.deepEqual(await first(), ['WVW101', 'VF1303 frozen'])
  if (PICTURES) await page.screenshot({ path: join(PICTURES, 'explorer-table.png') })
  await page.getByRole('link', { name: 'Remove the filters' }).click()
  await page.getByText('3 records').waitFor()
  const [download] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name: 'Download as CSV' }).click()])
  const rows = readFileSync(await download.path(), 'utf8').trim().split('\r\n').map((row) => row.split(',').slice(4).join())
  assert.deepEqual(rows.slice(0, 2), ['_written_by,_first_issue,vin,plate,status,km,make,model', `${ben},1,WBA202,KX19 ABC,registered,9000,BMW,'=1+1`])
  await page.setViewportSize(PHONE)
  await assertFitsAndIsAccessible(page)
  await close(page)
})

test('the first screen of a phone has the state of a record, and the freeze of a parent', async () => {
  const long = Object.fromEntries(Array.from({ length: 30 }, (_, at) => [`detail ${at}`, 'Some text']))
  const stolen = create('Ann', car('ZFA404', 'ST20 LEN', 'Fiat', 'Panda', 1, { ...long, status: 'stolen' }), '--class', 'car')
  const page = await visit(`assets/${stolen}`)
  const { y, height } = await page.locator('.record dd').getByText('stolen').boundingBox()
  assert.ok(y + height < PHONE.height, `it ends at ${y + height}`)
  await assertFitsAndIsAccessible(page)
  by('Registry', `class create stone --authority ${office} --authority-may freeze`)
  const split = (asset, name) => by('Registry', `asset split ${asset} --part {"name":"${name}"} --part {"name":"Dust"}`).assets[0]
  const rough = create('Registry', { name: 'Rough' }, '--class', 'stone')
  const cut = split(split(rough, 'Half'), 'Cut')
  by('Registry', `authority freeze --asset ${rough} --no-descendants --reason Stolen`)
  await page.goto(`${root}/explorer/assets/${cut}`)
  assert.match(await page.locator('.alert').innerText(), /^Made from a frozen asset\s+It was made from Rough .*Stolen/s)
  assert.deepEqual(JSON.parse(await read(`assets/${cut}`)).state.frozen_parents.map((it) => it.asset_id), [rough])
  await page.goto(`${root}/explorer/classes/stone`)
  assert.ok((await page.locator('.sheet tbody th').allInnerTexts()).includes('Cut from a frozen asset'))
  await close(page)
})

test('a clerk edits the record of a colleague, and sees a conflict', async () => {
  const id = by('Ann', 'asset create --class car --data', '{"vin": "TMB505", "make": "Skoda", "km": 500, "fee": 42.20, "no": 12345678901234567890, "note": "a\\nb"}').asset_id
  const page = await edit(id, 'Ben', { ...DESK, height: 860 })
  assert.match(await save(page, {}), /Nothing is changed/)
  assert.match(await save(page, { km: '1,000' }), /km: Write a whole number/)
  by('Ann', `record update ${id} --revision 1 --data`, '{"vin": "TMB505", "make": "Škoda", "km": 700, "fee": 42.20, "no": 12345678901234567890, "note": "a\\nb"}')
  assert.match(await save(page, { km: '900', model: 'Fabia' }), /^Not saved/)
  assert.deepEqual(await page.locator('#conflict tbody tr').allInnerTexts(), ['km\t500\t700\t900', 'make\tSkoda\tŠkoda\t'])
  assert.match(await page.locator('#conflict').innerText(), new RegExp(`Revision 2 was written by ${ann}`))
  await page.evaluate(() => scrollTo(0, 0))
  if (PICTURES) await page.screenshot({ path: join(PICTURES, 'explorer-edit.png') })
  await page.setViewportSize(PHONE)
  await assertFitsAndIsAccessible(page)
  assert.match(await save(page, {}), /^Saved as revision 3/)
  const saved = await read(`records/${id}`)
  assert.ok(saved.includes('{"fee":42.20,"km":900,"make":"Škoda","model":"Fabia","no":12345678901234567890,"note":"a\\nb","vin":"TMB505"}'), saved)
  assert.deepEqual(JSON.parse(saved).signers, [ben])
  assert.match(await save(page, { plate: 'gf24 new' }), /unique/)
  await close(page)
  const stranger = await edit(id, 'Visitor')
  assert.match(await save(stranger, { km: '1' }), /editor/)
  await stranger.goto(`${root}/explorer/sign-in`)
  await stranger.getByRole('button', { name: 'Sign out' }).click()
  await stranger.waitForURL(`${root}/explorer`)
  assert.equal(await stranger.evaluate(() => sessionStorage.length), 0)
  await close(stranger)
})

test('the form follows a later version of the class, and never publishes a sealed field', async () => {
  const page = await edit(golf, 'Ann')
  by('Registry', `class update car --seal keeper --for ${office} --schema`, schema({ keeper: text, colour: { enum: ['red', 'blue'] } }))
  const sent = []
  page.on('request', (request) => sent.push(request.postData() ?? ''))
  // This form was opened before the class had the field.
  await page.getByLabel('Name of a further field').fill('keeper')
  await page.getByRole('button', { name: 'Add' }).click()
  assert.match(await save(page, { keeper: 'Erika Muster' }), /^Saved as revision 4/)
  await page.reload()
  await page.locator('[data-field=colour]').selectOption('red')
  assert.match(await save(page, {}), /keeper is sealed/)
  await page.getByLabel('Reader file').setInputFiles(join(DATA, 'Registry.reader'))
  await page.getByText('The sealed fields are open').waitFor()
  assert.equal(await page.locator('[data-field=keeper]').inputValue(), 'Erika Muster')
  assert.match(await save(page, {}), /^Saved as revision 5/)
  const { data, class: created, class_version: version } = JSON.parse(await read(`records/${golf}`))
  assert.deepEqual([data.colour, data.keeper.readers.map((it) => it.reader), created.version, version], ['red', [office], 1, 2])
  assert.ok(sent.some((it) => it.includes('ciphertext')) && !sent.some((it) => it.includes('Erika')))
  await close(page)
})

test('the first page has a chart of all its transactions', async () => {
  const page = await visit('')
  const { count } = JSON.parse(await read('transactions/count'))
  const bars = await page.locator('.activity rect title').allTextContents()
  assert.equal(bars.reduce((sum, it) => sum + Number.parseInt(it, 10), 0), count)
  await assertFitsAndIsAccessible(page)
  await close(page)
})
