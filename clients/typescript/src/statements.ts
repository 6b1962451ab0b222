// Statements that a repetition finds again.
import { type Create, checkedSubject, creationOf } from './create.js'
import { withoutTerms } from './fields.js'
import { canonical } from './json.js'
import type { Signer } from './keys.js'
import { OF_CREATIONS, ownOptions } from './options.js'
import { sendNamed } from './payer.js'
import { Prepared } from './prepared.js'
import type { Reads } from './reads.js'
import type { Sent } from './sending.js'
import type { Subject } from './terms.js'
import type { Wallet } from './wallet.js'

export interface Statement extends Create {
  /** While an equal statement of these keys stands, the call returns that one. */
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
  while (sent.resubmitted && (await revocation(client, sent.id)) && !(await client.transaction(sent.id)).erased)
    sent = await wallet.create({ ...statement, idempotencyKey: `the statement after ${sent.id}` })
  return sent
}

/** The only transfer that a statement can have. */
export async function revocation(client: Reads, statement: string): Promise<string | undefined> {
  await client.currentHeight()
  for await (const { id } of client.history(statement)) if (id !== statement) return id
  return undefined
}
