// Ends a page, and the keys in this browser, with the session in which the page was loaded.
//
// The server gives the cookie `cairn_session` a new value whenever somebody signs in or out. Every tab compares it, so
// a tab that was frozen or offline needs no message.

const COOKIE = 'cairn_session'
const CHECK_MS = 1000
/** The key file of a tab. */
const LOADED = 'cairn-loaded-key'
/** The names of the secrets that this browser has made. */
export const [OWN_KEY, READER_KEYS] = ['cairn-key', 'cairn-reader-keys']
const MADE = [OWN_KEY, READER_KEYS]

/** The URL of a path of the server, which may be below a prefix. */
export const url = (path) => new URL(`../../${path}`, import.meta.url).href

/** Who has signed in; empty if nobody has. */
export const person = document.body.dataset.person ?? ''

const presentSession = () => document.cookie.match(`(?:^|; )${COOKIE}=([^;]*)`)?.[1] ?? ''
const session = presentSession()
const tabs = new BroadcastChannel(COOKIE)
let hasEnded = false

function clearPage () {
  hasEnded = true
  document.title = 'The session has ended'
  document.querySelector('main').replaceChildren(Object.assign(document.createElement('h1'), { textContent: document.title }))
  forgetLoadedKey()
}

/** Asks for the page again. Unlike a reload, this restores no input and repeats no POST. */
const askAgain = () => location.replace(location.pathname + location.search)

export function endSession () {
  if (hasEnded) return
  clearPage()
  askAgain()
}

export function isInSession () {
  if (presentSession() !== session) endSession()
  return !hasEnded
}

/** Each use of a key and each request begins with this. */
export function checkSession () {
  if (!isInSession()) throw new Error('The session has ended.')
}

export function loadedKeyText () {
  checkSession()
  return JSON.parse(sessionStorage.getItem(LOADED))?.text
}

export const loadKeyText = (text) => sessionStorage.setItem(LOADED, JSON.stringify({ session, text }))
export const forgetLoadedKey = () => sessionStorage.removeItem(LOADED)

// A secret that this browser has made may have no other copy. So only signing out deletes it, and after any other end of
// a session it waits for the same person.
const placeOf = (name) => person ? `${name} ${person}` : name
const savedMark = (name) => `saved ${placeOf(name)}`

export function secret (name) {
  checkSession()
  return localStorage.getItem(placeOf(name))
}

export function keepSecret (name, text) {
  checkSession()
  localStorage.setItem(placeOf(name), text)
  localStorage.removeItem(savedMark(name))
}

export function deleteSecret (name) {
  for (const item of [placeOf(name), savedMark(name)]) localStorage.removeItem(item)
}

/** Makes a link save the text of a secret as a file. */
export function offerSecret (link, name, text) {
  link.hidden = !text
  if (!text) return
  link.href = URL.createObjectURL(new Blob([text], { type: 'text/plain' }))
  link.onclick = () => localStorage.setItem(savedMark(name), 'true')
}

/** Returns whether the warning is new. */
function warnOfUnsavedSecrets () {
  if (document.getElementById('unsaved') || !MADE.some((name) => secret(name) && !localStorage.getItem(savedMark(name)))) return false
  const warning = Object.assign(document.createElement('p'), { id: 'unsaved', className: 'warning', role: 'alert' })
  const link = Object.assign(document.createElement('a'), { href: url('explorer/try'), textContent: 'Save them first' })
  warning.append('You are still signed in. Signing out deletes the keys that this browser has made, and you have not saved all of them. ', link, ', or click “Sign out” now.')
  document.querySelector('main').prepend(warning)
  return true
}

function signOut (event) {
  if (warnOfUnsavedSecrets()) return event.preventDefault()
  for (const name of MADE) deleteSecret(name)
  // The request may never arrive. The server ignores the credential beside this value.
  // biome-ignore lint/suspicious/noDocumentCookie: the other way needs HTTPS, and does not finish before the form is sent
  document.cookie = `${COOKIE}=out-${crypto.getRandomValues(new Uint32Array(1))}; Path=${new URL(url('')).pathname}; SameSite=Strict`
  // A form that has left the page is not sent.
  document.body.append(Object.assign(event.target, { hidden: true }))
  clearPage()
  tabs.postMessage('')
}

function start () {
  for (const name of ['pageshow', 'focus']) addEventListener(name, isInSession)
  for (const name of ['visibilitychange', 'resume']) document.addEventListener(name, isInSession)
  addEventListener('pageshow', ({ persisted }) => persisted && hasEnded && askAgain())
  setInterval(isInSession, CHECK_MS)
  tabs.addEventListener('message', isInSession)
  for (const form of document.querySelectorAll('.sign-out')) form.addEventListener('submit', signOut)
  // The new cookie comes before the next page, and asking for this one again would cancel that.
  document.querySelector('.sign-in')?.addEventListener('submit', () => { hasEnded = true })
  if (!sessionStorage.getItem(LOADED)?.startsWith(`{"session":${JSON.stringify(session)},`)) forgetLoadedKey()
  // Whoever signs in takes over what was made without signing in.
  for (const name of MADE.filter((it) => !secret(it) && localStorage.getItem(it))) {
    keepSecret(name, localStorage.getItem(name))
    for (const item of [name, `saved ${name}`]) localStorage.removeItem(item)
  }
  if (document.querySelector('main .sign-out')) warnOfUnsavedSecrets()
}

try {
  start()
} catch (error) {
  // A browser that blocks storage has no keys, and still shows pages.
  if (error.name !== 'SecurityError') throw error
}
