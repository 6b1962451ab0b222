// Keeps the digits of numbers that a program has read as doubles, and writes again.
import { isObject, JsonNumber } from './json.js'

/** A double tells apart all decimals with so many significant digits. */
const EXACT_DIGITS = 15

/**
 * A copy of `data` in which a number has the spelling that it has in the same field of one of the `sources`, the first
 * of which counts most. `data` is a result of `parseExact`. A `JsonNumber` of `data` stays as it is.
 */
export function respelled<T>(data: T, sources: readonly unknown[]): T {
  const known = new Map<string, Numeral>()
  for (const source of sources) {
    mapNumbers(source, [], (number, path) => {
      const isLong = number instanceof JsonNumber && significantDigits(number.text) > EXACT_DIGITS
      for (const place of placesOf(number, path, isLong)) if (!known.has(place)) known.set(place, number)
      return number
    })
  }
  const spell = (number: Numeral, path: Path) => {
    if (number instanceof JsonNumber) return number
    const place = placesOf(number, path, true).find((it) => known.has(it))
    return place === undefined ? number : (known.get(place) as Numeral)
  }
  return mapNumbers(data, [], spell) as T
}

/** Whether a result of `parseExact` has a number that JavaScript would write differently. */
export function hasSpellings(value: unknown): boolean {
  if (value instanceof JsonNumber) return true
  return typeof value === 'object' && value !== null && Object.values(value).some(hasSpellings)
}

type Numeral = number | JsonNumber
type Path = (string | number)[]

/** Where a value is looked for: in its field, at any index of its arrays, and, if nobody would type it, anywhere. */
function placesOf(number: Numeral, path: Path, isAnywhere: boolean): string[] {
  const value = Number(number instanceof JsonNumber ? number.text : number)
  const withoutIndexes = path.map((it) => (typeof it === 'number' ? null : it))
  return [path, withoutIndexes, ...(isAnywhere ? [[]] : [])].map((it) => `${value} ${JSON.stringify(it)}`)
}

function significantDigits(text: string): number {
  return text.replace(/[eE].*|\D/g, '').replace(/^0+|0+$/g, '').length
}

function mapNumbers(value: unknown, path: Path, change: (number: Numeral, path: Path) => Numeral): unknown {
  if (typeof value === 'number' || value instanceof JsonNumber) return change(value, path)
  if (Array.isArray(value)) return value.map((it, at) => mapNumbers(it, [...path, at], change))
  // An instance of a class may refer to itself.
  if (!isObject(value) || Object.getPrototypeOf(value) !== Object.prototype) return value
  if (typeof Object(value).toJSON === 'function') return value
  return Object.fromEntries(Object.entries(value).map(([name, it]) => [name, mapNumbers(it, [...path, name], change)]))
}
