// Moves shares to a linked ledger: locks them, and waits until the validators have carried them.
import { bytesToHex } from '@noble/hashes/utils.js'
import { allOf, type Condition, keysOf } from './conditions.js'
import type { WriteOptions } from './create.js'
import { hasCode, InvalidAnswer, MoveError, PaymentError, unlessAbsent } from './errors.js'
import { formsOf, hasUsedAny } from './idempotency.js'
import { keyBytes, type PublicKey, type Signer } from './keys.js'
import { link } from './links.js'
import { checkedWrite, checkOptions, deadlineMs } from './options.js'
import { Payment, type Transfer } from './payment.js'
import { agreed, type Reads } from './reads.js'
import type { Sent } from './sending.js'
import { checkFreezesOver } from './shard-freezes.js'
import { checkNotReplaced } from './successors.js'
import { type MoveTerm, randomSalt, type Tally } from './terms.js'
import { outputOf } from './transaction.js'
import { sleep } from './waiting.js'

/** It outlasts a restart of the other ledger, and a clock that is minutes behind. */
const DEADLINE_MS = 15 * 60_000
/** A ledger refuses a deadline that is further ahead of its own time. */
const DEADLINE_MAX_MS = 24 * 3_600_000
/** How often a lock takes the next tally of a link with a cap. Each refusal changes the validator. */
const TALLIES_MAX = 200
const POLL_MS = 5000

/** Shares for a receiver on another ledger. `until` is the deadline of their arrival, at most a day ahead. */
export interface Move extends Omit<WriteOptions, 'files'> {
  asset: string
  /** The name of a link or a shard. */
  toLedger: string
  to: Condition
  amount: bigint | 'everything'
  /** How long a call waits for a hop. The default is a minute. */
  timeoutMs?: number
  /** For the merges that have to come first. */
  mergeMetadata?: object | null
}

/** A move whose lock is committed. */
export interface Moved {
  /** Both ledgers know it by this id. */
  id: string
  lock: Sent
  amount: bigint
  from?: string
  toLedger: string
  idempotencyKey: string
}

/** Checks the options, and adds a random idempotency key, with which signing again is safe. */
export function checkedMove(move: Move): Move & { idempotencyKey: string } {
  const own = ['asset', 'toLedger', 'timeoutMs', 'mergeMetadata']
  checkOptions(move, [...own, 'to', 'amount', 'until', 'idempotencyKey', 'metadata', 'seal'])
  const { asset, toLedger, to, amount, timeoutMs, idempotencyKey = randomSalt() } = move
  if (!asset || !toLedger || !to) throw new TypeError('a move needs asset, toLedger, to and amount')
  if (!((timeoutMs ?? 0) >= 0)) throw new TypeError('timeoutMs is in milliseconds')
  outputOf({ to, amount: amount === 'everything' ? 1n : amount })
  return { ...checkedWrite(move, own), toLedger: toLedger.toLowerCase(), idempotencyKey }
}

export async function lock(
  client: Reads,
  move: Move,
  payer: Signer,
  keys: PublicKey[],
  pay: (transfer: Transfer, term: MoveTerm) => Promise<Sent>,
): Promise<Moved> {
  const { toLedger, until, timeoutMs: _, ...transfer } = checkedMove(move)
  await client.chainForTerms()
  // One validator alone could send the shares to another linked ledger.
  const read = async (at: Reads) => (await link(at, toLedger)).link
  const found = await agreed(client, `the link ${toLedger}`, read, (it) => it.chain)
  const { name, chain, cap } = found
  if (!found.shard) {
    await checkNotReplaced(client, keysOf(transfer.to)).catch(async (error) => {
      // An earlier call may have locked the shares before the replacement.
      const forms = hasCode(error, 'KEY_REPLACED') ? await formsOf(client, payer, transfer.idempotencyKey) : []
      if (!(await hasUsedAny(client, payer.publicKey, forms))) throw error
    })
  }
  const term = {
    to: chain,
    output: 0,
    until: until === undefined ? await defaultDeadline(client, chain) : deadlineMs(until),
    refund: together(keys),
    ...(await originOf(client, move.asset, chain, keys)),
  }
  if (term.class) await checkFreezesOver(client, found, term.class.name)
  for (let attempt = 0; attempt < TALLIES_MAX; attempt++) {
    const tally = (cap || attempt > 0) && !term.home_asset ? await nextTally(client, move, keys) : undefined
    const sent = await pay(transfer, { ...term, tally }).catch((error) =>
      hasCode(error, 'MOVE_TALLY') ? undefined : Promise.reject(error),
    )
    if (sent) return described(client, { lock: sent, toLedger: name, idempotencyKey: transfer.idempotencyKey })
    await sleep(100 * Math.random(), client.http.signal)
  }
  const why = 'other moves were faster or the validators give a false one'
  throw new PaymentError(`the tally of the link was refused ${TALLIES_MAX} times, because ${why}`, {
    code: 'CONTENDED',
  })
}

