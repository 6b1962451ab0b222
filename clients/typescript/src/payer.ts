// Chooses outputs, signs and sends, until the payment is made once. A payment that chooses has an idempotency key, so
// signing it again is safe whatever a validator says.
import { withLeastMetadata } from './blank.js'
import type { Template } from './create.js'
import { hasCode, PaymentError } from './errors.js'
import { findEarlier } from './idempotency.js'
import { canonical } from './json.js'
import type { Signer } from './keys.js'
import { type Payment, tooMany } from './payment.js'
import { Prepared } from './prepared.js'
import { derived, hasData, Protection } from './protection.js'
import type { Reads } from './reads.js'
import type { Reservations } from './reservations.js'
import type { Seal } from './seal-paths.js'
import { mergeable } from './selection.js'
import { type Sent, Submission } from './sending.js'
import type { Signed } from './signed.js'
import { withTerms } from './terms.js'
import type { Unspent } from './transaction.js'

/** How often a payment chooses its outputs. Each time another payment of the same owner was committed. */
const CHOICES_MAX = 1000

export async function pay(payment: Payment, signers: [Signer, ...Signer[]], reservations: Reservations): Promise<Sent> {
  const { http } = payment.client
  const spend = async (outputs: Unspent[]) => {
    if (!payment.fits(outputs)) return merge(payment, outputs, signers)
    if (payment.transfer.spend && payment.transfer.idempotencyKey === undefined)
      return sendNamed(
        payment.client,
        { clear: await payment.inClear(outputs), protection: payment.protection },
        signers,
      )
    const signed = (await (await payment.prepare(outputs)).sign(...signers)).signed()
    return payment.transfer.spend ? (await new Submission(http, [signed]).sent())[0] : attempt(payment, signed)
  }
  for (let choices = 0; choices < CHOICES_MAX; choices++) {
    const earlier = await payment.earlier()
    if (earlier) return earlier
    const asked = http.url
    try {
      const sent = await reservations.use((reserved) => payment.choose(reserved), spend, http.signal)
      if (sent) return sent
    } catch (error) {
      // That validator may hide the earlier payment.
      http.failOver(asked)
      return earlierDespite(error, payment.earlier())
    }
  }
  throw new PaymentError(`other payments took the outputs ${CHOICES_MAX} times`, { code: 'CONTENDED' })
}

/** Sends a statement, or a transfer of named outputs, so that a repetition finds it in spite of salt and envelopes. */
export async function sendNamed(client: Reads, { clear, protection }: Template, signers: [Signer, ...Signer[]]) {
  const isStatement = Boolean(clear.terms.about)
  const once = isStatement || hasData(clear.fields) ? await derived(clear.fields, signers[0]) : undefined
  const idempotency =
    once && (isStatement || protection.readers.size > 0) ? { key: once.key, payer: signers[0].publicKey } : undefined
  const metadata = withTerms(clear.fields.metadata, { idempotency })
  const earlier = () => findEarlier(client, metadata, (it) => protection.matches(it))
  const send = async () => {
    const prepared = await protection.apply(
      new Prepared(canonical({ ...clear.fields, metadata }, 'written')),
      once?.salt,
    )
    return (await new Submission(client.http, [(await prepared.sign(...signers)).signed()]).sent())[0] as Sent
  }
  return (await earlier()) ?? send().catch((error) => earlierDespite(error, earlier()))
}

/** Another call with the same idempotency key may have caused the error. */
export async function earlierDespite<T>(error: unknown, earlier: Promise<T | undefined>): Promise<T> {
  const sent = await earlier.catch(() => undefined)
  if (sent) return sent
  throw error
}

/** Returns `undefined` if another transaction has taken an input. */
async function attempt(payment: Payment, signed: Signed): Promise<Sent | undefined> {
  const submission = new Submission(payment.client.http, [signed])
  const outcome = await submission.outlast()
  if (Array.isArray(outcome)) return outcome[0]
  payment.height = Math.max(payment.height, submission.height)
  if (!hasCode(outcome, 'DOUBLE_SPEND')) throw outcome
  return undefined
}

/** Turns many outputs into one of the same owners, so that the payment is one transaction. */
async function merge(payment: Payment, outputs: Unspent[], signers: Signer[]): Promise<undefined> {
  const listed = mergeable(outputs, payment.room)
  if (!listed) throw tooMany(outputs)
  const spent = await payment.confirm(listed)
  const send = async (metadata?: object, seal?: Seal) => {
    const clear = Prepared.transfer(payment.transfer.asset, spent, { shares: payment.changeOf(spent, 0n), metadata })
    const prepared = await (await Protection.of(payment.client, clear.fields, seal)).apply(clear)
    await attempt(payment, (await prepared.sign(...signers)).signed())
  }
  try {
    await withLeastMetadata(payment.client, payment.transfer, send)
  } catch (cause) {
    throw new PaymentError(`nothing was paid, because a merge of outputs failed: ${cause}`, {
      code: 'MERGE_FAILED',
      cause,
    })
  }
}
