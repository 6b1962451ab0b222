//! The other ledgers that still have data of an erased asset. No erasure of theirs can show that.

use cairn_client::{TransactionId, api::erasures::ErasureTarget};

use super::{
    copies::{CopyRow, Evidence, Need},
    ledger::Ledger,
};
use crate::erase::{left::Left, reach};

/// A row for each such ledger, if the erasure of `id` has covered its asset.
pub(super) fn rows(ledgers: &[Ledger], id: TransactionId) -> Vec<CopyRow> {
    let found = ledgers.iter().find_map(|ledger| {
        let status = ledger.status.as_ref().ok()?.as_ref()?;
        Some((ledger, erased_asset(&status.erasure.targets, id)?))
    });
    let Some((ledger, asset)) = found else { return Vec::new() };
    match reach::data_beside(&ledger.client, asset) {
        Ok(left) => left.iter().map(|it| row(it, ledgers)).collect(),
        Err(error) => {
            vec![CopyRow::unchecked("asset", "other ledgers", &error.message, Need::WithAll)]
        }
    }
}

/// The asset of a transaction, if the targets have both the transaction and the asset's creation.
fn erased_asset(targets: &[ErasureTarget], id: TransactionId) -> Option<TransactionId> {
    let asset = targets.iter().find(|it| it.transaction_id == id)?.asset_id;
    targets.iter().any(|it| it.transaction_id == asset).then_some(asset)
}

fn row(left: &Left, ledgers: &[Ledger]) -> CopyRow {
    let Left { ledger: name, reason, command, is_outside } = left;
    let detail = format!("{reason}: run {command}");
    if *is_outside {
        // No flag makes the command ask another federation.
        CopyRow::unchecked("asset", name, &detail, Need::Never)
    } else if ledgers.iter().any(|it| it.shard() == Some(name.as_str())) {
        CopyRow::checked("asset", "the asset's data", Err(detail), Evidence::Word)
            .on(Some(name.as_str()))
    } else {
        CopyRow::unchecked("asset", name, &detail, Need::WithAll)
    }
}
