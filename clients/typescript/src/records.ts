// Updates and deletes records. A creation in their class makes them.
import { claimsOf } from './claims.js'
import { canSpend, conditionOf } from './conditions.js'
import {
  hasCode,
  isOvertaken,
  PaymentError,
  Rejected,
  unlessPruned,
  unlessStoreUnavailable,
  unlessTransient,
} from './errors.js'
import { fieldsOf } from './fields.js'
import { route } from './http.js'
import { copiedObject } from './json.js'
import { type PublicKey, publicKeys, type Signer } from './keys.js'
import { checkOptions, ownMembers, ownMetadata } from './options.js'
import { originOf, type Summary, summaryOf } from './origins.js'
import { Prepared } from './prepared.js'
import { Protection } from './protection.js'
import { madeOutputs, noRecord, type Reads, type Revision } from './reads.js'
import { type ClassReference, type RegisterRules, type RegisterTerms, repeatedRules } from './registers.js'
import type { Seal } from './seal-paths.js'
import { type Sent, signAndSend } from './sending.js'
import { type Metadata, randomSalt } from './terms.js'
import type { Unspent } from './transaction.js'
import { sleep } from './waiting.js'

/** How often a change of records begins before it gives up. */
const ATTEMPTS_MAX = 50

export interface Deletion {
  record: string
  /** The number of the revision that it replaces, which must be the last one. */
  revision: number
  metadata?: object | null
  seal?: Seal
}

export interface Update extends Deletion {
  /** The whole new data. */
  data: object
}

/** An update or a deletion whose options are checked and copied. */
export type Change = Deletion & { data?: object }

export function checkedDeletion(given: Deletion, further: string[] = []): Change {
  checkOptions(given, ['record', 'revision', 'metadata', 'seal', ...further])
  const change = ownMembers(given)
  if (!Number.isSafeInteger(change.revision) || change.revision < 1)
    throw new TypeError('revision is the number of the revision that was read, from 1')
  const metadata = ownMetadata(change.metadata)
  if (metadata && 'document' in metadata)
    throw new TypeError('the metadata of a revision keeps the name document for the data')
  return { ...change, metadata }
}

export function checkedUpdate(given: Update): Change {
  const data = copiedObject('data', given.data)
  // Data that is missing by mistake must not delete the record.
  if (!data) throw new TypeError('an update needs the whole new data, as an object')
  return { ...checkedDeletion(given, ['data']), data }
}

/** The output of a record, with the metadata that a validator lists for it. */
interface Owned extends Unspent {
  metadata: Metadata
}

/** The last revision of a record. */
interface Last {
  owned: Unspent
  class: ClassReference
  rules: RegisterRules
  /** Present if the listing of the output has shown it. */
  summary?: Summary
}

export async function prepareChange(
  client: Reads,
  change: Change,
  owners: PublicKey[],
  unchanged?: RegisterTerms['unchanged'],
): Promise<Prepared> {
  const { record, revision } = change
  await client.chainForRegisters()
  await client.currentHeight()
  const owned = await ownedShare(client, record, owners)
  const { class: reference, rules, revision: last, deleted } = await client.standing(record)
  if (!reference || !rules.records) throw noRecord(record)
  if (last !== revision) {
    const message = `the change replaces revision ${revision}, and the last revision of ${record} is ${last}: read it again`
    throw new Rejected(message, { code: 'REVISION_CONFLICT', field: 'metadata.$cairn.revision' })
  }
  if (deleted) throw isDeleted(record)
  if (!owned) throw new PaymentError(`these keys do not own ${record}, or it is in escrow`, { code: 'NOT_OWNER' })
  return prepareAfter(client, { owned, class: reference, rules }, change, unchanged)
}

export function changeRecord(client: Reads, change: Change, signers: Signer[]): Promise<Sent> {
  const owners = publicKeys(signers)
  let attempts = 0
  const attempt = async () => {
    const last = attempts++ === 0 ? await lastInListing(client, change, owners) : undefined
    const prepared = last ? prepareAfter(client, last, change) : prepareChange(client, change, owners)
    return signAndSend(client.http, await prepared, signers)
  }
  // The rival may only have changed the owner, or have taken a claim.
  return contended(client, attempt, (error) => isOvertaken(error) && !hasCode(error, 'REVISION_CONFLICT'))
}

/**
 * The usual case, from one read: the keys own the output of the revision that the change replaces. The ledger refuses
 * the change if that read was old. Only `prepareChange` gives reasons against a change.
 */
