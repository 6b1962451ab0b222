// The format of a transaction, and its hashes.
import { bytesToHex, utf8ToBytes } from '@noble/hashes/utils.js'
import type { Api } from './api.js'
import { bareCondition, type Condition, conditionOf, detailsOf, keysOf, uriOf } from './conditions.js'
import { canonical, type Spelling } from './json.js'
import type { PublicKey } from './keys.js'
import { beginSha3, sha3 } from './platform.js'
import type { Metadata } from './terms.js'

export const AMOUNT_MAX = 9_000_000_000_000_000_000n

export type OutputReference = Api['OutputReference']

/** An amount and its owners. */
export interface Share {
  to: Condition
  amount: bigint
}

/** An output, with the data to spend it. */
export interface Unspent extends Share {
  output: OutputReference
  /** The `public_keys` of the output. The default is the keys of its condition. */
  owners?: PublicKey[]
}

/** A transaction of the API, which may still lack its id and its signatures. */
export interface Transaction<Fulfillment = unknown>
  extends Pick<Api['Transaction'], 'version' | 'operation' | 'outputs'> {
  id: string | null
  asset: { id?: string; data?: object | null } | null
  metadata: Metadata
  inputs: (Omit<Api['TransactionInput'], 'fulfillment'> & { fulfillment: Fulfillment })[]
}

export function outputOf({ to: owners, amount }: Share): Transaction['outputs'][number] {
  const to = bareCondition(owners)
  if (typeof amount !== 'bigint') throw new TypeError('an amount must be a bigint, such as 25n')
  if (amount < 1n || amount > AMOUNT_MAX)
    throw new RangeError(`an amount must be from 1 to ${AMOUNT_MAX}, not ${amount}`)
  return { amount: String(amount), condition: { uri: uriOf(to), details: detailsOf(to) }, public_keys: keysOf(to) }
}

export function sharesOf({ outputs }: Transaction): Share[] {
  return outputs.map((it) => ({ to: conditionOf(it.condition.details), amount: BigInt(it.amount) }))
}

export function sum(shares: readonly { amount: bigint }[]): bigint {
  return shares.reduce((total, it) => total + it.amount, 0n)
}

export function nameOf(output: OutputReference): string {
  return `${output.transaction_id}:${output.output_index}`
}

export function hashOf(text: string): string {
  return bytesToHex(sha3(utf8ToBytes(text)))
}

export function idOf(transaction: Transaction, spelling?: Spelling): string {
  return hashOf(canonical({ ...transaction, id: null }, spelling))
}

export function bodyOf(transaction: Transaction, spelling?: Spelling): string {
  const inputs = transaction.inputs.map((it) => ({ ...it, fulfillment: null }))
  return canonical({ ...transaction, id: null, inputs }, spelling)
}

/** The inputs, each with the message that its owners sign. */
export function withMessages<F>(transaction: Transaction<F>, spelling?: Spelling) {
  const body = beginSha3(utf8ToBytes(bodyOf(transaction, spelling)))
  return transaction.inputs.map((input) => {
    const spent = input.fulfills ? `${input.fulfills.transaction_id}${input.fulfills.output_index}` : ''
    return { input, message: body.digestWith(utf8ToBytes(spent)) }
  })
}
