// Concurrent writes share lists. A list is only the fast path: a transaction that it does not commit is sent alone.
import type { Answer } from './answer.js'
import type { Api } from './api.js'
import { InvalidAnswer } from './errors.js'
import type { ApiRequest, Http } from './http.js'
import { perClient } from './memory.js'
import { onBehalfOf, Waiter } from './sharing.js'
import type { Signed } from './signed.js'

/** Half of a validator's limit. A longer list would delay its first transaction, and save nothing. */
export const LIST_COUNT_MAX = 500
/** In units of UTF-16, each of which has at most three bytes. A validator takes 4 MiB. */
export const LIST_LENGTH_MAX = 1 << 20
/** With so many requests for single writes in flight, further writes wait for each other and leave as one list. */
const REQUESTS_MAX = 4
/** The longest such wait. Otherwise the writes would miss a block. */
const GATHER_MS = 10

/** What one validator says of a list. */
export interface ListAnswer {
  /** The reports in the order of the list. It has none if there is an `error`. */
  reports: Api['Report'][]
  error?: unknown
  /** Whether an attempt may have had an effect that the reports do not show. */
  isLost: boolean
}

/** Sends transactions in one request, and waits for their decision. It throws nothing. */
export async function sendList(http: Http, transactions: readonly Signed[]): Promise<ListAnswer> {
  const request = listRequest(transactions, 'committed')
  try {
    const answer = await http.request(request)
    if (answer.status === 413 || answer.status === 429) senderOf(http).halve(transactions.length)
    const reports = reportsIn(answer, transactions, request)
    if (reports.every(isCommit)) senderOf(http).grow()
    return { reports, isLost: Boolean(request.isLost) }
  } catch (error) {
    return { reports: [], error, isLost: Boolean(request.isLost) }
  }
}

export function listRequest(transactions: readonly Signed[], wait: string): ApiRequest {
  return { path: 'transactions', query: { wait }, body: `[${transactions.map((it) => it.text).join(',')}]` }
}

/** Throws a `CairnError` unless the answer reports each transaction. */
export function reportsIn(answer: Answer, transactions: readonly Signed[], request: ApiRequest): Api['Report'][] {
  const wasLost = request.isLost
  request.isLost ||= answer.isSuccess
  const reports = answer.json<Api['Report'][]>()
  const isOwn = (it: Api['Report'], at: number) => (it?.id ? it.id === transactions[at]?.id : it?.status === 'refused')
  if (!Array.isArray(reports) || reports.length !== transactions.length || !reports.every(isOwn))
    throw new InvalidAnswer(`${answer.url} does not report each transaction`)
  request.isLost = wasLost
  return reports
}

export function isCommit(report?: Api['Report']): report is Api['Report'] {
  return report?.status === 'committed'
}

/** Whether the transaction at this place of a list may be committed although the answer does not say so. */
export function isInDoubt({ reports, isLost }: ListAnswer, at: number): boolean {
  return isLost || (at < reports.length && reports[at]?.status !== 'refused')
}

/** The first attempt at a write. It has neither member if a list has not committed the transaction. */
interface Attempt {
  /** The answer to a request of its own. */
  answer?: Answer
  /** The report of its commit in a list. */
  commit?: Api['Report']
}

interface Write {
  http: Http
  signed: Signed
  /** The request for this transaction alone. Its `isLost` also covers the list. */
  request: ApiRequest
  waiter: Waiter<Attempt>
}

/** The writes of one client. */
class Sender {
  /** A proxy or a rate limit may take less than a validator. */
  countMax = LIST_COUNT_MAX
  #requests = 0
  #waiting: Write[] = []
  #timer?: ReturnType<typeof setTimeout>

  attempt(http: Http, signed: Signed, request: ApiRequest): Promise<Attempt> {
    const waiter = new Waiter<Attempt>(http.signal)
    this.#waiting.push({ http, signed, request, waiter })
    if (this.#requests < REQUESTS_MAX) this.#flush()
    else this.#timer ??= setTimeout(() => this.#flush(), GATHER_MS)
    return waiter.result
  }

  halve(count: number): void {
    this.countMax = Math.ceil(count / 2)
  }

  grow(): void {
    this.countMax = Math.min(this.countMax + 1, LIST_COUNT_MAX)
  }

  #flush(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
    for (let writes = this.#take(); writes[0]; writes = this.#take()) {
      this.#requests++
      const sending = writes.length === 1 ? sendAlone(writes[0]) : sendTogether(writes[0].http, writes)
      sending.finally(() => {
        if (--this.#requests < REQUESTS_MAX) this.#flush()
      })
    }
  }

  #take(): Write[] {
    this.#waiting = this.#waiting.filter((it) => it.waiter.isWaiting)
    let length = 0
    const end = this.#waiting.findIndex(({ signed }, at) => {
      length += signed.text.length
      return at > 0 && (at >= this.countMax || length > LIST_LENGTH_MAX)
    })
    return this.#waiting.splice(0, end < 0 ? Infinity : end)
  }
}

export const senderOf = perClient(() => new Sender())

async function sendAlone({ http, request, waiter }: Write): Promise<void> {
  // An aborted call reads `isLost` before the request has ended.
  const own = { ...request }
  request.isLost = true
  const answered = http.request(own)
  await Promise.allSettled([answered])
  if (waiter.isWaiting) request.isLost = own.isLost
  await answered.then(
    (answer) => waiter.resolve({ answer }),
    (error) => waiter.reject(error),
  )
}

async function sendTogether(http: Http, writes: Write[]): Promise<void> {
  // For a call that is aborted meanwhile.
  for (const { request } of writes) request.isLost = true
  const [waiters, transactions] = [writes.map((it) => it.waiter), writes.map((it) => it.signed)]
  const answer = await sendList(onBehalfOf(waiters, http), transactions)
  for (const [at, { request, waiter }] of writes.entries()) {
    const report = answer.reports[at]
    if (waiter.isWaiting) request.isLost = isInDoubt(answer, at)
    waiter.resolve({ commit: isCommit(report) ? report : undefined })
  }
}
