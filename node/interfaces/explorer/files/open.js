// Opens the sealed fields of a page. A chosen reader file is neither stored nor sent.

import { visible } from './fields.js'
import { client, readerKeysIn, storedReaderKeys } from './ledger.js'
import { open } from './library.min.js'

const closed = () => document.querySelectorAll('.sealed:not(.open)')

function show (field, text, isOpen) {
  if (field.classList.contains('open')) return
  field.classList.toggle('open', isOpen)
  field.querySelector('button').hidden = isOpen
  field.querySelector('.clear').replaceChildren(Object.assign(document.createElement('bdi'), { textContent: visible(text) }))
}

const fail = (field, error) => show(field, `Not opened: ${error.message}.`, false)

async function openAll (keys, isAsked) {
  const transactions = new Map()
  for (const field of closed()) {
    const { transaction, path } = field.dataset
    if (!transactions.has(transaction)) transactions.set(transaction, open(client, transaction, keys))
    try {
      const { value, text } = (await transactions.get(transaction))[path]
      show(field, typeof value === 'string' ? value : text, true)
    } catch (error) {
      if (isAsked || error.code === 'ENVELOPE_INVALID') fail(field, error)
    }
  }
}

const chooser = Object.assign(document.createElement('input'), { type: 'file' })
chooser.addEventListener('change', async () => {
  try {
    await openAll(await readerKeysIn(chooser.files[0]), true)
  } catch (error) {
    for (const field of closed()) fail(field, error)
  }
  chooser.value = ''
})

/** Handles the fields that are new on the page. */
function offer () {
  const buttons = Array.from(closed(), (field) => field.querySelector('button')).filter((it) => it.hidden)
  for (const button of buttons) {
    button.hidden = false
    button.addEventListener('click', () => globalThis.crypto?.subtle
      ? chooser.click()
      : fail(button.closest('.sealed'), new Error('browsers decrypt only on pages with HTTPS, or on this computer itself')))
  }
  const stored = buttons.length > 0 && storedReaderKeys()
  if (stored) openAll(stored, false)
}

offer()
document.addEventListener('refreshed', offer)
