export type { Reassignment, Withdrawal } from './acts.js'
export type { Api, Query } from './api.js'
export type { Certification, CertifiedRead } from './certified.js'
export { Client } from './client.js'
export { allOf, type Condition } from './conditions.js'
export type { ClassDefinition, Create, WriteOptions } from './create.js'
export { Decimals } from './decimals.js'
export type { ClassChanges, Policy } from './declarations.js'
export { type CertifiedDigest, Digest, type DigestProof, type Included, type InclusionProof } from './digests.js'
export { type Grant, openFields, type SealedField } from './envelope.js'
export type { Erase, Erasures } from './erasure.js'
export {
  CairnError,
  type ErrorCode,
  InvalidAnswer,
  MoveError,
  OutcomeUnknown,
  PaymentError,
  Rejected,
  SealError,
  ShardError,
  Transient,
} from './errors.js'
export type { AttachedBy } from './files.js'
export type { Freeze, FreezeTarget, Handover } from './freezes.js'
export { Group } from './group.js'
export type { Settings } from './http.js'
export { canonical, JsonNumber, parseExact } from './json.js'
export { addressOf, bareKey, type PublicKey, publicKeyOf, type Signer, SigningKey } from './keys.js'
export type { LedgerLink } from './links.js'
export type { Move, Moved } from './moves.js'
export type { FurtherReader } from './opening.js'
export type { Deadline } from './options.js'
export { type Connection, type Entry, Outbox, type Presigned, type Write } from './outbox.js'
export type { Page, Pages } from './pages.js'
export type { Transfer } from './payment.js'
export { type Contents, Prepared } from './prepared.js'
export { ReaderKeys } from './reader-keys.js'
export type { Revision } from './reads.js'
export { type ExpectedRead, type ProvenRead, type Receipt, Trust } from './receipts.js'
export type { Deletion, Update } from './records.js'
export type { Authority, Power, RegisterRules, Standing } from './registers.js'
export type { Expected, Party, Side } from './review.js'
export type { Seal } from './seal-paths.js'
export type { Search, TextMatches } from './search.js'
export type { Sent, Wait } from './sending.js'
export { type Merged, Shards } from './shards/client.js'
export type { OnShard, Shard, ShardList } from './shards/list.js'
export { type Gathered, ShardedWallet, type ShardMove } from './shards/wallet.js'
export { Signed } from './signed.js'
export type { Split } from './split.js'
export type { Statement } from './statements.js'
export type { StreamEvent, Subscription } from './stream.js'
export { attachment, idempotencyKey, randomSalt, type Subject, type Terms, voucherId } from './terms.js'
export { instantMs, periodSeconds } from './times.js'
export type { RecordTransaction, Transacted } from './transact.js'
export type { OutputReference, Share, Transaction, Unspent } from './transaction.js'
export { type Swap, Wallet } from './wallet.js'
