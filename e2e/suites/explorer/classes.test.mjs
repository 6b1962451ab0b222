// Strangers, and a partner with a key for one more class, on a ledger whose other data has markers.
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { after, test } from 'node:test'
import jsQR from 'jsqr'
import { CAIRN, CAIRN_URL, DATA, PHONE, assertFitsAndIsAccessible, cairn, close, create, key, open } from './harness.mjs'

const port = Number(new URL(CAIRN_URL).port) + 72
const root = `http://127.0.0.1:${port}`
const folder = join(DATA, 'classes')
process.env.CAIRN_URL = root

/** Starts the validator. Returns a function that stops it. */
async function start () {
  const dev = spawn(CAIRN, ['dev', '--validators', '1', '--data-dir', folder, '--base-port', port], { stdio: ['ignore', 'pipe', 'inherit'] })
  process.on('exit', () => dev.kill())
  for await (const line of createInterface(dev.stdout)) if (line === 'ready') break
  dev.stdout.resume()
  return () => dev.kill() && once(dev, 'exit')
}

const by = (name, line, ...rest) => cairn(...line.split(' '), ...rest, '--key', `${name}.key`)
const json = JSON.stringify
const api = async (path) => (await fetch(`${root}/api/v2/${path}`)).json()

const stop = await start()
const [registry, seller, buyer, banker, holder] = ['Registry', 'Seller', 'Buyer', 'Banker', 'Holder'].map(key)
const AUTHORITY = `--authority ${registry} --authority-may freeze,withdraw`
by('Registry', `class create stone --unique serial --custody --issuer ${registry} --issuer ${seller} ${AUTHORITY} --description`, 'Passports of cut stones')
by('Registry', 'class create permit --records --unique number')
by('Registry', 'class create grade')
by('Banker', `class create hush-lot --unique serial --issuer ${banker} --issuer ${seller} --authority ${banker} --authority-may freeze --description hush`)
by('Banker', 'class create hush-money --decimals 2')
by('Banker', 'class create hush-file --records --unique number')
by('Banker', 'class create hush-report')

// A hidden grandparent and parent, a public stone, and a hidden part of that with a part of its own.
const ore = create('Banker', { serial: 'hush-ore', colour: 'blue' }, '--class', 'hush-lot', '--to', seller, '--metadata', json({ note: 'hush blue' }))
const split = (asset, into, serial) => {
  by('Seller', `asset split ${asset} --class ${into} --part`, json({ serial, colour: 'blue' }))
  return cairn('asset', 'show', `${into}/${serial}`).id
}
const rough = split(ore, 'hush-lot', 'hush-rough')
const cut = split(rough, 'stone', 'S-1')
const dust = split(cut, 'hush-lot', 'hush-dust')
const powder = split(dust, 'hush-lot', 'hush-powder')
by('Seller', `asset transfer --asset ${powder} --to ${holder}`)
by('Banker', `authority freeze --asset ${rough} --no-descendants --reason hush`)

// A stone that is sold for hidden money, with public and hidden statements about it and about its parties.
const stone = create('Registry', { serial: 'S-2', colour: 'blue', paid_with: ore }, '--class', 'stone', '--to', seller)
const money = create('Banker', { name: 'hush' }, '--class', 'hush-money', '--to', `${buyer}:9918273`, '--to', `${holder}:918273`)
const offer = ['swap', 'offer', '--give', stone, '--get', `${money}:918273`, '--with', buyer, '--metadata', `${money}=${json({ note: 'hush' })}`, '--key', 'Seller.key']
writeFileSync(join(DATA, 'classes-offer.json'), execFileSync(CAIRN, offer, { cwd: DATA, stdio: 'pipe' }))
by('Buyer', `swap accept classes-offer.json --give ${money}:918273 --get ${stone}`)
by('Registry', `attest asset ${stone} --class grade --data`, json({ clarity: 'VS1' }))
by('Banker', `attest asset ${stone} --class hush-report --data`, json({ value: 'hush' }))
by('Holder', `attest asset ${stone} --data`, json({ remark: 'hush' }))
by('Registry', `attest asset ${money} --class grade --data`, json({ clarity: 'none' }))
by('Banker', `attest key ${seller} --name hush-seller`)
by('Buyer', `attest key ${buyer} --name hush-buyer`)

