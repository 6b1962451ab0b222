// What the explorer says about classes, names, swaps, escrows and accounts.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { CAIRN_URL, DATA, PHONE, PICTURES, assertFitsAndIsAccessible, cairn, close, create, key, open, picture } from './harness.mjs'

const by = (name, ...line) => cairn(...line, '--key', `${name}.key`)
const write = (name, value) => writeFileSync(join(DATA, name), JSON.stringify(value))
const short = (publicKey) => `${publicKey.slice(0, 6)}…${publicKey.slice(-4)}`
const state = (signer, about, name) => by(signer, 'attest', 'key', about, '--name', name).transaction_id

const [registry, mine, bank, buyer, lab, stranger] = ['registry', 'mine', 'bank', 'buyer', 'lab', 'stranger'].map(key)
for (const [about, name] of [[registry, 'Registry'], [mine, 'Mine A'], [bank, 'Bank'], [buyer, 'Jeweller'], [lab, 'Laboratory']]) state('registry', about, name)
write('stone.json', {
  type: 'object',
  required: ['serial', 'carat'],
  additionalProperties: false,
  properties: { serial: { type: 'string' }, carat: { type: 'number', exclusiveMinimum: 0 }, colour: { enum: ['D', 'E', 'F'] }, polished: { type: 'boolean' } }
})
write('note.json', { type: 'object', additionalProperties: false, properties: { note: { type: 'string' } } })
write('report.txt', 'Clarity VS1')
by('registry', 'class', 'create', 'diamond', '--issuer', mine, '--schema', 'stone.json', '--metadata-schema', 'note.json', '--unique', 'serial', '--description', 'Passports of stones')
by('bank', 'class', 'create', 'money', '--reissuable')
const rough = create('mine', { serial: 'R-100', carat: 4.2 }, '--class', 'diamond')
const CUT = { serial: 'P-101', carat: 1.5, colour: 'D', polished: true }
const [stone] = by('mine', 'asset', 'split', rough, '--part', JSON.stringify(CUT), '--part', '{"serial": "P-102", "carat": 0.9}').assets
const copy = create('stranger', CUT)
by('lab', 'attest', 'revoke', by('lab', 'attest', 'asset', stone, '--data', '{"clarity": "VS2"}').transaction_id)
const certificate = by('lab', 'attest', 'asset', stone, '--data', '{"clarity": "VS1"}', '--attach', 'report.txt').transaction_id
const euro = create('bank', { name: 'EUR' }, '--class', 'money', '--to', `${buyer}:10000`)
by('bank', 'asset', 'issue', euro, '5000', '--to', buyer)
write('offer.json', by('mine', 'swap', 'offer', '--give', stone, '--get', `${euro}:9000`, '--with', buyer))
const swap = by('buyer', 'swap', 'accept', 'offer.json', '--give', `${euro}:9000`, '--get', stone).members.find(({ asset_id: id }) => id === euro).transaction_id
by('mine', 'asset', 'retire', euro, '1200')
const escrow = (amount) => by('buyer', 'escrow', 'create', euro, amount, '--to', lab, '--deadline', '2d').escrow
by('lab', 'escrow', 'claim', escrow('300'), '--amount', 'all')
escrow('500')

const SWAP = ['Jeweller gave 9 000 × EUR money to Mine A.', 'Mine A gave P-101 diamond to Jeweller.']
const page = await open('/explorer', { viewport: PHONE, bypassCSP: true })
const visit = (path) => page.goto(`${CAIRN_URL}/explorer/${path}`)

/** The texts of some elements, with times as TIME, and names without their keys and sources. */
const texts = (selector) => page.locator(selector).evaluateAll((all) => all.map((element) => {
  const clone = element.cloneNode(true)
  for (const party of clone.querySelectorAll('.party')) party.replaceWith(party.querySelector('.name'))
  for (const time of clone.querySelectorAll('time')) time.replaceWith('TIME')
  for (const block of clone.querySelectorAll('dd, dt, td, p, div, small, br')) block.before(' ')
  return clone.textContent.replace(/\s+/g, ' ').trim()
}))

test('pictures for the manual', { skip: !PICTURES }, async () => {
  await picture('home', '/explorer', 900)
  await picture('asset', `/explorer/assets/${stone}`, 1220)
  await picture('account', `/explorer/keys/${buyer}`, 1215)
  await picture('receipt', `/explorer/receipts/${swap}`, 940)
})

