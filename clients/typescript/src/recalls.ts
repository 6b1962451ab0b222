// The recall of a lot: a freeze of it, and of all that was made from it.
import type { Api } from './api.js'
import { readAll, transactions } from './bulk.js'
import { PaymentError } from './errors.js'
import { type Frozen, frozenOf, isOfRecall, setAllFrozen } from './freezes.js'
import { route } from './http.js'
import { publicKeys, type Signer } from './keys.js'
import { checkOnlyShard } from './links.js'
import { checkOptions } from './options.js'
import type { Reads } from './reads.js'
import type { Standing } from './registers.js'
import type { Sent } from './sending.js'

/** How often a recall looks for parts that were made while it froze the others. */
const ROUNDS_MAX = 10

/** Anybody can read the reason. */
export interface Recall {
  asset: string
  reason: string
}

export interface Recalled {
  /** The descendants that are frozen. */
  frozen: string[]
  /** Those that still have shares, and that these keys may not freeze. Their owners can sell them. */
  unreached: string[]
  sent: Sent[]
}

export async function recall(client: Reads, given: Recall, signers: Signer[]): Promise<Recalled> {
  const sent = await setRoot(client, given, true, signers)
  for (let round = 0; round < ROUNDS_MAX; round += 1) {
    const result: Recalled = { frozen: [], unreached: [], sent }
    const due: Frozen[] = []
    const recall = { lot: given.asset, hasTerm: await client.hasRecalls() }
    const relatives = await currentDescendants(client, given.asset)
    const unfrozen = relatives.filter(({ state }) => !state.frozen_by)
    const targets = await freezable(client, unfrozen, signers)
    for (const relative of relatives) {
      const target = targets.get(relative.asset.id)
      if (target) due.push({ ...target, recall })
      else if (relative.state.frozen_by) result.frozen.push(relative.asset.id)
      else if (relative.holders.length > 0) result.unreached.push(relative.asset.id)
    }
    if (due.length === 0) return result
    sent.push(...(await setAllFrozen(client, due, true, given.reason, signers)))
  }
  throw new PaymentError(`new parts of ${given.asset} keep appearing: repeat the recall`, { code: 'CONTENDED' })
}

export async function endRecall(client: Reads, given: Recall, signers: Signer[]): Promise<Recalled> {
  await client.currentHeight()
  const [parent] = (await client.asset(given.asset)).state?.frozen_parents ?? []
  if (parent) {
    const remedy = 'end that freeze first, or unfreeze each asset by itself'
    throw new PaymentError(`the asset was made from ${parent.asset_id}, which is frozen: ${remedy}`, { code: 'FROZEN' })
  }
  const result: Recalled = { frozen: [], unreached: [], sent: await setRoot(client, given, false, signers) }
  const frozen = (await currentDescendants(client, given.asset)).filter(({ state }) => state.frozen_by)
  const freezes = frozen.map(({ state }) => String(state.frozen_by))
  const hasTerm = await client.hasRecalls()
  const countsNote = (at: number) => !hasTerm || !!frozen[at]?.state.recall
  const areOfRecalls = (await transactions(client, freezes)).map((freeze, at) => isOfRecall(freeze, countsNote(at)))
  const ofRecalls = frozen.filter((_, at) => areOfRecalls[at])
  const recalled = await freezable(client, ofRecalls, signers)
  const due: Frozen[] = []
  for (const { asset, state } of frozen) {
    const isClean =
      !state.withdrawn_parents?.length &&
      !state.parents_unchecked &&
      (state.frozen_parents ?? []).every((parent) => recalled.has(parent.asset_id))
    const target = isClean && recalled.get(asset.id)
    if (target) due.push(target)
    else result.frozen.push(asset.id)
  }
  result.sent.push(...(await setAllFrozen(client, due, false, given.reason, signers)))
  return result
}

async function setRoot(client: Reads, given: Recall, frozen: boolean, signers: Signer[]): Promise<Sent[]> {
  checkOptions(given, ['asset', 'reason'])
  const target = await frozenOf(client, { asset: given.asset }, [])
  await checkOnlyShard(client, 'the parts there', '`cairn authority freeze --descendants`')
  return setAllFrozen(client, [target], frozen, given.reason, signers)
}

async function currentDescendants(client: Reads, asset: string): Promise<Api['Relative'][]> {
  await client.currentHeight()
  return client.descendants(asset, { limit: 1000 }).toArray()
}

/** By id, those that these keys may freeze. The version of its class decides that for an asset, unless it is a record. */
async function freezable(client: Reads, relatives: Api['Relative'][], signers: Signer[]): Promise<Map<string, Frozen>> {
  const assets = relatives.flatMap(({ asset: { id, class: of } }) =>
    of ? [{ id, name: of.name, version: `${of.name} ${of.version}` }] : [],
  )
  const samples = new Map(assets.map((it) => [it.version, it.id]))
  const ofSamples = await standings(client, [...samples.values()])
  const ofVersion = (version: string) => ofSamples.get(samples.get(version) as string) as Standing
  const records = assets.filter((it) => ofVersion(it.version).rules.records && !ofSamples.has(it.id)).map((it) => it.id)
  const ofRecords = await standings(client, records)
  const reached = assets.filter((it) => mayFreeze(signers, ofRecords.get(it.id) ?? ofVersion(it.version)))
  return new Map(reached.map(({ id, name }) => [id, { class: name, about: { asset: id } }]))
}

async function standings(client: Reads, ids: string[]): Promise<Map<string, Standing>> {
  const reads = ids.map((id) => ({ path: route`assets/${id}/standing` }))
  return new Map((await readAll<Standing>(client, reads)).map((it, at) => [ids[at] as string, it]))
}

function mayFreeze(signers: Signer[], { authority }: Standing): boolean {
  const signing = authority?.keys.filter((key) => publicKeys(signers).includes(key)).length ?? 0
  return !!authority?.may.includes('freeze') && signing > 0 && signing >= (authority.threshold ?? authority.keys.length)
}