const stolen = create('Registry', { serial: 'S-3' }, '--class', 'stone', '--to', buyer)
by('Registry', `authority freeze --asset ${stolen} --reason Stolen`)
create('Registry', { serial: 'S-4' }, '--class', 'stone', '--to', seller)
by('Registry', `authority freeze --class stone --owner ${seller} --reason hush`)

const permit = create('Registry', { number: 'P-1', town: 'Bonn' }, '--class', 'permit')
by('Registry', `record update ${permit} --revision 1 --data`, json({ number: 'P-1', town: 'Köln' }))
const file = create('Banker', { number: 'hush-1', town: 'Bonn' }, '--class', 'hush-file')
by('Banker', `record update ${file} --revision 1 --data`, json({ number: 'hush-1', town: 'hush' }))
create('Holder', { serial: 'S-2', colour: 'blue', hush: 918273, data: { town: 'hush' } })

const ids = (await api('transactions?limit=100')).items.map(({ id }) => id)
const classId = (name) => cairn('class', 'show', name).id
const [publicClasses, moneyClass] = [['stone', 'permit', 'grade'].map(classId), classId('hush-money')]
await stop()

const [clerk, partner] = ['clerk', 'partner'].map((name) => cairn('key', 'api', '--name', name))
writeFileSync(join(folder, 'keys.toml'), `${clerk.line}\n${partner.line.replace(' }', `, classes = ["${moneyClass}"] }`)}\n`)
const config = join(folder, 'validator-0', 'cairn.toml')
writeFileSync(config, `${readFileSync(config, 'utf8')}\n[api]\npublic_classes = ${json(publicClasses)}\nkeys = { file = ${json(join(folder, 'keys.toml'))} }\n`)
after(await start())

/** Pages shorten keys, and put spaces between the digits of amounts. */
const MARKERS = ['hush', '918273', banker.slice(0, 6), holder.slice(0, 6)]
const markersIn = (text) => MARKERS.filter((marker) => text.replace(/\u202f|<wbr>/g, '').includes(marker))

async function get (path, apiKey) {
  const headers = { accept: 'text/html', ...(apiKey && { authorization: `Bearer ${apiKey}` }) }
  const answer = await fetch(new URL(path, root), { headers })
  return { status: answer.status, url: answer.url, text: await answer.text() }
}

