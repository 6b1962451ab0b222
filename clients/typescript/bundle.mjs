// Writes the part of this library with which the explorer seals, opens and edits records. The file is committed, so that building the
// validator needs no Node.js. With --check, it fails if that file is not current.
import { readFileSync, writeFileSync } from 'node:fs'
import { build } from 'esbuild'

const FILE = new URL('../../node/interfaces/explorer/files/library.min.js', import.meta.url)
const contents = `
  export { envelopesOf, withFields } from './src/fields.js'
  export { Http } from './src/http.js'
  export { canonical, checkStrict, JsonNumber, parseExact } from './src/json.js'
  export { addressOf, bareKey, SigningKey } from './src/keys.js'
  export { newGrants, open } from './src/opening.js'
  export { Prepared } from './src/prepared.js'
  export { Protection } from './src/protection.js'
  export { ReaderKeys } from './src/reader-keys.js'
  export { nextPublication } from './src/readers.js'
  export { changeRecord, checkedUpdate } from './src/records.js'
  export { Reads } from './src/reads.js'`

const { outputFiles, metafile } = await build({
  stdin: { contents, resolveDir: import.meta.dirname },
  absWorkingDir: import.meta.dirname,
  preserveSymlinks: true,
  bundle: true,
  minify: true,
  lineLimit: 500,
  format: 'esm',
  legalComments: 'none',
  external: ['crypto'],
  metafile: true,
  write: false,
})
const packages = new Set(
  Object.keys(metafile.inputs).flatMap((it) => it.match(/(?<=node_modules\/)(@.+?\/)?[^/]+/)?.[0] ?? []),
)
const licenses = [...packages]
  .sort()
  .map((it) => `/* ${it}\n\n${readFileSync(new URL(`node_modules/${it}/LICENSE`, import.meta.url))}*/\n`)
const text = `// biome-ignore-all lint: written by clients/typescript/bundle.mjs\n${outputFiles[0].text}${licenses.join('')}`

if (!process.argv.includes('--check')) writeFileSync(FILE, text)
else if (readFileSync(FILE, 'utf8') !== text) throw new Error(`${FILE} is old: run npm ci && node bundle.mjs`)
