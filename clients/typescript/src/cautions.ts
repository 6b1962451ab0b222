// Words the warnings about assets that are no longer valid, and about acts that leave something out.
import type { Api } from './api.js'
import { conditionOf } from './conditions.js'
import type { ClassDefinition } from './create.js'
import { refusesEnvelope } from './definitions.js'
import { hasCode, timeText, unlessAbsent, unlessPruned } from './errors.js'
import type { PublicKey } from './keys.js'
import type { Page } from './pages.js'
import { creation, onlyOutput, type Reads } from './reads.js'
import type { Sent } from './sending.js'
import { nameOf } from './transaction.js'

/** A warning names at most so many parts or outputs, and looks at so many ancestors of an asset. */
const NAMED_MAX = 20

/** For a call that has succeeded, which a failed read must not turn into an error. */
export async function warned(sent: Sent, cautions: Promise<string[]>): Promise<Sent> {
  const warnings = await cautions.catch((it) => [`the call has succeeded, but what it leaves out is unknown: ${it}`])
  return warnings.length > 0 ? { ...sent, warnings } : sent
}

/** Why an asset or an attestation is not in force. */
export async function cautionsOfAsset(client: Reads, asset: string): Promise<string[]> {
  const shown = await unlessPruned(client.asset(asset, { holders: 0 }))
  if (shown?.status) return ofState(client, asset, shown.state ?? {})
  // A certified read before protocol 6 has no status, and a node that prunes has only the standing.
  if (!(await client.hasRegisters())) return []
  const { rules, deleted, expires_ms: expiry, frozen_by: freeze } = await client.standing(asset)
  const found = rules.authority ? await ofWithdrawal(client, asset) : []
  if (deleted && found.length === 0) found.push(`record ${asset} is deleted`)
  if (typeof expiry === 'number' && expiry <= Date.now())
    found.push(`asset ${asset} has expired at ${timeText(expiry)}`)
  if (freeze) found.push(`asset ${asset} is frozen by ${freeze}`)
  return [...found, ...(await ofAncestors(client, asset))]
}

/** The escrows and joint outputs of a key. */
export async function leftBy(client: Reads, asset_id: string, owner: PublicKey): Promise<Api['Output'][]> {
  await client.currentHeight()
  const outputs = await client.outputs({ public_key: owner, asset_id, spent: false, limit: 1000 }).toArray()
  return outputs.filter(({ condition }) => !condition.details || conditionOf(condition.details) !== owner)
}

export async function cautionsOfLeftOutputs(client: Reads, asset: string, owner: PublicKey): Promise<string[]> {
  const names = (await leftBy(client, asset, owner)).map((it) => `${nameOf(it)} (${it.amount} shares)`)
  if (names.length === 0) return []
  return [`${owner} keeps escrows or joint outputs of ${asset}: ${listed(names)}; take each with spend`]
}

export async function cautionsOfParts(client: Reads, parent: string): Promise<string[]> {
  const read = client.get<Page<{ id: string }>>('assets', { parent, limit: NAMED_MAX + 1 })
  const page = await unlessAbsent(unlessPruned(read)).catch(async (error) => {
    // An asset that still has shares is seldom split, so a node without an index does not warn of each.
    if (!hasCode(error, 'SEARCH_OFF') || !(await onlyOutput(client, parent))) throw error
    return undefined
  })
  const parts = page?.items.map((it) => it.id) ?? []
  return parts.length > 0 ? [`the freeze does not stop the parts of ${parent}: ${listed(parts)}; recall does`] : []
}

/** What a version that has just been declared does not bring about. */
export async function cautionsOfClass(client: Reads, definition: ClassDefinition): Promise<string[]> {
  const { name, version = 1, records, erasure } = definition
  if (version === 1) return []
  const found: string[] = []
  const powers = records ? powersIn(definition) : []
  const former: ClassDefinition = Object((await client.class(name, { version: version - 1 })).definition)
  if (former.erasure?.retention_seconds !== erasure?.retention_seconds) {
    const longer = records ? ': the owner of a record takes a longer one with acceptRules' : ''
    found.push(`existing assets of ${name} keep their period of retention, or their lack of one${longer}`)
  }
  const added = powers.filter((it) => !powersIn(former).includes(it))
  const remedy = 'the owner of a record agrees with acceptRules'
  if (added.length > 0)
    found.push(`version ${version} of ${name} adds ${added.join(', ')} only for new assets: ${remedy}`)
  for (const { field } of definition.sealed ?? []) {
    if (former.sealed?.some((it) => it.field === field) || !refusesEnvelope(former, field)) continue
    if (field.startsWith('metadata.'))
      found.push(`the schema of earlier assets takes no sealed value in ${field}, so their writes must omit it`)
  }
  return found
}

/** Those that an existing record gets only with the signature of its owner. */
function powersIn({ authority, erasure, editors }: ClassDefinition): string[] {
  const erasers = (erasure?.by ?? []).map((it) => `erasure by ${it}`)
  return [...(authority?.may ?? []), ...erasers, ...(editors ? ['editors'] : [])]
}

async function ofState(client: Reads, asset: string, state: Api['AssetState']): Promise<string[]> {
  const found = state.withdrawn_by ? await ofWithdrawalIn(client, asset, state.withdrawn_by) : []
  if (found.length === 0 && state.deleted) found.push(`record ${asset} is deleted`)
  if (found.length === 0 && state.retired) found.push(`asset ${asset} is retired`)
  if (typeof state.expires_ms === 'number' && state.expires_ms <= Date.now())
    found.push(`asset ${asset} has expired at ${timeText(state.expires_ms)}`)
  const recall = state.recall ? `, in the recall of ${state.recall}` : ''
  if (state.frozen_by) found.push(`asset ${asset} is frozen by ${state.frozen_by}${recall}`)
  for (const parent of state.frozen_parents ?? [])
    found.push(`asset ${asset} is made from ${parent.asset_id}, which is frozen by ${parent.frozen_by}`)
  for (const parent of state.withdrawn_parents ?? [])
    found.push(`asset ${asset} is made from ${parent}, which is withdrawn`)
  if (state.parents_unchecked)
    found.push(`asset ${asset} is unchecked: it, or an asset from which it is made, may be stopped`)
  return found
}

async function ofWithdrawal(client: Reads, asset: string): Promise<string[]> {
  const { holders, last_transaction } = await client.asset(asset, { holders: 1 })
  return holders.length > 0 ? [] : ofWithdrawalIn(client, asset, last_transaction.id)
}

async function ofWithdrawalIn(client: Reads, asset: string, transaction: string): Promise<string[]> {
  const last = await client.transaction(transaction)
  if (last.terms.authority?.act !== 'withdraw') return []
  const reason = last.fields.metadata?.reason
  const why = reason ? `, for the reason ${JSON.stringify(reason)}` : ''
  return [`asset ${asset} is withdrawn by its authority in ${last.id}${why}`]
}

async function ofAncestors(client: Reads, asset: string): Promise<string[]> {
  const line = [asset]
  const found: string[] = []
  // The list grows while it is read.
  for (const child of line) {
    for (const parent of (await creation(client, child))?.terms.parents ?? []) {
      if (line.includes(parent) || line.length > NAMED_MAX) continue
      line.push(parent)
      const { frozen_by: freeze } = await client.standing(parent)
      if (freeze) found.push(`asset ${asset} is made from ${parent}, which is frozen by ${freeze}`)
    }
  }
  return found
}

function listed(names: string[]): string {
  return names.slice(0, NAMED_MAX).join(', ') + (names.length > NAMED_MAX ? ' and more' : '')
}
