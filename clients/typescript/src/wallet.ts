import { checkedReassignment, checkedWithdrawal, perform, type Reassignment, type Withdrawal } from './acts.js'
import { cautionsOfClass, warned } from './cautions.js'
import { Client } from './client.js'
import { type ClassDefinition, type Create, creationOf, earlierCreate, shardThatCreated } from './create.js'
import { type ClassChanges, type Policy, voteForPolicy } from './declarations.js'
import { recentVersionsOf } from './demands.js'
import { type Erase, type Erasures, erase } from './erasure.js'
import { PaymentError } from './errors.js'
import { type Claim, checkedClaim, type EscrowName, endEscrow } from './escrows.js'
import { type Freeze, type Handover, handOver, setFrozen, withinReach } from './freezes.js'
import { Group } from './group.js'
import { canonical } from './json.js'
import { type PublicKey, publicKeys, type Signer } from './keys.js'
import { lock, type Move, type Moved } from './moves.js'
import { type FurtherReader, newGrants } from './opening.js'
import { checkOptions, type Deadline, ownMembers } from './options.js'
import { rememberOrigin } from './origins.js'
import { checkHome, earlierDespite, paidElsewhere, pay, payHere } from './payer.js'
import { checkedTransfer, checkFuture, Payment, prepareMember, type Transfer } from './payment.js'
import { Prepared } from './prepared.js'
import type { ReaderKeys } from './reader-keys.js'
import { nextPublication } from './readers.js'
import { endRecall, type Recall, type Recalled, recall } from './recalls.js'
import {
  type Acceptance,
  acceptRules,
  changeRecord,
  checkedDeletion,
  checkedUpdate,
  type Deletion,
  type Update,
} from './records.js'
import { type ReverseOptions, reverse } from './reversals.js'
import { checkSide, checkSwap, type Expected, type Side } from './review.js'
import type { Seal } from './seal-paths.js'
import type { Sent } from './sending.js'
import { type Split, split } from './split.js'
import { attest, type Statement } from './statements.js'
import { randomSalt, type Subject, type Terms, withTerms } from './terms.js'
import { type Transacted, transact, type Work } from './transact.js'

export interface Swap extends Side {
  with: PublicKey
  until: Deadline
  /** The metadata of each transfer, by the id of its asset. */
  metadata?: Record<string, object>
  /** The sealed fields of that metadata, by the id of its asset. */
  seal?: Record<string, Seal>
}

/** Writes with some keys. It needs no storage, and any number of processes may use the same keys. */
export class Wallet {
  /** The key of the first signer, which is the payer of idempotency keys. */
  readonly publicKey: PublicKey
  readonly #signers: [Signer, ...Signer[]]
  readonly #keys: PublicKey[]

  constructor(
    readonly client: Client,
    ...signers: [Signer, ...Signer[]]
  ) {
    this.publicKey = signers[0].publicKey
    this.#signers = signers
    this.#keys = publicKeys(signers)
  }

