// Five workers that pay two invoices each. Another process pays the same invoices.
import { Client, Wallet } from 'cairn-client'
import { readKeyFile } from 'cairn-client/node'
import { repeated, urls } from './harness.mjs'

const [file, asset, to, index] = process.argv.slice(2)
const wallet = new Wallet(new Client([urls[index], ...urls]), await readKeyFile(file))
const work = async (worker) => {
  for (const invoice of [0, 1]) {
    const idempotencyKey = `${index % 2}-${worker}-${invoice}`
    console.log((await repeated(() => wallet.transfer({ asset, to, amount: 3n, idempotencyKey }))).id)
  }
}
await Promise.all([0, 1, 2, 3, 4].map(work))
