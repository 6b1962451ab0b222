// The page on which people make a key, create assets and transfer them.

import { commit, ownOutputs, pay, request, sum, url } from './payments.js'
import { base58, fromBase64url, output } from './signing.js'

const STORED = 'cairn-key'
/** Older assets are listed by their ids alone. */
const NAMED_MAX = 50
const at = (id) => document.getElementById(id)
const link = (path, textContent) => Object.assign(document.createElement('a'), { href: url(path), textContent })

/** Reads data that people type. Refuses what a browser would change: digits of numbers, repeated names. */
function readData (typed) {
  const data = JSON.parse(typed)
  if (data === null || typeof data !== 'object' || Array.isArray(data)) throw new Error('The data must be an object, such as {"name": "Lamp"}.')
  const tokens = typed.match(/"(?:\\.|[^"\\])*"|[^\s"]+/g).map((token) => token[0] === '"' ? JSON.stringify(JSON.parse(token)) : token)
  const sorted = (text) => Array.from(text).sort().join('')
  if (sorted(tokens.join('')) !== sorted(JSON.stringify(data))) {
    throw new Error('A browser would change this data: write long numbers and numbers such as 1.50 as text, and each name once.')
  }
  return data
}

async function loadKey () {
  if (!localStorage.getItem(STORED)) {
    const pair = await crypto.subtle.generateKey('Ed25519', true, ['sign', 'verify'])
    const { d, x } = await crypto.subtle.exportKey('jwk', pair.privateKey)
    // Another tab may have made one meanwhile.
    if (!localStorage.getItem(STORED)) localStorage.setItem(STORED, JSON.stringify({ d, x }))
  }
  const kept = JSON.parse(localStorage.getItem(STORED))
  const jwk = { kty: 'OKP', crv: 'Ed25519', ...kept }
  return {
    public: base58(fromBase64url(kept.x)),
    secret: await crypto.subtle.importKey('jwk', jwk, 'Ed25519', false, ['sign']),
    file: `# Made in a browser. Public key: ${base58(fromBase64url(kept.x))}\n${base58(fromBase64url(kept.d))}\n`
  }
}

async function nameOf (asset) {
  const data = (await request(`api/v2/transactions/${asset}`)).json?.transaction?.asset.data
  return data ? (typeof data.name === 'string' ? data.name : JSON.stringify(data)).slice(0, 40) : 'Asset'
}

/** Fills the list of the assets that the key may transfer, newest first, and selects `chosen` if it is among them. */
async function listAssets (key, height, chosen) {
  const assets = new Map()
  for (const held of (await ownOutputs(key, { min_height: height })).reverse()) {
    assets.set(held.asset_id, (assets.get(held.asset_id) ?? 0n) + sum([held]))
  }
  const options = await Promise.all(Array.from(assets, async ([id, amount], index) => {
    const name = index < NAMED_MAX ? await nameOf(id) : 'Asset'
    return new Option(`${name} (${id.slice(0, 6)}…), ${amount} of them`, id, false, id === chosen)
  }))
  at('transfer').elements.output.replaceChildren(...options)
}

/** Sends a transaction for each submission of a form. `send` returns the report of its commit and its asset. */
function handle (form, key, send) {
  const [button, outcome] = [form.querySelector('button'), form.querySelector('.outcome')]
  const status = (id) => link(`explorer/transactions/${id}`, 'See what becomes of it.')
  const progress = {
    signing: (transaction) => { at('signed').textContent = JSON.stringify(transaction, null, 2) },
    waiting: (id) => outcome.replaceChildren('There is no decision yet. This page sends the same transaction again until there is one. ', status(id))
  }
  form.addEventListener('submit', async (event) => {
    event.preventDefault()
    button.disabled = true
    outcome.classList.remove('failed')
    outcome.textContent = 'Waiting for the federation…'
    try {
      const [report, asset] = await send(form.elements, progress)
      // A second click must not transfer something else.
      if (form.elements.to) form.elements.to.value = ''
      // The list is current when the result is shown. Without it the result is still true.
      await listAssets(key, report.as_of, asset).catch(() => {})
      outcome.replaceChildren(`Committed in block ${report.height ?? report.as_of}. `, link(`explorer/assets/${asset}`, 'See the asset.'))
    } catch (error) {
      outcome.classList.add('failed')
      outcome.textContent = error instanceof SyntaxError ? `The data is not JSON: ${error.message}` : error.message
      if (error.undecided) outcome.append(' An earlier attempt may have arrived, and sending again makes another transaction. ', status(error.undecided))
    }
    button.disabled = false
  })
}

async function start () {
  if (!globalThis.crypto?.subtle) throw new Error('Browsers sign only on pages with HTTPS, or on this computer itself.')
  const key = await loadKey().catch(() => { throw new Error('This browser cannot make Ed25519 keys: a newer one can.') })
  at('public-key').textContent = key.public
  at('own-assets').href = url(`explorer/keys/${key.public}`)
  at('download').href = URL.createObjectURL(new Blob([key.file], { type: 'text/plain' }))
  at('forget').addEventListener('click', () => {
    if (!confirm('Only the downloaded key can spend what this one owns. Make another key?')) return
    localStorage.removeItem(STORED)
    location.reload()
  })
  handle(at('create'), key, async ({ data, amount }, progress) => {
    const report = await commit(key, {
      operation: 'CREATE',
      asset: { data: readData(data.value) },
      spends: [null],
      outputs: [await output(key.public, BigInt(amount.value))],
      metadata: { created_in_browser: new Date().toISOString() }
    }, progress)
    return [report, report.id]
  })
  handle(at('transfer'), key, async ({ output: chosen, to, amount }, progress) => {
    const payment = { asset: chosen.value, to: to.value.trim(), amount: BigInt(amount.value) }
    return [await pay(key, payment, progress), payment.asset]
  })
  at('trial').hidden = false
  await listAssets(key, 0)
}

start().catch((error) => {
  at('unsupported').textContent = error.message
  at('unsupported').hidden = false
})
