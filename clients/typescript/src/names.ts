// Finds an asset by its name: `CLASS/VALUE`, `CLASS/FIELD=VALUE`, or a class that has one asset.
import { PaymentError, Rejected, unlessAbsent } from './errors.js'
import type { Page } from './pages.js'
import { agreed, type Reads } from './reads.js'

/** `ledgersOf` gives the ledgers that can have created the assets of a class. */
export async function resolve(
  name: string,
  ledgersOf: (className: string) => Promise<readonly Reads[]>,
): Promise<string> {
  if (/^[0-9a-f]{64}$/.test(name)) return name
  const [written = '', value] = name.split(/\/(.*)/s)
  const [className, found] = [written.trim().toLowerCase(), new Set<string>()]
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

async function candidates(at: Reads, name: string, text?: string): Promise<string[]> {
  const version = await unlessAbsent(at.class(name))
  if (!version || text === '') return []
  if (text === undefined)
    return (await at.get<Page<{ id: string }>>('assets', { class: name, limit: 2 })).items.map((it) => it.id)
  const fields: string[] = Object(version.definition).unique ?? []
  const values = (field: string) => {
    const start = [`${field}=`, `${field.replace(/\?$/, '')}=`].find((it) => text.startsWith(it))
    return start ? [text, text.slice(start.length)] : [text]
  }
  const found = await Promise.all(fields.flatMap((field) => values(field).map((it) => at.uniqueAsset(name, field, it))))
  return found.filter((it) => it !== undefined)
}
