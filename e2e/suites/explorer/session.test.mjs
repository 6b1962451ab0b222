// A ledger with API keys: what ends with a session, what an open page shows, and what Edit and Try sign.
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { CAIRN, DATA, PHONE, addresses, assertFitsAndIsAccessible, cairn, create, key, open, ownLedger } from './harness.mjs'

const WAIT_MS = 25_000
const root = await ownLedger('session', 80)
execFileSync(CAIRN, ['dev', 'stop', '--data-dir', join(DATA, 'session')], { stdio: 'ignore' })
const home = join(DATA, 'session', 'validator-0')
const credentials = Object.fromEntries(['admin', 'first', 'second', 'leaver'].map((name) => {
  const text = execFileSync(CAIRN, ['key', 'api', '--name', name], { encoding: 'utf8' })
  return [name, { secret: text.match(/cairn_\w+/)[0], line: text.match(/\w+ = \{.*\}/)[0] }]
}))
const writeCredentials = () => writeFileSync(join(home, 'api-keys.toml'), Object.values(credentials).map((it) => `${it.line}\n`).join(''))
writeCredentials()
appendFileSync(join(home, 'cairn.toml'), '\n[api.keys]\nfile = "api-keys.toml"\n')
const node = spawn(CAIRN, ['node', '--config', join(home, 'cairn.toml')], { stdio: 'ignore' })
process.on('exit', () => node.kill('SIGKILL'))
after(() => node.kill() && once(node, 'exit'))
process.env.CAIRN_API_KEY = credentials.admin.secret
const api = (path) => fetch(`${root}/api/v2/${path}`, { headers: { authorization: `Bearer ${credentials.admin.secret}` } })
const read = async (path) => (await api(path)).json()
while (node.exitCode === null && !(await api('blocks').catch(() => {}))?.ok) await setTimeout(100)

const by = (name, line, ...rest) => cairn(...line.split(' '), ...rest, '--key', `${name}.key`)
const [clerk, auditor, insurer, outsider] = ['Clerk', 'Auditor', 'Assessor', 'Outsider'].map((name) => {
  const made = key(name)
  by(name, 'reader publish')
  return made
})
by('Clerk', `class create file --records --authority ${clerk} --authority-may freeze`)
// Only the assets of a class for which somebody vouches are green.
by('session/members/validator-0', `class create gem --issuer ${clerk} --authority ${clerk} --authority-may freeze`)
const record = (name, ...rest) => create('Clerk', { name, note: 'old', fee: 'Secret fee' }, '--class', 'file', ...rest)
const revisionOf = async (id) => (await read(`records/${id}`)).revision

async function signIn (page, name) {
  await page.goto(`${root}/explorer/sign-in`)
  await page.getByLabel('API key or token').fill(credentials[name].secret)
  await page.getByRole('button', { name: 'Sign in' }).click()
  await page.waitForURL(`${root}/explorer`)
}

/** A browser in which somebody has signed in. */
async function browse (t, name = 'first') {
  const page = await open('/explorer/sign-in', { root, viewport: PHONE, bypassCSP: true })
  page.context().setDefaultTimeout(WAIT_MS)
  t.after(async () => {
    await page.context().close()
    assert.deepEqual(page.faults.filter((it) => !it.startsWith('Failed to load resource')), [])
  })
  await signIn(page, name)
  return page
}

async function tabOf (page, path) {
  const tab = await page.context().newPage()
  await tab.goto(`${root}/${path}`)
  return tab
}

async function signOut (page) {
  await page.goto(`${root}/explorer/sign-in`)
  await page.getByRole('button', { name: 'Sign out' }).click()
  await page.waitForURL(`${root}/explorer`)
}

const asksToSignIn = (page) => page.getByLabel('API key or token').waitFor()
const stored = (page) => page.evaluate(() => [localStorage, sessionStorage].flatMap(Object.keys))

async function loadKey (page, name) {
  await page.getByLabel('Load your key file').setInputFiles(join(DATA, `${name}.key`))
  await page.getByText('You sign as').waitFor()
}

