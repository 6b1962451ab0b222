// Keeps a page with a status current, or else takes its green away and says why. After a change, the document gets
// the event `refreshed`.

import { endSession, isInSession, person, url } from './session.js'

/** A page with one of these says how something stands now. */
const STATUS = '#live, .verdict, .alert, .good, .held, #qr-code'
const LIVE_REFRESH_MS = 2000
const REFRESH_MS = 5000
const TIMEOUT_MS = 8000
/** A page that was last confirmed longer ago is not green, even before a request has failed. */
const AGE_MAX_MS = 10_000
const TICK_MS = 500

const partsOf = (page) => [page.querySelector('main'), page.querySelector('body > footer')]
/** The page as the server has sent it. Scripts and people change only the shown one. */
const served = document.cloneNode(true)
/** The shown node for each node of `served`. */
const shownFor = new WeakMap()

const address = new URL(location.href)
const acceptedOldData = address.searchParams.has('stale')
if (acceptedOldData) address.searchParams.delete('stale')

// `Date` goes on while a device sleeps.
let confirmedAt = Date.now()
let askedAt = confirmedAt
let isAsking = false
let doubt = ''

const hasStatus = () => Boolean(served.querySelector(STATUS))

function pair (node, shown) {
  shownFor.set(node, shown)
  for (const [at, child] of node.childNodes.entries()) pair(child, shown?.childNodes[at])
}

function isInUse (shown) {
  const selection = getSelection()
  return shown.contains(document.activeElement) || (!selection.isCollapsed && selection.containsNode(shown, true))
}

/** Replaces the nodes that differ. Returns false if one has to stay, because it has the focus or selected text. */
function patch (old, fresh) {
  if (old.isEqualNode(fresh)) return true
  if (old.childNodes.length === fresh.childNodes.length && old.cloneNode().isEqualNode(fresh.cloneNode())) {
    return Array.from(old.childNodes).map((child, at) => patch(child, fresh.childNodes[at])).every(Boolean)
  }
  // A browser that translates the page has replaced its texts.
  if (!shownFor.get(old)?.isConnected || isInUse(shownFor.get(old))) return false
  const [kept, shown] = [served.importNode(fresh, true), document.importNode(fresh, true)]
  pair(kept, shown)
  shownFor.get(old).replaceWith(shown)
  old.replaceWith(kept)
  return true
}

/** Returns the reason why the page is not current, if it is not. */
async function refresh () {
  const options = { headers: { accept: 'text/html' }, signal: AbortSignal.timeout(TIMEOUT_MS) }
  // Any other page only learns whether its credential is still valid.
  const answer = await fetch(hasStatus() ? address : url('explorer/sign-in'), options)
  const page = new DOMParser().parseFromString(await answer.text(), 'text/html')
  if (!isInSession()) return ''
  if ([401, 403].includes(answer.status) && page.querySelector('main')) return endSession()
  if (!answer.ok || partsOf(page).includes(null)) return 'this validator cannot confirm it'
  if ((page.body.dataset.person ?? '') !== person) return endSession()
  if (!hasStatus()) return ''
  // A script that comes with a replaced node does not run.
  if (page.scripts.length > served.scripts.length) location.reload()
  const isWhole = partsOf(served).map((part, at) => patch(part, partsOf(page)[at]))[0]
  document.title = page.title
  document.dispatchEvent(new Event('refreshed'))
  return isWhole ? '' : 'it has changed while you were using it'
}

function showAge () {
  const isOld = hasStatus() && (Boolean(doubt) || Math.abs(Date.now() - confirmedAt) > AGE_MAX_MS)
  document.documentElement.classList.toggle('stale', isOld)
  const shown = document.getElementById('stale')
  if (!isOld || !doubt) return shown?.remove()
  if (shown?.dataset.doubt === doubt) return
  shown?.remove()
  const warning = Object.assign(document.createElement('p'), { id: 'stale', role: 'alert' })
  const reload = Object.assign(document.createElement('button'), { type: 'button', textContent: 'Reload', onclick: () => location.reload() })
  warning.dataset.doubt = doubt
  warning.append(`What you see may be old: ${doubt}. `, reload)
  document.querySelector('main').before(warning)
}

async function tick () {
  showAge()
  const pause = served.getElementById('live') ? LIVE_REFRESH_MS : REFRESH_MS
  if (isAsking || document.hidden || Math.abs(Date.now() - askedAt) < pause || !(hasStatus() || person) || !isInSession()) return
  isAsking = true
  askedAt = Date.now()
  doubt = await refresh().catch(() => 'this validator does not answer')
  if (!doubt) confirmedAt = askedAt
  isAsking = false
  showAge()
}

/** For a page that may have been old when it appeared. */
function confirmNow () {
  confirmedAt = askedAt = 0
  tick()
}

/** It must be called before any script changes the page. */
export function keepCurrent () {
  for (const [at, part] of partsOf(served).entries()) pair(part, partsOf(document)[at])
  setInterval(tick, TICK_MS)
  for (const name of ['visibilitychange', 'resume']) document.addEventListener(name, tick)
  addEventListener('pageshow', ({ persisted }) => persisted && confirmNow())
  // Behind a proxy, the server may not know the address of a receipt. The request has it as its referrer.
  const caption = document.querySelector('#qr-code figcaption')
  if (caption && caption.textContent !== location.origin + location.pathname) askedAt = 0
  // Back and a restored tab may show a stored copy.
  if (acceptedOldData || performance.getEntriesByType('navigation')[0]?.transferSize === 0) confirmNow()
  else tick()
}
