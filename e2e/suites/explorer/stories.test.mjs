// What people do with the explorer of a running federation: look, prove, try.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import jsQR from 'jsqr'
import { CAIRN_URL, DATA, DESK, PHONE, SMALL, addresses, assertFitsAndIsAccessible, browser, cairn, close, create, key, open, transfer } from './harness.mjs'
import { PREFIX, startProxy } from './proxy.mjs'

const HOSTILE = {
  name: '"><img src=x onerror=alert(1)>',
  '<script>alert(1)</script>': 'javascript:alert(1)',
  hidden: 'invoice\u202egpj.exe',
  long: 'x'.repeat(60_000),
  ['W'.repeat(200)]: 'ab'.repeat(32)
}

let ledger
let proxy

/** Sends two transfers of one output together. Returns the report on the one that a block refuses. */
async function refusedTransfer (owner, recipients) {
  const asset = create('alice', { name: 'Sold twice' })
  const transfers = recipients.map((to) => {
    writeFileSync(join(DATA, 'prepared.json'), JSON.stringify(cairn('tx', 'prepare', '--owner', owner, '--asset', asset, '--to', to)))
    return cairn('tx', 'sign', 'prepared.json', '--key', 'alice.key')
  })
  const options = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(transfers) }
  const reports = await (await fetch(`${CAIRN_URL}/api/v2/transactions?wait=committed`, options)).json()
  return reports.find(({ status }) => status === 'refused')
}

before(async () => {
  const [alice, bob, carol] = ['alice', 'bob', 'carol'].map(key)
  const shares = create('alice', { name: 'Solar roof 12', unit: 'kWh' }, '--amount', '1000')
  transfer('alice', shares, `${bob}:300`, `${carol}:250`)
  const last = transfer('bob', shares, `${carol}:120`).transaction_id
  transfer('carol', shares, `${alice}:370`)
  const joint = create('alice', { name: 'Boat', crew: { 'a name that is much longer than most names of fields are': 1 } }, '--to', `2 of ${alice},${bob},${carol}`)
  ledger = { joint, alice, bob, shares, last, hostile: create('alice', HOSTILE) }
  proxy = await startProxy(CAIRN_URL)
})

after(() => proxy?.stop())

const pages = () => [
  '/explorer', '/explorer/blocks', '/explorer/blocks/2', '/explorer/federation', '/explorer/search?q=solar',
  `/explorer/assets/${ledger.shares}`, `/explorer/assets/${ledger.hostile}`, `/explorer/assets/${ledger.joint}`, `/explorer/keys/${ledger.alice}`,
  `/explorer/transactions/${ledger.last}`, `/explorer/receipts/${ledger.last}`, `/explorer/receipts/${ledger.hostile}`,
  '/explorer/try', `/explorer/verify/${ledger.last}`
]

/** Opens the page that writes, and returns it with the public key of the browser. */
async function openTrial (root) {
  const page = await open('/explorer/try', { root })
  await page.locator('#trial').waitFor()
  const own = await page.locator('#public-key').innerText()
  addresses.set(own, await page.locator('#address').innerText())
  return [page, own]
}

async function fillPayment (page, amount) {
  await page.locator('#transfer option').waitFor({ state: 'attached' })
  await page.getByLabel('To the address').fill(ledger.bob)
  await page.locator('#transfer [name=amount]').fill(String(amount))
}

/** Submits the payment, and returns the outcome that the page shows. */
async function submitPayment (page) {
  await page.locator('#transfer').evaluate((form) => form.requestSubmit())
  await page.locator('#transfer button:enabled').waitFor({ timeout: 120_000 })
  return page.locator('#transfer .outcome').innerText()
}

/** The shares of an asset that its page shows for one owner. */
async function balance (asset, owner) {
  const page = await (await fetch(`${CAIRN_URL}/explorer/assets/${asset}`)).text()
  return Number(page.match(`data-owners="${owner}" data-amount="(\\d+)"`)?.[1] ?? 0)
}

