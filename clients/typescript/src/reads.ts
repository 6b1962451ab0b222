import type { Answer } from './answer.js'
import type { Api, Query } from './api.js'
import { lackOfKeys } from './api-keys.js'
import type { ClassDefinition } from './create.js'
import { Decimals } from './decimals.js'
import {
  CairnError,
  hasCode,
  InvalidAnswer,
  PaymentError,
  Rejected,
  ShardError,
  Transient,
  unlessAbsent,
  unlessPruned,
} from './errors.js'
import { type Http, parted, route } from './http.js'
import { canonical } from './json.js'
import { bareKey, type PublicKey } from './keys.js'
import { checkNoName, ownMembers } from './options.js'
import { type Page, Pages, readWhole } from './pages.js'
import type { Standing } from './registers.js'
import { sharedRead } from './sharing.js'
import type { Signed } from './signed.js'
import { type Terms, voucherId } from './terms.js'
import type { OutputReference, Unspent } from './transaction.js'
import { checkUnsharded } from './unsharded.js'
import { HEDGE_AFTER_MS, within } from './waiting.js'

/** The earliest protocols that this library writes to, that have registers, and that have the term `recall`. */
const WRITABLE_FROM = 6
const REGISTERS_FROM = 4
const RECALLS_FROM = 7
const BLOCK_TIME_KEPT_MS = 60_000
/** So far ahead of its voters' clocks may any block be. */
const DRIFT_MS = 10_000

/** A revision of a record. Its data is `null` if it deletes the record, or is erased. */
export type Revision<T = Record<string, unknown>> = Omit<Api['Record'], 'data'> & { data: T | null }

/** The reads of a `Client`. Each sees the client's earlier writes and reads. An unknown id throws `NOT_FOUND`. */
export class Reads {
  constructor(readonly http: Http) {}

  /** Reads any route below `/api/v2/`, for what the typed calls lack. */
  async get<T>(path: string, query?: object): Promise<T> {
    return readWhole(this.http, ...parted(path, query))
  }

  /** An asset with its newest 100 unspent outputs, or as many as `holders` says. See `holders_complete`. */
  async asset(id: string, query?: Query<'assets/{id}'>): Promise<Api['AssetNow']> {
    return this.get(route`assets/${checkNoName(id)}`, query)
  }

  async supply(id: string, query?: Query<'assets/{id}/supply'>): Promise<Api['SupplyAt']> {
    const path = route`assets/${checkNoName(id)}/supply`
    await checkUnsharded(this.http, 'the shares there')
    return this.get(path, query)
  }

  async class(name: string, query?: Query<'classes/{name}'>): Promise<Api['ClassVersion']> {
    return this.get(route`classes/${name}`, query)
  }

  async policy(query?: Query<'policy'>): Promise<Api['PolicyFields']> {
    return (await this.get<Api['PolicyInForce']>('policy', query)).policy
  }

  async accountStatement(key: PublicKey, query?: Query<'accounts/{key}/statement'>): Promise<Api['AccountStatement']> {
    return this.get(route`accounts/${bareKey(key)}/statement`, query)
  }

  async report(id: string, query?: Query<'transactions/{id}'>): Promise<Api['Report']> {
    return this.get(route`transactions/${id}`, query)
  }

  async block(height: number, query?: Query<'blocks/{height}'>): Promise<Api['WholeBlock']> {
    return this.get(route`blocks/${height}`, query)
  }

  async status(query?: Query<'status'>): Promise<Api['Status']> {
    return this.get('status', query)
  }

  assets(query?: Query<'assets'>): Pages<Api['Asset']> {
    return new Pages(this.http, 'assets', query)
  }

  outputs(query?: Query<'outputs'>): Pages<Api['Output']> {
    return new Pages(this.http, 'outputs', query)
  }

  transactions(query?: Query<'transactions'>): Pages<Api['Step']> {
    return new Pages(this.http, 'transactions', query)
  }

  history(id: string, query?: Query<'assets/{id}/history'>): Pages<Api['Step']> {
    return new Pages(this.http, route`assets/${id}/history`, query)
  }

  /** All that was made from an asset on this ledger, with the present holders. */
  descendants(id: string, query?: Query<'assets/{id}/descendants'>): Pages<Api['Relative']> {
    return new Pages(this.http, route`assets/${id}/descendants`, query)
  }

