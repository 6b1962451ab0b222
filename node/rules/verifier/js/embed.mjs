// Puts the verifier into the page: the library and the WebAssembly module.
//   node embed.mjs PAGE MODULE OUT
import { readFile, writeFile } from 'node:fs/promises'

const [page, module, out] = process.argv.slice(2)
const source = (name) => readFile(new URL(name, import.meta.url), 'utf8')
const library = `${await source('index.mjs')}\n${await source('summary.mjs')}`
const parts = {
  '/* LIBRARY */': library.replace(/^export /gm, ''),
  '/* MODULE */': (await readFile(module)).toString('base64'),
}
let text = await readFile(page, 'utf8')
for (const [mark, part] of Object.entries(parts)) text = text.replace(mark, () => part)
await writeFile(out, text)
