// Searches data and metadata for words.
import { Transient } from './errors.js'
import type { Http } from './http.js'
import { checkOptions } from './options.js'

/** A validator waits some seconds for its index each time. */
const ATTEMPTS = 6

export interface Search {
  /** The default is the data of assets. */
  within?: 'assets' | 'metadata'
  limit?: number
}

export interface TextMatches {
  /** The best match is first. */
  items: { id: string; data?: object; metadata?: object }[]
  /** It is false if the search has ended at a limit, so that other transactions may match too. */
  isComplete: boolean
}

export async function search(http: Http, words: string, options: Search): Promise<TextMatches> {
  checkOptions(options, ['within', 'limit'])
  const [{ within = 'assets', limit }, { seenHeight }] = [options, http.state]
  if (!words) throw new RangeError('a search needs words')
  if (within !== 'assets' && within !== 'metadata') throw new RangeError("a search is within 'assets' or 'metadata'")
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const answer = await http.request({ path: `v1/${within}`, query: { search: words, limit } })
    const items = answer.json<TextMatches['items']>()
    if (answer.height >= seenHeight) return { items, isComplete: !answer.isIncomplete }
    http.failOver(answer.url)
  }
  throw new Transient(`the search index of ${http.url} lags: try again`, { code: 'INDEX_BEHIND' })
}