test('from the address of a validator to an asset, its owner and a transaction', async () => {
  const page = await open('/')
  await page.getByRole('searchbox').fill('solar')
  await page.getByRole('searchbox').press('Enter')
  await page.getByRole('link', { name: 'Solar roof 12' }).first().click()
  assert.equal(page.url(), `${CAIRN_URL}/explorer/assets/${ledger.shares}`)
  assert.equal(await page.locator('.provenance > li').count(), 4)
  await page.locator('.owners .key').first().click()
  assert.deepEqual(await page.locator('h2').allInnerTexts(), ['Balances', 'Latest movements'])
  await page.getByRole('cell').getByRole('link').first().click()
  await page.getByText('committed').waitFor()
  await close(page)
})

test('owners of whom some have to sign are not all needed', async () => {
  const page = await open(`/explorer/assets/${ledger.joint}`)
  assert.match(await page.locator('.owners').innerText(), /^2 of .*, .*, /)
  await close(page)
})

test('a new block appears without a reload', async () => {
  const page = await open('/explorer')
  create('alice', { name: 'Just now' })
  await page.getByRole('link', { name: 'Just now' }).waitFor()
  await close(page)
})

test('a receipt is verified against the genesis that a person trusts', async () => {
  const page = await open(`/explorer/transactions/${ledger.last}`)
  await page.getByRole('link', { name: 'Verify in this browser' }).click()
  const genesis = join(DATA, 'federation', 'genesis.json')
  const other = readFileSync(genesis, 'utf8').replace(/"name": *"dev"/, '"name": "vde"')
  await page.locator('#genesis').setInputFiles({ name: 'other.json', mimeType: 'application/json', buffer: Buffer.from(other) })
  await page.getByText('This proves nothing').waitFor()
  await page.locator('#genesis').setInputFiles(genesis)
  await page.getByText('Proven: the federation of dev decided this transaction').waitFor()
  await page.reload()
  await page.getByText('Proven').waitFor()
  await close(page)
})

test('a receipt is printed on one sheet, and its QR code leads back to it', async () => {
  const page = await open(`/explorer/transactions/${ledger.last}`, { colorScheme: 'dark', bypassCSP: true })
  await page.getByRole('link', { name: 'Receipt to print' }).click()
  await page.getByRole('button', { name: 'Print' }).waitFor()
  await page.emulateMedia({ media: 'print' })
  const picture = await page.getByRole('img', { name: 'QR code' }).screenshot()
  const [pixels, width, height] = await page.evaluate(async (bytes) => {
    const image = await createImageBitmap(new Blob([Uint8Array.from(bytes)]))
    const canvas = new OffscreenCanvas(image.width, image.height).getContext('2d')
    canvas.drawImage(image, 0, 0)
    return [[...canvas.getImageData(0, 0, image.width, image.height).data].join(), image.width, image.height]
  }, [...picture])
  const read = jsQR(Uint8ClampedArray.from(pixels.split(',')), width, height, { inversionAttempts: 'dontInvert' })
  assert.equal(read?.data, `${CAIRN_URL}/explorer/receipts/${ledger.last}`)
  assert.match((await page.pdf({ format: 'A4' })).toString('latin1'), /\/Count 1\b/)
  await close(page)
})

test('the verifier works as a file, without a network', async () => {
  const context = await browser.newContext({ offline: true })
  const page = await context.newPage()
  await page.goto(new URL('../../../docs/verify.html', import.meta.url).href)
  const buffer = Buffer.from(await (await fetch(`${CAIRN_URL}/api/v2/transactions/${ledger.last}/receipt`)).arrayBuffer())
  await page.locator('#receipt').setInputFiles({ name: 'receipt.json', mimeType: 'application/json', buffer })
  await page.locator('#genesis').setInputFiles(join(DATA, 'federation', 'genesis.json'))
  await page.getByText('Proven').waitFor()
  await context.close()
})

