// The fields that the class of a write wants sealed.
import type { Api } from './api.js'
import type { ClassDefinition } from './create.js'
import { unlessStoreUnavailable } from './errors.js'
import type { Content } from './fields.js'
import type { Http } from './http.js'
import type { PublicKey } from './keys.js'
import { perClient, Recent } from './memory.js'
import { originOf } from './origins.js'
import { agreed, classOfAsset, currentIfAbsent, Reads } from './reads.js'
import { type ClassReference, repeatedRules } from './registers.js'
import { sharedRead } from './sharing.js'

const REMEMBERED_MAX = 10_000

/** How long a confirmed version counts as the current one, unless a validator names a later one. */
const CURRENT_FOR_MS = 60_000

/** The readers of each path. */
type Demands = Record<string, PublicKey[]>

type Version = Pick<Api['ClassVersion'], 'version' | 'definition'>

/** By an asset, or a version of a class. An asset keeps its version, so they never change. */
const rememberedBy = perClient(() => new Recent<string, Demands>(REMEMBERED_MAX))

/** By the name of a class: its current version, and the time of the confirmation. */
const currentVersionsOf = perClient(() => new Recent<string, Version & { since: number }>(REMEMBERED_MAX))

/** The current version of a class. One validator alone could list a version from before a demand. */
export async function confirmedCurrent(client: Reads, name: string, listed: Version): Promise<Version> {
  if (client.http.state.urls.length === 1) return listed
  return sharedRead(client.http, `current ${listed.version} ${name}`, (http) => confirm(new Reads(http), name, listed))
}

async function confirm(client: Reads, name: string, listed: Version): Promise<Version> {
  const known = currentVersionsOf(client.http)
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
  known.set(name, { ...found, since: performance.now() })
  return found
}

export async function demandsOf(client: Reads, { asset, metadata }: Content): Promise<Demands> {
  const id = asset?.id ?? metadata?.$cairn?.issue
  if (!id) return ofVersion(client, metadata?.$cairn?.class)
  const demands = await unlessStoreUnavailable(remembered(client, id, (at) => ofAsset(at, id)))
  // This is not remembered, because the asset may not exist yet.
  return demands ?? demandsIn(await classOfAsset(client, id))
}

async function ofAsset(client: Reads, id: string): Promise<Demands> {
  const origin = await originOf(client, id)
  if (origin) return ofVersion(client, origin.class, id)
  // A voucher has no CREATE. One that has not arrived yet must not be remembered as having no class.
  await client.voucher(id)
  return demandsIn(await classOfAsset(client, id))
}

/** One validator alone could add a reader, or hide a demand to get the value in clear. */
async function ofVersion(client: Reads, reference?: ClassReference, asset?: string): Promise<Demands> {
  if (!reference) return {}
  const { name, version } = reference
  const read = async (at: Reads) =>
    demandsIn(Object((await currentIfAbsent(at, () => at.class(name, { version }))).definition))
  const what = `version ${version} of ${name}`
  return remembered(client, what, (at) => agreed(at, what, read, undefined, { asset }))
}

/** Concurrent calls read the demands once. */
async function remembered(client: Reads, what: string, read: (client: Reads) => Promise<Demands>): Promise<Demands> {
  const { http } = client
  // A proof holds only for its chain, and the client forgets a false one.
  const name = `${await client.chainForTerms()} ${what}`
  const known = rememberedBy(http)
  const readOnce = async (shared: Http) => {
    const demands = known.get(name) ?? (await read(new Reads(shared)))
    known.set(name, demands)
    return demands
  }
  return known.get(name) ?? sharedRead(http, `demands ${name}`, readOnce)
}

function demandsIn({ sealed }: Partial<ClassDefinition>): Demands {
  return Object.fromEntries((sealed ?? []).map((it) => [it.field, it.readers ?? []]))
}
