// Green means good, now: copies, the past, recalls, refunds and verdicts. These stories have a validator of their own.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { summary } from '../../../node/rules/verifier/js/summary.mjs'
import { CAIRN, DATA, addresses, assertFitsAndIsAccessible, cairn, close, create, key, open, ownLedger } from './harness.mjs'

const root = await ownLedger('passports', 68)
const GENESIS = join(DATA, 'passports', 'genesis.json')
const SCREEN = { width: 390, height: 720 }

/** Signs a command. Each key in it becomes its address. */
const by = (name, line, ...rest) => cairn(...line.split(' ').map((word) => addresses.get(word) ?? word), ...rest, '--key', `${name}.key`)
const [guild, pit, forger, shop, client] = ['Guild', 'Pit', 'Forger', 'Shop', 'Client'].map(key)
for (const [about, name] of [[pit, 'Pit'], [shop, 'Shop'], [client, 'Client']]) by('Guild', `attest key ${about} --name ${name}`)
by('Guild', `class create gem --unique serial --issuer ${pit} --authority ${guild}`)
by('Guild', `class create mwh --decimals 3 --issuer ${pit}`)

const read = async (path) => (await fetch(`${root}/api/v2/${path}`)).json()
const visit = (path) => open(`/explorer/${path}`, { root, viewport: SCREEN, bypassCSP: true })
const gem = (serial) => create('Pit', { serial }, '--class', 'gem')
const power = (name, amount) => create('Pit', { name }, '--class', 'mwh', '--amount', amount)
const parts = (...serials) => serials.flatMap((serial) => ['--part', JSON.stringify({ serial })])
const pay = (name, asset, to, amount) => by(name, `asset transfer --asset ${asset} --to ${to}:${amount}`).transaction_id

/** The text that a phone shows without scrolling, and whether any of it is green. */
async function firstScreen (path) {
  const page = await visit(path)
  await assertFitsAndIsAccessible(page)
  const screen = await page.evaluate(() => {
    const isSeen = (it) => it.getBoundingClientRect().bottom <= innerHeight
    const isGreen = (it) => getComputedStyle(it).color === 'rgb(23, 105, 63)'
    // biome-ignore lint/performance/useDomNodeTextContent: only the rendered text counts
    const text = [...document.querySelector('main').children].filter(isSeen).map((it) => it.innerText).join(' ')
    return { text: text.replace(/\s+/g, ' '), isGreen: [...document.querySelectorAll('main *')].filter(isSeen).some(isGreen) }
  })
  await close(page)
  return screen
}

async function textsOf (path, selector) {
  const page = await visit(path)
  const texts = await page.locator(selector).allInnerTexts()
  await close(page)
  return texts.map((text) => text.replace(/\s+/g, ' ').trim())
}

/** Chooses a file as a person does: by a click. */
async function choose (page, input, path) {
  const [chooser] = await Promise.all([page.waitForEvent('filechooser'), page.locator(input).click()])
  await chooser.setFiles(path)
}

test('an original is not called a copy because its forger was first', async () => {
  const STONE = { serial: 'P-2002-B' }
  const [early, late] = [['Forger', 'early'], ['Shop', 'late']].map(([name, kind]) => {
    by(name, `class create ${kind} --unique serial`)
    return create(name, STONE, '--class', kind)
  })
  for (const id of [early, late]) assert.deepEqual(await textsOf(`assets/${id}`, '.warning.copy'), [])
})

test('a copy never has the first screen of the original, whatever names its forger gives', async () => {
  const STONE = { serial: 'P-1001-A', carat: 1.5 }
  by('Forger', 'class create gems --unique serial')
  by('Client', `attest key ${forger} --name Pit.`)
  // The forger is even first, and a member has named the forger's key.
  const copy = create('Forger', STONE, '--class', 'gems')
  const member = join('passports', 'members', 'validator-0')
  by(member, `attest key ${forger} --name Customer`)
  const [real, classless] = [create('Pit', STONE, '--class', 'gem'), create('Forger', STONE)]
  const unendorsed = await firstScreen(`assets/${real}`)
  assert.match(unendorsed.text, /^P-1001-A gem issued by Pit .* In force, but not vouched for\./)
  assert.deepEqual([unendorsed.isGreen, unendorsed.text.includes('copy')], [false, false])

  by(member, `policy vote --class-maker ${guild}`)
  const endorsed = await firstScreen(`assets/${real}`)
  assert.match(endorsed.text, /^P-1001-A gem issued by Pit .* In force\. A key that the members have elected/)
  assert.equal(endorsed.isGreen, true)
  for (const [id, said] of [[copy, /^P-1001-A gems issued by .* This may be a copy\. .* P-1001-A gem .*not vouched for/], [classless, /^P-1001-A no class issued by .* has no class/]]) {
    const { text, isGreen } = await firstScreen(`assets/${id}`)
    assert.match(text, said)
    assert.equal(isGreen, false)
  }
  assert.match((await textsOf(`receipts/${copy}`, '.receipt'))[0], /This may be a copy.* No member of the federation vouches for gems/)

  // A member signs the version that closes a class.
  by(member, 'class close gems --yes')
  const closed = await firstScreen(`assets/${copy}`)
  assert.deepEqual([closed.isGreen, closed.text.includes('The members have closed its class')], [false, true])
})

