// Salts a write, and seals the fields that the caller or the class names.
import { utf8ToBytes } from '@noble/hashes/utils.js'
import { demandsOf, type Sealing } from './demands.js'
import { checked, checkOf, padded, READERS_MAX, sealFields } from './envelope.js'
import { type Content, envelopesOf, fieldsOf, withFields, withoutTerms } from './fields.js'
import { canonical, parseExact } from './json.js'
import { ownKeyOf, type PublicKey, type Signer, SigningKey } from './keys.js'
import { Prepared } from './prepared.js'
import type { Reader } from './reader-keys.js'
import { readerKey } from './readers.js'
import type { Reads } from './reads.js'
import { readersOf, type Seal } from './seal-paths.js'
import type { Signed } from './signed.js'
import { randomSalt, withTerms } from './terms.js'
import { bodyOf, hashOf, type Transaction } from './transaction.js'

/** The greatest size of a slot, and of an envelope without its slots and its value. */
const SLOT_BYTES = 310

export class Protection {
  private constructor(
    private readonly values: Map<string, unknown>,
    readonly readers: Map<string, Reader[]>,
    private readonly chain: string,
    /** Lets a repetition compare sealed values. */
    private readonly checker?: SigningKey,
    /** For each path that the class seals, the readers that the caller has named. A later version can add others. */
    private readonly chosen = new Map<string, Set<PublicKey>>(),
  ) {}

  /** A revision brings its `sealing`. That of any other write follows from its content. */
  static async of(
    client: Reads,
    { asset, metadata }: Content,
    seal: Seal = {},
    signer?: Signer,
    sealing?: Sealing,
    otherKey?: string,
  ): Promise<Protection> {
    const content = parseExact(canonical({ asset, metadata }, 'written')) as Content
    const [moved] = envelopesOf(content).keys()
    if (moved) throw new TypeError(`${moved} is an envelope, which opens only in its own transaction: seal its value`)
    const values = fieldsOf(content)
    const chain = await client.chainForTerms()
    const version = values.size > 0 ? (sealing ?? (await demandsOf(client, content, otherKey))) : undefined
    const ofClass = version?.demands ?? {}
    const wanted = [...readersOf(values, seal, ofClass, version?.declared)]
    const named = readersOf(values, seal, Object.fromEntries(Object.keys(ofClass).map((it) => [it, []])))
    const chosen = [...named].filter(([path]) => Object.keys(ofClass).some((it) => isWithin(it, path)))
    const keys = [...new Set(wanted.flatMap(([, it]) => [...it]))]
    const all = await Promise.all(keys.map(async (reader) => ({ reader, key: await readerKey(client, reader) })))
    const readers = new Map<string, Reader[]>()
    for (const [path, keys] of wanted) {
      const own = all.filter(({ reader }) => keys.has(reader))
      if (own.length < 1 || own.length > READERS_MAX) throw new RangeError(`${path} needs 1 to ${READERS_MAX} readers`)
      if (wanted.some(([it]) => it.startsWith(`${path}.`)))
        throw new RangeError(`seal either ${path} or fields within it`)
      readers.set(path, own)
    }
    return new Protection(values, readers, chain, signer instanceof SigningKey ? signer : undefined, new Map(chosen))
  }

  get addedBytes(): number {
    const sizes = [...this.readers].map(
      ([path, it]) => 2 * padded(this.values.get(path)).length + SLOT_BYTES * (1 + it.length),
    )
    return sizes.reduce((total, it) => total + it, 0)
  }

  /** The same for a revision, which has the data of its record in the metadata. */
  ofRevision(): Protection {
    const moved = <T>(all: Map<string, T>) =>
      new Map([...all].map(([path, it]) => [path.replace(/^data\./, 'metadata.document.'), it]))
    return new Protection(moved(this.values), moved(this.readers), this.chain, this.checker)
  }

  /** Every write names its chain. Envelopes are bound to the rest, so only a deadline and a group can follow. */
  async apply(prepared: Prepared, salt?: string): Promise<Prepared> {
    const { fields, terms } = prepared
    if (terms.chain && !hasData(fields)) return prepared
    const added = { chain: terms.chain ?? this.chain, salt: hasData(fields) ? (salt ?? randomSalt()) : undefined }
    const salted = { ...fields, metadata: withTerms(fields.metadata, added) }
    const sealed = this.readers.size > 0 ? await sealFields(salted, this.readers, this.checker) : salted
    return new Prepared(canonical(sealed, 'written'))
  }

  /** Whether it seals a value that is this text, apart from case, punctuation and leading zeros. */
  sealsText(text: string): boolean {
    const essence = (it: unknown) => String(it).replace(/[^\p{L}\p{N}]/gu, '').replace(/^0+/, '').toUpperCase()
    const has = (value: unknown): boolean =>
      essence(typeof value === 'string' ? value : canonical(value)) === essence(text) ||
      (typeof value === 'object' && value !== null && Object.values(value).some(has))
    return [...this.readers.keys()].some((path) => has(this.values.get(path)))
  }

  /** Whether an earlier transaction has this data and metadata, as far as that can be known. */
  matches(earlier: Signed): boolean {
    const { fields, erased } = earlier
    if (erased) return true
    const envelopes = envelopesOf(fields)
    const names = (readers: Reader[] = []) => readers.map((it) => it.reader).sort()
    for (const path of new Set([...envelopes.keys(), ...this.readers.keys()])) {
      const found = envelopes.has(path) ? names(checked(envelopes.get(path)).readers) : []
      const outer = [...this.chosen.keys()].find((it) => isWithin(path, it))
      const allowed = names(this.readers.get(outer ?? path))
      const needed = outer ? [...(this.chosen.get(path) ?? [])] : allowed
      const isAlike = needed.every((it) => found.includes(it)) && found.every((it) => allowed.includes(it))
      if (!isAlike || !this.values.has(path)) return false
    }
    const signer = this.checker && envelopes.size > 0 && earlier.signerFor(this.checker.publicKey)
    const checker = [this.checker, ...(this.checker?.former ?? [])].find((it) => it && ownKeyOf(it) === signer)
    for (const [path, it] of envelopes) {
      const { check, key_hash } = checked(it)
      if (check && checker && check !== checkOf(key_hash, this.values.get(path), checker)) return false
    }
    const opened = fieldsOf(withFields(fields, envelopes.keys(), (path) => this.values.get(path)))
    const [theirs, own] = [opened, this.values].map((it) => canonical(Object.fromEntries(it)))
    return theirs === own
  }
}

function isWithin(path: string, outer: string): boolean {
  return `${path}.`.startsWith(`${outer}.`)
}

export function hasData(content: Content): boolean {
  return Boolean(content.asset?.data || content.metadata?.$cairn?.files || fieldsOf(content).size)
}

/** The salt and the idempotency key of a write that must be the same each time. */
export async function derived(write: Transaction, signer: Signer): Promise<{ salt: string; key: string }> {
  // A KMS keeps its seed. The scalar of a signature that is never sent is as secret.
  const secret =
    signer instanceof SigningKey ? signer : new SigningKey((await signer.sign(utf8ToBytes('cairn/secret/1'))).slice(32))
  const reference = write.metadata?.$cairn?.class
  const metadata = withTerms(write.metadata, { class: reference && Object({ ...reference, version: undefined }) })
  const changing = ['salt', 'chain', 'until', 'group', 'register', 'claims', 'admission']
  const request = hashOf(bodyOf(withoutTerms({ ...write, metadata }, ...changing)))
  return { salt: secret.mac('cairn/salt/1', request, '0'), key: secret.mac('cairn/once/1', request, '0') }
}
