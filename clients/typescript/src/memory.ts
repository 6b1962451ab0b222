// What a client remembers between calls.
import type { Http } from './http.js'

/** The idle accounts whose change is remembered. */
export const PAYERS_MAX = 20_000

/** A map that forgets its oldest entry when it is full. */
export class Recent<K, V> extends Map<K, V> {
  #oldest = this.keys()
  #writes = 0

  constructor(readonly sizeMax: number) {
    super()
  }

  override set(key: K, value: V): this {
    this.delete(key)
    // A new iterator has to pass all deleted entries, and an old one keeps the map's former tables in memory.
    if (++this.#writes % this.sizeMax === 0) this.#oldest = this.keys()
    if (this.size >= this.sizeMax) this.delete(this.#oldest.next().value as K)
    return super.set(key, value)
  }
}

/** Gives each client one value, which its copies with other signals share. */
export function perClient<T>(create: () => T): (http: Http) => T {
  const values = new WeakMap<object, T>()
  return ({ state }) => {
    if (!values.has(state)) values.set(state, create())
    return values.get(state) as T
  }
}

/** The same for what was read from the ledger. A recovery of the chain replaces the value. */
export function untilRecovery<T>(create: () => T): (http: Http) => T {
  const slotOf = perClient<{ value?: T; recoveries?: number }>(() => ({}))
  return (http) => {
    const slot = slotOf(http)
    if (slot.value === undefined || slot.recoveries !== http.state.recoveries) slot.value = create()
    slot.recoveries = http.state.recoveries
    return slot.value
  }
}
