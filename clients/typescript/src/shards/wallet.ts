import { checkedReassignment, checkedWithdrawal, type Reassignment, type Withdrawal } from '../acts.js'
import { withLeastMetadata } from '../blank.js'
import { type Create, checkedCreate, checkedSubject } from '../create.js'
import { hasCode, MoveError, OutcomeUnknown, PaymentError, ShardError, Transient } from '../errors.js'
import type { Freeze, Handover } from '../freezes.js'
import { Group } from '../group.js'
import { formsOf, hasUsedAny } from '../idempotency.js'
import { type PublicKey, publicKeys, type Signer } from '../keys.js'
import { checkedMove, type Move, type Moved, together } from '../moves.js'
import { ownMembers, ownOptions } from '../options.js'
import { paidElsewhere, payHere } from '../payer.js'
import { checkedTransfer, checkFuture, Payment, type Transfer } from '../payment.js'
import type { Acceptance, Deletion, Update } from '../records.js'
import { checkSide, type Expected } from '../review.js'
import type { Sent } from '../sending.js'
import { checkedSplit, inheriting, type Split } from '../split.js'
import type { Statement } from '../statements.js'
import type { Subject } from '../terms.js'
import { sum } from '../transaction.js'
import { type Swap, Wallet } from '../wallet.js'
import { actOnAll, setFrozenOnAll } from './authority.js'
import type { Shards } from './client.js'
import { idOn, locate } from './finding.js'
import { Holdings, scattered } from './holdings.js'
import { answered, type OnShard, type Shard, type ShardSet } from './list.js'
import { earlierSource, forCreate, forMove, forSwap, forTransfer, withChange } from './placement.js'

/** How often a payment chooses its shard. Each time another payment of the same keys has taken the shares. */
const CHOICES_MAX = 20

export interface Gathered<T> extends OnShard<T> {
  /** The moves that have brought the wallet's shares to this shard first. */
  moves: Moved[]
}

export interface ShardMove extends Move {
  /** The shard that has the shares. By default the wallet finds it. */
  from?: string
}

/** Writes with some keys, each time on the right shard. */
export class ShardedWallet {
  readonly publicKey: PublicKey
  readonly #set: ShardSet
  readonly #signers: [Signer, ...Signer[]]
  readonly #keys: PublicKey[]
  readonly #wallets: Wallet[]

  constructor(
    readonly shards: Shards,
    ...signers: [Signer, ...Signer[]]
  ) {
    this.#set = shards.set
    this.#wallets = shards.all.map((it) => new Wallet(it, ...signers))
    this.#keys = publicKeys(signers)
    this.#signers = signers
    this.publicKey = signers[0].publicKey
  }

