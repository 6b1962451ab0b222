import type { Api, Query } from './api.js'
import { hasCode, InvalidAnswer, PaymentError } from './errors.js'
import { type Http, parted, route } from './http.js'
import type { PublicKey } from './keys.js'
import { Pages } from './pages.js'
import type { Signed } from './signed.js'
import type { OutputReference, Unspent } from './transaction.js'

/** The reads of a `Client`. Each sees the client's earlier writes and reads. An unknown id throws `NOT_FOUND`. */
export class Reads {
  constructor(readonly http: Http) {}

  /** Reads any route below `/api/v2/`, for what the typed calls lack. */
  async get<T>(path: string, query?: object): Promise<T> {
    return (await this.http.read(...parted(path, query))).json()
  }

  async asset(id: string, query?: Query<'assets/{id}'>): Promise<Api['AssetNow']> {
    return this.get(route`assets/${id}`, query)
  }

  async supply(id: string, query?: Query<'assets/{id}/supply'>): Promise<Api['SupplyAt']> {
    return this.get(route`assets/${id}/supply`, query)
  }

  async class(name: string, query?: Query<'classes/{name}'>): Promise<Api['ClassVersion']> {
    return this.get(route`classes/${name}`, query)
  }

  async policy(query?: Query<'policy'>): Promise<Api['PolicyFields']> {
    return (await this.get<Api['PolicyInForce']>('policy', query)).policy
  }

  async accountStatement(key: PublicKey, query?: Query<'accounts/{key}/statement'>): Promise<Api['AccountStatement']> {
    return this.get(route`accounts/${key}/statement`, query)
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

  holders(id: string, query?: Query<'assets/{id}/holders'>): Pages<Api['Holding']> {
    return new Pages(this.http, route`assets/${id}/holders`, query)
  }

  balances(key: PublicKey, query?: Query<'accounts/{key}/balances'>): Pages<Api['Balance']> {
    return new Pages(this.http, route`accounts/${key}/balances`, query)
  }

  movements(key: PublicKey, query?: Query<'accounts/{key}/statement'>): Pages<Api['Movement']> {
    return new Pages(this.http, route`accounts/${key}/statement`, query)
  }

  escrows(key: PublicKey, query?: Query<'accounts/{key}/escrows'>): Pages<Api['OpenEscrow']> {
    return new Pages(this.http, route`accounts/${key}/escrows`, query)
  }

  attestations(query?: Query<'statements'>): Pages<Api['Attestation']> {
    return new Pages(this.http, 'statements', query)
  }

  classes(query?: Query<'classes'>): Pages<Api['ClassVersion']> {
    return new Pages(this.http, 'classes', query)
  }

  /** The amount of an asset that a key owns alone. */
  async balance(key: PublicKey, asset: string): Promise<bigint> {
    const [balance] = await this.balances(key, { asset_id: route`${asset}` }).toArray()
    if (!balance) await this.asset(asset)
    return balance?.own ?? 0n
  }

  /** The id of the asset with this value in a unique field of a class. */
  async uniqueAsset(name: string, field: string, value: string | number | bigint): Promise<string | undefined> {
    return (await this.get<Api['UniqueAssets']>('unique-values', { class: name, field, value })).assets[0] ?? undefined
  }

  /** Makes later reads see everything that was committed before, by any client. */
  async currentHeight(): Promise<number> {
    const { height } = await this.status({ current: true })
    this.http.advanceTo(height)
    return height
  }

  /** The id of the chain. Throws `PROTOCOL` before protocol 3. */
  async chainForTerms(): Promise<string> {
    if (this.http.state.chain) return this.http.state.chain
    const { protocol, chain_id } = await this.status()
    if (!(protocol >= 3))
      throw new PaymentError(`the chain has protocol ${protocol}: upgrade it to 3`, { code: 'PROTOCOL' })
    this.http.state.chain = chain_id
    return chain_id
  }

  /** A committed transaction, whose text is checked against its id. */
  async transaction(id: string): Promise<Signed> {
    const found = await currentIfAbsent(this, async () =>
      (await this.http.read(route`transactions/${id}`)).transaction(),
    )
    if (found.id !== id) throw new InvalidAnswer(`the validator shows ${found.id} as transaction ${id}`)
    return found
  }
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

/** Outputs as the transactions that made them have them. No validator can change these, because ids are hashes. */
export async function madeOutputs(client: Reads, asset: string, outputs: readonly OutputReference[]) {
  const makers = new Map<string, Signed>()
  const found: (Unspent & { maker: Signed })[] = []
  for (const { transaction_id: id, output_index } of outputs) {
    const maker = makers.get(id) ?? (await client.transaction(id))
    if (maker.asset !== asset) throw new PaymentError(`${id} has no shares of ${asset}`, { code: 'ASSET_MISMATCH' })
    makers.set(id, maker)
    found.push({ ...maker.output(output_index), maker })
  }
  return found
}
