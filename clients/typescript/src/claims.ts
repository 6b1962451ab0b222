// The numbers under which a record takes its unique values.
import type { Api } from './api.js'
import { canonical, isObject } from './json.js'
import type { Protection } from './protection.js'
import type { Reads } from './reads.js'
import { type ClassReference, type RegisterRules, uniquePaths } from './registers.js'

interface Wanted {
  class: ClassReference
  rules: RegisterRules
  data: object | null
  /** The record that is updated. */
  record?: string
}

/** The term `claims`. Only the unique fields are sent, and no sealed one, whatever a validator has called unique. */
export async function claimsOf(client: Reads, wanted: Wanted, protection: Protection): Promise<number[] | undefined> {
  const paths = uniquePaths({ ...wanted.rules, unique: wanted.class.unique })
  if (!wanted.rules.records || paths.length === 0) return undefined
  for (const sealed of protection.readers.keys()) {
    const path = paths.find((it) => `data.${it}.`.startsWith(`${sealed}.`) || sealed.startsWith(`data.${it}.`))
    if (path) throw new RangeError(`${path} is unique, so it cannot be sealed: its hash could be guessed`)
  }
  const data = only(wanted.data, paths) ?? {}
  const body = canonical({ class: wanted.class.name, record: wanted.record, data }, 'written')
  const query = { min_height: await client.currentHeight() }
  return (await client.http.request({ path: 'claims', query, body })).json<Api['Claims']>().claims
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
