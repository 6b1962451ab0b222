// The parts that need Node.js: key files and private CAs.
import { appendFile, readFile, writeFile } from 'node:fs/promises'
import type { Settings } from './http.js'
import { SigningKey } from './keys.js'
import { ReaderKeys } from './reader-keys.js'

/** Reads a file of `cairn key new`. */
export async function readKeyFile(path: string | URL): Promise<SigningKey> {
  return SigningKey.fromText(await readFile(path, 'utf8'))
}

/** Writes a file that only its owner can read. It never replaces one. */
export async function writeKeyFile(path: string | URL, key: SigningKey): Promise<void> {
  await writeFile(path, key.toText(), { flag: 'wx', mode: 0o600, flush: true })
}

/** Reads a file of `cairn reader publish`. */
export async function readReaderFile(path: string | URL): Promise<ReaderKeys> {
  return ReaderKeys.fromText(await readFile(path, 'utf8'))
}

/** Adds a new secret to a file, which may be new. Returns all its keys, once they are on the disk. */
export async function addReaderKey(path: string | URL): Promise<ReaderKeys> {
  // A further line would damage a file of another kind.
  const earlier = await readReaderFile(path).catch((error) =>
    error.code === 'ENOENT' ? undefined : Promise.reject(error),
  )
  const text = ReaderKeys.generate().toText()
  await appendFile(path, earlier ? text.replace(/^#.*/, '') : text, { mode: 0o600, flush: true })
  return readReaderFile(path)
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
