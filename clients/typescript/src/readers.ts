// The keys that readers publish. No validator can substitute one, or hide a rotation alone.
import { bytesToHex, utf8ToBytes } from '@noble/hashes/utils.js'
import { InvalidAnswer, SealError, unlessPruned } from './errors.js'
import { route } from './http.js'
import { canonical } from './json.js'
import { bareKey, keyBytes, type PublicKey } from './keys.js'
import type { ReaderKeys } from './reader-keys.js'
import { agreed, currentIfAbsent, Reads } from './reads.js'
import { isSuccessor } from './successors.js'
import { randomSalt } from './terms.js'

/** A validator could invent publications without end. */
const ROTATIONS_MAX = 1000

export async function readerKey(client: Reads, reader: PublicKey): Promise<string> {
  const { key } = await lastPublished(new Reads(client.http.firstShard), bareKey(reader))
  if (key) return key
  throw new SealError(`${reader} has no reader key on this chain: it must publish one`, { code: 'NO_READER_KEY' })
}

/** The statement that publishes the newest key, or `undefined` if that is the current one. */
export async function nextPublication(client: Reads, reader: PublicKey, keys: ReaderKeys, replace = false) {
  const { number, key } = await lastPublished(client, reader, replace)
  if (key === keys.newest) return undefined
  if (key && !keys.has(key) && !replace) {
    const message = `these keys lack the published ${key}: use its file, or replace it if it is lost`
    throw new SealError(message, { code: 'OTHER_READER_KEY' })
  }
  const terms = { ...termsOf(await client.chainForTerms(), reader, number + 1), salt: randomSalt() }
  return { data: { reader_key: keys.newest }, terms }
}

/** An erased or pruned publication has no key. */
async function lastPublished(client: Reads, reader: PublicKey, mayBePruned = false) {
  keyBytes(reader)
  const chain = await client.chainId()
  const number = await agreed(client, `the reader key of ${reader}`, (at) => count(at, reader))
  if (number === 0) return { number }
  const read = (at: Reads) => published(client, at, chain, reader, number)
  // A signature is not enough, because it may be that of a replaced key.
  const key = agreed(client, `the reader key of ${reader}`, read, (it) => it ?? null)
  return { number, key: await (mayBePruned ? unlessPruned(key) : key) }
}

/** `client` asks one of the validators of `all`. */
async function published(all: Reads, client: Reads, chain: string, reader: PublicKey, number: number) {
  const found = await currentIfAbsent(client, async () =>
    (await client.http.read(pathOf(reader, number))).transaction(),
  )
  if (found.erased) return undefined
  const key = Object(found.fields.asset?.data).reader_key
  const hasTerms = canonical({ ...found.terms, ...termsOf(chain, reader, number) }) === canonical(found.terms)
  const signer = found.signerFor(reader)
  const isConfirmed = all.http.state.urls.length > 1
  if (!isConfirmed && signer && signer !== reader && !(await isSuccessor(client, chain, reader, signer)))
    throw new InvalidAnswer(`no replacement proves the signer of ${found.id}: add the URL of another node`)
  const isAlone = found.fields.inputs.every((it) => it.owners_before.join() === reader) && signer
  if (hasTerms && isAlone && typeof key === 'string' && /^[0-9a-f]{64}$/.test(key)) return key
  throw new InvalidAnswer(`${found.id} publishes no reader key of ${reader}`)
}

async function count(client: Reads, reader: PublicKey): Promise<number> {
  await client.currentHeight()
  for (let number = 0; number < ROTATIONS_MAX; number++) {
    const answer = await client.http.read(pathOf(reader, number + 1))
    if (answer.status === 404) return number
    if (!answer.isSuccess && !answer.isPruned) throw answer.error()
  }
  throw new InvalidAnswer(`${reader} has ${ROTATIONS_MAX} reader keys or more`)
}

function termsOf(chain: string, reader: PublicKey, number: number) {
  return { about: { key: reader }, chain, idempotency: { key: keyOf(number), payer: reader } }
}

function pathOf(reader: PublicKey, number: number): string {
  return route`idempotency-keys/${reader}/${keyOf(number)}`
}

function keyOf(number: number): string {
  return bytesToHex(utf8ToBytes('cairn/reader-key')) + number.toString(16).padStart(32, '0')
}
