// The client library as the pages use it, and the reader keys of this browser.

import { Http, ReaderKeys, Reads } from './library.min.js'
import { url } from './payments.js'

const STORED = 'cairn-reader-keys'

/** It reads from this server, with the cookie of a person who has signed in. */
export const client = new Reads(Http.of(url(''), {}))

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
