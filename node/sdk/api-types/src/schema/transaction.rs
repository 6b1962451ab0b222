//! The format of a transaction. The ledger parses it by hand, and the API passes its bytes on.

use std::collections::BTreeMap;

use utoipa::ToSchema;

use super::{Amount, FreeForm, Hash, Id, PublicKey};
use crate::{AttachedFile, Reference};

/// A signed transaction of the BigchainDB 2.0 specification. Clients create it with a library or
/// with `cairn`. `id` is the hash of the other fields; `inputs` contain the signatures.
#[derive(ToSchema)]
pub struct Transaction {
    id: Id,
    #[schema(pattern = r"^2\.0$")]
    version: String,
    operation: TransactionOperation,
    asset: TransactionAsset,
    #[schema(required = true)]
    metadata: Option<TransactionMetadata>,
    inputs: Vec<TransactionInput>,
    outputs: Vec<TransactionOutput>,
    /// Only in answers, after an erasure: its id (`erasure`), `height` and `time_ms`, and the hash of the data.
    #[schema(required = false)]
    erased: FreeForm,
}

/// `CREATE` creates an asset, `TRANSFER` transfers one. The others belong to elections.
#[derive(ToSchema)]
#[schema(rename_all = "SCREAMING_SNAKE_CASE")]
enum TransactionOperation {
    Create,
    Transfer,
    ValidatorElection,
    ChainMigrationElection,
    Vote,
}

/// `data` in a CREATE or an election; the asset's `id` in a TRANSFER or a VOTE.
#[derive(ToSchema)]
struct TransactionAsset {
    #[schema(required = false)]
    id: Id,
    #[schema(required = false)]
    data: FreeForm,
}

/// Any data about a transaction, with at least one member.
#[derive(ToSchema)]
struct TransactionMetadata {
    #[schema(rename = "$cairn", required = false)]
    terms: Terms,
    #[serde(flatten)]
    others: BTreeMap<String, serde_json::Value>,
}

/// An output that is spent, or the issuers of a CREATE.
#[derive(ToSchema)]
struct TransactionInput {
    owners_before: Vec<PublicKey>,
    #[schema(required = true)]
    fulfills: Option<Reference>,
    /// The signatures: a fulfillment of crypto-conditions, in base64url.
    fulfillment: String,
}

/// Shares and their owners.
#[derive(ToSchema)]
struct TransactionOutput {
    /// The number of shares, as decimal digits.
    #[schema(pattern = "^[0-9]{1,20}$")]
    amount: String,
    condition: Condition,
    /// The keys of the condition.
    public_keys: Vec<PublicKey>,
}

/// Who can spend an output.
#[derive(ToSchema)]
pub struct Condition {
    details: ConditionDetails,
    /// The fingerprint of `details`, as `ni:///sha-256;…`.
    uri: String,
}

/// One key, or a threshold of other conditions.
#[derive(ToSchema)]
#[serde(tag = "type")]
enum ConditionDetails {
    #[serde(rename = "ed25519-sha-256")]
    Key { public_key: PublicKey },
    #[serde(rename = "threshold-sha-256")]
    Threshold {
        threshold: u32,
        #[schema(no_recursion)]
        subconditions: Vec<ConditionDetails>,
    },
}

