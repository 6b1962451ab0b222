//! Erased transactions. No certificate covers their marks, so a source must show the erasure of each.

use std::collections::{HashMap, HashSet};

use cairn_api_types::{Page, Step};
use cairn_ledger::{
    block::Header,
    erasure::{CommittedErasure, Erasable, ErasureSet, Mark, erased_form, mark_of},
    execution::Outcome,
    ids::{Height, TransactionId},
    transaction::{Parsed, parse_stored},
};

use crate::{Block, Ledger, SinkError, Transaction, error::Fault, ledger::request, source::Source};

/// The cache is emptied when it has this many erasures. It then takes up to 50 MB.
const ERASURES_KEPT: usize = 1024;

impl Transaction {
    /// The erasure that has removed its data.
    pub fn mark(&self) -> Option<Mark> {
        match self {
            Self::Committed(parsed) => parsed.mark(),
            Self::Refused { bytes, .. } => mark_of(bytes, &self.outcome()),
        }
    }

    /// What decides whether an erasure covers it; `None` if none can.
    pub fn erasable(&self, header: &Header) -> Option<Erasable> {
        match self {
            Self::Committed(parsed) => Erasable::committed(header, parsed).ok(),
            Self::Refused { bytes, .. } => Erasable::of(header, bytes, &self.outcome()).ok(),
        }
    }

    fn erase(&mut self, header: &Header, erasures: &ErasureSet) -> Option<()> {
        let mark = erasures.covering(&self.erasable(header)?).next()?;
        let outcome = self.outcome();
        match self {
            Self::Committed(it) => {
                *it = parse_stored(erased_form(it.bytes(), &outcome, mark).ok()?).ok()?
            }
            Self::Refused { bytes, .. } => *bytes = erased_form(bytes, &outcome, mark).ok()?,
        }
        Some(())
    }

    fn outcome(&self) -> Outcome {
        match self {
            Self::Committed(_) => Outcome::Committed,
            Self::Refused { refusal, .. } => Outcome::Refused(refusal.clone()),
        }
    }
}

impl Block {
    /// The erasures that it commits.
    pub fn erasures(&self) -> impl Iterator<Item = CommittedErasure> {
        (0..).zip(&self.transactions).filter_map(|(index, it)| match it {
            Transaction::Committed(parsed) => CommittedErasure::of(&self.header, index, parsed),
            Transaction::Refused { .. } => None,
        })
    }

    /// Removes the data that these erasures cover. A source does so only after their commit.
    pub fn erase(&mut self, erasures: &ErasureSet) {
        if erasures.all().is_empty() {
            return;
        }
        for transaction in self.transactions.iter_mut().filter(|it| it.mark().is_none()) {
            transaction.erase(&self.header, erasures);
        }
    }
}

impl Ledger {
    /// The erasures of the certified block at a height.
    pub async fn erasures_at(&self, height: Height) -> Result<Vec<CommittedErasure>, SinkError> {
        let mut faults = Vec::new();
        for at in self.sources_from(0) {
            let source = &self.sources[at];
            match source.block_at(height).await.and_then(|it| it.ok_or(Fault::Lagging(height))) {
                Ok(block) => return Ok(block.erasures().collect()),
                Err(fault) => faults.push(source.describe(&fault)),
            }
        }
        Err(SinkError::Retry(faults.join("; ")))
    }

    /// Whether the chain is known to be of a protocol in which a mark across a recovery needs no proof.
    async fn accepts_abandoned_marks(&self) -> bool {
        let Some(tip) = self.known_tip() else { return false };
        for at in self.sources_from(0) {
            let source = &self.sources[at];
            if let Ok(Some(block)) = source.block_at(tip.height).await
                && block.header.id() == tip.block
                && let Ok(federation) = source.federation_after(&block.header).await
            {
                return !federation.rules().proves_all_marks();
            }
        }
        false
    }

    /// The CREATE of an asset or the first arrival of a voucher, from its certified block. The id proves neither
    /// an erased CREATE nor an arrival.
    pub async fn first_transaction(&self, id: TransactionId) -> Option<Parsed> {
        for at in self.sources_from(0) {
            if let Some(found) = first_transaction(&self.sources[at], id).await {
                return Some(found);
            }
        }
        None
    }
}

async fn first_transaction(source: &Source, id: TransactionId) -> Option<Parsed> {
    let (_, body) = source
        .transport
        .send(request(&format!("/api/v2/assets/{id}/history?limit=1"), None))
        .await
        .ok()?;
    let height = serde_json::from_slice::<Page<Step>>(&body).ok()?.items.first()?.decided.height;
    let is_first =
        |it: &Parsed| it.id() == id || it.asset() == id && it.payout().is_some_and(|it| it.first);
    source.block_at(height).await.ok()??.transactions.into_iter().find_map(|it| match it {
        Transaction::Committed(parsed) if is_first(&parsed) => Some(parsed),
        _ => None,
    })
}

/// Checks marks, and keeps the erasures that it has read for that.
#[derive(Default)]
pub(crate) struct MarkChecker {
    known: HashMap<Mark, CommittedErasure>,
}

impl MarkChecker {
    /// Fails at a false mark. Returns a block with a mark that a correct source may be unable to prove: a recovery has
    /// abandoned the erasure, or it was pruned before a copy was refused. From protocol 4 on, an abandoned mark fails
    /// too: a correct source replaces it when the members erase again.
    pub(crate) async fn check(
        &mut self,
        ledger: &Ledger,
        source: &Source,
        blocks: &[Block],
    ) -> Result<Option<Height>, Fault> {
        if self.known.len() >= ERASURES_KEPT {
            self.known.clear();
        }
        self.add(blocks);
        let mut asked = HashSet::new();
        let mut unproven = None;
        let mut abandoned = None;
        for Block { header, transactions, .. } in blocks {
            for transaction in transactions {
                let Some(mark) = transaction.mark() else { continue };
                let fault =
                    || Fault::in_block(header.height, "it lacks data that no erasure covers");
                let erasable = transaction.erasable(header).ok_or_else(fault)?;
                let is_late_copy =
                    matches!(erasable, Erasable::Refused { .. }) && mark.height < header.height;
                if !self.known.contains_key(&mark) && !asked.contains(&mark.height) {
                    match source.block_at(mark.height).await {
                        Err(Fault::Pruned(_)) if is_late_copy => {
                            unproven = Some(header.height);
                            continue;
                        }
                        block => self.add(block?.as_slice()),
                    }
                    asked.insert(mark.height);
                }
                match self.known.get(&mark) {
                    Some(erasure) if erasure.proves(mark, &erasable) => {}
                    None if is_abandoned(ledger, header.height, mark) => {
                        abandoned = Some(header.height)
                    }
                    _ => return Err(fault()),
                }
            }
        }
        if let Some(height) = abandoned
            && !ledger.accepts_abandoned_marks().await
        {
            return Err(Fault::Unproven(height));
        }
        Ok(abandoned.or(unproven))
    }

    fn add(&mut self, blocks: &[Block]) {
        self.known.extend(blocks.iter().flat_map(Block::erasures).map(|it| (it.mark, it)));
    }
}

fn is_abandoned(ledger: &Ledger, block: Height, mark: Mark) -> bool {
    let tip = ledger.known_tip();
    tip.is_some_and(|tip| {
        tip.recoveries().iter().any(|it| block < it.height && it.height <= mark.height)
    })
}
