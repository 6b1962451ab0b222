//! Reads of transactions that an erasure covers.

use std::{
    collections::HashMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
};

use cairn_api_types::erasures::Erased;
use cairn_ledger::{
    block::{Header, Place},
    erasure::{
        CommittedErasure, Erasable, Erasure, Ground, Mark, Uncovered, mark_of, needs_protocol_4,
    },
    execution::Outcome,
    ids::PublicKey,
    refusal::Refusal,
    transaction::parse_stored,
};
use cairn_store::StoreReader;
use parking_lot::Mutex;

use super::{KnownErasures, Query, StoreError, missing_at, proofs::ProofCache};

/// The number of erasures whose ground and signers are cached.
const EXPLAINED_MAX: usize = 1024;

#[derive(Default)]
pub(crate) struct ErasedReads {
    explained: Mutex<HashMap<Mark, (Ground, Vec<PublicKey>)>>,
    /// Counts the changes of stored blocks, so that a read from before one is not cached after it.
    pub(crate) generation: AtomicU64,
}

impl Query {
    /// When and on whose word a committed transaction was erased.
    pub fn erasure_of(&self, bytes: &[u8]) -> Result<Option<Erased>, StoreError> {
        Ok(mark_of(bytes, &Outcome::Committed).map(|mark| self.explain_mark(mark)))
    }

    /// A mark, with the ground and the signers of its erasure if that can be read here.
    pub fn explain_mark(&self, mark: Mark) -> Erased {
        let cached = self.erased.explained.lock().get(&mark).cloned();
        let (ground, signers) = cached.or_else(|| self.authority_of(mark)).unzip();
        let Mark { erasure, height, time_ms } = mark;
        let ground = ground.map(|it| it.to_string());
        let signers = signers.unwrap_or_default();
        Erased { erasure, height, time_ms, ground, signers }
    }

    /// From now on, no read returns data that these erasures cover. Is called once.
    pub fn apply_erasures(&self, erasures: Weak<dyn KnownErasures>) {
        assert!(self.visible.erasures.set(erasures).is_ok(), "a query has one eraser");
    }

    /// Its store with these erasures applied, for an index of free-form data.
    pub fn visible_store(&self) -> Arc<dyn StoreReader> {
        Arc::clone(&self.store)
    }

    /// Empties the caches after stored blocks have changed.
    pub fn forget_blocks(&self) {
        let mut recent = self.recent.lock();
        self.erased.generation.fetch_add(1, SeqCst);
        recent.clear();
        *self.proofs.lock() = ProofCache::default();
    }

    /// Rejects an erasure that names a committed transaction which it would not cover. A target that cannot
    /// be read here passes, because naming it does no harm.
    pub(crate) fn check_targets(&self, erasure: &Erasure) -> Result<(), Refusal> {
        erasure.targets.iter().try_for_each(|target| {
            let uncovered = || {
                let place = self.committed_at(&target.transaction, self.height()).ok()??;
                self.coverage(erasure, place, &self.body_of(place).ok()?).ok()?.err()
            };
            uncovered().map_or(Ok(()), |why| Err(why.refusal(target.transaction)))
        })
    }

    fn coverage(
        &self,
        erasure: &Erasure,
        place: Place,
        bytes: &[u8],
    ) -> Result<Result<(), Uncovered>, StoreError> {
        let header = self.header(place.height)?.ok_or_else(|| missing_at(place))?;
        Ok(self.erasable(&header, bytes, &Outcome::Committed).and_then(|it| erasure.covers(&it)))
    }

    /// [`Erasable::of`] for an erasure that is declared now, by the protocol in force.
    pub fn erasable(
        &self,
        header: &Header,
        bytes: &[u8],
        outcome: &Outcome,
    ) -> Result<Erasable, Uncovered> {
        let erasable = Erasable::of(header, bytes, outcome)?;
        let is_early =
            *outcome == Outcome::Committed && !self.history().rules().exempts_only_used_data();
        match is_early.then(|| parse_stored(bytes.into()).ok()).flatten().filter(needs_protocol_4) {
            Some(it) if it.declaration().is_some() => Err(Uncovered::Declaration),
            Some(_) => Err(Uncovered::Governance),
            None => Ok(erasable),
        }
    }

    fn authority_of(&self, mark: Mark) -> Option<(Ground, Vec<PublicKey>)> {
        let place = self.committed_at(&mark.erasure, mark.height).ok()??;
        let declaration = parse_stored(self.body_of(place).ok()?).ok()?;
        let found =
            CommittedErasure::of(&self.header(place.height).ok()??, place.index, &declaration);
        let authority =
            found.filter(|it| it.mark == mark).map(|it| (it.erasure.ground, it.signers))?;
        let mut explained = self.erased.explained.lock();
        if explained.len() >= EXPLAINED_MAX {
            explained.clear();
        }
        explained.insert(mark, authority.clone());
        Some(authority)
    }
}
