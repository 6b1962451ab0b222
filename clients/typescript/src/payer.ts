// Lets a payment take turns in its queue until it is made once, and finds it if an earlier call has made it.
import type { Api } from './api.js'
import { isConflict } from './chain.js'
import type { Template } from './create.js'
import { hasCode, OutcomeUnknown, PaymentError, ShardError } from './errors.js'
import { withoutTerms } from './fields.js'
import { findEarlier, formsOf, hasUsedAny, shardThatUsed, useOf } from './idempotency.js'
import { canonical } from './json.js'
import { publicKeys, type Signer } from './keys.js'
import { Payment, type Transfer } from './payment.js'
import { Prepared } from './prepared.js'
import { derived, hasData } from './protection.js'
import { Call, type Queue, withQueue } from './queue.js'
import type { Reads } from './reads.js'
import { type Sent, Submission, sentOf } from './sending.js'
import { checkFormerKeys } from './successors.js'
import { voucherId, withTerms } from './terms.js'
import { abortable } from './waiting.js'

/** How often a payment chooses its outputs. Each time another payment of the same owner was committed. */
const CHOICES_MAX = 1000

/** Pays a transfer on this ledger, without a look at other shards. */
export async function payHere(client: Reads, transfer: Transfer, signers: [Signer, ...Signer[]]): Promise<Sent> {
  const how = { isDistinct: true, signer: signers[0] }
  return pay(await Payment.of(client, transfer, publicKeys(signers), how), signers)
}

/** The other shard that has committed the idempotency key of a transfer, and that payment. Throws if it is another one. */
export async function paidElsewhere(client: Reads, transfer: Transfer, signers: [Signer, ...Signer[]]) {
  Payment.amountOf(client, transfer, publicKeys(signers))
  const forms = await formsOf(client, signers[0], transfer.idempotencyKey)
  const other = await shardThatUsed(client, signers[0].publicKey, forms, transfer.asset)
  if (!other) return undefined
  const home = await client.voucher(transfer.asset)
  const [chain, asset] = home ? [home.chain_id, home.asset_id] : [await client.chainId(), transfer.asset]
  const local = chain === (await other.chainId()) ? asset : voucherId(chain, asset)
  const sent = await payHere(other, { ...transfer, asset: local }, signers)
  return { shard: other.http.state.shard?.name as string, sent: { ...sent, asset: transfer.asset } }
}

/** No lookup sees a run that is still pending. So a new key is paid on one shard only, which refuses the second run. */
export async function checkHome(client: Reads, { asset, spend, idempotencyKey }: Transfer, payer: Signer) {
  const others = client.http.state.otherShards?.(client.http.signal) ?? []
  const home = idempotencyKey !== undefined && !spend && others.length > 0 && (await client.voucher(asset))
  if (!home || (await hasUsedAny(client, payer.publicKey, await formsOf(client, payer, idempotencyKey)))) return
  for (const other of others) {
    const { shard } = other.http.state
    if ((shard?.chain ?? (await other.chainId())) !== home.chain_id) continue
    const rule = `a payment with an idempotency key is made at the home of its asset, ${shard?.name}`
    throw new ShardError(`${rule}: use the transfer of ShardedWallet; nothing was sent`, { code: 'NOT_HOME' })
  }
}

export async function pay(payment: Payment, signers: [Signer, ...Signer[]]): Promise<Sent> {
  const { client, keys, transfer } = payment
  if (transfer.spend) return payNamed(payment, signers)
  return withQueue(client.http, transfer.asset, keys, (queue) => payInQueue(queue, payment, signers))
}

function payInQueue(queue: Queue, payment: Payment, signers: Signer[]): Promise<Sent> {
  const { client, transfer } = payment
  const key = transfer.idempotencyKey
  if (key === undefined) return new Payer(queue, new Call(payment, signers)).pay()
  const before = queue.openKeys.get(key)
  // The block would refuse the second of two calls with one key, and all payments behind it.
  const paying = abortable(before ?? Promise.resolve(), client.http.signal).then(() =>
    new Payer(queue, new Call(payment, signers)).pay(),
  )
  const ended: Promise<void> = Promise.allSettled([before, paying]).then(() => {
    if (queue.openKeys.get(key) === ended) queue.openKeys.delete(key)
  })
  queue.openKeys.set(key, ended)
  return paying
}

class Payer {
  /** Whether a transaction with the key may exist. That of a drawn key must have been sent by this call. */
  #mayBeCommitted: boolean
  /** An earlier transaction of this call, which only one validator has refused. */
  #doubt?: OutcomeUnknown

  constructor(
    private readonly queue: Queue,
    private readonly call: Call,
  ) {
    this.#mayBeCommitted = this.#hasCallersKey
  }

