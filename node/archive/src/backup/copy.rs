//! Takes the transactions out of a backup, for another federation.

use cairn_ledger::{
    audit::Audit,
    execution::Outcome,
    ids::Height,
    transaction::{Operation, operation_of},
};

use super::Blocks;
use crate::{Error, Monitor, error::CallerError, ledger::walk};

/// The result of a copy.
#[derive(Debug)]
pub struct Copied {
    /// The verification of the blocks.
    pub audit: Audit,
    /// The number of elections and votes, which were left out: they concern the original validators.
    pub elections: u64,
}

impl Blocks<'_> {
    /// Verifies the blocks, and passes the committed creations and transfers of each to `send`.
    pub fn copy(
        &mut self,
        monitor: &dyn Monitor,
        mut send: impl FnMut(Height, &[&[u8]]) -> Result<(), CallerError>,
    ) -> Result<Copied, Error> {
        let mut elections = 0;
        let audit = walk(&mut self.reader, &self.trusted, monitor, |block, _| {
            let mut transactions = Vec::new();
            for (bytes, outcome) in block.body.iter().zip(&block.outcomes) {
                match operation_of(bytes) {
                    _ if *outcome != Outcome::Committed => {}
                    Some(Operation::Create | Operation::Transfer) => transactions.push(&**bytes),
                    _ => elections += 1,
                }
            }
            send(block.header.height, &transactions).map_err(Error::Caller)
        });
        Ok(Copied { audit: audit.map_err(|error| self.diagnose(error))?, elections })
    }
}
