// The metadata of a merge or a move that the client makes on its own, where a class requires some. A copy of the
// payment's metadata would outlast the payment's erasure. So the caller gives separate metadata, or each required field
// is blank.
import { hasCode, PaymentError } from './errors.js'
import { fieldsOf } from './fields.js'
import { outline } from './outline.js'
import { classOfAsset, type Reads } from './reads.js'
import type { Schema } from './schemas.js'
import { pathsOf, type Seal } from './seal-paths.js'

const LENGTH_MAX = 65_536

/** Writes with `mergeMetadata`; else without metadata; else with blank metadata. */
export async function withLeastMetadata<T>(
  client: Reads,
  { asset, mergeMetadata, seal = {} }: { asset: string; mergeMetadata?: object | null; seal?: Seal },
  write: (metadata?: object, seal?: Seal) => Promise<T>,
): Promise<T> {
  const writeSealed = (metadata: Record<string, unknown>) => {
    const fields = fieldsOf({ asset: null, metadata })
    const present = Object.entries(seal).filter(([name]) => pathsOf(name).some((it) => fields.has(it)))
    return write(metadata, Object.fromEntries(present))
  }
  if (Object.keys(mergeMetadata ?? {}).length > 0) return writeSealed(Object(mergeMetadata))
  try {
    return await write()
  } catch (error) {
    if (!hasCode(error, 'CLASS_SCHEMA')) throw error
  }
  const metadata = Object(blank({ ...outline((await classOfAsset(client, asset)).metadata_schema), type: 'object' }))
  return writeSealed(metadata).catch((cause) => {
    const message =
      'the shares have to be merged or moved first, and their class requires metadata that cannot be blank: ' +
      'give a transfer or a move mergeMetadata, or first transfer or move them to yourself'
    throw hasCode(cause, 'CLASS_SCHEMA') ? new PaymentError(message, { code: 'NEEDS_METADATA', cause }) : cause
  })
}

/** The value that says least. It never chooses among the values of an `enum`. */
function blank(schema: Schema): unknown {
  if (Array.isArray(schema.enum) && schema.enum.length === 1) return schema.enum[0]
  const types = [schema.type ?? 'null'].flat()
  if ('const' in schema || types.includes('null')) return schema.const ?? null
  const inner = (name: string) => blank(Object(schema.properties?.[name] ?? schema.additionalProperties))
  if (types[0] === 'object') return Object.fromEntries((schema.required ?? []).map((name) => [name, inner(name)]))
  const string = '-'.repeat(Math.min(Number(schema.minLength ?? 0), LENGTH_MAX))
  return { string, boolean: false, array: [] }[String(types[0])] ?? Math.max(Number(schema.minimum ?? 0), 0)
}