  /** The same wallet, whose calls end with the signal. */
  withSignal(signal: AbortSignal): ShardedWallet {
    return new ShardedWallet(this.shards.withSignal(signal), ...this.#signers)
  }

  /** The wallet of one shard, for all other calls. */
  on(shard: string | Shard): Wallet {
    const own = this.#set.named(typeof shard === 'string' ? shard : shard.name)
    return this.#wallets[this.#set.all.indexOf(own)] as Wallet
  }

  /** Creates on the shard of the asset or class that it depends on, or of its idempotency key, or on any. */
  async create(given: Create): Promise<OnShard<Sent>> {
    const asset = checkedCreate(given)
    const shard = await forCreate(this.#set, asset, this.publicKey)
    const sent = await this.on(shard).create(asset)
    this.#set.remember(sent.asset, shard)
    return answered(shard, sent)
  }

  /** States something about an asset at its home, or about a key on the first shard. */
  async attest(about: Subject, content: Statement): Promise<OnShard<Sent>> {
    const shard = await forCreate(this.#set, { about: checkedSubject(about) }, this.publicKey)
    return answered(shard, await this.on(shard).attest(about, content))
  }

  /** Pays where the keys have enough, or else at the home. A keyed payment or a retirement is always made there. */
  async transfer(given: Transfer): Promise<Gathered<Sent>> {
    const transfer = checkedTransfer(given)
    const [[, asset], moves] = [await locate(this.#set, transfer.asset), [] as Moved[]]
    if (transfer.idempotencyKey !== undefined) {
      const shard = await forTransfer(this.#set, transfer, this.#keys)
      const local = { ...transfer, asset: await idOn(this.#set, shard, transfer.asset) }
      const earlier = await paidElsewhere(shard, local, this.#signers)
      if (earlier) return { ...answered(this.#set.named(earlier.shard), { ...earlier.sent, asset }), moves }
    }
    const ready = await withChange(this.#set, transfer, this.#keys)
    if (ready) {
      try {
        const local = { ...transfer, asset: await idOn(this.#set, ready, transfer.asset) }
        const sent = await payHere(ready, local, this.#signers)
        return { ...answered(ready, { ...sent, asset }), moves }
      } catch (error) {
        // The change is spent, or another shard may be able to pay.
        if (!hasCode(error, 'INSUFFICIENT') && !(error instanceof Transient)) throw error
      }
    }
    for (let choices = 0; choices < CHOICES_MAX; choices++) {
      const shard = await forTransfer(this.#set, transfer, this.#keys)
      const local = await this.gather(transfer, shard.name)
      moves.push(...local.moves)
      try {
        return { ...answered(shard, { ...(await payHere(shard, local.value, this.#signers)), asset }), moves }
      } catch (error) {
        if (transfer.spend || !hasCode(error, 'INSUFFICIENT')) throw error
      }
    }
    throw new PaymentError(`other payments took the shares ${CHOICES_MAX} times`, { code: 'CONTENDED' })
  }

  /** Moves shares, and returns when they have arrived. Vouchers go through their home, in two hops. */
  async move(given: ShardMove): Promise<Moved[]> {
    const { from, ...wanted } = ownOptions(given, ['asset', 'toLedger', 'timeoutMs', 'mergeMetadata', 'from'])
    const move = checkedMove(wanted)
    const home = await this.shards.home(move.asset)
    // A wrong name must not leave the shares half way.
    if (move.toLedger !== home.name) await home.link(this.#linkTo(move.toLedger))
    const named = from === undefined ? undefined : this.#set.named(from)
    const earlier =
      wanted.idempotencyKey === undefined ? undefined : await earlierSource(this.#set, move, this.#signers[0])
    const source = earlier ?? named ?? (await forMove(this.#set, move, this.#keys, this.#signers[0]))
    if (source.name === move.toLedger)
      throw new ShardError(`the shares are on ${source.name} already: transfer them`, { code: 'ALREADY_THERE' })
    if (source === home || move.toLedger === home.name) return [await this.#hop(source, move)]
    const first = await this.#hop(source, { ...move, toLedger: home.name, to: together(this.#keys) }).catch((error) => {
      if (isOfLock(error)) error.message += `; this is the hop to ${home.name}, and a further call makes the second`
      throw error
    })
    const second = await this.#hop(home, { ...move, amount: first.amount }).catch((cause) => {
      const message = `the shares have reached their home, ${home.name}, and the second hop failed: ${cause}`
      throw isOfLock(cause) ? cause : new MoveError(message, first, { code: 'SECOND_HOP', cause })
    })
    return [first, second]
  }

  /** A transfer as the client of a shard takes it. What the keys lack there moves first, each to itself. */
  async gather(transfer: Transfer, shard: string): Promise<Gathered<Transfer>> {
    const [target, moves] = [this.#set.named(shard), [] as Moved[]]
    for (const part of await this.#missing(transfer, target)) {
      const signer = this.#signers.find((it) => it.publicKey === part.to) as Signer
      const wallet = this.#keys.length === 1 ? this : new ShardedWallet(this.shards, signer)
      moves.push(...(await wallet.#moveFirst(part, transfer)))
    }
    return {
      ...answered(target, { ...ownMembers(transfer), asset: await idOn(this.#set, target, transfer.asset) }),
      moves,
    }
  }

  /** Offers a swap on a shard where the other party has its side. The own side moves there first. */
  async offer(swap: Swap): Promise<Gathered<Group>> {
    checkSide(swap)
    checkFuture(swap.until)
    const [shard, moves] = [await forSwap(this.#set, swap, this.publicKey), [] as Moved[]]
    for (const [asset, amount] of Object.entries(swap.gives)) {
      const leg = { asset, amount, to: swap.with, metadata: swap.metadata?.[asset], seal: swap.seal?.[asset] }
      moves.push(...(await new ShardedWallet(this.shards, this.#signers[0]).gather(leg, shard.name)).moves)
    }
    const group = await this.on(shard).offer({
      ...(await this.#localSide(shard, swap)),
      seal: await this.#local(shard, swap.seal),
    })
    return { ...answered(shard, group), moves }
  }

  /** Signs and sends an offer on its shard, if this key gives and gets exactly `expected`. */
  async accept(offer: Group | string, expected: Expected): Promise<OnShard<Sent[]>> {
    const group = typeof offer === 'string' ? new Group(offer) : offer
    const shard = await this.#set.ofChain(group.members[0]?.terms.chain)
    return answered(shard, await this.on(shard).accept(group, await this.#localSide(shard, expected)))
  }

  /** Splits on the shard that creates the parts. The shares move there first. */
  async split(given: Split): Promise<Gathered<Sent[]>> {
    const described = checkedSplit(given)
    const { parts, issuer: _, ...parent } = described
    const [first] = await inheriting(...(await locate(this.#set, parent.asset)), parts, this.publicKey)
    const shard = await forCreate(this.#set, { ...first, parents: [parent.asset] }, this.publicKey)
    const { value, moves } = await this.gather(parent, shard.name)
    return { ...answered(shard, await this.on(shard).split({ ...described, asset: value.asset })), moves }
  }

  /** Freezes on every shard, and returns the statements that were needed. If a shard fails, repeat the call. */
  freeze(freeze: Freeze): Promise<OnShard<Sent>[]> {
    return setFrozenOnAll(this.#set, freeze, true, this.#signers)
  }

  unfreeze(freeze: Freeze): Promise<OnShard<Sent>[]> {
    return setFrozenOnAll(this.#set, freeze, false, this.#signers)
  }

  /** Reassigns on every shard. An amount is taken on one shard, which must have all of it. */
  async reassign(reassignment: Reassignment): Promise<OnShard<Sent>[]> {
    return actOnAll(this.#set, checkedReassignment(reassignment), this.#signers)
  }

  async withdraw(withdrawal: Withdrawal): Promise<OnShard<Sent>[]> {
    return actOnAll(this.#set, checkedWithdrawal(withdrawal), this.#signers)
  }

  /** An asset with custody stays on the shard that created it, as a record does. */
  async handOver(handover: Handover): Promise<OnShard<Sent | undefined>> {
    const home = await this.shards.home(handover.asset)
    return answered(home, await this.on(home).handOver(handover))
  }

  async updateRecord(update: Update): Promise<OnShard<Sent>> {
    const home = await this.shards.home(update.record)
    return answered(home, await this.on(home).updateRecord(update))
  }

  async deleteRecord(deletion: Deletion): Promise<OnShard<Sent>> {
    const home = await this.shards.home(deletion.record)
    return answered(home, await this.on(home).deleteRecord(deletion))
  }

  async acceptRules(acceptance: Acceptance): Promise<OnShard<Sent | undefined>> {
    const home = await this.shards.home(acceptance.record)
    return answered(home, await this.on(home).acceptRules(acceptance))
  }

  async #missing(transfer: Transfer, target: Shard): Promise<ShardMove[]> {
    const [{ asset }, amount] = [transfer, Payment.amountOf(target, transfer, this.#keys)]
    const holdings = new Holdings(this.#set, asset, this.#keys)
    const forms = await formsOf(target, this.#signers[0], transfer.idempotencyKey)
    const isPaid = () => hasUsedAny(target, this.publicKey, forms)
    if (transfer.spend || (amount && (await holdings.cover(target, amount))) || (await isPaid())) return []
    const spread = await holdings.spread()
    // Only now has the validator every block.
    if (await isPaid()) return []
    let missing = (await holdings.wanted(spread, amount)) - sum(spread.filter((it) => it.shard === target))
    const parts: ShardMove[] = []
    for (const { shard } of spread.filter((it) => it.shard !== target)) {
      for (const to of this.#keys) {
        const held = missing > 0n ? await new Holdings(this.#set, asset, [to]).on(shard) : 0n
        if (held === 0n) continue
        parts.push({ asset, from: shard.name, toLedger: target.name, to, amount: held < missing ? held : missing })
        missing -= held
      }
    }
    if (missing > 0n) throw scattered(spread)
    return parts
  }

  async #moveFirst(part: ShardMove, payment: Transfer): Promise<Moved[]> {
    const [home, asset] = await locate(this.#set, part.asset)
    // A payment that cannot be sealed must not move shares.
    const { transfer } = await Payment.of(home, { ...ownMembers(payment), asset }, this.#keys, {})
    try {
      return await withLeastMetadata(home, transfer, (metadata, seal) =>
        this.move({ ...part, metadata, mergeMetadata: transfer.mergeMetadata, seal }),
      )
    } catch (cause) {
      // Another payment was faster, and this one finds out what is left.
      if (hasCode(cause, 'INSUFFICIENT')) return []
      if (!isOfLock(cause)) throw cause
      throw new Transient(`nothing was paid, because the payer's shares have to move first: ${cause}`, { cause })
    }
  }

  async #hop(source: Shard, move: Move): Promise<Moved> {
    const asset = await idOn(this.#set, source, move.asset)
    const moved = await this.on(source).move({ ...move, asset, toLedger: this.#linkTo(move.toLedger) })
    // Later reads there see the arrival. The move is done also if that shard is down by now.
    const target = this.#set.all.find((it) => it.name === move.toLedger)
    await target?.currentHeight().catch(() => {})
    return moved
  }

  /** The list may name a shard otherwise than the links do. */
  #linkTo(name: string): string {
    return this.#set.all.find((it) => it.name === name)?.http.state.shard?.chain ?? name
  }

  async #localSide<T extends Expected>(shard: Shard, side: T): Promise<T> {
    checkSide(side)
    const [gives, gets] = [await this.#local(shard, side.gives), await this.#local(shard, side.gets)]
    return { ...ownMembers(side), gives, gets, metadata: await this.#local(shard, side.metadata) }
  }

  async #local<T>(shard: Shard, values: Record<string, T> = {}): Promise<Record<string, T>> {
    const local: Record<string, T> = {}
    for (const [asset, value] of Object.entries(ownMembers(values))) {
      const id = await idOn(this.#set, shard, asset)
      if (id in local) throw new TypeError('the swap names an asset twice, once by the id of its voucher')
      local[id] = value
    }
    return local
  }
}

/** Whether an error is about shares that were locked, or may be. */
function isOfLock(error: unknown): error is MoveError | OutcomeUnknown {
  return error instanceof MoveError || error instanceof OutcomeUnknown
}
