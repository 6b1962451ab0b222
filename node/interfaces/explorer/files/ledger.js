// The client library as the pages use it, and the reader keys of this browser.

import { Http, ReaderKeys, Reads } from './library.min.js'
import { checkSession, keepSecret, READER_KEYS, secret, url } from './session.js'

const FILE_BYTES_MAX = 1 << 20

/** The API takes no write with a cookie, so a transaction goes to the route of the pages. */
async function send (address, request) {
  checkSession()
  if (!request.body) return fetch(address, request)
  const answer = await fetch(address.replace(url('api/v2/transactions'), url('explorer/transactions')), request)
  const detail = 'Writing needs an API key or token with that right: sign in first.'
  // That route denies with a page.
  return [401, 403].includes(answer.status) ? Response.json({ detail }, { status: answer.status }) : answer
}

/** It uses this server, with the cookie of a person who has signed in. */
export const client = new Reads(Http.of(url(''), { fetch: send }))

/** The library and the API word these for programs. */
const WORDS = {
  KEY_REPLACED: 'This key was replaced, and signs nothing any more. Load the key file of its successor.',
  KEY_NOT_SUCCESSOR: 'This key does not sign for the address in its file. Load the key file of the present successor, or finish `cairn key replace`.',
  NOT_OWNER: 'Your key does not own this record, or the record is in escrow. Load the key file of its owner.',
  RECORD_EDITOR: 'Your key is no editor of this class. Load the key file of an editor.'
}

/** The message of an error as a sentence for people, without a URL or a code. */
export function inWords (error) {
  if (Object.hasOwn(WORDS, error.code ?? '')) return WORDS[error.code]
  if (error.name === 'Transient' && !error.code) return 'This validator does not answer, and nothing was written. Try again.'
  const text = error.message.replaceAll(new RegExp(`${client.http.url.replace(/\W/g, '\\$&')}: \\w+: `, 'g'), '')
  // The name of a field, and a key, keep their case.
  const start = error.name === 'Error' ? text : text.replace(/^[a-z]+ /, (word) => word[0].toUpperCase() + word.slice(1))
  return /[.?]$/.test(start) ? start : `${start}.`
}

export const readerKeysIn = async (file) => ReaderKeys.fromText(await file.slice(0, FILE_BYTES_MAX).text())

export function storedReaderKeys () {
  const text = secret(READER_KEYS)
  return text ? ReaderKeys.fromText(text) : undefined
}

/** Adds a secret. The earlier ones stay, because they open the fields that were sealed for them. */
export function addReaderKey () {
  const keys = storedReaderKeys()?.rotated() ?? ReaderKeys.generate()
  keepSecret(READER_KEYS, keys.toText())
  return keys
}
