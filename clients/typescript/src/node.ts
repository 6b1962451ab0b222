// The parts that need Node.js: key files and private CAs.
import { readFile, writeFile } from 'node:fs/promises'
import type { Settings } from './http.js'
import { SigningKey } from './keys.js'

/** Reads a file of `cairn key new`. */
export async function readKeyFile(path: string | URL): Promise<SigningKey> {
  return SigningKey.fromText(await readFile(path, 'utf8'))
}

/** Writes a file that only its owner can read. It never replaces one. */
export async function writeKeyFile(path: string | URL, key: SigningKey): Promise<void> {
  await writeFile(path, key.toText(), { flag: 'wx', mode: 0o600, flush: true })
}

/** A `fetch` for the settings of a client. It trusts the CA certificates in this PEM text instead of the public ones. */
export function fetchWithCa(pem: string): NonNullable<Settings['fetch']> {
  if (!pem.includes('-----BEGIN CERTIFICATE-----')) throw new TypeError('the text has no certificate in PEM')
  const loaded = import('undici').then(({ Agent, fetch }) => ({
    fetch,
    dispatcher: new Agent({ connect: { ca: pem } }),
  }))
  return async (url, init) => {
    const { fetch, dispatcher } = await loaded
    return (await fetch(url, { ...(init as object), dispatcher })) as unknown as Response
  }
}