  get #hasCallersKey(): boolean {
    return this.call.payment.transfer.idempotencyKey !== undefined
  }

  async pay(): Promise<Sent> {
    const { payment } = this.call
    const { http } = payment.client
    // The ledger refuses only the form of a key that is sent.
    const earlier = this.#hasCallersKey && (await payment.earlier())
    if (earlier) return earlier
    const asked = http.url
    try {
      return await this.#takeTurns()
    } catch (cause) {
      const open = this.call.signed ?? this.#doubt?.transaction
      const error = open && !(cause instanceof OutcomeUnknown) ? new OutcomeUnknown(open, cause) : cause
      if (http.signal?.aborted || !this.#mayBeCommitted) throw error
      // That validator may hide the earlier payment.
      http.failOver(asked)
      const sent = await payment.earlier().catch((failure) => {
        throw hasCode(failure, 'IDEMPOTENCY_KEY_USED') ? failure : error
      })
      if (sent) return sent
      throw error
    }
  }

  async #takeTurns(): Promise<Sent> {
    const { payment } = this.call
    for (let choices = 0; choices < CHOICES_MAX; ) {
      const outcome = await this.queue.takeTurn(this.call)
      if (outcome?.is === 'committed') return outcome.sent
      if (outcome && outcome.is !== 'unsent') this.#mayBeCommitted = true
      if (outcome && 'height' in outcome) payment.height = Math.max(payment.height, outcome.height)
      if (outcome?.is === 'orphan') {
        // The payments behind a repeated one are probably repeated too.
        if (!hasCode(outcome.error, 'IDEMPOTENCY_KEY_USED') || !this.#hasCallersKey) continue
      } else {
        if (outcome && !isConflict(outcome)) throw outcome.error
        if (outcome?.is === 'unknown') this.#doubt = outcome.error
        choices++
      }
      const earlier = this.#mayBeCommitted && (await payment.earlier())
      if (earlier) return earlier
    }
    throw new PaymentError(`other payments took the outputs ${CHOICES_MAX} times`, { code: 'CONTENDED' })
  }
}

/** Spends the outputs that the caller names, so the same call makes the same transaction. */
async function payNamed(payment: Payment, signers: [Signer, ...Signer[]]): Promise<Sent> {
  const { client, protection, transfer } = payment
  const send = async () => {
    const clear = await payment.inClear(await payment.choose())
    if (transfer.idempotencyKey === undefined) return sendNamed(client, { clear, protection }, signers)
    const signed = (await (await protection.apply(clear)).sign(...signers)).signed()
    return (await new Submission(client.http, [signed]).sent())[0] as Sent
  }
  const earlier = await payment.earlier()
  if (earlier) return earlier
  const asked = client.http.url
  return send().catch((error) => {
    // That validator may hide the earlier payment.
    client.http.failOver(asked)
    return earlierDespite(error, payment.earlier())
  })
}

/** Sends a statement, or a transfer of named outputs, so that a repetition finds it in spite of salt and envelopes. */
export async function sendNamed(client: Reads, { clear, protection }: Template, signers: [Signer, ...Signer[]]) {
  const isStatement = Boolean(clear.terms.about)
  if (isStatement) await checkFormerKeys(client, signers[0])
  const once = isStatement || hasData(clear.fields) ? await derivedOnce(client, clear, signers[0]) : undefined
  const idempotency =
    once && (isStatement || protection.readers.size > 0) ? { key: once.key, payer: signers[0].publicKey } : undefined
  const metadata = withTerms(clear.fields.metadata, { idempotency })
  const earlier = () => findEarlier(client, metadata, (it) => protection.matches(it))
  const send = async () => {
    const prepared = await protection.apply(
      new Prepared(canonical({ ...clear.fields, metadata }, 'written')),
      once?.salt,
    )
    const submission = new Submission(client.http, [(await prepared.sign(...signers)).signed()])
    return submission.sent().then(
      ([sent]) => sent as Sent,
      (error) => earlierDespite(error, earlierWithoutChain(client, prepared, signers, error)),
    )
  }
  return (await earlier()) ?? send().catch((error) => earlierDespite(error, earlier()))
}

/** The salt and the idempotency key with which a former key has made a write, or else those of the signer. */
async function derivedOnce(client: Reads, { fields }: Prepared, signer: Signer) {
  for (const former of signer.former ?? []) {
    const once = await derived(fields, former)
    if (await useOf(client, { payer: signer.publicKey, key: once.key })) return once
  }
  return derived(fields, signer)
}

/** The ledger may have a transfer of named outputs from a release that named no chain. */
async function earlierWithoutChain(client: Reads, { fields, terms }: Prepared, signers: Signer[], error: unknown) {
  if (!hasCode(error, 'DOUBLE_SPEND') || Object.keys(terms).some((it) => it !== 'chain' && it !== 'salt')) return
  const unchained = new Prepared(canonical(withoutTerms(fields, 'chain'), 'written'))
  const earlier = (await unchained.sign(...signers)).signed()
  const report = await client.get<Api['Report']>(`transactions/${earlier.id}`)
  return report.status === 'committed' ? { ...sentOf(report, earlier), resubmitted: true } : undefined
}

/** Another call with the same idempotency key may have caused the error. */
export async function earlierDespite<T>(error: unknown, earlier: Promise<T | undefined>): Promise<T> {
  const sent = await earlier.catch(() => undefined)
  if (sent) return sent
  throw error
}
