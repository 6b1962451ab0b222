// Salt, sealed fields, reader keys and grants, for the page "Try it".

import { addReaderKey, client, storedReaderKeys } from './ledger.js'
import { bareKey, newGrants, nextPublication, Protection } from './library.min.js'
import { commit } from './payments.js'
import { offerSecret, READER_KEYS } from './session.js'

const listed = (input, separator) => (input?.value ?? '').split(separator).map((it) => it.trim()).filter(Boolean)

/** The readers of each field that a form names. */
export function chosenSeal ({ sealed, readers } = {}) {
  const [names, keys] = [listed(sealed, ','), listed(readers, /[\s,]/)]
  if (keys.length > 0 && names.length === 0) throw new Error('Name the fields to seal for these readers.')
  return Object.fromEntries(names.map((name) => [name, keys]))
}

/** Returns a function that salts a prepared transaction, and seals what the form and the class name. It fails if the ledger has to be upgraded. */
export function protection (inputs) {
  const seal = chosenSeal(inputs)
  return async (prepared) => (await Protection.of(client, prepared.fields, seal)).apply(prepared)
}

async function state (key, { data, terms }, progress) {
  const metadata = { $cairn: { chain: await client.chainForTerms(), ...terms } }
  return commit(key, { data, shares: [{ to: key.publicKey, amount: 1n }], metadata, protect: protection() }, progress)
}

/** Each call makes a further secret, which is stored before its key is published. */
export async function publish (key, progress) {
  return state(key, await nextPublication(client, key.publicKey, addReaderKey()), progress)
}

export async function grant (key, further, progress) {
  const keys = storedReaderKeys()
  if (!keys) throw new Error('Only a reader can add one, and this browser has no reader key.')
  const grants = await newGrants(client, further, keys, key.publicKey)
  if (grants.length === 0) throw new Error('You have added this reader already.')
  const reports = await Promise.all(grants.map((grant) => state(key, { data: { grant }, terms: { about: { key: bareKey(further.to) } } }, progress)))
  return reports.at(-1)
}

export const offerReaderFile = (link) => offerSecret(link, READER_KEYS, storedReaderKeys()?.toText())
