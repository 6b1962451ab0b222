// Chooses the outputs that a payment spends, and computes its change.
import { keysOf, uriOf } from './conditions.js'
import { AMOUNT_MAX, type Share, type Unspent } from './transaction.js'

/** The approximate size of an input or output for each of its owners. */
const OWNER_BYTES = 340
/** The size of a transaction, less a reserve for the change and the fixed fields. */
const USABLE_BYTES = (64 - 8) * 1024

/** The number of bytes that the inputs of a transaction may take. */
export function roomBeside(metadataBytes: number, shares: readonly Share[]): number {
  return USABLE_BYTES - metadataBytes - OWNER_BYTES * shares.flatMap((it) => keysOf(it.to)).length
}

/** The first outputs that fit, by their size and their sum. One always counts as fitting. */
export function fitting(outputs: Unspent[], room: number): Unspent[] {
  let [bytes, amount] = [0, 0n]
  const end = outputs.findIndex((it) => {
    bytes += OWNER_BYTES * keysOf(it.to).length
    amount += it.amount
    return bytes > room || amount > AMOUNT_MAX
  })
  return end < 0 ? outputs : outputs.slice(0, Math.max(end, 1))
}

/** Takes outputs in their order; if these do not fit, the largest. It takes none if all together are too few. */
export function select(outputs: Unspent[], amount: bigint, room: number): Unspent[] {
  const first = covering(outputs, amount)
  if (fitting(first, room).length === first.length) return first
  return covering(
    outputs.toSorted((left, right) => Number(right.amount - left.amount)),
    amount,
  )
}

/** What is left when the amount is taken from the outputs in their order. Each rest keeps its owners. */
export function change(spent: readonly Unspent[], amount: bigint): Share[] {
  const rests = new Map<string, Share>()
  let owed = amount
  for (const { to, amount: held } of spent) {
    const [left, uri] = [held - owed, uriOf(to)]
    owed = left > 0n ? 0n : -left
    if (left > 0n) rests.set(uri, { to, amount: left + (rests.get(uri)?.amount ?? 0n) })
  }
  return [...rests.values()]
}

/** Outputs that one transaction can turn into one output with the same condition. */
export function mergeable(outputs: Unspent[], room: number): Unspent[] | undefined {
  const uris = outputs.map((it) => uriOf(it.to))
  const equals = [...new Set(uris)].map((uri) => outputs.filter((_, at) => uris[at] === uri))
  return equals.map((it) => fitting(it, room)).find((it) => it.length > 1)
}

/** The first outputs that together have the amount. */
export function covering(outputs: Unspent[], amount: bigint): Unspent[] {
  let covered = 0n
  const last = outputs.findIndex((it) => {
    covered += it.amount
    return covered >= amount
  })
  return outputs.slice(0, last + 1)
}
