// Requests that obey Retry-After and change the validator.
import { Answer } from './answer.js'
import { ApiKeys, type KeySource, lackOfKeys, splitKey } from './api-keys.js'
import type { Client } from './client.js'
import { hasCode, InvalidAnswer, Transient } from './errors.js'
import { bareKey } from './keys.js'
import { checkOptions, ownMembers } from './options.js'
import type { Trust } from './receipts.js'
import { either, sleep } from './waiting.js'

export interface Settings {
  /**
   * The API keys or tokens as `URL=KEY,URL=KEY`, or a function that returns them for each request. Each is sent only to
   * its URL. A client with one URL also takes the bare key.
   */
  apiKey?: KeySource
  /** Lets a key go to an `http://` URL of another machine, in clear. */
  plaintext?: boolean
  /** Replaces the global `fetch`, for example by `fetchWithCa`. */
  fetch?: (url: string, init: RequestInit) => Promise<Response>
  /** The time for one validator to answer a read. The default is 30 seconds. */
  requestTimeoutMs?: number
  /** The same for a write. The default of 150 seconds is longer than the validator's own timeout. */
  decisionTimeoutMs?: number
  /** How often a request is repeated after an answer with `Retry-After`. The default is 5. */
  retries?: number
  /** Whether reads accept old data from a node that no quorum confirms. By default they fail with `NOT_CURRENT`. */
  stale?: boolean
  /** For the proofs that replace a second validator. The default is the genesis of the chain that a validator names. */
  trust?: Trust
}

/** A GET, or with a body a POST. */
export interface ApiRequest {
  path: string
  query?: object
  body?: string | ArrayBuffer
  /** Set for a POST that changes nothing, and has the timeout of a read. */
  isRead?: boolean
  /** Becomes true when an attempt may have had an effect that no response shows. */
  isLost?: boolean
  /** Becomes true when a validator denies it for lack of a valid credential. */
  isDenied?: boolean
}

interface State {
  urls: string[]
  keys: ApiKeys
  /** The URLs whose last response was a denial. They count as unreachable. */
  keyless?: Set<string>
  seenHeight: number
  /** The block of the last recovery: empty if there was none, and absent before the first answer. */
  recovery?: string
  /** How often the client has forgotten what it had read. */
  recoveries?: number
  /** The state of the client that asks through this one for the opinion of one validator. */
  parent?: State
  chain?: string
  /** A chain never returns to an earlier protocol. */
  protocol?: number
  /** The time of the last block in a status, when that was read, and its confirmation by two URLs. */
  blockTime?: { claimedMs: number; readAt: number; confirmedMs?: number }
  /** Gives a client of one validator whose reads are proven. A `Client` sets it, so that `Reads` needs no verifier. */
  provenAt?: (http: Http, url: string, chain: string) => Promise<Http>
  /** Answers in place of the validators. */
  relay?: (request: ApiRequest) => Promise<Answer>
  /** The `ledgerTimeMs` of the shard with a chain. A list of shards sets it. */
  timeOfShard?: (chain: string) => Promise<number>
  /** The clients of the other shards. A list of shards sets it. */
  otherShards?: (signal?: AbortSignal) => Client[]
  /** Makes a list of shards forget the homes of assets. */
  onRecovery?: () => void
  /** Its entry in a list of shards. The first shard has no `first`. */
  shard?: { name: string; chain?: string; first?: State }
}

const SETTINGS = ['apiKey', 'plaintext', 'fetch', 'requestTimeoutMs', 'decisionTimeoutMs', 'retries', 'stale', 'trust']

/** The codes with which Node.js fails before it sends anything. A browser gives no reason. */
const NOT_SENT = /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT|UNABLE_TO_VERIFY_LEAF_SIGNATURE)$|CERT/

export class Http {
  readonly #settings: Settings

  private constructor(
    /** Shared by all copies. Requests begin at the first URL. */
    readonly state: State,
    settings: Settings,
    readonly signal?: AbortSignal,
  ) {
    this.#settings = settings
  }

