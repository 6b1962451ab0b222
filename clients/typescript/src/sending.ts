// Sends a signed transaction or a group, and reports its outcome.
import { Answer } from './answer.js'
import type { Api } from './api.js'
import { CairnError, hasCode, InvalidAnswer, OutcomeUnknown, Rejected, Transient } from './errors.js'
import type { ApiRequest, Http } from './http.js'
import type { Signer } from './keys.js'
import type { Prepared } from './prepared.js'
import type { Signed } from './signed.js'
import { sleep, within } from './waiting.js'

/** The state that a call waits for. An accepted transaction can still be refused. */
export type Wait = 'accepted' | 'committed'

/** A transaction that one validator reports as committed or accepted. `Client.verify` proves it. */
export interface Sent {
  id: string
  asset: string
  isCommitted: boolean
  height?: number
  index?: number
  /** Whether an earlier request or call had sent it. */
  resubmitted: boolean
}

/** The time that a validator has for a second opinion, before the next one is asked too. */
const HEDGE_AFTER_MS = 2000
/** For so long a pending transaction may hold the inputs. */
const PENDING_WITHIN_MS = 60_000
const PAUSE_MS_MAX = 500

/** The same bytes, sent as often as needed. */
export class Submission {
  /** The least height of the last rejections. */
  height = 0
  readonly #request: ApiRequest

  constructor(
    readonly http: Http,
    readonly members: readonly Signed[],
    readonly wait: Wait = 'committed',
  ) {
    const texts = members.map((it) => it.text).join(',')
    this.#request = { path: 'transactions', query: { wait }, body: members.length > 1 ? `[${texts}]` : texts }
  }

  /** Returns the refusal of the ledger, and throws any other error. */
  async send(): Promise<Sent[] | CairnError> {
    try {
      const first = await this.http.request(this.#request)
      if (first.isDenied || first.status >= 500) throw first.error()
      const outcome = this.#outcome(first)
      if (Array.isArray(outcome) || first.problem.code === 'INPUT_PENDING') return outcome
      const checked = await this.#crossCheck(first, outcome)
      if (hasCode(checked, 'CHAIN_MISMATCH')) this.http.forgetChain()
      return checked
    } catch (error) {
      throw this.#ending(error)
    }
  }

  /** The same, but it throws a refusal too. */
  async sent(): Promise<Sent[]> {
    const outcome = await this.send()
    if (Array.isArray(outcome)) return outcome
    // A pending rival says nothing about an earlier attempt.
    throw outcome.code === 'INPUT_PENDING' ? this.#ending(outcome) : outcome
  }

  /** As `send`, but it goes on while a pending transaction holds an input. After that the caller may sign anew. */
  async outlast(): Promise<Sent[] | CairnError> {
    const { http, members } = this
    const deadline = performance.now() + PENDING_WITHIN_MS
    let outcome = await this.send()
    try {
      // The rival can still lose, and a validator that was asked before may hold these bytes.
      for (let pause = 20; hasCode(outcome, 'INPUT_PENDING'); pause = Math.min(2 * pause, PAUSE_MS_MAX)) {
        if (performance.now() > deadline) throw outcome
        await sleep(pause * (0.5 + Math.random()), http.signal)
        if (pause === PAUSE_MS_MAX) http.failOver(http.url)
        outcome = await this.send()
      }
    } catch (error) {
      throw error instanceof OutcomeUnknown ? error : new OutcomeUnknown(members[0] as Signed, error, members)
    }
    return outcome
  }

  /** The same, but it throws a refusal too. */
  async decided(): Promise<Sent[]> {
    const outcome = await this.outlast()
    if (Array.isArray(outcome)) return outcome
    throw outcome
  }

  #ending(error: unknown): unknown {
    return this.#request.isLost ? new OutcomeUnknown(this.members[0] as Signed, error, this.members) : error
  }

