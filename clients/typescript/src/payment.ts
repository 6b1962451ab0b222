// A transfer whose fields agree, the outputs that can pay it, and its transaction.
import { utf8ToBytes } from '@noble/hashes/utils.js'
import { allOf, type Condition, keysOf, uriOf } from './conditions.js'
import { metadataOf, type Template, type WriteOptions } from './create.js'
import { isDrafted, markDrafted } from './drafts.js'
import { PaymentError, unlessPruned, unlessStoreUnavailable } from './errors.js'
import { checkUnusedElsewhere, concealedForm, findEarlier, formsOf, hasUsedAny, isSameShare } from './idempotency.js'
import { canonical } from './json.js'
import { bareKey, type PublicKey, type Signer } from './keys.js'
import { checkLookalikes } from './lookalikes.js'
import {
  checkedWrite,
  checkNoName,
  checkOptions,
  type Deadline,
  deadlineMs,
  OF_TRANSFERS,
  ownMetadata,
} from './options.js'
import { confirm, type Held, holdings } from './outputs.js'
import { Prepared } from './prepared.js'
import { Protection } from './protection.js'
import { creation, type Made, madeOutputs, type Reads, unproven } from './reads.js'
import { change, fitting, roomBeside, select } from './selection.js'
import type { Sent } from './sending.js'
import type { Signed } from './signed.js'
import { checkFormerKeys, hasFormerKeys } from './successors.js'
import { idempotencyKey, type Metadata, randomSalt, type Terms, withTerms } from './terms.js'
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
  /** The same with the form of its key that it does not use: the plain or the concealed one. */
  #otherMetadata: Metadata = null
  readonly #shares: Share[]
  readonly #terms: Terms = {}
  /** `undefined` for everything. */
  readonly amount?: bigint
  /** The ledger's time if the transfer has an escrow. */
  #ledgerMs = 0
  #room?: number

  private constructor(
    readonly client: Reads,
    readonly transfer: Transfer,
    readonly keys: PublicKey[],
  ) {
    const { asset, to, amount, retire, escrow } = transfer
    const [payer] = keys
    if (!asset || !payer) throw new TypeError('a transfer needs an asset and an owner')
    checkNoName(asset)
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
    this.amount = amount === 'everything' ? undefined : sum(shares)
  }

  /** With `isDistinct`, a payment that neither a key nor its outputs name gets a random idempotency key. */
  static async of(
    client: Reads,
    given: Transfer,
    keys: PublicKey[],
    how: {
      isDistinct?: boolean
      signer?: Signer
      terms?: Pick<Terms, 'move' | 'reverses' | 'repays'>
      salt?: string
    },
  ): Promise<Payment> {
    const transfer = checkedTransfer(given)
    const payment = new Payment(client, transfer, keys)
    const { idempotencyKey: text, amount, spend } = transfer
    // A transaction does not show that its amount was everything.
    const request = amount === 'everything' ? [amount, ...(spend ?? []).map(nameOf)].join(' ') : undefined
    const hasKey = text !== undefined || (how.isDistinct && !spend)
    const idempotency = hasKey ? idempotencyKey(keys[0] ?? '', text, request) : undefined
    const metadata = withTerms(await metadataOf(client, transfer, { ...payment.#terms, ...how.terms }), {
      idempotency,
      salt: how.salt,
    })
    payment.#metadata = metadata
    if (transfer.escrow) payment.#ledgerMs = await client.ledgerTimeMs()
    const concealed = how.signer && (await concealedForm(client, how.signer, text))
    const otherKey = concealed && idempotencyKey(keys[0] ?? '', concealed).key
    payment.protection = await Protection.of(
      client,
      { asset: { id: transfer.asset }, metadata },
      transfer.seal,
      how.signer,
      undefined,
      otherKey,
    )
    if (!text || !concealed || !how.signer) return payment
    const isSealed = payment.protection.sealsText(text)
    if (isSealed) await checkFormerKeys(client, how.signer)
    else if (!how.terms?.repays && !how.terms?.reverses && !(await hasFormerKeys(client, how.signer)))
      await payment.checkLookalikes(await formsOf(client, how.signer, text))
    payment.#addConcealedKey(concealed, isSealed)
    return payment
  }

  /** Checks a transfer, and returns its amount; `undefined` for everything. */
  static amountOf(client: Reads, transfer: Transfer, keys: PublicKey[]): bigint | undefined {
    return new Payment(client, checkedTransfer(transfer), keys).amount
  }

  /** The amount that the keys can spend. It may stop counting at `enough`. */
  static async spendable(client: Reads, asset: string, keys: PublicKey[], enough?: bigint): Promise<bigint> {
    const { own, shared } = await read(client, asset, keys, (own) => Boolean(enough && sum(own) >= enough))
    return sum(own) + sum(shared)
  }

  get room(): number {
    this.#room ??= roomBeside(utf8ToBytes(canonical(this.#metadata)).length + this.protection.addedBytes, this.#shares)
    return this.#room
  }

  /** Whether it can follow undecided payments. Everything and the tally of a link depend on their outcomes. */
  get isChainable(): boolean {
    return this.amount !== undefined && !this.#metadata?.$cairn?.move?.tally
  }

  fits(outputs: Unspent[]): boolean {
    return this.transfer.spend !== undefined || fitting(outputs, this.room).length === outputs.length
  }

  /** With `isUsed` it pays under the concealed form, because the hash of the text would confirm a guess. */
  #addConcealedKey(concealed: string, isUsed: boolean): void {
    const plain = this.#metadata
    const { payer, key } = idempotencyKey(this.keys[0] ?? '', concealed)
    this.#otherMetadata = withTerms(plain, { idempotency: { ...plain?.$cairn?.idempotency, payer, key } })
    if (isUsed) [this.#metadata, this.#otherMetadata] = [this.#otherMetadata, plain]
  }

  /** For a payer that cannot compute all forms of its key. */
  checkLookalikes(forms: string[]): Promise<void> {
    const [{ to, amount }, payer] = [this.#shares[0] as Share, this.keys[0] ?? '']
    const sealed = [...this.protection.readers.keys()]
    const { asset } = this.transfer
    return checkLookalikes(this.client, { asset, payer, forms, to, amount: this.amount && amount, sealed })
  }

  /** The committed transaction of its idempotency key. Throws if that is another payment. */
  async earlier(): Promise<Sent | undefined> {
    const find = (metadata: Metadata) =>
      findEarlier(this.client, metadata, (it) => this.protection.matches(it) && this.#isPaidBy(it), this.height)
    const [own, other] = await Promise.all([find(this.#metadata), find(this.#otherMetadata)])
    return own ?? other
  }

  /** Outputs that cover the amount, if possible none of a prepared payment. With `isDraft` they become such outputs. */
  async choose(isDraft = false): Promise<Unspent[]> {
    const { client, keys, amount, room, transfer } = this
    const { asset, spend } = transfer
    if (spend) return this.#enough(await madeOutputs(client, asset, spend))
    const taken = (chosen: Unspent[]) => {
      const outputs = chosen.map((it) => it.output)
      if (isDraft && this.fits(chosen)) markDrafted(client.http, outputs)
      return chosen
    }
    if (amount) {
      let all: Unspent[] = []
      // Equal calls for a member of a group must choose alike, whichever routes their validators have.
      for await (const { own } of holdings(client, asset, keys, this.height, isDraft ? amount : undefined)) {
        all = own
        const free = own.filter((it) => !isDrafted(client.http, it))
        const chosen = select(this.height > 0 ? rotated(free) : free, amount, room)
        if (chosen.length > 0 && this.fits(chosen)) return taken(chosen)
      }
      if (sum(all) >= amount) return taken(select(all, amount, room))
    }
    // A validator that lags could show a part as everything, too little, or only some of the co-owners.
    await client.currentHeight()
    const covers = (own: Unspent[]) => amount !== undefined && sum(fitting(own, room)) >= amount
    const { own, shared } = await read(client, asset, keys, covers, this.height)
    if (own.length + shared.length === 0) await unlessStoreUnavailable(creation(client, asset))
    const held = this.#enough(this.#candidates({ own, shared }))
    return taken(select(held, amount ?? sum(held), room))
  }

  /** The rest of these outputs. A single validator could add a key of its own to the owners of the change. */
  changeOf(spent: Made[], amount = this.amount ?? sum(spent)): Share[] {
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
    const { asset, spend } = this.transfer
    const spent = spend ? (chosen as Made[]) : await confirm(this.client, asset, chosen)
    return this.spending(spent, this.changeOf(spent))
  }

  /** Its transaction in clear, whose last outputs are this change. */
  spending(spent: Made[], change: Share[]): Prepared {
    const { asset, escrow } = this.transfer
    if (escrow) checkFuture(escrow.until, this.#ledgerMs)
    const shares = [...this.#sharesFor(sum(spent)), ...change]
    return Prepared.transfer(asset, spent, { shares, metadata: this.#metadata })
  }

  /** Its transaction without inputs and change, which the outbox chooses. */
  template(hasOtherKey = false): Template {
    if (this.transfer.spend || !this.amount)
      throw new TypeError('the outbox chooses outputs for an amount: sign this transfer yourself')
    const metadata = hasOtherKey ? this.#otherMetadata : this.#metadata
    const clear = Prepared.transfer(this.transfer.asset, [], { shares: this.#shares, metadata })
    return { clear, protection: this.protection }
  }

  #sharesFor(everything: bigint): Share[] {
    return this.amount ? this.#shares : this.#shares.map(({ to }) => ({ to, amount: everything }))
  }

  /** The own outputs, and the shared ones if needed. A part of those pays only if all joint outputs have the same owners. */
  #candidates({ own, shared }: Held): Unspent[] {
    const { amount } = this
    if (amount && sum(own) >= amount) return own
    const all = [...own, ...shared]
    const owners = all.map((it) => [...new Set(keysOf(it.to))].sort()).filter((it) => it.length > 1)
    if (!amount || amount >= sum(all) || new Set(owners.map((it) => it.join())).size <= 1) return all
    const cause = `${this.keys.join(', ')} can spend asset ${this.transfer.asset} from outputs with different further owners`
    throw new PaymentError(`${cause}: say whose shares pay by naming the outputs in spend`, { code: 'AMBIGUOUS' })
  }

  #enough(held: Unspent[]): Unspent[] {
    if (sum(held) >= (this.amount ?? 1n)) return held
    const message = `${this.keys.join(', ')} can spend ${sum(held)} shares of asset ${this.transfer.asset}, not ${this.amount ?? 'any'}`
    throw new PaymentError(message, { code: 'INSUFFICIENT' })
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

/** The template of a payment for the outbox, which knows only one form of its key, on one shard. */
export async function templateOf(client: Reads, transfer: Transfer, payer: Signer): Promise<Template> {
  const payment = await Payment.of(client, transfer, [payer.publicKey], { signer: payer })
  const forms = await formsOf(client, payer, transfer.idempotencyKey)
  const isConcealed = forms.slice(0, 1).some((text) => payment.protection.sealsText(text))
  const isOtherUsed = await hasUsedAny(client, payer.publicKey, isConcealed ? forms.slice(0, 1) : forms.slice(1))
  // The outbox compares it with the entry that has the plain form.
  const template = payment.template(isOtherUsed)
  if (isOtherUsed && !isConcealed)
    throw new PaymentError('a sealed payment has used this idempotency key', { code: 'IDEMPOTENCY_KEY_USED' })
  await checkUnusedElsewhere(client, payer.publicKey, forms, transfer.asset)
  return template
}

/** A payment that the caller signs and sends. Two equal calls are two payments, unless a key or the outputs name them. */
export function prepareTransfer(client: Reads, transfer: Transfer, owners: PublicKey[]): Promise<Prepared> {
  return prepare(client, transfer, owners, true)
}

/** A payment for a group of this library, which tells equal ones apart by itself. */
export function prepareMember(client: Reads, transfer: Transfer, owners: PublicKey[], payer?: Signer) {
  return prepare(client, transfer, owners, false, payer)
}

/** Only the `payer` can conceal the idempotency key. */
async function prepare(
  client: Reads,
  transfer: Transfer,
  owners: PublicKey[],
  isDraft: boolean,
  payer?: Signer,
): Promise<Prepared> {
  const isNamed = transfer.idempotencyKey !== undefined || transfer.spend !== undefined
  const payment = await Payment.of(client, transfer, owners.map(bareKey), {
    // Equal payments with one deadline would have one body, which the ledger commits once.
    isDistinct: transfer.until !== undefined,
    // The payer of an idempotency key would have to sign, and may be one of several who can.
    salt: isDraft && !isNamed ? randomSalt() : undefined,
    signer: payer,
  })
  const text = transfer.idempotencyKey
  if (text !== undefined && !payer && payment.protection.sealsText(text)) {
    const cause = 'the transfer seals the text of its idempotency key, so only its payer can tell if it is paid'
    throw new RangeError(`${cause}: use transfer, or a key that is no sealed value`)
  }
  const earlier = text === undefined ? undefined : await payment.earlier()
  if (earlier) throw new PaymentError(`the payment is committed as ${earlier.id}`, { code: 'ALREADY_COMMITTED' })
  if (text !== undefined && !payer) await payment.checkLookalikes([text])
  const texts = payer ? await formsOf(client, payer, text) : [text ?? []].flat()
  await checkUnusedElsewhere(client, payment.keys[0] ?? '', texts, transfer.asset)
  const chosen = await payment.choose(isDraft)
  if (!payment.fits(chosen)) throw tooMany(chosen)
  return payment.prepare(chosen)
}

export function tooMany({ length }: Unspent[]): PaymentError {
  return new PaymentError(`the amount takes ${length} outputs, which do not fit into one transaction`, {
    code: 'TOO_MANY_OUTPUTS',
  })
}

/** Throws unless a deadline is after the clock, and after a result of `ledgerTimeMs`. */
export function checkFuture(deadline: Deadline, ledgerMs = 0): void {
  const [until, now] = [deadlineMs(deadline), Date.now()]
  if (until > Math.max(now, ledgerMs)) return
  const cause = until > now ? `, because the ledger's time is ahead of the clock, at ${ledgerMs}` : ''
  throw new PaymentError(`the deadline has passed: ${until} ms since 1970${cause}`, { code: 'DEADLINE_PASSED' })
}

async function read(
  client: Reads,
  asset: string,
  keys: PublicKey[],
  isEnough: (own: Unspent[]) => boolean,
  height = 0,
) {
  let held: Held = { own: [], shared: [] }
  for await (held of holdings(client, asset, keys, height)) if (isEnough(held.own)) break
  return held
}

/** After a conflict, payments at the same moment begin at different outputs. */
function rotated(outputs: Unspent[]): Unspent[] {
  const first = Math.floor(Math.random() * outputs.length)
  return [...outputs.slice(first), ...outputs.slice(0, first)]
}
