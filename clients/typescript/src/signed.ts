import type { Api } from './api.js'
import { signatureIn } from './conditions.js'
import { InvalidAnswer, PaymentError } from './errors.js'
import { parseExact, type Spelling } from './json.js'
import { type PublicKey, signerIn } from './keys.js'
import { paidAsset, type Terms } from './terms.js'
import { bodyOf, hashOf, idOf, sharesOf, type Transaction, type Unspent, withMessages } from './transaction.js'

const BYTES_MAX = 65_536

/** A signed transaction. Its text is stored and sent unchanged: `JSON.stringify` would respell its numbers. */
export class Signed {
  readonly text: string
  readonly id: string
  /** The asset that it creates, issues or transfers. */
  readonly asset: string
  readonly fields: Readonly<Transaction<string>>
  readonly terms: Readonly<Terms>
  /** Present if its data was erased. Its id and its signatures cannot be checked then. */
  readonly erased?: Pick<Api['Erased'], 'erasure' | 'height' | 'time_ms'>
  readonly #spelling: Spelling

  /** Checks that the id is the hash of the text. */
  constructor(text: string | Uint8Array, { allowsErased = false } = {}) {
    this.text = typeof text === 'string' ? text : new TextDecoder('utf-8', { fatal: true }).decode(text)
    this.fields = parseExact(this.text) as Transaction<string>
    this.id = this.fields?.id ?? ''
    const hasData = this.fields?.asset?.data || Object.keys(this.fields?.metadata ?? {}).some((it) => it !== '$cairn')
    if (allowsErased && !hasData) this.erased = Object(this.fields).erased
    const spelling = (['python', 'written'] as const).find((it) => this.erased || idOf(this.fields, it) === this.id)
    if (!spelling) throw new InvalidAnswer('the id is not the hash of the transaction', { code: 'TX_ID_MISMATCH' })
    this.#spelling = spelling
    this.terms = this.fields.metadata?.$cairn ?? {}
    this.asset = this.fields.asset?.id ?? paidAsset(this.terms) ?? this.id
  }

  /** The hash that no signature changes. */
  get bodyHash(): string {
    return hashOf(bodyOf(this.fields, this.#spelling))
  }

  /** Whether an input has a valid signature of this key itself. */
  isSignedBy(key: PublicKey): boolean {
    return this.signerFor(key) === key
  }

  /** The key that has validly signed an input in the place of an address. Only a commit shows that another key may. */
  signerFor(address: PublicKey): PublicKey | undefined {
    for (const { input, message } of withMessages(this.fields, this.#spelling)) {
      const signer = signerIn(signatureIn(input.fulfillment, address), message, address)
      if (signer) return signer
    }
    return undefined
  }

  output(index: number): Unspent {
    const share = sharesOf(this.fields)[index]
    if (!share) throw new PaymentError(`transaction ${this.id} has no output ${index}`, { code: 'INPUT_NOT_FOUND' })
    const owners = this.fields.outputs[index]?.public_keys
    return { ...share, owners, output: { transaction_id: this.id, output_index: index } }
  }
}

/** Checks the size and the names in data and metadata, as a validator does. */
export function checkLimits({ text, fields }: Signed): void {
  const { length } = new TextEncoder().encode(text)
  if (length > BYTES_MAX)
    throw new PaymentError(`a transaction has at most ${BYTES_MAX} bytes, not ${length}`, { code: 'TX_TOO_LARGE' })
  const { $cairn: _, ...metadata } = fields.metadata ?? {}
  checkNames([fields.asset, metadata])
}

function checkNames(value: unknown): void {
  const name = namesIn(value).find((it) => it.toLowerCase().startsWith('$cairn'))
  if (name === undefined) return
  throw new PaymentError(`the key ${JSON.stringify(name)} begins with $cairn, which is reserved`, { code: 'KEY_NAME' })
}

/** The names of the members at any depth. */
function namesIn(value: unknown): string[] {
  if (typeof value !== 'object') return []
  return Object.entries(value ?? {}).flatMap(([name, it]) => [name, ...namesIn(it)])
}
