// The fields that the class of a write wants sealed.
import type { Api } from './api.js'
import type { ClassDefinition } from './create.js'
import { unlessStoreUnavailable } from './errors.js'
import type { Content } from './fields.js'
import type { PublicKey } from './keys.js'
import { agreed, classOfAsset, creation, currentIfAbsent, type Reads } from './reads.js'
import { repeatedRules } from './registers.js'

const REMEMBERED_MAX = 10_000

/** How long a confirmed version counts as the current one, unless a validator names a later one. */
const CURRENT_FOR_MS = 60_000

/** The readers of each path. */
type Demands = Record<string, PublicKey[]>

/** By the state that the copies of a client share. An asset keeps its version of a class, so they never change. */
const remembered = new WeakMap<object, Map<string, Demands>>()

type Version = Pick<Api['ClassVersion'], 'version' | 'definition'>

/** By the same state and the name of a class: its current version, and the time of the confirmation. */
const currentVersions = new WeakMap<object, Map<string, Version & { since: number }>>()

/** The current version of a class. One validator alone could list a version from before a demand. */
export async function confirmedCurrent(client: Reads, name: string, listed: Version): Promise<Version> {
  const { state } = client.http
  if (state.urls.length === 1) return listed
  const known = currentVersions.get(state) ?? new Map<string, Version & { since: number }>()
  currentVersions.set(state, known)
  const last = known.get(name)
  if (last && last.version >= listed.version && performance.now() - last.since < CURRENT_FOR_MS) return last
  const current = async (at: Reads) => {
    // A validator that lags would confirm an earlier version.
    await at.currentHeight()
    return at.class(name)
  }
  const found = await agreed(client, `the fields that ${name} wants sealed`, current, (it) => [
    it.version,
    Object(it.definition).unique ?? [],
    repeatedRules(Object(it.definition)) ?? null,
  ])
  if (known.size >= REMEMBERED_MAX) known.clear()
  known.set(name, { ...found, since: performance.now() })
  return found
}

export async function demandsOf(client: Reads, { asset, metadata }: Content): Promise<Demands> {
  const known = remembered.get(client.http.state) ?? new Map<string, Demands>()
  remembered.set(client.http.state, known)
  const [id, named] = [asset?.id ?? metadata?.$cairn?.issue, metadata?.$cairn?.class]
  const name = id ?? `${named?.name} ${named?.version}`
  if (known.has(name)) return known.get(name) as Demands
  const demands = await (id ? unlessStoreUnavailable(ofAsset(client, id)) : ofVersion(client, named))
  // This is not remembered, because the asset may not exist yet.
  if (!demands) return demandsIn(await classOfAsset(client, name))
  if (known.size >= REMEMBERED_MAX) known.clear()
  known.set(name, demands)
  return demands
}

async function ofAsset(client: Reads, id: string): Promise<Demands> {
  const origin = await creation(client, id)
  if (origin) return ofVersion(client, origin.terms.class)
  // A voucher has no CREATE. One that has not arrived yet must not be remembered as having no class.
  await client.voucher(id)
  return demandsIn(await classOfAsset(client, id))
}

/** One validator alone could add a reader, or hide a demand to get the value in clear. */
async function ofVersion(client: Reads, reference?: { name: string; version: number }): Promise<Demands> {
  if (!reference) return {}
  const { name, version } = reference
  return agreed(client, `version ${version} of ${name}`, (at) =>
    currentIfAbsent(at, () => at.class(name, { version })).then((it) => demandsIn(Object(it.definition))),
  )
}

function demandsIn({ sealed }: Partial<ClassDefinition>): Demands {
  return Object.fromEntries((sealed ?? []).map((it) => [it.field, it.readers ?? []]))
}