test('a key is made in the browser, an asset created and a part of it transferred', async () => {
  const page = await open('/explorer/try')
  const form = page.locator('#create')
  for (const data of ['{"size": 1e999}', '{"a": 1, "a": 2}', '[1]', '{']) {
    await form.getByLabel('Data').fill(data)
    await form.getByRole('button').click()
    await form.locator('.failed').waitFor()
  }
  await form.getByLabel('Data').fill('{"name": "Lamp ü 漢", "price": 249.5}')
  await form.locator('[name=amount]').fill('10')
  await form.getByRole('button').click()
  await page.getByText('Committed in block').waitFor()
  const gift = page.locator('#transfer')
  await gift.getByLabel('To the address').fill(ledger.bob)
  await gift.locator('[name=amount]').fill('4')
  await gift.getByRole('button').click()
  await page.getByText('"operation": "TRANSFER"').waitFor()
  await gift.getByRole('link', { name: 'See the asset' }).click()
  await page.getByRole('heading', { name: 'Lamp ü 漢' }).waitFor()
  assert.deepEqual(await page.locator('.owners .amount').allInnerTexts(), ['6', '4'])
  await close(page)
})

test('a transfer needs an amount, and an address or a key that the ledger has seen', async () => {
  const [page, own] = await openTrial()
  const [other, stranger] = await openTrial()
  const address = addresses.get(stranger)
  const asset = create('alice', { name: 'Careful' }, '--to', `${own}:100`)
  await page.reload()
  const mistyped = address.slice(0, -1) + (address.endsWith('q') ? 'p' : 'q')
  for (const [to, amount, outcome, left] of [
    [ledger.bob, '', /Write the amount/, 100], [stranger, 5, /never seen this key/, 100], [mistyped, 5, /checksum/, 100],
    [address, 5, /^Committed/, 95], [stranger, 5, /^Committed/, 90]
  ]) {
    await fillPayment(page, amount)
    await page.getByLabel('To the address').fill(to)
    assert.match(await submitPayment(page), outcome)
    assert.equal(await balance(asset, own), left)
  }
  const { chain_id: chain } = await (await fetch(`${CAIRN_URL}/api/v2/status`)).json()
  assert.equal(JSON.parse(await page.locator('#signed').innerText()).metadata.$cairn.chain, chain)
  await Promise.all([page, other].map(close))
})

test('equal payments from several tabs at the same moment are all made', async () => {
  const [page, own] = await openTrial()
  const asset = create('alice', { name: 'Tabs' }, '--to', `${own}:100`)
  const tabs = await Promise.all([1, 2, 3, 4].map(() => page.context().newPage()))
  for (const tab of tabs) {
    await tab.goto(page.url())
    await fillPayment(tab, 5)
  }
  for (const outcome of await Promise.all(tabs.map(submitPayment))) assert.match(outcome, /^Committed/)
  assert.deepEqual([await balance(asset, own), await balance(asset, ledger.bob)], [80, 20])
  await close(page)
})

test('a payment whose answers are lost is made once', async () => {
  const [page, own] = await openTrial(proxy.url)
  const asset = create('alice', { name: 'Lost' }, '--to', `${own}:100`)
  await page.reload()
  for (const [index, faults] of [[0], [502], [504, 429, 0]].entries()) {
    proxy.posted.length = 0
    proxy.faults.push(...faults)
    await fillPayment(page, 5)
    assert.match(await submitPayment(page), /^Committed/)
    assert.deepEqual([new Set(proxy.posted).size, await balance(asset, ledger.bob)], [1, 5 * (index + 1)], `${faults}`)
  }
  await page.context().close()
})

test('a payment is chosen from all outputs that the key owns alone', async () => {
  const [page, own] = await openTrial()
  const asset = create('alice', { name: 'W'.repeat(200) }, '--to', `${ledger.alice}:1800`, '--to', `${own}+${ledger.alice}:7000`)
  // They fill a page of the API.
  for (let round = 0; round < 5; round++) transfer('alice', asset, ...new Array(200).fill(`${own}:1`))
  transfer('alice', asset, `${own}:800`)
  await page.setViewportSize(SMALL)
  await page.reload()
  assert.match(await page.locator('#transfer option').textContent(), /, 1800 of them$/)
  for (const [amount, outcome, paid] of [
    [1801, /has 1800 shares/, 0], [1000, /can move only 984/, 0], [500, /^Committed/, 500], [185, /^Committed/, 685]
  ]) {
    await fillPayment(page, amount)
    assert.match(await submitPayment(page), outcome)
    assert.equal(await balance(asset, ledger.bob), paid)
  }
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth))
  await close(page)
})

