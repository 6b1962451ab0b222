// Keeps the part of a page that changes current, copies ids and prints. All pages work without this.

const REFRESH_MS = 2000

for (const button of document.querySelectorAll('[data-copy]')) {
  if (!navigator.clipboard) break
  button.hidden = false
  button.addEventListener('click', async () => {
    await navigator.clipboard.writeText(button.dataset.copy)
    button.textContent = 'Copied'
    setTimeout(() => { button.textContent = 'Copy' }, 1500)
  })
}

for (const button of document.querySelectorAll('[data-print]')) {
  button.hidden = false
  button.addEventListener('click', () => print())
}

// The next person at this browser must not sign with the key that key.js has stored.
document.getElementById('sign-out')?.addEventListener('submit', () => sessionStorage.removeItem('cairn-loaded-key'))

/** Says that the page may be old, or takes that back. */
function warn (text) {
  const main = document.querySelector('main')
  const warning = document.getElementById('stale') ?? Object.assign(document.createElement('p'), { id: 'stale', className: 'warning' })
  warning.setAttribute('role', 'alert')
  if (text && warning.textContent !== text) warning.textContent = text
  if (text) main.prepend(warning)
  else warning.remove()
}

async function refresh () {
  const shown = document.getElementById('live')
  // Replacing the content would lose the focus and the selection.
  if (document.hidden || shown.contains(document.activeElement) || String(getSelection())) return
  const answer = await fetch(location.href, { headers: { accept: 'text/html' } }).catch(() => undefined)
  warn(answer?.ok ? '' : 'This validator does not answer: what you see may be old.')
  if (!answer?.ok) return
  const page = new DOMParser().parseFromString(await answer.text(), 'text/html')
  const fresh = page.getElementById('live')
  if (!page.getElementById('index')) document.getElementById('index')?.remove()
  if (!fresh) location.reload()
  else if (fresh.innerHTML !== shown.innerHTML) shown.replaceWith(fresh)
}

/** Behind a proxy, the server may not know the address of a receipt. This request has it as its referrer. */
async function correctQrCode (shown) {
  if (shown.querySelector('figcaption').textContent === location.origin + location.pathname) return
  const answer = await fetch(location.href, { headers: { accept: 'text/html' } })
  const fresh = new DOMParser().parseFromString(await answer.text(), 'text/html').getElementById('qr-code')
  if (fresh) shown.replaceWith(fresh)
}

for (const shown of document.querySelectorAll('#qr-code')) correctQrCode(shown).catch(() => {})

if (document.getElementById('live')) setInterval(() => refresh().catch(() => {}), REFRESH_MS)
