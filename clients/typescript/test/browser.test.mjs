import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import { test } from 'node:test'
import { genesis, sparePort, urls } from './harness.mjs'

const { CHROMIUM, TOOLS } = process.env
const tool = createRequire(`${TOOLS}/`)

async function inPage({ urls, genesis }) {
  const { Client, SigningKey, Trust, Wallet } = await import('/cairn.js')
  const client = new Client(urls, { retries: 100 })
  const [wallet, to] = [new Wallet(client, SigningKey.generate()), SigningKey.generate().publicKey]
  const { asset } = await wallet.create({ amount: 10n })
  const { height } = await wallet.transfer({ asset, to, amount: 3n })
  for await (const { id } of client.stream({ from: height, asset_id: [asset], events: 'transaction' })) {
    return [await client.balance(to, asset), (await client.verify(id, new Trust(genesis))).proven.outcome]
  }
}

test('a page of another origin pays, follows and verifies', { skip: !CHROMIUM }, async (t) => {
  const { outputFiles } = await tool('esbuild').build({
    entryPoints: ['cairn-client'],
    bundle: true,
    format: 'esm',
    write: false,
  })
  const server = createServer(({ url }, response) => {
    const [type, text] = url === '/cairn.js' ? ['javascript', outputFiles[0].text] : ['html', '']
    response.writeHead(200, { 'content-type': `text/${type}` }).end(text)
  })
  await once(server.listen(sparePort + 1, '127.0.0.1'), 'listening')
  t.after(() => server.close())
  const browser = await tool('playwright-core').chromium.launch({ executablePath: CHROMIUM })
  t.after(() => browser.close())
  const page = await browser.newPage()
  await page.goto(`http://127.0.0.1:${sparePort + 1}`, { timeout: 0 })
  assert.deepEqual(await page.evaluate(inPage, { urls, genesis }), [3n, 'committed'])
})
