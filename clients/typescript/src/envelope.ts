// Seals and opens fields, without a validator. docs/reference/sealing.md has the format.
import { sha256 } from '@noble/hashes/sha2.js'
import { bytesToHex, hexToBytes, randomBytes, utf8ToBytes } from '@noble/hashes/utils.js'
import { SealError } from './errors.js'
import { envelopesOf, fieldsOf, withFields, withoutTerms } from './fields.js'
import { canonical, checkStrict, parse } from './json.js'
import type { PublicKey, SigningKey } from './keys.js'
import { buffer, type Reader, type ReaderKeys, type Slot, slotFor } from './reader-keys.js'
import { bodyOf, hashOf, type Transaction } from './transaction.js'

export const READERS_MAX = 32
const VERSION = 'cairn/1'
const HASH = '"[0-9a-f]{64}"'
const SLOT = `\\{"key":${HASH},"reader":"[1-9A-HJ-NP-Za-km-z]{32,44}","wrapped":"[0-9a-f]{160}"\\}`
/** The canonical text of an envelope. */
const SHAPE = new RegExp(
  `^\\{("check":${HASH},)?"ciphertext":"[0-9a-f]+","key_hash":${HASH},` +
    `"readers":\\[${SLOT}(,${SLOT}){0,${READERS_MAX - 1}}\\],"sealed":"${VERSION}"\\}$`,
)

interface Header {
  sealed: string
  key_hash: string
  readers: Slot[]
  check?: string
}

interface Envelope extends Header {
  ciphertext: string
}

/** The member `grant` in the data of a statement. */
export interface Grant extends Slot {
  transaction: string
  field: string
}

interface Opened {
  text: string
  key: Uint8Array
  info: string
}

/** A sealed field as one reader sees it. If it did not open, its value throws `error`. */
export class SealedField {
  readonly error?: SealError
  readonly #outcome: Opened | SealError

  constructor(
    /** The readers that its writer has named. */
    readonly readers: PublicKey[],
    outcome: Opened | SealError,
  ) {
    this.#outcome = outcome
    if (outcome instanceof SealError) this.error = outcome
  }

  get value(): unknown {
    return parse(this.text)
  }

  /** The value as JSON, with every digit as it was written. */
  get text(): string {
    return this.#opened.text
  }

  /** The slot of a grant. */
  slotFor(reader: Reader): Promise<Slot> {
    return slotFor(reader, this.#opened.key, this.#opened.info)
  }

  get #opened(): Opened {
    if (this.#outcome instanceof SealError) throw this.#outcome
    return this.#outcome
  }
}

/** The sealed fields by their paths. It takes the `fields` of a `Signed` or a `Prepared`. */
export async function openFields(transaction: Transaction, keys: ReaderKeys, grants: readonly Grant[] = []) {
  const envelopes = envelopesOf(transaction)
  const infoOf = infos(transaction, envelopes.keys())
  const fields: Record<string, SealedField> = {}
  for (const [path, value] of envelopes) {
    let readers: PublicKey[] = []
    try {
      const [envelope, info] = [checked(value), infoOf(path)]
      readers = envelope.readers.map((it) => it.reader)
      const granted = grants.filter((it) => it.field === path)
      const key = await fieldKey(envelope, info, keys, granted)
      fields[path] = new SealedField(readers, { text: await decrypt(envelope, info, key), key, info })
    } catch (error) {
      if (!(error instanceof SealError)) throw error
      fields[path] = new SealedField(readers, error)
    }
  }
  return fields
}

/** A finished transaction with envelopes at these paths. */
export async function sealFields(transaction: Transaction, wanted: Map<string, Reader[]>, checker?: SigningKey) {
  const [values, infoOf] = [fieldsOf(transaction), infos(transaction, wanted.keys())]
  const envelopes = new Map<string, Envelope>()
  for (const [path, named] of wanted) {
    const [key, info, value] = [randomBytes(32), infoOf(path), values.get(path)]
    const [key_hash, readers] = [hashOfKey(key), await Promise.all(named.map((it) => slotFor(it, key, info)))]
    const header = { sealed: VERSION, key_hash, readers, ...(checker && { check: checkOf(key_hash, value, checker) }) }
    const ciphertext = bytesToHex(await aes('encrypt', key, associated(header, info), padded(value)))
    envelopes.set(path, { ...header, ciphertext })
  }
  return withFields(transaction, wanted.keys(), (path) => envelopes.get(path))
}

export function checkOf(keyHash: string, value: unknown, checker: SigningKey): string {
  return checker.mac('cairn/check/1', keyHash, canonical(value))
}

export function padded(value: unknown): Uint8Array {
  const text = utf8ToBytes(canonical(value, 'written'))
  const bytes = new Uint8Array(
    [64, 128, 256, 512].find((it) => text.length <= it) ?? Math.ceil(text.length / 1024) * 1024,
  )
  bytes.fill(0x20).set(text)
  return bytes
}

export function checked(value: unknown): Envelope {
  if (Object(value).sealed !== VERSION)
    throw new SealError('the envelope has a later format: upgrade this program', { code: 'ENVELOPE_VERSION' })
  if (!SHAPE.test(canonical(value))) throw invalid()
  return value as Envelope
}

function infos(transaction: Transaction, paths: Iterable<string>): (path: string) => string {
  const blank = withFields(transaction, paths, () => null)
  const context = hashOf(bodyOf(withoutTerms(blank, 'until', 'group')))
  return (path) => `cairn/sealed/1\n${context}\n${path}`
}

async function fieldKey(envelope: Envelope, info: string, keys: ReaderKeys, grants: Grant[]): Promise<Uint8Array> {
  const own = envelope.readers.filter((it) => keys.has(it.key))
  for (const slot of [...own, ...grants]) {
    const key = await keys.unwrap(slot, info)
    if (key && hashOfKey(key) === envelope.key_hash) return key
  }
  if (own.length > 0) throw invalid()
  throw new SealError('the field is not sealed for these reader keys', { code: 'NOT_A_READER' })
}

async function decrypt({ ciphertext, ...header }: Envelope, info: string, key: Uint8Array): Promise<string> {
  try {
    const bytes = await aes('decrypt', key, associated(header, info), hexToBytes(ciphertext))
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
    checkStrict(text)
    return text.trim()
  } catch {
    throw invalid()
  }
}

async function aes(use: 'encrypt' | 'decrypt', key: Uint8Array, associated: string, bytes: Uint8Array) {
  // A field key encrypts one value once, so the nonce can be zero.
  const algorithm = { name: 'AES-GCM', iv: new Uint8Array(12), additionalData: buffer(utf8ToBytes(associated)) }
  const imported = await crypto.subtle.importKey('raw', buffer(key), 'AES-GCM', false, [use])
  return new Uint8Array(await crypto.subtle[use](algorithm, imported, buffer(bytes)))
}

function associated(header: Header, info: string): string {
  return `${info}\n${canonical(header)}`
}

function hashOfKey(key: Uint8Array): string {
  return bytesToHex(sha256(utf8ToBytes(`cairn/key/1\n${bytesToHex(key)}`)))
}

function invalid(): SealError {
  return new SealError('the envelope was changed, moved from another place, or badly made', {
    code: 'ENVELOPE_INVALID',
  })
}