test('pages, redirects and the cookie work below a prefix', async () => {
  const page = await open('/', { root: proxy.url })
  assert.equal(page.url(), `${proxy.url}/explorer`)
  for (const path of pages()) {
    await page.goto(proxy.url + path)
    const targets = await page.locator('[href], [src], form').evaluateAll((all) => all.map((it) => it.href ?? it.src ?? it.action))
    assert.deepEqual(targets.filter((target) => target.startsWith('http') && !target.startsWith(`${proxy.url}/`)), [], path)
  }
  await page.goto(`${proxy.url}/explorer/receipts/${ledger.last}`)
  await page.locator('figcaption').getByText(page.url()).waitFor()
  await page.getByRole('searchbox').fill(ledger.shares)
  await page.getByRole('searchbox').press('Enter')
  await page.waitForURL(`${proxy.url}/explorer/assets/${ledger.shares}`)
  await page.goto(`${proxy.url}/explorer/sign-in`)
  await page.getByLabel('API key or token').fill('t'.repeat(6000))
  await page.getByRole('button', { name: 'Sign in' }).click()
  await page.waitForURL(`${proxy.url}/explorer`)
  const cookies = (await page.context().cookies()).map(({ value, path, secure }) => [value.length, path, secure])
  assert.deepEqual(cookies.sort(), [[16, `${PREFIX}/`, true], [2000, `${PREFIX}/`, true], [4000, `${PREFIX}/`, true]])
  await close(page)
})

test('the page of the API sends its requests below a prefix', async () => {
  const page = await open('/api/v2/docs/', { root: proxy.url })
  await page.locator('[data-path="/api/v2/status"]').click()
  await page.getByRole('button', { name: 'Try it out' }).click()
  const [answer] = await Promise.all([page.waitForResponse(/status$/), page.getByRole('button', { name: 'Execute' }).click()])
  assert.deepEqual([answer.url(), answer.status()], [`${proxy.url}/api/v2/status`, 200])
  await close(page)
})

test('long words, large amounts, many owners and refusals fit on a phone', async () => {
  const { alice, bob, hostile } = ledger
  const [word, crowd] = ['W'.repeat(200), [alice, ...[...'defghijk'].map(key)]]
  const wide = create('alice', { name: word }, '--to', `2 of ${crowd}:4000000000000000000`, '--to', `${alice}:5000000000000000000`)
  const refused = await refusedTransfer(alice, [bob, crowd[1]])
  const paths = [
    ...[wide, hostile].map((id) => `assets/${id}`),
    ...[wide, hostile, refused.id].flatMap((id) => [`transactions/${id}`, `receipts/${id}`, `verify/${id}`]),
    '', `keys/${alice}`, `blocks/${refused.height}`, `search?q=${word}`, `search?${word}`, `search?q=asset.${word}`
  ]
  const page = await open(`/explorer/verify/${wide}`)
  await page.locator('#genesis').setInputFiles(join(DATA, 'federation', 'genesis.json'))
  await page.getByText('Proven').waitFor()
  for (const path of paths) {
    await page.goto(`${CAIRN_URL}/explorer/${path}`)
    if (path.startsWith('verify')) await page.getByText(path.endsWith(refused.id) ? 'Refused: the federation' : 'Proven').waitFor()
    for (const viewport of [PHONE, SMALL]) {
      await page.setViewportSize(viewport)
      const needs = await page.evaluate(() => document.documentElement.scrollWidth)
      assert.ok(needs <= viewport.width, `${path}: ${needs} pixels at ${viewport.width}`)
    }
  }
  await page.context().close()
})

test('all pages fit on a phone, in the light and in the dark, and have no fault for screen readers', async () => {
  const page = await open('/explorer', { bypassCSP: true })
  for (const path of pages()) {
    await page.goto(CAIRN_URL + path)
    for (const [viewport, colorScheme] of [[PHONE, 'light'], [DESK, 'dark'], [SMALL, 'dark']]) {
      await page.setViewportSize(viewport)
      await page.emulateMedia({ colorScheme })
      await assertFitsAndIsAccessible(page)
    }
  }
  await close(page)
})

test('pages are read without scripts', async () => {
  for (const path of pages().slice(0, -2)) {
    const page = await open(path, { javaScriptEnabled: false })
    assert.ok((await page.locator('main').innerText()).length > 100, path)
    await close(page)
  }
})