  /** `all` are the URLs of all shards, if this is the client of one. */
  static of(urls: string | readonly string[], settings: Settings, all = listedUrls(urls)): Http {
    checkOptions(settings, SETTINGS)
    const given = listedUrls(urls).map((it) => splitKey(it)[0])
    if (given.length === 0 || !given.every((it) => /^https?:\/\/[^?#@ ]+$/.test(it))) {
      throw new TypeError('each URL must be the root of an API, such as https://alice.example:9984')
    }
    // A validator that is listed twice would confirm its own word.
    const roots = new Set(given.map((it) => new URL(it).href.replace(/(\/api\/v2)?\/*$/, '')))
    const keys = new ApiKeys(settings.apiKey, all, settings.plaintext === true)
    // The caller's `fetch` may have a credential of its own, such as a cookie.
    const keyless = settings.fetch && !settings.apiKey && all.length === 1 ? undefined : new Set<string>()
    return new Http({ urls: [...roots], keys, keyless, seenHeight: 0 }, settings)
  }

  get url(): string {
    return this.state.urls[0] as string
  }

  /** Its URLs that deny it for lack of a valid credential. */
  get keylessUrls(): string[] {
    return this.state.urls.filter((it) => this.state.keyless?.has(it))
  }

  get requestTimeoutMs(): number {
    return this.#settings.requestTimeoutMs ?? 30_000
  }

  get acceptsOldData(): boolean {
    return this.#settings.stale === true
  }

  get trust(): Trust | undefined {
    return this.#settings.trust
  }

  /** The shard with the classes and the reader keys. Without shards it is this ledger. */
  get firstShard(): Http {
    const first = this.state.shard?.first
    return first ? new Http(first, this.#settings, this.signal) : this
  }

  withSignal(signal: AbortSignal): Http {
    return new Http(this.state, this.#settings, this.signal ? either(this.signal, signal) : signal)
  }

  /** For requests that several calls share, which the signal of one must not end. */
  withOnlySignal(signal: AbortSignal): Http {
    return new Http(this.state, this.#settings, signal)
  }

  /** For one attempt at one validator, whose answers change this state only if they name a recovery. */
  only(url: string, decisionTimeoutMs: number): Http {
    const state = { urls: [url], keys: this.state.keys, keyless: this.state.keyless, seenHeight: 0, parent: this.state }
    return new Http(state, { ...this.#settings, decisionTimeoutMs, retries: 0 }, this.signal)
  }

  /** For the opinion of one validator, whose answers change this state only if they name a recovery. */
  alone(url: string, retries = this.#settings.retries): Http {
    return new Http({ ...this.state, urls: [url], parent: this.state }, { ...this.#settings, retries }, this.signal)
  }

  /** The id was the word of one validator. After `CHAIN_MISMATCH` the next call asks another. */
  forgetChain(): void {
    this.state.chain = undefined
    this.state.protocol = undefined
    this.failOver(this.url)
  }

  others(url: string): string[] {
    return this.state.urls.filter((it) => it !== url)
  }

  /** Later requests try this validator last. */
  failOver(url: string): void {
    this.state.urls = [...this.others(url), url]
  }

  advanceTo(height: number): void {
    if (Number.isSafeInteger(height)) this.state.seenHeight = Math.max(this.state.seenHeight, height)
  }

  /** A read that sees all earlier writes and reads. */
  async read(path: string, given: { min_height?: number; certified?: boolean } = {}): Promise<Answer> {
    const query = ownMembers(given)
    if (query.certified) throw new TypeError('this call verifies nothing: use certified or certifiedItems')
    const seen = this.state.seenHeight
    const answer = await this.request({ path, query: { ...query, min_height: Math.max(seen, query.min_height ?? 0) } })
    if (answer.isSuccess || answer.status === 404) this.advanceTo(answer.height)
    if (answer.problem.code === 'HEIGHT_NOT_REACHED') await this.#dropHeight(seen)
    return answer
  }

  /** Otherwise one false height, or a recovery that abandons blocks, would fail every later read. */
  async #dropHeight(seen: number): Promise<void> {
    const { isSuccess, height } = await this.request({ path: 'status', query: { current: true } })
    if (isSuccess && height > 0 && this.state.seenHeight === seen) this.state.seenHeight = height
  }

  /** The first answer that is served, or else the last answer. Throws `Transient` without any. */
  async request(request: ApiRequest): Promise<Answer> {
    if (this.state.relay) return this.state.relay(request)
    let retries = this.#settings.retries ?? 5
    let last: Answer | undefined
    let denial: Answer | undefined
    const failures: Transient[] = []
    const queue = [...this.state.urls]
    for (const [at, url] of queue.entries()) {
      const answer = await this.#askOnRecoveredChain(url, request)
      if (answer instanceof Answer && !answer.isUnavailable && !answer.isPruned && !answer.isKeyless) return answer
      this.failOver(url)
      if (answer instanceof Transient) {
        failures.push(answer)
        continue
      }
      if (answer.isKeyless) {
        denial = answer
        request.isDenied = true
        continue
      }
      last = answer
      const isNotCurrent = answer.problem.code === 'NOT_CURRENT'
      if (isNotCurrent && this.acceptsOldData && !request.body) continue
      if (answer.retryAfterMs !== undefined && retries-- > 0) {
        queue.push(url)
        // Another validator is probably current, so each is asked before any pause.
        if (!isNotCurrent || at + 1 >= this.state.urls.length) await sleep(answer.retryAfterMs, this.signal)
      }
    }
    const { keylessUrls } = this
    if (failures.length === 0) last ??= denial
    if (last) return Object.assign(last, { keylessUrls })
    const reasons = [...failures.map((it) => it.message), ...(denial ? [lackOfKeys(keylessUrls)] : [])]
    throw new Transient(reasons.join('; '), { cause: failures[0]?.cause })
  }

  /** Asks again if a recovery has abandoned the block that the request waits for. */
  async #askOnRecoveredChain(url: string, request: ApiRequest): Promise<Answer | Transient> {
    const { seenHeight, recoveries } = this.state
    const answer = await this.ask(url, request)
    const isUnreached = answer instanceof Answer && answer.problem.code === 'HEIGHT_NOT_REACHED'
    if (!isUnreached || this.state.recoveries === recoveries || Object(request.query).min_height !== seenHeight)
      return answer
    request.query = { ...request.query, min_height: this.state.seenHeight }
    return this.ask(url, request)
  }

  /** Asks one validator after the other for a proof. One that is not final counts only if no other is. */
  async firstValid<T>(request: ApiRequest, verify: (answer: Answer) => Promise<T>, isFinal = (_: T) => true) {
    const seen = this.state.seenHeight
    const first = await this.request(request)
    const [proofs, errors]: [T[], unknown[]] = [[], []]
    for (const url of [first.url, ...this.others(first.url)]) {
      const answer = url === first.url ? first : await this.ask(url, request)
      try {
        if (answer instanceof Transient) continue
        const proof = await verify(answer)
        if (isFinal(proof)) return proof
        proofs.push(proof)
      } catch (error) {
        if (error instanceof InvalidAnswer) this.failOver(url)
        errors.push(error)
      }
    }
    const unreached = errors.filter((it) => hasCode(it, 'HEIGHT_NOT_REACHED')).length
    if (proofs.length > unreached) return proofs[0] as T
    if (unreached > 0) await this.#dropHeight(seen)
    throw errors.find((it) => hasCode(it, 'TX_NOT_DECIDED')) ?? errors[0]
  }

  /** The answer of exactly this validator, or the reason why there is none. */
  async ask(url: string, request: ApiRequest): Promise<Answer | Transient> {
    const [path, headers] = [target(request), await this.headers(url, request)]
    this.signal?.throwIfAborted()
    const timeout = new AbortController()
    const ms = request.body && !request.isRead ? (this.#settings.decisionTimeoutMs ?? 150_000) : this.requestTimeoutMs
    const timer = setTimeout(() => timeout.abort(new Error(`timeout after ${ms} ms`)), ms)
    try {
      const response = await this.#fetch(url + path, request, headers, timeout.signal)
      const bytes = await response.arrayBuffer()
      const answer = new Answer(url, response, new TextDecoder().decode(bytes), bytes)
      this.noteAccess(answer)
      noteRecovery(this.state, answer)
      request.isLost ||= answer.hidesOutcome
      return answer
    } catch (error) {
      this.state.keyless?.delete(url)
      const cause = Object(error).cause ?? error
      request.isLost ||= this.signal?.aborted || !NOT_SENT.test(cause?.code)
      this.signal?.throwIfAborted()
      return new Transient(`no answer from ${url}: ${cause}`, { cause })
    } finally {
      clearTimeout(timer)
    }
  }

  /** Records whether an answer denies the client. */
  noteAccess(answer: Answer): void {
    const { keyless } = this.state
    if (keyless && answer.isDenied) {
      keyless.add(answer.url)
      answer.keylessUrls = [answer.url]
    } else keyless?.delete(answer.url)
  }

  open(url: string, request: ApiRequest, headers: Record<string, string>, signal: AbortSignal): Promise<Response> {
    return this.#fetch(url + target(request), request, headers, signal)
  }

  #fetch(url: string, request: ApiRequest, headers: Record<string, string>, signal: AbortSignal): Promise<Response> {
    const { body, path } = request
    const init = { method: body ? 'POST' : 'GET', body, headers, signal: either(this.signal, signal) }
    // A block decides a write, and a validator of version 0.4.0 refuses the parameter.
    const isWrite = body && path === 'transactions'
    const stale = this.acceptsOldData && !isWrite ? `${url.endsWith('?') ? '' : '&'}stale=true` : ''
    return (this.#settings.fetch ?? fetch)(url + stale, { ...init, redirect: 'manual' })
  }

  async headers(url: string, { body }: ApiRequest): Promise<Record<string, string>> {
    const token = await this.state.keys.keyFor(url)
    const type = typeof body === 'string' ? 'application/json' : 'application/octet-stream'
    return { ...(body && { 'content-type': type }), ...(token && { authorization: `Bearer ${token}` }) }
  }
}

export function listedUrls(urls: string | readonly string[]): string[] {
  return (typeof urls === 'string' ? urls.split(',') : urls).map((it) => it.trim()).filter(Boolean)
}

/** A recovery may have abandoned any block that was read. A validator that lags names none yet. */
function noteRecovery(state: State, answer: Answer): void {
  if (state.parent) noteRecovery(state.parent, answer)
  if (answer.recovery && state.recovery !== undefined && state.recovery !== answer.recovery) {
    state.seenHeight = Math.min(state.seenHeight, answer.height)
    state.protocol = undefined
    state.blockTime = undefined
    state.recoveries = (state.recoveries ?? 0) + 1
    state.onRecovery?.()
  }
  state.recovery = answer.recovery ?? state.recovery ?? ''
}

/** The path of a request with its query. */
export function target({ path, query }: ApiRequest): string {
  const pairs = Object.entries(query ?? {}).flatMap(([name, value]) => {
    const values = value instanceof Set ? [...value] : [value].flat()
    if (values.length === 0)
      throw new RangeError(`${name} is empty, which would select everything: leave it out, or skip the call`)
    return value === undefined || value === null ? [] : values.map((it) => [name, textOf(name, it)])
  })
  return `/api/${path.startsWith('v1/') ? '' : 'v2/'}${path}?${new URLSearchParams(pairs)}`
}

function textOf(name: string, value: unknown): string {
  const text = value instanceof Date ? value.toISOString() : String(value)
  return ['public_key', 'issuer', 'about'].includes(name) && /^cairn1/i.test(text) ? bareKey(text) : text
}

/** The route and the parameters of a path that may be written as for curl. */
export function parted(written: string, query?: object): [string, object] {
  const [path = '', search] = written.replace(/^\/*(api\/v2\/)?/, '').split(/\?(.*)/s)
  const given = new URLSearchParams(search)
  return [
    path,
    { ...Object.fromEntries([...given.keys()].map((it) => [it, given.getAll(it)])), ...ownMembers(query ?? {}) },
  ]
}

/** A template for paths, in which no value can name another route. */
export function route(parts: TemplateStringsArray, ...values: (string | number)[]): string {
  if (!values.every((it) => /^[\w-]+$/.test(String(it ?? ''))))
    throw new TypeError(`not an id, a key or a name: ${values}`)
  return String.raw(parts, ...values)
}
