//! Takes the transactions out of a backup, for another federation.

use std::{collections::HashSet, sync::Arc};

use cairn_ledger::{
    audit::Audit,
    execution::Outcome,
    ids::{Height, TransactionId},
    terms::Subject,
    transaction::{self, Operation, operation_of},
};

use super::Blocks;
use crate::{Error, Monitor, error::CallerError, ledger::visit};

/// The result of a copy.
#[derive(Debug)]
pub struct Copied {
    /// The verification of the blocks.
    pub audit: Audit,
    /// The number of elections and votes, which were left out: they concern the original validators.
    pub elections: u64,
    /// The creations and transfers that were left out.
    pub uncopyable: Uncopyable,
}

/// The committed creations and transfers that another chain cannot repeat.
#[derive(Debug, Default)]
pub struct Uncopyable {
    /// How many are erased: their signatures cover the data.
    pub erased: u64,
    /// How many others name their chain.
    pub name_chain: u64,
    /// How many others have a deadline or an escrow, whose outcome depends on the time of a block.
    pub have_deadline: u64,
    /// How many others spend an output of one that is left out, or are a statement about it.
    pub dependent: u64,
    /// The first of all, with its block.
    pub first: Option<(Height, TransactionId)>,
    ids: HashSet<TransactionId>,
}

impl Uncopyable {
    /// The number of all.
    pub fn total(&self) -> u64 {
        self.erased + self.name_chain + self.have_deadline + self.dependent
    }

    /// Adds the next transaction of the chain if it cannot be copied, and returns whether that is so.
    fn add(&mut self, height: Height, bytes: &Arc<[u8]>) -> bool {
        let Ok(parsed) = transaction::parse_stored(Arc::clone(bytes)) else {
            return false;
        };
        let spent = parsed.inputs().iter().filter_map(|input| Some(input.spends?.transaction));
        let subject = match parsed.terms().and_then(|terms| terms.about) {
            Some(Subject::Asset(asset)) => Some(asset),
            Some(Subject::Key(_)) | None => None,
        };
        let is_dependent = spent.chain(subject).any(|id| self.ids.contains(&id));
        match parsed.terms() {
            _ if parsed.mark().is_some() => self.erased += 1,
            Some(terms) if terms.chain.is_some() => self.name_chain += 1,
            Some(terms) if terms.until.is_some() || !terms.escrow.is_empty() => {
                self.have_deadline += 1
            }
            _ if is_dependent => self.dependent += 1,
            _ => return false,
        }
        self.first.get_or_insert((height, parsed.id()));
        self.ids.insert(parsed.id());
        true
    }
}

impl Blocks<'_> {
    /// Verifies the blocks, and finds what [`Self::copy`] will leave out.
    pub fn uncopyable(&mut self, monitor: &dyn Monitor) -> Result<Uncopyable, Error> {
        let copied = self.copy(monitor, |_, _| Ok(()))?;
        self.rewind();
        Ok(copied.uncopyable)
    }

    /// Verifies the blocks, and passes the committed creations and transfers of each to `send`, except those
    /// that are [`Uncopyable`].
    pub fn copy(
        &mut self,
        monitor: &dyn Monitor,
        mut send: impl FnMut(Height, &[&[u8]]) -> Result<(), CallerError>,
    ) -> Result<Copied, Error> {
        let mut elections = 0;
        let mut uncopyable = Uncopyable::default();
        let scratch = self.scratch.as_deref();
        let audit = visit(&mut self.reader, (&self.trusted, scratch), monitor, |block| {
            let mut transactions = Vec::new();
            for (bytes, outcome) in block.body.iter().zip(&block.outcomes) {
                match operation_of(bytes) {
                    _ if *outcome != Outcome::Committed => {}
                    Some(Operation::Create | Operation::Transfer) => {
                        if !uncopyable.add(block.header.height, bytes) {
                            transactions.push(&**bytes);
                        }
                    }
                    _ => elections += 1,
                }
            }
            send(block.header.height, &transactions).map_err(Error::Caller)
        });
        Ok(Copied { audit: audit.map_err(|error| self.diagnose(error))?, elections, uncopyable })
    }
}