/** Each route of the explorer, with each id, key or name that fits it. */
function addresses () {
  const source = readFileSync(new URL('../../../node/interfaces/explorer/src/lib.rs', import.meta.url), 'utf8')
  const routes = [...source.matchAll(/\("(\/explorer[^"]*)",/g)].map(([, route]) => route)
  assert.ok(routes.length > 25, `${routes}`)
  const keys = [registry, seller, buyer]
  const parts = { id: ids, about: [...ids, ...keys], key: keys, height: [1, 9], name: ['stone', 'permit', 'grade', 'hush-lot', 'hush-file'] }
  return routes.flatMap((route) => {
    const name = /\{(\w+)\}/.exec(route)?.[1]
    return name ? parts[name].map((part) => route.replace(`{${name}}`, part)) : [route]
  })
}

const search = (text) => `/explorer/search?q=${encodeURIComponent(text)}`
const SEARCHES = ['blue', 'Bonn', 'S-2', 'colour = blue', 'exists asset.serial', 'exists metadata.note', 'asset.town = "Bonn"', '9', seller, buyer.slice(0, 8), 'stone/S-2']

test('no page, and nothing that it links to, has the data of other classes', async () => {
  const sheets = ['stone', 'permit', 'grade'].map((name) => `/explorer/classes/${name}?format=csv`)
  const seen = new Set([...addresses(), ...sheets, ...[...SEARCHES, ...ids, ...ids.map((id) => id.slice(0, 8))].map(search)].map((path) => root + path))
  const linked = new Map()
  const opened = new Set()
  for (const address of seen) {
    const { status, url, text } = await get(address)
    assert.deepEqual(markersIn(text), [], `${address}\n${text}`)
    assert.ok([200, 401, 404].includes(status), `${status} for ${address}\n${text}`)
    if (status === 200) opened.add(address)
    for (const [, target] of url.startsWith(`${root}/explorer`) ? text.matchAll(/<a [^>]*?href="([^"#][^"]*)"/g) : []) {
      const next = new URL(target.replaceAll('&amp;', '&'), url).href.split('#')[0]
      if (!next.startsWith(`${root}/`)) continue
      linked.set(next, address)
      seen.add(next)
    }
  }
  assert.deepEqual([...linked].filter(([address]) => !opened.has(address)), [], 'links that lead to a refusal')
  for (const part of [`assets/${cut}`, `assets/${permit}/revisions`, '/receipt', '/explorer/verify/']) {
    assert.ok([...linked.keys()].some((address) => address.includes(part)), `no link has ${part}`)
  }
  assert.ok(sheets.every((path) => opened.has(root + path)))
  const forClerk = await Promise.all([cut, stone, powder].map((id) => get(`/explorer/assets/${id}`, clerk.key)))
  assert.deepEqual(markersIn(forClerk.map(({ text }) => text).join()), MARKERS, 'the same pages have all markers for a clerk')
})

test('what is hidden looks like what is missing', async () => {
  const unknownId = 'ab'.repeat(32)
  const ofId = (id) => [
    ...['assets', 'transactions', 'receipts', 'verify', 'statements'].map((page) => `/explorer/${page}/${id}`),
    `/explorer/assets/${id}/revisions`, `/explorer/assets/${id}?as_of=1`, `/explorer/assets/${id}?after=x`,
    `/explorer/assets/${cut}?parts=${id}`, search(id), search(id.slice(0, 8))
  ]
  const ofName = (name) => [
    `/explorer/classes/${name}`, `/explorer/classes/${name}?format=csv`, `/explorer/classes/${name}?version=9`,
    `/explorer/statements/${stone}?class=${name}`, search(name), search(`${name}/hush-dust`)
  ]
  const ofWord = (word) => [search(word), search(`serial = ${word}`), search(`exists asset.data.${word}`), `/explorer/classes/stone?filter=exists+asset.data.${word}`]
  const cases = [
    ...[dust, file, moneyClass].map((id) => [ofId, id, unknownId]),
    ...['hush-lot', 'hush-report'].map((name) => [ofName, name, 'nosuch']),
    [ofWord, 'hush', 'nosuch']
  ]
  for (const [paths, hidden, missing] of cases) {
    const answers = (word) => Promise.all(paths(word).map(async (path) => {
      const { status, text } = await get(path)
      const spellings = [word, `${word.slice(0, 8)}…${word.slice(-4)}`, word.slice(0, 8)]
      return `${status} ${spellings.reduce((rest, spelling) => rest.replaceAll(spelling, 'WORD'), text)}`
    }))
    assert.deepEqual(await answers(hidden), await answers(missing), hidden)
  }
})

test('searches and tables count only what is readable', async () => {
  for (const asked of ['blue', 'colour = blue']) assert.match((await get(search(asked))).text, />2 results for/, asked)
  assert.match((await get('/explorer/classes/stone?filter=asset.colour+%3D+"blue"')).text, />2 assets</)
})

test('the status of an asset is whole, although its cause is hidden', async () => {
  assert.match((await get(`/explorer/assets/${cut}`)).text, /Made from a frozen asset/)
  assert.match((await get(search('stone/S-4'))).text, /Its owner is frozen/)
  assert.match((await get(`/explorer/assets/${stolen}`)).text, /Frozen.*Stolen/s)
  const [, retirement] = /explorer\/transactions\/(\w{64})/.exec((await get(`/explorer/assets/${cut}`)).text.split('Provenance').at(-1))
  const { text } = await get(`/explorer/receipts/${retirement}`)
  assert.match(text, /together with transactions that you may not read/)
  assert.doesNotMatch(text, /Certificate of retirement/, 'a hidden asset was made from it')
})

test('a key adds its classes to the public ones', async () => {
  const { text } = await get(`/explorer/assets/${stone}`, partner.key)
  assert.match(text, /Swap.*hush-money/s)
  assert.doesNotMatch(text, /hush-report|hush-seller/)
  assert.equal((await get('/explorer/blocks', partner.key)).status, 403)
})

test('a stranger follows the QR code of a receipt on a phone, and signing in shows more', async () => {
  const desk = await open(`/explorer/assets/${stone}`, { root, bypassCSP: true, extraHTTPHeaders: { authorization: `Bearer ${clerk.key}` } })
  await desk.locator('.provenance .head a.id').first().click()
  await desk.getByRole('link', { name: 'Receipt to print' }).click()
  const picture = await desk.getByRole('img', { name: 'QR code' }).screenshot()
  const [pixels, width, height] = await desk.evaluate(async (bytes) => {
    const image = await createImageBitmap(new Blob([Uint8Array.from(bytes)]))
    const canvas = new OffscreenCanvas(image.width, image.height).getContext('2d')
    canvas.drawImage(image, 0, 0)
    return [canvas.getImageData(0, 0, image.width, image.height).data.join(), image.width, image.height]
  }, [...picture])
  const address = jsQR(Uint8ClampedArray.from(pixels.split(',')), width, height).data
  await close(desk)

  const phone = await open(address, { root: '', viewport: PHONE, isMobile: true, hasTouch: true, bypassCSP: true })
  assert.match(await phone.locator('main').innerText(), /gave\s+S-2.*committed/s)
  await assertFitsAndIsAccessible(phone)
  await phone.getByRole('link', { name: 'Verify in this browser' }).tap()
  await phone.locator('#genesis').setInputFiles(join(folder, 'genesis.json'))
  await phone.getByText(/^Proven/).waitFor()
  await phone.goto(address)
  await phone.getByRole('link', { name: /S-2/ }).first().tap()
  await phone.getByText('In force.').waitFor()
  assert.match(await phone.locator('.provenance').innerText(), /Created \d+ \w+ \d{4}/)
  await assertFitsAndIsAccessible(phone)

  await phone.goto(`${root}/explorer`)
  assert.deepEqual(await phone.locator('main .lines .what').allInnerTexts(), ['grade', 'permit', 'stone'])
  assert.deepEqual((await phone.locator('header nav a').allTextContents()).sort(), ['API', 'Classes', 'Sign in', 'Verify'])
  await assertFitsAndIsAccessible(phone)

  await phone.goto(`${root}/explorer/assets/${money}`)
  assert.match(phone.faults.pop(), /404/)
  await phone.getByLabel('API key or token').fill(clerk.key)
  await phone.locator('main').getByRole('button', { name: 'Sign in' }).tap()
  await phone.getByRole('heading', { name: 'hush' }).waitFor()
  assert.ok((await phone.locator('header nav a').allTextContents()).includes('Blocks'))
  await close(phone)
})

test('a stranger is not told that addresses are searched', async () => {
  const { text } = await get(`/explorer/search?q=${buyer}`)
  assert.match(text, /Only a reader of the whole ledger can look up/)
  assert.doesNotMatch(text, /names, addresses, keys/)
})
