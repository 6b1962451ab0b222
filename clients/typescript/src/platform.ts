// Ed25519 and SHA3 of the platform, which are many times as fast as those in JavaScript, and give the same bytes.
import type { KeyObject } from 'node:crypto'
import { ed25519 } from '@noble/curves/ed25519.js'
import { equalBytes } from '@noble/curves/utils.js'
import { sha3_256 } from '@noble/hashes/sha3.js'
import { concatBytes, hexToBytes } from '@noble/hashes/utils.js'
import { base64urlnopad } from '@scure/base'

/** The DER of a key in PKCS #8, up to its seed. */
const PKCS8_PREFIX = '302e020100300506032b657004220420'

/** Absent in a browser. An import would make bundlers look for the module. */
const native = globalThis.process?.getBuiltinModule?.('node:crypto')

/** Electron has the module without SHA3. */
const hasSha3 = native?.getHashes().includes('sha3-256')

/** A hash that can be continued in several ways. */
export interface Sha3 {
  /** The hash of its bytes followed by these. */
  digestWith(rest: Uint8Array): Uint8Array
}

export function sha3(bytes: Uint8Array): Uint8Array {
  return native && hasSha3 ? native.createHash('sha3-256').update(bytes).digest() : sha3_256(bytes)
}

export function beginSha3(start: Uint8Array): Sha3 {
  if (native && hasSha3) {
    const begun = native.createHash('sha3-256').update(start)
    // The `slice` of a Buffer would not copy.
    return { digestWith: (rest) => new Uint8Array(begun.copy().update(rest).digest()) }
  }
  const begun = sha3_256.create().update(start)
  return { digestWith: (rest) => begun.clone().update(rest).digest() }
}

/** The private half of an Ed25519 key. */
export class PrivateKey {
  readonly #seed: Uint8Array
  #nativeKey?: KeyObject
  #webKey?: Promise<CryptoKey | undefined>

  constructor(seed: Uint8Array) {
    this.#seed = seed
  }

  sign(message: Uint8Array): Uint8Array {
    if (!native) return ed25519.sign(message, this.#seed)
    // Node.js would also sign a text, which is a mistake of the caller.
    if (!ArrayBuffer.isView(message)) throw new TypeError('a message must be a Uint8Array')
    this.#nativeKey ??= native.createPrivateKey({ key: this.#pkcs8() as Buffer, format: 'der', type: 'pkcs8' })
    return new Uint8Array(native.sign(null, message, this.#nativeKey))
  }

  /** The same signature. In a browser it is from WebCrypto, which only signs asynchronously. */
  async signAsync(message: Uint8Array): Promise<Uint8Array> {
    if (native) return this.sign(message)
    this.#webKey ??= this.#importToWeb().catch(() => undefined)
    const key = await this.#webKey
    return key ? signInWeb(key, message) : this.sign(message)
  }

  /** A platform may add randomness to its signatures. A repeated call would then make another transaction. */
  async #importToWeb(): Promise<CryptoKey | undefined> {
    const key = await crypto.subtle.importKey('pkcs8', this.#pkcs8().slice(), 'Ed25519', false, ['sign'])
    const probe = new Uint8Array(1)
    return equalBytes(await signInWeb(key, probe), this.sign(probe)) ? key : undefined
  }

  #pkcs8(): Uint8Array {
    return concatBytes(hexToBytes(PKCS8_PREFIX), this.#seed)
  }
}

/** The rules of the platform are stricter, so only its acceptance is final. */
export function verify(signature: Uint8Array, message: Uint8Array, publicKey: Uint8Array): boolean {
  const key = { kty: 'OKP', crv: 'Ed25519', x: base64urlnopad.encode(publicKey) }
  if (native?.verify(null, message, native.createPublicKey({ key, format: 'jwk' }), signature)) return true
  return ed25519.verify(signature, message, publicKey)
}

async function signInWeb(key: CryptoKey, message: Uint8Array): Promise<Uint8Array> {
  return new Uint8Array(await crypto.subtle.sign('Ed25519', key, message.slice()))
}
