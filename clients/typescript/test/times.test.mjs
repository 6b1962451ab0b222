import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'

// The package need not export them.
const { instantMs, periodSeconds } = await import(new URL('times.js', import.meta.resolve('cairn-client')))
const vectors = JSON.parse(readFileSync(`${process.env.ROOT}/clients/time-vectors.json`, 'utf8'))

test('times equal the vectors', () => {
  for (const { text, first_ms, last_ms } of [...vectors.times, ...vectors.unix_times]) {
    assert.deepEqual([instantMs(text), instantMs(text, true)], [first_ms, last_ms], text)
  }
  for (const { text } of [...vectors.invalid_times, ...vectors.times_without_zone]) {
    assert.throws(() => instantMs(text), RangeError, text)
  }
})

test('periods equal the vectors', () => {
  for (const { text, seconds } of vectors.periods) assert.equal(periodSeconds(text), seconds, text)
  for (const { text } of vectors.invalid_periods) assert.throws(() => periodSeconds(text), RangeError, text)
})

test('the values of JavaScript are taken if they have one meaning', () => {
  assert.deepEqual([instantMs(new Date(7), true), periodSeconds(7)], [7, 7])
  for (const it of [new Date('31.12.2026'), '2026-07-01[BST]']) assert.throws(() => instantMs(it), RangeError)
  for (const it of [0, 1.5, Number.NaN]) assert.throws(() => periodSeconds(it), RangeError)
  for (const read of [instantMs, periodSeconds]) assert.throws(() => read(undefined), TypeError)
})
