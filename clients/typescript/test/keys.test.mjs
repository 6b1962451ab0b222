// Generated keys.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SigningKey } from 'cairn-client'

function seedOf(number) {
  const seed = Buffer.alloc(32)
  seed.writeUInt32BE(number)
  return seed
}

test('a key that is too short for transactions is not generated', (context) => {
  const short = seedOf(133_013)
  const usual = seedOf(7)
  assert.equal(new SigningKey(short).publicKey.length, 42)
  const seeds = [short, usual]
  const fillAtRandom = crypto.getRandomValues.bind(crypto)
  context.mock.method(crypto, 'getRandomValues', (bytes) => {
    if (bytes.length !== 32) return fillAtRandom(bytes)
    bytes.set(seeds.shift())
    return bytes
  })
  assert.equal(SigningKey.generate().publicKey, new SigningKey(usual).publicKey)
})
