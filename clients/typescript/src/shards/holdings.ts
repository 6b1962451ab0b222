// What some keys can spend of an asset on each shard.
import { canSpend, uriOf } from '../conditions.js'
import { PaymentError, ShardError, Transient } from '../errors.js'
import type { PublicKey } from '../keys.js'
import { Payment } from '../payment.js'
import type { MoveRecord } from '../terms.js'
import { sum } from '../transaction.js'
import { idOn, locate } from './finding.js'
import { needed, type Shard, type ShardSet } from './list.js'

/** The shards that have any, the home first. */
export type Spread = { shard: Shard; amount: bigint }[]

export class Holdings {
  constructor(
    readonly set: ShardSet,
    readonly asset: string,
    readonly keys: PublicKey[],
  ) {}

  /** It may stop counting at `enough`. */
  async on(shard: Shard, enough?: bigint): Promise<bigint> {
    return Payment.spendable(shard, await idOn(this.set, shard, this.asset), this.keys, enough)
  }

  async cover(shard: Shard, amount: bigint): Promise<boolean> {
    return (await needed(shard, this.on(shard, amount))) >= amount
  }

  async spread(): Promise<Spread> {
    const [home] = await locate(this.set, this.asset)
    const answers = await this.set.askAll(async (shard) => ({ shard, amount: await this.on(shard) }))
    const held = answers.map((it) => it.value).filter((it) => it.amount > 0n)
    return held.sort((left, right) => Number(right.shard === home) - Number(left.shard === home))
  }

  /** The amount of a call, by default everything. Throws if all shards together have less. */
  async wanted(spread: Spread, amount?: bigint): Promise<bigint> {
    const held = sum(spread)
    if (!amount || amount > held) await this.#checkAtRest()
    if (held >= (amount ?? 1n)) return amount ?? held
    const message = `${this.keys.join(', ')} can spend ${held} shares of ${this.asset} on all shards, not ${amount ?? 'any'}`
    throw new PaymentError(message, { code: 'INSUFFICIENT' })
  }

  /** Throws if the keys may have more: on an unlisted shard, or under way to themselves. */
  async #checkAtRest(): Promise<void> {
    await this.set.checkComplete()
    const [[, asset], chains] = [await locate(this.set, this.asset), await this.set.chains()]
    for (const shard of this.set.all) {
      for await (const { record } of shard.openMoves({ limit: 1000 })) {
        const it = record as unknown as MoveRecord | null
        if (it?.asset !== asset || !chains.has(it.to) || uriOf(it.receiver) !== uriOf(it.refund)) continue
        if (canSpend(it.receiver, this.keys))
          throw new Transient(`the keys have shares under way, locked by ${it.lock}: try again`)
      }
    }
  }
}

export function scattered(spread: Spread): ShardError {
  const held = spread.map((it) => `${it.amount} on ${it.shard.name}`).join(', ')
  const message = `the keys have ${held}: name the shard to take them from, or move them to one`
  return new ShardError(message, { code: 'SCATTERED' })
}
