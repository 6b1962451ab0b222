//! Statements, classes and proposed policies for the rows of the search index, and the members of groups.

use cairn_api_types::{Asset, AssetKind, Attestation, ClassVersion, PolicyVotes, Revocation};
use cairn_ledger::{
    block::Place,
    ids::{Height, TransactionId},
    transaction::{self, Declaration, Parsed},
};
use cairn_query::{Query, StoreError, carried::new_classes, unreadable};
use cairn_search::{Label, Row, Rows, Selection};

use super::{
    assets::created_at,
    stored::{StoredTransaction, decision_time},
};

/// Selects the statements with some labels, oldest first. A row is the output of a statement, so `spent`
/// selects by revocation.
pub fn statements(mut labels: Vec<Label>, as_of: Height) -> Selection {
    labels.extend([Label::Kind(AssetKind::Statement), Label::Creation]);
    Selection { labels, ..Selection::all(Rows::Outputs, as_of) }
}

/// The statement of a row of [`statements`].
pub fn statement_at(query: &Query, row: &Row) -> Result<Attestation, StoreError> {
    let (Asset { id, about, issuers, data, class, files, created, erased, .. }, _) =
        created_at(query, row.place, row.body.as_ref())?;
    let about = about.ok_or_else(|| unreadable(row.place, "it is no statement"))?;
    let revocation = |id: TransactionId| {
        let place = query.committed_at(&id, query.height())?;
        let place = place.ok_or_else(|| unreadable(row.place, "its revocation is missing"))?;
        decision_time(query, place).map(|decided| Revocation { id, decided })
    };
    let revoked = row.spent_by.map(revocation).transpose()?;
    Ok(Attestation { id, about, issuers, data, class, files, created, revoked, erased })
}

/// The class of a row of [`Rows::Classes`], in the version that was current at `as_of`.
pub fn class_at(query: &Query, row: &Row, as_of: Height) -> Result<ClassVersion, StoreError> {
    let names = new_classes(&parsed_at(query, row.place)?);
    let name = names.get(row.output.unwrap_or_default() as usize);
    let class = name.map_or(Ok(None), |name| query.class(name, None, as_of))?;
    class.ok_or_else(|| unreadable(row.place, "it declares no class"))
}

/// The votes for the policy of a row with [`Label::Vote`]. Of the rows of one policy, only that of the first
/// member has them.
pub fn proposal_at(
    query: &Query,
    row: &Row,
    as_of: Height,
) -> Result<Option<PolicyVotes>, StoreError> {
    let Some(Declaration::PolicyVote(policy)) = parsed_at(query, row.place)?.declaration().cloned()
    else {
        return Err(unreadable(row.place, "it is no vote for a policy"));
    };
    let votes = query.policy_votes(&policy, as_of)?;
    let first = votes.voters.iter().find_map(|voter| voter.vote);
    Ok((first == Some(row.transaction)).then_some(votes))
}

/// The members of a committed transaction's group, which are adjacent in its block; without a group, itself.
pub fn group_of(query: &Query, place: Place) -> Result<Vec<Place>, StoreError> {
    let (stored, _) = StoredTransaction::at(query, place, None)?;
    let (index, size) = stored.terms.group.map_or((0, 1), |group| (group.index, group.size));
    let first = place.index.saturating_sub(index as u32);
    Ok((first..).take(size).map(|index| Place { index, ..place }).collect())
}

/// A committed transaction, as the rules read it.
pub fn parsed_at(query: &Query, place: Place) -> Result<Parsed, StoreError> {
    transaction::parse_stored(query.body_of(place)?).map_err(|refusal| unreadable(place, refusal))
}

/// Applies the schemas of the selected class, or those of the selected asset, to filter and order.
pub fn compare_decimals(
    query: &Query,
    selection: &mut Selection,
    as_of: Height,
) -> Result<(), StoreError> {
    let named = selection
        .labels
        .iter()
        .find_map(|it| if let Label::Class(name) = it { Some(name) } else { None });
    let class = match (named, selection.asset) {
        _ if selection.filter.is_none() && selection.sort == cairn_search::SortBy::Chain => None,
        (Some(name), _) => query.class(name, None, as_of)?,
        (None, Some(asset)) => query.class_of_asset(asset, as_of)?,
        (None, None) => None,
    };
    class.and_then(|it| it.parse().ok()).inspect(|it| selection.compare_decimals(it));
    Ok(())
}
