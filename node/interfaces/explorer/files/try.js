// The page on which people make a key, create assets and transfer them.

import { amountText, inputsOf, readAmount, readFields, readObject } from './fields.js'
import { chooseKey, loadedKey } from './key.js'
import { inWords } from './ledger.js'
import { addressOf, canonical, JsonNumber, SigningKey } from './library.min.js'
import { commit, ownOutputs, pay, read, recipient, request, sum } from './payments.js'
import { grant, offerReaderFile, protection, publish } from './seal.js'
import { deleteSecret, keepSecret, OWN_KEY, offerSecret, secret, url } from './session.js'
import { offerTypes } from './types.js'

/** Older assets are listed by their ids alone. */
const NAMED_MAX = 50
/** The rules of a class that the term `register` repeats. */
const REPEATED = ['records', 'compare', 'expires_field', 'conserved_field']
const at = (id) => document.getElementById(id)
const link = (path, textContent) => Object.assign(document.createElement('a'), { href: url(path), textContent })
const terms = { $cairn: { chain: at('trial').dataset.chain } }

/** The key that this browser has made. */
function ownKey () {
  if (!secret(OWN_KEY)) keepSecret(OWN_KEY, SigningKey.generate().toText())
  const text = secret(OWN_KEY)
  if (!text.startsWith('{')) return SigningKey.fromText(text)
  // Earlier releases have stored a JSON Web Key.
  const seed = atob(JSON.parse(text).d.replaceAll('-', '+').replaceAll('_', '/'))
  return new SigningKey(Uint8Array.from(seed, (letter) => letter.charCodeAt(0)))
}

/** The values of the inputs for a class's fields, with those of the JSON below them. */
function typedData (json) {
  const named = readFields(at('class-data'))
  const further = json && (json.value.trim() || json.required) ? readObject(json.value) : {}
  const twice = Object.keys(named).find((name) => Object.hasOwn(further, name))
  if (twice) throw new Error(`${twice}: Give it either in its own input or in the JSON.`)
  return { ...named, ...further }
}

function noteSealedFields ({ sealed = [] }) {
  for (const part of ['data', 'metadata']) {
    for (const input of inputsOf(at(`class-${part}`))) {
      const paths = sealed.map((it) => it.field).filter((path) => `${path}.`.startsWith(`${part}.${input.dataset.field}.`))
      if (paths.length > 0) input.after(Object.assign(document.createElement('small'), { textContent: `The class seals ${paths.join(', ')}.` }))
    }
  }
}

const creationOf = async (asset) => (await request(`api/v2/transactions/${asset}`)).json?.transaction
const classOf = (creation) => creation?.metadata?.$cairn?.class?.name

const decimalsOf = async (asset) => (await read(`api/v2/assets/${asset}/standing`, 'The rules of the asset')).rules.decimals

async function nameOf (asset) {
  const creation = await creationOf(asset)
  const data = creation?.metadata?.$cairn?.register?.records ? (await request(`api/v2/records/${asset}`)).json?.data : creation?.asset.data
  if (!data) return 'Asset'
  const name = data.name ?? data[creation.metadata?.$cairn?.class?.unique?.[0]] ?? data
  return `${classOf(creation) ?? 'no class'}: ${(typeof name === 'string' ? name : JSON.stringify(name, (_, it) => it?.ciphertext ? 'sealed' : it)).slice(0, 40)}`
}

/** The numbers with which a new record takes its unique values. Only those are sent: other fields may be sealed. */
async function claimsOf ({ name, unique }, whole) {
  const data = Object.create(null)
  for (const names of unique.flatMap((it) => it.replace(/\?$/, '').split('+')).map((it) => it.split('.'))) {
    const parent = names.slice(0, -1).reduce((it, name) => (it[name] ??= Object.create(null)), data)
    parent[names.at(-1)] = names.reduce((it, name) => it?.[name], whole)
  }
  const { json } = await request('api/v2/claims', { method: 'POST', headers: { 'content-type': 'application/json' }, body: canonical({ class: name, data }, 'written') })
  // Without an answer it takes the first claims, and the validators refuse a value that was ever used.
  return json?.claims ? { claims: json.claims } : {}
}

/** The metadata of a new asset, for the definition of its class if it has one. */
async function creationMetadata (definition, key, data) {
  if (!definition) return { created_in_browser: new Date().toISOString(), ...terms }
  // A later version may have made this key an issuer.
  const current = (await request(`api/v2/classes/${definition.name}`)).json?.definition ?? definition
  const { name, version, unique, issuers, records } = current
  at('not-issuer').hidden = issuers.includes(key.publicKey)
  const reference = { name, version, ...unique?.length ? { unique } : {} }
  const repeated = REPEATED.filter((it) => current[it]).map((it) => [it, current[it]])
  const register = { ...repeated.length ? { register: Object.fromEntries(repeated) } : {}, ...records && unique?.length ? await claimsOf(current, data) : {} }
  return { ...readFields(at('class-metadata')), $cairn: { ...terms.$cairn, class: reference, ...register } }
}