  /** All that an asset was made from on this ledger, the newest first. */
  ancestors(id: string, query?: Query<'assets/{id}/ancestors'>): Pages<Api['Relative']> {
    return new Pages(this.http, route`assets/${id}/ancestors`, query)
  }

  /** Whether the attestations of a class with `admits` admit a key. */
  async admissions(name: string, key: PublicKey): Promise<Api['Admissions']> {
    await this.currentHeight()
    return this.get(route`classes/${name}/admissions`, { public_key: bareKey(key) })
  }

  holders(id: string, query?: Query<'assets/{id}/holders'>): Pages<Api['Holding']> {
    return new Pages(this.http, route`assets/${id}/holders`, query, true)
  }

  balances(key: PublicKey, query?: Query<'accounts/{key}/balances'>): Pages<Api['Balance']> {
    return new Pages(this.http, route`accounts/${bareKey(key)}/balances`, query, true)
  }

  movements(key: PublicKey, query?: Query<'accounts/{key}/statement'>): Pages<Api['Movement']> {
    return new Pages(this.http, route`accounts/${bareKey(key)}/statement`, query)
  }

  escrows(key: PublicKey, query?: Query<'accounts/{key}/escrows'>): Pages<Api['OpenEscrow']> {
    return new Pages(this.http, route`accounts/${bareKey(key)}/escrows`, query)
  }

  attestations(query?: Query<'statements'>): Pages<Api['Attestation']> {
    return new Pages(this.http, 'statements', query)
  }

  classes(query?: Query<'classes'>): Pages<Api['ClassVersion']> {
    return new Pages(this.http, 'classes', query)
  }

  erasures(query?: Query<'erasures'>): Pages<Api['ErasureEntry']> {
    return new Pages(this.http, 'erasures', query)
  }

  /** The last revision of a record, or the one that `revision` names. */
  async record<T = Record<string, unknown>>(id: string, query?: Query<'records/{id}'>): Promise<Revision<T>> {
    try {
      return await currentIfAbsent(this, () => this.get(route`records/${checkNoName(id)}`, query))
    } catch (error) {
      if (!hasCode(error, 'NOT_FOUND')) throw error
      await this.chainForRegisters()
      throw (await this.standing(id)).rules.records ? error : noRecord(id)
    }
  }

  /** The revisions of a record, oldest first. */
  recordHistory<T = Record<string, unknown>>(id: string, query?: Query<'records/{id}/revisions'>): Pages<Revision<T>> {
    return new Pages(this.http, route`records/${id}/revisions`, query)
  }

  /** The last revisions of the records that match and are not deleted. */
  records<T = Record<string, unknown>>(query?: Query<'records'>): Pages<Revision<T>> {
    return new Pages(this.http, 'records', query)
  }

  /** The number of those. */
  async countRecords(query?: Query<'records/count'>): Promise<Api['Count']> {
    await checkUnsharded(this.http, 'the records there')
    return this.get('records/count', query)
  }

  /** The revisions of all records that match, oldest first. */
  revisions<T = Record<string, unknown>>(query?: Query<'revisions'>): Pages<Revision<T>> {
    return new Pages(this.http, 'revisions', query)
  }

  /** Whether an asset is frozen or expires, and what an authority may do with it. Before protocol 4 nothing stops one. */
  async standing(asset: string, query?: Query<'assets/{id}/standing'>): Promise<Standing> {
    const path = route`assets/${checkNoName(asset)}/standing`
    if (await this.hasRegisters()) return currentIfAbsent(this, () => this.get(path, query))
    const none = { class: null, authority: null, frozen_by: null, expires_ms: null, custodian: null, revision_id: null }
    return { ...none, rules: {}, handovers: 0, revision: 0, deleted: false, as_of: this.http.state.seenHeight }
  }

  /** The scale of an asset's amounts. A false one would multiply a payment, so two validators must have any but 0. */
  async decimals(asset: string): Promise<Decimals> {
    const places = async (at: Reads) => (await at.standing(asset)).rules.decimals ?? 0
    const about = { asset, isKeptByCaller: true }
    const confirmed = () => agreed(this, `the decimal places of ${asset}`, places, undefined, about)
    return new Decimals((await places(this)) && (await confirmed()))
  }

