import { ed25519 } from '@noble/curves/ed25519.js'
import { hmac } from '@noble/hashes/hmac.js'
import { sha256 } from '@noble/hashes/sha2.js'
import { bytesToHex, concatBytes, randomBytes, utf8ToBytes } from '@noble/hashes/utils.js'
import { base58, bech32m } from '@scure/base'
import { Recent } from './memory.js'
import { PrivateKey, verify } from './platform.js'

/** An Ed25519 public key in Base58. An argument can also be its address. */
export type PublicKey = string

/** Transactions cannot contain a shorter public key. One key in half a million is shorter. */
const BARE_LENGTH_MIN = 43
const BARE_LENGTH_MAX = 44

/** Base58 is slow, and a payment needs the bytes of its keys many times. */
const decodedKeys = new Recent<PublicKey, Uint8Array>(1000)

const privateKeys = new WeakMap<Signer, PrivateKey>()

/** Signs with one key, which may be in a KMS, an HSM or WebCrypto. */
export interface Signer {
  /** For the successor of a replaced key, that of the address for which it signs. */
  readonly publicKey: PublicKey
  /** The successor's own public key. */
  readonly ownKey?: PublicKey
  /** The keys that signed for the address before, the oldest first. */
  readonly former?: readonly Signer[]
  /** Returns the 64 bytes of the pure Ed25519 signature of the message. */
  sign(message: Uint8Array): Uint8Array | Promise<Uint8Array>
}

/** A private key in memory. Logs and `JSON.stringify` show only its public key. */
export class SigningKey implements Signer {
  readonly publicKey: PublicKey
  declare readonly ownKey?: PublicKey
  declare readonly former?: readonly SigningKey[]
  readonly #seed: Uint8Array
  readonly #key: PrivateKey

