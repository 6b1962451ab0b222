//! What an asset was made from, and what was made from it, as two trees.

use std::collections::HashSet;

use cairn_api::{
    pages::ApiError,
    reads::{assets, lineage::Member},
};
use cairn_api_types::Asset;
use cairn_ledger::ids::TransactionId;
use maud::{Markup, html};

use crate::{holdings, layout, passport, reader::Reader};

/// The assets of one tree. Each has a page with its own trees.
const NODES_MAX: usize = 40;

/// Both trees; nothing for an asset that was never split or merged.
pub(super) fn trees(reader: &Reader, asset: &Asset) -> Result<Markup, ApiError> {
    let Some(mut lineage) = reader.lineage(asset.id)? else {
        return Ok(html! {});
    };
    let ancestors = match lineage.ancestors(None, NODES_MAX) {
        Err(ApiError::Pruned(_)) => Vec::new(),
        ancestors => ancestors?,
    };
    Ok(html! {
        @if !asset.parents.is_empty() {
            section.tree { h2 { "Made from" } (parents(reader, &asset.parents, &ancestors, &mut HashSet::new())?) }
        }
        (further(reader, asset, None)?)
    })
}

/// A page of the tree of descendants, which continues after the part `last`.
pub(super) fn further(
    reader: &Reader,
    asset: &Asset,
    last: Option<TransactionId>,
) -> Result<Markup, ApiError> {
    let (query, height) = (reader.query(), reader.indexed_or_all());
    let Some(mut lineage) = reader.lineage(asset.id)? else { return Ok(html! {}) };
    let mut after = None;
    if let Some(last) = last {
        if reader.shows(&last)? {
            after = assets::creation_place(query, &last, height)?;
        }
        if after.is_none() || !lineage.descends_from_root(last)? {
            return Err(ApiError::Cursor);
        }
    }
    let found = reader.descendants(&mut lineage, after, NODES_MAX + 1)?;
    let Some(all) = found else {
        return Ok(
            html! { p.muted { "What was made from it is not known without the search index." } },
        );
    };
    let mut rest = &all[..all.len().min(NODES_MAX)];
    let mut items = Vec::new();
    while let [part, following @ ..] = rest {
        rest = following;
        // A page can begin among the parts of a part.
        let is_deeper = !part.parents.contains(&asset.id);
        items.push(branch(reader, part, is_deeper, &mut rest)?);
    }
    Ok(html! {
        @if !items.is_empty() {
            section.tree {
                h2 { "Made into" @if last.is_some() { ", continued" } }
                ul { @for item in items { (item) } }
                p.pages {
                    @if last.is_some() { a href={ "/explorer/assets/" (asset.id) } { "First parts" } }
                    @if all.len() > NODES_MAX {
                        a href={ "?parts=" (all[NODES_MAX - 1].id) "&as_of=" (reader.height) } rel="next" { "More parts" }
                    }
                }
            }
        }
    })
}

/// An asset that occurs twice has its own parents only the first time.
fn parents(
    reader: &Reader,
    ids: &[TransactionId],
    ancestors: &[Member],
    shown: &mut HashSet<TransactionId>,
) -> Result<Markup, ApiError> {
    Ok(html! {
        ul {
            @for id in ids {
                li {
                    @match ancestors.iter().find(|member| member.id == *id) {
                        Some(member) => {
                            (reader.asset(id)?) (passport::tags(reader, id)?)
                            @if shown.insert(*id) && !member.parents.is_empty() { (parents(reader, &member.parents, ancestors, shown)?) }
                        }
                        None if !reader.shows(id)? => (reader.asset(id)?),
                        None => a href={ "/explorer/assets/" (id) } { "Asset " (layout::short_id(id)) ", and what it was made from" },
                    }
                }
            }
        }
    })
}

/// The item of a part. It takes that part's own parts from the front of `descendants`, in which each is followed by its own.
fn branch(
    reader: &Reader,
    part: &Member,
    names_parents: bool,
    descendants: &mut &[Member],
) -> Result<Markup, ApiError> {
    let mut items = Vec::new();
    while let [next, rest @ ..] = *descendants
        && next.parents.contains(&part.id)
    {
        *descendants = rest;
        items.push(branch(reader, next, false, descendants)?);
    }
    Ok(html! {
        li {
            (reader.asset(&part.id)?) (passport::tags(reader, &part.id)?)
            @if names_parents {
                @for (at, parent) in part.parents.iter().enumerate() { @if at == 0 { ", from " } @else { " and " } (reader.asset(parent)?) }
            }
            small { (holdings::in_brief(reader, part.id)?) }
            @if !items.is_empty() { ul { @for item in items { (item) } } }
        }
    })
}
