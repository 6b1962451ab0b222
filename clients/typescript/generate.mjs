// Writes src/generated: the types of the API, and the verifier with its WebAssembly module.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import openapi, { astToString } from 'openapi-typescript'
import ts from 'typescript'

const read = (path) => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')
const out = new URL('src/generated/', import.meta.url)
const write = (name, text) => writeFileSync(new URL(name, out), text)
mkdirSync(out, { recursive: true })

const document = JSON.parse(read('docs/openapi.json'))
// The library takes only parameters and schemas, and the responses are most of the document.
for (const route of Object.values(document.paths).flatMap(Object.values)) route.responses = {}
const bigint = ts.factory.createKeywordTypeNode(ts.SyntaxKind.BigIntKeyword)
const transform = (_, { path }) => (/schemas\/(Amount|Total)$/.test(path) ? bigint : undefined)
write('api.ts', astToString(await openapi(document, { transform, emptyObjectsUnknown: true })))

const [, module] = read('docs/verify.html').match(/id="module">([^<]+)</)
write('module.ts', `export const MODULE: string = '${module}'\n`)
write('verifier.mjs', read('node/rules/verifier/js/index.mjs'))