test('an asset has its class, issuer, parents and statements, and its copy has a warning', async () => {
  await visit(`assets/${stone}`)
  assert.deepEqual(await texts('.origin dd, .warning'), ['diamond version 1, declared by Registry', 'Mine A', 'TIME'])
  assert.deepEqual(await texts('.tree .asset'), ['R-100'])
  const [revoked, valid] = await texts('.statements > li')
  assert.match(revoked, /^Laboratory stated: clarity VS2 .* Revoked on TIME/)
  assert.match(valid, /^Laboratory stated: clarity VS1 File report.txt, 13 bytes .* not revoked$/)
  await visit(`assets/${rough}`)
  assert.deepEqual(await texts('.tree .asset, .notice b'), ['Retired.', 'P-101', 'P-102'])
  for (const kind of ['assets', 'transactions', 'receipts']) {
    await visit(`${kind}/${copy}`)
    assert.match((await texts('.warning'))[0], /^P-101 has no class\. Anybody can/, kind)
  }
})

test('issues, retirements and escrows read as such, and change is no payment', async () => {
  await visit(`assets/${euro}`)
  assert.deepEqual(await texts('.supply'), ['Issued 15 000 Retired 1 200 Circulating 13 800 Holders 4'])
  assert.deepEqual((await texts('.owners li')).map((it) => it.replace(/cairn1\w+/g, '')), ['Mine A 7 800', 'Jeweller 5 200', 'In escrow from Jeweller for Laboratory until TIME 500', 'Laboratory 300'])
  assert.deepEqual(await texts('.provenance .effect'), [
    'Jeweller put 500 × EUR money in escrow for Laboratory until TIME.',
    'Laboratory claimed 300 × EUR money from the escrow of Jeweller.',
    'Jeweller put 300 × EUR money in escrow for Laboratory until TIME.',
    'Mine A retired 1 200 × EUR money.',
    ...SWAP.toReversed(),
    'Bank issued another 5 000 × EUR money to Jeweller.',
    'Bank issued 10 000 × EUR money to Jeweller.'
  ])
})

test('a swap is one event in lists, on its page and on paper', async () => {
  const line = '.lines li:has-text("Swap")'
  for (const [path, part] of [['', line], ['transactions', line], ['transactions?class=Diamond', line], [`transactions/${swap}`, '.event'], [`receipts/${swap}`, '.receipt']]) {
    await visit(path)
    assert.deepEqual([await page.locator(part).count(), (await texts(`${part} .effect`)).sort()], [1, SWAP], path)
  }
  for (const whole of [mine, buyer, registry, stone, euro]) assert.ok((await texts('.receipt code')).includes(whole))
  assert.match((await page.pdf({ format: 'A4' })).toString('latin1'), /\/Count 1\b/)
})

test('a verdict says who gave what to whom, and that a copy has no class', async () => {
  for (const [id, parts] of [[swap, [buyer, mine, euro, '9.?000']], [copy, [stranger, 'no class|class none']]]) {
    await visit(`verify/${id}`)
    await page.locator('#genesis').setInputFiles(join(DATA, 'federation', 'genesis.json'))
    await page.locator('#verdict.yes').waitFor()
    for (const part of parts) assert.match((await texts('#verdict'))[0], new RegExp(part))
  }
})

test('a name has its key and source, and a later stranger does not replace it', async () => {
  const shop = key('shop')
  const shows = async (name, source) => {
    await visit(`keys/${shop}`)
    assert.equal(await page.locator('h1').textContent(), name ? `${name} ${short(shop)} (${source})` : short(shop))
  }
  const first = state('registry', shop, 'Shop')
  state('stranger', stranger, 'Registry')
  state('stranger', shop, 'Thief')
  await shows('Shop', `named by ${short(registry)}`)
  by('registry', 'attest', 'revoke', first)
  await shows()
  state('registry', shop, 'New shop')
  await shows('New shop', `named by ${short(registry)}`)
  state('shop', shop, `<img src=x>\u202e${'W'.repeat(99)}`)
  await shows(`<img src=x>⟨U+202E⟩${'W'.repeat(21)}…`, 'self-named')
  assert.equal(await page.locator('.statements > li').count(), 4)
  const warned = page.locator('.party', { hasText: 'another key had this name first' })
  assert.ok((await warned.locator('.name').getAttribute('href')).endsWith(`/keys/${stranger}`))
  await assertFitsAndIsAccessible(page)
})

