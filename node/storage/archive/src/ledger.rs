//! Writes, verifies and imports an exported ledger.

mod draft;
mod export;
mod import;
mod read_ahead;
mod records;
mod scratch_state;
#[cfg(test)]
mod tests;

use std::{collections::HashSet, path::Path, sync::Arc};

use cairn_ledger::{
    audit::{Audit, AuditError},
    block::Block,
    rules::{Reads, View},
    state::Changes,
};
use cairn_store::pool::AllCores;

pub use self::{
    draft::{finish_import, has_files, was_imported},
    export::{Export, Exported},
    import::{Destination, EmbeddedDestination, import},
    records::{LedgerReader, certificates_of},
};
use self::{read_ahead::ReadAhead, scratch_state::ScratchState};
use crate::{Error, Monitor, Trusted, error::LedgerFault, monitor::check_interrupt};

/// Free memory is returned after this many bytes of blocks. Otherwise the heap of each thread keeps its own peak.
const TRIM_BYTES: u64 = 16 << 20;

/// Verifies every certificate, signature and rule of a ledger. The state of a large one is kept in a temporary
/// directory in `scratch`, by default on a disk of the system.
pub fn verify(
    source: &mut LedgerReader,
    trusted: &Trusted,
    scratch: Option<&Path>,
    monitor: &dyn Monitor,
) -> Result<Audit, Error> {
    let audit = visit(source, (trusted, scratch), monitor, |_| Ok(()))?;
    trusted.check_marks(&audit, &source.name)?;
    Ok(audit)
}

/// Does [`verify`], but accepts marks that a recovery has abandoned. Passes each valid block to a function.
pub(crate) fn visit(
    source: &mut LedgerReader,
    (trusted, scratch): (&Trusted, Option<&Path>),
    monitor: &dyn Monitor,
    each: impl FnMut(Block) -> Result<(), Error>,
) -> Result<Audit, Error> {
    walk(
        source,
        trusted,
        monitor,
        &mut Visitor { state: ScratchState::new(scratch)?, monitor, each },
    )
}

/// Takes the verified blocks, and has the state after them.
trait Replica {
    fn view(&self, reads: &Reads) -> Result<View, Error>;

    fn commit(&mut self, block: Block, changes: &Changes) -> Result<(), Error>;
}

struct Visitor<'a, F> {
    state: ScratchState,
    monitor: &'a dyn Monitor,
    each: F,
}

impl<F: FnMut(Block) -> Result<(), Error>> Replica for Visitor<'_, F> {
    fn view(&self, reads: &Reads) -> Result<View, Error> {
        self.state.view(reads)
    }

    fn commit(&mut self, block: Block, changes: &Changes) -> Result<(), Error> {
        (self.each)(block)?;
        self.state.apply(changes, self.monitor)
    }
}

/// Verifies a ledger from the first block to the last, and commits each valid block to an empty replica. They
/// are those of the trusted chain only if it succeeds.
fn walk(
    source: &mut LedgerReader,
    trusted: &Trusted,
    monitor: &dyn Monitor,
    replica: &mut dyn Replica,
) -> Result<Audit, Error> {
    let mut audit = Audit::new(Arc::clone(trusted.genesis()));
    let name = source.name.clone();
    let mut blocks = ReadAhead::new(source);
    let mut unproven = HashSet::new();
    let mut trimmed_at = 0;
    loop {
        check_interrupt(monitor)?;
        let height = audit.tip().height.next();
        let invalid =
            |height, fault| Error::Ledger { name: name.clone(), block: Some(height), fault };
        let Some(prepared) =
            blocks.next(height, audit.voters()).map_err(|it| invalid(height, it))?
        else {
            trusted.check_end(&audit, &name)?;
            let open = audit.open_marks().find(|(it, _)| unproven.contains(&(it.height, it.index)));
            if let Some((place, mark)) = open.filter(|_| !trusted.accepts_unproven) {
                return Err(Error::ledger(&name, LedgerFault::ErasureMissing { place, mark }));
            }
            monitor.finish();
            return Ok(audit);
        };
        let voters = audit.federation().clone();
        let checked = audit.check_on(&AllCores, prepared, |reads| replica.view(reads))?;
        let (mut block, changes) = checked.map_err(|source| {
            let height = if let AuditError::Mark(it) = &source { it.place.height } else { height };
            invalid(height, Box::new(LedgerFault::Invalid { height, source }))
        })?;
        trusted.check(&block.header, &voters, &name)?;
        let ahead = trusted.ahead.lock();
        unproven.extend(ahead.false_marks(&block).map(|it| (height, it.place.index)));
        ahead.set.apply(&mut block);
        drop(ahead);
        replica.commit(block, &changes)?;
        if blocks.source.bytes >= trimmed_at + TRIM_BYTES {
            trimmed_at = blocks.source.bytes;
            cairn_heap::trim();
        }
        monitor.progress(blocks.source.bytes, blocks.source.size);
    }
}
