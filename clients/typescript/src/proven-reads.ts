// A certified read replaces the second validator that would confirm an answer.
import { Answer } from './answer.js'
import type { Api } from './api.js'
import { fetchCertified } from './certified.js'
import { InvalidAnswer } from './errors.js'
import type { ApiRequest, Http } from './http.js'
import { canonical, parseExact } from './json.js'
import { Trust } from './receipts.js'
import { HEDGE_AFTER_MS, within } from './waiting.js'

/** For reads from one validator, each of which a quorum of this chain has signed. */
export async function provenAt(http: Http, url: string, chain: string): Promise<Http> {
  if (!http.trust) await Promise.all(http.others(url).map((it) => checkChainAt(http.alone(it), chain)))
  const plain = http.alone(url, 1)
  const trust = http.trust ?? (await genesisOf(plain))
  const proven = http.alone(url)
  proven.state.relay = async (request: ApiRequest) => {
    // The current height has no proof, and only raises the height that the next proof must have.
    if (request.path === 'status' && Object(request.query).current) return plain.request(request)
    if (request.body) throw new InvalidAnswer(`${request.path} has no proof`)
    // An error without a proof, such as NOT_FOUND, must not pass for an answer.
    const read = await fetchCertified(plain, request.path, request.query ?? {}, { trust }).catch((cause) => {
      throw new InvalidAnswer(`${request.path} has no valid proof: ${cause}`, { cause })
    })
    const { chain_id, result, height } = read.proven
    if (chain_id !== chain) throw new InvalidAnswer(`the proof is of chain ${chain_id}, not of ${chain}`)
    const head = new Response(null, { status: result === null ? 404 : 200, headers: { 'cairn-height': `${height}` } })
    return new Answer(url, head, result ?? '{"code":"NOT_FOUND","detail":"a quorum has signed its absence"}')
  }
  return proven
}

/** A liar can invent a federation, but not against a node that still gives its status. */
async function checkChainAt(http: Http, chain: string): Promise<void> {
  const ended = new AbortController()
  const asked = http.withSignal(ended.signal).ask(http.url, { path: 'status' })
  const answer = await within(HEDGE_AFTER_MS, asked).finally(() => ended.abort())
  const named = answer instanceof Answer && answer.isSuccess && answer.json<Api['Status']>().chain_id
  if (named && named !== chain) throw new InvalidAnswer(`${http.url} has chain ${named}, not ${chain}`)
}

/** The id of a chain covers only its genesis. With a checkpoint or a recovery, a liar could name its own keys. */
async function genesisOf(http: Http): Promise<Trust> {
  const answer = await http.request({ path: 'trust' })
  if (!answer.isSuccess) throw answer.error()
  const { genesis } = Object(parseExact(answer.text))
  return new Trust(canonical({ format: 1, genesis, recoveries: [] }, 'written'))
}