  /** What this ledger knows of a move, by its id or that of its lock. */
  async moveReport(id: string, query?: Query<'moves/{id}'>): Promise<Api['MoveReport']> {
    return this.get(route`moves/${id}`, query)
  }

  /** The moves that are locked here. */
  openMoves(query?: Query<'moves'>): Pages<Api['MoveReport']> {
    return new Pages(this.http, 'moves', query)
  }

  /**
   * The asset for which a voucher stands, which its id proves; `undefined` for an asset of this ledger. If the nodes
   * have pruned its first arrival, it is found only while one of `owners` has shares.
   */
  async voucher(id: string, owners: readonly PublicKey[] = []): Promise<Api['AssetHome'] | undefined> {
    const asset = await unlessPruned(currentIfAbsent(this, () => this.asset(id, { holders: 0 })))
    const home = (asset ?? (await anyUnspent(this, id, owners)))?.home
    if (!home || voucherId(home.chain_id, home.asset_id) === id) return home ?? undefined
    throw new InvalidAnswer(`${id} is no voucher for ${home.asset_id}`)
  }

  /** The amount of an asset that a key owns alone. */
  async balance(
    key: PublicKey,
    asset: string,
    query?: Omit<Query<'accounts/{key}/balances'>, 'asset_id'>,
  ): Promise<bigint> {
    const asset_id = route`${checkNoName(asset)}`
    try {
      const [balance] = await this.balances(key, { ...ownMembers(query ?? {}), asset_id }).toArray()
      if (!balance) await this.asset(asset, { holders: 0 })
      return balance?.own ?? 0n
    } catch (cause) {
      if (!hasCode(cause, 'NOT_FOUND')) throw cause
      throw new Rejected(`there is no asset ${asset}: ${(cause as Error).message}`, { code: 'NOT_FOUND', cause })
    }
  }

  /** The id of the asset with this value in a unique field of a class. */
  async uniqueAsset(name: string, field: string, value: string | number | bigint): Promise<string | undefined> {
    return (await this.get<Api['UniqueAssets']>('unique-values', { class: name, field, value })).assets[0] ?? undefined
  }

  /** Makes later reads see everything that was committed before, by any client. */
  async currentHeight(): Promise<number> {
    const { height } = await sharedRead(this.http, 'height', (http) => new Reads(http).#currentStatus())
    this.http.advanceTo(height)
    return height
  }

  /** If no validator is current, a client that accepts old data takes the status of any. */
  #currentStatus(): Promise<Api['Status']> {
    return this.status({ current: true }).catch((error) => {
      if (this.http.acceptsOldData && hasCode(error, 'NOT_CURRENT')) return this.status()
      throw error
    })
  }

  /** The id of the chain, in any protocol. */
  async chainId(): Promise<string> {
    return this.http.state.chain ?? sharedRead(this.http, 'chain', (http) => new Reads(http).#readChain())
  }

  /** The id of the chain, for a write. Throws `PROTOCOL` if the ledger has to be upgraded first. */
  chainForTerms(): Promise<string> {
    return this.#chainWith(WRITABLE_FROM, 'a write')
  }

  /** The same for a read of records or freezes. */
  chainForRegisters(): Promise<string> {
    return this.#chainWith(REGISTERS_FROM, 'a register')
  }

  async #chainWith(protocol: number, what: string): Promise<string> {
    const chain = await this.chainId()
    if ((this.http.state.protocol ?? 0) >= protocol) return chain
    const found = await sharedRead(this.http, `protocol ${protocol}`, (http) => findProtocol(http, protocol))
    if (found >= protocol) return chain
    const cause = `${what} needs protocol ${protocol}, and this ledger has protocol ${found}`
    throw new PaymentError(`${cause}: its members have to run \`cairn federation upgrade\``, { code: 'PROTOCOL' })
  }

