//! Finds the rows whose unique value belonged to a record that was erased or withdrawn. Only the key that created a
//! record recognises its row, so the file of a colleague would otherwise bring it back.

use cairn_base::exit::Failure;
use cairn_client::{Client, ErrorCode, Query, Result as Answer};
use cairn_ledger::ids::TransactionId;
use cairn_tables::named_rows;

use super::{
    WINDOW,
    class::{TargetClass, unique_value},
    survey::{Existing, Surveyed},
};
use crate::context::client::failure;

/// So many of the last records that had a value are checked.
const RECORDS_MAX: u32 = 16;

/// So many of the first revisions of each are checked.
const REVISIONS_MAX: usize = 100;

/// Marks these rows as skipped, and says so.
pub(super) fn skip_ended(
    rows: &mut [Surveyed<'_>],
    class: &TargetClass,
    client: &Client,
) -> Result<(), Failure> {
    match rows.chunks_mut(WINDOW).try_for_each(|window| mark(window, class, client)) {
        Err(error) if error.code() == Some(&ErrorCode::ParamUnknown) => note!(
            "warning: this validator is too old to tell whether a row belongs to another key's record that was erased or withdrawn"
        ),
        outcome => outcome.map_err(failure)?,
    }
    let skipped = rows.iter().filter(|(_, it)| it.as_ref().is_some_and(|it| it.skipped.is_some()));
    let numbers = Vec::from_iter(skipped.map(|(draft, _)| draft.asset.row));
    if !numbers.is_empty() {
        note!(
            "warning: {}: not written again, because a record with the same unique value was erased or withdrawn. If it is a new record, cairn asset create enters it",
            named_rows(&numbers)
        );
    }
    Ok(())
}

fn mark(rows: &mut [Surveyed<'_>], class: &TargetClass, client: &Client) -> Answer<()> {
    for (name, field) in class.unique_fields() {
        let new = rows.iter().enumerate().filter(|(_, (_, existing))| existing.is_none());
        let valued =
            new.filter_map(|(at, (draft, _))| Some((at, unique_value(draft.asset, field)?)));
        let mut open = Vec::from_iter(valued);
        for back in 1..=RECORDS_MAX {
            if open.is_empty() {
                break;
            }
            let values = Vec::from_iter(open.iter().map(|(_, value)| value.clone()));
            let found = client.former_records(&class.rules.name, name, &values, back)?;
            for ((at, value), id) in std::mem::take(&mut open).into_iter().zip(found) {
                let Some(id) = id else { continue };
                match ending(client, &id)? {
                    None => open.push((at, value)),
                    skipped => {
                        let differences = Vec::new();
                        rows[at].1 = Some(Existing { id, differences, erased: None, skipped });
                    }
                }
            }
        }
    }
    Ok(())
}

/// Why the row of a record is not written again.
fn ending(client: &Client, id: &TransactionId) -> Answer<Option<&'static str>> {
    let state = client.asset_state(id)?;
    if state.withdrawn_by.is_some() {
        return Ok(Some("a record with its unique value was withdrawn, and is not written again"));
    }
    let revisions = client.record_history(id, Query::new()).items().take(REVISIONS_MAX);
    let erasures: Vec<_> = match revisions.collect::<Answer<Vec<_>>>() {
        Ok(all) => all.into_iter().filter_map(|it| it.erased).collect(),
        Err(error) if error.is_pruned() => {
            Vec::from_iter(client.report(id)?.and_then(|it| it.erased))
        }
        Err(error) => return Err(error),
    };
    let is_erased = erasures.iter().any(|it| ends_record(it.ground.as_deref(), state.deleted));
    Ok(is_erased.then_some("a record with its unique value was erased, and is not written again"))
}

/// Whether an erasure on this ground ends a record. Retention also erases the replaced revisions of one that lives on.
fn ends_record(ground: Option<&str>, is_deleted: bool) -> bool {
    is_deleted || ground != Some("retention")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retention_ends_only_a_deleted_record() {
        assert!(!ends_record(Some("retention"), false));
        assert!(ends_record(Some("retention"), true));
        assert!(ends_record(Some("owner"), false));
        assert!(ends_record(None, false), "the validator lacks the erasure");
    }
}
