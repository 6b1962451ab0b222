import type { Api, Query } from '../api.js'
import type { Decimals } from '../decimals.js'
import { hasCode } from '../errors.js'
import { type FreezeTarget, freezesOf } from '../freezes.js'
import { route, type Settings } from '../http.js'
import type { PublicKey } from '../keys.js'
import { checkNeverReused, resolve } from '../names.js'
import { checkOptions, ownMembers } from '../options.js'
import type { Page, Pages } from '../pages.js'
import type { Revision } from '../reads.js'
import type { Standing } from '../registers.js'
import type { Sent, Wait } from '../sending.js'
import type { Signed } from '../signed.js'
import { frozenOnEach } from './authority.js'
import { forSigned, having, idOn, locate } from './finding.js'
import { answered, type OnShard, type Shard, type ShardList, ShardSet } from './list.js'
import { homeOfClass } from './placement.js'

/** The shards share no moment, so shares that move during the call can be missing or counted twice. */
export interface Merged<T> {
  total: T
  shards: OnShard<T>[]
}

type Amounts = Record<string, bigint>

/** The rows of one shard, which has the asset of the query under this id. */
type List<T> = (shard: Shard, asset_id?: string) => Pages<T>

/**
 * A client of all shards. Its calls name an asset by the id that it has at its home. A shard that is down, or missing
 * from the list, fails a merged read.
 */
export class Shards {
  readonly set: ShardSet

  constructor(list: ShardList | ShardSet, settings: Settings = {}) {
    this.set = list instanceof ShardSet ? list : ShardSet.of(list, settings)
  }

  get all(): readonly Shard[] {
    return this.set.all
  }

  /** The shard that declares classes and the policy, and has the reader keys. */
  get first(): Shard {
    return this.set.first
  }

  shard(name: string): Shard {
    return this.set.named(name)
  }

  /** The same client, whose calls end with the signal. */
  withSignal(signal: AbortSignal): Shards {
    return new Shards(this.set.withSignal(signal))
  }

  /** The shard that has created an asset, or to which it has come from outside. */
  async home(asset: string): Promise<Shard> {
    return (await locate(this.set, asset))[0]
  }

  /** The id of the only asset of all shards with a name, such as `diamond/A-17`. */
  resolve(name: string): Promise<string> {
    return resolve(name, async (className) => {
      const home = await homeOfClass(this.set, className)
      if (!home) await this.set.checkComplete()
      return home ? [home] : this.all
    })
  }

  /** The same for a record that is to be updated or deleted. It throws if another record has had the name. */
  async resolveForChange(name: string): Promise<string> {
    const record = await this.resolve(name)
    await checkNeverReused(await this.home(record), name, record)
    return record
  }

  /** The shard that has committed a transaction. */
  having(transaction: string): Promise<Shard> {
    return having(this.set, transaction)
  }

  /** The id that an asset has on a shard: away from its home, that of its voucher. */
  async idOn(shard: string, asset: string): Promise<string> {
    return idOn(this.set, this.shard(shard), asset)
  }

  /** Sends a transaction to the shard of its chain, or of its first input. */
  async send(transaction: Signed, wait?: Wait): Promise<OnShard<Sent>> {
    const shard = await forSigned(this.set, transaction)
    return answered(shard, await shard.send(transaction, wait))
  }

  async sendGroup(members: readonly Signed[], wait?: Wait): Promise<OnShard<Sent[]>> {
    const shard = await this.set.ofChain(members[0]?.terms.chain)
    return answered(shard, await shard.sendGroup(members, wait))
  }

  /** Any read of all shards at once. Each sees every block that its shard had decided before. */
  async each<T>(read: (shard: Shard) => Promise<T>): Promise<OnShard<T>[]> {
    const answers = await this.set.askAll(read)
    await this.set.checkComplete()
    return answers
  }

  /** The amount of an asset that a key owns alone now. A past balance needs the client of one shard. */
  async balance(key: PublicKey, asset: string, query: Record<string, never> = {}): Promise<Merged<bigint>> {
    checkOptions(query, [])
    const [, id] = await locate(this.set, asset)
    const { total, shards } = await this.#balances(key, id)
    return { total: total[id] ?? 0n, shards: shards.map((it) => ({ ...it, value: it.value[id] ?? 0n })) }
  }

  /** The same for all assets of a key, by their ids at home. */
  async balances(key: PublicKey, query: Record<string, never> = {}): Promise<Merged<Amounts>> {
    checkOptions(query, [])
    return this.#balances(key)
  }

  assets(query: Query<'assets'> = {}): AsyncGenerator<OnShard<Api['Asset']>> {
    return this.#rows(query, (shard) => shard.assets(query))
  }

  /** Those of vouchers have a `home`. */
  outputs(query: Query<'outputs'> = {}): AsyncGenerator<OnShard<Api['Output']>> {
    return this.#rows(query, (shard, asset_id) => shard.outputs({ ...ownMembers(query), asset_id }), query.asset_id)
  }

