//! Writes, verifies and imports an exported ledger.

mod export;
mod import;
mod records;
#[cfg(test)]
mod tests;

use std::{collections::HashSet, sync::Arc};

use cairn_ledger::{
    audit::{Audit, AuditError},
    block::Block,
    state::Changes,
};

pub use self::{
    export::{Export, Exported},
    import::{import, was_imported},
    records::{LedgerReader, certificates_of},
};
use crate::{Error, Monitor, Trusted, error::LedgerFault, monitor::check_interrupt};

/// Verifies every certificate, signature and rule of a ledger.
pub fn verify(
    source: &mut LedgerReader,
    trusted: &Trusted,
    monitor: &dyn Monitor,
) -> Result<Audit, Error> {
    walk(source, trusted, monitor, |_, _| Ok(()))
}

/// Verifies a ledger from the first block to the last, and passes each valid block to a function. They
/// are those of the trusted chain only if it succeeds.
pub(crate) fn walk(
    source: &mut LedgerReader,
    trusted: &Trusted,
    monitor: &dyn Monitor,
    mut each: impl FnMut(Block, Changes) -> Result<(), Error>,
) -> Result<Audit, Error> {
    let (mut audit, name) = (Audit::new(Arc::clone(trusted.genesis())), source.name.clone());
    let mut unproven = HashSet::new();
    loop {
        check_interrupt(monitor)?;
        let height = audit.tip().height.next();
        let invalid =
            |height, fault| Error::Ledger { name: name.clone(), block: Some(height), fault };
        let Some(whole) = source.next(height).map_err(|it| invalid(height, it))? else {
            trusted.check_end(&audit, &name)?;
            let open = audit.open_marks().find(|(it, _)| unproven.contains(&(it.height, it.index)));
            if let Some((place, mark)) = open.filter(|_| !trusted.accepts_unproven) {
                return Err(Error::ledger(&name, LedgerFault::ErasureMissing { place, mark }));
            }
            monitor.finish();
            return Ok(audit);
        };
        let (mut block, changes) = audit.check(&whole).map_err(|source| {
            let height = if let AuditError::Mark(it) = &source { it.place.height } else { height };
            invalid(height, Box::new(LedgerFault::Invalid { height, source }))
        })?;
        trusted.check(&block.header, &name)?;
        unproven.extend(trusted.ahead.false_marks(&block).map(|it| (height, it.place.index)));
        trusted.ahead.set.apply(&mut block);
        each(block, changes)?;
        monitor.progress(source.bytes, source.size);
    }
}