  async #readChain(): Promise<string> {
    if (this.http.state.chain) return this.http.state.chain
    const { protocol, chain_id, time_ms } = await this.status()
    this.#noteBlockTime(time_ms)
    const { shard } = this.http.state
    if (shard?.chain && shard.chain !== chain_id) {
      const message = `the list has chain ${shard.chain} for ${shard.name}, and ${this.http.url} has ${chain_id}`
      this.http.forgetChain()
      throw new ShardError(message, { code: 'SHARD_LIST' })
    }
    this.http.state.chain = chain_id
    noteProtocol(this.http, protocol)
    return chain_id
  }

  /** The time from which to count a deadline: the clock, or the time of the last block if that is later. */
  async ledgerTimeMs(): Promise<number> {
    let time = this.http.state.blockTime
    if (!time || performance.now() - time.readAt > BLOCK_TIME_KEPT_MS) {
      time = this.#noteBlockTime((await sharedRead(this.http, 'time', (http) => new Reads(http).status())).time_ms)
    }
    const { urls } = this.http.state
    if (time.claimedMs <= Date.now() + DRIFT_MS || urls.length === 1) return Math.max(Date.now(), time.claimedMs)
    // One validator alone could lock an escrow for years, so only as much counts as two URLs show.
    let [highestMs, secondMs, answers] = [0, 0, 0]
    for (const url of urls) {
      if (time.confirmedMs !== undefined) break
      const status = await new Reads(this.http.alone(url, 0)).status().catch(() => undefined)
      if (status) answers += 1
      const shownMs = Math.min(time.claimedMs, asTime(status?.time_ms ?? 0))
      secondMs = Math.max(secondMs, Math.min(highestMs, shownMs))
      highestMs = Math.max(highestMs, shownMs)
      if (secondMs >= time.claimedMs - DRIFT_MS) time.confirmedMs = secondMs
    }
    const { keylessUrls } = this.http
    if (time.confirmedMs === undefined && answers === 1 && keylessUrls.length > 0)
      throw new Transient(`no second validator confirms the time of the ledger; ${lackOfKeys(keylessUrls)}`)
    // The only validator that answers is believed like an only URL, until another one does.
    return Math.max(Date.now(), time.confirmedMs ?? (answers === 1 ? highestMs : secondMs))
  }

  #noteBlockTime(ms: number): NonNullable<Http['state']['blockTime']> {
    this.http.state.blockTime = { claimedMs: asTime(ms), readAt: performance.now() }
    return this.http.state.blockTime
  }

  /** Whether the chain has protocol 4, and so the rules of registers. One that lacks it is asked each time. */
  async hasRegisters(): Promise<boolean> {
    if ((this.http.state.protocol ?? 0) >= REGISTERS_FROM) return true
    const first = await this.status()
    // A validator that has not caught up yet may not know of an upgrade.
    const lags = first.lag > 0 || first.ready === false || first.quorum === false
    const { protocol } = lags && !(first.protocol >= REGISTERS_FROM) ? await this.status({ current: true }) : first
    return noteProtocol(this.http, protocol) >= REGISTERS_FROM
  }

  /** Whether the chain has protocol 7, and so the term `recall`. One that lacks it is asked each time. */
  async hasRecalls(): Promise<boolean> {
    if ((this.http.state.protocol ?? 0) >= RECALLS_FROM) return true
    return noteProtocol(this.http, (await this.status({ current: true })).protocol) >= RECALLS_FROM
  }

  /** A committed transaction, which is checked against its id, or after an erasure with a second validator. */
  async transaction(id: string): Promise<Signed> {
    const path = route`transactions/${checkNoName(id)}`
    const found = await currentIfAbsent(this, async () => transactionIn(this, path, await this.http.read(path)))
    if (found.id !== id) throw new InvalidAnswer(`the validator shows ${found.id} as transaction ${id}`)
    return found
  }
}

/** Goes on to a validator that has this protocol, because one may lag or lie. Returns the latest one seen. */
async function findProtocol(http: Http, wanted: number): Promise<number> {
  const errors: unknown[] = []
  const { urls } = http.state
  let latest = 0
  for (const url of urls) {
    const alone = http.alone(url)
    // A false height from one validator would keep the others from answering.
    alone.state.seenHeight = 0
    try {
      latest = noteProtocol(http, (await new Reads(alone).status({ current: true })).protocol)
    } catch (error) {
      http.signal?.throwIfAborted()
      errors.push(error)
    }
    if (latest >= wanted) {
      http.advanceTo(alone.state.seenHeight)
      break
    }
    http.failOver(url)
  }
  if (errors.length === urls.length) throw errors[0]
  return latest
}

