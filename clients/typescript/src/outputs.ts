// Reads the outputs that some keys can spend.
import type { Api } from './api.js'
import { fundsOf, type Listed } from './bulk.js'
import { canSpend, conditionOf, keysOf } from './conditions.js'
import { InvalidAnswer, unlessPruned, unlessStoreUnavailable } from './errors.js'
import { isSameShare } from './idempotency.js'
import type { PublicKey } from './keys.js'
import type { Page } from './pages.js'
import { type Made, madeOutputs, type Reads } from './reads.js'
import type { Terms } from './terms.js'
import { nameOf, type OutputReference, type Unspent } from './transaction.js'

/** Most payments need only a few outputs. */
const FIRST_PAGE_ROWS = 100
const PAGE_ROWS = 1000

export interface Held {
  own: Unspent[]
  /** Other keys can spend these too, or are among their owners. */
  shared: Unspent[]
}

/**
 * After each page, all outputs so far. The caller stops when it has enough. With an amount, it first gets the outputs
 * for that, from a read that other payers share.
 */
export async function* holdings(client: Reads, asset_id: string, keys: PublicKey[], min_height = 0, amount?: bigint) {
  if (amount && keys.length === 1 && min_height === 0)
    yield { own: await fundsOf(client.http, keys[0] as PublicKey, asset_id, amount), shared: [] }
  const held: Held = { own: [], shared: [] }
  const seen = new Set<string>()
  for (const public_key of keys) {
    let cursor: string | null | undefined
    do {
      const query = { public_key, asset_id, spent: false, limit: cursor ? PAGE_ROWS : FIRST_PAGE_ROWS }
      const page = await client.get<Page<Api['Output']>>('outputs', { ...query, cursor, min_height })
      for (const output of page.items) {
        // A node that has pruned an output lacks the details of a nested condition.
        if (!output.condition.details || output.escrow || seen.has(nameOf(output))) continue
        const to = conditionOf(output.condition.details)
        if (!isFree(output.metadata?.$cairn ?? {}, output) || !canSpend(to, keys)) continue
        seen.add(nameOf(output))
        const list = keysOf(to).every((it) => keys.includes(it)) ? held.own : held.shared
        list.push({ output, to, amount: output.amount })
      }
      yield held
      cursor = page.next_cursor
    } while (cursor)
  }
}

/** Compares listed outputs with their transactions, so that no validator can redirect the change. */
export async function confirm(client: Reads, asset: string, listed: Listed[]): Promise<Made[]> {
  const outputs = listed.map((it) => it.output)
  const makers = listed.flatMap((it) => it.maker ?? [])
  const made = await unlessStoreUnavailable(unlessPruned(madeOutputs(client, asset, outputs, makers)))
  if (!made) return listed.map((it) => ({ ...it, terms: {}, isUnproven: true }))
  const other = made.find((it, at) => !isSameShare(it, listed[at]) || !isFree(it.terms, it.output))
  if (other)
    throw new InvalidAnswer(`the validator lists the output ${nameOf(other.output)} otherwise than it was made`)
  return made
}

/** Whether an output has shares outside an escrow. */
function isFree({ about, declares, escrow }: Terms, output: OutputReference): boolean {
  return !about && !declares && !escrow?.some((it) => it.output === output.output_index)
}
