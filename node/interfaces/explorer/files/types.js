// The choice of a type, beside each input for which the schema names none or several.
//
// Such an input has `data-types`, which lists the allowed types, or is empty for all. `data-type` is the present one.

import { isDate, isTime } from './fields.js'
import { JsonNumber } from './library.min.js'

const NAMES = {
  any: 'Not chosen',
  string: 'Text',
  number: 'Number',
  integer: 'Whole number',
  decimal: 'Decimal text',
  date: 'Date',
  'date-time': 'Date and time',
  time: 'Time of day',
  boolean: 'True or false',
  json: 'JSON'
}

/** The types whose values are strings. */
export const TEXTS = ['string', 'decimal', 'date', 'date-time', 'time']

const chooserOf = (input) => input.closest('.field')?.querySelector('.type select')
const allowedTypes = ({ dataset: { types } }) => types ? ['any', ...types.split(' ')] : Object.keys(NAMES).filter((type) => type !== 'integer')

/** The type that the field has in the newest assets of the class. */
function usualType (input) {
  const usual = JSON.parse(input.closest('fieldset').dataset.usualTypes ?? '{}')
  return Object.hasOwn(usual, input.dataset.field) ? usual[input.dataset.field] : undefined
}

/** The types that can hold a stored value, the best first. */
function typesOfValue (value, usual) {
  if (typeof value === 'boolean') return ['boolean']
  if (value instanceof JsonNumber || ['number', 'bigint'].includes(typeof value)) return ['number', 'integer']
  if (typeof value !== 'string') return ['json']
  if (isDate(value) || isTime(value)) return [isDate(value) ? 'date' : 'date-time', 'string']
  const isDecimal = /^-?\d+\.\d+$/.test(value) || (usual === 'decimal' && /^-?\d+$/.test(value))
  return isDecimal ? ['decimal', 'string'] : ['string', ...TEXTS]
}

/** The same for a typed text. A code such as `0018` stays text, and so does `1.10`, whose zero a number need not keep. */
function typesOfText (text) {
  if (/^-?(0|[1-9]\d*)(\.\d*[1-9])?$/.test(text)) return ['number', 'integer', 'decimal', 'string']
  if (/^-?(0|[1-9]\d*)\.\d+$/.test(text)) return ['decimal', 'number', 'string']
  if (/^(true|false)$/.test(text)) return ['boolean', 'string']
  if (isDate(text) || isTime(text)) return typesOfValue(text)
  const isDoubtful = /^-?\d[\d.]*,[\d.,]*\d$|^\d{1,2}([./-])\d{1,2}\1\d{4}$/.test(text)
  return !text || isDoubtful ? [] : ['string']
}

function setType (input, candidates) {
  const allowed = allowedTypes(input)
  input.dataset.type = chooserOf(input).value = candidates.find((type) => allowed.includes(type)) ?? 'any'
}

/** Sets a type as the clerk does. It stays, whatever she types. */
export function chooseType (input, type) {
  setType(input, [type])
  chooserOf(input).toggleAttribute('data-follows-text', input.dataset.type === 'any')
}

function addChooser (input) {
  const chooser = Object.assign(document.createElement('select'), { ariaLabel: 'Type' })
  chooser.append(...allowedTypes(input).map((type) => new Option(NAMES[type], type)))
  const caption = Object.assign(document.createElement('label'), { className: 'type' })
  caption.append('Type', chooser)
  const field = Object.assign(document.createElement('div'), { className: 'field' })
  const label = input.closest('label')
  // The name of the field describes the chooser, and labels only the input.
  const name = Object.assign(label.querySelector('bdi'), { id: `field-${document.querySelectorAll('.field').length}` })
  chooser.setAttribute('aria-describedby', name.id)
  label.replaceWith(field)
  field.append(label, caption)
  // A textarea may replace the input.
  const present = () => label.querySelector('[data-field]')
  chooser.addEventListener('change', () => chooseType(present(), chooser.value))
  label.addEventListener('input', () => {
    if ('followsText' in chooser.dataset) setType(present(), typesOfText(present().value.trim()))
  })
}

/** Shows the type of the input's value, or else the usual one of its field. Without both, the type follows the typed text. */
export function offerTypes (input, value) {
  if (input.dataset.types === undefined) return
  if (!chooserOf(input)) addChooser(input)
  const usual = usualType(input)
  setType(input, (value ?? '') === '' ? [usual] : typesOfValue(value, usual))
  chooseType(input, input.dataset.type)
}

/** The type that the clerk has chosen instead of the shown one, if any. */
export function chosenType (input) {
  const chooser = chooserOf(input)
  const isChosen = chooser && !('followsText' in chooser.dataset) && input.dataset.type !== input.dataset.shownType
  return isChosen ? input.dataset.type : undefined
}
