//! Balances, account statements, holders, supply and open escrows.

use cairn_ledger::{
    class::{Decimals, Power},
    ids::{ChainId, Hash, Height, PublicKey, TransactionId},
    link::Move,
    register::Act,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{AssetHome, DecisionTime, Raw, Reference, erasures::Erased, schema};

/// The shares of one asset in the outputs that list a key, or a change of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Amounts {
    /// In outputs of this key alone.
    #[serde(with = "decimal")]
    #[schema(value_type = schema::Total)]
    pub own: i128,
    /// In outputs that other keys own too. Each of them has the whole amount here.
    #[serde(with = "decimal")]
    #[schema(value_type = schema::Total)]
    pub joint: i128,
    /// In unspent escrows that name this key as their receiver, also after their deadline.
    #[serde(with = "decimal")]
    #[schema(value_type = schema::Total)]
    pub escrow_in: i128,
    /// In unspent escrows that this key can take back from their deadline on.
    #[serde(with = "decimal")]
    #[schema(value_type = schema::Total)]
    pub escrow_out: i128,
}

impl From<Amounts> for [i128; 4] {
    fn from(Amounts { own, joint, escrow_in, escrow_out }: Amounts) -> Self {
        [own, joint, escrow_in, escrow_out]
    }
}

impl From<[i128; 4]> for Amounts {
    fn from([own, joint, escrow_in, escrow_out]: [i128; 4]) -> Self {
        Self { own, joint, escrow_in, escrow_out }
    }
}

/// What a key has of one asset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BalanceShares)]
pub struct Balance {
    /// The asset.
    #[schema(value_type = schema::Id)]
    pub asset_id: TransactionId,
    /// Where the asset was created, if it is a voucher here.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<AssetHome>,
    /// The shares.
    #[serde(flatten)]
    pub amounts: Amounts,
}

/// What a key has of one asset, with what the rules of its class say about those shares.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = Balance)]
#[non_exhaustive]
pub struct BalanceEntry {
    /// The shares.
    #[serde(flatten)]
    pub balance: Balance,
    /// The decimal places with which its class shows amounts; left out if it has none. The amounts here are whole shares.
    #[serde(default, skip_serializing_if = "Decimals::is_zero")]
    #[schema(value_type = u8)]
    pub decimals: Decimals,
    /// The freeze of the asset, or else of this key, that stops the shares: a statement whose data has the reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<schema::Id>)]
    pub frozen_by: Option<TransactionId>,
    /// The first moment at which the shares are expired, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_ms: Option<u64>,
    /// The status of the shares, which are also frozen if this key is. A certified read leaves it out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub status: Option<crate::registers::AssetStatus>,
}

impl From<Balance> for BalanceEntry {
    fn from(balance: Balance) -> Self {
        Self { balance, decimals: Decimals(0), frozen_by: None, expires_ms: None, status: None }
    }
}

/// The sum of an asset's unspent outputs that have the same owners.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Holding {
    /// The owners.
    #[schema(value_type = Vec<schema::PublicKey>)]
    pub public_keys: Vec<PublicKey>,
    /// The smallest number of them that can fulfil the condition.
    pub signatures: u8,
    /// The receiver, if the outputs are in escrow.
    #[schema(value_type = Option<schema::PublicKey>)]
    pub escrow_receiver: Option<PublicKey>,
    /// The shares.
    #[serde(with = "decimal")]
    #[schema(value_type = schema::Total)]
    pub amount: u128,
    /// The decimal places of its amounts. Answers count whole shares: with 2, `1250` means 12.50.
    #[serde(default, skip_serializing_if = "Decimals::is_zero")]
    #[schema(value_type = Option<u8>, nullable = false)]
    pub decimals: Decimals,
}

/// The shares of an asset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Supply {
    /// The asset.
    #[schema(value_type = schema::Id)]
    pub asset_id: TransactionId,
    /// Where the asset was created, if it is a voucher here.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<AssetHome>,
    /// The shares of its creation and of all further issues.
    #[serde(with = "decimal")]
    #[schema(value_type = schema::Total)]
    pub issued: u128,
    /// The shares that were retired by their owners, or withdrawn.
    #[serde(with = "decimal")]
    #[schema(value_type = schema::Total)]
    pub retired: u128,
    /// The shares that were locked for other ledgers, less those that were refunded.
    #[serde(with = "decimal")]
    #[schema(value_type = schema::Total)]
    pub moved_out: u128,
    /// The shares that have arrived from other ledgers.
    #[serde(with = "decimal")]
    #[schema(value_type = schema::Total)]
    pub moved_in: u128,
    /// The shares in unspent outputs, including escrows.
    #[serde(with = "decimal")]
    #[schema(value_type = schema::Total)]
    pub circulating: u128,
    /// The number of rows in the list of its holders.
    pub holders: u64,
    /// The part of `retired` that owners have retired; left out in a certified read before protocol 6.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "decimal::optional")]
    #[schema(value_type = Option<schema::Total>, nullable = false)]
    pub retired_by_owners: Option<u128>,
    /// The part of `retired` that the authority of the class has withdrawn; left out in a certified read before protocol 6.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "decimal::optional")]
    #[schema(value_type = Option<schema::Total>, nullable = false)]
    pub withdrawn: Option<u128>,
    /// The decimal places of its amounts. Answers count whole shares: with 2, `1250` means 12.50.
    #[serde(default, skip_serializing_if = "Decimals::is_zero")]
    #[schema(value_type = Option<u8>, nullable = false)]
    pub decimals: Decimals,
}

