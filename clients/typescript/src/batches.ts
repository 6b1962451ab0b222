// Sends many signed transactions in few requests.
import { utf8ToBytes } from '@noble/hashes/utils.js'
import type { Api } from './api.js'
import { markInputs } from './drafts.js'
import { OutcomeUnknown } from './errors.js'
import type { Http } from './http.js'
import { listRequest, reportsIn } from './lists.js'
import type { Wait } from './sending.js'
import type { Signed } from './signed.js'

/** Below the limits of a request by the size of one group, so that none is divided. */
const COUNT_MAX = 1000 - 16
const BYTES_MAX = 2 << 20

export async function sendAll(http: Http, transactions: readonly Signed[], wait: Wait): Promise<Api['Report'][]> {
  markInputs(http, transactions)
  const reports: Api['Report'][] = []
  for (const batch of batches(transactions)) {
    const request = { ...listRequest(batch, wait), isLost: reports.length > 0 }
    try {
      const answer = await http.request(request)
      reports.push(...reportsIn(answer, batch, request))
      http.advanceTo(answer.height)
    } catch (error) {
      throw request.isLost ? new OutcomeUnknown(batch[0] as Signed, error) : error
    }
  }
  return reports
}

function batches(transactions: readonly Signed[]): Signed[][] {
  const all: Signed[][] = []
  let size = 0
  for (const it of transactions) {
    const last = all.at(-1)
    if (last && (it.terms.group?.index || (last.length < COUNT_MAX && size < BYTES_MAX))) {
      last.push(it)
    } else {
      all.push([it])
      size = 0
    }
    size += utf8ToBytes(it.text).length
  }
  return all
}
