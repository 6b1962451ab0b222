// Statements that a repetition finds again.
import type { Api } from './api.js'
import { type Create, checkedSubject, creationOf } from './create.js'
import { InvalidAnswer } from './errors.js'
import { withoutTerms } from './fields.js'
import { canonical } from './json.js'
import type { Signer } from './keys.js'
import { OF_CREATIONS, ownOptions } from './options.js'
import type { Page } from './pages.js'
import { sendNamed } from './payer.js'
import { Prepared } from './prepared.js'
import type { Reads } from './reads.js'
import type { Sent } from './sending.js'
import { idempotencyKey, type Subject } from './terms.js'
import type { Wallet } from './wallet.js'

export interface Statement extends Create {
  /** If the last statement of these keys about the subject is equal and stands, the call returns that one. */
  once?: boolean
}

export async function attest(
  wallet: Wallet,
  about: Subject,
  given: Statement,
  signers: [Signer, ...Signer[]],
): Promise<Sent> {
  const { once, ...content } = ownOptions(given, [...OF_CREATIONS, 'once'])
  const [{ client }, statement] = [wallet, { ...content, about: checkedSubject(about) }]
  if (!once || content.idempotencyKey !== undefined) return wallet.create(statement)
  const keyed = await creationOf(client, statement, [...new Set(signers.map((it) => it.publicKey))], signers[0])
  const clear = new Prepared(canonical(withoutTerms(keyed.clear.fields, 'idempotency'), 'written'))
  let sent = await sendNamed(client, { ...keyed, clear }, signers)
  // Erased data is never sent again.
  while (sent.resubmitted && !(await client.transaction(sent.id)).erased) {
    if (!(await revocation(client, sent.id))) return asLatest(wallet, statement, sent)
    sent = await wallet.create({ ...statement, idempotencyKey: `the statement after ${sent.id}` })
  }
  return sent
}

/** The only transfer that a statement can have. */
export async function revocation(client: Reads, statement: string): Promise<string | undefined> {
  await client.currentHeight()
  for await (const { id } of client.history(statement)) if (id !== statement) return id
  return undefined
}

/** After "passed" and "failed", a second "passed" is a new event. Its key names the statement before it. */
async function asLatest(wallet: Wallet, statement: Create & { about: Subject }, equal: Sent): Promise<Sent> {
  const { client, publicKey: issuer } = wallet
  const query = { about: Object.values(statement.about)[0], issuer, sort: '-height', limit: 2 }
  const [last, before] = (await client.get<Page<Api['Attestation']>>('statements', query)).items
  if (!last) throw new InvalidAnswer(`the list of statements lacks ${equal.id}`)
  if (last.id === equal.id) return equal
  const after = ({ id }: Api['Attestation']) => `the statement ${equal.id} after ${id}`
  const used = last.revoked ? undefined : (await client.transaction(last.id)).terms.idempotency?.key
  const isRepeated = before && used === idempotencyKey(issuer, after(before)).key
  return wallet.create({ ...statement, idempotencyKey: after(isRepeated ? before : last) })
}
