// API keys and tokens, each with the URL that it belongs to. Another member that got one could act as the client.

export type KeySource = string | (() => string | Promise<string>)

const WITHOUT_URL = 'an API key belongs to one URL, and the client has several: give the keys as URL=KEY,URL=KEY'
const MALFORMED =
  'the API keys are malformed: give one key, or one entry such as https://alice.example:9984=KEY for each URL, separated by commas or lines'

export class ApiKeys {
  readonly #source?: () => string | Promise<string>
  readonly #keys: Map<string, string>
  readonly #inUrls = new Map<string, string>()
  readonly #roots: string[] = []
  readonly #plaintext: boolean

  /** `urls` are all that the client uses. One that ends with `/key/KEY` has its own key. */
  constructor(given: KeySource | undefined, urls: readonly string[], plaintext: boolean) {
    for (const [root, key] of urls.map(splitKey)) {
      this.#roots.push(root)
      if (key) this.#inUrls.set(normalized(root), key)
    }
    this.#plaintext = plaintext
    if (typeof given === 'function') this.#source = given
    this.#keys = this.#parse(typeof given === 'function' ? '' : given)
    for (const root of this.#roots) this.#find(this.#keys, root)
  }

  /** That of the same scheme, host and port, with the longest path that leads to this URL. */
  async keyFor(url: string): Promise<string | undefined> {
    return this.#find(this.#source ? this.#parse(await this.#source()) : this.#keys, url)
  }

  #find(given: Map<string, string>, url: string): string | undefined {
    const keys = new Map([...given, ...this.#inUrls])
    if (keys.size === 0) return undefined
    const root = `${normalized(url)}/`
    const own = [...keys.keys()].filter((it) => it && root.startsWith(`${it}/`)).sort()
    const key = keys.get(own.pop() ?? '/')
    if (key && !this.#plaintext && isClear(url))
      throw new TypeError(
        `the API key for ${url} would cross the network in clear: use https://, or allow it with the setting \`plaintext\``,
      )
    return key
  }

  #parse(text: string | undefined): Map<string, string> {
    const keys = new Map<string, string>()
    if (!text?.trim()) return keys
    if (!text.includes('://')) {
      for (const root of this.#roots) keys.set(normalized(root), checked(text))
      if (keys.size > 1) throw new TypeError(WITHOUT_URL)
      return keys
    }
    for (const entry of text.split(/[,\n]/).filter((it) => it.trim())) {
      const [url = '', written = ''] = entry.split(/=(.*)/s)
      const [root, key] = [normalized(url), checked(written)]
      if (!root || (keys.get(root) ?? key) !== key) throw new TypeError(MALFORMED)
      keys.set(root, key)
    }
    return keys
  }
}

/** A URL without its end `/key/KEY`, and that key. */
export function splitKey(url: string): [string, string?] {
  const [, root = url, key] = url.match(/^(.*[^/])\/key\/([^/]+)\/*$/) ?? []
  return [root, key]
}

export function lackOfKeys(urls: readonly string[]): string {
  return `the API key for ${urls.join(', ')} is missing or was refused: give one with the needed right as URL=KEY`
}

function isClear(url: string): boolean {
  const { protocol, hostname } = new URL(url)
  return protocol !== 'https:' && !/^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname)
}

/** One spelling for the URLs of the same API. It is empty for an invalid URL, whose error would quote it. */
function normalized(url: string): string {
  try {
    const { protocol, origin, pathname } = new URL(url)
    return /^https?:$/.test(protocol) ? origin + pathname.replace(/(\/api\/v2)?\/*$/, '') : ''
  } catch {
    return ''
  }
}

/** A key has `=` only at its end. Anything else is a mistyped list, with the keys of other URLs. */
function checked(text: string): string {
  const key = text.trim()
  if (/[^ -~]/.test(key)) throw new TypeError('the API key contains invalid characters')
  if (!/^[^=,]+=*$/.test(key)) throw new TypeError(MALFORMED)
  return key
}
