// Freezes and handovers: statements that take the next number of a series.
import type { Api } from './api.js'
import { readAll } from './bulk.js'
import { cautionsOfParts, warned } from './cautions.js'
import { allOf } from './conditions.js'
import { isOvertaken, PaymentError, unlessPruned } from './errors.js'
import { route } from './http.js'
import { copiedObject } from './json.js'
import { bareKey, type PublicKey, publicKeys, type Signer } from './keys.js'
import { checkOnlyShard } from './links.js'
import { isCommit, isInDoubt, senderOf, sendList } from './lists.js'
import { checkOptions } from './options.js'
import { Prepared } from './prepared.js'
import { agreed, currentIfAbsent, onlyOutput, type Reads } from './reads.js'
import { contended } from './records.js'
import { type Power, staysAtHome } from './registers.js'
import { committed, type Sent, Submission, signAndSend } from './sending.js'
import type { Signed } from './signed.js'
import { randomSalt, type Subject, type Terms } from './terms.js'

/** Protocol 6 has no term for a recall. There, this note and `ID]` follow the reason in the freeze of a descendant. */
const RECALL_NOTE = ' [recall of '

/** All shares of an asset, or all outputs of a class that list a key. That key still receives payments. */
export type FreezeTarget = { asset: string } | { class: string; owner: PublicKey }

/** A freeze or its end. Anybody can read the reason. */
export type Freeze = FreezeTarget & { reason: string }

/** A target as the ledger names it. */
export interface Frozen {
  class: string
  about: Subject
  isOnOneShard?: boolean
  /** The lot whose recall freezes it, and whether the ledger has the term for that. */
  recall?: { lot: string; hasTerm: boolean }
}

export interface Handover {
  asset: string
  /** The next custodian. */
  to: PublicKey
  data?: object | null
}

/** `further` has the other options of a write. A read gives none. */
export async function frozenOf(client: Reads, target: FreezeTarget, further?: string[]): Promise<Frozen> {
  checkOptions(target, ['asset', 'class', 'owner', ...(further ?? [])])
  const { asset, class: name, owner } = Object(target)
  if (asset ? name || owner : !name || !owner) throw new TypeError('a freeze is of { asset }, or of { class, owner }')
  await (further ? client.chainForTerms() : client.chainForRegisters())
  if (!asset) return { class: name.toLowerCase(), about: { key: bareKey(owner) } }
  const { class: reference, rules } = await client.standing(asset)
  if (!reference || !rules.authority?.may.includes('freeze')) throw noPower('freeze', asset)
  return { class: reference.name, about: { asset }, isOnOneShard: staysAtHome(rules) }
}

/** The same for a write. It throws if other shards would not get it. */
export async function withinReach(client: Reads, freeze: Freeze): Promise<Frozen> {
  const what = await frozenOf(client, freeze, ['reason'])
  if (!what.isOnOneShard) await checkOnlyShard(client, 'the shares there')
  return what
}

export function freezesOf(client: Reads, what: Frozen): Promise<Api['Freezes']> {
  const { path, query } = lastFreezeRead(what)
  return currentIfAbsent(client, () => client.get(path, query))
}

function lastFreezeRead({ class: name, about }: Frozen) {
  const query = 'asset' in about ? { asset_id: about.asset } : { public_key: about.key }
  return { path: route`classes/${name}/freezes`, query }
}

/** Returns `undefined` if two validators say that nothing has to change. */
export async function prepareFreeze(client: Reads, what: Frozen, frozen: boolean, reason: string, keys: PublicKey[]) {
  checkedReason(reason)
  await client.currentHeight()
  const last = await freezesOf(client, what)
  const isFrozen = async (at: Reads) => (await freezesOf(at, what)).frozen
  if (last.frozen === frozen && (await agreed(client, 'the freeze', isFrozen)) === frozen) {
    if (!frozen || !('asset' in what.about) || what.recall || !last.id) return undefined
    if (!(await unlessPruned(isFrozenByRecall(client, what.about.asset, last.id)))) return undefined
    const why = 'the asset is frozen by the recall of another asset, whose end would also end this freeze'
    throw new PaymentError(`${why}: unfreeze it, and freeze it again`, { code: 'FROZEN' })
  }
  return statementAfter(client, last, what, frozen, reason, keys)
}

/** The ledger names the cause if the number is not the next one, as after the power was dropped. */
async function statementAfter(
  client: Reads,
  last: Api['Freezes'],
  { class: name, about, recall }: Frozen,
  frozen: boolean,
  reason: string,
  keys: PublicKey[],
): Promise<Prepared> {
  const number = last.number + 1 + Number(frozen === (last.number % 2 === 1))
  const terms = { about, freeze: { class: name, number, frozen } }
  if (recall?.hasTerm) return statement(client, { reason }, { ...terms, recall: recall.lot }, keys)
  if (recall) return statement(client, { reason: `${reason}${RECALL_NOTE}${recall.lot}]` }, terms, keys)
  if (frozen && 'asset' in about && reason.includes(RECALL_NOTE) && !(await client.hasRecalls())) {
    const why = 'which marks the freezes of a recall in protocol 6'
    throw new TypeError(`the reason has the text \`[recall of \`, ${why}: use other words`)
  }
  return statement(client, { reason }, terms, keys)
}

