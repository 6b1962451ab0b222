// The secrets that open sealed fields, and the slots that are made for them.
import { Aes256Gcm, CipherSuite, DhkemX25519HkdfSha256, HkdfSha256 } from '@hpke/core'
import { x25519 } from '@noble/curves/ed25519.js'
import { bytesToHex, hexToBytes, randomBytes, utf8ToBytes } from '@noble/hashes/utils.js'
import type { PublicKey } from './keys.js'

const PREFIX = 'cairn-reader-secret-'

/** A signing key, and its X25519 key in hexadecimal digits. */
export interface Reader {
  reader: PublicKey
  key: string
}

/** A field key that one reader key opens. */
export interface Slot extends Reader {
  wrapped: string
}

/** A reader's secrets, oldest first. Logs and `JSON.stringify` show only a public key. */
export class ReaderKeys {
  /** The public key of the last secret. */
  readonly newest: string
  readonly #secrets: Map<string, Uint8Array>

  private constructor(secrets: Uint8Array[]) {
    this.#secrets = new Map(secrets.map((it) => [bytesToHex(x25519.getPublicKey(it)), it]))
    this.newest = [...this.#secrets.keys()].at(-1) as string
  }

  static generate(): ReaderKeys {
    return new ReaderKeys([randomBytes(32)])
  }

  /** Reads the text of a file of `cairn reader publish`, or of several. */
  static fromText(text: string): ReaderKeys {
    const lines = text
      .replace(/^\s*#.*$/gm, '')
      .trim()
      .split(/\s+/)
    if (!lines.every((it) => new RegExp(`^${PREFIX}[0-9a-f]{64}$`).test(it)))
      throw new TypeError(`a file of reader keys has lines with ${PREFIX} and 64 hexadecimal digits`)
    return new ReaderKeys(lines.map((it) => hexToBytes(it.slice(PREFIX.length))))
  }

  /** These keys and a new one. Store them before you publish it. */
  rotated(): ReaderKeys {
    return new ReaderKeys([...this.#secrets.values(), randomBytes(32)])
  }

  /** The text of their file, which is secret. */
  toText(): string {
    const lines = [...this.#secrets.values()].map((it) => `${PREFIX}${bytesToHex(it)}\n`)
    return `# Cairn reader keys (X25519). They open sealed fields, and cannot sign.\n${lines.join('')}`
  }

  has(key: string): boolean {
    return this.#secrets.has(key)
  }

  /** The field key in a slot, if these keys open it. */
  async unwrap({ key, wrapped }: Slot, info: string): Promise<Uint8Array | undefined> {
    const [secret, suite] = [this.#secrets.get(key), newSuite()]
    if (!secret || typeof wrapped !== 'string' || !/^[0-9a-f]{160}$/.test(wrapped)) return undefined
    const privateKey = await suite.kem.deserializePrivateKey(buffer(secret))
    const recipientKey = { privateKey, publicKey: await suite.kem.deserializePublicKey(buffer(hexToBytes(key))) }
    const bytes = hexToBytes(wrapped)
    const context = { recipientKey, enc: buffer(bytes.subarray(0, 32)), info: buffer(utf8ToBytes(info)) }
    const opened = await suite.open(context, buffer(bytes.subarray(32))).catch(() => undefined)
    return opened && new Uint8Array(opened)
  }
}

export async function slotFor({ reader, key }: Reader, fieldKey: Uint8Array, info: string): Promise<Slot> {
  const suite = newSuite()
  const recipientPublicKey = await suite.kem.deserializePublicKey(buffer(hexToBytes(key)))
  const { enc, ct } = await suite.seal({ recipientPublicKey, info: buffer(utf8ToBytes(info)) }, buffer(fieldKey))
  return { reader, key, wrapped: bytesToHex(new Uint8Array(enc)) + bytesToHex(new Uint8Array(ct)) }
}

export function buffer(bytes: Uint8Array): ArrayBuffer {
  return Uint8Array.from(bytes).buffer
}

function newSuite(): CipherSuite {
  return new CipherSuite({ kem: new DhkemX25519HkdfSha256(), kdf: new HkdfSha256(), aead: new Aes256Gcm() })
}
