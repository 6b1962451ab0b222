// The official driver against a validator that asks for API keys. The driver sends no headers.
// CAIRN_PROGRAM names `cairn`, CAIRN_SPARE_PORT the first of four free ports.
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import driver from 'bigchaindb-driver'

const { Connection, Ed25519Keypair, Transaction } = driver
const program = process.env.CAIRN_PROGRAM
const [api, events, admin, mesh] = [0, 1, 2, 3].map((at) => `127.0.0.1:${Number(process.env.CAIRN_SPARE_PORT) + at}`)

// Starts a chain of one validator until the test ends, and returns its API key.
async function start(flow) {
  const cwd = mkdtempSync(join(tmpdir(), 'cairn-driver-'))
  const cairn = (line) => JSON.parse(execFileSync(program, `--output json ${line}`.split(' '), { cwd, stdio: 'pipe' }))
  mkdirSync(join(cwd, 'data'))
  const [consensus, member] = ['data/consensus', 'member'].map((name) => cairn(`key new --out ${name}.key`).public_key)
  cairn(`genesis new --name keys --out genesis.json --validator name=a,consensus_key=${consensus},member_key=${member}`)
  const { key, line } = cairn('key api --name shop')
  writeFileSync(join(cwd, 'keys.toml'), line)
  writeFileSync(
    join(cwd, 'cairn.toml'),
    `name = "a"
    data = "data"
    genesis = "genesis.json"
    member_key = "member.key"
    api.keys.file = "keys.toml"
    listen = { api = "${api}", api_events = "${events}", admin = "${admin}", mesh = "${mesh}" }`,
  )
  const validator = spawn(program, ['node', '--config', 'cairn.toml'], { cwd, stdio: 'ignore' })
  const ended = once(validator, 'exit')
  flow.after(async () => {
    validator.kill()
    await ended
    rmSync(cwd, { recursive: true })
  })
  const status = () => fetch(`http://${admin}/status`).then((answer) => answer.json())
  while (!(await status().catch(() => ({}))).quorum) {
    assert.equal(validator.exitCode, null)
    await sleep(50)
  }
  return key
}

test('a key in the path lets the driver in', { skip: !program, timeout: 120_000 }, async (flow) => {
  const key = await start(flow)
  const alice = new Ed25519Keypair()
  const outputs = [Transaction.makeOutput(Transaction.makeEd25519Condition(alice.publicKey))]
  const create = Transaction.signTransaction(
    Transaction.makeCreateTransaction({ bicycle: 1 }, null, outputs, alice.publicKey),
    alice.privateKey,
  )
  await assert.rejects(new Connection(`http://${api}/api/v1/`).postTransactionCommit(create), { status: /^401/ })
  const connection = new Connection(`http://${api}/key/${key}/api/v1/`)
  await connection.postTransactionCommit(create)
  assert.deepEqual(await connection.getTransaction(create.id), create)
})
