// Checks the signatures that other keys have made for an address. Anybody can make one, and only the ledger refuses it.
import type { Api } from './api.js'
import { PaymentError, unlessPruned } from './errors.js'
import { route } from './http.js'
import { ownKeyOf, type PublicKey, type Signer } from './keys.js'
import { PAYERS_MAX, perClient, Recent } from './memory.js'
import { agreed, type Reads } from './reads.js'
import type { Signed } from './signed.js'

const REPLACEMENTS_FROM = 7

/** A linked ledger that is no shard learns of no replacement. */
export async function checkNotReplaced(client: Reads, receivers: readonly PublicKey[]): Promise<void> {
  if (!((await client.status()).protocol >= REPLACEMENTS_FROM)) return
  await client.currentHeight()
  for (const key of receivers) {
    if ((await client.get<{ signer: PublicKey }>(route`accounts/${key}/signer`)).signer === key) continue
    const cause = `${key} is replaced here, but on the linked ledger the old key would spend the shares`
    const remedy = 'move them to a key that is not replaced, and keep the idempotency key'
    throw new PaymentError(`${cause}: ${remedy}`, { code: 'KEY_REPLACED' })
  }
}

/** By address and successor: the keys that have signed before it. */
const predecessorsOf = /* @__PURE__ */ perClient(() => new Recent<string, PublicKey[]>(PAYERS_MAX))

/** Whether a key has all keys that have signed for its address before it. Only the ledger shows a gap. */
export async function hasFormerKeys(client: Reads, signer: Signer): Promise<boolean> {
  const [address, own] = [signer.publicKey, ownKeyOf(signer)]
  if (own === address) return true
  let before = predecessorsOf(client.http).get(`${address} ${own}`)
  if (!before) {
    await client.currentHeight()
    const { successors } = await client.get<{ successors: { key: PublicKey }[] }>(route`accounts/${address}/signer`)
    const chain = [address, ...successors.map((it) => it.key), own]
    before = chain.slice(0, chain.indexOf(own))
    // Until it is a successor itself, others can come before it.
    if (before.length <= successors.length) predecessorsOf(client.http).set(`${address} ${own}`, before)
  }
  return before.every((key) => signer.former?.some((it) => ownKeyOf(it) === key))
}

/** Throws for a successor that cannot tell whether a former key has made a write that only its secret finds. */
export async function checkFormerKeys(client: Reads, signer: Signer): Promise<void> {
  if (await hasFormerKeys(client, signer)) return
  const cause = `this key lacks a former key of ${signer.publicKey}, so it cannot tell whether that has made this write`
  const remedy = 'add the former keys, or use an idempotency key that is no sealed value'
  throw new PaymentError(`${cause}: ${remedy}`, { code: 'FORMER_KEY_MISSING' })
}

/** Whether two validators, or the only one, have committed a transaction, and so accepted its signers. */
export function isCommitted(client: Reads, { id }: Signed): Promise<boolean> {
  return agreed(client, `the signers of ${id}`, async (at) => {
    await at.currentHeight()
    return (await at.get<Api['Report']>(route`transactions/${id}`)).status === 'committed'
  })
}

/** Whether replacements lead from an address to a key, each signed by the key that it replaces. */
export async function isSuccessor(client: Reads, chain: string, address: PublicKey, signer: PublicKey) {
  const path = route`accounts/${address}/signer`
  let replaced = address
  for (const { key, id } of (await client.get<{ successors: { key: PublicKey; id: string }[] }>(path)).successors) {
    const found = await unlessPruned(client.transaction(id))
    const { about, successor } = Object(found?.terms)
    if (about?.key !== replaced || successor !== key || !found?.isSignedBy(replaced)) return false
    if (found.terms.chain !== chain) return false
    if (key === signer) return true
    replaced = key
  }
  return false
}
