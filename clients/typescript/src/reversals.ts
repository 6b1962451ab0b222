// Pays a payment back once, as its receiver or as the authority of its class.
import { perform } from './acts.js'
import { type Condition, keysOf, uriOf } from './conditions.js'
import { hasCode, InvalidAnswer, PaymentError } from './errors.js'
import { senderOf } from './escrows.js'
import { route } from './http.js'
import { useOf } from './idempotency.js'
import { bareKey, type PublicKey, type Signer } from './keys.js'
import { checkOptions, ownMetadata } from './options.js'
import type { Transfer } from './payment.js'
import { type Reads, transactionIn } from './reads.js'
import type { Standing } from './registers.js'
import { type Sent, sentOf } from './sending.js'
import type { Signed } from './signed.js'
import { idempotencyKey, type Terms } from './terms.js'
import { type Share, sharesOf, sum } from './transaction.js'

export interface ReverseOptions {
  /** Only the receiver can add some. */
  metadata?: object
  /** The authority names one of several receivers. */
  owner?: PublicKey
}

interface Reversal {
  id: string
  asset: string
  receiver: PublicKey
  returned: Share
}

interface Refunds {
  number: number
  total: string
  last: string | null
}

interface Repaid {
  left: bigint
  /** The repayment that has left nothing. */
  completion?: Sent
  /** The number of the receiver's first unused idempotency key. */
  number: number
  /** The term that pays back all that is left. It needs protocol 7. */
  repays?: Terms['repays']
}

/** The length of the receiver's series of idempotency keys for a payment. Before protocol 7 each part has used one. */
const KEYS = 101

/** The earliest protocol with the term `repays`. */
const REFUNDS_FROM = 7

/** A reversal gives up after so many other refunds have come first. */
const RIVALS_MAX = 20

export async function reverse(
  client: Reads,
  signers: [Signer, ...Signer[]],
  id: string,
  options: ReverseOptions,
  pay: (transfer: Transfer, terms: Pick<Terms, 'reverses' | 'repays'>, owners: [Signer, ...Signer[]]) => Promise<Sent>,
): Promise<Sent> {
  checkOptions(options, ['metadata', 'owner'])
  const signer = signers[0].publicKey
  const metadata = ownMetadata(options.metadata)
  await client.chainForTerms()
  const reversal = await reversalOf(client, id, signer, options.owner && bareKey(options.owner))
  const { asset, receiver, returned } = reversal
  await client.currentHeight()
  const standing = await client.standing(asset)
  if (signer !== receiver && !standing.authority?.keys.includes(signer))
    throw notReversible(id, `${signer} has received nothing in it, and is no key of an authority`)
  const reason = `reversal of ${id}`
  const ofAuthority = `${reason} to ${receiver}`
  const authority = await keysEver(client, standing)
  const keys = authority.map((it) => idempotencyKey(it, ofAuthority))
  // The payer's own shares must not pay it back.
  const further = signers.slice(1).filter((it) => !keysOf(returned.to).includes(it.publicKey))
  let found = await repaid(client, reversal, reason, keys)
  for (let rivals = 0; ; rivals++) {
    const { left, completion, number, repays } = found
    if (completion) return completion
    if (metadata && signer !== receiver)
      throw new TypeError('the reversal by an authority has only its reason: leave out metadata')
    const terms = repays ? { repays } : { reverses: id }
    const rest = { to: returned.to, amount: left }
    const name = numbered(reason, number)
    const payBack = (metadata: object | null) =>
      pay({ asset, ...rest, metadata, idempotencyKey: name }, terms, [signers[0], ...further])
    const unmarked = (error: unknown) => (hasCode(error, 'CLASS_SCHEMA') ? payBack(metadata) : Promise.reject(error))
    try {
      if (signer === receiver) return await payBack({ ...metadata, reverses: id }).catch(unmarked)
      const act = { asset, from: receiver, ...rest, reason, idempotencyKey: ofAuthority, ...terms }
      return (await perform(client, act, signers))[0] as Sent
    } catch (error) {
      // Another signer may have been faster, with all of it or with a part.
      const again = client.currentHeight().then(() => repaid(client, reversal, reason, keys))
      found = await again.catch(() => Promise.reject(error))
      if (!found.completion && !(hasCode(error, 'REFUND_STALE') && rivals < RIVALS_MAX)) throw error
    }
  }
}

function numbered(reason: string, number: number): string {
  return number === 1 ? reason : `${reason} number ${number}`
}