async function editor (page, id, name = 'Clerk') {
  const tab = await tabOf(page, `explorer/try?record=${id}`)
  await loadKey(tab, name)
  return tab
}

async function submit (page, form) {
  await page.locator(`${form} > button`).click()
  await page.locator(`${form} > button:enabled`).waitFor()
  return page.locator(`${form} > .outcome`).innerText()
}

async function save (page, note) {
  await page.locator('[data-field=note]').fill(note)
  return submit(page, '#edit')
}

test('after signing out, Back and other tabs show nothing of the ledger', async (t) => {
  const id = record('Private matter')
  const page = await browse(t)
  const tabs = [await tabOf(page, `explorer/assets/${id}/revisions`), await tabOf(page, `explorer/verify/${id}`)]
  for (const path of [`api/v2/records/${id}`, `explorer/assets/${id}`]) await page.goto(`${root}/${path}`)
  await signOut(page)
  for (let step = 0; step < 3; step++) {
    await page.goBack()
    assert.doesNotMatch(await page.content(), /Private matter/, page.url())
  }
  for (const tab of tabs) await asksToSignIn(tab)
})

test('the header signs out, also when the request does not arrive', async (t) => {
  const page = await browse(t)
  assert.doesNotMatch(await page.locator('header').innerText(), /Sign in/)
  await assertFitsAndIsAccessible(page)
  const tab = await tabOf(page, 'explorer/classes')
  await page.route('**/sign-in', (route) => route.abort())
  await page.getByRole('button', { name: 'Sign out' }).click()
  await asksToSignIn(tab)
})

test('a key file ends with its session, also in a tab that was frozen or elsewhere', async (t) => {
  const id = record('Signed by whom')
  const page = await browse(t)
  for (const end of [signOut, () => {}]) {
    await signIn(page, 'first')
    const [frozen, elsewhere] = [await editor(page, id), await editor(page, id)]
    await elsewhere.goto('about:blank')
    const devtools = await page.context().newCDPSession(frozen)
    await devtools.send('Page.setWebLifecycleState', { state: 'frozen' })
    await end(page)
    await signIn(page, 'second')
    await devtools.send('Page.setWebLifecycleState', { state: 'active' })
    await elsewhere.goBack()
    for (const tab of [frozen, elsewhere]) {
      await tab.getByLabel('Load your key file').waitFor()
      assert.equal(await save(tab, 'new'), 'Load your key file first.')
      await tab.close()
    }
  }
  assert.equal(await revisionOf(id), 1)
})

test('the keys that Try has made serve only their person, until she signs out', async (t) => {
  const page = await browse(t)
  const ownKey = async () => {
    await page.goto(`${root}/explorer/try`)
    return page.locator('#public-key').filter({ hasText: /\w/ }).innerText()
  }
  const own = await ownKey()
  assert.match(await submit(page, '#publish'), /^Committed/)
  const asset = `${root}/explorer/assets/${record('For the browser', '--seal', 'fee', '--for', own)}`
  await signIn(page, 'second')
  await page.goto(asset)
  await page.getByRole('button', { name: 'Open with a reader file' }).waitFor()
  assert.notEqual(await ownKey(), own)
  await signOut(page)
  await signIn(page, 'first')
  assert.equal(await ownKey(), own)
  await page.goto(asset)
  await page.getByText('Secret fee').waitFor()
  await page.getByRole('button', { name: 'Sign out' }).click()
  await page.getByText('you have not saved').waitFor()
  await page.getByRole('button', { name: 'Sign out' }).click()
  await asksToSignIn(page)
  assert.deepEqual(await stored(page), [])
})

test('Try keeps the key that an earlier release has stored', async (t) => {
  const page = await browse(t)
  const seed = Buffer.alloc(32, 1).toString('base64url')
  await page.evaluate((d) => localStorage.setItem('cairn-key', JSON.stringify({ d })), seed)
  await page.goto(`${root}/explorer/try`)
  await page.locator('#public-key').getByText('AKnL4NNf3DGWZJS6cPknBuEGnVsV4A4m5tgebLHaRSZ9').waitFor()
})

