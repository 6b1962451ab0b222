// A transfer whose fields agree, the outputs that can pay it, and its transaction.
import { utf8ToBytes } from '@noble/hashes/utils.js'
import { allOf, type Condition, canSpend, conditionOf, keysOf, uriOf } from './conditions.js'
import { metadataOf, type Template, type WriteOptions } from './create.js'
import { InvalidAnswer, PaymentError, unlessPruned, unlessStoreUnavailable } from './errors.js'
import { findEarlier, isSameShare } from './idempotency.js'
import { canonical } from './json.js'
import { bareKey, type PublicKey, type Signer } from './keys.js'
import { checkedWrite, checkOptions, type Deadline, deadlineMs, OF_TRANSFERS, ownMetadata } from './options.js'
import { Prepared } from './prepared.js'
import { Protection } from './protection.js'
import { creation, type Made, madeOutputs, type Reads, unproven } from './reads.js'
import { change, fitting, roomBeside, select } from './selection.js'
import type { Sent } from './sending.js'
import type { Signed } from './signed.js'
import { idempotencyKey, type Metadata, type MoveTerm, type Terms, withTerms } from './terms.js'
import {
  AMOUNT_MAX,
  nameOf,
  type OutputReference,
  outputOf,
  type Share,
  sharesOf,
  sum,
  type Unspent,
} from './transaction.js'

/** Who gets what, whichever outputs pay for it. */
export interface Transfer extends WriteOptions {
  asset: string
  to?: Condition
  amount?: bigint | 'everything'
  /** Several recipients, instead of `to` and `amount`. */
  shares?: readonly Share[]
  /** An amount that leaves circulation for ever. */
  retire?: bigint
  /** An amount that the receiver can claim before `until`, and the payer can take back from then on. */
  escrow?: { receiver: PublicKey; amount: bigint; until: Deadline }
  /** Spends exactly these outputs. The same call then makes the same transaction. */
  spend?: readonly OutputReference[]
  /** For the merges and moves that have to come first. An erasure of the payment leaves it. */
  mergeMetadata?: object | null
}

export class Payment {
  /** Its reads see at least this height. */
  height = 0
  protection!: Protection
  #metadata: Metadata = null
  readonly #shares: Share[]
  readonly #terms: Terms = {}
  /** `undefined` for everything. */
  readonly #amount?: bigint

  private constructor(
    readonly client: Reads,
    readonly transfer: Transfer,
    readonly keys: PublicKey[],
  ) {
    const { asset, to, amount, retire, escrow } = transfer
    const [payer] = keys
    if (!asset || !payer) throw new TypeError('a transfer needs an asset and an owner')
    if ((to === undefined) !== (amount === undefined)) throw new TypeError('give both to and amount')
    const shares = [...(transfer.shares ?? [])]
    if (to !== undefined && amount !== undefined) shares.push({ to, amount: amount === 'everything' ? 1n : amount })
    if (retire !== undefined) this.#terms.retire = shares.push({ to: payer, amount: retire }) - 1
    if (escrow) {
      checkOptions(escrow, ['receiver', 'amount', 'until'])
      const [receiver, amount, until] = [bareKey(escrow.receiver), escrow.amount, deadlineMs(escrow.until)]
      this.#terms.escrow = [{ output: shares.push({ to: allOf([receiver, payer]), amount }) - 1, receiver, until }]
    }
    shares.forEach(outputOf)
    if (shares.length === 0) throw new TypeError('a transfer needs a recipient')
    if (amount === 'everything' && shares.length > 1) throw new TypeError('everything goes to one recipient')
    if (sum(shares) > AMOUNT_MAX) throw new RangeError(`a transfer moves at most ${AMOUNT_MAX}`)
    this.#shares = shares
    this.#amount = amount === 'everything' ? undefined : sum(shares)
  }

