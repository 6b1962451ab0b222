// Crypto-conditions: who may spend an output, and the signatures that prove it. DER is handled as hexadecimal text,
// which sorts as its bytes do.
import { sha256 } from '@noble/hashes/sha2.js'
import { base58, base64urlnopad, hex } from '@scure/base'
import { bareKey, keyBytes, type PublicKey } from './keys.js'

/** One key, or `threshold` of several conditions. */
export type Condition = PublicKey | { threshold: number; of: readonly Condition[] }

/** A condition as a transaction has it. */
export type Details =
  | { type: 'ed25519-sha-256'; public_key: PublicKey; signature?: string; signer?: PublicKey }
  | { type: 'threshold-sha-256'; threshold: number; subconditions: Details[] }

export type Signatures = Map<PublicKey, Uint8Array>

const KEY_COST = 131_072
const SUBCONDITION_COST = 1024

export function allOf(keys: readonly PublicKey[]): Condition {
  return keys.length === 1 && keys[0] ? keys[0] : { threshold: keys.length, of: keys }
}

/** A copy with bare keys in place of addresses. */
export function bareCondition(condition: Condition): Condition {
  if (typeof condition === 'string') return bareKey(condition)
  if (!Array.isArray(condition?.of)) throw new TypeError('an owner must be a public key or { threshold, of }')
  return { threshold: condition.threshold, of: condition.of.map(bareCondition) }
}

export function keysOf(condition: Condition): PublicKey[] {
  return typeof condition === 'string' ? [condition] : condition.of.flatMap(keysOf)
}

export function canSpend(condition: Condition, keys: readonly PublicKey[]): boolean {
  if (typeof condition === 'string') return keys.includes(condition)
  return condition.of.filter((it) => canSpend(it, keys)).length >= condition.threshold
}

/** Whether the keys can spend in a way that includes the signature of `signer`. */
export function canInclude(condition: Condition, keys: readonly PublicKey[], signer: PublicKey): boolean {
  if (!canSpend(condition, keys)) return false
  return typeof condition === 'string' ? condition === signer : condition.of.some((it) => canInclude(it, keys, signer))
}

export function detailsOf(condition: Condition, signatures?: Signatures): Details {
  if (typeof condition === 'string') {
    const signature = signatures?.get(condition)
    const signed = signature && { signature: base58.encode(signature.slice(0, 64)) }
    const signer = signature?.length === 96 && { signer: base58.encode(signature.slice(64)) }
    return { type: 'ed25519-sha-256', public_key: condition, signature: undefined, ...signed, ...signer }
  }
  const subconditions = condition.of.map((it) => detailsOf(it, signatures))
  return { type: 'threshold-sha-256', threshold: condition.threshold, subconditions }
}

/** Also adds the signatures in the details to `signatures`. */
export function conditionOf(details: Details, signatures?: Signatures): Condition {
  if (details.type === 'threshold-sha-256') {
    return { threshold: details.threshold, of: details.subconditions.map((it) => conditionOf(it, signatures)) }
  }
  const signer = details.signer ? keyBytes(details.signer) : []
  if (details.signature) signatures?.set(details.public_key, Uint8Array.of(...base58.decode(details.signature), ...signer))
  return details.public_key
}

/** Equal conditions have the same URI, in any order of their keys. */
export function uriOf(condition: Condition): string {
  const { hash, cost } = fingerprint(condition)
  const start = `ni:///sha-256;${base64urlnopad.encode(hash)}?fpt=`
  if (typeof condition === 'string') return `${start}ed25519-sha-256&cost=${cost}`
  return `${start}threshold-sha-256&cost=${cost}&subtypes=ed25519-sha-256`
}

/** The signatures must fulfil the condition. Of more than enough, that of `payer` stays. */
export function fulfillmentOf(condition: Condition, signatures: Signatures, payer?: PublicKey): string {
  const kept = new Map(signatures)
  for (const key of keysOf(condition)) {
    const others = [...kept.keys()].filter((it) => it !== key)
    if (payer && canInclude(condition, others, payer)) kept.delete(key)
  }
  return base64urlnopad.encode(hex.decode(fulfilled(condition, kept)))
}

/** The bytes that a fulfillment gives as the signature of a key. They are not verified. */
export function signatureIn(fulfillment: string, key: PublicKey): Uint8Array {
  const [, rest = ''] = hex.encode(base64urlnopad.decode(fulfillment)).split(`${keyElement(key)}8140`)
  // No other element with this tag can follow a signature.
  return hex.decode(rest.slice(0, 128) + (rest.startsWith('8220', 128) ? rest.slice(132, 196) : ''))
}

function fulfilled(condition: Condition, signatures: Signatures): string {
  if (typeof condition === 'string') {
    const signed = hex.encode(signatures.get(condition) as Uint8Array)
    const signer = signed.slice(128)
    return element('a4', keyElement(condition), element('81', signed.slice(0, 128)), signer && element('82', signer))
  }
  const met = condition.of.filter((it) => canSpend(it, [...signatures.keys()])).slice(0, condition.threshold)
  const fulfillments = met.map((it) => fulfilled(it, signatures))
  const unmet = condition.of.filter((it) => !met.includes(it)).map(encoded)
  return element('a2', element('a0', ...fulfillments.sort()), element('a1', ...unmet.sort()))
}

function fingerprint(condition: Condition): { hash: Uint8Array; cost: number } {
  const hashOf = (...parts: string[]) => sha256(hex.decode(element('30', ...parts)))
  if (typeof condition === 'string') return { hash: hashOf(keyElement(condition)), cost: KEY_COST }
  if (!Array.isArray(condition?.of)) throw new TypeError('an owner must be a public key or { threshold, of }')
  const { threshold, of } = condition
  if (!Number.isInteger(threshold) || threshold < 1 || threshold > of.length) {
    throw new RangeError(`the threshold must be from 1 to ${of.length}, not ${threshold}`)
  }
  const costs = of.map((it) => fingerprint(it).cost).sort((left, right) => right - left)
  return {
    hash: hashOf(integer('80', threshold), element('a1', ...of.map(encoded).sort())),
    cost: costs.slice(0, threshold).reduce((sum, cost) => sum + cost, SUBCONDITION_COST * of.length),
  }
}

function encoded(condition: Condition): string {
  const { hash, cost } = fingerprint(condition)
  const fields = element('80', hex.encode(hash)) + integer('81', cost)
  return typeof condition === 'string' ? element('a4', fields) : element('a2', fields, element('82', '0308'))
}

function keyElement(key: PublicKey): string {
  return element('80', hex.encode(keyBytes(key)))
}

function element(tag: string, ...parts: string[]): string {
  const contents = parts.join('')
  const length = digits(contents.length / 2)
  return tag + (contents.length / 2 < 0x80 ? '' : digits(0x80 + length.length / 2)) + length + contents
}

/** A leading zero byte keeps the sign bit clear. */
function integer(tag: string, value: number): string {
  return element(tag, digits(value).replace(/^[89a-f]/, '00$&'))
}

function digits(value: number): string {
  const text = value.toString(16)
  return text.length % 2 ? `0${text}` : text
}