/// What a transaction asks of the rules, from protocol 3 on. Times are in milliseconds since 1970.
#[derive(ToSchema)]
struct Terms {
    /// 32 random bytes, which an erasure removes with the data.
    #[schema(required = false)]
    salt: Hash,
    /// The only chain that commits it.
    #[schema(required = false)]
    chain: Hash,
    /// Only a block with an earlier time commits it.
    #[schema(required = false)]
    until: u64,
    #[schema(required = false)]
    idempotency: IdempotencyTerm,
    #[schema(required = false)]
    class: ClassTerm,
    #[schema(required = false)]
    declares: DeclaresTerm,
    /// The asset of which a CREATE issues more.
    #[schema(required = false)]
    issue: Id,
    /// The index of the output that a TRANSFER takes out of circulation.
    #[schema(required = false)]
    retire: u32,
    #[schema(required = false)]
    group: GroupTerm,
    /// The assets from which a CREATE is made.
    #[schema(required = false)]
    parents: Vec<Id>,
    #[schema(required = false)]
    escrow: Vec<EscrowTerm>,
    #[schema(required = false)]
    about: Subject,
    #[schema(required = false)]
    files: Vec<AttachedFile>,
    #[schema(required = false, rename = "move")]
    lock: MoveTerm,
    #[schema(required = false)]
    arrival: PayoutTerm,
    #[schema(required = false)]
    refund: PayoutTerm,
    #[schema(required = false)]
    motion: MotionTerm,
    #[schema(required = false)]
    register: RegisterTerm,
    #[schema(required = false)]
    revision: RevisionTerm,
    /// For each unique field of a record: the number of its claim on the value, or 0.
    #[schema(required = false)]
    claims: Vec<u32>,
    #[schema(required = false)]
    unchanged: Vec<UnchangedTerm>,
    #[schema(required = false)]
    authority: AuthorityTerm,
    #[schema(required = false)]
    freeze: FreezeTerm,
    #[schema(required = false)]
    custody: CustodyTerm,
    #[schema(required = false)]
    custody_class: ClassTerm,
    #[schema(required = false)]
    edit: EditTerm,
    #[schema(required = false)]
    accept: AcceptTerm,
    /// The payment that the first output of a TRANSFER pays back.
    #[schema(required = false)]
    reverses: Id,
    #[schema(required = false)]
    repays: RepaysTerm,
    /// From protocol 7 on: the key that replaces the key that a statement is about.
    #[schema(required = false)]
    successor: PublicKey,
    #[schema(required = false)]
    allow: AllowTerm,
    #[schema(required = false)]
    allowance: AllowanceTerm,
}

/// From protocol 7 on: the key that a statement is about may transfer `amount` shares of the signer before `until`.
#[derive(ToSchema)]
pub struct AllowTerm {
    asset: Id,
    amount: Amount,
    /// In milliseconds since 1970.
    until: u64,
    #[schema(required = false)]
    price: AllowancePrice,
}

/// What the owner gets for the whole amount of an allowance.
#[derive(ToSchema)]
struct AllowancePrice {
    asset: Id,
    amount: Amount,
}

/// From protocol 7 on: a spender signs a TRANSFER in place of the owner. `number` and `total` continue the earlier uses.
#[derive(ToSchema)]
struct AllowanceTerm {
    id: Id,
    spender: PublicKey,
    number: u32,
    total: Amount,
    #[schema(required = false)]
    payment: PricePayment,
}

/// The output that pays the price of an allowance, and its transaction's index in the group.
#[derive(ToSchema)]
struct PricePayment {
    member: u32,
    output: u32,
}

/// From protocol 7 on: the first output of a TRANSFER pays `payment` back. `number` and `total` continue the earlier
/// refunds, and `total` is at most `limit`.
#[derive(ToSchema)]
struct RepaysTerm {
    payment: Id,
    number: u32,
    #[schema(pattern = "^[1-9][0-9]*$")]
    total: String,
    #[schema(pattern = "^[1-9][0-9]*$")]
    limit: String,
}

/// From protocol 5 on: a revision that an editor of the class signs in place of the owners `from`.
#[derive(ToSchema)]
struct EditTerm {
    from: Vec<PublicKey>,
}

/// From protocol 5 on: the owner of a record accepts the powers in the current version of its class.
#[derive(ToSchema)]
struct AcceptTerm {
    class: String,
    version: u32,
    number: u32,
}

/// From protocol 4 on: the rules that a CREATE or a revision repeats from its class.
#[derive(ToSchema)]
struct RegisterTerm {
    #[schema(required = false)]
    records: bool,
    #[schema(required = false, pattern = "^(exact|looks|looks2|compact)$")]
    compare: String,
    #[schema(required = false)]
    expires_field: String,
    #[schema(required = false)]
    conserved_field: String,
}

/// The revision of a record that a TRANSFER makes, with the version of the class that it obeys.
#[derive(ToSchema)]
struct RevisionTerm {
    number: u32,
    class: ClassTerm,
}

/// A record that has to be still at this revision.
#[derive(ToSchema)]
struct UnchangedTerm {
    record: Id,
    revision: u32,
}

/// A TRANSFER that the authority of the class signs in place of the owners `from`.
#[derive(ToSchema)]
struct AuthorityTerm {
    #[schema(pattern = "^(reassign|withdraw)$")]
    act: String,
    from: Vec<PublicKey>,
}

/// A statement by which the authority of a class freezes its subject, or ends that.
#[derive(ToSchema)]
struct FreezeTerm {
    class: String,
    number: u32,
    frozen: bool,
}

