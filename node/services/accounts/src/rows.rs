//! The keys and values of the index.

use cairn_api_types::{
    AssetHome, DecisionTime, Reference,
    accounts::{Amounts, Movement, MovementKind, OpenEscrow},
};
use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, ChainId, Hash, Height, PublicKey, TransactionId},
    limits::BLOCK_TRANSACTIONS_MAX,
};

/// The version of all keys and values, and of their meaning. An index with another version is rebuilt.
pub(crate) const FORMAT: u8 = 2;

/// The first byte of a key.
#[derive(Clone, Copy)]
pub(crate) enum Family {
    /// The one [`LastBlock`].
    LastBlock,
    /// Output → [`Shares`].
    Output,
    /// Key and output → the number of an escrow in the key's roster.
    EscrowNumber,
    /// Key and [`ordinal`] → [`Movement`].
    Movement,
    /// Key, asset and [`ordinal`] → that ordinal.
    MovementOfAsset,
    /// Key and asset → a series of [`Amounts`], with the number in the key's roster.
    Balance,
    /// Asset and [`Owners`] → a series of amounts, with the number in the asset's roster.
    Holding,
    /// Asset → a series of [`Totals`].
    Supply,
    /// Key → a roster of assets.
    Assets,
    /// Asset → a roster of [`Owners`].
    Holders,
    /// Key → a roster of [`OpenEscrow`].
    Escrows,
}

impl Family {
    pub(crate) fn key(self, of: &impl Row) -> Vec<u8> {
        let mut writer = Writer::with_capacity(80);
        of.write(writer.u8(self as u8));
        writer.finish()
    }
}

/// A place in the chain as one number, in the order of the chain.
pub(crate) fn ordinal(height: Height, index: u32) -> u64 {
    const _: () = assert!(BLOCK_TRANSACTIONS_MAX <= 1 << 16);
    height.0 << 16 | u64::from(index)
}

/// The last block that the index has.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastBlock {
    pub(crate) format: u8,
    pub(crate) chain: ChainId,
    pub(crate) height: Height,
    pub(crate) block: BlockId,
}

/// Who owns an output.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Owners {
    /// Sorted.
    pub(crate) keys: Vec<PublicKey>,
    pub(crate) signatures: u8,
    /// One of the two keys, if the output is in escrow.
    pub(crate) receiver: Option<PublicKey>,
}

impl Owners {
    /// The sender and the receiver of an escrow.
    pub(crate) fn parties(&self) -> Option<[PublicKey; 2]> {
        let receiver = self.receiver?;
        Some([*self.keys.iter().find(|key| **key != receiver)?, receiver])
    }
}

/// An output.
#[derive(Clone, Debug)]
pub(crate) struct Shares {
    pub(crate) owners: Owners,
    pub(crate) amount: u64,
}

/// The sums of an asset.
#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) struct Totals {
    pub(crate) issued: i128,
    pub(crate) retired: i128,
    pub(crate) moved_out: i128,
    pub(crate) moved_in: i128,
    pub(crate) home: Option<AssetHome>,
    pub(crate) holders: u64,
}

/// A key or a value. No encoding is the prefix of another one of the same type.
pub(crate) trait Row: Sized {
    fn write(&self, to: &mut Writer);
    fn read(from: &mut Reader<'_>) -> Result<Self, DecodeError>;
}

pub(crate) fn encode(row: &impl Row) -> Vec<u8> {
    let mut writer = Writer::with_capacity(64);
    row.write(&mut writer);
    writer.finish()
}

/// Implements [`Row`] for structs, as their fields in this order.
macro_rules! structs {
    ($($name:ident { $($field:tt),* })*) => {$(
        impl Row for $name {
            fn write(&self, to: &mut Writer) {
                $(self.$field.write(to);)*
            }
            fn read(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
                Ok(Self { $($field: Row::read(from)?),* })
            }
        }
    )*};
}

structs! {
    Height { 0 }
    BlockId { 0 }
    ChainId { 0 }
    Hash { 0 }
    PublicKey { 0 }
    TransactionId { 0 }
    LastBlock { format, chain, height, block }
    Owners { keys, signatures, receiver }
    Shares { owners, amount }
    AssetHome { chain_id, asset_id }
    Totals { issued, retired, moved_out, moved_in, home, holders }
    Amounts { own, joint, escrow_in, escrow_out }
    Reference { transaction_id, output_index }
    DecisionTime { height, index, time_ms }
    OpenEscrow { output, asset_id, home, amount, sender, receiver, until_ms }
    Movement {
        transaction_id, asset_id, home, decided, kind, net, balance, retired, counterparties,
        counterparties_complete, group
    }
}

/// Implements [`Row`] for integers, big-endian, so that keys sort by them.
macro_rules! integers {
    ($($name:ident)*) => {$(
        impl Row for $name {
            fn write(&self, to: &mut Writer) {
                to.$name(*self);
            }
            fn read(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
                from.$name()
            }
        }
    )*};
}

integers!(u8 u32 u64);

/// Most sums are small or zero: a length, then the zigzag form without its leading zeros.
impl Row for i128 {
    fn write(&self, to: &mut Writer) {
        let zigzag = (self << 1) ^ (self >> 127);
        let length = 16 - zigzag.leading_zeros() as usize / 8;
        to.u8(length as u8).raw(&zigzag.to_le_bytes()[..length]);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (length, mut bytes) = (usize::from(from.u8()?), [0; 16]);
        bytes.get_mut(..length).ok_or_else(|| from.malformed())?.copy_from_slice(from.raw(length)?);
        let zigzag = u128::from_le_bytes(bytes);
        Ok((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed())
    }
}

impl Row for bool {
    fn write(&self, to: &mut Writer) {
        to.u8((*self).into());
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(from.u8()? != 0)
    }
}

impl Row for [u8; 32] {
    fn write(&self, to: &mut Writer) {
        to.raw(self);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        from.array()
    }
}

impl Row for MovementKind {
    fn write(&self, to: &mut Writer) {
        to.u8(*self as u8);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        use MovementKind::{
            Claimed, Escrowed, Issued, MoveRefunded, Moved, MovedIn, MovedOut, Received, Refunded,
            Retired, Sent,
        };
        let all = [
            Issued,
            Received,
            Sent,
            Retired,
            Escrowed,
            Claimed,
            Refunded,
            Moved,
            MovedOut,
            MovedIn,
            MoveRefunded,
        ];
        all.get(usize::from(from.u8()?)).copied().ok_or_else(|| from.malformed())
    }
}

impl<T: Row> Row for Option<T> {
    fn write(&self, to: &mut Writer) {
        self.is_some().write(to);
        if let Some(value) = self {
            value.write(to);
        }
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        bool::read(from)?.then(|| T::read(from)).transpose()
    }
}

impl<T: Row> Row for Vec<T> {
    fn write(&self, to: &mut Writer) {
        to.u8(u8::try_from(self.len()).expect("no list is longer than the keys of a condition"));
        self.iter().for_each(|item| item.write(to));
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        (0..from.u8()?).map(|_| T::read(from)).collect()
    }
}

impl<A: Row, B: Row> Row for (A, B) {
    fn write(&self, to: &mut Writer) {
        self.0.write(to);
        self.1.write(to);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok((A::read(from)?, B::read(from)?))
    }
}