  /** The same wallet, whose calls end with the signal. A write that has begun ends with `OutcomeUnknown`. */
  withSignal(signal: AbortSignal): Wallet {
    return new Wallet(this.client.withSignal(signal), ...this.#signers)
  }

  /** Creates an asset, or issues more of one. Two equal calls are two creations, unless they have an idempotency key. */
  async create(asset: Create): Promise<Sent> {
    const creation = await creationOf(this.client, asset, this.#keys, this.#signers[0])
    const other = await shardThatCreated(this.client, asset, creation, this.publicKey)
    if (other) return new Wallet(other, ...this.#signers).create(asset)
    const earlier = asset.idempotencyKey === undefined ? undefined : await earlierCreate(this.client, creation)
    if (earlier) return earlier
    const prepared = await creation.protection.apply(creation.clear)
    try {
      const signed = (await prepared.sign(...this.#signers)).signed()
      const sent = await this.client.send(signed)
      rememberOrigin(this.client.http, signed)
      return sent
    } catch (error) {
      return earlierDespite(error, earlierCreate(this.client, creation))
    }
  }

  /** Pays once, and returns the change. Two equal calls are two payments, unless they have an idempotency key. */
  async transfer(given: Transfer): Promise<Sent> {
    const transfer = checkedTransfer(given)
    const earlier = await paidElsewhere(this.client, transfer, this.#signers)
    if (earlier) return earlier.sent
    await checkHome(this.client, transfer, this.#signers[0])
    return payHere(this.client, transfer, this.#signers)
  }

  /** Moves shares over a link, and returns when they have arrived. */
  async move(move: Move): Promise<Moved> {
    const moved = await this.lock(move)
    await this.client.awaitMove(moved, move.timeoutMs)
    return moved
  }

  /** Locks the shares of a move, and does not wait for their arrival. A refund goes to all keys together. */
  lock(move: Move): Promise<Moved> {
    const [payer] = this.#signers
    return lock(this.client, move, payer, this.#keys, (transfer, term) => this.#pay(transfer, { move: term }))
  }

  /**
   * Declares a version of a class. Repeating the call adds nothing. The present authority signs too if the version
   * changes its keys or its threshold, or drops a power.
   */
  async declareClass(definition: ClassDefinition): Promise<Sent> {
    const prepared = await this.client.prepareClass(definition, this.#keys)
    const sent = await this.#send(prepared).finally(() => recentVersionsOf(this.client.http).clear())
    return warned(sent, cautionsOfClass(this.client, prepared.fields.asset?.data as ClassDefinition))
  }

  /** Declares the next version of a class. Returns `undefined` if the class is like that already. */
  async changeClass(name: string, changes: ClassChanges): Promise<Sent | undefined> {
    const next = await this.client.nextVersion(name, changes)
    return next && this.declareClass(next)
  }

  /** Makes the next revision of a record, as owner or editor. Of two equal calls, one throws `REVISION_CONFLICT`. */
  async updateRecord(update: Update): Promise<Sent> {
    return changeRecord(this.client, checkedUpdate(update), this.#signers)
  }

  /** Deletes a record. Its history stays, and its unique values are free again. */
  async deleteRecord(deletion: Deletion): Promise<Sent> {
    return changeRecord(this.client, checkedDeletion(deletion), this.#signers)
  }

  /**
   * As its owners, puts a record under the editors, the authority and the erasers of the current version of its class.
   * Returns `undefined` if it is under them already.
   */
  acceptRules(acceptance: Acceptance): Promise<Sent | undefined> {
    return acceptRules(this.client, acceptance, this.#signers)
  }

  /**
   * Commits the changes of `work` to up to 16 records, all or none. After a conflict it runs `work` again, so that must
   * have no other effects. After `OutcomeUnknown` the changes may still be committed.
   */
  transact<T>(work: Work<T>): Promise<Transacted<T>> {
    return transact(this.client, work, this.#signers)
  }

  /** Freezes an asset or a key, as the authority of its class. Returns `undefined` if it is frozen already. */
  async freeze(freeze: Freeze): Promise<Sent | undefined> {
    return setFrozen(this.client, await withinReach(this.client, freeze), true, freeze.reason, this.#signers)
  }

  /** Ends a freeze. Returns `undefined` if there is none. */
  async unfreeze(freeze: Freeze): Promise<Sent | undefined> {
    return setFrozen(this.client, await withinReach(this.client, freeze), false, freeze.reason, this.#signers)
  }

  /** Freezes an asset and all that was made from it. After an error, the same call completes the recall. */
  recall(lot: Recall): Promise<Recalled> {
    return recall(this.client, lot, this.#signers)
  }

  /** Ends that. A descendant stays frozen if it was frozen by itself, or is also made from another stopped asset. */
  endRecall(lot: Recall): Promise<Recalled> {
    return endRecall(this.client, lot, this.#signers)
  }

  /** Gives shares to another owner, as the authority. Many outputs take several transactions. */
  async reassign(reassignment: Reassignment): Promise<Sent[]> {
    return perform(this.client, checkedReassignment(reassignment), this.#signers)
  }

  /** Retires shares of another owner, as the authority. It deletes a record. */
  async withdraw(withdrawal: Withdrawal): Promise<Sent[]> {
    return perform(this.client, checkedWithdrawal(withdrawal), this.#signers)
  }

  /** Names the next custodian, as the owners or the present custodian. Returns `undefined` if that key is it already. */
  handOver(handover: Handover): Promise<Sent | undefined> {
    return handOver(this.client, handover, this.#signers)
  }

  /** Votes with a member key, and puts the policy in force if it has the votes. Returns whether it is in force. */
  voteForPolicy(policy: Policy): Promise<boolean> {
    return voteForPolicy(this.client, policy, this.#signers[0])
  }

  /** Retires shares and creates the parts, all or none. Returns the transfer, and then the parts. */
  split(described: Split): Promise<Sent[]> {
    return split(this.client, described, this.#signers)
  }

  /** States the data of `content` about an asset or a key. */
  attest(about: Subject, content: Statement): Promise<Sent> {
    return attest(this, about, content, this.#signers)
  }

  /** Revokes a statement. Repeating the call adds nothing. */
  async revoke(statement: string): Promise<Sent> {
    const made = await this.client.transaction(statement)
    if (!made.terms.about) throw new PaymentError(`${statement} is no statement`, { code: 'NO_STATEMENT' })
    return this.transfer({ asset: statement, spend: [made.output(0).output], retire: 1n })
  }

  /** Publishes the newest key. Returns `undefined` if it is the current one. `replace` gives up a lost secret. */
  async publishReaderKey(keys: ReaderKeys, options: { replace?: boolean } = {}): Promise<Sent | undefined> {
    checkOptions(options, ['replace'])
    const to = this.publicKey
    const first = new Wallet(new Client(this.client.http.firstShard), ...this.#signers)
    const next = await nextPublication(first.client, to, keys, options.replace)
    return next && first.#send(Prepared.create(next.data, [to], { shares: [{ to, amount: 1n }], terms: next.terms }))
  }

  /** Adds a reader to fields that these keys open. Repeating the call adds nothing. */
  async grant(further: FurtherReader, keys: ReaderKeys): Promise<Sent[]> {
    const grants = await newGrants(this.client, further, keys, this.publicKey)
    return Promise.all(grants.map((grant) => this.attest({ key: grant.reader }, { data: { grant } })))
  }

  /** Erases data for ever. Repeating the call adds nothing. */
  erase(what: Erase): Promise<Erasures> {
    return erase(this.client, what, this.#signers)
  }

  /** Takes an escrow as its receiver. Several shares need `{ escrow, amount }`, with a number or 'everything'. */
  async claim(escrow: EscrowName | Claim, metadata?: object): Promise<Sent> {
    const claim = checkedClaim(escrow, metadata, this.publicKey)
    return endEscrow(this.client, { ...claim, roles: ['receiver'] }, this.#signers)
  }

  /** Takes an escrow back as its sender, from its deadline on. */
  refund(escrow: EscrowName, metadata?: object): Promise<Sent> {
    return endEscrow(this.client, { escrow, metadata, amount: 'everything', roles: ['sender'] }, this.#signers)
  }

  /** Gives an escrow back to its sender: as the receiver before the deadline, or as the sender from then on. */
  cancel(escrow: EscrowName, metadata?: object): Promise<Sent> {
    return endEscrow(this.client, { escrow, metadata, amount: 0n, roles: ['sender', 'receiver'] }, this.#signers)
  }

  /** Pays back all that a receiver got in a transfer, as that receiver or as the authority. It happens once. */
  reverse(payment: string, options: ReverseOptions = {}): Promise<Sent> {
    return reverse(this.client, this.#signers, payment, options, (transfer, terms, owners) =>
      new Wallet(this.client, ...owners).#pay(transfer, terms),
    )
  }

  /** Chooses outputs of both parties, and signs the own side. The offer ends when either spends one of them. */
  async offer(swap: Swap): Promise<Group> {
    checkSide(swap)
    checkFuture(swap.until)
    if (Object.keys(ownMembers(swap.seal ?? {})).some((it) => !swap.metadata?.[it]))
      throw new TypeError('seal of a swap is by asset, as its metadata is')
    const legs = (amounts: Side['gives'], from: PublicKey, to: PublicKey) =>
      Object.entries(amounts).map(([asset, amount]) =>
        prepareMember(this.client, { asset, to, amount, metadata: swap.metadata?.[asset], seal: swap.seal?.[asset] }, [
          from,
        ]),
      )
    checkFuture(swap.until, await this.client.ledgerTimeMs())
    await this.client.currentHeight()
    const members = [...legs(swap.gives, this.publicKey, swap.with), ...legs(swap.gets, swap.with, this.publicKey)]
    const group = await this.client.bind(
      (await Promise.all(members)).map((it, at) => (at ? it : salted(it))),
      swap.until,
    )
    await checkSwap(this.client, group, this.publicKey, { gives: swap.gives, gets: swap.gets })
    return group.sign(this.#signers[0])
  }

  /** Signs and sends an offer, if this key gives and gets exactly `expected`. Accepting it again adds nothing. */
  async accept(offer: Group | string, expected: Expected): Promise<Sent[]> {
    checkSide(expected)
    const group = new Group(typeof offer === 'string' ? offer : offer.toText())
    await checkSwap(this.client, group, this.publicKey, expected)
    const ledgerMs = await this.client.ledgerTimeMs()
    if (group.until <= ledgerMs) {
      // A block that is dated back could still commit an expired offer, so it gets no new signature.
      await this.client.currentHeight()
      const steps = await this.client.transactions({ group: group.hash }).toArray()
      const members = await Promise.all(steps.map((it) => this.client.transaction(it.id)))
      if (members[0]?.terms.group?.hash === group.hash) return this.client.sendGroup(members)
      checkFuture(group.until, ledgerMs)
    }
    return this.client.sendGroup((await group.sign(this.#signers[0])).signed())
  }

  async #pay(transfer: Transfer, terms: Pick<Terms, 'move' | 'reverses' | 'repays'>): Promise<Sent> {
    const payment = await Payment.of(this.client, transfer, this.#keys, {
      isDistinct: true,
      terms,
      signer: this.#signers[0],
    })
    return pay(payment, this.#signers)
  }

  async #send(prepared: Prepared): Promise<Sent> {
    return this.client.send((await prepared.sign(...this.#signers)).signed())
  }
}

/** Without salt, two equal offers would be one deal. */
function salted({ fields, terms }: Prepared): Prepared {
  const metadata = withTerms(fields.metadata, { salt: terms.salt ?? randomSalt() })
  return new Prepared(canonical({ ...fields, metadata }, 'written'))
}
