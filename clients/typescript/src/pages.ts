import type { Api } from './api.js'
import type { Http } from './http.js'
import { ownMembers } from './options.js'

export interface Page<T> {
  items: T[]
  as_of: number
  /** As the parameter `cursor`, it continues the same query, also in another process. */
  next_cursor?: string | null
  /** Present if the filter could not see erased or sealed rows, so that the list may be incomplete. */
  unseen?: Api['Unseen']
}

/** The rows of a query, all true at one height. It continues at another validator when one fails. */
export class Pages<T> implements AsyncIterable<T> {
  /** That of the pages so far. */
  unseen?: Api['Unseen']

  constructor(
    private readonly http: Http,
    private readonly path: string,
    private readonly query: object = {},
  ) {}

  async *pages(): AsyncGenerator<Page<T>> {
    for (let query = this.query; ; ) {
      const page = (await this.http.read(this.path, query)).json<Page<T>>()
      this.unseen = page.unseen ?? this.unseen
      yield page
      if (!page.next_cursor) return
      query = { ...ownMembers(query), cursor: page.next_cursor }
    }
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<T> {
    for await (const page of this.pages()) yield* page.items
  }

  async toArray(): Promise<T[]> {
    const rows: T[] = []
    for await (const row of this) rows.push(row)
    return rows
  }
}
