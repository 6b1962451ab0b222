// The form in which a clerk edits a record. Fields that she has not touched keep their exact values.

import { inputsOf, readField, readFields, visible } from './fields.js'
import { chooseKey, loadedKey } from './key.js'
import { client, inWords, readerKeysIn, storedReaderKeys } from './ledger.js'
import { canonical, changeRecord, checkedUpdate, envelopesOf, open, parseExact, withFields } from './library.min.js'
import { deliver } from './payments.js'
import { keptReaders, pathIn } from './readers.js'
import { chosenSeal } from './seal.js'
import { url } from './session.js'
import { chooseType, chosenType, offerTypes, TEXTS } from './types.js'

const at = (id) => document.getElementById(id)
const make = (tag, properties, ...children) => {
  const element = Object.assign(document.createElement(tag), properties)
  element.append(...children)
  return element
}
const record = at('editor').dataset.record
const link = (text) => make('a', { href: url(`explorer/assets/${record}`) }, text)
const inputs = () => inputsOf(at('class-data'))
const inputOf = (name) => inputs().find((it) => it.dataset.field === name)
const exact = (value) => value === undefined ? '' : canonical(value, 'written')
const plain = (value) => typeof value === 'string' ? value : exact(value)
const memberOf = (data, name) => Object.hasOwn(data, name) ? data[name] : undefined
const isWithin = (path, name) => `${path}.`.startsWith(`data.${name}.`)

let readerKeys = storedReaderKeys()
/** The revision in the form. Its `data` has the opened values, `closed` the paths of the others, and `readers` the `keptReaders` of both. */
let base

async function readRevision () {
  const answer = await client.http.read(`records/${record}`)
  if (!answer.isSuccess) throw answer.error()
  const last = parseExact(answer.text)
  if (last.deleted) throw new Error('This record is deleted.')
  const content = { asset: { data: last.data ?? {} }, metadata: null }
  const envelopes = envelopesOf(content)
  const fields = envelopes.size > 0 && readerKeys ? await open(client, last.revision_id, readerKeys) : {}
  const fieldAt = (path) => fields[pathIn(last, path)]
  const opened = [...envelopes.keys()].filter((path) => fieldAt(path) && !fieldAt(path).error)
  return {
    ...last,
    data: withFields(content, opened, (path) => parseExact(fieldAt(path).text)).asset.data,
    closed: [...envelopes.keys()].filter((path) => !opened.includes(path)),
    envelopes,
    readers: await keptReaders(last, envelopes)
  }
}

const isClosed = (revision, name) => revision.closed.some((path) => isWithin(path, name))

function addInput (name) {
  const input = make('input', { autocomplete: 'off' })
  Object.assign(input.dataset, { field: name, types: '' })
  at('class-data').append(make('label', {}, make('bdi', {}, visible(name)), input))
  return input
}

/** An `input` would drop line breaks. */
function asTextarea (input) {
  if (input.tagName !== 'INPUT') return input
  const area = make('textarea', { rows: 3, spellcheck: false })
  Object.assign(area.dataset, input.dataset)
  input.replaceWith(area)
  return area
}

const emptinessOf = (input) => input.parentElement.querySelector('.emptiness select')

/** An optional field that may be null has two ways of being empty. */
function offerEmptiness (input, value) {
  const options = [new Option('null', 'null'), new Option('leave out', 'absent')]
  const chooser = make('select', { ariaLabel: `If ${visible(input.dataset.field)} is empty` }, ...options)
  chooser.value = chooser.dataset.shown = value === undefined ? 'absent' : 'null'
  input.after(make('small', { className: 'emptiness' }, 'If empty: ', chooser))
}

function show (given, revision) {
  const name = given.dataset.field
  const value = isClosed(revision, name) ? undefined : memberOf(revision.data, name)
  const isChoice = given.tagName === 'SELECT'
  offerTypes(given, value)
  const text = value === null ? '' : isChoice || given.dataset.type === 'json' ? exact(value) : plain(value)
  const input = /[\n\r]/.test(text) || text.length > 80 ? asTextarea(given) : given
  if (isChoice && Array.from(input.options).every((it) => it.value !== text)) input.append(new Option(visible(plain(value ?? '')), text))
  input.value = text
  // A field whose schema has another type by now is read from its text again.
  const isStale = value !== undefined && value !== null && !isChoice && input.dataset.types === undefined && TEXTS.includes(input.dataset.type) !== (typeof value === 'string')
  input.toggleAttribute('data-stale', isStale)
  Object.assign(input.dataset, { shown: input.value, shownType: input.dataset.type })
  emptinessOf(input)?.parentElement.remove()
  if (input.dataset.nullable === 'optional' && !isClosed(revision, name)) offerEmptiness(input, value)
  if (!isChoice) input.placeholder = !emptinessOf(input) && (value === null || (text && input.dataset.nullable)) ? 'null' : ''
  // The validators know best what is missing.
  input.required = false
  input.parentElement.querySelector('.sealing-note')?.remove()
  const readers = (kind) => [...new Set([...revision.readers].filter(([path]) => isWithin(path, name)).flatMap(([, it]) => it[kind]))].join(', ')
  const doubt = readers('doubtful') && ` No reader has signed the grant for ${readers('doubtful')}: to keep such a key, name it under “Seal fields”.`
  if (isClosed(revision, name)) {
    const removal = make('input', { type: 'checkbox', ariaLabel: `Remove ${visible(name)}` })
    input.after(make('small', { className: 'sealing-note' }, 'Sealed. Open it, type a new value, or remove it: ', removal, doubt))
  } else if (readers('kept')) {
    input.after(make('small', { className: 'sealing-note' }, `It stays sealed for ${readers('kept')}.`, doubt))
  }
}

