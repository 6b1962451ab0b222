// Turns many outputs into one of the same owners, so that a payment is one transaction.
import { withLeastMetadata } from './blank.js'
import { hasCode, PaymentError } from './errors.js'
import type { Signer } from './keys.js'
import { confirm } from './outputs.js'
import { type Payment, tooMany } from './payment.js'
import { Prepared } from './prepared.js'
import { Protection } from './protection.js'
import type { Seal } from './seal-paths.js'
import { mergeable, roomBeside } from './selection.js'
import { Submission } from './sending.js'
import type { Unspent } from './transaction.js'

/** It also returns if another transaction has taken an input. */
export async function merge(payment: Payment, outputs: Unspent[], signers: Signer[]): Promise<void> {
  const { client, transfer } = payment
  // The signatures of a successor leave little of the reserve for the caller's metadata.
  const listed = mergeable(outputs, Math.min(payment.room, roomBeside(transfer.mergeMetadata ? 8 * 1024 : 0, [])))
  if (!listed) throw tooMany(outputs)
  const spent = await confirm(client, transfer.asset, listed)
  const send = async (metadata?: object, seal?: Seal) => {
    const clear = Prepared.transfer(transfer.asset, spent, { shares: payment.changeOf(spent, 0n), metadata })
    const prepared = await (await Protection.of(client, clear.fields, seal)).apply(clear)
    const submission = new Submission(client.http, [(await prepared.sign(...signers)).signed()])
    const outcome = await submission.outlast()
    payment.height = Math.max(payment.height, submission.height)
    if (!Array.isArray(outcome) && !hasCode(outcome, 'DOUBLE_SPEND')) throw outcome
  }
  try {
    await withLeastMetadata(client, transfer, send)
  } catch (cause) {
    throw new PaymentError(`nothing was paid, because a merge of outputs failed: ${cause}`, {
      code: 'MERGE_FAILED',
      cause,
    })
  }
}
