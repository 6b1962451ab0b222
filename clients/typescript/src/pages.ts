import type { Api } from './api.js'
import { Rejected } from './errors.js'
import type { Http } from './http.js'
import { ownMembers } from './options.js'
import { checkUnsharded } from './unsharded.js'

export interface Page<T> {
  items: T[]
  as_of: number
  /** As the parameter `cursor`, it continues the same query, also in another process. */
  next_cursor?: string | null
  /** Present if the filter could not see erased or sealed rows, so that the list may be incomplete. */
  unseen?: Api['Unseen']
}

/** Throws `INCOMPLETE` if the filter could not see sealed or malformed fields, unless the query has `allowPartial`. */
export async function readWhole<T>(http: Http, path: string, given: object = {}): Promise<T> {
  const { allowPartial, ...query } = ownMembers(given as { allowPartial?: boolean })
  const value = (await http.read(path, query)).json<T>()
  const { unseen }: Partial<Page<unknown>> = Object(value)
  // Erased data is gone, and a ledger with retention always has some.
  if (!allowPartial && (unseen?.sealed || unseen?.malformed)) checkWhole({ unseen })
  return value
}

export function checkWhole({ unseen }: { unseen?: Api['Unseen'] }): void {
  if (!unseen?.erased && !unseen?.sealed && !unseen?.malformed) return
  const why = 'the filter could not see some rows, whose fields are erased, sealed or malformed'
  const message = `this answer may be incomplete: ${why}; read without the filter, or set allowPartial`
  throw new Rejected(message, { code: 'INCOMPLETE' })
}

/** The rows of a query, all true at one height. It continues at another validator when one fails. */
export class Pages<T> implements AsyncIterable<T> {
  /** That of the pages so far. */
  unseen?: Api['Unseen']

  constructor(
    private readonly http: Http,
    private readonly path: string,
    private readonly query: object = {},
    /** Whether its rows would be wrong if they covered only one of several shards. */
    private readonly hasSums = false,
  ) {}

  async *pages(): AsyncGenerator<Page<T>> {
    if (this.hasSums) await checkUnsharded(this.http, 'the shares there')
    for (let query = this.query; ; ) {
      const page = await readWhole<Page<T>>(this.http, this.path, query)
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