const isRemoved = (input) => Boolean(input.parentElement.querySelector('.sealing-note input')?.checked)
const chosenEmptiness = (input) => emptinessOf(input)?.value === emptinessOf(input)?.dataset.shown ? undefined : emptinessOf(input).value
const isEdited = (input) => input.value !== input.dataset.shown || isRemoved(input) || Boolean(input.value ? chosenType(input) : chosenEmptiness(input))
const isNullIfEmpty = (input) => input.dataset.nullable === 'required' || emptinessOf(input)?.value === 'null'

/** Shows a revision, and keeps what the clerk has typed on top of it. */
function fill (revision) {
  const typed = base ? inputs().filter(isEdited).map((it) => ({ name: it.dataset.field, text: it.value, type: it.dataset.types === undefined ? undefined : it.dataset.type, emptiness: emptinessOf(it)?.value, isRemoved: isRemoved(it) })) : []
  for (const name of Object.keys(revision.data)) if (!inputOf(name)) addInput(name)
  for (const input of inputs()) show(input, revision)
  for (const { name, text, type, emptiness, isRemoved } of typed) {
    inputOf(name).value = text
    if (type) chooseType(inputOf(name), type)
    if (emptiness && emptinessOf(inputOf(name))) emptinessOf(inputOf(name)).value = emptiness
    const removal = inputOf(name).parentElement.querySelector('.sealing-note input')
    if (removal) removal.checked = isRemoved
  }
  base = revision
  at('revision').textContent = revision.revision
  at('sealed-fields').hidden = revision.closed.length === 0
}

/** The whole data of the next revision. */
function typedData () {
  const data = new Map(Object.entries(base.data))
  for (const input of inputs()) {
    const name = input.dataset.field
    const isEmptied = isEdited(input) && (isRemoved(input) || !input.value.trim())
    if (isEmptied && isNullIfEmpty(input)) data.set(name, null)
    else if (isEmptied) data.delete(name)
    else if (isEdited(input) || 'stale' in input.dataset) data.set(name, readField(input))
    else if (isClosed(base, name)) throw new Error(`${visible(name)} is sealed: open it with a reader file, type a new value, or remove it.`)
  }
  return Object.fromEntries(data)
}

function sealOf (data, readersByPath) {
  const hasValue = (path) => path.split('.').slice(1).reduce((it, name) => it?.[name], data) !== undefined
  const seal = chosenSeal(at('edit').elements)
  for (const [path, { kept }] of readersByPath) {
    // A new value of another shape must not leave the seal behind.
    const [, name] = path.split('.')
    const sealed = !hasValue(path) && base.closed.includes(path) && typeof data[name] !== 'object' ? `data.${name}` : path
    if (hasValue(sealed)) seal[sealed] = [...seal[sealed] ?? [], ...kept]
  }
  return seal
}

/** Says what somebody else has changed, and puts the clerk's edits on top of that. She saves again if she agrees. */
function showConflict (last) {
  const former = base
  const cell = (revision, name) => isClosed(revision, name) ? '(sealed)' : plain(memberOf(revision.data, name))
  const names = [...new Set([former, last].flatMap((it) => Object.keys(it.data)))]
  const changed = names.filter((name) => exact(memberOf(former.data, name)) !== exact(memberOf(last.data, name)))
  const row = (tag, cells) => make('tr', {}, ...cells.map((it) => make(tag, {}, make('bdi', {}, visible(it)))))
  const rows = changed.map((name) => {
    const input = inputOf(name)
    const isOwn = Boolean(input && isEdited(input))
    const own = input?.selectedOptions?.[0]?.text ?? input?.value
    return Object.assign(row('td', [name, cell(former, name), cell(last, name), isOwn ? own || (isNullIfEmpty(input) ? 'null' : '(removed)') : '']), { className: isOwn ? 'both' : '' })
  })
  fill(last)
  at('conflict').replaceChildren(
    make('h2', {}, 'Not saved: the record has changed'),
    make('p', {}, `You began with revision ${former.revision}. Revision ${last.revision} was written by `, make('code', {}, last.signers.join(', ')), '.'),
    rows.length > 0 ? make('table', { className: 'changes' }, make('thead', {}, row('th', ['Field', 'Before', 'Now', 'Yours'])), make('tbody', {}, ...rows)) : '',
    make('p', {}, 'The form has that revision now, with your edits on top. Check it, and save again.')
  )
  at('conflict').hidden = false
  at('conflict').focus()
}

