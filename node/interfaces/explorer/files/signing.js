// Signs transactions in the browser. The format is that of BigchainDB 2.x.

import { canonical } from './library.min.js'

const DIGITS = '123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz'
const text = (string) => new TextEncoder().encode(string)
const hex = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')

export function fromBase64url (string) {
  return Uint8Array.from(atob(string.replace(/-/g, '+').replace(/_/g, '/')), (letter) => letter.charCodeAt(0))
}

function base64url (bytes) {
  return btoa(String.fromCharCode(...bytes)).replace(/\+/g, '-').replace(/\//g, '_').replace(/=/g, '')
}

export function base58 (bytes) {
  const zeros = bytes.findIndex((byte) => byte !== 0)
  let [number, digits] = [BigInt(`0x${hex(bytes)}`), '']
  for (; number > 0n; number /= 58n) digits = DIGITS[Number(number % 58n)] + digits
  return '1'.repeat(zeros < 0 ? bytes.length : zeros) + digits
}

/** The bytes of a public key; throws if it is none. */
function fromBase58 (string) {
  let number = 0n
  for (const letter of string) {
    const digit = DIGITS.indexOf(letter)
    if (digit < 0) throw new Error('This is not a public key.')
    number = number * 58n + BigInt(digit)
  }
  const digits = number.toString(16).padStart(64, '0')
  if (digits.length !== 64 || string.length < 32) throw new Error('This is not a public key.')
  return Uint8Array.from(digits.match(/../g), (pair) => Number.parseInt(pair, 16))
}

const RATE = 136

/** Absorbs whole blocks into a state of SHA3-256 (FIPS 202), which browsers do not have. */
function absorb (state, blocks) {
  const MASK = (1n << 64n) - 1n
  const rotate = (lane, by) => by === 0n ? lane : ((lane << by) | (lane >> (64n - by))) & MASK
  const lanes = new DataView(blocks.buffer)
  for (let block = 0; block < blocks.length; block += RATE) {
    for (let lane = 0; lane < RATE / 8; lane++) state[lane] ^= lanes.getBigUint64(block + 8 * lane, true)
    let shift = 1
    for (let round = 0; round < 24; round++) {
      const columns = [0, 1, 2, 3, 4].map((x) => state[x] ^ state[x + 5] ^ state[x + 10] ^ state[x + 15] ^ state[x + 20])
      for (let lane = 0; lane < 25; lane++) state[lane] ^= columns[(lane + 4) % 5] ^ rotate(columns[(lane + 1) % 5], 1n)
      let [x, y, moved] = [1, 0, state[1]]
      for (let step = 0; step < 24; step++) {
        [x, y] = [y, (2 * x + 3 * y) % 5]
        const turned = rotate(moved, BigInt(((step + 1) * (step + 2) / 2) % 64))
        moved = state[x + 5 * y]
        state[x + 5 * y] = turned
      }
      for (let row = 0; row < 25; row += 5) {
        const before = state.slice(row, row + 5)
        for (let x = 0; x < 5; x++) state[row + x] = before[x] ^ (~before[(x + 1) % 5] & MASK & before[(x + 2) % 5])
      }
      for (let bit = 0; bit < 7; bit++) {
        if (shift & 1) state[0] ^= 1n << ((1n << BigInt(bit)) - 1n)
        shift = (shift << 1) ^ ((shift >> 7) * 0x171)
      }
    }
  }
  return state
}

/** Returns a function that hashes `start` followed by a text. It absorbs `start` only once. */
function sha3After (start) {
  const bytes = text(start)
  const whole = bytes.length - bytes.length % RATE
  const begun = absorb(new Array(25).fill(0n), bytes.slice(0, whole))
  return (end) => {
    const rest = [...bytes.slice(whole), ...text(end)]
    const padded = new Uint8Array((Math.floor(rest.length / RATE) + 1) * RATE)
    padded.set(rest)
    padded[rest.length] ^= 0x06
    padded[padded.length - 1] ^= 0x80
    const state = absorb([...begun], padded)
    const digest = new DataView(new ArrayBuffer(32))
    for (let lane = 0; lane < 4; lane++) digest.setBigUint64(8 * lane, state[lane], true)
    return new Uint8Array(digest.buffer)
  }
}

export async function output (publicKey, amount) {
  // The fingerprint of an ed25519 condition (draft-thomas-crypto-conditions).
  const fingerprint = Uint8Array.from([0x30, 0x22, 0x80, 0x20, ...fromBase58(publicKey)])
  const hash = base64url(new Uint8Array(await crypto.subtle.digest('SHA-256', fingerprint)))
  return {
    amount: String(amount),
    condition: {
      details: { public_key: publicKey, type: 'ed25519-sha-256' },
      uri: `ni:///sha-256;${hash}?fpt=ed25519-sha-256&cost=131072`
    },
    public_keys: [publicKey]
  }
}

/**
 * A transaction of one owner, with an input for each of `spends`. Equal transactions have one id and are committed
 * once, so the metadata gets a random nonce. A class may forbid that field: beside terms, a random idempotency key
 * takes its place.
 */
export function unsigned (owner, { operation, asset, spends, outputs, metadata }) {
  const inputs = spends.map((fulfills) => ({ fulfillment: null, fulfills, owners_before: [owner] }))
  const random = (bytes) => hex(crypto.getRandomValues(new Uint8Array(bytes)))
  const distinct = metadata?.$cairn ? { $cairn: { idempotency: { key: random(32), payer: owner }, ...metadata.$cairn } } : { nonce: random(16) }
  return { asset, id: null, inputs, metadata: { ...metadata, ...distinct }, operation, outputs, version: '2.0' }
}

/** Signs all inputs. Returns the id and the text of the transaction. */
export async function signed (transaction, key) {
  const message = sha3After(canonical(transaction))
  const inputs = await Promise.all(transaction.inputs.map(async (input) => {
    const { transaction_id: id = '', output_index: index = '' } = input.fulfills ?? {}
    const signature = await key.sign(message(`${id}${index}`))
    const fulfillment = [0xa4, 0x64, 0x80, 0x20, ...fromBase58(key.public), 0x81, 0x40, ...new Uint8Array(signature)]
    return { ...input, fulfillment: base64url(fulfillment) }
  }))
  const id = hex(sha3After(canonical({ ...transaction, inputs }))(''))
  return { id, body: canonical({ ...transaction, inputs, id }, 'written') }
}
