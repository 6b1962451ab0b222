// One asset becomes several: a group retires shares of it, and creates assets that name it as their parent.
import type { Client } from './client.js'
import { type Create, creationOf, earlierCreate } from './create.js'
import { PaymentError } from './errors.js'
import type { Signer } from './keys.js'
import { earlierDespite } from './payer.js'
import { Payment, type Transfer } from './payment.js'
import type { Sent } from './sending.js'

/** A group needs a deadline. This one outlasts every retry, and a clock that is minutes behind. */
const DEADLINE_MS = 3_600_000

/** A transfer that retires shares, and the assets that they become. */
export interface Split extends Transfer {
  retire: bigint
  parts: readonly Omit<Create, 'idempotencyKey' | 'parents'>[]
  /** The default is the wallet's first signer. */
  issuer?: Signer
}

export async function split(client: Client, described: Split, signers: [Signer, ...Signer[]]): Promise<Sent[]> {
  const { parts, issuer = signers[0], ...parent } = described
  checkSplit(described)
  const [owners, key] = [signers.map((it) => it.publicKey), parent.idempotencyKey]
  const payment = await Payment.of(client, parent, owners, { signer: signers[0] })
  const creations = await Promise.all(
    parts.map((part, at) => {
      const idempotencyKey = key && `${key}\0part ${at} of ${parts.length} of ${owners[0]}`
      return creationOf(client, { ...part, parents: [parent.asset], idempotencyKey }, [issuer.publicKey], issuer)
    }),
  )
  const earlier = async () => {
    const first = await payment.earlier()
    if (!first) return undefined
    const made = await Promise.all(creations.map((it) => earlierCreate(client, it)))
    if (made.every((it) => it !== undefined)) return [first, ...made]
    throw new PaymentError(`${first.id} has used the idempotency key with other parts`, {
      code: 'IDEMPOTENCY_KEY_USED',
    })
  }
  const send = async () => {
    const made = await Promise.all(creations.map((it) => it.protection.apply(it.clear)))
    const members = [await client.prepareTransfer(parent, owners), ...made]
    const group = await client.bind(members, Date.now() + DEADLINE_MS)
    return client.sendGroup((await group.sign(...new Set([...signers, issuer]))).signed())
  }
  return (await earlier()) ?? send().catch((error) => earlierDespite(error, earlier()))
}

export function checkSplit({ retire, parts }: Split): void {
  if (!retire || parts.length < 1 || parts.length > 15) throw new RangeError('a split needs retire, and 1 to 15 parts')
  if (parts.some((it) => 'idempotencyKey' in it)) throw new TypeError('the idempotency key belongs to the whole split')
}
