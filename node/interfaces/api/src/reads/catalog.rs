//! Statements, classes and proposed policies for the rows of the search index, and the members of groups.

use cairn_api_types::{Asset, AssetKind, Attestation, ClassVersion, PolicyVotes, Revocation};
use cairn_ledger::{
    block::Place,
    class::Class,
    ids::Height,
    transaction::{self, Declaration, Parsed},
};
use cairn_query::{Query, StoreError, carried::new_classes, unreadable};
use cairn_search::{ClassSchemas, Contradiction, Label, Row, Rows, Search, Selection, SortBy};

use super::{
    assets::asset_created_at,
    stored::{StoredTransaction, decision_time},
};
use crate::error::ApiError;

/// A filter is checked against so many of the newest versions of a class. Each is read, parsed and searched.
const VERSIONS_MAX: usize = 16;

/// Selects the statements (attestations) with some labels, oldest first. A row is the output of a statement. Spending
/// that output revokes the statement, so [`Selection::spent`] selects by revocation.
pub fn statements(mut labels: Vec<Label>, as_of: Height) -> Selection {
    labels.extend([Label::Kind(AssetKind::Statement), Label::Creation]);
    Selection { labels, ..Selection::all(Rows::Outputs, as_of) }
}

/// The statement of a row of [`statements`].
pub fn statement_at(query: &Query, row: &Row) -> Result<Attestation, StoreError> {
    let Asset { id, about, issuers, data, class, files, created, erased, .. } =
        asset_created_at(query, row.place, row.body.as_ref())?;
    let about = about.ok_or_else(|| unreadable(row.place, "it is no statement"))?;
    let revoked = match row.spent_by {
        Some(spender) => {
            // The search has chosen the spender for its own height. Its place is the same at every later height.
            let place = query.committed_at(&spender, query.height())?;
            let place = place.ok_or_else(|| unreadable(row.place, "its revocation is missing"))?;
            Some(Revocation { id: spender, decided: decision_time(query, place)? })
        }
        None => None,
    };
    Ok(Attestation {
        id,
        about,
        issuers,
        data,
        class,
        files,
        created,
        revoked,
        erased,
        state: None,
        status: None,
    })
}

/// The class of a row of [`Rows::Classes`], in the version that was current at `as_of`.
pub fn class_at(query: &Query, row: &Row, as_of: Height) -> Result<ClassVersion, StoreError> {
    let names = new_classes(&parsed_at(query, row.place)?);
    // One delivery can bring several classes. The row's output is the index of its class.
    let class = match names.get(row.output.unwrap_or_default() as usize) {
        Some(name) => query.class(name, None, as_of)?,
        None => None,
    };
    class.ok_or_else(|| unreadable(row.place, "it declares no class"))
}

/// The votes for the policy of a row with [`Label::Vote`]. Each vote is a row, but a policy must be listed once.
/// So only the row with the vote of the first member that has voted gives the votes, and the others give `None`.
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
    let first_vote = votes.voters.iter().find_map(|voter| voter.vote);
    Ok((first_vote == Some(row.transaction)).then_some(votes))
}

/// The places of all members of a committed transaction's group, which are adjacent in its block. A transaction
/// without a group gives only its own place.
pub fn group_of(query: &Query, place: Place) -> Result<Vec<Place>, StoreError> {
    let stored = StoredTransaction::read(query, place, None)?;
    let Some(member) = stored.terms.group else { return Ok(vec![place]) };
    let first_index = place.index.saturating_sub(member.index as u32);
    Ok((first_index..).take(member.size).map(|index| Place { index, ..place }).collect())
}

/// A committed transaction, as the rules read it.
pub fn parsed_at(query: &Query, place: Place) -> Result<Parsed, StoreError> {
    transaction::parse_stored(query.body_of(place)?).map_err(|refusal| unreadable(place, refusal))
}

/// Lets the filter and the order of a selection compare decimals and times as such. The schemas of the selected class,
/// or those of the selected asset, say which fields these are.
///
/// # Errors
/// [`ApiError::Value`] for a field or a literal that contradicts the class.
pub fn apply_types(
    query: &Query,
    search: &Search,
    selection: &mut Selection,
    as_of: Height,
) -> Result<(), ApiError> {
    if selection.filter.is_none() && selection.sort == SortBy::Chain {
        return Ok(());
    }
    let class_name = selection.labels.iter().find_map(|label| match label {
        Label::Class(name) => Some(name),
        _ => None,
    });
    let class = match (class_name, selection.asset) {
        (Some(name), _) => query.class(name, None, as_of)?,
        (None, Some(asset)) => query.class_of_asset(asset, as_of)?,
        (None, None) => None,
    };
    // The registry keeps only classes that the rules have parsed, so `parse` is not expected to fail.
    let class = class.as_ref().and_then(|version| Some((version, version.parse().ok()?)));
    selection.apply_types(class.as_ref().map(|(_, class)| class));
    match find_contradiction(query, search, selection, class, as_of)? {
        Some(Contradiction { parameter, why, .. }) => {
            Err(ApiError::Value { name: parameter, wanted: why })
        }
        None => Ok(()),
    }
}

/// Checks a selection that has the types of `class`. Other versions of the class, and then its rows, are read only if
/// that one does not fit.
pub fn find_contradiction(
    query: &Query,
    search: &Search,
    selection: &Selection,
    class: Option<(&ClassVersion, Class)>,
    as_of: Height,
) -> Result<Option<Contradiction>, ApiError> {
    let schemas =
        |version: &ClassVersion, class| ClassSchemas::new(class, version.definition.get());
    let name = class.as_ref().map(|(version, _)| version.name.clone());
    let mut versions = Vec::from_iter(class.map(|(version, class)| schemas(version, class)));
    if selection.contradictions(&versions).is_empty() {
        return Ok(None);
    }
    if let Some(name) = name {
        let current = query.class(&name, None, as_of)?.map_or(0, |class| class.version);
        for number in (1..=current).rev().take(VERSIONS_MAX) {
            let version = query.class(&name, Some(number), as_of)?;
            versions.extend(version.and_then(|it| Some(schemas(&it, it.parse().ok()?))));
        }
    }
    let selection = Selection { as_of, ..selection.clone() };
    for contradiction in selection.contradictions(&versions) {
        if !search.refutes(&contradiction, &selection)? {
            return Ok(Some(contradiction));
        }
    }
    Ok(None)
}
