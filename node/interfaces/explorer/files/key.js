// The key file that a person has loaded. It lasts as long as the tab and the session, and is never sent.

import { SigningKey } from './library.min.js'
import { forgetLoadedKey, loadedKeyText, loadKeyText } from './session.js'

const FILE_BYTES_MAX = 1 << 16

export function loadedKey () {
  const text = loadedKeyText()
  return text ? SigningKey.fromText(text) : undefined
}

/** Handles the element `key-chooser`. `changed` is called after a key was loaded or forgotten. */
export function chooseKey (changed = () => {}) {
  const [loaded, label, failure] = document.getElementById('key-chooser').children
  const input = label.querySelector('input')
  const show = () => {
    const key = loadedKey()
    loaded.querySelector('code').textContent = key?.publicKey ?? ''
    loaded.hidden = !key
    label.hidden = Boolean(key)
  }
  loaded.querySelector('button').addEventListener('click', () => {
    forgetLoadedKey()
    show()
    changed()
  })
  input.addEventListener('change', async () => {
    failure.hidden = true
    try {
      loadKeyText(SigningKey.fromText(await input.files[0].slice(0, FILE_BYTES_MAX).text()).toText())
      show()
      changed()
    } catch (error) {
      failure.textContent = `This is no key file: ${error.message}.`
      failure.hidden = false
    }
    input.value = ''
  })
  show()
}