test('a revoked key ends open pages and key files', async (t) => {
  const id = record('Until revoked')
  const page = await browse(t, 'leaver')
  const tabs = [await editor(page, id), await tabOf(page, `explorer/assets/${id}`)]
  delete credentials.leaver
  writeCredentials()
  for (const tab of tabs) {
    await tab.getByText('was not accepted, or has expired').waitFor()
    assert.deepEqual(await stored(tab), [])
  }
})

const GREEN = 'rgb(23, 105, 63)'
const hasGreen = (page) => page.locator('main *').evaluateAll((all, green) => all.some((it) => getComputedStyle(it).color === green), GREEN)
const select = (page, part) => page.locator(part).first().evaluate((it) => getSelection().selectAllChildren(it))

test('pages of a paused validator lose their green, also with selected text', async (t) => {
  const page = await browse(t)
  const tabs = [await tabOf(page, 'explorer/federation'), await tabOf(page, `explorer/assets/${create('Clerk', { name: 'Opal' }, '--class', 'gem')}`)]
  await select(tabs[0], '#live p')
  for (const tab of tabs) assert.ok(await hasGreen(tab))
  node.kill('SIGSTOP')
  try {
    for (const tab of tabs) {
      await tab.getByText('What you see may be old').waitFor()
      assert.ok(!await hasGreen(tab))
    }
  } finally {
    node.kill('SIGCONT')
  }
  await assertFitsAndIsAccessible(tabs[1])
  for (const tab of tabs) {
    await tab.getByText('What you see may be old').waitFor({ state: 'detached' })
    assert.ok(await hasGreen(tab))
  }
})

test('an open page follows a freeze, or says that it is old', async (t) => {
  const id = create('Clerk', { name: 'Ruby' }, '--class', 'gem')
  const page = await browse(t)
  const [idle, selected] = [await tabOf(page, `explorer/assets/${id}`), await tabOf(page, `explorer/assets/${id}`)]
  await select(selected, '.verdict')
  by('Clerk', `authority freeze --asset ${id} --reason Stolen`)
  await idle.locator('.alert').getByText('Stolen').waitFor()
  await selected.getByText('What you see may be old').waitFor()
  assert.ok(!await hasGreen(selected))
})

test('the last validator that may not fail is a warning, and names stay whole on a phone', async (t) => {
  const page = await browse(t)
  const colours = await page.locator('.summary dd').evaluateAll((all) => all.map((it) => getComputedStyle(it).color))
  assert.notEqual(colours.at(-1), colours[0])
  await page.goto(`${root}/explorer/federation`)
  await page.setViewportSize({ width: 320, height: 568 })
  const lines = await page.locator('td bdi').first().evaluate((it) => Math.round(it.getBoundingClientRect().height / Number.parseFloat(getComputedStyle(it).lineHeight)))
  assert.equal(lines, 1)
  await assertFitsAndIsAccessible(page)
})

test('an edit keeps the readers that readers have added, and no others', async (t) => {
  const id = record('Granted', '--seal', 'fee', '--for', clerk)
  const page = await editor(await browse(t), id)
  const grant = (name, transaction, to, ...rest) => by(name, `reader grant ${transaction} --for ${to}`, ...rest)
  const readers = async () => (await read(`records/${id}`)).data.fee.readers.map((it) => it.reader).sort()
  grant('Clerk', id, auditor)
  grant('Outsider', id, outsider, '--reader-key', 'Clerk.reader')
  await page.getByLabel('Reader file').setInputFiles(join(DATA, 'Clerk.reader'))
  await page.getByText('The sealed fields are open').waitFor()
  const note = await page.locator('.sealing-note').innerText()
  assert.match(await save(page, 'second'), /^Saved as revision 2/)
  assert.deepEqual(await readers(), [clerk, auditor].sort())
  assert.match(note, new RegExp(`sealed for ${clerk}, ${auditor}\\. No reader has signed the grant for ${outsider}`))
  // The form is older than this grant.
  grant('Auditor', (await read(`records/${id}`)).revision_id, insurer)
  assert.match(await save(page, 'third'), /^Saved as revision 3/)
  assert.equal(by('Assessor', `open ${(await read(`records/${id}`)).revision_id}`).fields[0].value, 'Secret fee')
})

