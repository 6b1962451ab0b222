// Reads JSON without rounding, and writes the canonical text that ids and signatures cover.

const NUMBER = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/
const TOKEN = new RegExp(`"[^"\\\\]*(?:\\\\.[^"\\\\]*)*"?|${NUMBER.source}`, 'g')
const SMALL_INTEGER = /^\d{1,15}$/
/** Printable ASCII without a quote and a backslash. */
const PLAIN_TEXT = /^[ !#-[\]-~]*$/

/** A number with a spelling that JavaScript would lose, such as `1.0`. */
export class JsonNumber {
  constructor(readonly text: string) {
    if (NUMBER.exec(text)?.[0] !== text) throw new TypeError(`${text} is no JSON number`)
  }
}

/** Whether a `JsonNumber` is spelled as in Python, which is canonical, or as it was written. */
export type Spelling = 'python' | 'written'

/** As `JSON.parse`, but integers beyond 2^53 are bigint. */
export function parse(text: string): unknown {
  return parseWith(text, numberOf)
}

/** As `parse`, but with a `JsonNumber` for each number that would be written differently. */
export function parseExact(text: string): unknown {
  return parseWith(text, (token) => (canonical(numberOf(token)) === token ? numberOf(token) : new JsonNumber(token)))
}

/** Throws unless all parsers read the same value from this text. */
export function checkStrict(text: string): void {
  const members = (it: string) => it.replace(TOKEN, '').split(':').length
  if (members(text) !== members(canonical(parseExact(text)))) throw new SyntaxError('an object has a member twice')
}

/** The canonical text. It leaves out members that are `undefined`, and throws for other values that JSON lacks. */
export function canonical(value: unknown, spelling: Spelling = 'python'): string {
  if (value === null || typeof value === 'boolean' || typeof value === 'bigint') return String(value)
  if (typeof value === 'string') return quoted(value)
  if (typeof value === 'number') return Number.isSafeInteger(value) ? String(value) : float(value)
  if (value instanceof JsonNumber) {
    if (spelling === 'written') return value.text
    return isInteger(value.text) ? String(BigInt(value.text)) : float(Number(value.text))
  }
  if (Array.isArray(value)) return `[${Array.from(value, (it) => canonical(it, spelling)).join(',')}]`
  const object = Object(value)
  if (typeof object.toJSON === 'function') {
    const written = object.toJSON()
    if (written === null && Number.isNaN(object.valueOf?.())) throw new RangeError('JSON has no invalid date')
    return canonical(written, spelling)
  }
  const kind = Object.prototype.toString.call(value)
  if (kind !== '[object Object]') throw new TypeError(`JSON has no ${kind}`)
  const isInstance = Object.getPrototypeOf(Object.getPrototypeOf(object) ?? Object.prototype) !== null
  if (isInstance && Object.keys(object).length === 0)
    throw new TypeError(`${object.constructor?.name} shows no fields: give it a toJSON`)
  const names = Object.keys(object).filter((name) => object[name] !== undefined)
  return `{${names
    .sort(byCodePoint)
    .map((name) => `${quoted(name)}:${canonical(object[name], spelling)}`)
    .join(',')}}`
}

/** Data or metadata as the ledger will have it, after every `toJSON`. Later changes do not reach the copy. */
export function copiedObject(name: string, value: unknown): object | null {
  const text = canonical(value ?? null, 'written')
  if (text !== 'null' && text[0] !== '{') throw new TypeError(`${name} must be an object`)
  const rounded = text.match(TOKEN)?.find(isRoundedInteger)
  if (rounded) throw new RangeError(`${rounded} in ${name} may have lost digits: write it as a bigint or a string`)
  return parseExact(text) as object | null
}

export function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof JsonNumber)
}

/** Whether a number is probably an integer of 64 bits that JavaScript has rounded. */
function isRoundedInteger(token: string): boolean {
  const size = Math.abs(Number(token))
  return !isInteger(token) && size >= 2 ** 53 && size <= 2 ** 64 && Number(size.toPrecision(15)) !== size
}

/** Node.js 20 does not show the source of a number to a reviver. So each number is replaced by its index. */
function parseWith(text: string, number: (token: string) => unknown): unknown {
  // A reviver is slow, and most texts have only small integers.
  if (text.match(TOKEN)?.every((it) => it[0] === '"' || SMALL_INTEGER.test(it))) return JSON.parse(text)
  const numbers: unknown[] = []
  const indexed = text.replace(TOKEN, (token) => (token[0] === '"' ? token : ` ${numbers.push(number(token)) - 1} `))
  return JSON.parse(indexed, (_, value) => (typeof value === 'number' ? numbers[value] : value))
}

function isInteger(token: string): boolean {
  return !/[.eE]/.test(token)
}

function numberOf(token: string): number | bigint {
  return isInteger(token) && !Number.isSafeInteger(Number(token)) ? BigInt(token) : Number(token)
}

/** As Python's `repr`. */
function float(value: number): string {
  if (!Number.isFinite(value)) throw new RangeError(`JSON has no ${value}`)
  if (value === 0) return Object.is(value, -0) ? '-0.0' : '0.0'
  if (Math.abs(value) < 1e-4 || Math.abs(value) >= 1e16) return value.toExponential().replace(/(?<=e[+-])\d$/, '0$&')
  return Number.isInteger(value) ? `${value}.0` : String(value)
}

function quoted(text: string): string {
  if (PLAIN_TEXT.test(text)) return `"${text}"`
  if (/\p{Surrogate}/u.test(text)) throw new TypeError('a string has half of a surrogate pair')
  return JSON.stringify(text).replace(/\\(?:u(....)|.)/g, (all, digits) =>
    digits ? `\\u${digits.toUpperCase()}` : all,
  )
}

function byCodePoint(left: string, right: string): number {
  let at = 0
  while (at < left.length && left.charCodeAt(at) === right.charCodeAt(at)) at++
  return (left.codePointAt(at) ?? -1) - (right.codePointAt(at) ?? -1)
}
