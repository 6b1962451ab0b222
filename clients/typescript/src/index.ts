export type { Api, Query } from './api.js'
export type { Certification, CertifiedRead } from './certified.js'
export { Client } from './client.js'
export { allOf, type Condition } from './conditions.js'
export type { ClassDefinition, Create, WriteOptions } from './create.js'
export type { ClassChanges, Policy } from './declarations.js'
export {
  CairnError,
  type ErrorCode,
  InvalidAnswer,
  OutcomeUnknown,
  PaymentError,
  Rejected,
  Transient,
} from './errors.js'
export { Group } from './group.js'
export type { Settings } from './http.js'
export { canonical, JsonNumber, parseExact } from './json.js'
export { type PublicKey, publicKeyOf, type Signer, SigningKey } from './keys.js'
export { type Connection, type Entry, Outbox, type Presigned, type Write } from './outbox.js'
export type { Page, Pages } from './pages.js'
export type { Transfer } from './payment.js'
export { type Contents, Prepared } from './prepared.js'
export { type ExpectedRead, type ProvenRead, type Receipt, Trust } from './receipts.js'
export type { Party, Side } from './review.js'
export type { Sent, Wait } from './sending.js'
export { Signed } from './signed.js'
export type { Split } from './split.js'
export type { StreamEvent, Subscription } from './stream.js'
export { attachment, idempotencyKey, type Subject, type Terms } from './terms.js'
export type { OutputReference, Share, Transaction, Unspent } from './transaction.js'
export { type Swap, Wallet } from './wallet.js'
