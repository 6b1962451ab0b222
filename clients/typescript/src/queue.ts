// The payments of one wallet and asset wait here. They are signed as a chain, in which each spends the change of the
// one before, and leave in one request. Each has an idempotency key, so signing it again is always safe.
import { Chain, type Chained, isConflict, type Outcome } from './chain.js'
import { Funds, type Input, type Spending } from './funds.js'
import type { Http } from './http.js'
import { type PublicKey, type Signer, SigningKey } from './keys.js'
import { LIST_COUNT_MAX, LIST_LENGTH_MAX } from './lists.js'
import { PAYERS_MAX, Recent, untilRecovery } from './memory.js'
import { merge } from './merging.js'
import type { Payment } from './payment.js'
import type { Prepared } from './prepared.js'
import { Reads } from './reads.js'
import { onBehalfOf, Waiter } from './sharing.js'
import type { Signed } from './signed.js'
import type { Share } from './transaction.js'
import { abortable, sleep, within } from './waiting.js'

/** With a signer such as a KMS, the first payments of a chain leave after this time. */
const SIGNING_MS_MAX = 1000
/** How long a chain waits at most for the callers of the last one to pay again. */
const REJOIN_MS_MAX = 20
/** A queue that is busy for so long rests, which lets in another process that needs its outputs. */
const BUSY_MS_MAX = 10_000
const REST_MS = 250
/** A shorter gap is no rest. */
const GAP_MS_MIN = 25

/** One call of a payment, in all its turns. */
export class Call {
  /** It takes a turn of its own, and chooses from a read that is current. */
  isAlone: boolean
  /** Its transaction, while that has no outcome. */
  signed?: Signed
  /** Calls keep this order, also when they are signed again. */
  readonly since = performance.now()

  constructor(
    readonly payment: Payment,
    readonly signers: Signer[],
  ) {
    this.isAlone = !payment.isChainable
  }
}

/** A call that waits for the outcome of its turn. It gets none if its outputs were merged instead. */
interface Turn {
  call: Call
  waiter: Waiter<Outcome | undefined>
}

interface SignedTurn extends Turn, Chained {
  /** Absent for a call that is alone. */
  spending?: Spending
}

export class Queue {
  /** The last open call with each idempotency key that a caller has given. It settles when that call ends. */
  readonly openKeys = new Map<string, Promise<unknown>>()
  readonly #funds: Funds
  #waiting: Turn[] = []
  #isRunning = false
  /** After a refusal, long chains would be signed again and again. */
  #countMax = LIST_COUNT_MAX
  #onArrival?: () => void
  #busySince = 0
  #lastEnd = -Infinity

  constructor(asset: string, keys: PublicKey[]) {
    this.#funds = new Funds(asset, keys)
  }

  /** The amount that it can probably pay without a read. */
  get remembered(): bigint {
    return this.#funds.remembered
  }

  /** Signs and sends the payment once. It throws if the payment cannot be signed, or its signal is aborted. */
  takeTurn(call: Call): Promise<Outcome | undefined> {
    const { http } = call.payment.client
    const waiter = new Waiter<Outcome | undefined>(http.signal)
    this.#enqueue({ call, waiter })
    this.#onArrival?.()
    if (!this.#isRunning) this.#run(http)
    return waiter.result
  }

  #enqueue(turn: Turn): void {
    const before = this.#waiting.findLastIndex((it) => it.call.since <= turn.call.since)
    this.#waiting.splice(before + 1, 0, turn)
  }

