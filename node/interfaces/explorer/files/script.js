// Copies ids and prints. All pages work without this.

import { keepCurrent } from './current.js'

function showButtons () {
  for (const button of document.querySelectorAll(navigator.clipboard ? '[data-copy], [data-print]' : '[data-print]')) button.hidden = false
}

document.addEventListener('click', async ({ target }) => {
  if (target.matches('[data-print]')) print()
  if (!target.matches('[data-copy]')) return
  await navigator.clipboard.writeText(target.dataset.copy)
  target.textContent = 'Copied'
  setTimeout(() => { target.textContent = 'Copy' }, 1500)
})

keepCurrent()
showButtons()
document.addEventListener('refreshed', showButtons)