/** Fills the list of the assets that the key may transfer, newest first, and selects `chosen` if it is among them. */
async function listAssets (key, height, chosen) {
  const assets = new Map()
  const vouchers = new Set()
  for (const held of (await ownOutputs(key, { min_height: height })).reverse()) {
    assets.set(held.asset_id, (assets.get(held.asset_id) ?? 0n) + sum([held]))
    if (held.home) vouchers.add(held.asset_id)
  }
  const options = await Promise.all(Array.from(assets, async ([id, amount], index) => {
    const name = index < NAMED_MAX ? (vouchers.has(id) ? 'Voucher' : await nameOf(id)) : 'Asset'
    // An amount means nothing without its decimals.
    const held = index < NAMED_MAX ? await decimalsOf(id).then((it) => `, ${amountText(amount, it)} of them`, () => '') : ''
    return new Option(`${name} (${id.slice(0, 8)}…)${held}`, id, false, id === chosen)
  }))
  at('transfer').elements.output.replaceChildren(...options)
}

/** The amount of a transfer that names none. */
async function onlyShare (key, asset) {
  if (sum(await ownOutputs(key, { asset_id: asset })) !== 1n) throw new Error('Write the amount to transfer.')
  return 1n
}

/** A replacer for `JSON.stringify`. A browser without `rawJSON` shows such numbers in quotes. */
function withAllDigits (_, value) {
  if (typeof value !== 'bigint' && !(value instanceof JsonNumber)) return value
  return (JSON.rawJSON ?? String)(canonical(value, 'written'))
}

/** Sends a transaction for each submission of a form. `send` returns the report of its commit, and its asset if it has one. */
function handle (form, key, send) {
  const [button, outcome] = [form.querySelector('button'), form.querySelector('.outcome')]
  const status = (id) => link(`explorer/transactions/${id}`, 'See what becomes of it.')
  const progress = {
    signing: (transaction) => { at('signed').textContent = JSON.stringify(transaction, withAllDigits, 2) },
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
      if (asset) await listAssets(key, report.as_of, asset).catch(() => {})
      outcome.replaceChildren(`Committed in block ${report.height ?? report.as_of}. `, asset ? link(`explorer/assets/${asset}`, 'See the asset.') : link(`explorer/transactions/${report.id}`, 'See the statement.'))
    } catch (error) {
      outcome.classList.add('failed')
      outcome.textContent = error instanceof SyntaxError ? `The data is not JSON: ${error.message}` : inWords(error)
      if (error.undecided) outcome.append(' An earlier attempt may have arrived, and sending again makes another transaction. ', status(error.undecided))
    }
    button.disabled = false
  })
}

function handleReader (key) {
  const offer = () => offerReaderFile(at('reader-file'))
  offer()
  handle(at('publish'), key, async (_, progress) => {
    // This browser would keep the secret after it has forgotten the key.
    if (loadedKey()) throw new Error('For a key from a file, run `cairn reader publish`: this browser may not be yours alone.')
    return [await publish(key, progress).finally(offer)]
  })
  handle(at('grant'), key, async ({ transaction, to }, progress) => {
    return [await grant(key, { transaction: transaction.value.trim().toLowerCase(), to: to.value.trim() }, progress)]
  })
}

async function start () {
  if (!globalThis.crypto?.subtle) throw new Error('Browsers sign only on pages with HTTPS, or on this computer itself.')
  const key = loadedKey() ?? ownKey()
  at('public-key').textContent = key.publicKey
  at('address').textContent = addressOf(key.publicKey)
  at('own-assets').href = url(`explorer/keys/${key.publicKey}`)
  chooseKey(() => location.reload())
  at('forget').hidden = Boolean(loadedKey())
  offerSecret(at('download'), OWN_KEY, !loadedKey() && key.toText())
  at('forget').addEventListener('click', () => {
    if (!confirm('Only the downloaded key can spend what this one owns. Make another key?')) return
    deleteSecret(OWN_KEY)
    location.reload()
  })
  const definition = at('class-data') && JSON.parse(at('class-data').dataset.class)
  if (definition) {
    noteSealedFields(definition)
    at('not-issuer').querySelector('span').textContent = addressOf(key.publicKey)
    at('not-issuer').hidden = definition.issuers.includes(key.publicKey)
  }
  for (const input of inputsOf(at('create'))) offerTypes(input)
  // The form is that of the class in the address, so it must not be sent below another choice.
  const [choice] = at('choice')?.elements ?? []
  const shown = definition?.name ?? ''
  choice?.addEventListener('change', () => { at('create').hidden = choice.value !== shown })
  handle(at('create'), key, async ({ data, amount, sealed, readers }, progress) => {
    const content = typedData(data)
    const report = await commit(key, {
      data: content,
      shares: [{ to: key.publicKey, amount: readAmount(amount.value, definition?.decimals) }],
      metadata: await creationMetadata(definition, key, content),
      protect: protection({ sealed, readers })
    }, progress)
    return [report, report.id]
  })
  handle(at('transfer'), key, async ({ output: chosen, to, amount, metadata, sealed, readers }, progress) => {
    const payment = { asset: chosen.value, metadata: readObject(metadata.value.trim() || '{}'), protect: protection({ sealed, readers }) }
    const typed = { to: to.value.trim(), amount: amount.value.trim() }
    payment.decimals = await decimalsOf(payment.asset)
    payment.amount = typed.amount ? readAmount(typed.amount, payment.decimals) : await onlyShare(key, payment.asset)
    payment.to = await recipient(key, typed.to)
    payment.metadata.$cairn = { ...payment.metadata.$cairn, ...terms.$cairn }
    return [await pay(key, payment, progress), payment.asset]
  })
  handleReader(key)
  at('trial').hidden = false
  await listAssets(key, 0)
}

start().catch((error) => {
  at('unsupported').textContent = inWords(error)
  at('unsupported').hidden = false
})
