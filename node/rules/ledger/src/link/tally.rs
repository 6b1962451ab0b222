//! The shares of an asset that have passed a link.
//!
//! Entries never change, so a total is a series: a transaction names the next number and the new total, and the
//! rules check both. Whoever takes a number voids the pending transactions that name it. So each total is the sum
//! of two series, of which one is reserved for validators.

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
        let both = if direction == Direction::Out { &mut self.out } else { &mut self.r#in };
        let last = &mut both[usize::from(reserved)];
        let total = last.total.saturating_add(amount.into());
        *last = Tally { number: last.number.saturating_add(1), total, reserved };
        *last
    }
}

/// A tally of a transaction, with what it counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Count {
    pub(crate) other: ChainId,
    pub(crate) asset: TransactionId,
    pub(crate) direction: Direction,
    pub(crate) tally: Tally,
    pub(crate) amount: u64,
}

impl Count {
    pub(crate) fn entry(&self) -> Entry {
        (self.key(self.tally.number), registry::padded(&self.tally.total.to_be_bytes()))
    }

    /// The key of the tally before it.
    pub(crate) fn previous(&self) -> Option<OutputReference> {
        (self.tally.number > 1).then(|| self.key(self.tally.number - 1))
    }

    /// The keys that [`Registry::tallies`] reads first. They are all that an asset needs which has moved once.
    pub(crate) fn first_keys(self) -> impl Iterator<Item = OutputReference> {
        let keys = move |series| [1, 2].map(|number| key(self.other, self.asset, series, number));
        SERIES.into_iter().flat_map(keys)
    }

    fn key(&self, number: u64) -> OutputReference {
        key(self.other, self.asset, (self.direction, self.tally.reserved), number)
    }
}

type Series = (Direction, bool);

const SERIES: [Series; 4] = [
    (Direction::Out, false),
    (Direction::Out, true),
    (Direction::In, false),
    (Direction::In, true),
];

fn key(other: ChainId, asset: TransactionId, series: Series, number: u64) -> OutputReference {
    let series = [series.0 as u8, series.1.into()];
    registry::hashed(&[b"cairn/tally/1", &other.0, &asset.0, &series, &number.to_be_bytes()])
}

pub(crate) fn total_in(value: TransactionId) -> u128 {
    u128::from_be_bytes(*value.0.first_chunk().expect("a value has 32 bytes"))
}

impl Registry<'_> {
    /// The tallies of an asset, by its id on this chain, on the link to `other`.
    pub fn tallies(&mut self, view: &View, other: ChainId, asset: TransactionId) -> Tallies {
        let [a, b, c, d] = SERIES.map(|series| {
            let key = |number| key(other, asset, series, number);
            let number = self.last_number_u64(view, key);
            let value = (number > 0).then(|| self.get(view, key(number))).flatten();
            Tally { number, total: value.map_or(0, total_in), reserved: series.1 }
        });
        Tallies { out: [a, b], r#in: [c, d] }
    }
}

/// A number as a string, like the amount of an output.
pub(super) mod digits {
    use std::{fmt::Display, str::FromStr};

    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub(crate) fn serialize<S: Serializer>(it: &impl Display, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(it)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>, T: FromStr<Err: Display>>(
        from: D,
    ) -> Result<T, D::Error> {
        String::deserialize(from)?.parse().map_err(D::Error::custom)
    }
}

/// The same for a member that can be left out.
pub(super) mod optional_digits {
    use serde::{Deserializer, Serialize, Serializer};

    pub(crate) fn serialize<S: Serializer>(it: &Option<u64>, to: S) -> Result<S::Ok, S::Error> {
        it.map(|it| it.to_string()).serialize(to)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
        super::digits::deserialize(from).map(Some)
    }
}