export async function awaitMove(client: Reads, moved: Moved, timeoutMs = 60_000): Promise<void> {
  const [{ http }, end] = [client, performance.now() + timeoutMs]
  for (;;) {
    const waitMs = Math.max(0, Math.min(end - performance.now(), POLL_MS, http.requestTimeoutMs / 2))
    const { state, problem } = await outcome(client, moved.lock.id, Math.floor(waitMs))
    if (state === 'settled') return
    if (state === 'refunded') {
      const message = `move ${moved.id} has expired, and its shares are back: a new move needs another idempotency key`
      throw new MoveError(message, moved, { code: 'REFUNDED' })
    }
    if (performance.now() >= end || http.signal?.aborted)
      throw underWay(moved, problem ?? `it has no outcome after ${timeoutMs} ms`)
    http.failOver(http.url)
    await sleep(50)
  }
}

/** The condition that needs all keys, in the order that the command gives them. */
export function together(keys: readonly PublicKey[]): Condition {
  const digits = (key: PublicKey) => bytesToHex(keyBytes(key))
  return allOf(keys.toSorted((left, right) => (digits(left) < digits(right) ? -1 : 1)))
}

/** Counts from the later time of both ledgers. Only a shard is a known destination, and it may be down. */
async function defaultDeadline(client: Reads, chain: string): Promise<number> {
  const sourceMs = await client.ledgerTimeMs()
  const targetMs = (await client.http.state.timeOfShard?.(chain).catch(() => 0)) ?? 0
  const until = Math.max(sourceMs, targetMs) + DEADLINE_MS
  if (until <= sourceMs + DEADLINE_MAX_MS) return until
  const cause = `the destination's time is ahead, at ${targetMs} ms since 1970`
  throw new PaymentError(`${cause}, and the deadline of a move can be at most a day ahead`, { code: 'MOVE_DEADLINE' })
}

async function outcome(client: Reads, lock: string, wait_ms: number): Promise<{ state?: string; problem?: unknown }> {
  try {
    const { state, problem } = await client.moveReport(lock, { wait_ms })
    if (state !== 'settled' && state !== 'refunded') return { state, problem }
    // After a false refund the caller would pay twice, and after a false arrival not at all.
    const what = state === 'settled' ? 'the arrival' : 'the refund'
    return { state: await agreed(client, what, async (at) => (await at.moveReport(lock)).state) }
  } catch (problem) {
    return { problem }
  }
}

async function originOf(
  client: Reads,
  asset: string,
  to: string,
  keys: PublicKey[],
): Promise<Pick<MoveTerm, 'home_asset' | 'class'>> {
  const home = await client.voucher(asset, keys)
  if (home && home.chain_id !== to) {
    const message = `${asset} has come from chain ${home.chain_id}, and can only move back there`
    throw new PaymentError(message, { code: 'MOVE_ASSET' })
  }
  const own = await unlessAbsent(client.class(asset))
  return { home_asset: home?.asset_id, class: own && { name: own.name, version: own.version } }
}

async function nextTally(client: Reads, { asset, amount, toLedger }: Move, keys: PublicKey[]): Promise<Tally> {
  await client.currentHeight()
  const moved = amount === 'everything' ? await Payment.spendable(client, asset, keys) : amount
  const last = (await link(client, toLedger, asset)).tallies?.out[0]
  if (!last) throw new InvalidAnswer(`${client.http.url} gave no tallies`)
  return { number: last.number + 1, total: String(BigInt(last.total) + moved) }
}

async function described(client: Reads, known: Omit<Moved, 'id' | 'amount'>): Promise<Moved> {
  const reads = Promise.all([client.moveReport(known.lock.id), client.transaction(known.lock.id)])
  const [{ id, state }, signed] = await reads.catch((cause) => Promise.reject(underWay(known, cause)))
  const moved = { ...known, id, amount: signed.output(0).amount, from: client.http.state.shard?.name }
  // The lock is that of an earlier call. This confirms the refund, and throws it.
  if (state === 'refunded') await awaitMove(client, moved, 0)
  return moved
}

function underWay(moved: Pick<Moved, 'lock' | 'idempotencyKey'>, cause: unknown): MoveError {
  const message = `${moved.lock.id} has locked the shares, which will arrive or return by themselves: ${cause}`
  return new MoveError(message, moved, { code: 'UNDER_WAY', cause })
}
