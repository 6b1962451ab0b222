//! The record of a move, and the terms of its lock, its arrival and its refund.

use std::ops::Not;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::{Direction, Tally, TallyUpdate, owner, tally::digits};
use crate::{
    class,
    condition::Condition,
    encoding::{DecodeError, Reader, Writer},
    field::{Field, check_keys},
    ids::{ChainId, Hash, PublicKey, TransactionId},
    limits::{AMOUNT_MAX, NAME_BYTES_MAX},
    refusal::Refusal,
    terms::ClassReference,
    transaction::Parsed,
};

/// The id of an asset on every ledger but its home. No transaction has it.
pub fn voucher_id(home: ChainId, asset: TransactionId) -> TransactionId {
    let hash = Sha256::new().chain_update(b"cairn/voucher/1").chain_update(home.0);
    TransactionId(hash.chain_update(asset.0).finalize().into())
}

/// All that the two ledgers know of a move.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    /// The source: the chain that the shares leave.
    pub from: ChainId,
    /// The destination: the chain on which the shares arrive.
    pub to: ChainId,
    /// The chain on which the asset was created. It is the source or the destination.
    pub home: ChainId,
    /// The TRANSFER that has locked the shares.
    pub lock: TransactionId,
    /// The id of the asset at its home.
    pub asset: TransactionId,
    /// Its class on the source, without the unique fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class: Option<ClassReference>,
    /// The number of shares.
    #[serde(with = "digits")]
    pub amount: u64,
    /// The owner of the shares on the destination.
    #[serde(with = "owner")]
    pub receiver: Condition,
    /// The owner of the shares on the source if they do not arrive.
    #[serde(with = "owner")]
    pub refund: Condition,
    /// The deadline for the arrival, in milliseconds since 1970.
    pub until: u64,
    /// Whether the lock has a tally. Otherwise the settlement has it.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub counted: bool,
}

impl Move {
    /// The SHA-256 of the whole record.
    pub fn id(&self) -> Hash {
        let mut writer = Writer::with_capacity(320);
        self.encode_to(writer.raw(b"cairn/move/1"));
        Hash(Sha256::digest(writer.finish()).into())
    }

    /// The id of the asset on a chain.
    pub fn asset_on(&self, chain: ChainId) -> TransactionId {
        if chain == self.home { self.asset } else { voucher_id(self.home, self.asset) }
    }

    /// Whether it returns vouchers.
    pub fn goes_home(&self) -> bool {
        self.home == self.to
    }

    /// The update by which `tally` counts this move on `chain`, which is its source or its destination.
    pub(crate) fn tally_update(
        &self,
        chain: ChainId,
        direction: Direction,
        tally: Tally,
    ) -> TallyUpdate {
        let other_chain = if chain == self.from { self.to } else { self.from };
        TallyUpdate {
            other_chain,
            asset: self.asset_on(chain),
            direction,
            tally,
            amount: self.amount,
        }
    }

    pub(super) fn encode_to(&self, writer: &mut Writer) {
        writer.raw(&self.from.0).raw(&self.to.0).raw(&self.home.0);
        writer.raw(&self.lock.0).raw(&self.asset.0);
        match &self.class {
            Some(class) => writer.u32(class.version).bytes(class.name.as_bytes()),
            None => writer.u32(0),
        };
        writer.u64(self.amount);
        owner::encode_to(writer, &self.receiver);
        owner::encode_to(writer, &self.refund);
        writer.u64(self.until).u8(self.counted.into());
    }

    pub(super) fn decode_from(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let record = Self {
            from: ChainId(reader.array()?),
            to: ChainId(reader.array()?),
            home: ChainId(reader.array()?),
            lock: TransactionId(reader.array()?),
            asset: TransactionId(reader.array()?),
            class: decode_class(reader)?,
            amount: reader.u64()?,
            receiver: owner::decode_from(reader, 0)?,
            refund: owner::decode_from(reader, 0)?,
            until: reader.u64()?,
            counted: reader.flag()?,
        };
        let is_valid = record.has_home_at_one_end() && (1..=AMOUNT_MAX).contains(&record.amount);
        if is_valid { Ok(record) } else { Err(reader.malformed()) }
    }

    /// Every move has its home at exactly one end, because a ledger could otherwise make vouchers of a third ledger's
    /// assets.
    fn has_home_at_one_end(&self) -> bool {
        (self.home == self.from) != (self.home == self.to)
    }

    fn read(field: Field<'_>) -> Result<Self, Refusal> {
        #[rustfmt::skip]
        field.only(&[
            "from", "to", "home", "lock", "asset", "class", "amount", "receiver", "refund", "until", "counted",
        ])?;
        let record = Self {
            from: field.required("from")?.hash()?,
            to: field.required("to")?.hash()?,
            home: field.required("home")?.hash()?,
            lock: field.required("lock")?.hash()?,
            asset: field.required("asset")?.hash()?,
            class: field.optional("class", ClassReference::read_version)?,
            amount: field.required("amount")?.digits(1..=AMOUNT_MAX)?,
            receiver: owner::read(field.required("receiver")?)?,
            refund: owner::read(field.required("refund")?)?,
            until: field.required("until")?.time()?,
            counted: field.flag("counted")?,
        };
        let expected = "between the home of the asset and another chain";
        if record.has_home_at_one_end() { Ok(record) } else { Err(field.must_be(expected)) }
    }
}

