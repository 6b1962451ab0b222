// A call that is repeated finds the transaction of its first run.
import { utf8ToBytes } from '@noble/hashes/utils.js'
import type { Api } from './api.js'
import { uriOf } from './conditions.js'
import { InvalidAnswer, PaymentError, ShardError, Transient } from './errors.js'
import { type Http, route } from './http.js'
import { canonical } from './json.js'
import { ownKeyOf, type PublicKey, type Signer, SigningKey, signatureBy } from './keys.js'
import { PAYERS_MAX, perClient, Recent } from './memory.js'
import { Reads, transactionIn } from './reads.js'
import { type Sent, sentOf } from './sending.js'
import { batchedRead } from './sharing.js'
import type { Signed } from './signed.js'
import { isCommitted } from './successors.js'
import { type IdempotencyKey, idempotencyKey, type Metadata, repeatable } from './terms.js'
import type { Share } from './transaction.js'
import { checkUnsharded } from './unsharded.js'

/** The committed transaction with the key in this metadata. Throws if it is another one than the caller wants. */
export async function findEarlier(
  client: Reads,
  metadata: Metadata,
  isSame: (earlier: Signed) => boolean | Promise<boolean>,
  min_height = 0,
): Promise<Sent | undefined> {
  if (!metadata?.$cairn?.idempotency) return undefined
  const { idempotency } = metadata.$cairn
  const use = await (min_height ? useOf(client, idempotency, min_height) : sharedUseOf(client, idempotency))
  if (!use) return undefined
  const { answer, earlier } = use
  const [theirs, own] = [earlier.terms, metadata.$cairn].map((it) => canonical(repeatable(it, Boolean(earlier.erased))))
  if (theirs !== own || !(await isSame(earlier))) {
    const message = `transaction ${earlier.id} has used the idempotency key with another asset, recipient, amount or metadata`
    throw new PaymentError(message, { code: 'IDEMPOTENCY_KEY_USED' })
  }
  return { ...sentOf(answer.json(), earlier), resubmitted: true }
}

export function isSameShare(left: Share, right?: Share): boolean {
  return left.amount === right?.amount && uriOf(left.to) === uriOf(right.to)
}

/** Whether a committed transaction has the key with this text. */
export async function hasUsed(client: Reads, payer: PublicKey, text?: string): Promise<boolean> {
  return text !== undefined && (await useOf(client, idempotencyKey(payer, text))) !== undefined
}

/** By payer: the key with which it conceals idempotency keys. */
const secretsOf = perClient(() => new Recent<PublicKey, SigningKey>(PAYERS_MAX))

/**
 * A caller's key, and the text that stands for it in a payment that seals it. Only the payer can compute that. The texts
 * of its former keys follow.
 */
export async function formsOf({ http }: Reads, payer: Signer, text?: string): Promise<string[]> {
  if (text === undefined) return []
  idempotencyKey(payer.publicKey, text)
  const forms = [text]
  for (const key of [payer, ...(payer.former ?? [])]) {
    let secret = secretsOf(http).get(ownKeyOf(key))
    if (!secret) {
      // A KMS keeps its seed. The scalar of a signature that is never sent is as secret.
      secret = new SigningKey((await signatureBy(key, utf8ToBytes('cairn/secret/1'))).slice(32))
      secretsOf(http).set(ownKeyOf(key), secret)
    }
    forms.push(secret.mac('cairn/reference/1', text))
  }
  return forms
}

/** The concealed form of a key that a former key has used, or else that of the payer. */
export async function concealedForm(client: Reads, payer: Signer, text?: string): Promise<string | undefined> {
  const [, own, ...former] = await formsOf(client, payer, text)
  for (const it of former) if (await hasUsed(client, payer.publicKey, it)) return it
  return own
}

export async function hasUsedAny(client: Reads, payer: PublicKey, texts: string[]): Promise<boolean> {
  return (await Promise.all(texts.map((it) => hasUsed(client, payer, it)))).some(Boolean)
}

/**
 * The other shard that has committed a key, unless this one has it too. Each shard refuses only its own keys. A shard
 * that cannot be asked stops the call with `needsAll`, or if it can have shares of `asset`.
 */
