// The client library as the pages use it, and the reader keys of this browser.

import { Http, ReaderKeys, Reads } from './library.min.js'
import { url } from './payments.js'

const STORED = 'cairn-reader-keys'
const FILE_BYTES_MAX = 1 << 20

/** The API takes no write with a cookie, so a transaction goes to the route of the pages. */
async function send (address, request) {
  if (!request.body) return fetch(address, request)
  const answer = await fetch(address.replace(url('api/v2/transactions'), url('explorer/transactions')), request)
  const detail = 'Writing needs an API key or token with that right: sign in first.'
  // That route denies with a page.
  return [401, 403].includes(answer.status) ? Response.json({ detail }, { status: answer.status }) : answer
}

/** It uses this server, with the cookie of a person who has signed in. */
export const client = new Reads(Http.of(url(''), { fetch: send }))

export const readerKeysIn = async (file) => ReaderKeys.fromText(await file.slice(0, FILE_BYTES_MAX).text())

export function storedReaderKeys () {
  const text = localStorage.getItem(STORED)
  return text ? ReaderKeys.fromText(text) : undefined
}

/** Adds a secret. The earlier ones stay, because they open the fields that were sealed for them. */
export function addReaderKey () {
  const keys = storedReaderKeys()?.rotated() ?? ReaderKeys.generate()
  localStorage.setItem(STORED, keys.toText())
  return keys
}
