//! Declares the erasure of data that is past the period of retention of its class.
//!
//! Anybody may sign such an erasure. Validators use the key whose seed is the chain's id, and cut time into
//! the same steps, so two that act at once send the same transaction.

use std::sync::{Arc, LazyLock};

use cairn_ledger::{
    block::Block,
    erasure::{Erasable, Erasure, Ground, Target},
    execution::Outcome,
    ids::Height,
    registry::Registry,
    rules::View,
    signature::SigningKey,
    transaction::parse_stored,
};
use cairn_query::carried::class_versions;
use cairn_store::StoreError;
use memchr::memmem::Finder;

use crate::{Eraser, ErasureHost, LOG_TARGET, contents::Contents};

/// A step is a tenth of the period, within these bounds.
const STEP_MS_MIN: u64 = 1000;
const STEP_MS_MAX: u64 = 3_600_000;

/// Each validator waits this much longer than the one before it.
const TURN_MS: u64 = 3000;

/// The time for a declaration to be decided, before it is sent again.
const DECIDED_WITHIN_MS: u64 = 5000;

/// A round ends for a period after so many targets, or blocks.
const TARGETS_MAX: usize = 10_000;
const BLOCKS_MAX: usize = 2000;

impl Eraser {
    /// Notes the periods after which transactions of a block expire.
    pub(crate) fn note_expiring(&self, block: &Block) -> Result<(), StoreError> {
        let has_periods = self.scan.lock().notes.has_periods;
        if has_periods || committed(block).any(|(_, bytes)| declares_period(bytes)) {
            let expiring = self.expiring(block)?;
            let notes = &mut self.scan.lock().notes;
            notes.has_periods = true;
            for (period, ..) in expiring {
                notes.expiring.entry(period).or_default().insert(block.header.height);
            }
        }
        Ok(())
    }

    /// Submits the erasures that are due. Returns the time of the next call.
    pub(crate) fn expire(&self, host: &dyn ErasureHost, now_ms: u64) -> u64 {
        let (rank, chain) = (host.rank(), self.query.genesis().chain());
        let periods: Vec<_> = self.scan.lock().notes.expiring.keys().copied().collect();
        let (key, mut next_ms) = (SigningKey::from_seed(chain.0), now_ms + STEP_MS_MIN);
        for period in periods {
            let period_ms = period.saturating_mul(1000);
            let step_ms = (period_ms / 10).clamp(STEP_MS_MIN, STEP_MS_MAX);
            let waited_ms = period_ms.saturating_add(u64::from(rank.unwrap_or(0)) * TURN_MS);
            let before_ms = now_ms.saturating_sub(waited_ms) / step_ms * step_ms;
            let targets = self.expired(period, before_ms);
            if targets.is_empty() {
                continue;
            }
            next_ms = now_ms + DECIDED_WITHIN_MS;
            if rank.is_some() {
                tracing::info!(target: LOG_TARGET, transactions = targets.len(), "declares the erasure of data that is past its period");
                for erasure in Erasure::split(Ground::Retention, targets, Some(before_ms)) {
                    host.submit(
                        erasure.declaration(chain, &[&key]).expect("a part is within the limits"),
                    );
                }
            }
        }
        self.scan.lock().notes.expiring.retain(|_, heights| heights.first().is_some());
        next_ms
    }

    /// The uncovered transactions of one period in blocks before a time. A block leaves the notes only when
    /// committed erasures cover all of them.
    fn expired(&self, period: u64, before_ms: u64) -> Vec<Target> {
        let (mut targets, mut height) = (Vec::new(), Height(0));
        for _ in 0..BLOCKS_MAX {
            let next = self.scan.lock().notes.expiring[&period].after(height);
            let Some(next) = next.filter(|_| targets.len() < TARGETS_MAX) else { break };
            height = next;
            match self.uncovered(height, period, before_ms) {
                Ok(Some(found)) if !found.is_empty() => targets.extend(found),
                Ok(Some(_)) | Err(StoreError::Pruned { .. }) => {
                    self.scan.lock().notes.expiring.entry(period).or_default().remove(height);
                }
                Err(StoreError::Damaged { .. }) => {}
                Ok(None) | Err(_) => break,
            }
        }
        targets
    }

    /// `None` if the block is not before that time.
    fn uncovered(
        &self,
        height: Height,
        period: u64,
        before_ms: u64,
    ) -> Result<Option<Vec<Target>>, StoreError> {
        if self.query.time_of(height)? >= before_ms {
            return Ok(None);
        }
        let block = self.query.block_to_copy(height)?;
        let (mut expiring, catalog) = (self.expiring(&block)?, self.catalog.read());
        expiring.retain(|(its_period, index, target)| {
            *its_period == period
                && Erasable::at(&block, *index)
                    .is_ok_and(|it| catalog.cover(&[target.transaction], &it).is_none())
        });
        Ok(Some(expiring.into_iter().map(|(.., target)| target).collect()))
    }

    /// The period and the index of each transaction with data whose class has a period.
    fn expiring(&self, block: &Block) -> Result<Vec<(u64, u32, Target)>, StoreError> {
        let view = View::default();
        Registry::with(
            |reads| self.store.view(reads),
            |registry| {
                let found = committed(block).filter_map(|(index, bytes)| {
                    let contents = Contents::of(bytes);
                    let asset = contents.asset_with_data()?;
                    let period = registry.class_of(&view, asset)?.erasure.retention_seconds?;
                    Some((period, index, Target::new(asset, contents.id?)))
                });
                found.collect()
            },
        )
    }
}

fn committed(block: &Block) -> impl Iterator<Item = (u32, &Arc<[u8]>)> {
    (0..)
        .zip(&block.body)
        .filter(|(index, _)| block.outcomes[*index as usize] == Outcome::Committed)
}

/// It parses only a text that has the name of the field or the mark of a delivery with classes, or an escape
/// that may be a part of one.
fn declares_period(bytes: &Arc<[u8]>) -> bool {
    static NAME: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new("retention_seconds"));
    static DELIVERY: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new("\"classes\""));
    let escapes_letter = |at: usize| matches!(bytes[at + 1..], [b'u', b'0', b'0', b'5'..=b'7', ..]);
    (NAME.find(bytes).is_some()
        || DELIVERY.find(bytes).is_some()
        || memchr::memchr_iter(b'\\', bytes).any(escapes_letter))
        && parse_stored(Arc::clone(bytes)).is_ok_and(|it| {
            class_versions(&it).iter().any(|class| class.erasure.retention_seconds.is_some())
        })
}
