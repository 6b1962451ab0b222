import { nameOf, type Unspent } from './transaction.js'
import { abortable } from './waiting.js'

/** Keeps the payments of one wallet and asset off each other's outputs. The ledger settles all other conflicts. */
export class Reservations {
  /** The number of payments that use it. */
  users = 0
  readonly #running = new Map<Unspent[], Promise<unknown>>()
  #queue: Promise<unknown> = Promise.resolve()

  /** Payments choose in turns, and spend at the same time. `choose` returns no outputs to wait for reserved ones. */
  async use<T>(
    choose: (reserved: Set<string>) => Promise<Unspent[]>,
    spend: (outputs: Unspent[]) => Promise<T>,
    signal?: AbortSignal,
  ): Promise<T> {
    const turn = abortable(this.#queue, signal).then(async () => {
      for (;;) {
        const running = new Map(this.#running)
        const outputs = await choose(new Set([...running.keys()].flat().map((it) => nameOf(it.output))))
        if (outputs.length > 0) {
          const result = spend(outputs).finally(() => this.#running.delete(outputs))
          this.#running.set(outputs, Promise.allSettled([result]))
          return { result }
        }
        await abortable(Promise.race(running.values()), signal)
      }
    })
    this.#queue = Promise.allSettled([this.#queue, turn]).then(() => {})
    return (await turn).result
  }
}
