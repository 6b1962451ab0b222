import type { Api } from './api.js'
import type { Signed } from './signed.js'

/** The stable code of an error. A later validator may send further codes. */
export type ErrorCode = Api['Problem']['code'] | (string & {})

/** The base of this library's errors. A malformed argument is a `TypeError` or a `RangeError` instead. */
export class CairnError extends Error {
  readonly code?: ErrorCode
  /** The field that is the cause, such as `asset.data.serial`. */
  readonly field?: string

  constructor(message: string, details: { code?: ErrorCode; field?: string; cause?: unknown } = {}) {
    // The ledger words a refusal without a calendar.
    super(message?.replace(/\b(\d{1,14}) ms since 1970/g, (_, ms) => timeText(Number(ms))), details)
    this.code = details.code
    this.field = details.field
  }
}

/** A validator has rejected the request. */
export class Rejected extends CairnError {
  override name = 'Rejected'
}

/** No validator could serve the request. It had no effect, and can be repeated. */
export class Transient extends CairnError {
  override name = 'Transient'
}

/** An answer, a receipt or another party's file fails a check. */
export class InvalidAnswer extends CairnError {
  override name = 'InvalidAnswer'
}

/** The library did not make the transaction, for the reason in `code`. */
export class PaymentError extends CairnError {
  override name = 'PaymentError'
}

/** The transaction `lock` has locked shares that have not reached the receiver, for the reason in `code`. */
export class MoveError extends CairnError {
  override name = 'MoveError'
  readonly lock: string
  /** A call with this key goes on with the move. */
  readonly idempotencyKey: string

  constructor(
    message: string,
    move: { lock: { id: string }; idempotencyKey: string },
    details: { code: ErrorCode; cause?: unknown },
  ) {
    super(message, details)
    this.lock = move.lock.id
    this.idempotencyKey = move.idempotencyKey
  }
}

/** No shard can take the call, for the reason in `code`. */
export class ShardError extends CairnError {
  override name = 'ShardError'
}

/** A field cannot be sealed or opened, for the reason in `code`. */
export class SealError extends CairnError {
  override name = 'SealError'
}

/** The transaction may be committed, now or later. Send it again, or repeat the call with its idempotency key. */
export class OutcomeUnknown extends CairnError {
  override name = 'OutcomeUnknown'
  readonly id: string
  /** For a group, its first member. */
  readonly transaction: Signed
  /** All members of a group that was sent alone. */
  readonly members: readonly Signed[]

  constructor(transaction: Signed, cause: unknown, members: readonly Signed[] = [transaction]) {
    super(`transaction ${transaction.id} may be committed or not: ${cause}`, { cause })
    this.id = transaction.id
    this.transaction = transaction
    this.members = members
  }
}

/** RFC 3339, to the second. */
export function timeText(unixMs: number): string {
  return new Date(unixMs).toISOString().replace(/\.\d+Z$/, 'Z')
}

/** Gives `undefined` in place of the error `PRUNED`. */
export function unlessPruned<T>(read: Promise<T>): Promise<T | undefined> {
  return read.catch((error) => (hasCode(error, 'PRUNED') ? undefined : Promise.reject(error)))
}

/** The same for a node that cannot read a block now, for example because its backup is away. */
export function unlessStoreUnavailable<T>(read: Promise<T>): Promise<T | undefined> {
  return read.catch((error) => (hasCode(error, 'STORE_UNAVAILABLE') ? undefined : Promise.reject(error)))
}

export function unlessAbsent<T>(read: Promise<T>): Promise<T | undefined> {
  return read.catch((error) => (hasCode(error, 'NOT_FOUND') ? undefined : Promise.reject(error)))
}

export function unlessTransient<T>(read: Promise<T>): Promise<T | undefined> {
  return read.catch((error) => (error instanceof Transient ? undefined : Promise.reject(error)))
}

/** Whether another transaction came first, so that a new attempt may succeed. */
export function isOvertaken(error: unknown): boolean {
  return hasCode(error, 'DOUBLE_SPEND', 'NUMBER_TAKEN', 'REVISION_CONFLICT', 'CLASS_VERSION')
}

export function hasCode(error: unknown, ...codes: ErrorCode[]): boolean {
  return error instanceof CairnError && codes.includes(error.code ?? '')
}