test('a recall is called a recall on the lot and on each part, beside a freeze of its own', async () => {
  const lot = gem('R-1')
  const [stolen, half] = by('Pit', `asset split ${lot}`, ...parts('R-1-A', 'R-1-B')).assets
  const [quarter] = by('Pit', `asset split ${half}`, ...parts('R-1-C')).assets
  by('Guild', `authority freeze --asset ${stolen} --reason Stolen`)
  by('Guild', `authority freeze --asset ${lot} --descendants --reason Conflict`)
  const alerts = async (id) => (await textsOf(`assets/${id}`, '.alert')).map((text) => text.replace(/ (It|The) .* Reason: (\w+).*/, ': $2'))
  assert.deepEqual(await alerts(stolen), ['Frozen: Stolen', 'Made from a recalled asset: Conflict'])
  for (const id of [lot, half, quarter]) assert.deepEqual(await alerts(id), ['Recalled: Conflict'])
  assert.deepEqual(await textsOf(`assets/${lot}`, '.tree .stop, .act h3'), ['frozen', 'recalled', 'recalled', 'Recalled by the authority'])
})

test('the past says that it is the past, and what holds now', async () => {
  const lot = gem('R-2')
  const [part] = by('Pit', `asset split ${lot}`, ...parts('R-2-A')).assets
  const { height } = (await read(`assets/${part}`)).created
  by('Guild', `authority freeze --asset ${lot} --descendants --reason Conflict`)
  const { text, isGreen } = await firstScreen(`assets/${part}?as_of=${height}`)
  assert.match(text, new RegExp(`^This is the past: the ledger after block ${height}.* Its present status is recalled\\. It was in force then\\.`))
  assert.equal(isGreen, false)
  for (const path of [`keys/${pit}`, 'classes/gem', 'assets']) assert.equal((await textsOf(`${path}?as_of=${height}`, '.past')).length, 1, path)
  const page = await visit(`assets/${part}?as_of=${height}`)
  await page.getByRole('link', { name: 'Show the present' }).click()
  await page.getByRole('heading', { name: 'Recalled', exact: true }).waitFor()
  await close(page)
})

test('a tree has the sum of each holder, and an escrow as an escrow', async () => {
  const lot = power('January', '10')
  const [part] = by('Pit', `asset split ${lot}:10 --amount 10 --part {"name":"Week"}`).assets
  for (let times = 0; times < 3; times++) pay('Pit', part, shop, '1.5')
  by('Pit', `escrow create ${part} 2 --to ${client} --deadline 2d`)
  const [holders] = await textsOf(`assets/${lot}`, '.tree small')
  assert.match(holders, /^4\.500 with Shop; 3\.500 with Pit; 2\.000 in escrow from Pit for Client until [^;]+$/)
})

test('all descendants are on pages, and no other asset is', async () => {
  const lot = gem('R-3')
  const made = []
  for (let parent = lot; made.length < 45; parent = made.at(-15)) {
    made.push(...by('Pit', `asset split ${parent}`, ...parts(...Array.from({ length: 15 }, (_, at) => `R-3-${made.length + at}`))).assets)
  }
  const page = await visit(`assets/${lot}`)
  const listed = () => page.locator('.tree li > .asset:first-child').evaluateAll((all) => all.map((it) => it.href.split('/').at(-1)))
  const first = await listed()
  await page.getByRole('link', { name: 'More parts' }).click({ timeout: 5000 })
  await page.getByRole('heading', { name: 'Made into, continued' }).waitFor()
  assert.deepEqual([...first, ...await listed()].sort(), made.toSorted())
  await assertFitsAndIsAccessible(page)
  await close(page)
  assert.equal((await fetch(`${root}/explorer/assets/${made[1]}?parts=${made[0]}`)).status, 400)
})

