// The numbers under which a record takes its unique values.
import type { Api } from './api.js'
import type { ClassDefinition } from './create.js'
import { withFields } from './fields.js'
import { canonical, isObject } from './json.js'
import type { Protection } from './protection.js'
import type { Reads } from './reads.js'
import { type ClassReference, type RegisterRules, uniquePaths } from './registers.js'
import { hashOf } from './transaction.js'

interface Wanted {
  class: ClassReference
  rules: RegisterRules
  data: object | null
  /** The record that is updated. */
  record?: string
  /** The `uniqueHash` of its last revision, if the caller has just read that. */
  formerHash?: string
}

/** The term `claims`. Only the unique fields are sent, and no sealed one, whatever a validator has called unique. */
export async function claimsOf(client: Reads, wanted: Wanted, protection: Protection): Promise<number[] | undefined> {
  const rules = { ...wanted.rules, unique: wanted.class.unique }
  const paths = uniquePaths(rules)
  if (!wanted.rules.records || paths.length === 0) return undefined
  for (const sealed of protection.readers.keys()) {
    const path = paths.find((it) => `data.${it}.`.startsWith(`${sealed}.`) || sealed.startsWith(`data.${it}.`))
    if (path) throw new RangeError(`${path} is unique, so it cannot be sealed: its hash could be guessed`)
  }
  // An update without the term keeps its values.
  if (wanted.formerHash && wanted.formerHash === uniqueHash(rules, wanted.data)) return undefined
  const data = only(wanted.data, paths) ?? {}
  if (!wanted.formerHash) await client.currentHeight()
  return ask(client, { class: wanted.class.name, record: wanted.record, data })
}

/** The number with which a new record would take these values, one for each path of a unique field. */
export async function nextClaim(client: Reads, definition: ClassDefinition, field: string, values: unknown[]) {
  const own = uniquePaths({ ...definition, unique: [field] }).map((it) => `data.${it}`)
  // The route needs a value in each field.
  const all = uniquePaths(definition).map((it) => `data.${it}`)
  const { asset } = withFields({ asset: { data: {} }, metadata: null }, all, (it) => values[own.indexOf(it)] ?? '0')
  const claims = await ask(client, { class: definition.name, data: asset.data })
  return Number(claims[definition.unique?.toSorted().indexOf(field) ?? 0])
}

/** Equal if two revisions have the same unique values, as they are written. */
export function uniqueHash(rules: RegisterRules & { unique?: string[] }, data: object | null): string {
  return hashOf(canonical(only(data, uniquePaths(rules))))
}

async function ask({ http }: Reads, wanted: { class: string; record?: string; data: object }): Promise<number[]> {
  const request = { path: 'claims', query: { min_height: http.state.seenHeight }, body: canonical(wanted, 'written') }
  return (await http.request(request)).json<Api['Claims']>().claims
}

/** What lies at these paths of a value. */
function only(value: unknown, paths: string[]): object | null {
  if (!isObject(value)) return null
  const kept = Object.entries(value).flatMap(([name, member]) => {
    const inner = paths.filter((it) => it.startsWith(`${name}.`)).map((it) => it.slice(name.length + 1))
    if (paths.includes(name)) return [[name, member]]
    return inner.length > 0 ? [[name, only(member, inner)]] : []
  })
  return Object.fromEntries(kept)
}
