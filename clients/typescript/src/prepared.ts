import {
  allOf,
  canInclude,
  canSpend,
  conditionOf,
  type Details,
  detailsOf,
  fulfillmentOf,
  keysOf,
  type Signatures,
} from './conditions.js'
import { InvalidAnswer, PaymentError } from './errors.js'
import { canonical, copiedObject, parseExact } from './json.js'
import { bareKey, type PublicKey, type Signer, SigningKey, signatureFor, signerIn } from './keys.js'
import { Signed } from './signed.js'
import { type Terms, withTerms } from './terms.js'
import {
  bodyOf,
  hashOf,
  idOf,
  outputOf,
  type Share,
  type Transaction,
  type Unspent,
  withMessages,
} from './transaction.js'

export interface Contents {
  shares: readonly Share[]
  metadata?: object | null
  terms?: Terms
}

/** A transaction that collects signatures. It needs no validator. Its text is that of `cairn tx prepare`. */
export class Prepared {
  readonly fields: Readonly<Transaction<Details>>
  readonly terms: Readonly<Terms>
  readonly #inputs

  /** Reads the text of `toText`, and verifies its signatures. */
  constructor(text: string) {
    this.fields = parseExact(text) as Transaction<Details>
    if (this.fields?.id !== null) throw new InvalidAnswer('not a prepared transaction: its id must be null')
    this.terms = this.fields.metadata?.$cairn ?? {}
    this.#inputs = withMessages(this.fields).map(({ input, message }) => {
      const signatures: Signatures = new Map()
      const condition = conditionOf(input.fulfillment, signatures)
      for (const [key, signature] of signatures) checkSignature(signature, message, key)
      return { input, message, condition, signatures }
    })
  }

  static create(data: object | null, keys: PublicKey[], contents: Contents): Prepared {
    const issuers = keys.map(bareKey)
    const inputs = [{ fulfillment: detailsOf(allOf(issuers)), fulfills: null, owners_before: issuers }]
    return build({ operation: 'CREATE', asset: { data }, inputs }, contents)
  }

  static transfer(asset: string, spent: readonly Omit<Unspent, 'amount'>[], contents: Contents): Prepared {
    const inputs = spent.map(({ to, owners = keysOf(to), output: { transaction_id, output_index } }) => ({
      fulfillment: detailsOf(to),
      fulfills: { transaction_id, output_index },
      owners_before: owners,
    }))
    return build({ operation: 'TRANSFER', asset: { id: asset }, inputs }, contents)
  }

  /** The hash that no signature changes. */
  get bodyHash(): string {
    return hashOf(bodyOf(this.fields))
  }

  /** Signs every input that names one of these keys. */
  async sign(...signers: Signer[]): Promise<this> {
    for (const { condition, message, signatures } of this.#inputs) {
      for (const signer of signers.filter((it) => keysOf(condition).includes(it.publicKey))) {
        const signature = await signatureFor(signer, message.slice())
        if (!(signer instanceof SigningKey)) checkSignature(signature, message, signer.publicKey)
        signatures.set(signer.publicKey, signature)
      }
    }
    return this
  }

  /** Adds the signatures of another copy. Anybody can sign for an address, so its own signature stays. */
  combine(other: Prepared): this {
    if (other.bodyHash !== this.bodyHash) throw new InvalidAnswer('these are different transactions')
    for (const [at, { signatures }] of this.#inputs.entries()) {
      for (const [key, signature] of other.#inputs[at]?.signatures ?? []) {
        // Another signer's key follows the 64 bytes of its signature.
        const [kept, added] = [signatures.get(key) ?? signature, signature].map((it) => it.slice(64).join())
        if (kept && added && kept !== added) {
          const remedy = 'leave out the copy that its present signer has not signed'
          throw new InvalidAnswer(`the copies have signatures for ${key} by two other keys: ${remedy}`)
        }
        if (kept || !added) signatures.set(key, signature)
      }
    }
    return this
  }

  /** The keys that can add a signature that it lacks. */
  missing(): PublicKey[] {
    const open = this.#inputs.filter((it) => !canSpend(it.condition, [...it.signatures.keys()]))
    const keys = open.flatMap((it) => keysOf(it.condition).filter((key) => !it.signatures.has(key)))
    return [...new Set([...keys, ...this.#missingForPayer()])]
  }

  #missingForPayer(): PublicKey[] {
    const payer = this.terms.idempotency?.payer
    if (!payer || this.#inputs.some((it) => canInclude(it.condition, [...it.signatures.keys()], payer))) return []
    const input = this.#inputs.find((it) => it.signatures.has(payer))
    if (!input) return [payer]
    // The payer has signed, but within a threshold that lacks signatures.
    return keysOf(input.condition).filter((key) => !input.signatures.has(key))
  }

  /** Throws `SIGNATURE_MISSING` while signatures are missing. */
  signed(): Signed {
    const missing = this.missing().join(', ')
    if (missing) throw new PaymentError(`these keys have not signed: ${missing}`, { code: 'SIGNATURE_MISSING' })
    const payer = this.terms.idempotency?.payer
    const inputs = this.#inputs.map((it) => ({
      ...it.input,
      fulfillment: fulfillmentOf(it.condition, it.signatures, payer),
    }))
    const fields = { ...this.fields, inputs }
    return new Signed(canonical({ ...fields, id: idOf(fields) }, 'written'))
  }

  /** The text that the next owner signs. */
  toText(): string {
    const inputs = this.#inputs.map((it) => ({ ...it.input, fulfillment: detailsOf(it.condition, it.signatures) }))
    return canonical({ ...this.fields, inputs }, 'written')
  }
}

function build(head: Partial<Transaction>, { shares, metadata, terms }: Contents): Prepared {
  const rest = {
    id: null,
    version: '2.0',
    metadata: withTerms(copiedObject('metadata', metadata), terms),
    outputs: shares.map(outputOf),
  }
  return new Prepared(canonical({ ...head, ...rest }, 'written'))
}

function checkSignature(signature: Uint8Array, message: Uint8Array, key: PublicKey): void {
  if (signerIn(signature, message, key)) return
  throw new InvalidAnswer(`the signature by ${key} is not one of this transaction`, { code: 'SIG_INVALID' })
}