  /** With `isDistinct`, a payment that neither a key nor its outputs name gets a random idempotency key. */
  static async of(
    client: Reads,
    given: Transfer,
    keys: PublicKey[],
    how: { isDistinct?: boolean; signer?: Signer; move?: MoveTerm },
  ): Promise<Payment> {
    const transfer = checkedTransfer(given)
    const payment = new Payment(client, transfer, keys)
    const { idempotencyKey: text, amount, spend } = transfer
    // A transaction does not show that its amount was everything.
    const request = amount === 'everything' ? [amount, ...(spend ?? []).map(nameOf)].join(' ') : undefined
    const hasKey = text !== undefined || (how.isDistinct && !spend)
    const idempotency = hasKey ? idempotencyKey(keys[0] ?? '', text, request) : undefined
    const metadata = withTerms(await metadataOf(client, transfer, { ...payment.#terms, move: how.move }), {
      idempotency,
    })
    payment.#metadata = metadata
    payment.protection = await Protection.of(
      client,
      { asset: { id: transfer.asset }, metadata },
      transfer.seal,
      how.signer,
    )
    return payment
  }

  /** Checks a transfer, and returns its amount; `undefined` for everything. */
  static amountOf(client: Reads, transfer: Transfer, keys: PublicKey[]): bigint | undefined {
    return new Payment(client, checkedTransfer(transfer), keys).#amount
  }

  /** The amount that the keys can spend. It may stop counting at `enough`. */
  static async spendable(client: Reads, asset: string, keys: PublicKey[], enough?: bigint): Promise<bigint> {
    const payment = new Payment(client, { asset, to: keys[0], amount: enough || 'everything' }, keys)
    const { own, shared } = await payment.#holdings(new Set(), Infinity)
    return sum(own) + sum(shared)
  }

  get room(): number {
    return roomBeside(utf8ToBytes(canonical(this.#metadata)).length + this.protection.addedBytes, this.#shares)
  }

  fits(outputs: Unspent[]): boolean {
    return this.transfer.spend !== undefined || fitting(outputs, this.room).length === outputs.length
  }

  /** The committed transaction of its idempotency key. Throws if that is another payment. */
  earlier(): Promise<Sent | undefined> {
    return findEarlier(
      this.client,
      this.#metadata,
      (it) => this.protection.matches(it) && this.#isPaidBy(it),
      this.height,
    )
  }

  /** Outputs that cover the amount. It returns none if it has to wait for reserved ones. */
  async choose(reserved: ReadonlySet<string> = new Set()): Promise<Unspent[]> {
    const { asset, spend } = this.transfer
    if (spend) return this.#enough(await madeOutputs(this.client, asset, spend))
    if (this.#amount) {
      const chosen = select((await this.#holdings(reserved)).own, this.#amount, this.room)
      if (chosen.length > 0) return chosen
    }
    if (reserved.size > 0) return []
    // A validator that lags could show a part as everything, or too little.
    await this.client.currentHeight()
    const { own, shared } = await this.#holdings(reserved)
    if (own.length + shared.length === 0) await unlessStoreUnavailable(creation(this.client, asset))
    const held = this.#enough(this.#amount && sum(own) >= this.#amount ? own : [...own, ...shared])
    return select(held, this.#amount ?? sum(held), this.room)
  }

  /** Compares listed outputs with their transactions, so that no validator can redirect the change. */
  async confirm(listed: Unspent[]): Promise<Made[]> {
    const outputs = listed.map((it) => it.output)
    const made = await unlessStoreUnavailable(unlessPruned(madeOutputs(this.client, this.transfer.asset, outputs)))
    if (!made) return listed.map((it) => ({ ...it, terms: {}, isUnproven: true }))
    const other = made.find((it, at) => !isSameShare(it, listed[at]) || !isFree(it.terms, it.output))
    if (other)
      throw new InvalidAnswer(`the validator lists the output ${nameOf(other.output)} otherwise than it was made`)
    return made
  }

  /** A single validator could add a key of its own to the owners of the change. */
  changeOf(spent: Made[], amount: bigint): Share[] {
    const rest = change(spent, amount)
    const shared = rest.filter(({ to }) => keysOf(to).some((it) => !this.keys.includes(it))).map(({ to }) => uriOf(to))
    const doubtful = spent.find((it) => it.isUnproven && shared.includes(uriOf(it.to)))
    if (doubtful) throw unproven(doubtful)
    return rest
  }

  async prepare(chosen: Unspent[]): Promise<Prepared> {
    return this.protection.apply(await this.inClear(chosen))
  }

  async inClear(chosen: Unspent[]): Promise<Prepared> {
    const { asset, spend, escrow } = this.transfer
    if (escrow) checkFuture(escrow.until)
    const spent = spend ? (chosen as Made[]) : await this.confirm(chosen)
    const shares = this.#sharesFor(sum(spent))
    return Prepared.transfer(asset, spent, {
      shares: [...shares, ...this.changeOf(spent, sum(shares))],
      metadata: this.#metadata,
    })
  }

  /** Its transaction without inputs and change, which the outbox chooses. */
  template(): Template {
    if (this.transfer.spend || !this.#amount)
      throw new TypeError('the outbox chooses outputs for an amount: sign this transfer yourself')
    const clear = Prepared.transfer(this.transfer.asset, [], { shares: this.#shares, metadata: this.#metadata })
    return { clear, protection: this.protection }
  }

  #sharesFor(everything: bigint): Share[] {
    return this.#amount ? this.#shares : this.#shares.map(({ to }) => ({ to, amount: everything }))
  }

  #enough(held: Unspent[]): Unspent[] {
    if (sum(held) >= (this.#amount ?? 1n)) return held
    const message = `${this.keys.join(', ')} can spend ${sum(held)} of asset ${this.transfer.asset}, not ${this.#amount ?? 'any'}`
    throw new PaymentError(message, { code: 'INSUFFICIENT' })
  }

  /** Reads outputs until the own ones cover the amount. Other keys can spend the shared ones too. */
  async #holdings(reserved: ReadonlySet<string>, room = this.room): Promise<{ own: Unspent[]; shared: Unspent[] }> {
    const [own, shared]: [Unspent[], Unspent[]] = [[], []]
    const seen = new Set(reserved)
    const query = { asset_id: this.transfer.asset, spent: false, limit: 1000, min_height: this.height }
    for (const public_key of this.keys) {
      for await (const page of this.client.outputs({ ...query, public_key }).pages()) {
        for (const output of page.items) {
          // A node that has pruned an output lacks the details of a nested condition.
          if (!output.condition.details) continue
          const to = conditionOf(output.condition.details)
          if (
            seen.has(nameOf(output)) ||
            output.escrow ||
            !isFree(output.metadata?.$cairn ?? {}, output) ||
            !canSpend(to, this.keys)
          )
            continue
          seen.add(nameOf(output))
          const list = keysOf(to).every((it) => this.keys.includes(it)) ? own : shared
          list.push({ output, to, amount: output.amount })
        }
        if (this.#amount && sum(fitting(own, room)) >= this.#amount) break
      }
    }
    // After a conflict, payments at the same moment begin at different outputs.
    const first = this.height > 0 && this.keys.length === 1 ? Math.floor(Math.random() * own.length) : 0
    return { own: [...own.slice(first), ...own.slice(0, first)], shared }
  }

  async #isPaidBy({ fields, asset }: Signed): Promise<boolean> {
    if (fields.operation !== 'TRANSFER' || asset !== this.transfer.asset) return false
    const rest = sharesOf(fields)
    for (const share of this.#sharesFor(sum(rest))) {
      const at = rest.findIndex((it) => isSameShare(it, share))
      if (at < 0) return false
      rest.splice(at, 1)
    }
    const spends = fields.inputs.flatMap((it) => it.fulfills ?? [])
    const spent = await unlessPruned(madeOutputs(this.client, asset, spends))
    if (!spent) return rest.every(({ to }) => fields.inputs.some((it) => it.owners_before.join() === keysOf(to).join()))
    return rest.every((it) => spent.some((input) => uriOf(input.to) === uriOf(it.to)))
  }
}

export function checkedTransfer(transfer: Transfer): Transfer {
  const checked = checkedWrite(transfer, OF_TRANSFERS)
  if (checked.mergeMetadata !== undefined) checked.mergeMetadata = ownMetadata(checked.mergeMetadata)
  return checked
}

export async function prepareTransfer(client: Reads, transfer: Transfer, owners: PublicKey[]): Promise<Prepared> {
  // Equal payments with one deadline would have one body, which the ledger commits once.
  const payment = await Payment.of(client, transfer, owners.map(bareKey), { isDistinct: transfer.until !== undefined })
  const earlier = await payment.earlier()
  if (earlier) throw new PaymentError(`the payment is committed as ${earlier.id}`, { code: 'ALREADY_COMMITTED' })
  const chosen = await payment.choose()
  if (!payment.fits(chosen)) throw tooMany(chosen)
  return payment.prepare(chosen)
}

export function tooMany({ length }: Unspent[]): PaymentError {
  return new PaymentError(`the amount takes ${length} outputs, which do not fit into one transaction`, {
    code: 'TOO_MANY_OUTPUTS',
  })
}

export function checkFuture(deadline: Deadline): void {
  const until = deadlineMs(deadline)
  if (until > Date.now()) return
  throw new PaymentError(`the deadline ${until}, in milliseconds since 1970, has passed`, { code: 'DEADLINE_PASSED' })
}

/** Whether an output has shares outside an escrow. */
function isFree({ about, declares, escrow }: Terms, output: OutputReference): boolean {
  return !about && !declares && !escrow?.some((it) => it.output === output.output_index)
}
