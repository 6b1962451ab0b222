// One asset becomes several: a group retires shares of it, and creates assets that name it as their parent.
import type { Client } from './client.js'
import { allOf, type Condition } from './conditions.js'
import { type Create, checkedCreate, creationOf, earlierCreate } from './create.js'
import { PaymentError } from './errors.js'
import type { Signer } from './keys.js'
import { OF_TRANSFERS, ownOptions } from './options.js'
import { earlierDespite } from './payer.js'
import { checkedTransfer, Payment, prepareMember, type Transfer } from './payment.js'
import { classOfAsset, type Reads } from './reads.js'
import { RULES, uniquePaths } from './registers.js'
import { folded } from './seal-paths.js'
import type { Sent } from './sending.js'

/** A group needs a deadline. This one outlasts every retry, and a clock that is minutes behind. */
const DEADLINE_MS = 3_600_000

/** A transfer that retires shares, and the assets that they become. */
export interface Split extends Transfer {
  retire: bigint
  /** By default a part has the parent's class, and belongs to the wallet's keys. */
  parts: readonly Omit<Create, 'idempotencyKey' | 'parents'>[]
  /** The default is the wallet's first signer. */
  issuer?: Signer
}

export async function split(client: Client, described: Split, signers: [Signer, ...Signer[]]): Promise<Sent[]> {
  const { parts: given, issuer = signers[0], ...rest } = checkedSplit(described)
  const parent = checkedTransfer(rest)
  const [owners, key] = [signers.map((it) => it.publicKey), parent.idempotencyKey]
  const parts = await inheriting(client, parent.asset, given, allOf([...new Set(owners)]))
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
    const members = [await prepareMember(client, parent, owners, signers[0]), ...made]
    const group = await client.bind(members, (await client.ledgerTimeMs()) + DEADLINE_MS)
    return client.sendGroup((await group.sign(...new Set([...signers, issuer]))).signed())
  }
  return (await earlier()) ?? send().catch((error) => earlierDespite(error, earlier()))
}

/** The parts with the parent's owners and class, unless they name their own. */
export async function inheriting(
  client: Reads,
  parent: string,
  parts: Split['parts'],
  to: Condition,
): Promise<Create[]> {
  const copies = parts.map(checkedCreate)
  const definition = await classOfAsset(client, parent)
  const { name, sealed, data_schema } = definition
  const hasRules = Boolean(sealed?.length || data_schema) || RULES.some((it) => definition[it])
  const unique = uniquePaths(definition).map((it) => it.replace(/\..*/, ''))
  return copies.map((part) => {
    const [hasOwners, fields] = [Boolean(part.to ?? part.shares), Object.keys(part.data ?? {}).map(folded)]
    // A part with several shares for a named owner, and none of the fields that identify an asset of the class, is something else.
    const isOtherKind =
      hasOwners &&
      (part.shares ?? [part]).some((it) => (it.amount ?? 1n) > 1n) &&
      !hasRules &&
      unique.length > 0 &&
      !unique.some((it) => fields.join().includes(folded(it)))
    return { ...part, ...(!hasOwners && { to }), class: (part.class ?? (isOtherKind ? '' : name)) || undefined }
  })
}

export function checkedSplit(given: Split): Split {
  const { retire, parts } = given
  if (!retire || parts.length < 1 || parts.length > 15) throw new RangeError('a split needs retire, and 1 to 15 parts')
  if (parts.some((it) => 'idempotencyKey' in it)) throw new TypeError('the idempotency key belongs to the whole split')
  return ownOptions(given, [...OF_TRANSFERS, 'parts', 'issuer'])
}
