// Finds an asset by its name: `CLASS/VALUE`, `CLASS/FIELD=VALUE`, or a class that has one asset.
import { nextClaim } from './claims.js'
import type { ClassDefinition } from './create.js'
import { PaymentError, Rejected, unlessAbsent } from './errors.js'
import { parse } from './json.js'
import type { Page } from './pages.js'
import { agreed, type Reads } from './reads.js'
import { uniquePaths } from './registers.js'

/** `ledgersOf` gives the ledgers that can have created the assets of a class. */
export async function resolve(
  name: string,
  ledgersOf: (className: string) => Promise<readonly Reads[]>,
): Promise<string> {
  if (/^[0-9a-f]{64}$/.test(name)) return name
  const { className, text: value } = parted(name)
  const found = new Set<string>()
  for (const ledger of await ledgersOf(className)) {
    await ledger.currentHeight()
    const ask = (at: Reads) => candidates(at, className, value)
    for (const id of await agreed(ledger, `the asset ${name}`, ask, undefined, { assetsIn: (it) => it })) found.add(id)
  }
  const [first, second] = found
  if (!first) throw new Rejected(`there is no asset ${name}`, { code: 'NOT_FOUND' })
  if (second)
    throw new PaymentError(`${name} names several assets, such as ${first} and ${second}: use an id`, {
      code: 'AMBIGUOUS',
    })
  return first
}

/** The caller may have read another record of this name, whose revisions have the same numbers. */
export async function checkNeverReused(client: Reads, name: string, record: string): Promise<void> {
  const { className, text } = parted(name)
  if (!text) return
  const definition: ClassDefinition = Object((await client.class(className)).definition)
  for (const field of (definition.records && definition.unique) || []) {
    const paths = uniquePaths({ ...definition, unique: [field] })
    for (const value of valuesIn(text, field)) {
      const parts = paths.length > 1 ? partsOf(value) : [value]
      if (parts.length !== paths.length || parts.some((it) => !String(it).trim())) continue
      const claims = (await nextClaim(client, definition, field, parts)) - 1
      if (claims === 0 || (claims === 1 && (await client.uniqueAsset(className, field, value)) === record)) continue
      const message = `another record has had the name ${name}: use the id of the record that you have read`
      throw new PaymentError(message, { code: 'REUSED_NAME' })
    }
  }
}

function parted(name: string): { className: string; text?: string } {
  const [written = '', text] = name.split(/\/(.*)/s)
  return { className: written.trim().toLowerCase(), text }
}

function valuesIn(text: string, field: string): string[] {
  const start = [`${field}=`, `${field.replace(/\?$/, '')}=`].find((it) => text.startsWith(it))
  return start ? [text, text.slice(start.length)] : [text]
}

/** Several values are a JSON array, or are joined by `+`. */
function partsOf(value: string): unknown[] {
  try {
    return value.startsWith('[') ? (parse(value) as unknown[]) : value.split('+')
  } catch {
    return value.split('+')
  }
}

async function candidates(at: Reads, name: string, text?: string): Promise<string[]> {
  const version = await unlessAbsent(at.class(name))
  if (!version || text === '') return []
  if (text === undefined)
    return (await at.get<Page<{ id: string }>>('assets', { class: name, limit: 2 })).items.map((it) => it.id)
  const fields: string[] = Object(version.definition).unique ?? []
  const holders = (field: string) => valuesIn(text, field).map((it) => at.uniqueAsset(name, field, it))
  const found = await Promise.all(fields.flatMap(holders))
  return found.filter((it) => it !== undefined)
}
