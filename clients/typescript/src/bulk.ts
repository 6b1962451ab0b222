// The reads of many payers, and of many items, in few requests. It only saves requests: the caller reads by itself
// whatever an answer leaves open, and everything at a validator that lacks these routes.
import type { Api } from './api.js'
import { Transient } from './errors.js'
import { type ApiRequest, type Http, route, target } from './http.js'
import { canonical, parseExact } from './json.js'
import type { PublicKey } from './keys.js'
import { currentIfAbsent, type Reads } from './reads.js'
import { batchedRead } from './sharing.js'
import { Signed } from './signed.js'
import { AMOUNT_MAX, nameOf, type Unspent } from './transaction.js'

const ITEMS_MAX = 1000

/** An output as one validator lists it. */
export interface Listed extends Unspent {
  /** Its transaction, if that has come with the list. The id proves it. */
  maker?: Signed
}

interface Account {
  public_key: PublicKey
  asset_id: string
  amount: string
}

/**
 * The oldest outputs of one key alone. Concurrent calls share a request. Too few outputs do not show that the key has
 * too little.
 */
export async function fundsOf(http: Http, public_key: PublicKey, asset_id: string, amount: bigint): Promise<Listed[]> {
  const account = { public_key, asset_id, amount: String(amount < AMOUNT_MAX ? amount : AMOUNT_MAX) }
  return (await batchedRead(http, 'funds', account, (shared, all) => inParts(shared, all, readFunds))) ?? []
}

/** The result of each read, as with `currentIfAbsent`. It is for routes without amounts. */
export async function readAll<T>(client: Reads, reads: { path: string; query?: object }[]): Promise<T[]> {
  const bodies = await inParts(client.http, reads.map(target), readBodies)
  const found: T[] = []
  for (const [at, { path, query }] of reads.entries())
    found.push((bodies[at] as T | undefined) ?? (await currentIfAbsent(client, () => client.get<T>(path, query))))
  return found
}

/** The result of `transaction` for each id. */
export async function transactions(client: Reads, ids: string[]): Promise<Signed[]> {
  const targets = ids.map((id) => route`/api/v1/transactions/${id}`)
  const known = proven(await inParts(client.http, targets, readBodies))
  const found: Signed[] = []
  for (const id of ids) found.push(known.get(id) ?? (await client.transaction(id)))
  return found
}

/** The results of the first items. An answer may end early, so it asks again until one has none. */
async function inParts<I, T>(http: Http, items: I[], read: (http: Http, part: I[]) => Promise<T[]>): Promise<T[]> {
  const results: T[] = []
  while (results.length < items.length) {
    const part = items.slice(results.length, results.length + ITEMS_MAX)
    const found = await read(http, part)
    if (found.length === 0) break
    results.push(...found.slice(0, part.length))
  }
  return results
}

function readFunds(http: Http, accounts: Account[]): Promise<Listed[][]> {
  return post(http, 'funds', { accounts }, (result: Api['FundsResult']) => {
    const makers = proven(result.transactions)
    return result.accounts.map(({ outputs }, at) => {
      const to = (accounts[at] as Account).public_key
      const listed = outputs.map(({ amount, transaction_id, output_index }) => {
        const output = { transaction_id, output_index }
        return [nameOf(output), { output, to, amount: BigInt(amount), maker: makers.get(transaction_id) }] as const
      })
      return [...new Map(listed).values()]
    })
  })
}

async function readBodies(http: Http, targets: string[]): Promise<unknown[]> {
  if (targets.length === 1) return []
  return post(http, 'reads', { reads: targets.map((it) => ({ target: it })) }, ({ answers }: Api['BulkAnswers']) => {
    for (const { height } of answers) http.advanceTo(height)
    return answers.map((it) => (it.status === 200 ? it.body : undefined))
  })
}

/** It throws only if each single read would wait for the same timeouts. Any other failure gives no results. */
async function post<A, T>(http: Http, path: string, asked: object, resultsIn: (answer: A) => T[]): Promise<T[]> {
  const query = { min_height: http.state.seenHeight }
  const request: ApiRequest = { path, query, body: JSON.stringify(asked), isRead: true }
  // A validator of version 0.4.0 takes the request for a write, and so denies it to a credential that may only read.
  const answer = await http.request(request).catch((error) => {
    if (!(request.isDenied && error instanceof Transient)) throw error
  })
  if (!request.isDenied && (answer?.isDown || answer?.problem.code === 'NOT_CURRENT')) throw answer.error()
  if (!answer?.isSuccess) return []
  http.advanceTo(answer.height)
  try {
    return resultsIn(parseExact(answer.text) as A)
  } catch {
    return []
  }
}

/** By id, the transactions whose id is their hash. That of an erased one is not. */
function proven(all: unknown[]): Map<string, Signed> {
  const found = new Map<string, Signed>()
  for (const fields of all) {
    try {
      const signed = new Signed(canonical(fields, 'written'))
      found.set(signed.id, signed)
    } catch {
      // The caller reads it by its id.
    }
  }
  return found
}