test('a refund names its payment, and a transfer that only claims to be one is none', async () => {
  const asset = power('February', '10')
  const payment = pay('Pit', asset, shop, '4')
  const claim = by('Shop', `asset transfer --asset ${asset} --to ${pit}:1 --metadata {"reverses":"${payment}"}`).transaction_id
  pay('Pit', asset, shop, '1')
  const refund = by('Shop', `asset reverse ${payment}`).transaction_id
  by('Shop', `attest asset ${asset} --data {"reverses":"${payment}"}`)
  for (const [id, title] of [[refund, 'Refund'], [claim, 'Transferred']]) assert.deepEqual(await textsOf(`transactions/${id}`, 'h1'), [title])
  for (const path of [`transactions/${refund}`, `receipts/${refund}`, `keys/${pit}/statement?asset=${asset}`]) {
    const [text] = await textsOf(path, 'main')
    assert.deepEqual(text.match(/refund of the payment \w+/g), [`refund of the payment ${payment.slice(0, 8)}`], path)
  }
  assert.deepEqual(await textsOf(`assets/${asset}`, '.statements > li'), [])
})

test('an allowance says what is left of it, a replaced key who signs for it, and the verifier agrees with the command', async () => {
  const asset = power('March', '10')
  const refund = by('Client', `asset reverse ${pay('Pit', asset, client, '1')}`).transaction_id
  pay('Pit', asset, client, '8')
  const allowance = by('Client', `asset allowance give ${asset} 5 --spender ${shop} --deadline 2d`).transaction_id
  const use = by('Shop', `asset allowance use ${allowance} --to ${shop} --amount 2`).transaction_id
  assert.match((await textsOf(`keys/${shop}`, '.act'))[0], /^Allowance given Client allowed Shop to transfer 5\.000 × March .* Now 3\.000 of that is left/)
  by('Client', 'key replace --successor Client-2.key')
  const [text] = await textsOf(`transactions/${allowance}`, 'main')
  assert.deepEqual([text.includes('ended by the replacement'), text.includes('not revoked')], [true, false])
  const page = await visit(`keys/${client}`)
  const replacement = (await page.locator('.replaced .id').getAttribute('href')).split('/').at(-1)
  await close(page)
  for (const [id, row] of [[refund, 'repays'], [allowance, 'allowed'], [use, 'given'], [replacement, 'replaced']]) {
    const receipt = await read(`transactions/${id}/receipt`)
    const said = execFileSync(CAIRN, ['verify', 'receipt', '-', '--trust', GENESIS], { input: JSON.stringify(receipt), encoding: 'utf8', stdio: 'pipe' })
    const rows = summary(receipt)
    assert.ok(rows.some(([name]) => name === row), row)
    for (const [name, text] of rows) assert.ok(said.includes(`${name.padEnd(13)}${text}\n`), `${name}: ${text}\n${said}`)
  }
})

test('the verifier has the amount, the class and the purpose of a certificate', async () => {
  const asset = power('April', '12')
  const id = by('Pit', `asset retire ${asset} 10 --metadata`, '{"purpose": "Office 2027", "meter": 12345678901234567890}').transaction_id
  const page = await visit(`verify/${id}`)
  await choose(page, '#genesis', GENESIS)
  const text = (await page.locator('#verdict.yes').innerText()).replace(/\s+/g, ' ')
  for (const part of [`retired 10.000 mwh by ${pit}`, `mwh, version 1, declared by ${guild}`, 'purpose: Office 2027', 'meter: 12345678901234567890']) {
    assert.ok(text.includes(part), `${part}: ${text}`)
  }
  await close(page)
})

test('a receipt that is changed and chosen again proves nothing', async () => {
  const receipt = JSON.stringify(await read(`transactions/${power('May', '7')}/receipt`))
  const file = join(DATA, 'chosen-twice.json')
  writeFileSync(file, receipt)
  const page = await visit('verify')
  await choose(page, '#genesis', GENESIS)
  await choose(page, '#receipt', file)
  await page.getByText('Proven').waitFor()
  writeFileSync(file, receipt.replace('\\"7000\\"', '\\"9000\\"'))
  await choose(page, '#receipt', file)
  await page.getByText('This proves nothing').waitFor({ timeout: 5000 })
  await close(page)
})

test('nobody takes a refused double spend for a payment', async () => {
  const asset = power('June', '1')
  const spends = [shop, guild].map((to) => by('Pit', `asset transfer --asset ${asset} --to ${to}:1 --dry-run`))
  const headers = { 'content-type': 'application/json' }
  await fetch(`${root}/api/v2/transactions`, { method: 'POST', headers, body: JSON.stringify(spends) })
  const { id } = spends[1]
  for (const path of [`transactions/${id}`, `receipts/${id}`]) {
    const { text, isGreen } = await firstScreen(path)
    assert.match(text, /It has paid, created and changed nothing/)
    assert.equal(isGreen, false)
  }
  const page = await visit(`verify/${id}`)
  await choose(page, '#genesis', GENESIS)
  assert.match(await page.locator('#verdict.no').innerText(), /^Refused/)
  await close(page)
})
