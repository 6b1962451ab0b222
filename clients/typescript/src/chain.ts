// Sends payments that spend each other's change, until each has an outcome of its own.
import { type CairnError, hasCode, OutcomeUnknown } from './errors.js'
import type { Http } from './http.js'
import { isCommit, isInDoubt, sendList, senderOf } from './lists.js'
import { committed, type Sent, Submission } from './sending.js'
import type { Signed } from './signed.js'
import { abortable } from './waiting.js'

export type Outcome =
  | { is: 'committed'; sent: Sent }
  /** The validators had at least this height. */
  | { is: 'refused'; error: CairnError; height: number }
  /** No validator has taken it. */
  | { is: 'unsent'; error: unknown }
  | { is: 'unknown'; error: OutcomeUnknown }
  /** It descends from a transaction with this refusal. */
  | { is: 'orphan'; error: CairnError; height: number }

/** Whether the inputs are gone. One validator's word is enough to sign again under an idempotency key. */
export function isConflict(outcome: Outcome): boolean {
  if (outcome.is === 'unknown') return hasCode(outcome.error.cause, 'DOUBLE_SPEND')
  // Remembered change is missing after a restore, or after a false report of its commit.
  return outcome.is === 'refused' && hasCode(outcome.error, 'DOUBLE_SPEND', 'INPUT_NOT_FOUND')
}

/** A transaction of a chain. */
export interface Chained {
  readonly signed: Signed
  /** The earlier transactions of the chain whose outputs it spends. */
  readonly parents: readonly Chained[]
  /** Whether a validator may have taken it without reporting its outcome. */
  isLost: boolean
  outcome?: Outcome
}

type Report<T> = (transaction: T, outcome: Outcome) => void

/** The chain of each transaction that may depend on an undecided one. */
const chains = new WeakMap<Signed, Chain<Chained>>()

export class Chain<T extends Chained> {
  /** The sending that is in progress. */
  #turn: Promise<unknown> = Promise.resolve()

  /** Parents come before their children. */
  constructor(readonly transactions: readonly T[]) {
    for (const { signed, parents } of transactions) if (parents.length > 0) chains.set(signed, this)
  }

  /** Gives each transaction its outcome, and reports it as soon as it is known. */
  send(http: Http, report: Report<T>): Promise<void> {
    const sending = decide(http, this.transactions, report)
    this.#turn = sending
    return sending
  }

  /** Sends the ancestors of a transaction again whose outcome is unknown. */
  async resendAncestors(http: Http, signed: Signed): Promise<void> {
    const sending = abortable(this.#turn, http.signal).then(async () => {
      const own = this.transactions.find((it) => it.signed === signed) as T
      const needed = new Set<Chained>(own.parents)
      // The iteration also visits what it adds.
      for (const { parents } of needed) for (const it of parents) needed.add(it)
      // No validator has that ancestor, so the refusal will be true.
      if ([...needed].some((it) => it.outcome?.is === 'unsent')) return
      const open = this.transactions.filter((it) => needed.has(it) && it.outcome?.is === 'unknown')
      for (const it of open) it.outcome = undefined
      await decide(http, open, () => {})
      for (const { outcome } of open) if (outcome?.is === 'unknown') throw outcome.error.cause
    })
    this.#turn = Promise.allSettled([this.#turn, sending])
    return sending
  }
}

/** Without its ancestors a transaction is refused as `INPUT_NOT_FOUND`, although it may still be committed. */
export async function resendAncestors(http: Http, signed: Signed): Promise<void> {
  try {
    await chains.get(signed)?.resendAncestors(http, signed)
  } catch (cause) {
    throw new OutcomeUnknown(signed, cause)
  }
}

async function decide<T extends Chained>(http: Http, all: readonly T[], report: Report<T>): Promise<void> {
  const end = (transaction: T, outcome?: Outcome) => {
    transaction.outcome = outcome
    if (outcome) report(transaction, outcome)
  }
  const open = () => all.filter((it) => !it.outcome)
  const isRoot = (it: T) => !it.outcome && it.parents.every(({ outcome }) => outcome?.is === 'committed')
  for (;;) {
    for (const it of open()) end(it, inherited(it))
    const list = open().slice(0, senderOf(http).countMax)
    if (list.length === 0) return
    const transactions = list.map((it) => it.signed)
    const answer = list.length > 1 ? await sendList(http, transactions) : undefined
    for (const [at, it] of list.entries()) {
      const own = answer?.reports[at]
      if (isCommit(own) && isRoot(it)) end(it, { is: 'committed', sent: committed(http, own, it.signed) })
      else if (answer) it.isLost ||= isInDoubt(answer, at)
    }
    const roots = list.filter(isRoot)
    await Promise.all(roots.map(async (it) => end(it, await sendAlone(http, it, answer !== undefined))))
  }
}

async function sendAlone(http: Http, transaction: Chained, wasInList: boolean): Promise<Outcome> {
  const submission = new Submission(http, [transaction.signed])
  submission.canSignAgain = true
  if (wasInList || transaction.isLost) submission.after(transaction)
  try {
    const result = await submission.outlast()
    if (Array.isArray(result)) return { is: 'committed', sent: result[0] as Sent }
    return { is: 'refused', error: result, height: submission.height }
  } catch (error) {
    if (!(error instanceof OutcomeUnknown)) return { is: 'unsent', error }
    transaction.isLost = true
    return { is: 'unknown', error }
  }
}

/** The outcome that follows from those of the parents. */
function inherited(transaction: Chained): Outcome | undefined {
  const outcomes = transaction.parents.flatMap((it) => it.outcome ?? [])
  const refusal = outcomes.find((it) => it.is === 'refused' || it.is === 'orphan')
  if (refusal) return { ...refusal, is: 'orphan' }
  const failure = outcomes.find((it) => it.is === 'unknown' || it.is === 'unsent')
  if (!failure || (failure.is === 'unsent' && !transaction.isLost)) return failure
  transaction.isLost = true
  const cause = failure.is === 'unknown' ? failure.error.cause : failure.error
  return { is: 'unknown', error: new OutcomeUnknown(transaction.signed, cause) }
}
