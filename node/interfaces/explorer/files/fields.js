// Reads what people type into forms. What is signed is permanent, so nothing is rounded or guessed.

import { checkStrict } from './library.min.js'

/** As the server does, it writes characters that are invisible or reorder text as their code points. */
export const visible = (text) => text.replace(/(?![\n\t]|\u200c|\u200d)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (it) => `⟨U+${it.codePointAt(0).toString(16).toUpperCase().padStart(4, '0')}⟩`)

/** Refuses what a browser would change: digits of numbers, repeated names. */
function readJson (typed) {
  const data = JSON.parse(typed)
  const tokens = typed.match(/"(?:\\.|[^"\\])*"|[^\s"]+/g).map((token) => token[0] === '"' ? JSON.stringify(JSON.parse(token)) : token)
  const sorted = (text) => Array.from(text).sort().join('')
  if (sorted(tokens.join('')) !== sorted(JSON.stringify(data))) {
    throw new Error('A browser would change this data: write long numbers and numbers such as 1.50 as text, and each name once.')
  }
  return data
}

export function readObject (typed) {
  const data = readJson(typed)
  if (data === null || typeof data !== 'object' || Array.isArray(data)) throw new Error('The data must be an object, such as {"name": "Lamp"}.')
  return data
}

function readNumber (typed) {
  const [, sign, whole, fraction] = typed.match(/^(?=.*\d)([+-]?)0*(\d*)(?:\.(\d*?)0*)?$/) ?? []
  if (whole === undefined) throw new Error('Write a number such as 1250.5, without commas and spaces.')
  const digits = (whole || '0') + (fraction ? `.${fraction}` : '')
  if (String(Number(digits)) !== digits) throw new Error('A browser would change the digits of this number.')
  return Number(sign + digits)
}

function readInteger (typed) {
  if (!/^[+-]?\d+$/.test(typed)) throw new Error('Write a whole number such as 1250, without points, commas and spaces.')
  return readNumber(typed)
}

/** The shares that a typed amount means, for a class with so many decimal places. */
export function readAmount (typed, decimals = 0) {
  const [, whole, fraction = ''] = typed.trim().match(/^(\d+)(?:\.(?=\d)(\d*?)0*)?$/) ?? []
  if (whole === undefined) throw new Error(`Write an amount such as ${decimals ? '1250.5' : '1250'}, without commas and spaces.`)
  if (fraction.length > decimals) throw new Error(`The smallest amount of this asset is ${amountText(1n, decimals)}, and an amount is never rounded.`)
  return BigInt(whole + fraction.padEnd(decimals, '0'))
}

/** A number of shares with all decimal places. */
export function amountText (shares, decimals = 0) {
  const digits = String(shares).padStart(decimals + 1, '0')
  return decimals ? `${digits.slice(0, -decimals)}.${digits.slice(-decimals)}` : digits
}

const READERS = { any: String, string: String, number: readNumber, integer: readInteger }

/** The value of an input. A caller who can write all digits passes the `parse` that keeps them. */
export function readField ({ value, dataset: { field, type } }, parse) {
  const typed = value.trim()
  const isJsonNumber = { number: /^-?(0|[1-9]\d*)(\.\d+)?$/, integer: /^-?(0|[1-9]\d*)$/ }[type]?.test(typed)
  try {
    if (!parse || (READERS[type] && !isJsonNumber)) return (READERS[type] ?? readJson)(typed)
    checkStrict(typed)
    return parse(typed)
  } catch (error) {
    throw new Error(`${field}: ${error.message}`)
  }
}

/** The object that the inputs for a schema describe. Empty ones are left out. */
export function readFields (fieldset) {
  const filled = Array.from(fieldset?.elements ?? []).filter(({ value }) => value.trim())
  return Object.fromEntries(filled.map((input) => [input.dataset.field, readField(input)]))
}
