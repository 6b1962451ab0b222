// Reads what people type into forms. What is signed is permanent, so nothing is rounded or guessed.

import { checkStrict, parseExact } from './library.min.js'

/** As the server does, it writes characters that are invisible or reorder text as their code points. */
export const visible = (text) => text.replace(/(?![\n\t]|\u200c|\u200d)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (it) => `⟨U+${it.codePointAt(0).toString(16).toUpperCase().padStart(4, '0')}⟩`)

/** Numbers keep their digits, and a repeated name is refused. */
function readJson (typed) {
  // The exact parser replaces the numbers, so its errors would quote another text.
  JSON.parse(typed)
  checkStrict(typed)
  return parseExact(typed)
}

export function readObject (typed) {
  const data = readJson(typed)
  if (!typed.trim().startsWith('{')) throw new Error('The data must be an object, such as {"name": "Lamp"}.')
  return data
}

function readDecimal (typed) {
  if (!/^[+-]?(\d+\.?\d*|\.\d+)$/.test(typed)) throw new Error('Write a number such as 1250.5, without commas and spaces.')
  return typed
}

function readNumber (typed) {
  const [, sign, whole, fraction] = readDecimal(typed).match(/^\+?(-?)0*(\d*)\.?(\d*)$/)
  return readJson(`${sign}${whole || '0'}${fraction && `.${fraction}`}`)
}

function readInteger (typed) {
  if (!/^[+-]?\d+$/.test(typed)) throw new Error('Write a whole number such as 1250, without points, commas and spaces.')
  return readNumber(typed)
}

function readBoolean (typed) {
  if (!/^(true|false)$/i.test(typed)) throw new Error('Write true or false.')
  return typed.toLowerCase() === 'true'
}

const TIME = /^([01]\d|2[0-3]):[0-5]\d(?<seconds>:([0-5]\d|60)(\.\d+)?)?(?<zone>Z|[+-]([01]\d|2[0-3]):[0-5]\d)?$/

/** `Date` takes the 30th of February for a day in March. */
export const isDate = (text) => /^\d{4}-\d\d-\d\d$/.test(text) && Boolean(new Date(text).toJSON()?.startsWith(text))
export const isTime = (text) => isDate(text.slice(0, 10)) && /^[T ]$/.test(text[10]) && TIME.test(text.slice(11))

function readDate (typed) {
  if (!isDate(typed)) throw new Error('Write a day of the calendar such as 2027-01-31, with the year first.')
  return typed
}

function readTimeOfDay (typed) {
  if (!TIME.test(typed)) throw new Error('Write a time of day such as 09:30 or 14:30:00.')
  return typed
}

/** A schema's `date-time` is that of RFC 3339, with seconds and a zone. Other fields keep their own spelling. */
function readTime (typed, isDeclared) {
  const { seconds, zone } = typed.slice(11).match(TIME)?.groups ?? {}
  if (!isDeclared && (isTime(typed) || isDate(typed))) return typed
  if (!isTime(typed) || !zone) throw new Error('Write a day, a time and its zone, such as 2027-01-31 14:30+01:00, or 2027-01-31 13:30Z for UTC.')
  return `${typed.slice(0, 10)}T${typed.slice(11, 16)}${seconds ?? ':00'}${zone}`
}

const MAY_BE_THOUSANDS = /^[+-]?[1-9]\d{0,2}\.\d{3}$/

/** The shares that a typed amount means, for a class with so many decimal places. */
export function readAmount (typed, decimals = 0) {
  const [, whole, fraction = ''] = typed.trim().match(/^(\d+)(?:\.(?=\d)(\d*?)0*)?$/) ?? []
  if (whole === undefined) throw new Error(`Write an amount such as ${decimals ? '1250.5' : '1250'}, without commas and spaces.`)
  if (fraction.length > decimals) throw new Error(`The smallest amount of this asset is ${amountText(1n, decimals)}, and an amount is never rounded.`)
  const shares = BigInt(whole + fraction.padEnd(decimals, '0'))
  // In many countries, a point separates thousands.
  if (decimals < 3 && MAY_BE_THOUSANDS.test(typed.trim())) throw new Error(`This amount has two meanings. Write ${typed.trim().replace('.', '')} or ${amountText(shares, decimals)}.`)
  return shares
}

/** A number of shares with all decimal places. */
export function amountText (shares, decimals = 0) {
  const digits = String(shares).padStart(decimals + 1, '0')
  return decimals ? `${digits.slice(0, -decimals)}.${digits.slice(-decimals)}` : digits
}

function askForType (typed) {
  throw new Error(`Choose a type for ${visible(typed)}. A number is written as 1250.5, and a date as 2027-01-31.`)
}

const READERS = {
  any: askForType,
  string: String,
  decimal: readDecimal,
  date: readDate,
  'date-time': readTime,
  time: readTimeOfDay,
  number: readNumber,
  integer: readInteger,
  boolean: readBoolean
}

/** In many countries, a point separates thousands. As in a filter, it does not if the field has values with three places. */
function checkPoint (input) {
  const { field, type, shown = '' } = input.dataset
  const typed = input.value.trim()
  if (!['number', 'decimal'].includes(type) || !MAY_BE_THOUSANDS.test(typed) || /\.\d{3}/.test(shown)) return
  const usual = JSON.parse(input.closest('fieldset').dataset.usualPlaces ?? '{}')
  // The first decimal text of a field sets its places, and a schema may demand three.
  const isFraction = Object.hasOwn(usual, field) ? usual[field] >= 3 : type === 'decimal' && !shown
  const fraction = typed.endsWith('0') ? typed.replace(/\.?0+$/, '') : `${typed}0`
  if (!isFraction) throw new Error(`${typed} has two meanings. Write ${typed.replace('.', '')} or ${fraction}.`)
}

/** The value of a filled input, by its `data-type`. */
export function readField (input) {
  const { value, dataset: { field, type, types } } = input
  try {
    checkPoint(input)
    return (READERS[type] ?? readJson)(value.trim(), types === undefined)
  } catch (error) {
    throw new Error(`${field}: ${error.message}${types === undefined || type === 'any' ? '' : ' Or choose another type.'}`)
  }
}

export const inputsOf = (fieldset) => Array.from(fieldset?.querySelectorAll('[data-field]') ?? [])

/** The object that the inputs for a schema describe. An empty one is left out, unless it is required and may be null. */
export function readFields (fieldset) {
  const given = inputsOf(fieldset).filter(({ value, required, dataset }) => value.trim() || (dataset.nullable === 'required' && !required))
  return Object.fromEntries(given.map((input) => [input.dataset.field, input.value.trim() ? readField(input) : null]))
}
