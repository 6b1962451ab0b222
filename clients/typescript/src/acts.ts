// Reassignments and withdrawals: transfers that the authority of a class signs in place of the owners.
import { cautionsOfLeftOutputs, warned } from './cautions.js'
import { allOf, bareCondition, type Condition, conditionOf, keysOf, uriOf } from './conditions.js'
import { PaymentError } from './errors.js'
import { checkedReason, noPower } from './freezes.js'
import { checkUnusedElsewhere, useOf } from './idempotency.js'
import { bareKey, type PublicKey, publicKeys, type Signer } from './keys.js'
import { checkOnlyShard } from './links.js'
import { checkOptions, ownMembers } from './options.js'
import { earlierDespite } from './payer.js'
import { Prepared } from './prepared.js'
import { madeOutputs, type Reads, unproven } from './reads.js'
import { contended } from './records.js'
import { repeatedRules, staysAtHome } from './registers.js'
import { covering } from './selection.js'
import { type Sent, sentOf, signAndSend } from './sending.js'
import { idempotencyKey, randomSalt, type Terms } from './terms.js'
import { nameOf, type OutputReference, outputOf, sharesOf, sum, type Unspent } from './transaction.js'

/** The most signatures in one act. With more, it might not fit a transaction. */
const SIGNATURES_MAX = 128

/** It needs `amount` or `spend`, unless `from` has a single share. */
export interface Withdrawal {
  asset: string
  from: PublicKey
  /** Anybody can read it. */
  reason: string
  /** So many shares, in one transaction, or all that `from` owns alone. */
  amount?: bigint | 'everything'
  /** Takes the shares of this output, which may have other owners too, or be in escrow. */
  spend?: OutputReference
  /** Names an act with `amount` or `spend`, so that the call can be repeated. */
  idempotencyKey?: string
}

export interface Reassignment extends Withdrawal {
  to: Condition
}

/** An act whose options are checked and copied. A withdrawal lacks `to`. */
export interface Act extends Withdrawal {
  amount?: bigint
  allowsEverything?: boolean
  to?: Condition
  reverses?: string
  repays?: Terms['repays']
}

export function checkedWithdrawal(given: Withdrawal, further: string[] = []): Act {
  checkOptions(given, ['asset', 'from', 'reason', 'amount', 'spend', 'idempotencyKey', ...further])
  const own = ownMembers(given)
  if (('amount' in own || 'spend' in own) && own.amount === undefined && !own.spend)
    throw new TypeError("amount or spend is undefined, which would take all shares: for that, set amount to 'everything'")
  const act: Act = {
    ...own,
    from: bareKey(own.from),
    reason: checkedReason(own.reason),
    amount: own.amount === 'everything' ? undefined : own.amount,
    allowsEverything: own.amount === 'everything',
  }
  if (act.amount !== undefined) outputOf({ to: act.from, amount: act.amount })
  if (act.idempotencyKey !== undefined && takesAll(act))
    throw new TypeError('an idempotency key needs amount or spend: taking all shares can be repeated without one')
  return act
}

export function checkedReassignment(given: Reassignment): Act {
  const act = { ...checkedWithdrawal(given, ['to']), to: bareCondition(given.to) }
  if (act.to === act.from && !act.spend) throw new RangeError(`${act.from} is both the former and the new owner`)
  return act
}

/** An act on one ledger. Its last transaction warns of the outputs that it has left. */
export async function perform(client: Reads, act: Act, signers: Signer[]): Promise<Sent[]> {
  await checkReach(client, act, publicKeys(signers))
  const all = await actIfHeld(client, act, signers)
  const last = all.pop()
  if (!last) throw nothingHeld(act)
  return [...all, takesAll(act) ? await warned(last, cautionsOfLeftOutputs(client, act.asset, act.from)) : last]
}

/** Returns no transaction if the owner has nothing. */
export async function actIfHeld(client: Reads, act: Act, signers: Signer[]): Promise<Sent[]> {
  const [keys, all] = [publicKeys(signers), [] as Sent[]]
  const next = async () => {
    const earlier = await earlierAct(client, act, keys)
    if (earlier) return earlier
    const prepared = await nextAct(client, act, keys)
    if (!prepared) return undefined
    const despite = (error: unknown) => earlierDespite(error, earlierAct(client, act, keys))
    return signAndSend(client.http, prepared, signers).catch(despite)
  }
  for (let sent = await contended(client, next); sent; sent = await contended(client, next)) {
    all.push(sent)
    if (!takesAll(act)) break
  }
  return all
}

/** The first transaction of an act. */
export async function prepareAct(client: Reads, act: Act, keys: PublicKey[]): Promise<Prepared> {
  await checkReach(client, act, keys)
  const earlier = await earlierAct(client, act, keys)
  if (earlier) throw new PaymentError(`the act is committed as ${earlier.id}`, { code: 'ALREADY_COMMITTED' })
  return (await nextAct(client, act, keys)) ?? Promise.reject(nothingHeld(act))
}

