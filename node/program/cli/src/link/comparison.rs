//! Compares every move between two ledgers, by the answers of one node of each.

use std::{collections::BTreeMap, time::Duration};

use cairn_base::{clock, exit::Failure};
use cairn_client::{
    Height,
    api::links::{MoveStage, NoticeRequest},
};
use cairn_ledger::{ids::Hash, link::Move};
use serde_json::{Value, json};

use crate::{context::client::failure, link::sides::Side};

pub(super) struct Comparison<'a> {
    /// The number of all moves, and of the open ones.
    pub(super) moves: usize,
    pub(super) open: usize,
    pub(super) differences: Vec<Difference<'a>>,
}

/// A move about which the ledgers disagree.
pub(super) struct Difference<'a> {
    pub(super) record: Move,
    pub(super) source: &'a Side,
    pub(super) destination: &'a Side,
    /// The last block of the source that states its lock; 0 if that is gone.
    pub(super) locked_at: Height,
    pub(super) harm: Harm,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Harm {
    LockGone,
    RefundedAndArrived,
    ArrivalGone,
}

impl Harm {
    fn of(at_source: Option<MoveStage>, has_arrived: bool) -> Option<Self> {
        match (at_source, has_arrived) {
            (None, true) => Some(Self::LockGone),
            (Some(MoveStage::Refunded), true) => Some(Self::RefundedAndArrived),
            (Some(MoveStage::Settled), false) => Some(Self::ArrivalGone),
            _ => None,
        }
    }
}

impl<'a> Comparison<'a> {
    pub(super) fn of(own: &'a Side, other: &'a Side) -> Result<Self, Failure> {
        let mut moves = BTreeMap::new();
        for (side, far) in [(own, other), (other, own)] {
            add_moves(side, far, &mut moves).map_err(|it| {
                it.advise("the comparison needs a node of each ledger that has all blocks")
            })?;
        }
        let mut comparison = Self { moves: moves.len(), open: 0, differences: Vec::new() };
        for (id, (record, locked_at)) in moves {
            let (source, destination) =
                if record.from == own.state.chain { (own, other) } else { (other, own) };
            let (stage, has_arrived) = stages(&id, source, destination).map_err(failure)?;
            comparison.open += usize::from(stage == Some(MoveStage::Locked));
            if let Some(harm) = Harm::of(stage, has_arrived) {
                comparison.differences.push(Difference {
                    record,
                    source,
                    destination,
                    locked_at,
                    harm,
                });
            }
        }
        Ok(comparison)
    }
}

impl Difference<'_> {
    pub(super) fn is_overdue(&self) -> bool {
        self.record.until <= clock::unix_ms()
    }

    /// The move, in a sentence.
    pub(super) fn name(&self) -> String {
        let Move { amount, asset, .. } = &self.record;
        let decimals = self.source.client.decimals(&self.record.asset_on(self.record.from));
        let amount = match decimals {
            Ok(decimals) => decimals.text(amount),
            Err(_) => format!("{amount} smallest units"),
        };
        format!(
            "move {} of {amount} of asset {asset} to {}",
            self.record.id(),
            self.destination.name
        )
    }

    pub(super) fn problem(&self) -> String {
        let why = match (self.harm, self.is_overdue()) {
            (Harm::LockGone, _) => "has arrived, and its lock is gone: the shares exist twice",
            (Harm::RefundedAndArrived, _) => {
                "has arrived, and was refunded: the shares exist twice"
            }
            (Harm::ArrivalGone, true) => {
                "is settled, and its arrival is gone: the shares are lost, because its deadline has passed"
            }
            (Harm::ArrivalGone, false) => {
                "is settled, and its arrival is gone: the shares are lost; until its deadline cairn link carry --lost delivers it, unless they have gone on"
            }
        };
        format!("{} {why}", self.name())
    }

    pub(super) fn to_json(&self) -> Value {
        let state = match self.harm {
            Harm::LockGone => None,
            Harm::RefundedAndArrived => Some(MoveStage::Refunded),
            Harm::ArrivalGone => Some(MoveStage::Settled),
        };
        let arrived = self.harm != Harm::ArrivalGone;
        json!({ "id": self.record.id(), "record": self.record, "state": state, "arrived": arrived })
    }
}

/// Adds each move of which a ledger has ever had a notice for the other.
fn add_moves(
    side: &Side,
    far: &Side,
    moves: &mut BTreeMap<Hash, (Move, Height)>,
) -> Result<(), Failure> {
    let to = far.state.chain;
    let recoveries = Some(side.state.recoveries);
    let mut from = Height(1);
    while from <= side.state.as_of {
        let request =
            NoticeRequest { to, recoveries, from: Some(from), ..NoticeRequest::default() };
        let page = side.client.notices(&request).map_err(failure)?;
        if page.next <= from {
            return Err(Failure::general(format!(
                "{} serves no notices of block {from}",
                side.name
            )));
        }
        from = page.next;
        for evidence in &page.evidence {
            let records = evidence.notices.iter().filter_map(|it| it.notice.record());
            for record in records.filter(|it| [it.from, it.to].contains(&to)) {
                let known = moves.entry(record.id()).or_insert_with(|| (record.clone(), Height(0)));
                if record.to == to {
                    known.1 = evidence.block.header.height;
                }
            }
        }
    }
    Ok(())
}

/// The stage of a move at its source, and whether it has arrived.
fn stages(
    id: &Hash,
    source: &Side,
    destination: &Side,
) -> cairn_client::Result<(Option<MoveStage>, bool)> {
    let stage =
        |side: &Side| side.client.move_report(id, Duration::ZERO).map(|it| it.map(|it| it.state));
    let first = stage(source)?;
    let has_arrived = stage(destination)?.is_some();
    if Harm::of(first, has_arrived).is_none() {
        return Ok((first, has_arrived));
    }
    // A validator may lag behind a move that is under way.
    let current = |side: &Side| side.client.current_height().and_then(|_| stage(side));
    Ok((current(source)?, current(destination)?.is_some()))
}
