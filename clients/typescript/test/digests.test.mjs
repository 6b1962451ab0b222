import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { Client, Digest, Trust } from 'cairn-client'

const vector = (name) => readFileSync(`${process.env.ROOT}/docs/digest-vectors/${name}.json`)
const cases = JSON.parse(vector('cases'))
const named = (kind, name) => cases[kind].find((it) => it.name === name)
const trust = new Trust(vector('genesis'))

/** Each validator is an object with the answers of its routes. */
function clientOf(...validators) {
  const urls = validators.map((_, at) => `http://v${at}.invalid`)
  const fetch = async (url) => {
    const { origin, pathname, search } = new URL(url)
    const text = validators[urls.indexOf(origin)][pathname.replace('/api/v2/', '') + search]
    return text ? new Response(text) : new Response('{"code":"NOT_FOUND"}', { status: 404 })
  }
  return new Client(urls, { fetch })
}

function validatorOf(extension) {
  const { consistency, ...digest } = JSON.parse(named('extensions', extension).proof)
  const path = `digest/consistency?from=${consistency?.from}&to=${consistency?.to}`
  return { digest: JSON.stringify(digest), [path]: JSON.stringify(consistency) }
}

test('digests and their proofs have the verdicts of the vectors', async () => {
  const checks = {
    digests: async (it) => new Trust(vector(it.trust)).verifyDigest(it.proof),
    receipts: async (it) => new Digest(it.digest).verifyReceipt(it.receipt, it.proof),
    extensions: async (it) => new Trust(vector(it.trust)).verifyExtension(new Digest(it.digest), it.proof),
  }
  for (const [kind, check] of Object.entries(checks)) {
    for (const it of cases[kind]) {
      if (it.field) await assert.rejects(check(it), { field: it.field }, it.name)
      else assert.deepEqual(await check(it), it.verdict, it.name)
    }
  }
})

test('fetched proofs verify offline, and other answers are passed over', async () => {
  const saved = await clientOf(validatorOf('the same chain')).digest(trust)
  assert.deepEqual(await trust.verifyDigest(saved.text), saved.proven)
  const old = new Digest(saved.proven.digest)

  const { receipt, proof, verdict } = named('receipts', 'an earlier block')
  const path = 'digest/inclusion?height=3&size=7'
  const included = await clientOf({ [path]: '{}' }, { [path]: proof }).verifyInclusion(receipt, old)
  assert.deepEqual(included, { proven: verdict, text: proof })

  const later = await clientOf(validatorOf('a shorter chain'), validatorOf('a longer chain')).verifyExtension(old, trust)
  assert.deepEqual(later.proven, named('extensions', 'a longer chain').verdict)
  assert.deepEqual(await trust.verifyExtension(old, later.text), later.proven)
})

test('a rewritten or shorter chain is reported', async () => {
  const { digest, receipt } = named('receipts', 'a later block')
  const extension = (name) => clientOf(validatorOf(name)).verifyExtension(new Digest(digest), trust)
  await assert.rejects(extension('a chain rewritten with all keys'), /does not extend/)
  await assert.rejects(extension('a shorter chain'), /shorter/)
  await assert.rejects(clientOf({}).verifyInclusion(receipt, new Digest(digest)), /later than the digest/)
})