async function lastInListing(
  client: Reads,
  { record, revision }: Change,
  owners: PublicKey[],
): Promise<Last | undefined> {
  await client.chainForRegisters()
  const owned = await ownedShare(client, record, owners)
  if (!owned) return undefined
  const isFirst = owned.output.transaction_id === record
  if (revision !== (isFirst ? 1 : owned.metadata?.$cairn?.revision?.number)) return undefined
  const origin = await unlessStoreUnavailable(originOf(client, record))
  if (!origin?.class || !origin.register?.records) return undefined
  const summary = isFirst ? origin.firstRevision : summaryOf(origin, owned.metadata?.document as object | undefined)
  return { owned, class: origin.class, rules: origin.register, summary }
}

async function prepareAfter(
  client: Reads,
  { owned, class: reference, rules, summary }: Last,
  { record, revision, data, metadata, seal }: Change,
  unchanged?: RegisterTerms['unchanged'],
): Promise<Prepared> {
  const protection = await Protection.of(client, { asset: { id: record, data }, metadata: { ...metadata } }, seal)
  // The revision may have been erased since the summary was made.
  if (data && (!summary || published(summary.sealed, data, protection)))
    await checkStillSealed(client, { record, revision, data }, protection)
  const wanted = { class: reference, rules, record, formerHash: summary?.uniqueHash }
  const terms = {
    chain: await client.chainForTerms(),
    salt: randomSalt(),
    retire: data ? undefined : 0,
    revision: { number: revision + 1, class: reference },
    register: repeatedRules(rules),
    claims: data && (await claimsOf(client, { ...wanted, data }, protection)),
    unchanged,
  }
  const contents = { shares: [{ to: owned.to, amount: 1n }], metadata: { ...metadata, document: data }, terms }
  return protection.ofRevision().apply(Prepared.transfer(record, [owned], contents))
}

/** Repeats an attempt, after growing pauses, while others come first. */
export async function contended<T>(client: Reads, attempt: () => Promise<T>, isRepeated = isOvertaken): Promise<T> {
  for (let count = 1; count <= ATTEMPTS_MAX; count++) {
    try {
      return await attempt()
    } catch (error) {
      if (!isRepeated(error)) throw error
    }
    await sleep(20 * count * Math.random(), client.http.signal)
  }
  const message = `other transactions came first in each of ${ATTEMPTS_MAX} attempts, and none of these is committed`
  throw new PaymentError(message, { code: 'CONTENDED' })
}

export function isDeleted(record: string): PaymentError {
  return new PaymentError(`record ${record} is deleted`, { code: 'DELETED' })
}

/** Validators accept a field in clear that only its writer had chosen to seal. */
async function checkStillSealed(client: Reads, update: Update, protection: Protection): Promise<void> {
  const { record, revision, data } = update
  const former = await revisionUnlessPruned(client, record, revision)
  const path = published(summaryOf({}, former?.data).sealed, data, protection)
  if (!path) return
  throw new RangeError(
    `\`${path.replace(/^data\./, '')}\` was sealed in revision ${revision}, and this update would publish it: ` +
      'seal it again, or remove the field in one revision before you write it in clear',
  )
}

/** The first of these paths at which the data has a value that stays in clear. */
function published(paths: string[], data: object, { readers }: Protection): string | undefined {
  const values = fieldsOf({ asset: { data }, metadata: null })
  const isSealed = (path: string) => [...readers.keys()].some((it) => `${path}.`.startsWith(`${it}.`))
  return paths.find((it) => !isSealed(it) && (values.get(it) ?? null) !== null)
}

/** A revision, unless each validator that answers has pruned it. */
async function revisionUnlessPruned(client: Reads, record: string, revision: number) {
  const found = await unlessPruned(client.record(record, { revision }))
  if (found) return found
  // The error is the last validator's. Another may keep the block, and be busy or behind.
  const { http } = client
  const request = { path: route`records/${record}`, query: { revision, min_height: http.state.seenHeight } }
  const answers = await Promise.all(http.state.urls.map((url) => unlessTransient(http.alone(url).request(request))))
  const others = answers.filter((it) => it && !it.isPruned && !it.isDown)
  return (others.find((it) => it?.isSuccess) ?? others[0])?.json<Revision>()
}

/** The next revision goes to the condition of this output, so one with other keys is read from its transaction. */
async function ownedShare(client: Reads, asset_id: string, owners: PublicKey[]): Promise<Owned | undefined> {
  for (const public_key of owners) {
    for await (const output of client.outputs({ public_key, asset_id, spent: false })) {
      const to = output.condition.details ? conditionOf(output.condition.details) : undefined
      if (!to || output.escrow || !canSpend(to, owners)) continue
      const metadata = output.metadata as Metadata
      if (owners.length === 1 && to === public_key) return { output, to, amount: 1n, metadata }
      const [made] = await madeOutputs(client, asset_id, [output])
      return made && { ...made, metadata }
    }
  }
  return undefined
}