/// The term `move` of a TRANSFER.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveTerm {
    /// The chain to which the shares move.
    pub to: ChainId,
    /// The output that leaves circulation. Its condition names the receiver.
    pub output: u32,
    /// The deadline for the arrival, in milliseconds since 1970.
    pub until: u64,
    /// Who gets the shares back if they do not arrive.
    #[serde(with = "owner")]
    pub refund: Condition,
    /// For a voucher: the id of its asset on the destination.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub home_asset: Option<TransactionId>,
    /// The version of a class that the asset has on this chain, without the unique fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class: Option<ClassReference>,
    /// The next tally of the shares that went out. A link with a cap demands it, except for a voucher.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tally: Option<Tally>,
}

impl MoveTerm {
    pub(crate) fn read(field: Field<'_>, lock: &Parsed) -> Result<Self, Refusal> {
        field.only(&["to", "output", "until", "refund", "home_asset", "class", "tally"])?;
        let term = Self {
            to: field.required("to")?.hash()?,
            output: field.required("output")?.output_index(lock.outputs().len())?,
            until: field.required("until")?.time()?,
            refund: owner::read(field.required("refund")?)?,
            home_asset: field.optional("home_asset", |id| id.hash())?,
            class: field.optional("class", ClassReference::read_version)?,
            tally: field.optional("tally", Tally::read)?,
        };
        // A refund must be possible, so these are the checks of an output.
        let keys = term.refund.keys();
        check_keys(&keys)?;
        if !keys.iter().all(PublicKey::fits_transactions) {
            return Err(field.required("refund")?.must_be("keys of 43 or 44 characters"));
        }
        if term.home_asset.is_some_and(|asset| voucher_id(term.to, asset) != lock.asset()) {
            let expected = "the asset of the chain `to` of which `asset.id` is the voucher";
            return Err(field.required("home_asset")?.must_be(expected));
        }
        // A tally would count the voucher as gone before it has arrived, and so free room below the cap. Other arrivals
        // could take that room, and a refund, which no cap stops, would then exceed the cap.
        if term.home_asset.is_some() && term.tally.is_some() {
            return Err(field.required("tally")?.must_be("left out for a voucher"));
        }
        Ok(term)
    }

    /// The record of the move that the TRANSFER `lock` begins on the chain `from`.
    pub(crate) fn record(&self, from: ChainId, lock: &Parsed) -> Move {
        let output = &lock.outputs()[self.output as usize];
        Move {
            from,
            to: self.to,
            home: if self.home_asset.is_some() { self.to } else { from },
            lock: lock.id(),
            asset: self.home_asset.unwrap_or(lock.asset()),
            class: self.class.clone(),
            amount: output.amount,
            receiver: output.condition.clone(),
            refund: self.refund.clone(),
            until: self.until,
            counted: self.tally.is_some(),
        }
    }
}

/// The term `arrival` or `refund` of a CREATE, whose output has the shares of a move.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Payout {
    /// The record of the move, as its lock has stated it.
    #[serde(rename = "move")]
    pub record: Move,
    /// The delivery that has proven its lock or its expiry. A refund over a closed link needs none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivery: Option<TransactionId>,
    /// The next tally of the shares that came in. A refund has it if its lock had one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tally: Option<Tally>,
    /// Whether it is the first arrival of a voucher, which records its home.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub first: bool,
    /// Whether a voucher with a class arrives from a shard.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub keeps_class: bool,
}

impl Payout {
    /// Reads a term that may have the members `names`.
    pub(crate) fn read(field: Field<'_>, names: &[&str]) -> Result<Box<Self>, Refusal> {
        field.only(names)?;
        Ok(Box::new(Self {
            record: Move::read(field.required("move")?)?,
            delivery: field.optional("delivery", |id| id.hash())?,
            tally: field.optional("tally", Tally::read)?,
            first: field.flag("first")?,
            keeps_class: field.flag("keeps_class")?,
        }))
    }
}

fn decode_class(reader: &mut Reader<'_>) -> Result<Option<ClassReference>, DecodeError> {
    // The version 0 stands for no class.
    let version = reader.u32()?;
    if version == 0 {
        return Ok(None);
    }
    let name = match str::from_utf8(reader.bytes(NAME_BYTES_MAX)?) {
        Ok(name) if class::is_name(name) => name.to_owned(),
        Ok(_) | Err(_) => return Err(reader.malformed()),
    };
    Ok(Some(ClassReference { name, version, unique: Vec::new() }))
}