test('an account has balances, a statement for a period, and a download', async () => {
  await visit(`keys/${buyer}`)
  assert.deepEqual(await texts('.holdings:not(.escrows) li'), ['EUR money not vouched for 5 200', 'EUR money not vouched for outgoing escrow 500', 'P-101 diamond not vouched for 1'])
  assert.equal(await page.locator('.movements').getByText('Swap', { exact: true }).count(), 1)
  await page.getByRole('link', { name: 'Account statement' }).click()
  await page.locator('[name=asset]').selectOption(euro)
  await page.getByRole('button', { name: 'Show' }).click()
  await page.waitForURL(/asset=/)
  const closing = '5 200 500 outgoing escrow'
  assert.deepEqual(await texts('.balances td'), ['EUR money', '0', closing])
  const [download] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name: 'Download' }).click()])
  const rows = readFileSync(await download.path(), 'utf8').trim().split('\r\n').map((row) => row.split(','))
  assert.deepEqual(rows.map((row) => `${row[2]} ${row[9]}`), [
    'kind own', 'opening 0', 'issued 10000', 'issued 15000', 'sent 6000', 'escrowed 5700', 'claimed 5700', 'escrowed 5200', 'closing 5200'
  ])
  await visit(`keys/${buyer}/statement?asset=${euro}&since=2999-01-01`)
  assert.deepEqual(await texts('.balances td, .movements'), ['EUR money', closing, closing])
})

test('short ids, names and hashes of files are found', async () => {
  const hash = createHash('sha256').update(readFileSync(join(DATA, 'report.txt'))).digest('hex')
  for (const [asked, target] of [[`${stone.slice(0, 8)}…${stone.slice(-4)}`, stone], [swap.slice(0, 11), swap], ['jeweller', buyer], [hash, certificate]]) {
    await visit(`search?q=${asked}`)
    assert.equal(await page.locator(`.lines li:has([href$="${target}"])`).count(), 1, asked)
  }
  await visit('search?q=Diamond/p-101')
  assert.equal(page.url(), `${CAIRN_URL}/explorer/assets/${stone}`)
})

test('an issuer creates and transfers an asset with the form of its class', async () => {
  const trial = await open('/explorer/try')
  await trial.locator('[name=class]').selectOption('diamond')
  await trial.getByRole('button', { name: 'Show its form' }).click()
  await trial.locator('#not-issuer').waitFor()
  by('registry', ...(await trial.locator('#not-issuer code').innerText()).split(' ').slice(1))
  await trial.getByLabel('colour').selectOption({ label: 'E' })
  await trial.getByLabel('polished').selectOption('false')
  await trial.getByLabel('note').fill('=1+1')
  for (const [serial, carat, outcome] of [
    ['007', '1,5', /carat: Write a number/], ['007', '0', /asset.data.carat/],
    ['p-101', '1', /is unique/], [' 007 ', '1.50', /^Committed/]
  ]) {
    await trial.locator('[data-field=serial]').fill(serial)
    await trial.locator('[data-field=carat]').fill(carat)
    await trial.locator('#create button').click()
    await trial.locator('#create .outcome').getByText(outcome).waitFor()
  }
  await trial.getByLabel('To the address').fill(mine)
  await trial.locator('#transfer button').click()
  await trial.locator('#transfer').getByRole('link', { name: 'See the asset' }).click()
  await trial.getByRole('link', { name: 'version 2' }).waitFor()
  assert.deepEqual(await trial.locator('.data dd').allInnerTexts(), ['1.50', 'E', 'false', '007', '=1+1'])
  await trial.context().close()
  await visit('classes/diamond?version=1')
  assert.deepEqual(await texts('.lines .what'), ['Version 2, current', 'Version 1'])
  await visit('classes/diamond')
  assert.deepEqual(await texts('.sheet tbody th a'), ['007', 'P-102', 'P-101', 'R-100'])
})

test('these pages fit on a phone, and have no fault for screen readers', async () => {
  for (const path of ['classes/diamond', `assets/${stone}`, `keys/${buyer}/statement`, 'try?class=diamond']) {
    await visit(path)
    await assertFitsAndIsAccessible(page)
  }
  await close(page)
})

test('a flag is on the first screen of a phone, however many statements are before it', async () => {
  const ring = create('mine', { name: 'Ring' })
  by('registry', 'class', 'create', 'stolen')
  for (let scan = 0; scan < 21; scan++) by('stranger', 'attest', 'asset', ring, '--data', `{"scan": ${scan}}`)
  for (const data of ['{"stolen": true}', '{"case": 4711}']) by('registry', 'attest', 'asset', ring, '--class', 'stolen', '--data', data)
  const phone = await open(`/explorer/assets/${ring}`, { viewport: PHONE, bypassCSP: true })
  assert.ok((await phone.locator('.stated .tag').boundingBox()).y < PHONE.height)
  assert.equal(await phone.locator('.statements > .classed').count(), 2)
  await assertFitsAndIsAccessible(phone)
  await phone.getByRole('link', { name: 'Read all' }).click()
  await phone.waitForURL(/class=stolen/)
  assert.equal(await phone.locator('.statements > li').count(), 2)
  await close(phone)
})
