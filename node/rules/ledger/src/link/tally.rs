//! The shares of an asset that have passed a link.
//!
//! Entries never change, so a total is a series: a transaction names the next number and the new total, and the
//! rules check both. Whoever takes a number voids the pending transactions that name it, so a stranger could hold up
//! moves. Each total is therefore the sum of two series, of which one is reserved for validators.

use serde::{Deserialize, Serialize};

use crate::{
    field::{Field, INTEGER_MAX},
    ids::{ChainId, OutputReference, TransactionId},
    refusal::Refusal,
    registry::{self, Entry, Registry},
    rules::View,
};

/// An element of a series.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// Its number, from 1; 0 for an empty series.
    pub number: u64,
    /// The sum of the amounts so far. Fewer than 2^53 amounts of 63 bits cannot overflow it.
    #[serde(with = "digits")]
    pub total: u128,
    /// Whether it is of the series that only a validator's consensus key or member key continues.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reserved: bool,
}

impl Tally {
    pub(super) fn read(field: Field<'_>) -> Result<Self, Refusal> {
        field.only(&["number", "total", "reserved"])?;
        Ok(Self {
            number: field.required("number")?.integer(1..=INTEGER_MAX)?,
            total: field.required("total")?.digits(1..=u128::MAX)?,
            reserved: field.flag("reserved")?,
        })
    }
}

/// Which way shares have passed a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// To the other ledger.
    Out,
    /// To this ledger.
    In,
}

/// The last tallies of an asset on a link: of the open series, then of the reserved one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tallies {
    /// Locks with a tally, and the settlements of the others.
    pub out: [Tally; 2],
    /// Arrivals, and the refunds of locks with a tally.
    pub r#in: [Tally; 2],
}

#[doc(hidden)]
impl Tallies {
    /// The sum of both series.
    pub fn total(&self, direction: Direction) -> u128 {
        let [open, reserved] = if direction == Direction::Out { self.out } else { self.r#in };
        open.total.saturating_add(reserved.total)
    }

    /// How many more shares have passed in this direction than in the other one; 0 if fewer.
    pub fn excess(&self, direction: Direction) -> u128 {
        self.total(direction) - self.total(Direction::Out).min(self.total(Direction::In))
    }

    /// Counts an amount, and returns the tally for the transaction with it.
    pub fn next(&mut self, direction: Direction, reserved: bool, amount: u64) -> Tally {
        let tallies = if direction == Direction::Out { &mut self.out } else { &mut self.r#in };
        let last = &mut tallies[usize::from(reserved)];
        let total = last.total.saturating_add(amount.into());
        *last = Tally { number: last.number.saturating_add(1), total, reserved };
        *last
    }
}

/// A tally that a transaction adds to its series, with the amount that the tally counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TallyUpdate {
    /// The chain to which the link leads.
    pub(crate) other_chain: ChainId,
    /// The id of the asset on this chain.
    pub(crate) asset: TransactionId,
    pub(crate) direction: Direction,
    pub(crate) tally: Tally,
    pub(crate) amount: u64,
}

impl TallyUpdate {
    pub(crate) fn entry(&self) -> Entry {
        (self.key(self.tally.number), registry::padded(&self.tally.total.to_be_bytes()))
    }

    /// The key of the tally before it.
    pub(crate) fn previous_key(&self) -> Option<OutputReference> {
        (self.tally.number > 1).then(|| self.key(self.tally.number - 1))
    }

    /// The keys that [`Registry::tallies`] reads first. It reads no others for an asset that has moved once.
    pub(crate) fn first_keys(self) -> impl Iterator<Item = OutputReference> {
        TallySeries::ALL.into_iter().flat_map(move |series| {
            [1, 2].map(|number| series.key(self.other_chain, self.asset, number))
        })
    }

    fn key(&self, number: u64) -> OutputReference {
        let series = TallySeries { direction: self.direction, reserved: self.tally.reserved };
        series.key(self.other_chain, self.asset, number)
    }
}

/// One of the four series that an asset has on a link.
#[derive(Clone, Copy)]
struct TallySeries {
    direction: Direction,
    reserved: bool,
}

impl TallySeries {
    const ALL: [Self; 4] = [
        Self { direction: Direction::Out, reserved: false },
        Self { direction: Direction::Out, reserved: true },
        Self { direction: Direction::In, reserved: false },
        Self { direction: Direction::In, reserved: true },
    ];

    fn key(self, other_chain: ChainId, asset: TransactionId, number: u64) -> OutputReference {
        let series = [self.direction as u8, self.reserved.into()];
        registry::hashed(&[
            b"cairn/tally/1",
            &other_chain.0,
            &asset.0,
            &series,
            &number.to_be_bytes(),
        ])
    }
}

/// The total in the value of a tally's entry.
pub(crate) fn decode_total(value: TransactionId) -> u128 {
    u128::from_be_bytes(*value.0.first_chunk().expect("a value has 32 bytes"))
}

impl Registry<'_> {
    /// The tallies of an asset, by its id on this chain, on the link to `other`.
    pub fn tallies(&mut self, view: &View, other: ChainId, asset: TransactionId) -> Tallies {
        let [out_open, out_reserved, in_open, in_reserved] =
            TallySeries::ALL.map(|series| self.last_tally(view, series, other, asset));
        Tallies { out: [out_open, out_reserved], r#in: [in_open, in_reserved] }
    }

    fn last_tally(
        &mut self,
        view: &View,
        series: TallySeries,
        other_chain: ChainId,
        asset: TransactionId,
    ) -> Tally {
        let key = |number| series.key(other_chain, asset, number);
        let number = self.last_number_u64(view, key);
        let value = if number > 0 { self.get(view, key(number)) } else { None };
        Tally { number, total: value.map_or(0, decode_total), reserved: series.reserved }
    }
}

/// For `#[serde(with)]`: a number as a string, like the amount of an output.
pub(crate) mod digits {
    use std::{fmt::Display, str::FromStr};

    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub(crate) fn serialize<S: Serializer>(
        number: &impl Display,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_str(number)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>, T: FromStr<Err: Display>>(
        deserializer: D,
    ) -> Result<T, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

/// Like [`digits`], for a member that can be left out.
pub(super) mod optional_digits {
    use serde::{Deserializer, Serialize, Serializer};

    pub(crate) fn serialize<S: Serializer>(
        number: &Option<u64>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        number.map(|number| number.to_string()).serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<u64>, D::Error> {
        super::digits::deserialize(deserializer).map(Some)
    }
}