/** The committed transaction of its idempotency key. Throws if that is another one. */
export async function earlierAct(client: Reads, act: Act, [payer = '']: PublicKey[]): Promise<Sent | undefined> {
  if (act.idempotencyKey === undefined) return undefined
  const use = await useOf(client, idempotencyKey(payer, act.idempotencyKey), await client.currentHeight())
  if (!use) return undefined
  const { id, asset, fields, terms } = use.earlier
  const [[first], spent] = [sharesOf(fields), fields.inputs[0]?.fulfills]
  const isSame =
    asset === act.asset &&
    terms.authority?.act === powerOf(act) &&
    terms.authority.from.includes(act.from) &&
    (act.amount === undefined || act.amount === first?.amount) &&
    (!act.to || (first && uriOf(act.to) === uriOf(first.to))) &&
    (!act.spend || (spent && nameOf(act.spend) === nameOf(spent)))
  if (isSame) return { ...sentOf(use.answer.json(), use.earlier), resubmitted: true }
  throw new PaymentError(`transaction ${id} has used this idempotency key for something else`, {
    code: 'IDEMPOTENCY_KEY_USED',
  })
}

export async function ownedAlone(client: Reads, { asset: asset_id, from }: Act): Promise<Unspent[]> {
  await client.currentHeight()
  return (await client.outputs({ public_key: from, asset_id, spent: false, limit: 1000 }).toArray())
    .filter(({ condition }) => condition.details && conditionOf(condition.details) === from)
    .map((output) => ({ output, to: from, amount: output.amount }))
}

export function powerOf({ to }: Act): 'reassign' | 'withdraw' {
  return to ? 'reassign' : 'withdraw'
}

export function nothingHeld({ from, asset }: Act): PaymentError {
  const message = `${from} owns no shares of ${asset} alone: name a joint output or an escrow in spend`
  return new PaymentError(message, { code: 'INSUFFICIENT' })
}

export function takesAll({ amount, spend }: Act): boolean {
  return amount === undefined && spend === undefined
}

/** Throws if it would take several shares that the caller has not asked for. */
export function checkAmount(act: Act, held: bigint): void {
  if (!takesAll(act) || act.allowsEverything || held <= 1n) return
  const message = `${act.from} has ${held} shares: give an amount, or 'everything'; nothing was sent`
  throw new PaymentError(message, { code: 'AMOUNT_MISSING' })
}

async function checkReach(client: Reads, act: Act, [signer = '']: PublicKey[]): Promise<void> {
  await client.chainForTerms()
  if (act.idempotencyKey !== undefined && !act.spend)
    await checkUnusedElsewhere(client, signer, [act.idempotencyKey], act.asset)
  if (!takesAll(act)) return
  if (!staysAtHome((await client.standing(act.asset)).rules)) await checkOnlyShard(client, `all shares of ${act.from}`)
}

async function nextAct(client: Reads, act: Act, keys: PublicKey[]): Promise<Prepared | undefined> {
  const [chain, power] = [await client.chainForTerms(), powerOf(act)]
  await client.currentHeight()
  const { authority, class: reference, rules, revision } = await client.standing(act.asset)
  if (!reference || !authority?.may.includes(power)) throw noPower(power, act.asset)
  const spent = await taken(client, act, Math.floor(SIGNATURES_MAX / keys.length))
  const [owned] = spent
  if (!owned) return undefined
  const { amount = sum(spent), to = owned.to } = act
  const shares = [
    { to, amount },
    { to: owned.to, amount: sum(spent) - amount },
  ].filter((it) => it.amount > 0n)
  const deletes = rules.records && !act.to
  const terms = {
    chain,
    salt: randomSalt(),
    retire: act.to ? undefined : 0,
    authority: { act: power, from: owned.owners ?? keysOf(owned.to) },
    reverses: act.reverses,
    repays: act.repays,
    idempotency: act.idempotencyKey === undefined ? undefined : idempotencyKey(keys[0] ?? '', act.idempotencyKey),
    ...(deletes && { revision: { number: revision + 1, class: reference }, register: repeatedRules(rules) }),
  }
  const inputs = spent.map(({ output }) => ({ output, to: allOf(keys) }))
  return Prepared.transfer(act.asset, inputs, { shares, metadata: { reason: act.reason }, terms })
}

/** The outputs for one transaction. The ledger compares their amounts, and their owners with the term `from`. */
async function taken(client: Reads, act: Act, most: number): Promise<Unspent[]> {
  const { asset, from, amount, spend } = act
  const [named] = await madeOutputs(client, asset, spend ? [spend] : [])
  if (named && !(named.owners ?? []).includes(from))
    throw new PaymentError(`${from} is no owner of the output ${nameOf(named.output)}`, { code: 'NOT_OWNER' })
  // A single validator could change the condition of the rest.
  if (named?.isUnproven && amount && amount < named.amount && named.to !== from) throw unproven(named)
  const all = named ? [named] : await ownedAlone(client, act)
  checkAmount(act, sum(all))
  const largest = all.toSorted((left, right) => Number(right.amount - left.amount)).slice(0, most)
  if (amount === undefined || all.length === 0) return largest
  if (sum(largest) >= amount) return covering(largest, amount)
  const decimals = await client.decimals(asset)
  if (sum(all) < amount)
    throw new PaymentError(`${from} has only ${decimals.text(sum(all))} of asset ${asset}`, { code: 'INSUFFICIENT' })
  const message = `the shares lie in so many outputs that one act takes at most ${decimals.text(sum(largest))}`
  throw new PaymentError(message, { code: 'TOO_MANY_OUTPUTS' })
}
