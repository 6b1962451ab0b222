// Chooses the shard of a write. A repetition gets the same one, because each shard has idempotency keys of its own.
import { sha256 } from '@noble/hashes/sha2.js'
import { bytesToHex, utf8ToBytes } from '@noble/hashes/utils.js'
import { uriOf } from '../conditions.js'
import { type ClassDefinition, type Create, currentClass } from '../create.js'
import { PaymentError, ShardError, Transient, unlessTransient } from '../errors.js'
import { formsOf, hasUsedAny } from '../idempotency.js'
import { bareKey, type PublicKey, type Signer } from '../keys.js'
import { type Move, together } from '../moves.js'
import { Payment, type Transfer } from '../payment.js'
import { rememberedChange } from '../queue.js'
import { agreed, Reads } from '../reads.js'
import { needsFirstShard } from '../registers.js'
import { sharedRead } from '../sharing.js'
import { sum } from '../transaction.js'
import type { Swap } from '../wallet.js'
import { having, idOn, locate } from './finding.js'
import { Holdings, scattered } from './holdings.js'
import { needed, type Shard, type ShardSet } from './list.js'

/** The shards that a creation gets with any value of `keyed_shards`. It gets the last one below that value. */
export function candidates(issuer: PublicKey, text: string, count: number): number[] {
  return [...Array(count).keys()].filter((at) => {
    const hash = sha256(utf8ToBytes(`cairn/shard/1 ${at} ${issuer} ${text}`))
    return BigInt(`0x${bytesToHex(hash.subarray(0, 8))}`) % BigInt(at + 1) === 0n
  })
}

export async function forCreate(set: ShardSet, asset: Create, issuer: PublicKey): Promise<Shard> {
  const subject = Object(asset.about).asset ?? asset.issue
  if (subject) return (await locate(set, subject))[0]
  if (asset.about) return set.first
  const home = asset.class && (await homeOfClass(set, asset.class))
  if (home) return home
  if (asset.parents?.[0]) return (await locate(set, asset.parents[0]))[0]
  if (asset.idempotencyKey === undefined) return anyThatAnswers(set)
  const possible = candidates(issuer, asset.idempotencyKey, set.all.length)
  const chosen = possible.findLast((at) => at < set.keyed) ?? 0
  for (const shard of set.all.filter((_, at) => at !== chosen && possible.includes(at)))
    if (await hasRun(shard, issuer, [asset.idempotencyKey], false)) return shard
  return set.all[chosen] as Shard
}

export async function forTransfer(set: ShardSet, transfer: Transfer, keys: PublicKey[]): Promise<Shard> {
  const named = Payment.amountOf(set.first, transfer, keys)
  if (transfer.spend?.[0]) return having(set, transfer.spend[0].transaction_id)
  const [home] = await locate(set, transfer.asset)
  if (transfer.idempotencyKey !== undefined || transfer.retire) return home
  const holdings = new Holdings(set, transfer.asset, keys)
  const amount = named ?? sum(await holdings.spread())
  // A shard that is down matters only if no other can pay.
  for (const shard of [home, ...set.others(home)])
    if (await unlessTransient(holdings.cover(shard, amount))) return shard
  return home
}

/** A shard that may make the payment, and where the client remembers enough change. It needs no read. */
export async function withChange(set: ShardSet, transfer: Transfer, keys: PublicKey[]): Promise<Shard | undefined> {
  const amount = Payment.amountOf(set.first, transfer, keys)
  if (!amount || transfer.spend) return undefined
  const [home] = await locate(set, transfer.asset)
  const others = transfer.idempotencyKey !== undefined || transfer.retire ? [] : set.others(home)
  for (const shard of [home, ...others]) {
    const id = await unlessTransient(idOn(set, shard, transfer.asset))
    if (id && rememberedChange(shard.http, id, keys) >= amount) return shard
  }
  return undefined
}

