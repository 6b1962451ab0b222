// Concurrent calls share requests. Each call ends with its own signal, and a request ends when no call waits for it.
import type { Http } from './http.js'
import { perClient } from './memory.js'
import { either } from './waiting.js'

/** A validator looks up 2,000 keys in a request. */
const QUESTIONS_MAX = 1000

/** Created once, because an error is slow to make. */
const NOBODY_WAITS = new Error('no call waits for this request')

/** A call that waits for work that it shares with others. Only its first answer or abort counts. */
export class Waiter<T> {
  /** It rejects with the reason of the signal, when that is aborted. */
  readonly result: Promise<T>
  #settle?: { resolve: (value: T) => void; reject: (error: unknown) => void }
  /** A derived signal keeps the listeners of many calls off the caller's one. */
  readonly #signal?: AbortSignal
  readonly #abort = () => this.reject(this.#signal?.reason)

  constructor(signal?: AbortSignal) {
    this.result = new Promise<T>((resolve, reject) => {
      this.#settle = { resolve, reject }
    })
    this.#signal = signal && either(signal)
    this.#signal?.addEventListener('abort', this.#abort)
    if (signal?.aborted) this.#abort()
  }

  get isWaiting(): boolean {
    return this.#settle !== undefined
  }

  resolve(value: T): void {
    this.#settle?.resolve(value)
    this.#end()
  }

  reject(error: unknown): void {
    this.#settle?.reject(error)
    this.#end()
  }

  #end(): void {
    this.#settle = undefined
    this.#signal?.removeEventListener('abort', this.#abort)
  }
}

/** For requests on behalf of these calls. The signal of `http` is that of one call, and does not count. */
export function onBehalfOf(waiters: readonly { result: Promise<unknown> }[], http: Http): Http {
  const ended = new AbortController()
  Promise.allSettled(waiters.map((it) => it.result)).then(() => ended.abort(NOBODY_WAITS))
  return http.withOnlySignal(ended.signal)
}

interface Question {
  item: unknown
  waiter: Waiter<unknown>
}

/** By the name of each read in progress: the questions for the next one. */
const questionsOf = perClient(() => new Map<string, Question[]>())

/**
 * Answers the items of concurrent calls with one read, which gives a result for each. It begins after these calls, so
 * sharing makes it no older. A call that finds no read of this name in progress starts one at once.
 */
export function batchedRead<I, T>(
  http: Http,
  name: string,
  item: I,
  read: (http: Http, items: I[]) => Promise<T[]>,
): Promise<T> {
  const all = questionsOf(http)
  const serve = async (next: Question[]) => {
    all.set(name, next)
    // Calls that have begun together arrive within this tick.
    await Promise.resolve()
    while (next.length > 0) {
      const questions = next.splice(0, QUESTIONS_MAX).filter((it) => it.waiter.isWaiting)
      if (questions.length === 0) continue
      const [waiters, items] = [questions.map((it) => it.waiter), questions.map((it) => it.item as I)]
      try {
        const results = await read(onBehalfOf(waiters, http), items)
        for (const [at, waiter] of waiters.entries()) waiter.resolve(results[at])
      } catch (error) {
        for (const waiter of waiters) waiter.reject(error)
      }
    }
    all.delete(name)
  }
  const question = { item, waiter: new Waiter<unknown>(http.signal) }
  if (!all.get(name)?.push(question)) serve([question])
  return question.waiter.result as Promise<T>
}

/** The same for a read that its name describes fully. The callers must not change the result. */
export function sharedRead<T>(http: Http, name: string, read: (http: Http) => Promise<T>): Promise<T> {
  return batchedRead(http, name, null, async (shared, { length }) => Array<T>(length).fill(await read(shared)))
}
