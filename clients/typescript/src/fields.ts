// The members of a transaction's data and metadata, by paths such as `data.price`.
import { JsonNumber } from './json.js'
import { withTerms } from './terms.js'
import type { Transaction } from './transaction.js'

export type Content = Pick<Transaction, 'asset' | 'metadata'>

/** The members at any depth of objects, but not those of the terms or of an envelope. */
export function fieldsOf({ asset, metadata }: Content): Map<string, unknown> {
  const fields = new Map<string, unknown>()
  const walk = (path: string, value: unknown) => {
    if (typeof value !== 'object' || Array.isArray(value) || value instanceof JsonNumber) return
    for (const [name, it] of Object.entries(value ?? {}).filter(([name]) => name !== '$cairn')) {
      // A name with a dot must not pass for a nested field.
      const inner = `${path}.${name.replaceAll('.', '\\.')}`
      fields.set(inner, it)
      if (!isEnvelope(it)) walk(inner, it)
    }
  }
  walk('data', asset?.data)
  walk('metadata', metadata)
  return fields
}

export function envelopesOf(content: Content): Map<string, unknown> {
  return new Map([...fieldsOf(content)].filter(([, it]) => isEnvelope(it)))
}

/** A copy with other values at these paths. */
export function withFields<T extends Content>(
  content: T,
  paths: Iterable<string>,
  value: (path: string) => unknown,
): T {
  const put = (parent: unknown, [name, ...rest]: string[], it: unknown): unknown =>
    name === undefined ? it : { ...Object(parent), [name]: put(Object(parent)[name], rest, it) }
  const names = (path: string) => path.replace(/^data\./, 'asset.$&').split('.')
  return [...paths].reduce((copy, path) => put(copy, names(path), value(path)) as T, content)
}

export function withoutTerms<T extends Content>(content: T, ...names: string[]): T {
  const { $cairn = {}, ...metadata } = content.metadata ?? {}
  const kept = Object.entries($cairn).filter(([name]) => !names.includes(name))
  return {
    ...content,
    metadata: withTerms(kept.length > 0 ? { ...metadata, $cairn: Object.fromEntries(kept) } : metadata),
  }
}

function isEnvelope(value: unknown): boolean {
  const { sealed } = Object(value)
  return typeof sealed === 'string' && sealed.startsWith('cairn/')
}
