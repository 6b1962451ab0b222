// The command and the browser, as all stories use them.
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { after } from 'node:test'
import axe from 'axe-core'
import { chromium } from 'playwright-core'

export const { CAIRN, CAIRN_URL, CHROMIUM, PICTURES } = process.env

/** Each file of tests has a folder of its own for its keys, from which it sees the common federation. */
export const DATA = mkdtempSync(join(process.env.DATA, 'tests-'))
symlinkSync(join(process.env.DATA, 'federation'), join(DATA, 'federation'))

export const PHONE = { width: 390, height: 844 }
export const SMALL = { width: 320, height: 568 }
export const DESK = { width: 1440, height: 900 }

/** The address of each key that `key` or a page has made. */
export const addresses = new Map()

/** The command pays or empowers a new key only by its address. */
const withAddresses = (to) => to.replace(/\w{43,44}/g, (it) => addresses.get(it) ?? it)

/** Runs a command. Returns its result. */
export function cairn (...words) {
  const line = words.map((word, at) => ['--to', '--authority', '--issuer'].includes(words[at - 1]) ? withAddresses(word) : word)
  return JSON.parse(execFileSync(CAIRN, ['--output', 'json', ...line], { cwd: DATA, encoding: 'utf8', stdio: 'pipe' }))
}

export function key (name) {
  const { public_key: made, address } = cairn('key', 'new', '--out', `${name}.key`)
  addresses.set(made, address)
  return made
}

export const create = (name, data, ...rest) =>
  cairn('asset', 'create', '--key', `${name}.key`, '--data', JSON.stringify(data), ...rest).asset_id
export const transfer = (name, asset, ...to) =>
  cairn('asset', 'transfer', '--key', `${name}.key`, '--asset', asset, ...to.flatMap((one) => ['--to', one]))

/** Starts a ledger of one validator, which the commands then use. Returns its URL. */
export async function ownLedger (name, portOffset, ...flags) {
  const port = Number(new URL(CAIRN_URL).port) + portOffset
  const dev = spawn(CAIRN, ['dev', '--validators', '1', '--data-dir', join(DATA, name), '--base-port', port, ...flags], { stdio: ['ignore', 'pipe', 'inherit'] })
  process.on('exit', () => dev.kill())
  for await (const line of createInterface(dev.stdout)) if (line === 'ready') break
  dev.stdout.resume()
  after(() => dev.kill() && once(dev, 'exit'))
  process.env.CAIRN_URL = `http://127.0.0.1:${port}`
  return process.env.CAIRN_URL
}

export const browser = await chromium.launch({ executablePath: CHROMIUM })
after(() => browser.close())

/** Opens a page of the explorer. A dialog, an error of a script or a refused resource fails the test. */
export async function open (path, { root = CAIRN_URL, ...options } = {}) {
  const context = await browser.newContext({ viewport: DESK, ignoreHTTPSErrors: true, ...options })
  const page = await context.newPage()
  page.faults = []
  page.on('dialog', (dialog) => { page.faults.push(dialog.message()); dialog.dismiss() })
  page.on('pageerror', (error) => page.faults.push(error.message))
  page.on('console', (message) => { if (message.type() === 'error') page.faults.push(message.text()) })
  await page.goto(root + path)
  return page
}

export async function close (page) {
  assert.deepEqual(page.faults, [])
  await page.context().close()
}

/** The page must have been opened with `bypassCSP`. */
export async function assertFitsAndIsAccessible (page) {
  const path = page.url()
  const [needs, has] = await page.evaluate(() => [document.documentElement.scrollWidth, innerWidth])
  assert.ok(needs <= has, `${path}: ${needs} pixels at ${has}`)
  if (await page.evaluate(() => !globalThis.axe)) await page.evaluate(axe.source)
  const { violations } = await page.evaluate(() => globalThis.axe.run())
  const found = violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`)
  assert.deepEqual(found, [], path)
}

/** Writes a picture for the manual. */
export async function picture (name, path, height) {
  const page = await open(path, { viewport: { ...DESK, height } })
  await page.screenshot({ path: join(PICTURES, `explorer-${name}.png`) })
  await close(page)
}