  history(asset: string, query: Query<'assets/{id}/history'> = {}): AsyncGenerator<OnShard<Api['Step']>> {
    return this.#rows(query, (shard, id = asset) => shard.history(id, query), route`${asset}`)
  }

  holders(asset: string, query: Query<'assets/{id}/holders'> = {}): AsyncGenerator<OnShard<Api['Holding']>> {
    return this.#rows(query, (shard, id = asset) => shard.holders(id, query), route`${asset}`)
  }

  /** The standing of an asset at its home. `freezes` has those of the other shards. */
  async standing(asset: string): Promise<OnShard<Standing>> {
    const [home, id] = await locate(this.set, asset)
    return answered(home, await home.standing(id))
  }

  async decimals(asset: string): Promise<Decimals> {
    const [home, id] = await locate(this.set, asset)
    return home.decimals(id)
  }

  /** Whether an asset or a key is frozen, on each shard. */
  async freezes(target: FreezeTarget): Promise<OnShard<Api['Freezes']>[]> {
    const local = await frozenOnEach(this.set, target)
    return this.each(async (shard) => freezesOf(shard, await local(shard)))
  }

  async record<T = Record<string, unknown>>(id: string, query?: Query<'records/{id}'>): Promise<OnShard<Revision<T>>> {
    const home = await this.home(id)
    return answered(home, await home.record<T>(id, query))
  }

  async *recordHistory(id: string, query?: Query<'records/{id}/revisions'>): AsyncGenerator<OnShard<Revision>> {
    const home = await this.home(id)
    for await (const revision of home.recordHistory(id, query)) yield answered(home, revision)
  }

  records(query: Query<'records'> = {}): AsyncGenerator<OnShard<Revision>> {
    return this.#rows(query, (shard) => shard.records(query))
  }

  revisions(query: Query<'revisions'> = {}): AsyncGenerator<OnShard<Revision>> {
    return this.#rows(query, (shard) => shard.revisions(query))
  }

  async countRecords(query: Query<'records/count'> = {}): Promise<Merged<number>> {
    checkForAll(query)
    const shards = await this.each(async (shard) => (await shard.countRecords(query)).count)
    return { total: shards.reduce((total, it) => total + it.value, 0), shards }
  }

  async #balances(key: PublicKey, asset?: string): Promise<Merged<Amounts>> {
    const [chains, total] = [await this.set.chains(), {} as Amounts]
    const answers = await this.each(async (shard) => {
      const part = answered<Amounts>(shard, {})
      for await (const page of this.#pages(shard, (it, asset_id) => it.balances(key, { asset_id }), asset)) {
        part.height = page.as_of
        for (const { home, asset_id, own } of page.items.filter((it) => it.own > 0n)) {
          // An outside ledger or another shard can have another asset with the same id.
          const isOfShard = home && chains.has(home.chain_id)
          const { name } = isOfShard ? await this.set.ofChain(home.chain_id) : shard
          const id = asset ?? `${isOfShard ? home.asset_id : asset_id}@${name}`
          for (const amounts of [total, part.value]) amounts[id] = (amounts[id] ?? 0n) + own
        }
      }
      return part
    })
    const [idOf, homes] = [(name: string) => name.split('@')[0] as string, new Map<string, number>()]
    for (const id of Object.keys(total).map(idOf)) homes.set(id, (homes.get(id) ?? 0) + 1)
    const named = (amounts: Amounts): Amounts =>
      Object.fromEntries(Object.entries(amounts).map(([it, own]) => [homes.get(idOf(it)) === 1 ? idOf(it) : it, own]))
    return { total: named(total), shards: answers.map(({ value: part }) => ({ ...part, value: named(part.value) })) }
  }

  async *#rows<T>(query: object, list: List<T>, asset?: string): AsyncGenerator<OnShard<T>> {
    checkForAll(query)
    for (const { shard, value: pages } of await this.each(async (it) => this.#pages(it, list, asset))) {
      for await (const { items, as_of: height } of pages) yield* items.map((value) => ({ shard, height, value }))
    }
  }

  async *#pages<T>(shard: Shard, list: List<T>, asset?: string): AsyncGenerator<Page<T>> {
    // A voucher exists from its first arrival on.
    let mayBeAbsent = asset !== undefined && (await this.home(asset)) !== shard
    const id = asset && (await idOn(this.set, shard, asset))
    try {
      for await (const page of list(shard, id).pages()) {
        mayBeAbsent = false
        yield page
      }
    } catch (error) {
      if (!mayBeAbsent || !hasCode(error, 'NOT_FOUND')) throw error
    }
  }
}

function checkForAll(query: object): void {
  const local = ['sort', 'as_of', 'cursor', 'min_height'].find((it) => Object(ownMembers(query))[it] !== undefined)
  if (local) throw new TypeError(`${local} holds within one shard: use the client of that shard`)
}
