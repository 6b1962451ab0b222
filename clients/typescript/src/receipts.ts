// Receipts, which are verified on this machine against the caller's trust file.
import { base64 } from '@scure/base'
import { Answer } from './answer.js'
import type { Api } from './api.js'
import { hasCode, InvalidAnswer } from './errors.js'
import { load } from './generated/verifier.mjs'
import type { ApiRequest, Http } from './http.js'

export interface Receipt {
  proven: Api['Proof']
  /** Its file, which anyone with the trust file can verify offline. */
  text: string
}

/** The numbers of TX_DUPLICATE, BODY_DUPLICATE and EXPIRED. */
const FINAL_REFUSALS = [29, 50, 52]

let verifier: ReturnType<typeof load> | undefined

/** A trust file or a genesis. Get it from the federation's members, not from the validator that is asked. */
export class Trust {
  readonly #text: string

  constructor(file: string | Uint8Array) {
    this.#text = typeof file === 'string' ? file : new TextDecoder().decode(file)
  }

  get checkpoint(): number | undefined {
    return JSON.parse(this.#text).checkpoint?.height
  }

  /** What the receipt proves, which may be a refusal. Throws `InvalidAnswer` with the field that fails. */
  async verify(receipt: string | Uint8Array): Promise<Api['Proof']> {
    const { MODULE } = await import('./generated/module.js')
    verifier ??= load(base64.decode(MODULE))
    const verdict: Api['Verdict'] = (await verifier).verify(receipt, this.#text)
    if ('reason' in verdict) throw new InvalidAnswer(`invalid receipt: ${verdict.field}: ${verdict.reason}`, verdict)
    return verdict
  }
}

/** Asks one validator after the other for a valid receipt. A request with a body asks for a final outcome. */
export async function fetchReceipt(http: Http, request: ApiRequest, id: string, trust: Trust): Promise<Receipt> {
  const first = await http.request(request)
  const errors: unknown[] = []
  for (const url of [first.url, ...http.others(first.url)]) {
    const answer = url === first.url ? first : await http.ask(url, request)
    if (!(answer instanceof Answer)) continue
    try {
      if (!answer.isSuccess) throw answer.error()
      const proven = await trust.verify(answer.text)
      const isOpen = request.body && proven.refusal && !FINAL_REFUSALS.includes(proven.refusal.number)
      if (proven.transaction_id !== id || isOpen)
        throw new InvalidAnswer(`the receipt of ${url} does not prove the outcome of ${id}`)
      http.advanceTo(proven.height)
      return { proven, text: answer.text }
    } catch (error) {
      errors.push(error)
    }
  }
  throw errors.find((it) => hasCode(it, 'TX_NOT_DECIDED')) ?? errors[0]
}
