// Chooses the outputs for a payment, and sends transactions so that each payment is made once.

import { amountText } from './fields.js'
import { bareKey, Prepared } from './library.min.js'
import { checkSession, url } from './session.js'

/** An input has 340 bytes, and a transaction at most 64 KiB. */
const INPUTS_MAX = 185
const READ_ATTEMPTS = 5
const TIMEOUT_MS = 90_000

export const sum = (outputs) => outputs.reduce((total, { amount }) => total + BigInt(amount), 0n)

const backoff = (attempt) => new Promise((resolve) => setTimeout(resolve, Math.min(100 * 2 ** attempt, 5000) * (0.5 + Math.random())))

/** One request. `isTransient` says that the answer is lost, or decides nothing. */
export async function request (path, options) {
  checkSession()
  const answer = await fetch(url(path), { ...options, signal: AbortSignal.timeout(TIMEOUT_MS) }).catch(() => undefined)
  const json = await answer?.json().catch(() => undefined)
  const status = answer?.status ?? 0
  const isTransient = status >= 500 || [408, 429].includes(status) || (status < 400 && !json)
  return { status, json, isTransient, height: answer?.headers.get('cairn-height') }
}

/** Reads JSON, and repeats the request while that may help. `what` begins the message of a failure. */
export async function read (path, what) {
  for (let attempt = 1; ; attempt++) {
    const { status, json, isTransient } = await request(path)
    if (status === 200 && json) return json
    if (!isTransient || attempt === READ_ATTEMPTS) throw new Error(`${what} cannot be read: ${json?.detail ?? 'reload the page'}.`)
    await backoff(attempt)
  }
}

/** All unspent outputs that the key owns alone, oldest first, at one height. */
export async function ownOutputs (key, parameters) {
  const query = new URLSearchParams({ public_key: key.publicKey, spent: false, limit: 1000, ...parameters })
  const outputs = []
  for (;;) {
    const page = await read(`explorer/outputs?${query}`, 'The outputs of your key')
    outputs.push(...page.items.filter(({ condition }) => condition.details?.public_key === key.publicKey))
    if (!page.next_cursor) return outputs
    query.set('cursor', page.next_cursor)
  }
}

/** The key of a typed recipient. A bare key has no checksum, so it counts only if the ledger has seen it. */
export async function recipient (key, typed) {
  const bare = bareKey(typed)
  if (bare !== typed || bare === key.publicKey || await isKnown(bare)) return bare
  throw new Error('The ledger has never seen this key, so it may be mistyped. Ask the recipient for its address (cairn1…), which has a checksum.')
}

/** Whether a key has owned an output or signed a creation. A node that prunes, or keeps no search index, has only the first list. */
async function isKnown (key) {
  const unspent = await read(`explorer/outputs?public_key=${key}&spent=false&limit=1`, 'The outputs of the recipient')
  if (unspent.items.length > 0) return true
  for (const list of ['outputs?public_key', 'transactions?issuer']) {
    const { json } = await request(`api/v2/${list}=${key}&kind=any&sort=-height&limit=1`)
    if (json?.items?.length > 0) return true
  }
  return false
}

/** The oldest outputs that cover an amount, or the largest if those do not fit into a transaction. */
function choose (outputs, amount, decimals) {
  if (sum(outputs) < amount) throw new Error(`Your key has ${amountText(sum(outputs), decimals)}${decimals ? '' : ' shares'} of its own.`)
  const largest = outputs.toSorted((a, b) => Number(BigInt(b.amount) - BigInt(a.amount)))
  for (const candidates of [outputs, largest]) {
    let covered = 0n
    const last = candidates.slice(0, INPUTS_MAX).findIndex((candidate) => {
      covered += BigInt(candidate.amount)
      return covered >= amount
    })
    if (last >= 0) return candidates.slice(0, last + 1)
  }
  const most = sum(largest.slice(0, INPUTS_MAX))
  throw new Error(`Your shares are in so many outputs that one transaction can move only ${amountText(most, decimals)}. Transfer those to your own key first: that merges them.`)
}

/**
 * A creation of `data`, or a transfer of `asset` that spends the outputs `spends`. Equal transactions have one id and
 * are committed once, so each gets a random idempotency key.
 */
function prepare ({ publicKey: owner }, { data, asset, spends, shares, metadata: { $cairn, ...metadata } }) {
  const key = Array.from(crypto.getRandomValues(new Uint8Array(32)), (byte) => byte.toString(16).padStart(2, '0')).join('')
  const contents = { shares, metadata, terms: { idempotency: { key, payer: owner }, ...$cairn } }
  return spends ? Prepared.transfer(asset, spends.map((output) => ({ output, to: owner })), contents) : Prepared.create(data, [owner], contents)
}

/** Signs a transaction once, and delivers it. `content.protect` salts and seals it, and `progress.signing` shows it. */
export async function commit (key, content, progress) {
  const prepared = await content.protect(prepare(key, content))
  progress.signing({ ...prepared.fields, inputs: prepared.fields.inputs.map((input) => ({ ...input, fulfillment: null })) })
  return deliver((await prepared.sign(key)).signed(), progress)
}

/**
 * Sends the same bytes until there is a decision, and calls `progress.waiting(id)` meanwhile. Returns the report of the
 * commit. A failure has the `code` and the `height` of the answer, and the transaction's id as `undecided` if it may
 * still be committed. `wasSent` says that an earlier answer was lost.
 */
export async function deliver ({ id, text: body }, progress, wasSent = false) {
  const headers = { 'content-type': 'application/json', accept: 'application/json' }
  for (let attempt = 0; ; attempt++) {
    const { status, json, isTransient, height } = await request('explorer/transactions?wait=committed', { method: 'POST', headers, body })
    if (json?.status === 'committed') return json
    if (!isTransient && status >= 400 && !['INPUT_PENDING', 'TX_DUPLICATE'].includes(json?.code)) {
      const needsKey = status === 401 || status === 403
      const message = json?.detail ?? (needsKey ? 'Writing needs an API key or token with that right: sign in first.' : 'The transaction was not accepted.')
      throw Object.assign(new Error(message), { name: 'Rejected', code: json?.code, height, undecided: wasSent || attempt > 0 ? id : undefined })
    }
    if (json?.code !== 'INPUT_PENDING') progress.waiting(id)
    await backoff(attempt)
  }
}

/** Pays once. It chooses other outputs only after a block has spent the chosen ones for another transaction. */
export async function pay (key, { asset, to, amount, decimals, metadata, protect }, progress) {
  if (amount < 1n) throw new Error(`A transfer has at least ${decimals ? amountText(1n, decimals) : '1 share'}.`)
  const paid = { to, amount }
  for (let height = 0; ;) {
    const chosen = choose(await ownOutputs(key, { asset_id: asset, min_height: height }), amount, decimals)
    const change = sum(chosen) - amount
    const shares = change > 0n ? [paid, { to: key.publicKey, amount: change }] : [paid]
    try {
      return await commit(key, { asset, spends: chosen, shares, metadata, protect }, progress)
    } catch (error) {
      if (error.code !== 'DOUBLE_SPEND') throw error
      height = error.height ?? height
    }
  }
}
