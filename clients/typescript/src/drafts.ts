// The outputs that a client has put into transactions lately. Its payments prefer others, which cause no conflict.
import type { Http } from './http.js'
import { perClient, Recent } from './memory.js'
import { nameOf, type OutputReference, type Transaction, type Unspent } from './transaction.js'

/** After this time a prepared transaction is sent, or has been thrown away. */
const DRAFT_MS = 60_000
const DRAFTED_MAX = 10_000

/** By the name of an output: when a transaction has taken it. */
const draftsOf = perClient(() => new Recent<string, number>(DRAFTED_MAX))

export function markDrafted(http: Http, outputs: OutputReference[]): void {
  for (const output of outputs) draftsOf(http).set(nameOf(output), performance.now())
}

export function markInputs(http: Http, transactions: readonly { fields: Readonly<Transaction> }[]): void {
  const inputs = transactions.flatMap((it) => it.fields?.inputs ?? [])
  markDrafted(
    http,
    inputs.flatMap((it) => it?.fulfills ?? []),
  )
}

export function isDrafted(http: Http, { output }: Unspent): boolean {
  const since = draftsOf(http).get(nameOf(output))
  return since !== undefined && performance.now() - since < DRAFT_MS
}
