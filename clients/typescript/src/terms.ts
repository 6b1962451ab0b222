// The terms of a transaction: the members of `metadata.$cairn`.
import { sha256 } from '@noble/hashes/sha2.js'
import { bytesToHex, concatBytes, hexToBytes, randomBytes, utf8ToBytes } from '@noble/hashes/utils.js'
import type { Api } from './api.js'
import type { Condition } from './conditions.js'
import type { PublicKey } from './keys.js'
import type { RegisterTerms } from './registers.js'

export type Subject = Api['Subject']

export type IdempotencyKey = Api['IdempotencyTerm']

/** Times are in milliseconds since 1970. The hash of a group is null while it is computed. */
export interface Terms
  extends Omit<Api['Terms'], 'group' | 'salt' | 'move' | 'arrival' | 'refund' | keyof RegisterTerms>,
    RegisterTerms {
  move?: MoveTerm
  arrival?: { move: MoveRecord }
  refund?: { move: MoveRecord }
  salt?: string
  group?: Omit<Api['GroupTerm'], 'hash'> & { hash: string | null }
}

export interface Tally {
  number: number
  total: string
}

export interface MoveTerm {
  to: string
  output: number
  until: number
  refund: Condition
  home_asset?: string
  class?: { name: string; version: number }
  tally?: Tally
}

export interface MoveRecord {
  from: string
  to: string
  lock: string
  home: string
  asset: string
  receiver: Condition
  refund: Condition
}

export type Metadata = { $cairn?: Terms; [name: string]: unknown } | null

/** The name, size and hash of a file, for `files`. The ledger does not get its content. */
export function attachment(name: string, content: Uint8Array): Api['AttachedFile'] {
  return { name, size: content.length, sha256: bytesToHex(sha256(content)) }
}

/** The key that `--idempotency-key` makes of a text. Without a text it is random. */
export function idempotencyKey(payer: PublicKey, text = bytesToHex(randomBytes(32)), request?: string): IdempotencyKey {
  if (typeof text !== 'string') throw new TypeError('an idempotency key must be a string')
  if (!text.trim()) throw new RangeError('an idempotency key must not be blank')
  const hash = (it: string) => bytesToHex(sha256(utf8ToBytes(it)))
  return { payer, key: hash(text), request: request && hash(request) }
}

/** The id that an asset has on every ledger but its home. */
export function voucherId(homeChain: string, asset: string): string {
  if (homeChain?.length !== 64 || asset?.length !== 64) throw new TypeError('an id has 64 hexadecimal digits')
  return bytesToHex(sha256(concatBytes(utf8ToBytes('cairn/voucher/1'), hexToBytes(homeChain + asset))))
}

/** The asset of an issue, an arrival or a refund. */
export function paidAsset({ issue, arrival, refund, chain }: Terms): string | undefined {
  const move = (arrival ?? refund)?.move
  if (!move) return issue
  return move.home === chain ? move.asset : voucherId(move.home, move.asset)
}

/** A value for the term `salt`. */
export function randomSalt(): string {
  return bytesToHex(randomBytes(32))
}

/** Adds terms to metadata. The format has no empty metadata, and no empty terms. */
export function withTerms(metadata: object | null | undefined, terms: Terms = {}): Metadata {
  const added = Object.entries(terms).filter(([, it]) => it !== undefined && it.length !== 0)
  const all: Metadata = { ...metadata }
  if (added.length > 0) all.$cairn = { ...all.$cairn, ...Object.fromEntries(added) }
  return Object.values(all).some((it) => it !== undefined) ? all : null
}

/** The terms without those in which a repeated call can differ, or that an erasure has removed. */
export function repeatable(terms: Terms, isErased: boolean): unknown {
  // `home_asset` follows from the asset. A node that prunes names it only while the payer has shares.
  const changing = ['until', 'version', 'chain', 'group', 'salt', 'tally', 'home_asset', 'claims', 'unchanged']
  const ignored = [...changing, 'admission', ...(isErased ? ['files', 'request'] : [])]
  return JSON.parse(JSON.stringify(terms, (name, value) => (ignored.includes(name) ? undefined : value)))
}