test('Edit saves once if answers are lost, and says failures in plain words', async (t) => {
  const id = record('Lost answer')
  const browser = await browse(t)
  const [page, twin, stranger] = [await editor(browser, id), await editor(browser, id), await editor(browser, id, 'Outsider')]
  assert.match(await save(stranger, 'mine'), /^Your key does not own this record/)
  await page.route('**/explorer/transactions?*', async (route) => {
    await route.fetch()
    await route.abort()
  }, { times: 2 })
  assert.match(await save(page, 'second'), /^Saved as revision 2/)
  assert.match(await save(twin, 'other'), /changed with your key/)
  await page.context().setOffline(true)
  assert.equal(await save(page, 'third'), 'This validator does not answer, and nothing was written. Try again.')
  await page.context().setOffline(false)
  assert.match(await save(page, 'third'), /^Saved as revision 3/)
})

test('Edit and Try sign with the successor of a replaced key', async (t) => {
  const owner = key('Former')
  by('Clerk', `class update file --add-issuer ${addresses.get(owner)}`)
  const id = create('Former', { name: 'Handed on', note: 'old' }, '--class', 'file')
  by('Former', 'key replace --successor Successor.key')
  const page = await editor(await browse(t), id, 'Former')
  const refusal = await save(page, 'new')
  await page.getByRole('button', { name: 'Forget the key' }).click()
  await loadKey(page, 'Successor')
  assert.match(await save(page, 'new'), /^Saved as revision 2/)
  await page.goto(`${root}/explorer/try`)
  await page.locator('#create [name=amount]').fill('10')
  assert.match(await submit(page, '#create'), /^Committed/)
  const mistyped = auditor.slice(0, -1) + (auditor.endsWith('a') ? 'b' : 'a')
  for (const [to, outcome] of [[addresses.get(auditor), /^Committed/], [mistyped, /never seen this key/]]) {
    await page.getByLabel('To the address').fill(to)
    await page.locator('#transfer [name=amount]').fill('1')
    assert.match(await submit(page, '#transfer'), outcome)
  }
  assert.match(refusal, /^This key was replaced/)
})

test('Try has an input for a sealed field, and takes further fields and addresses', async (t) => {
  by('Clerk', `class create deal --unique number --seal price --for ${auditor}`)
  const page = await tabOf(await browse(t), 'explorer/try?class=deal')
  await page.locator('#trial').waitFor()
  await loadKey(page, 'Clerk')
  await page.locator('#public-key').getByText(clerk).waitFor()
  for (const [number, price] of [[1, 700], [2, 'On request']]) {
    await page.locator('[data-field=number]').fill(String(number))
    await page.locator('[data-field=price]').fill(String(price))
    if (number === 2) await page.locator('.field:has([data-field=price]) select').selectOption('Text')
    await page.getByLabel('Anything else').fill('{"item": "ring"}')
    assert.match(await submit(page, '#create'), /^Committed/)
    assert.equal(by('Auditor', `open deal/${number}`).fields[0].value, price)
  }
  const id = (await page.locator('#create .outcome a').getAttribute('href')).slice(-64)
  assert.equal((await read(`assets/${id}`)).data.item, 'ring')
  await assertFitsAndIsAccessible(page)
  await page.evaluate((text) => localStorage.setItem('cairn-reader-keys key:first', text), readFileSync(join(DATA, 'Auditor.reader'), 'utf8'))
  await page.locator('#grant [name=transaction]').fill(id)
  await page.locator('#grant [name=to]').fill(addresses.get(insurer))
  assert.match(await submit(page, '#grant'), /^Committed/)
  assert.equal(by('Assessor', `open ${id}`).fields[0].value, 'On request')
})