/// An unspent output in escrow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct OpenEscrow {
    /// The output.
    pub output: Reference,
    /// The asset.
    #[schema(value_type = schema::Id)]
    pub asset_id: TransactionId,
    /// Where the asset was created, if it is a voucher here.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<AssetHome>,
    /// The shares.
    #[serde(with = "decimal")]
    #[schema(value_type = schema::Amount)]
    pub amount: u64,
    /// The key that can spend it from the deadline on.
    #[schema(value_type = schema::PublicKey)]
    pub sender: PublicKey,
    /// The key that can spend it before the deadline.
    #[schema(value_type = schema::PublicKey)]
    pub receiver: PublicKey,
    /// The deadline, in Unix milliseconds.
    pub until_ms: u64,
    /// The decimal places of its amounts. Answers count whole shares: with 2, `1250` means 12.50.
    #[serde(default, skip_serializing_if = "Decimals::is_zero")]
    #[schema(value_type = Option<u8>, nullable = false)]
    pub decimals: Decimals,
    /// The freeze of the asset or of a party that stops the claim.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<schema::Id>, nullable = false)]
    pub frozen_by: Option<TransactionId>,
    /// The first moment at which the shares are expired, in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub expires_ms: Option<u64>,
}

#[doc(hidden)]
impl OpenEscrow {
    /// An escrow without what the rules of its class say.
    pub fn new(
        output: Reference,
        asset_id: TransactionId,
        home: Option<AssetHome>,
        amount: u64,
        [sender, receiver]: [PublicKey; 2],
        until_ms: u64,
    ) -> Self {
        Self {
            output,
            asset_id,
            home,
            amount,
            sender,
            receiver,
            until_ms,
            decimals: Decimals(0),
            frozen_by: None,
            expires_ms: None,
        }
    }
}

/// The net effect of one transaction on the balance of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MovementEffect)]
pub struct Movement {
    /// The transaction.
    #[schema(value_type = schema::Id)]
    pub transaction_id: TransactionId,
    /// The asset.
    #[schema(value_type = schema::Id)]
    pub asset_id: TransactionId,
    /// Where the asset was created, if it is a voucher here.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<AssetHome>,
    /// Its block and time.
    pub decided: DecisionTime,
    /// What it means for this key.
    pub kind: MovementKind,
    /// The key's outputs that it creates, less those that it spends.
    pub net: Amounts,
    /// The balance after it.
    pub balance: Amounts,
    /// The shares that the transaction retires, if it spends an output of this key.
    #[serde(with = "decimal")]
    #[schema(value_type = schema::Total)]
    pub retired: u64,
    /// Up to 16 keys on the other side: issuers, payers, payees, the other party of an escrow.
    #[schema(value_type = Vec<schema::PublicKey>)]
    pub counterparties: Vec<PublicKey>,
    /// Whether these are all.
    pub counterparties_complete: bool,
    /// The hash of its group, which all legs of a swap share.
    #[schema(value_type = Option<schema::Hash>)]
    pub group: Option<Hash>,
}

/// A row of an account statement: the effect of a transaction, and what identifies it in the books.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Movement)]
#[non_exhaustive]
pub struct StatementEntry {
    /// The effect.
    #[serde(flatten)]
    pub movement: Movement,
    /// The metadata of the transaction without `$cairn`; null if it has no other, or is erased.
    #[serde(default)]
    #[schema(value_type = schema::FreeForm)]
    pub metadata: Raw,
    /// The erasure of that metadata.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub erased: Option<Erased>,
    /// The move between ledgers of which the transaction is the lock, the arrival or the refund.
    #[serde(default, rename = "move", skip_serializing_if = "Option::is_none")]
    pub moved: Option<MoveReference>,
    /// The decimal places with which the asset's class shows amounts; left out if it has none. The amounts here are whole
    /// shares.
    #[serde(default, skip_serializing_if = "Decimals::is_zero")]
    #[schema(value_type = u8)]
    pub decimals: Decimals,
    /// The term `authority`, if the authority of the class has signed in place of the owners: `act` is `reassign` or
    /// `withdraw`, and `from` has the former owners. `metadata` then has the `reason`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub authority: Option<Act>,
    /// The payment that the transaction pays back, in whole or in part. Only a real refund has it, from protocol 7 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<schema::Id>, nullable = false)]
    pub refund_of: Option<TransactionId>,
}

impl StatementEntry {
    /// The word for it in a table: `reassigned` or `withdrawn` for an act of an authority, and otherwise that of its kind.
    pub fn kind_name(&self) -> &'static str {
        match &self.authority {
            Some(it) if it.act == Power::Withdraw => "withdrawn",
            Some(_) => "reassigned",
            None => self.movement.kind.name(),
        }
    }
}