  /** With an `address` it signs for that, as the successor of the keys in `former`. */
  constructor(seed: Uint8Array, address?: PublicKey, former: readonly SigningKey[] = []) {
    const own = publicKeyOf(ed25519.getPublicKey(seed))
    this.publicKey = address === undefined ? own : bareKey(address)
    if (own !== this.publicKey) Object.assign(this, { ownKey: own, former })
    this.#seed = Uint8Array.from(seed)
    this.#key = new PrivateKey(this.#seed)
    privateKeys.set(this, this.#key)
  }

  /** The public key with a checksum. */
  get address(): string {
    return addressOf(this.publicKey)
  }

  static generate(): SigningKey {
    while (true) {
      const key = new SigningKey(randomBytes(32))
      if (key.publicKey.length >= BARE_LENGTH_MIN) return key
    }
  }

  /** Reads the text of a key file, or a private key in Base58. */
  static fromText(text: string): SigningKey {
    const lines = text.replace(/^\s*#.*$/gm, '').trim()
    const [, address, head = '', own = ''] = /^(?:address: (\w+)\s+((?:former: \w+\s+)*))?(.*)$/s.exec(lines) ?? []
    const seedOf = (it: string) => {
      const seed = decoded(it)
      if (!seed) throw new TypeError('a key file must have one line with 32 bytes in Base58')
      return seed
    }
    const former = head.split('former: ').slice(1).map((it) => new SigningKey(seedOf(it.trim())))
    const key = new SigningKey(seedOf(own), address, former)
    const named = /^# public key: (\w+)/m.exec(text)?.[1]
    if (named && named !== ownKeyOf(key)) throw new TypeError(`the key file of ${named} is damaged`)
    return key
  }

  /** The text of its key file, which is secret. */
  toText(): string {
    const warning = '# Cairn private key (ed25519). Whoever reads the last line can sign as its owner.'
    const former = (this.former ?? []).map((it) => `former: ${base58.encode(it.#seed)}\n`)
    const head = this.ownKey ? `address: ${this.address}\n${former.join('')}` : ''
    return `${warning}\n# public key: ${ownKeyOf(this)}\n${head}${base58.encode(this.#seed)}\n`
  }

  sign(message: Uint8Array): Uint8Array {
    return this.#key.sign(message)
  }

  /** The HMAC-SHA256 of these lines, whose key is the seed. */
  mac(...lines: string[]): string {
    return bytesToHex(hmac(sha256, this.#seed, utf8ToBytes(lines.join('\n'))))
  }
}

/** The signature of a signer, by the fastest means. */
export async function signatureBy(signer: Signer, message: Uint8Array): Promise<Uint8Array> {
  const key = signer.sign === SigningKey.prototype.sign ? privateKeys.get(signer) : undefined
  return key ? key.signAsync(message) : signer.sign(message)
}

/** The public key that verifies its signatures. */
export function ownKeyOf(signer: Signer): PublicKey {
  return signer.ownKey ?? signer.publicKey
}

/** The signature for its address. That of a successor covers the address, and has its own key appended. */
export async function signatureFor(signer: Signer, message: Uint8Array): Promise<Uint8Array> {
  const own = ownKeyOf(signer)
  if (own === signer.publicKey) return signatureBy(signer, message)
  return concatBytes(await signatureBy(signer, concatBytes(message, keyBytes(signer.publicKey))), keyBytes(own))
}

/** The key that has made a result of `signatureFor`, if that is valid. */
export function signerIn(signature: Uint8Array, message: Uint8Array, address: PublicKey): PublicKey | undefined {
  if (signature.length !== 96) return isSignature(signature, message, address) ? address : undefined
  const signer = publicKeyOf(signature.slice(64))
  return isSignature(signature.slice(0, 64), concatBytes(message, keyBytes(address)), signer) ? signer : undefined
}

/** The public key with these 32 bytes. */
export function publicKeyOf(bytes: Uint8Array): PublicKey {
  if (bytes.length !== 32) throw new TypeError(`a public key has 32 bytes, not ${bytes.length}`)
  return base58.encode(bytes)
}

/** A public key with a checksum: bech32m of its bytes, with the prefix `cairn`. */
export function addressOf(key: PublicKey): string {
  return bech32m.encode('cairn', bech32m.toWords(keyBytes(key)))
}

/** The bare key of an address or a key. It throws for a mistyped address. */
export function bareKey(key: PublicKey): PublicKey {
  // An address that was cut can be valid Base58.
  if (/^cairn1/i.test(key) || key?.length > BARE_LENGTH_MAX) return base58.encode(addressBytes(key))
  keyBytes(key)
  return key
}

/** The caller must not change the bytes. */
export function keyBytes(key: PublicKey): Uint8Array {
  if (typeof key === 'string' && key.length > BARE_LENGTH_MAX) return addressBytes(key)
  const known = decodedKeys.get(key)
  if (known) return known
  const bytes = typeof key === 'string' && decoded(key)
  if (!bytes) throw new TypeError('a public key must be a string with 32 bytes in Base58')
  decodedKeys.set(key, bytes)
  return bytes
}

export function isSignature(signature: Uint8Array, message: Uint8Array, key: PublicKey): boolean {
  return signature.length === 64 && verify(signature, message, keyBytes(key))
}

/** The decoder's own error would quote a part of a secret. */
function decoded(text: string): Uint8Array | undefined {
  const bytes = /^[1-9A-HJ-NP-Za-km-z]{32,44}$/.test(text) ? base58.decode(text) : undefined
  return bytes?.length === 32 ? bytes : undefined
}

function addressBytes(address: string): Uint8Array {
  const read = bech32m.decodeUnsafe(address)
  const bytes = read && read.prefix === 'cairn' && bech32m.fromWordsUnsafe(read.words)
  if (bytes && bytes.length === 32 && /^\w+$/.test(address)) return bytes
  throw new TypeError('this is no public key, and no address with a right checksum: copy it again')
}

/** Each key once, in the order of the signers. */
export function publicKeys(signers: readonly Signer[]): PublicKey[] {
  return [...new Set(signers.map((it) => it.publicKey))]
}