export async function shardThatUsed(client: Reads, payer: PublicKey, texts: string[], asset?: string, needsAll = false) {
  if (texts.length === 0) return undefined
  let unasked: unknown
  const ask = async (at: Reads) => at.currentHeight().then(() => hasUsedAny(at, payer, texts))
  const others = client.http.state.otherShards?.(client.http.signal) ?? []
  const note = (shard: Reads, cause: unknown) => {
    if (!(cause instanceof Transient)) throw cause
    const message = `the answer needs shard ${shard.http.state.shard?.name}: ${cause.message}`
    unasked = new Transient(message, { code: cause.code, cause })
  }
  const answers = await Promise.all(others.map((it) => ask(it).catch((cause) => note(it, cause))))
  const user = others.find((_, at) => answers[at])
  if (asset && !user) {
    await checkUnsharded(client.http, 'a payment with this idempotency key there').catch((error) => {
      if (!(error instanceof ShardError)) throw error
      unasked = error
    })
  }
  if (!user && !(unasked && (needsAll || (asset && (await mayBeSpread(client, asset)))))) return undefined
  if (await ask(client)) return undefined
  return user ?? Promise.reject(unasked)
}

export async function checkUnusedElsewhere(client: Reads, payer: PublicKey, texts: string[], asset: string) {
  const other = await shardThatUsed(client, payer, texts, asset)
  if (!other) return
  const message = `${other.http.state.shard?.name} has committed this idempotency key`
  throw new PaymentError(message, { code: 'IDEMPOTENCY_KEY_USED' })
}

/** False if this ledger is the home of an asset, and no share has ever left it. */
function mayBeSpread(client: Reads, asset: string): Promise<boolean> {
  return client.get<Api['SupplyAt']>(route`assets/${asset}/supply`).then(
    (it) => Boolean(Number(it.moved_out) || Number(it.moved_in)),
    () => true,
  )
}

/** The committed transaction that the payer has signed with this key, and the answer that has it. */
export async function useOf(client: Reads, { payer, key }: IdempotencyKey, min_height = 0) {
  const path = route`idempotency-keys/${payer}/${key}`
  const answer = await client.http.read(path, { min_height })
  if (answer.status === 404) return undefined
  const earlier = await transactionIn(client, path, answer)
  const used = earlier.terms.idempotency
  const signer = earlier.erased ? payer : earlier.signerFor(payer)
  const isSigned = signer === payer || (signer && (await isCommitted(client, earlier)))
  if (used?.key !== key || used.payer !== payer || !isSigned) {
    throw new InvalidAnswer(`${answer.url} shows a transaction that the payer has not signed with this idempotency key`)
  }
  return { answer, earlier }
}

/** The same, but concurrent calls learn from one request which of their keys are new. */
async function sharedUseOf(client: Reads, key: IdempotencyKey): ReturnType<typeof useOf> {
  const read = async (http: Http, keys: IdempotencyKey[]): Promise<{ isKnown: boolean; use?: Use }[]> => {
    if (keys.length === 1) return [{ isKnown: true, use: await useOf(new Reads(http), keys[0] as IdempotencyKey) }]
    return (await areUnused(http, keys)).map((isKnown) => ({ isKnown }))
  }
  const { isKnown, use } = await batchedRead(client.http, 'keys', key, read)
  return isKnown ? use : useOf(client, key)
}

type Use = Awaited<ReturnType<typeof useOf>>

/** After a rejection each call asks by itself, because only that read corrects a seen height that the chain lacks. */
async function areUnused(http: Http, keys: IdempotencyKey[]): Promise<boolean[]> {
  const body = JSON.stringify({ idempotency_keys: keys.map(({ payer, key }) => ({ payer, key })) })
  const answer = await http.request({
    path: 'lookups',
    query: { min_height: http.state.seenHeight },
    body,
    isRead: true,
  })
  const found = answer.isSuccess ? answer.json<Api['LookupResult']>().idempotency_keys : undefined
  return keys.map((_, at) => found?.[at] === null)
}