async function repaid(
  client: Reads,
  reversal: Reversal,
  reason: string,
  ofAuthority: ReturnType<typeof idempotencyKey>[],
): Promise<Repaid> {
  const found: Repaid = { left: reversal.returned.amount, number: 1 }
  const countIfUsed = async (key: ReturnType<typeof idempotencyKey>) => {
    const use = await useOf(client, key)
    if (!use) return false
    found.left -= paidBack(use.earlier, reversal)
    if (found.left <= 0n) found.completion = { ...sentOf(use.answer.json(), use.earlier), resubmitted: true }
    return true
  }
  while (!found.completion && found.number <= KEYS) {
    if (!(await countIfUsed(idempotencyKey(reversal.receiver, numbered(reason, found.number))))) break
    found.number++
  }
  for (const key of ofAuthority) if (!found.completion) await countIfUsed(key)
  if (found.completion || (await client.status()).protocol < REFUNDS_FROM) return found
  return withRefunds(client, reversal, found)
}

/** Counts the refunds with the term `repays`. Their limit is what the others have left. */
async function withRefunds(client: Reads, { id, receiver }: Reversal, found: Repaid): Promise<Repaid> {
  const query = { public_key: receiver }
  const { number, total, last } = await client.get<Refunds>(route`transactions/${id}/refunds`, query)
  const [left, limit] = [found.left - BigInt(total), String(found.left)]
  if (left > 0n) return { ...found, left, repays: { payment: id, number: number + 1, total: limit, limit } }
  const path = route`transactions/${String(last)}`
  const answer = await client.http.read(path, {})
  const refund = await transactionIn(client, path, answer)
  if (refund.terms.repays?.payment !== id || refund.terms.repays.total !== total)
    throw new InvalidAnswer(`${answer.url} does not show the last refund of ${id}`)
  return { ...found, left, completion: { ...sentOf(answer.json(), refund), resubmitted: true } }
}

async function reversalOf(client: Reads, id: string, signer: PublicKey, owner?: PublicKey): Promise<Reversal> {
  const payment = await client.transaction(id)
  const { asset, fields, terms } = payment
  if (fields.operation !== 'TRANSFER' || terms.authority || terms.revision || terms.move)
    throw notReversible(id, 'it is a creation, an act of an authority, a revision or a move')
  const payer = await payerOf(client, payment)
  const unpaid = [terms.retire, ...(terms.escrow ?? []).map((it) => it.output)]
  const paid = sharesOf(fields).filter(({ to }, at) => !unpaid.includes(at) && to !== payer && typeof to === 'string')
  const receivers = [...new Set(paid.map((it) => it.to as PublicKey))]
  const [first, second] = receivers
  if (!first) throw notReversible(id, 'it has paid no other single key; cancel ends an escrow')
  if (!owner && second && !receivers.includes(signer))
    throw notReversible(id, 'it has several receivers: one of them signs, or the authority names owner')
  const receiver = owner ?? (receivers.includes(signer) ? signer : first)
  if (!receivers.includes(receiver)) throw notReversible(id, `${receiver} has received nothing in it`)
  return { id, asset, receiver, returned: { to: payer, amount: sum(paid.filter((it) => it.to === receiver)) } }
}

/** The owner of its inputs. For the claim of an escrow it is the sender. */
async function payerOf(client: Reads, { id, fields }: Signed): Promise<Condition> {
  if (new Set(fields.inputs.map((it) => it.owners_before.join())).size > 1)
    throw notReversible(id, 'it has several payers')
  const [first] = fields.inputs
  if (!first?.fulfills) throw notReversible(id, 'it spends nothing')
  const [key, further] = first.owners_before
  const { transaction_id, output_index } = first.fulfills
  try {
    const maker = await client.transaction(transaction_id)
    const { to } = maker.output(output_index)
    const escrow = maker.terms.escrow?.find((it) => it.output === output_index)
    return escrow ? senderOf(keysOf(to), escrow.receiver) : to
  } catch (error) {
    // Only change in the last output tells a payment from the end of an escrow. Joint owners lack their condition.
    const shares = sharesOf(fields)
    if (!hasCode(error, 'PRUNED') || !key || further || shares[0]?.to === key || shares.at(-1)?.to !== key) throw error
    return key
  }
}

/** The keys that the authority over an asset has had. A former one may have reversed the payment. */
async function keysEver(client: Reads, { class: first, rules }: Standing): Promise<PublicKey[]> {
  if (!first || !rules.authority) return []
  const keys: PublicKey[] = []
  for (let { version } = await client.class(first.name); version >= first.version; version--)
    keys.push(...(Object((await client.class(first.name, { version })).definition).authority?.keys ?? []))
  return [...new Set(keys)]
}

/** A receiver could use an idempotency key for something else, so only the shares that reach the payer count. */
function paidBack({ asset, fields, terms }: Signed, reversal: Reversal): bigint {
  if (asset !== reversal.asset || terms.retire !== undefined || terms.move || terms.repays) return 0n
  return sum(sharesOf(fields).filter((share) => uriOf(share.to) === uriOf(reversal.returned.to)))
}

function notReversible(payment: string, why: string): PaymentError {
  return new PaymentError(`${payment} cannot be reversed: ${why}`, { code: 'NOT_REVERSIBLE' })
}