/// A statement that names the next custodian of an asset.
#[derive(ToSchema)]
struct CustodyTerm {
    number: u32,
    custodian: PublicKey,
    /// If the owners sign: the transaction whose output has the asset.
    #[schema(required = false)]
    owned_in: Id,
}

/// From protocol 4 on: what a member's statement votes for, or what a declaration carries out. It has either
/// `close_class`, or `freeze_link` and `number`, or from protocol 5 on `replace_authority`, `keys` and `threshold`.
#[derive(ToSchema)]
struct MotionTerm {
    /// The name of a class.
    #[schema(required = false)]
    close_class: String,
    /// The id of a linked chain.
    #[schema(required = false)]
    freeze_link: Hash,
    /// One more than the number of motions that have frozen this link.
    #[schema(required = false)]
    number: u32,
    /// The name of a class.
    #[schema(required = false)]
    replace_authority: String,
    /// The next keys of its authority, sorted.
    #[schema(required = false)]
    keys: Vec<PublicKey>,
    /// How many of them must sign.
    #[schema(required = false)]
    threshold: u32,
}

/// An output of a TRANSFER that moves to the chain `to`. Its condition names the receiver.
#[derive(ToSchema)]
struct MoveTerm {
    to: Hash,
    output: u32,
    until: u64,
    refund: OwnerTerm,
    /// For a voucher: the id of its asset on the chain `to`.
    #[schema(required = false)]
    home_asset: Id,
    #[schema(required = false)]
    class: ClassTerm,
    #[schema(required = false)]
    tally: TallyTerm,
}

/// The move whose shares a CREATE gives to the receiver, or gives back.
#[derive(ToSchema)]
struct PayoutTerm {
    #[schema(rename = "move")]
    record: RecordTerm,
    #[schema(required = false)]
    delivery: Id,
    #[schema(required = false)]
    tally: TallyTerm,
    #[schema(required = false)]
    first: bool,
    #[schema(required = false)]
    keeps_class: bool,
}

/// The record of a move. `asset` is the id on the chain `home`.
#[derive(ToSchema)]
struct RecordTerm {
    from: Hash,
    to: Hash,
    home: Hash,
    lock: Id,
    asset: Id,
    #[schema(required = false)]
    class: ClassTerm,
    amount: String,
    receiver: OwnerTerm,
    refund: OwnerTerm,
    until: u64,
    #[schema(required = false)]
    counted: bool,
}

/// One key, or a threshold of other owners.
#[derive(ToSchema)]
#[serde(untagged)]
enum OwnerTerm {
    Key(PublicKey),
    Threshold {
        threshold: u32,
        #[schema(no_recursion)]
        of: Vec<OwnerTerm>,
    },
}

/// The next total of the shares that have passed a link.
#[derive(ToSchema)]
struct TallyTerm {
    number: u64,
    total: String,
    #[schema(required = false)]
    reserved: bool,
}

/// The ledger commits one transaction for each payer and key.
#[derive(ToSchema)]
struct IdempotencyTerm {
    payer: PublicKey,
    key: Hash,
    /// A hash of the payment's description, which a repeated call compares.
    #[schema(required = false)]
    request: Hash,
}

/// The current version of a class, with its unique fields.
#[derive(ToSchema)]
struct ClassTerm {
    name: String,
    version: u32,
    #[schema(required = false)]
    unique: Vec<String>,
}

/// What the `asset.data` of a CREATE declares.
#[derive(ToSchema)]
#[schema(rename_all = "snake_case")]
enum DeclaresTerm {
    Class,
    PolicyVote,
    Policy,
    Observer,
    Erasure,
    ErasureVote,
    LinkVote,
    Link,
    LinkProof,
    Notices,
    Delivery,
}

/// The position in a group, whose members are committed all or none.
#[derive(ToSchema)]
struct GroupTerm {
    hash: Hash,
    index: u32,
    size: u32,
}

/// An output that `receiver` can spend before `until`, and its other key from then on.
#[derive(ToSchema)]
struct EscrowTerm {
    output: u32,
    receiver: PublicKey,
    until: u64,
}

/// What a statement is about.
#[derive(ToSchema)]
#[schema(rename_all = "snake_case")]
pub enum Subject {
    /// An asset.
    Asset(Id),
    /// The holder of a key.
    Key(PublicKey),
}