  /**
   * A validator can reject a transaction and pass it on all the same. So the others get the same bytes, until one
   * commits them or two give the same rejection.
   */
  async #crossCheck(first: Answer, error: CairnError): Promise<Sent[] | CairnError> {
    this.height = first.height
    const errors = [error]
    for await (const answer of this.#secondOpinions(first.url)) {
      const outcome = this.#outcome(answer)
      if (Array.isArray(outcome)) {
        this.http.failOver(first.url)
        return outcome
      }
      if (answer.isDenied || !(outcome instanceof Rejected)) continue
      this.height = Math.min(this.height, answer.height)
      if (outcome.code && errors.some((it) => it.code === outcome.code)) return outcome
      errors.push(outcome)
    }
    // Without a confirmation, only the conflict at the only validator settles a lost attempt.
    const isSettled = !this.#request.isLost || (this.http.state.urls.length === 1 && first.status === 409)
    if (isSettled && error instanceof Rejected) return error
    throw error
  }

  /** The answers of the other validators as they arrive. A slow one does not hold up the next. */
  async *#secondOpinions(first: string): AsyncGenerator<Answer> {
    const ended = new AbortController()
    const http = this.http.withSignal(ended.signal)
    const unasked = http.others(first)
    const ask = async (url: string) => {
      // A validator that lags accepts what the ledger refuses, so the request waits for a block.
      const request = { ...this.#request, query: { wait: 'committed' } }
      const answer = await http.ask(url, request)
      this.#request.isLost ||= request.isLost
      return { url, answer }
    }
    const open = new Map<string, ReturnType<typeof ask>>()
    try {
      while (unasked.length + open.size > 0) {
        const url = unasked.shift()
        if (url) open.set(url, ask(url))
        const next = await within(url ? HEDGE_AFTER_MS : http.requestTimeoutMs, Promise.race(open.values()))
        if (next) open.delete(next.url)
        else if (url) http.failOver(url)
        else return
        if (next?.answer instanceof Answer) yield next.answer
      }
    } finally {
      this.#request.isLost ||= open.size > 0
      ended.abort()
    }
  }

  /** What one validator says. */
  #outcome(answer: Answer): Sent[] | CairnError {
    if (!answer.isSuccess) return answer.error()
    try {
      const reports = [answer.json<Api['Report'] | Api['Report'][]>()].flat()
      const reasons = reports.flatMap((it) => it.reason ?? [])
      const cause = reasons.find((it) => !['GROUP_REFUSED', 'GROUP_INCOMPLETE'].includes(it.code)) ?? reasons[0]
      if (cause) {
        const message = `${answer.url}: ${cause.code}: ${cause.message}`
        if (cause.code === 'BODY_DUPLICATE' || reports.every((it) => it.status === 'refused'))
          return new Rejected(message, cause)
        throw new Transient(message, cause)
      }
      const sent = this.members.map((member, at) => sentOf(reports[at], member, this.wait))
      this.http.advanceTo(sent[0]?.height ?? 0)
      return sent
    } catch (cause) {
      this.#request.isLost = true
      return cause instanceof CairnError ? cause : new InvalidAnswer(`${answer.url} gave no report`, { cause })
    }
  }
}

/** Signs with all keys, and waits until the transaction is committed or refused. */
export async function signAndSend(http: Http, prepared: Prepared, signers: Signer[]): Promise<Sent> {
  return (await new Submission(http, [(await prepared.sign(...signers)).signed()]).decided())[0] as Sent
}

export function sentOf(report: Api['Report'] | undefined, { id, asset }: Signed, wait: Wait = 'committed'): Sent {
  const isCommitted = report?.status === 'committed'
  if (report?.id !== id || !(isCommitted || (wait === 'accepted' && report.status === 'pending'))) {
    throw new InvalidAnswer(`the answer does not report ${id} as ${wait}`)
  }
  return {
    id,
    asset,
    isCommitted,
    height: report.height,
    index: report.index,
    resubmitted: report.resubmitted ?? false,
  }
}