/** Returns the latest protocol that a validator has reported. */
function noteProtocol({ state }: Http, reported: number): number {
  state.protocol = Math.max(state.protocol ?? 1, Number.isSafeInteger(reported) ? reported : 1)
  return state.protocol
}

function asTime(ms: number): number {
  return Number.isSafeInteger(ms) ? ms : 0
}

export function noRecord(asset: string): PaymentError {
  const message = `asset ${asset} is no record: its class was not created with records`
  return new PaymentError(message, { code: 'NO_RECORD' })
}

/** The transaction in the answer of this route. No id proves an erased one, so two validators must have it. */
export async function transactionIn(client: Reads, path: string, answer: Answer): Promise<Signed> {
  const found = answer.transaction()
  if (!found.erased || client.http.state.urls.length === 1) return found
  // One validator may have erased it, and the other not yet.
  const erasable = { salt: null, files: null, idempotency: null }
  const kept = ({ id, asset, fields, terms }: Signed) => [
    id,
    asset,
    fields.operation,
    fields.inputs,
    fields.outputs,
    { ...terms, ...erasable },
  ]
  return agreed(
    client,
    `the erased transaction ${found.id}`,
    async (at) => (await at.http.read(path)).transaction(),
    kept,
  )
}

/** The CREATE of an asset. A voucher has none, and a node may have pruned it. It throws for the id of a transfer. */
export async function creation(client: Reads, asset: string): Promise<Signed | undefined> {
  const found = await unlessAbsent(unlessPruned(client.transaction(asset)))
  if (!found || found.asset === asset) return found
  throw new Rejected(`${asset} is a transfer of asset ${found.asset}: use the id of the asset`, { code: 'NOT_FOUND' })
}

/** The definition that an asset has, as two validators know it also without its CREATE. It is empty without a class. */
export function classOfAsset(client: Reads, asset: string): Promise<Partial<ClassDefinition>> {
  const read = async (at: Reads) => Object((await unlessAbsent(currentIfAbsent(at, () => at.class(asset))))?.definition)
  return agreed(client, `the class of ${asset}`, read, undefined, { asset })
}

/** What one validator says. */
type Opinion<T> = { url: string; found: T; essence: string } | { url: string; error: CairnError }

/** What ties a proof to its chain. */
interface About<T> {
  /** The proof must be from the chain of this asset. */
  asset?: string
  /** The caller may use the result in a write that names another chain, so the CREATE has to name this one. */
  isKeptByCaller?: boolean
  /** The assets that the result names, and that the caller keeps. */
  assetsIn?: (found: T) => string[]
}

/** A result whose essence two validators give, or the only one, or that one proves. `ask` gets a client of each. */
export async function agreed<T>(
  client: Reads,
  what: string,
  ask: (at: Reads) => Promise<T>,
  essenceOf = (it: T): unknown => it,
  about: About<T> = {},
): Promise<T> {
  const ended = new AbortController()
  const http = client.http.withSignal(ended.signal)
  const opinionAt = async (url: string, read: () => Promise<T>): Promise<Opinion<T>> => {
    try {
      const found = await read()
      return { url, found, essence: canonical(essenceOf(found)) }
    } catch (cause) {
      return { url, error: cause instanceof CairnError ? cause : new InvalidAnswer(`${url}: ${cause}`, { cause }) }
    }
  }
  const unasked = [...http.state.urls]
  const open = new Map<string, Promise<Opinion<T>>>()
  const [seen, unproven, errors] = [new Set<string>(), [] as string[], [] as CairnError[]]
  const withoutProof: string[] = []
  const denials: CairnError[] = []
  try {
    while (unasked.length + open.size > 0) {
      const url = unasked.shift()
      if (url) open.set(url, opinionAt(url, () => ask(new Reads(http.alone(url)))))
      const next = await within(HEDGE_AFTER_MS, Promise.race(open.values()), client.http.signal)
      if (next) open.delete(next.url)
      if (next && 'error' in next) (http.keylessUrls.includes(next.url) ? denials : errors).push(next.error)
      else if (next) {
        if (seen.has(next.essence) || http.state.urls.length === 1) return next.found
        seen.add(next.essence)
        unproven.push(next.url)
      }
      if (unasked.length > 0 || (next && open.size > 0)) continue
      for (const url of unproven.splice(0)) {
        const proof = await opinionAt(url, () => proven(client, url, ask, about))
        if ('found' in proof) return proof.found
        withoutProof.push(`${url} gave no proof: ${proof.error.message}`)
      }
    }
  } finally {
    ended.abort()
  }
  client.http.signal?.throwIfAborted()
  if (seen.size === 0) throw errors.find((it) => !(it instanceof Transient)) ?? errors[0] ?? denials[0]
  const reasons = [...[...errors, ...denials].map((it) => it.message), ...withoutProof]
  const message = [`no second validator confirms ${what}`, ...reasons].join('; ')
  const pruned = seen.size === 1 && denials.length === 0 && errors.every((it) => hasCode(it, 'PRUNED')) && errors[0]
  throw pruned ? Object.assign(pruned, { message }) : new Transient(message)
}