  async #run(http: Http): Promise<void> {
    this.#isRunning = true
    // Calls that have begun together arrive within this tick.
    await Promise.resolve()
    while (this.#waiting.length > 0) {
      await this.#restIfDue()
      const turns = this.#take()
      const waiters = turns.map((it) => it.waiter)
      if (turns.length > 0) await this.#pay(new Reads(onBehalfOf(waiters, http)), turns)
    }
    this.#isRunning = false
  }

  async #restIfDue(): Promise<void> {
    const now = performance.now()
    if (now - this.#lastEnd >= GAP_MS_MIN) this.#busySince = now
    if (now - this.#busySince < BUSY_MS_MAX) return
    await sleep(REST_MS)
    this.#busySince = performance.now()
  }

  /** The first call if it is alone, or else the calls up to the next that is. */
  #take(): Turn[] {
    this.#waiting = this.#waiting.filter((it) => it.waiter.isWaiting)
    const alone = this.#waiting.findIndex((it) => it.call.isAlone)
    return this.#waiting.splice(0, alone < 0 ? this.#countMax : Math.max(1, Math.min(alone, this.#countMax)))
  }

  async #pay(client: Reads, turns: Turn[]): Promise<void> {
    try {
      const [first] = turns
      const chain = first?.call.isAlone ? await this.#signAlone(first) : await this.#signChain(client, turns)
      if (chain.length > 0) await this.#send(client.http, chain)
    } catch (error) {
      for (const { waiter } of turns) waiter.reject(error)
    } finally {
      this.#funds.end()
      this.#lastEnd = performance.now()
    }
  }

  /** Only this path finds that the funds are too small, spends shared outputs, or merges. */
  async #signAlone(turn: Turn): Promise<SignedTurn[]> {
    const { payment, signers } = turn.call
    this.#funds.forget()
    const chosen = await payment.choose()
    if (payment.fits(chosen)) {
      const signed = await sign(turn.call, payment.prepare(chosen))
      return [{ ...turn, signed, parents: [], isLost: false }]
    }
    await abortable(merge(payment, chosen, signers), payment.client.http.signal)
    turn.waiter.resolve(undefined)
    return []
  }

  async #signChain(client: Reads, turns: Turn[]): Promise<SignedTurn[]> {
    const payments = turns.map((it) => it.call.payment)
    await this.#funds.begin(client, payments)
    const chain: SignedTurn[] = []
    const end = performance.now() + SIGNING_MS_MAX
    let length = 0
    let hasAlone = false
    for (const turn of turns) {
      if (!turn.waiter.isWaiting) continue
      const isLate = performance.now() > end && !turn.call.signers.every((it) => it instanceof SigningKey)
      const isFull = chain.length > 0 && (length > LIST_LENGTH_MAX || isLate)
      try {
        const next = isFull ? undefined : await this.#signNext(client, turn)
        if (next) {
          chain.push(next)
          length += next.signed.text.length
          continue
        }
        // If the validator has only lagged, the current read of one call lets the others form a chain again.
        turn.call.isAlone = !isFull && !hasAlone
        hasAlone ||= turn.call.isAlone
        this.#enqueue(turn)
      } catch (error) {
        turn.waiter.reject(error)
      }
    }
    return chain
  }

  /** Returns nothing if the funds are too small, or do not fit into one transaction. */
  async #signNext(client: Reads, turn: Turn): Promise<SignedTurn | undefined> {
    const { payment } = turn.call
    const inputs = this.#funds.choose(payment)
    if (inputs.length === 0 || !payment.fits(inputs)) return undefined
    const spent = await this.#funds.confirm(client, inputs)
    const whole = payment.changeOf(spent)
    const halves = this.#funds.halves(payment, whole)
    const rests = halves ?? whole
    const signed = await sign(turn.call, payment.protection.apply(payment.spending(spent, rests)))
    const parents = inputs.flatMap((it) => it.parent ?? [])
    const next: SignedTurn = { ...turn, signed, parents, isLost: false }
    const change = changeIn(next, rests)
    next.spending = { inputs, spare: halves && change.shift(), change }
    this.#funds.signed(next.spending)
    return next
  }

  async #send(http: Http, chain: SignedTurn[]): Promise<void> {
    const start = performance.now()
    /** The calls that wait when the first answers are given. */
    let behind: number | undefined
    let commits = 0
    await new Chain(chain).send(http, ({ call, waiter, spending }, outcome) => {
      behind ??= this.#waiting.length
      if (outcome.is === 'committed') commits++
      if (spending && outcome.is === 'committed') this.#funds.committed(spending)
      else if (spending && isConflict(outcome)) this.#funds.lost(spending)
      if (waiter.isWaiting) call.signed = undefined
      waiter.resolve(outcome)
    })
    if (chain.some((it) => it.outcome?.is === 'unknown')) this.#funds.forget()
    const next = chain.some((it) => it.outcome?.is === 'refused') ? 8 * commits : 32 * this.#countMax
    this.#countMax = Math.max(1, Math.min(next, LIST_COUNT_MAX))
    const ms = Math.min((performance.now() - start) / 10, REJOIN_MS_MAX)
    if (behind || chain.length > 1) await this.#awaitArrivals((behind ?? 0) + chain.length, ms)
  }

  /** Otherwise the callers would form two halves that take turns, each with half the rate. */
  async #awaitArrivals(count: number, ms: number): Promise<void> {
    const arrived = new Promise<void>((resolve) => {
      this.#onArrival = () => this.#waiting.length >= count && resolve()
    })
    if (this.#waiting.length < count) await within(ms, arrived)
    this.#onArrival = undefined
  }
}

const queuesOf = untilRecovery(() => ({
  used: new Map<string, { queue: Queue; calls: number }>(),
  idle: new Recent<string, Queue>(PAYERS_MAX),
}))

/** All wallets of a client with these keys share the queue. It is not forgotten while a call uses it. */
export async function withQueue<T>(http: Http, asset: string, keys: PublicKey[], call: (queue: Queue) => Promise<T>) {
  const [{ used, idle }, name] = [queuesOf(http), nameOf(asset, keys)]
  const use = used.get(name) ?? { queue: idle.get(name) ?? new Queue(asset, keys), calls: 0 }
  idle.delete(name)
  used.set(name, use)
  use.calls++
  try {
    return await call(use.queue)
  } finally {
    if (--use.calls === 0) {
      used.delete(name)
      idle.set(name, use.queue)
    }
  }
}

/** The amount that the keys can probably pay without a read. */
export function rememberedChange(http: Http, asset: string, keys: PublicKey[]): bigint {
  const [{ used, idle }, name] = [queuesOf(http), nameOf(asset, keys)]
  return (used.get(name)?.queue ?? idle.get(name))?.remembered ?? 0n
}

function nameOf(asset: string, keys: PublicKey[]): string {
  return `${asset} ${keys}`
}

/** From here on the transaction is sent, also if the call is aborted. */
async function sign(call: Call, prepared: Promise<Prepared>): Promise<Signed> {
  const { signal } = call.payment.client.http
  const signing = prepared.then((it) => it.sign(...call.signers))
  const signed = (await abortable(signing, signal)).signed()
  signal?.throwIfAborted()
  call.signed = signed
  return signed
}

/** The last outputs of a payment, as inputs of later ones. */
function changeIn(parent: Chained, change: Share[]): Input[] {
  const { id, fields } = parent.signed
  const first = fields.outputs.length - change.length
  return change.map((share, at) => {
    const unspent = { ...share, output: { transaction_id: id, output_index: first + at } }
    return { ...unspent, parent, made: Promise.resolve({ ...unspent, terms: {}, isUnproven: false }) }
  })
}
