// Stops a payment that may repeat one whose idempotency key it cannot compute. A payment that seals the text of its key
// publishes a keyed hash. Without the secret that made it, a client can only see that the payer has paid the same
// recipient the same amount, and has sealed a field.
import type { Api } from './api.js'
import { type Condition, keysOf } from './conditions.js'
import { hasCode, PaymentError } from './errors.js'
import { type Content, envelopesOf } from './fields.js'
import { hasUsedAny } from './idempotency.js'
import type { PublicKey } from './keys.js'
import type { Page } from './pages.js'
import type { Reads } from './reads.js'

/** So many of a recipient's last outputs of an asset are read. It is the largest page. */
const RECEIPTS_MAX = 1000

interface Wanted {
  asset: string
  payer: PublicKey
  /** The known texts of its key. */
  forms: string[]
  to: Condition
  /** `undefined` for everything. */
  amount?: bigint
  /** The paths that it seals. */
  sealed: string[]
}

export async function checkLookalikes(client: Reads, { asset, payer, forms, to, amount, sealed }: Wanted) {
  const recipient = new Set(keysOf(to))
  const isAlike = (output: Api['Output']) => {
    const content: Content = Object({ metadata: output.metadata })
    return (
      (amount === undefined || amount === output.amount) &&
      output.public_keys.length === recipient.size &&
      output.public_keys.every((it) => recipient.has(it)) &&
      content.metadata?.$cairn?.idempotency?.payer === payer &&
      [...envelopesOf(content).keys()].some((path) => !sealed.includes(path))
    )
  }
  await client.currentHeight()
  const query = { public_key: keysOf(to)[0], asset_id: asset, sort: '-height', limit: RECEIPTS_MAX }
  const read = (more?: object) => client.get<Page<Api['Output']>>('outputs', { ...query, ...more })
  // A node without the old blocks or the search index lists only unspent outputs.
  const page = await read().catch((error) =>
    hasCode(error, 'PRUNED', 'SEARCH_OFF', 'STORE_UNAVAILABLE') ? read({ spent: false }) : Promise.reject(error),
  )
  const alike = page.items.find(isAlike)
  // A repetition that finds its key pays nothing.
  if (!alike || (await hasUsedAny(client, payer, forms))) return
  const cause = `transaction ${alike.transaction_id} has paid this recipient this amount with a sealed field, which may be this idempotency key`
  const remedy =
    'Only the key that signed it can tell: pay with that key, or with a successor that has it as a former key. If this is another payment, seal that field too, or leave out the idempotency key'
  throw new PaymentError(`${cause}. ${remedy}`, { code: 'MAY_BE_PAID' })
}