/** From protocol 7 on, a note counts only if the validator says that it is older than the upgrade. */
export function isOfRecall({ fields, terms }: Signed, countsNote: boolean): boolean {
  const reason = String(Object(fields.asset?.data).reason)
  return !!terms.recall || (countsNote && / \[recall of [0-9a-f]{64}\]$/.test(reason))
}

async function isFrozenByRecall(client: Reads, asset: string, id: string): Promise<boolean> {
  const freeze = await client.transaction(id)
  if (!isOfRecall(freeze, true)) return false
  if (freeze.terms.recall || !(await client.hasRecalls())) return true
  return !!(await client.asset(asset, { holders: 0 })).state?.recall
}

export function setFrozen(
  client: Reads,
  what: Frozen,
  frozen: boolean,
  reason: string,
  signers: Signer[],
  warns = frozen,
) {
  return contended(client, async (): Promise<Sent | undefined> => {
    const prepared = await prepareFreeze(client, what, frozen, reason, publicKeys(signers))
    const sent = prepared && (await signAndSend(client.http, prepared, signers))
    return sent && warns && 'asset' in what.about ? warned(sent, cautionsOfParts(client, what.about.asset)) : sent
  })
}

/** The statements share lists and blocks. One that a list does not commit, or that may be needless, is made alone. */
export async function setAllFrozen(client: Reads, all: Frozen[], frozen: boolean, reason: string, signers: Signer[]) {
  checkedReason(reason)
  const keys = publicKeys(signers)
  await client.currentHeight()
  const alone: Frozen[] = []
  const listed: { what: Frozen; signed: Signed }[] = []
  for (const [at, last] of (await readAll<Api['Freezes']>(client, all.map(lastFreezeRead))).entries()) {
    const what = all[at] as Frozen
    const prepared = last.frozen !== frozen && (await statementAfter(client, last, what, frozen, reason, keys))
    if (prepared) listed.push({ what, signed: (await prepared.sign(...signers)).signed() })
    else alone.push(what)
  }
  const sent: Sent[] = []
  while (listed.length > 0) {
    const list = listed.splice(0, senderOf(client.http).countMax)
    const answer = await sendList(
      client.http,
      list.map((it) => it.signed),
    )
    for (const [at, { what, signed }] of list.entries()) {
      const report = answer.reports[at]
      if (isCommit(report)) {
        sent.push(committed(client.http, report, signed))
        continue
      }
      const outcome = await new Submission(client.http, [signed]).after({ isLost: isInDoubt(answer, at) }).outlast()
      if (Array.isArray(outcome)) sent.push(...outcome)
      else if (isOvertaken(outcome)) alone.push(what)
      else throw outcome
    }
  }
  for (const what of alone) {
    const own = await setFrozen(client, what, frozen, reason, signers, false)
    if (own) sent.push(own)
  }
  return sent
}

export async function handOver(client: Reads, handover: Handover, signers: Signer[]): Promise<Sent | undefined> {
  checkOptions(handover, ['asset', 'to', 'data'])
  const [{ asset }, custodian, keys] = [handover, bareKey(handover.to), publicKeys(signers)]
  const data = copiedObject('data', handover.data)
  await client.chainForTerms()
  await client.currentHeight()
  const { custodian: present, handovers, class: reference } = await client.standing(asset)
  const isCustodian = async (at: Reads) => (await at.standing(asset)).custodian === custodian
  if (present === custodian && (await agreed(client, 'the custodian', isCustodian))) return undefined
  const output = await onlyOutput(client, asset)
  if (!output) throw new PaymentError(`asset ${asset} is withdrawn or retired`, { code: 'OUTPUT_RETIRED' })
  const terms = {
    about: { asset },
    custody: { number: handovers + 1, custodian, owned_in: output.transaction_id },
    custody_class: reference ? { name: reference.name, version: reference.version } : undefined,
  }
  return signAndSend(client.http, await statement(client, data, terms, keys), signers)
}

export function checkedReason(reason: string): string {
  if (typeof reason !== 'string' || !reason.trim())
    throw new TypeError('an act of an authority needs a reason, as text')
  return reason
}

export function noPower(power: Power, asset: string): PaymentError {
  const why = 'its class lacked that power when the asset was created, or has dropped it'
  return new PaymentError(`no authority may ${power} asset ${asset}: ${why}`, { code: 'AUTHORITY_POWER' })
}

/** It has salt, so that its data can be erased. */
async function statement(client: Reads, data: object | null, own: Terms, keys: PublicKey[]): Promise<Prepared> {
  const terms = { ...own, chain: await client.chainForTerms(), salt: randomSalt() }
  return Prepared.create(data, keys, { shares: [{ to: allOf(keys), amount: 1n }], terms })
}