const statusLink = (id) => make('a', { href: url(`explorer/transactions/${id}`) }, 'See what becomes of it.')

function waiting (id) {
  at('edit').querySelector('.outcome').replaceChildren('There is no decision yet. This page sends the same revision again until there is one. ', statusLink(id))
}

async function save () {
  const key = loadedKey()
  if (!key) throw new Error('Load your key file first.')
  const data = typedData()
  const metadata = readFields(at('class-metadata'))
  if (!inputs().some(isEdited) && Object.keys(chosenSeal(at('edit').elements)).length === 0) throw new Error('Nothing is changed.')
  const { revision } = base
  // The typed data lacks a sealed field only if the clerk has removed it.
  const remove = [...base.readers.keys()]
  // A grant may be newer than the form.
  const seal = sealOf(data, await keptReaders(base, base.envelopes))
  await changeRecord(client, checkedUpdate({ record, revision, data, metadata, remove, seal }), [key]).catch((error) => {
    if (error.name !== 'OutcomeUnknown') throw error
    return deliver(error.transaction, { waiting }, true)
  })
  at('conflict').hidden = true
  // The revision is committed, whether or not the next one can be prepared.
  await readRevision().then((last) => {
    base = undefined
    fill(last)
  }, () => {})
  return revision + 1
}

/** Runs an action of the form, and shows its outcome. */
async function attempt (action) {
  const outcome = at('edit').querySelector('.outcome')
  // What is typed meanwhile would be neither saved nor kept.
  at('save').disabled = at('class-data').disabled = true
  outcome.classList.remove('failed')
  outcome.textContent = 'Waiting for the federation…'
  try {
    outcome.replaceChildren(...await action())
  } catch (error) {
    outcome.classList.add('failed')
    outcome.textContent = inWords(error)
    if (error.undecided) outcome.append(' An earlier attempt may have arrived. ', statusLink(error.undecided))
  }
  at('save').disabled = at('class-data').disabled = false
}

async function saveOrCompare () {
  try {
    return [`Saved as revision ${await save()}. `, link('See the record.')]
  } catch (error) {
    if (!['REVISION_CONFLICT', 'DOUBLE_SPEND', 'NUMBER_TAKEN'].includes(error.code)) throw error
    const last = await readRevision()
    if (last.revision === base.revision) throw error
    showConflict(last)
    const isOwn = last.signers.includes(loadedKey()?.publicKey)
    throw new Error(isOwn ? 'Not saved: the record was changed with your key, in another tab or program.' : 'Not saved: somebody else has changed the record.')
  }
}

async function openSealed () {
  const [file] = at('reader-file').files
  readerKeys = await readerKeysIn(file).finally(() => { at('reader-file').value = '' })
  const last = await readRevision()
  if (last.revision === base.revision) fill(last)
  else showConflict(last)
  if (base.closed.length > 0) throw new Error(`This reader file does not open ${visible(base.closed.join(', '))}.`)
  return ['The sealed fields are open.']
}

async function start () {
  if (!globalThis.crypto?.subtle) throw new Error('Browsers sign only on pages with HTTPS, or on this computer itself.')
  chooseKey()
  fill(await readRevision())
  at('add-field').addEventListener('click', () => {
    const name = at('new-field').value.trim()
    if (!name) return
    if (!inputOf(name)) show(addInput(name), base)
    at('new-field').value = ''
    inputOf(name).focus()
  })
  at('new-field').addEventListener('keydown', (event) => {
    if (event.key !== 'Enter') return
    // It would send the form.
    event.preventDefault()
    at('add-field').click()
  })
  at('reader-file').addEventListener('change', () => attempt(openSealed))
  at('edit').addEventListener('submit', (event) => {
    event.preventDefault()
    attempt(saveOrCompare)
  })
  at('editor').hidden = false
}

start().catch((error) => {
  at('unsupported').textContent = inWords(error)
  at('unsupported').hidden = false
})
