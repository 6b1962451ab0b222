// The metadata of a merge or a move that the client makes on its own, where a class requires some. A copy of the
// payment's metadata would outlast the payment's erasure. So each required field is blank.
import type { Schema } from './definitions.js'
import { hasCode, PaymentError } from './errors.js'
import { fieldsOf } from './fields.js'
import { classOfAsset, type Reads } from './reads.js'
import { pathsOf, type Seal } from './seal-paths.js'

const LENGTH_MAX = 65_536

/** Writes without metadata, or else with blank metadata and the part of `seal` that applies to it. */
export async function withLeastMetadata<T>(
  client: Reads,
  { asset, seal = {} }: { asset: string; seal?: Seal },
  write: (metadata?: object, seal?: Seal) => Promise<T>,
): Promise<T> {
  try {
    return await write()
  } catch (error) {
    if (!hasCode(error, 'CLASS_SCHEMA')) throw error
  }
  const metadata = Object(blank({ ...Object((await classOfAsset(client, asset)).metadata_schema), type: 'object' }))
  const fields = fieldsOf({ asset: null, metadata })
  const present = Object.entries(seal).filter(([name]) => pathsOf(name).some((it) => fields.has(it)))
  return write(metadata, Object.fromEntries(present)).catch((cause) => {
    const message =
      'the shares have to be merged or moved first, and their class requires metadata that cannot be blank: ' +
      'transfer or move them to yourself, up to 100 outputs at a time and with metadata of your choice'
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
