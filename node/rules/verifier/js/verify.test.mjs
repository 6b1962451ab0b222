// Tests the WebAssembly module at `CAIRN_WASM` in Node. It verifies the test vectors and, when
// `CAIRN_RECEIPT` and `CAIRN_GENESIS` are set, a receipt of a running federation.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { load, FILE_BYTES_MAX } from './index.mjs'
import { addressOf, basis } from './summary.mjs'

const vectors = new URL('../../../../docs/receipt-vectors/', import.meta.url)
const vector = (name) => readFileSync(new URL(name, vectors), 'utf8')
const wasm = readFileSync(process.env.CAIRN_WASM)
const { verify, verifyRead } = await load(wasm)

test('addresses agree with the vectors', () => {
  const { valid } = JSON.parse(vector('../../clients/address-vectors.json'))
  assert.deepEqual(valid.map(({ key }) => addressOf(key)), valid.map(({ address }) => address))
})

/** The changes of one byte: each bit flipped, the byte removed, the byte repeated. */
function * changesAt(bytes, at) {
  for (let bit = 0; bit < 8; bit++) {
    const changed = bytes.slice()
    changed[at] ^= 1 << bit
    yield changed
  }
  yield Uint8Array.from([...bytes.subarray(0, at), ...bytes.subarray(at + 1)])
  yield Uint8Array.from([...bytes.subarray(0, at + 1), ...bytes.subarray(at)])
}

const strict = new TextDecoder('utf-8', { fatal: true })

/** Changes every byte of `text`. Only changes that keep the parsed JSON may still verify. */
function assertOnlyOriginalVerifies(text, verifyBytes) {
  const bytes = new TextEncoder().encode(text)
  const meaning = JSON.parse(text)
  const proven = verifyBytes(bytes)
  assert.equal(proven.valid, true, JSON.stringify(proven))
  let [tried, failed] = [0, 0]
  for (let at = 0; at < bytes.length; at++) {
    for (const changed of changesAt(bytes, at)) {
      tried++
      const verdict = verifyBytes(changed)
      if (!verdict.valid) {
        failed++
        assert.ok(verdict.field.length > 0 && verdict.reason.length > 0)
        continue
      }
      assert.deepEqual(JSON.parse(strict.decode(changed)), meaning, `byte ${at}`)
      assert.deepEqual(verdict, proven, `byte ${at}`)
    }
  }
  assert.ok(failed > 0.8 * tried, `${failed} of ${tried} changes fail`)
}

test('every valid vector has the expected verdict', () => {
  for (const { receipt, genesis, verdict } of JSON.parse(vector('proven.json'))) {
    assert.deepEqual(verify(vector(receipt), vector(genesis), { allowsRefusal: true }), verdict, receipt)
  }
})

test('the vector of a refusal is valid only on request', () => {
  const verdict = verify(vector('refused.json'), vector('genesis.json'))
  assert.deepEqual([verdict.valid, verdict.field], [false, 'receipt.outcome'])
})

test('every vector of a certified read has the expected verdict', () => {
  const { trust, reads } = JSON.parse(vector('reads.json'))
  for (const { name, expected: it, field, ...files } of reads) {
    const expected = { question: it.question, minHeight: it.min_height, maxAgeMs: it.max_age_ms, nowMs: it.now_ms, allowsPast: it.allows_past }
    assert.equal(verifyRead(files.read, trust[files.trust], expected).field ?? null, field, name)
  }
})

test('every invalid vector fails at the expected field', () => {
  for (const { name, receipt, genesis, field } of JSON.parse(vector('broken.json'))) {
    const verdict = verify(receipt, vector(genesis))
    assert.deepEqual([verdict.valid, verdict.field], [false, field], name)
  }
})

test('a receipt with a changed byte is invalid', () => {
  const genesis = vector('genesis.json')
  for (const name of ['refused.json', 'malformed.json']) {
    assertOnlyOriginalVerifies(vector(name), (bytes) => verify(bytes, genesis, { allowsRefusal: true }))
  }
})

test('a genesis with a changed byte does not match the receipt', () => {
  const receipt = vector('committed.json')
  assertOnlyOriginalVerifies(vector('genesis.json'), (bytes) => verify(receipt, bytes))
})

test('a receipt of a running federation is valid, and invalid with a changed byte', {
  skip: process.env.CAIRN_RECEIPT ? false : 'CAIRN_RECEIPT is not set'
}, () => {
  const receipt = readFileSync(process.env.CAIRN_RECEIPT, 'utf8')
  const genesis = readFileSync(process.env.CAIRN_GENESIS, 'utf8')
  const proven = verify(receipt, genesis)
  assert.equal(proven.transaction_id, JSON.parse(JSON.parse(receipt).transaction).id)
  assert.equal(proven.outcome, 'committed')
  assertOnlyOriginalVerifies(receipt, (bytes) => verify(bytes, genesis))
  assertOnlyOriginalVerifies(genesis, (bytes) => verify(receipt, bytes))
})

test('files of any size give a verdict, and other values throw', () => {
  const [receipt, genesis] = [vector('committed.json'), vector('genesis.json')]
  for (const large of [' '.repeat(FILE_BYTES_MAX + 1), new Uint8Array(64 << 20)]) {
    const verdict = verify(large, genesis)
    assert.equal(verdict.reason, 'larger than 1048576 bytes, the most that are read')
    assert.equal(verify(receipt, large).field, 'genesis')
  }
  assert.deepEqual([verify('', genesis).valid, verify(receipt, '').valid], [false, false])
  assert.throws(() => verify(JSON.parse(receipt), genesis), /receipt: must be text or a Uint8Array/)
  assert.equal(verify(receipt, genesis).valid, true, 'the module still works afterwards')
})

test('the module imports nothing and loads from any source', async () => {
  const module = await WebAssembly.compile(wasm)
  assert.deepEqual(WebAssembly.Module.imports(module), [])
  const again = await load(module)
  assert.equal(again.verify(vector('weighted.json'), vector('genesis-weighted.json')).signed_power, 80)
  const response = new Response(wasm, { headers: { 'content-type': 'application/wasm' } })
  assert.equal((await load(Promise.resolve(response))).verify('', '').valid, false)
})

test('the page says what a verdict rests on', () => {
  const validators = (...powers) => ({ validators: powers.map((power, at) => ({ name: `member-${at}`, power })) })
  const verdict = { signers: ['member-0', 'member-1', 'member-2'], signed_power: 3, total_power: 4 }
  const grown = { genesis: validators(1), checkpoint: { height: 9, ...validators(1, 1, 1, 1) } }
  assert.match(basis(validators(1), verdict).join(), /^rests on,the genesis.*one key,the key of member-0 /)
  assert.match(basis({ ...grown, checkpoint: null }, verdict).join(), /^rests on,the genesis.*one key/)
  assert.match(basis(grown, verdict).join(), /^rests on,the checkpoint at height 9(?!.*one key)/)
  assert.match(basis(grown, { signers: ['member-1'], signed_power: 1, total_power: 1 }).join(), /the key of member-1 /)
})
