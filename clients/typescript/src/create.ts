// Builds the CREATE of an asset, an issue or a statement.
import type { Api } from './api.js'
import { allOf, type Condition } from './conditions.js'
import { hasCode, PaymentError, Transient, unlessAbsent, unlessTransient } from './errors.js'
import { findEarlier, isSameShare } from './idempotency.js'
import type { PublicKey, Signer } from './keys.js'
import { Prepared } from './prepared.js'
import { Protection, type Seal } from './protection.js'
import { currentIfAbsent, Reads } from './reads.js'
import type { Sent } from './sending.js'
import { idempotencyKey, type Subject, type Terms, withTerms } from './terms.js'
import { type Share, sharesOf } from './transaction.js'
import { sleep } from './waiting.js'

/** How long a creation waits for its class to reach the shard. */
const CLASS_WITHIN_MS = 30_000

export interface WriteOptions {
  metadata?: object | null
  /** Names the call, so that it can be repeated after any error. Anyone can test a guess of the text. */
  idempotencyKey?: string
  /** The deadline, in milliseconds since 1970. */
  until?: number
  files?: Api['AttachedFile'][]
  /** The fields that only these readers open. The signer is no reader unless it is named. */
  seal?: Seal
}

export interface Create extends WriteOptions {
  data?: object | null
  /** The default is the issuers. */
  to?: Condition
  /** The default is 1. */
  amount?: bigint
  /** Several outputs, instead of `to` and `amount`. */
  shares?: readonly Share[]
  /** The name of its class. */
  class?: string
  /** The asset of which it issues more shares. */
  issue?: string
  /** Makes it a statement. */
  about?: Subject
  /** The assets from which it is made. Its group must retire shares of each. */
  parents?: string[]
}

/** A version of a class. By default it is version 1, and its signers are its administrators and issuers. */
export interface ClassDefinition {
  name: string
  version?: number
  description?: string
  administrators?: PublicKey[]
  threshold?: number
  issuers?: PublicKey[]
  data_schema?: object | boolean
  metadata_schema?: object | boolean
  unique?: string[]
  /** With unique fields: the chain of the shard that creates all its assets. The default is the first. */
  home?: string
  reissuable?: boolean
  salted?: boolean
  sealed?: { field: string; readers?: PublicKey[] }[]
  erasure?: { by?: ('issuer' | 'owner' | 'administrator')[]; retention_seconds?: number }
}

/** A write in clear and without salt, and the means to finish it. */
export interface Template {
  clear: Prepared
  protection: Protection
}

export async function creationOf(
  client: Reads,
  asset: Create,
  issuers: PublicKey[],
  signer?: Signer,
): Promise<Template> {
  checkOptions(asset, ['data', 'class', 'issue', 'about', 'parents'])
  const { data = null, to = allOf(issuers), amount = 1n, shares = [{ to, amount }], issue, about, parents } = asset
  const terms = { issue, about, parents, class: await classOf(client, asset) }
  const metadata = await metadataOf(client, asset, terms)
  const idempotency = idempotencyKey(issuers[0] ?? '', asset.idempotencyKey)
  const clear = Prepared.create(data, issuers, { shares, metadata, terms: { idempotency } })
  return { clear, protection: await Protection.of(client, clear.fields, asset.seal, signer) }
}

export function earlierCreate(client: Reads, { clear, protection }: Template): Promise<Sent | undefined> {
  const { fields } = clear
  const wanted = sharesOf(fields)
  return findEarlier(client, fields.metadata, (earlier) => {
    const found = sharesOf(earlier.fields)
    const hasShares = found.length === wanted.length && found.every((it, at) => isSameShare(it, wanted[at]))
    return hasShares && earlier.fields.operation === 'CREATE' && protection.matches(earlier)
  })
}

/** The metadata with its terms and the chain, but without an idempotency key. */
export async function metadataOf(client: Reads, { metadata, until, files }: WriteOptions, terms: Terms) {
  // Metadata from a customer or from another transaction could retire an output, or set a deadline.
  if ('$cairn' in Object(metadata)) throw new TypeError('$cairn in the metadata is reserved for the terms')
  if (until !== undefined && !Number.isSafeInteger(until)) throw new TypeError('until is in milliseconds since 1970')
  return withTerms(metadata, { ...terms, until, files, chain: await client.chainForTerms() })
}

/** A misspelled `idempotencyKey` would pay twice. */
export function checkOptions(options: Pick<Create, 'to' | 'shares'> & { amount?: unknown }, further: string[]): void {
  const known = [...further, 'to', 'amount', 'shares', 'metadata', 'idempotencyKey', 'until', 'files', 'seal']
  const unknown = Object.keys(options).find((it) => !known.includes(it))
  if (unknown) throw new TypeError(`unknown option ${unknown}: there are ${known.join(', ')}`)
  if (options.shares && (options.to ?? options.amount) !== undefined)
    throw new TypeError('give either shares, or to and amount')
}

async function classOf(client: Reads, { issue, class: given }: Create): Promise<Terms['class']> {
  const name = issue ? (await client.transaction(issue)).terms.class?.name : given
  if (issue && !name)
    throw new PaymentError(`asset ${issue} has no class, so its supply is fixed`, { code: 'SUPPLY_FIXED' })
  if (name === undefined) return undefined
  const { version, definition } = await newestClass(client, name)
  const { unique } = definition as Partial<ClassDefinition>
  return { name, version, unique: issue || !unique?.length ? undefined : unique }
}

export async function currentClass(client: Reads, name: string): Promise<Api['ClassVersion']> {
  return currentIfAbsent(client, () => client.class(name)).catch((error) => {
    throw hasCode(error, 'NOT_FOUND') ? new PaymentError(`there is no class ${name}`, { code: 'CLASS_UNKNOWN' }) : error
  })
}

/** A later shard waits until it has the version of the first, unless the first is down. */
async function newestClass(client: Reads, name: string): Promise<Api['ClassVersion']> {
  const { firstShard, state, signal } = client.http
  const newest = state.shard?.first && (await unlessTransient(currentClass(new Reads(firstShard), name)))
  if (!newest) return currentClass(client, name)
  for (const end = performance.now() + CLASS_WITHIN_MS; performance.now() < end; await sleep(50, signal)) {
    const own = await unlessAbsent(client.class(name))
    if (own && own.version >= newest.version) return own
  }
  throw new Transient(`${state.shard?.name} lacks the current version of ${name}: check its link to the first shard`)
}