impl From<Movement> for StatementEntry {
    fn from(movement: Movement) -> Self {
        let metadata = None;
        let erased = None;
        let moved = None;
        let authority = None;
        Self {
            movement,
            metadata,
            erased,
            moved,
            decimals: Decimals(0),
            authority,
            refund_of: None,
        }
    }
}

/// A move between two ledgers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct MoveReference {
    /// Its id, which is the same on both.
    #[schema(value_type = schema::Hash)]
    pub id: Hash,
    /// The chain that the shares leave.
    #[schema(value_type = schema::Hash)]
    pub from_chain: ChainId,
    /// The chain for which they are meant.
    #[schema(value_type = schema::Hash)]
    pub to_chain: ChainId,
    /// The payer's transaction on `from_chain`. It has the signatures and the metadata.
    #[schema(value_type = schema::Id)]
    pub lock: TransactionId,
    /// The keys in whose name it is paid, and which a refund goes to. The payer chooses them, so they prove nothing.
    #[schema(value_type = Vec<schema::PublicKey>)]
    pub refund_to: Vec<PublicKey>,
}

impl From<&Move> for MoveReference {
    fn from(record: &Move) -> Self {
        Self {
            id: record.id(),
            from_chain: record.from,
            to_chain: record.to,
            lock: record.lock,
            refund_to: record.refund.keys(),
        }
    }
}

/// What a transaction means for a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MovementKind {
    /// New shares were issued to it.
    Issued,
    /// It got shares from others.
    Received,
    /// It gave shares to others.
    Sent,
    /// It retired shares.
    Retired,
    /// Shares went into an escrow of which it is a party.
    Escrowed,
    /// The receiver took such an escrow.
    Claimed,
    /// The sender took such an escrow back.
    Refunded,
    /// Shares moved between its own and its joint outputs.
    Moved,
    /// It locked shares for another ledger.
    MovedOut,
    /// Shares arrived from another ledger.
    MovedIn,
    /// It got the shares of a move back that did not arrive.
    MoveRefunded,
}

impl MovementKind {
    /// The word in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Issued => "issued",
            Self::Received => "received",
            Self::Sent => "sent",
            Self::Retired => "retired",
            Self::Escrowed => "escrowed",
            Self::Claimed => "claimed",
            Self::Refunded => "refunded",
            Self::Moved => "moved",
            Self::MovedOut => "moved_out",
            Self::MovedIn => "moved_in",
            Self::MoveRefunded => "move_refunded",
        }
    }
}

/// The height of an answer about accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Cutoff {
    /// The height at which the answer and all its pages are valid.
    #[schema(value_type = u64)]
    pub as_of: Height,
    /// False if a time was requested that later blocks can still fall before.
    #[serde(rename = "final")]
    pub is_final: bool,
}

/// A page of a list about accounts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AccountPage<T> {
    /// The height.
    #[serde(flatten)]
    pub cutoff: Cutoff,
    /// The rows.
    pub items: Vec<T>,
    /// The cursor for the next page; null on the last.
    #[schema(value_type = Option<schema::Cursor>)]
    pub next_cursor: Option<String>,
}

/// The shares of an asset at a height.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SupplyAt {
    /// The height.
    #[serde(flatten)]
    pub cutoff: Cutoff,
    /// The shares.
    #[serde(flatten)]
    pub supply: Supply,
}

/// A page of an account statement. Each page has the balances of the whole period.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AccountStatement {
    /// The last block of the period.
    #[serde(flatten)]
    pub cutoff: Cutoff,
    /// The last block before the period.
    #[schema(value_type = u64)]
    pub opening_height: Height,
    /// The balance at `opening_height`; null in a statement of all assets.
    pub opening: Option<Amounts>,
    /// The balance at `as_of`; null in a statement of all assets.
    pub closing: Option<Amounts>,
    /// The movements.
    pub items: Vec<StatementEntry>,
    /// The cursor for the next page; null on the last.
    #[schema(value_type = Option<schema::Cursor>)]
    pub next_cursor: Option<String>,
}

/// An integer as a string, because a double cannot represent large ones.
pub(crate) mod decimal {
    use std::{fmt::Display, str::FromStr};

    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub(crate) fn serialize<S: Serializer>(
        number: &impl Display,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        to.collect_str(number)
    }

    pub(crate) fn deserialize<'de, T: FromStr<Err: Display>, D: Deserializer<'de>>(
        from: D,
    ) -> Result<T, D::Error> {
        String::deserialize(from)?.parse().map_err(D::Error::custom)
    }

    pub(super) mod optional {
        use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};

        pub(crate) fn serialize<S: Serializer>(
            number: &Option<u128>,
            to: S,
        ) -> Result<S::Ok, S::Error> {
            number.map(|number| number.to_string()).serialize(to)
        }

        pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
            from: D,
        ) -> Result<Option<u128>, D::Error> {
            let text = Option::<String>::deserialize(from)?;
            text.map(|text| text.parse().map_err(D::Error::custom)).transpose()
        }
    }
}
