// A schema as one tree of `type`, `properties` and `items`, for the check of paths and for blank metadata. It is no
// verdict: it follows references, and merges combinations, so it describes each field that a value may have.
import { isObject } from './json.js'
import type { Schema } from './schemas.js'

/** The deepest level of fields that an outline has. A schema may refer to itself. */
const DEPTH_MAX = 12
/** The most schema objects that are visited for one outline. */
const VISITS_MAX = 20_000
const MERGED = ['$ref', 'allOf', 'anyOf', 'oneOf', '$defs', 'definitions', 'components']

/** A schema without references and combinations is its own outline. That of `true` or `false` is empty. */
export function outline(root: unknown): Schema {
  let visits = 0
  /** `open` has the references that are being followed. */
  const of = (given: unknown, depth: number, open: string[]): unknown => {
    if (!isObject(given)) return given
    if (++visits > VISITS_MAX) return true
    const inner = (it: unknown) => of(it, depth + 1, open)
    const own = Object.entries(given)
      .filter(([keyword]) => !MERGED.includes(keyword))
      .map(([keyword, value]) => {
        if (keyword === 'properties' && isObject(value))
          return [keyword, Object.fromEntries(Object.entries(value).map(([name, it]) => [name, inner(it)]))]
        return [keyword, keyword === 'items' || keyword === 'additionalProperties' ? inner(value) : value]
      })
    const { $ref, allOf, anyOf, oneOf } = given as Schema
    const isFollowed =
      typeof $ref === 'string' && depth <= DEPTH_MAX && open.length <= 4 * DEPTH_MAX && !open.includes($ref)
    const referred = isFollowed ? of(target(root, $ref), depth, [...open, $ref]) : undefined
    const parts = (list: unknown) => (Array.isArray(list) ? list.map((it) => of(it, depth, open)) : [])
    const others = [referred, ...parts(allOf), either(parts(anyOf)), either(parts(oneOf))]
    return others.reduce<Schema>(both, Object.fromEntries(own))
  }
  const found = of(root, 0, [])
  return isObject(found) ? (found as Schema) : {}
}

function target(root: unknown, reference: string): unknown {
  const [, pointer] = reference.split(/#(.*)/s)
  if (pointer === undefined || !/^(\/|$)/.test(pointer)) return undefined
  const names = pointer.split('/').slice(1)
  return names.reduce((outer, name) => member(outer, name.replaceAll('~1', '/').replaceAll('~0', '~')), root)
}

function member(outer: unknown, name: string): unknown {
  return typeof outer === 'object' && outer && Object.hasOwn(outer, name) ? Object(outer)[name] : undefined
}

/** Adds a schema that applies too. Of a keyword that both have, the first stays. */
function both(own: Schema, given: unknown): Schema {
  if (!isObject(given)) return own
  const [other, merged] = [given as Schema, { ...given, ...own }]
  if (isObject(own.properties) && isObject(other.properties)) {
    const more = Object.entries(other.properties).map(([name, it]) => {
      const known = member(own.properties, name)
      return [name, isObject(known) ? both(known as Schema, it) : it]
    })
    merged.properties = { ...own.properties, ...Object.fromEntries(more) }
  }
  if (Array.isArray(own.required) && Array.isArray(other.required))
    merged.required = [...own.required, ...other.required]
  return merged
}

/** What some alternatives allow together. Beside `null`, a single one keeps all its keywords. */
function either(given: unknown[]): Schema {
  const all = given.map((it) => (isObject(it) ? (it as Schema) : {}))
  const types = [...new Set(all.flatMap((it) => it.type))]
  const others = all.filter((it) => it.type !== 'null')
  const shape = (it: Schema) =>
    Object.fromEntries(Object.entries(it).filter(([keyword]) => keyword === 'properties' || keyword === 'items'))
  const { type: _, ...merged } = (others.length === 1 ? others : others.map(shape)).reduce<Schema>(both, {})
  return types.length > 0 && !types.includes(undefined) ? { ...merged, type: types as string[] } : merged
}
