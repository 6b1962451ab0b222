// What the tests share. test.sh sets the environment.
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { promisify } from 'node:util'
import { Client, OutcomeUnknown, SigningKey, Transient, Wallet } from 'cairn-client'
import { writeKeyFile } from 'cairn-client/node'

export const urls = process.env.CAIRN_URL.split(',')
/** The first port after those of the federation. */
export const sparePort = Number(new URL(urls[0]).port) + 40
export const client = new Client(urls, { retries: 100 })
export const genesis = readFileSync('cairn-dev/genesis.json', 'utf8')
export const until = Date.now() + 3_600_000

export const run = async (program, ...args) => (await promisify(execFile)(program, args)).stdout
export const cairn = (line) => run(process.env.CAIRN, ...line.split(' '))
export const newOwner = () => SigningKey.generate().publicKey

/** A new key with its file, and a new asset with outputs of these amounts. */
export async function account(...amounts) {
  const key = SigningKey.generate()
  const [wallet, owner, file] = [new Wallet(client, key), key.publicKey, `${key.publicKey}.key`]
  await writeKeyFile(file, key)
  const shares = amounts.map((amount) => ({ to: owner, amount }))
  const { asset } = await repeated(() => wallet.create({ shares, idempotencyKey: 'account' }))
  return { key, wallet, owner, file, asset }
}

/** Repeats a call that has an idempotency key, as an application does. */
export async function repeated(call, times = 20) {
  try {
    return await call()
  } catch (error) {
    if (times > 0 && (error instanceof OutcomeUnknown || error instanceof Transient)) return repeated(call, times - 1)
    throw error
  }
}

export const problem = (status, code, headers) => Response.json({ code }, { status, headers })

/** A client whose responses pass through `change`, which returns nothing to keep one. It has seen what `of` has. */
export function through(change, roots = urls, of = client) {
  const changed = async (url, init) => {
    const response = await fetch(url, init)
    return (await change({ ...init, url, response })) ?? response
  }
  const faulty = new Client(roots, { fetch: changed, retries: 100 })
  faulty.advanceTo(of.seenHeight)
  return faulty
}
