// Checks the options of a call, and copies them in the form that is signed. A misspelled `idempotencyKey` would pay twice.
import { bareCondition } from './conditions.js'
import type { Create } from './create.js'
import { copiedObject } from './json.js'
import { instantMs } from './times.js'

/** Milliseconds since 1970, a `Date`, or a time with its zone as text. */
export type Deadline = number | Date | string

export const OF_CREATIONS = ['data', 'class', 'issue', 'about', 'parents']
export const OF_TRANSFERS = ['asset', 'retire', 'escrow', 'spend', 'mergeMetadata']
const OF_WRITES = ['to', 'amount', 'shares', 'metadata', 'idempotencyKey', 'until', 'files', 'seal']

/** A copy with all members as its own. A spread would lose those that are inherited, or getters of a class. */
export function ownMembers<T>(options: T): T {
  // A `Date`, a `Map` or a number has no members, so it would pass for no options at all.
  if (Object.prototype.toString.call(options) !== '[object Object]')
    throw new TypeError(`expected an object with named options, not ${String(options)}`)
  const names: string[] = []
  for (let owner = options; owner && owner !== Object.prototype; owner = Object.getPrototypeOf(owner)) {
    for (const [name, it] of Object.entries(Object.getOwnPropertyDescriptors(owner))) {
      if (it.enumerable || (it.get && name !== '__proto__')) names.push(name)
    }
  }
  const members = names.map((it) => [it, Object(options)[it]])
  return Object.fromEntries(
    members.filter(([name, it]) => typeof it !== 'function' || Object.hasOwn(Object(options), name)),
  )
}

export function checkOptions(options: object, known: readonly string[]): void {
  const unknown = Object.keys(ownMembers(options)).find((it) => !known.includes(it))
  if (unknown) throw new TypeError(`unknown option ${unknown}: there are ${known.join(', ') || 'none'}`)
}

/** The options of a write as own members. */
export function ownOptions<T extends object>(given: T, further: readonly string[]): T {
  const options = ownMembers(given)
  checkOptions(options, [...further, ...OF_WRITES])
  return options
}

/** A copy with bare keys and plain JSON. `further` has the options that only this kind of write takes. */
export function checkedWrite<T extends Omit<Create, 'amount'> & { amount?: unknown }>(given: T, further: string[]): T {
  const write = ownOptions(given, further)
  const { to, shares, amount } = write
  if (shares && (to ?? amount) !== undefined) throw new TypeError('give either shares, or to and amount')
  return {
    ...write,
    ...(to !== undefined && { to: bareCondition(to) }),
    ...(shares && { shares: shares.map((it) => ({ to: bareCondition(it.to), amount: it.amount })) }),
    metadata: ownMetadata(write.metadata),
    until: write.until === undefined ? undefined : deadlineMs(write.until),
  }
}

/** A validator would call a name such as `diamond/A-17` only a malformed id. */
export function checkNoName(asset: string): string {
  if (!/^[\w-]+\//.test(asset)) return asset
  const hint = 'resolve gives the id for a name, and resolveForChange that of a record to change'
  throw new TypeError(`${asset} is no id: ${hint}`)
}

export function ownMetadata(given: unknown): object | null {
  const metadata = copiedObject('metadata', given)
  // Metadata from a customer or from another transaction could retire an output, or set a deadline.
  if (metadata && '$cairn' in metadata) throw new TypeError('$cairn in the metadata is reserved for the terms')
  return metadata
}

export function deadlineMs(until: Deadline): number {
  if (typeof until === 'string' || until instanceof Date) {
    // A day counts until its end, and a deadline is the first millisecond that is too late.
    const [first, last] = [instantMs(until), instantMs(until, true)]
    return first === last ? first : last + 1
  }
  if (!Number.isSafeInteger(until)) throw new TypeError('until is in milliseconds since 1970, or a Date')
  return until
}
