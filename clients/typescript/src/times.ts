// Times and periods, in the grammar of the command and the API (docs/reference/api-v2.md#times-and-periods).

const DAY_MS = 86_400_000
const PERIOD_SECONDS_MAX = 10_000 * 365 * 86_400

const TIME =
  /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)?(Z|[+-][\d:]+)?)?(?:\[([\w/+:-]+)\])?$/i
const OFFSET = /^([+-])([01]\d|2[0-3])(?::?([0-5]\d)(?::([0-5]\d))?)?$/

// Only the last number of a period can have a fraction.
const NUMBER = '(\\d+(?:\\.\\d{1,9}(?=\\D*$))?)'
const DAY_UNITS = ['y|yrs?|years?', 'mos?|months?', 'w|wks?|weeks?', 'd|days?']
const CLOCK_UNITS = ['h|hrs?|hours?', 'm|mins?|minutes?', 's|secs?|seconds?', 'ms|msecs?|millis?|milliseconds?']
const counted = (number: string, units: string[], gap = '') =>
  units.map((unit) => `(?:${number}${gap}(?:${unit})${gap})?`).join('')
const PERIOD = new RegExp(`^${counted('(\\d+)', DAY_UNITS, ' *')}${counted(NUMBER, CLOCK_UNITS, ' *')}$`, 'i')
const ISO_PERIOD = new RegExp(`^P${counted('(\\d+)', [...'YMWD'])}(?:T(?=\\d)${counted(NUMBER, [...'HMS'])})?$`, 'i')
/** From weeks to milliseconds. */
const UNITS_MS = [7 * DAY_MS, DAY_MS, 3_600_000, 60_000, 1000, 1]

/** The offset of a zone at an instant, both in milliseconds. */
type Zone = (ms: number) => number

/** Unix milliseconds. A day means its first one, or with `end` its last; without a zone it is in UTC. */
export function instantMs(value: Date | string, end = false): number {
  if (typeof value === 'string') return Math.max(0, parsedMs(value.trim(), end))
  // Test runners and frames have a class `Date` of their own.
  if (Object.prototype.toString.call(value) !== '[object Date]') throw new TypeError('a time is a Date or a string')
  if (Number.isNaN(value.getTime())) throw new RangeError('the Date is invalid')
  return Math.max(0, value.getTime())
}

/** The length of a period, rounded up. A number is seconds. A year has 365 days, and a month has 30. */
export function periodSeconds(value: number | string): number {
  if (typeof value !== 'string' && typeof value !== 'number') {
    throw new TypeError('a period is a number of seconds or a string')
  }
  const seconds = typeof value === 'string' ? Math.ceil(periodMs(value.trim()) / 1000) : value
  if (Number.isInteger(seconds) && seconds > 0 && seconds <= PERIOD_SECONDS_MAX) return seconds
  throw new RangeError(`"${value}" is no period: it must be whole seconds, from one to 10,000 years`)
}

function parsedMs(text: string, end: boolean): number {
  if (/^\d{13,15}$/.test(text)) return Number(text)
  const wrong = (why: string) => new RangeError(`"${text}" is no time: ${why}`)
  const [, day, clock, seconds = '00', fraction = '', offset, name] = TIME.exec(text) ?? []
  const written = `${day}T${clock ?? '00:00'}:${seconds}.${fraction.padEnd(3, '0').slice(0, 3)}Z`
  const local = Date.parse(written)
  const isZulu = offset?.toUpperCase() === 'Z'
  const shift = offset && !isZulu ? offsetMs(offset) : 0
  // `Date` turns 30 February into a day of March.
  if (new Date(local).toJSON() !== written || shift === undefined) {
    throw wrong('write 2026-12-31, 2026-12-31[Europe/Paris] or 2026-12-31T18:00+01:00')
  }
  const zone = name ? zoneNamed(name) : () => shift
  if (offset) {
    // The offset suffices where the zone is unknown, and Z says nothing about the zone.
    if (!zone || isZulu || zone(local - shift) === shift) return local - shift
    throw wrong('that zone has another offset then: correct the offset, or leave it out')
  }
  if (!zone) throw wrong('the zone is unknown: give a name such as Europe/Paris, or an offset')
  if (!clock) return end ? startOfDay(local + DAY_MS, zone) - 1 : startOfDay(local, zone)
  if (!name) throw wrong('a time of day needs a zone: add Z, +01:00 or [Europe/Paris]')
  const [only, other] = instants(local, zone)
  if (only !== undefined && other === undefined) return only
  throw wrong('the clocks of that zone skip or repeat it: give an offset, such as +01:00')
}

/** When the clocks of a zone show a time: never, once or twice. */
function instants(local: number, zone: Zone): number[] {
  const offsets = new Set([zone(local - DAY_MS), zone(local + DAY_MS)])
  return [...offsets].filter((it) => zone(local - it) === it).map((it) => local - it)
}

function startOfDay(midnight: number, zone: Zone): number {
  return instants(midnight, zone)[0] ?? midnight - zone(midnight - DAY_MS)
}

function offsetMs(text: string): number | undefined {
  const [, sign, hours, minutes = 0, seconds = 0] = OFFSET.exec(text) ?? []
  if (!sign) return undefined
  return (sign === '-' ? -1000 : 1000) * (Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds))
}

function zoneNamed(timeZone: string): Zone | undefined {
  const fixed = offsetMs(timeZone)
  if (fixed !== undefined) return () => fixed
  // `Intl` also knows abbreviations that IANA lacks, and takes BST for Bangladesh.
  if (/^(?!CET|EET|EST|GMT|HST|MET|MST|UCT|WET)[A-Z]{2}T$/i.test(timeZone)) return undefined
  try {
    const format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' })
    return (ms) => offsetMs(format.format(ms).replace(/.*GMT/, '')) ?? 0
  } catch {
    return undefined
  }
}

function periodMs(text: string): number {
  const plain = PERIOD.exec(text)
  const parts = plain ?? ISO_PERIOD.exec(text)
  if (!parts) throw new RangeError(`"${text}" is no period: write 90s, 15m, 1h, 7d, 6mo or 10y`)
  const [years = 0, months = 0, ...rest] = parts.slice(1).map((it) => Number(it ?? 0))
  if (plain && (text.endsWith('M') || (years > 0 && text.endsWith('m')))) {
    throw new RangeError(`"${text}" could mean months or minutes: write 6mo or 6min`)
  }
  const days = (years + Math.floor(months / 12)) * 365 + (months % 12) * 30
  return UNITS_MS.reduce((sum, unit, at) => sum + Math.round(unit * (rest[at] ?? 0)), days * DAY_MS)
}
