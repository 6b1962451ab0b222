// The outputs from which one wallet pays an asset: the change that it remembers, or those that it has just read.
import type { Chained } from './chain.js'
import { isDrafted } from './drafts.js'
import type { PublicKey } from './keys.js'
import { perClient, Recent } from './memory.js'
import { confirm, holdings } from './outputs.js'
import type { Payment } from './payment.js'
import type { Made, Reads } from './reads.js'
import { covering, select } from './selection.js'
import { nameOf, type Share, sum, type Unspent } from './transaction.js'
import { sleep } from './waiting.js'

/** The payment after a read that leaves a spare. A program that pays a few times keeps its shares together. */
const SPARE_AT = 8
/** With so many other outputs, further processes find their own. */
const SPARES_MAX = 32
/** The longest pause after a conflict. It keeps two processes from reading and choosing in step. */
const CONFLICT_PAUSE_MS = 50
const CONCURRENT_READS = 16

/** The names of the outputs that the funds of all payers have read last. */
const listedOf = perClient(() => new Recent<string, true>(10_000))

export interface Input extends Unspent {
  /** The undecided payment whose change it is. */
  parent?: Chained
  /** The comparison with its transaction. Own change needs none, and has this from the start. */
  made?: Promise<Made>
}

/** What a signed payment takes from the funds, and what it gives back. */
export interface Spending {
  inputs: Input[]
  change: Input[]
  /** Half of the change, which is left for other processes with the same keys. */
  spare?: Input
}

export class Funds {
  /** The change of committed payments. Another process may have spent it. */
  #remembered: Input[] = []
  /** What the next payment of the chain can spend, in the order of preference. */
  #available: Input[] = []
  /** More than `SPARES_MAX` outputs of the last read had at least this amount. */
  #plentiful = 0n
  /** The names of the inputs that have lost a conflict since the last read. */
  #lost = new Set<string>()
  /** The number of payments until one leaves a spare. */
  #spareIn = Infinity

  constructor(
    private readonly asset: string,
    private readonly keys: PublicKey[],
  ) {}

  get remembered(): bigint {
    return sum(this.#remembered)
  }

  /** Begins a chain of these payments. It reads outputs unless the remembered change covers them. */
  async begin(client: Reads, payments: Payment[]): Promise<void> {
    const total = payments.reduce((all, it) => all + (it.amount ?? 0n), 0n)
    const isFree = (it: Unspent) => !isDrafted(client.http, it)
    this.#available = this.#remembered.filter(isFree)
    if (sum(this.#available) >= total) return
    this.forget()
    if (this.#lost.size > 0) await sleep(CONFLICT_PAUSE_MS * Math.random(), client.http.signal)
    let own: Unspent[] = []
    const height = Math.max(...payments.map((it) => it.height))
    // After a conflict it chooses among more outputs than the shared read lists.
    const pages = holdings(client, this.asset, this.keys, height, this.#lost.size > 0 ? undefined : total)
    for await ({ own } of pages) if (sum(own.filter(isFree)) >= total) break
    const listed = listedOf(client.http)
    const ordered = this.#lost.size > 0 ? this.#leastContendedFirst(own, listed) : own
    this.#available = [...ordered.filter(isFree), ...ordered.filter((it) => !isFree(it))]
    this.#spareIn = this.#lost.size > 0 ? 1 : SPARE_AT
    for (const { output } of own) listed.set(nameOf(output), true)
    this.#plentiful = own.map((it) => it.amount).sort((left, right) => Number(right - left))[SPARES_MAX] ?? 0n
    this.#lost.clear()
    // Otherwise each payment from an output of its own would wait for one request after the other.
    const likely = covering(this.#available, total).slice(0, payments.length)
    while (likely.length > 0) await this.confirm(client, likely.splice(0, CONCURRENT_READS)).catch(() => {})
  }

  /** The inputs of the next payment; none if the funds are too small. */
  choose({ amount, room }: Payment): Input[] {
    return amount ? select(this.#available, amount, room) : []
  }

  /** Reads each transaction that has made one of the outputs once. */
  confirm(client: Reads, inputs: Input[]): Promise<Made[]> {
    for (const input of inputs) {
      if (input.made) continue
      const siblings = this.#available.filter((it) => it.output.transaction_id === input.output.transaction_id)
      const all = confirm(client, this.asset, siblings)
      for (const [at, sibling] of siblings.entries()) {
        sibling.made = all.then((made) => made[at] as Made)
        sibling.made.catch(() => {})
      }
    }
    return Promise.all(inputs.map((it) => it.made as Promise<Made>))
  }

  /** The two halves of the change of the next payment, if that leaves a spare. */
  halves({ amount = 0n }: Payment, [change, further]: Share[]): [Share, Share] | undefined {
    if (this.#spareIn > 1 || !change || further || change.amount / 2n < amount) return undefined
    if (amount <= this.#plentiful) return undefined
    const half = change.amount / 2n
    return [
      { to: change.to, amount: half },
      { to: change.to, amount: change.amount - half },
    ]
  }

  /** The next payment of the chain spends this one's change first. */
  signed({ inputs, change, spare }: Spending): void {
    const rest = this.#available.filter((it) => !inputs.includes(it))
    this.#available = [...change, ...rest, ...(spare ? [spare] : [])]
    this.#spareIn = spare ? Infinity : this.#spareIn - 1
  }

  committed({ inputs, change }: Spending): void {
    // It would keep every earlier payment in memory.
    for (const it of change) it.parent = undefined
    this.#remembered = [...change, ...this.#remembered.filter((it) => !inputs.includes(it))]
  }

  /** Another transaction has taken one of the inputs. */
  lost({ inputs }: Spending): void {
    for (const { output } of inputs) this.#lost.add(nameOf(output))
  }

  /** Ends a chain. After a conflict the next one reads. */
  end(): void {
    this.#available = []
    if (this.#lost.size > 0) this.forget()
  }

  forget(): void {
    this.#remembered = []
  }

  /** An output that has outlasted two reads is probably in no other process's chain. */
  #leastContendedFirst(outputs: Unspent[], listed: ReadonlyMap<string, true>): Unspent[] {
    const rank = (name: string) => (this.#lost.has(name) ? 2 : listed.has(name) ? 0 : 1) + Math.random()
    const ranked = outputs.map((it) => ({ it, rank: rank(nameOf(it.output)) }))
    return ranked.sort((left, right) => left.rank - right.rank).map(({ it }) => it)
  }
}
