//! Reads of transactions that an erasure covers.
//!
//! An *erasure* is a transaction that orders the free-form data of earlier ones removed. Each of those then carries a
//! [`Mark`], which names the erasure and its time. [`crate::visible`] hides the data until the files have lost it.

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
};

use cairn_api_types::erasures::Erased;
use cairn_ledger::{
    block::Header,
    erasure::{
        CommittedErasure, Erasable, Erasure, Ground, Mark, Uncovered, mark_of, needs_protocol_4,
    },
    execution::Outcome,
    ids::{PublicKey, TransactionId},
    refusal::Refusal,
    transaction::parse_stored,
};
use cairn_store::StoreReader;

use super::{KnownErasures, Query, StoreError};

/// Maximum number of erasures whose ground and signers are cached. A full cache is emptied.
const AUTHORITIES_MAX: usize = 1024;

pub(crate) type AuthorityCache = HashMap<Mark, ErasureAuthority>;

/// Why an erasure was declared, and by whom.
#[derive(Clone)]
pub(crate) struct ErasureAuthority {
    ground: Ground,
    signers: Vec<PublicKey>,
}

impl Query {
    /// When a committed transaction was erased, and who signed the erasure; `None` if it is not erased.
    pub fn erasure_of(&self, bytes: &[u8]) -> Result<Option<Erased>, StoreError> {
        Ok(mark_of(bytes, &Outcome::Committed).map(|mark| self.explain_mark(mark)))
    }

    /// A mark, with the ground and the signers of its erasure if that can be read here.
    pub fn explain_mark(&self, mark: Mark) -> Erased {
        let Mark { erasure, height, time_ms } = mark;
        let mut erased = Erased { erasure, height, time_ms, ground: None, signers: Vec::new() };
        if let Some(authority) = self.erasure_authority(mark) {
            erased.ground = Some(authority.ground.to_string());
            erased.signers = authority.signers;
        }
        erased
    }

    /// From now on, no read returns data that these erasures cover.
    ///
    /// # Panics
    /// When it is called a second time.
    pub fn apply_erasures(&self, erasures: Weak<dyn KnownErasures>) {
        self.visible.set_erasures(erasures);
    }

    /// The store with the erasures applied, for an index of free-form data.
    pub fn visible_store(&self) -> Arc<dyn StoreReader> {
        Arc::clone(&self.store)
    }

    /// Rejects an erasure that names a committed transaction which it would not cover. A target that cannot
    /// be read here passes, because naming it does no harm.
    pub(crate) fn check_targets(&self, erasure: &Erasure) -> Result<(), Refusal> {
        for target in &erasure.targets {
            if let Some(why) = self.uncovered_because(erasure, &target.transaction) {
                return Err(why.refusal(target.transaction));
            }
        }
        Ok(())
    }

    /// `None` if the erasure covers the target, or the target cannot be read.
    fn uncovered_because(&self, erasure: &Erasure, target: &TransactionId) -> Option<Uncovered> {
        let place = self.committed_at(target, self.height()).ok()??;
        let bytes = self.body_of(place).ok()?;
        let header = self.header(place.height).ok()??;
        match self.erasable(&header, &bytes, &Outcome::Committed) {
            Ok(erasable) => erasure.covers(&erasable).err(),
            Err(why) => Some(why),
        }
    }

    /// [`Erasable::of`] for an erasure that is declared now, by the protocol in force.
    pub fn erasable(
        &self,
        header: &Header,
        bytes: &[u8],
        outcome: &Outcome,
    ) -> Result<Erasable, Uncovered> {
        let erasable = Erasable::of(header, bytes, outcome)?;
        if *outcome != Outcome::Committed || self.history().rules().exempts_only_used_data() {
            return Ok(erasable);
        }
        // The protocols before 4 exempt more transactions from erasure.
        let Ok(parsed) = parse_stored(bytes.into()) else { return Ok(erasable) };
        if !needs_protocol_4(&parsed) {
            Ok(erasable)
        } else if parsed.declaration().is_some() {
            Err(Uncovered::Declaration)
        } else {
            Err(Uncovered::Governance)
        }
    }

    /// `None` if the erasure cannot be read here.
    fn erasure_authority(&self, mark: Mark) -> Option<ErasureAuthority> {
        if let Some(cached) = self.authorities.lock().get(&mark) {
            return Some(cached.clone());
        }
        let place = self.committed_at(&mark.erasure, mark.height).ok()??;
        let declaration = parse_stored(self.body_of(place).ok()?).ok()?;
        let header = self.header(place.height).ok()??;
        let committed = CommittedErasure::of(&header, place.index, &declaration)?;
        if committed.mark != mark {
            return None;
        }
        let authority =
            ErasureAuthority { ground: committed.erasure.ground, signers: committed.signers };
        let mut authorities = self.authorities.lock();
        if authorities.len() >= AUTHORITIES_MAX {
            authorities.clear();
        }
        authorities.insert(mark, authority.clone());
        Some(authority)
    }
}