export async function forSwap(set: ShardSet, swap: Swap, own: PublicKey): Promise<Shard> {
  const sides = await set.askAll(async (shard) => {
    const has = async (key: PublicKey, amounts: Swap['gives']) => {
      const legs = Object.entries(amounts).map(([asset, it]) => new Holdings(set, asset, [key]).cover(shard, it))
      return (await Promise.all(legs)).every(Boolean)
    }
    return { hasOther: await has(bareKey(swap.with), swap.gets), hasOwn: await has(own, swap.gives) }
  })
  const possible = sides.filter((it) => it.value.hasOther)
  const chosen = possible.find((it) => it.value.hasOwn) ?? possible[0]
  if (chosen) return set.named(chosen.shard)
  throw new ShardError(`a swap needs one shard, and ${swap.with} has its side on none`, { code: 'NO_COMMON_SHARD' })
}

/**
 * The hop that reaches the receiver must leave the same shard in every run. That is the home, or for a move to the
 * home the only shard with enough.
 */
export async function forMove(set: ShardSet, move: Move, keys: PublicKey[], payer: Signer): Promise<Shard> {
  const [[home], holdings] = [await locate(set, move.asset), new Holdings(set, move.asset, keys)]
  const [amount, goesHome] = [move.amount === 'everything' ? undefined : move.amount, move.toLedger === home.name]
  const forms = await formsOf(home, payer, move.idempotencyKey)
  const hasLeft = (shard: Shard) => hasRun(shard, payer.publicKey, forms, true)
  if (amount && !goesHome && ((await holdings.cover(home, amount)) || (await hasLeft(home)))) return home
  const spread = await holdings.spread()
  for (const shard of [...set.others(home), home])
    if (shard.name !== move.toLedger && (await hasLeft(shard))) return shard
  await holdings.wanted(spread, amount)
  const away = spread.filter((it) => it.shard.name !== move.toLedger)
  if (away.length === 0) return set.named(move.toLedger)
  const [first, second] = away.filter((it) => it.amount >= (amount ?? sum(away)))
  const isPartial = !amount && away.length < spread.length && uriOf(move.to) !== uriOf(together(keys))
  if (isPartial || !first || (goesHome && second)) throw scattered(spread)
  return first.shard
}

/**
 * The shard that an earlier call with this key has left, whatever its destination was. The lock there then compares
 * both calls. A shard that is down is passed over, so that it stops no moves of others.
 */
export async function earlierSource(set: ShardSet, move: Move, payer: Signer): Promise<Shard | undefined> {
  const forms = await formsOf(set.first, payer, move.idempotencyKey)
  const answers = await Promise.all(set.all.map((it) => unlessTransient(hasRun(it, payer.publicKey, forms, true))))
  const [[home], used] = [await locate(set, move.asset), set.all.filter((_, at) => answers[at])]
  if (used.some((it) => it.name === move.toLedger))
    throw new PaymentError(`another transaction has used this idempotency key, on ${move.toLedger}`, {
      code: 'IDEMPOTENCY_KEY_USED',
    })
  return used.find((it) => it !== home) ?? used[0]
}

/** The shard that creates all assets of a class with unique fields or admissions. */
export async function homeOfClass(set: ShardSet, name: string): Promise<Shard | undefined> {
  const { unique, home, ...rules } = await definitionOf(set, name)
  if (!unique?.length && !needsFirstShard(rules)) return undefined
  return home ? set.ofChain(home) : set.first
}

/** Asks two validators. One could hide the transaction, or show that of another shard. */
function hasRun(shard: Shard, payer: PublicKey, texts: string[], isCurrent: boolean): Promise<boolean> {
  const answer = agreed(shard, 'whether this has run before', async (at) => {
    if (isCurrent) await at.currentHeight()
    return hasUsedAny(at, payer, texts)
  })
  return needed(shard, answer)
}

async function anyThatAnswers({ all, first }: ShardSet): Promise<Shard> {
  const at = Math.floor(Math.random() * all.length)
  const statusOf = (shard: Shard) => sharedRead(shard.http, 'status', (http) => new Reads(http).status())
  for (const shard of [...all.slice(at), ...all.slice(0, at)]) if (await unlessTransient(statusOf(shard))) return shard
  return first
}

/** From the first shard, or while that is down from another. The ledger refuses a wrong home. */
async function definitionOf(set: ShardSet, name: string): Promise<Partial<ClassDefinition>> {
  const found = await needed(set.first, currentClass(set.first, name)).catch((error) => {
    if (!(error instanceof Transient)) throw error
    return Promise.any(set.others(set.first).map((it) => it.class(name))).catch(() => Promise.reject(error))
  })
  return found.definition as Partial<ClassDefinition>
}