/**
 * The proofs must be of the chain that this client writes into its terms. So a liar that invents a federation gets only
 * transactions that the real ledger refuses. The id of an asset proves the chain in its CREATE.
 */
async function proven<T>(client: Reads, url: string, ask: (at: Reads) => Promise<T>, about: About<T>): Promise<T> {
  const { http } = client
  if (!http.state.provenAt) throw new Transient('this client verifies none')
  const chain = await client.chainId()
  const checkChainOf = async (asset: string, isKeptByCaller?: boolean) => {
    if (http.trust || http.state.shard?.chain) return
    const created = (await http.alone(url).read(route`transactions/${asset}`)).transaction()
    const isOfChain = created.terms.chain ? created.terms.chain === chain : !isKeptByCaller
    if (created.id !== asset || created.erased || !isOfChain)
      throw new InvalidAnswer(`nothing shows that ${asset} is of chain ${chain}: give the client the setting trust`)
  }
  if (about.asset) await checkChainOf(about.asset, about.isKeptByCaller)
  const found = await ask(new Reads(await http.state.provenAt(http, url, chain)))
  for (const asset of about.assetsIn?.(found) ?? []) await checkChainOf(asset, true)
  return found
}

/** Repeats a read that a lagging validator may have answered with `NOT_FOUND`. */
export async function currentIfAbsent<T>(client: Reads, read: () => Promise<T>): Promise<T> {
  try {
    return await read()
  } catch (error) {
    if (!hasCode(error, 'NOT_FOUND')) throw error
    await client.currentHeight()
    return read()
  }
}

/** An output as the transaction that made it has it. */
export interface Made extends Unspent {
  terms: Terms
  /** Whether it is the word of a single validator. Otherwise an id proves it, or two validators agree. */
  isUnproven: boolean
}

export function unproven({ output }: Made): PaymentError {
  const message = `${output.transaction_id} is erased or pruned: name a further node that confirms its outputs`
  return new PaymentError(message, { code: 'UNPROVEN_OUTPUT' })
}

export async function madeOutputs(
  client: Reads,
  asset: string,
  outputs: readonly OutputReference[],
  known: readonly Signed[] = [],
) {
  const makers = new Map(known.map((it) => [it.id, it]))
  const found: Made[] = []
  for (const { transaction_id: id, output_index } of outputs) {
    const maker = makers.get(id) ?? (await client.transaction(id))
    if (maker.asset !== asset) throw new PaymentError(`${id} has no shares of ${asset}`, { code: 'ASSET_MISMATCH' })
    makers.set(id, maker)
    const isUnproven = Boolean(maker.erased) && client.http.state.urls.length === 1
    found.push({ ...maker.output(output_index), terms: maker.terms, isUnproven })
  }
  return found
}

/** The unspent output of an asset with one share, whoever owns it. */
export async function onlyOutput(client: Reads, asset_id: string): Promise<Api['Output'] | undefined> {
  return (await client.get<Page<Api['Output']>>('outputs', { asset_id, spent: false, limit: 1 })).items[0]
}

async function anyUnspent(client: Reads, asset_id: string, owners: readonly PublicKey[]) {
  if (owners.length > 0) await client.currentHeight()
  for (const public_key of owners) {
    const query = { public_key, asset_id, spent: false, limit: 1 }
    const { items } = await client.get<{ items: Api['Output'][] }>('outputs', query)
    if (items[0]) return items[0]
  }
  return undefined
}
