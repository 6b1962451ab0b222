//! What an asset was made from, and what was made from it, as two trees.

use std::collections::HashSet;

use cairn_api::{
    pages::ApiError,
    reads::{
        lineage::{Lineage, Member},
        unspent,
    },
};
use cairn_api_types::Asset;
use cairn_ledger::ids::TransactionId;
use maud::{Markup, html};

use crate::{layout, passport, reader::Reader};

/// The assets of one tree. Each has a page with its own trees.
const NODES_MAX: usize = 40;

/// The owners that are named beside a descendant.
const OWNERS_MAX: usize = 3;

/// Both trees; nothing for an asset that was never split or merged.
pub(super) fn trees(reader: &Reader, asset: &Asset) -> Result<Markup, ApiError> {
    let Some(mut lineage) = Lineage::of(reader.query(), asset.id, reader.indexed_or_all())? else {
        return Ok(html! {});
    };
    let ancestors = match lineage.ancestors(None, NODES_MAX) {
        Err(ApiError::Pruned(_)) => Vec::new(),
        ancestors => ancestors?,
    };
    let descendants =
        reader.with_search(|search| lineage.descendants(search, None, NODES_MAX + 1))?;
    Ok(html! {
        @if !asset.parents.is_empty() {
            section.tree { h2 { "Made from" } (parents(reader, &asset.parents, &ancestors, &mut HashSet::new())?) }
        }
        @match descendants {
            Some(all) if all.is_empty() => {}
            Some(all) => section.tree {
                h2 { "Made into" }
                (parts(reader, asset.id, &mut &all[..all.len().min(NODES_MAX)])?)
                @if all.len() > NODES_MAX {
                    p { "There are more. " a href={ "/api/v2/assets/" (asset.id) "/descendants" } { "All of them" } ", or "
                        a href={ "/explorer/assets?parent=" (asset.id) } { "its own parts" } "." }
                }
            },
            None => p.muted { "What was made from it is not known without the search index." },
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
                        None => a href={ "/explorer/assets/" (id) } { "Asset " (layout::short_id(id)) ", and what it was made from" },
                    }
                }
            }
        }
    })
}

/// Takes the parts of a parent from the front of `descendants`, in which each is followed by its own.
fn parts(
    reader: &Reader,
    parent: TransactionId,
    descendants: &mut &[Member],
) -> Result<Markup, ApiError> {
    let mut items = Vec::new();
    while let [part, rest @ ..] = *descendants
        && part.parents.contains(&parent)
    {
        *descendants = rest;
        items.push(html! {
            li {
                (reader.asset(&part.id)?) (passport::tags(reader, &part.id)?) (holders(reader, part.id)?)
                (parts(reader, part.id, descendants)?)
            }
        });
    }
    Ok(html! { @if !items.is_empty() { ul { @for item in items { (item) } } } })
}

fn holders(reader: &Reader, asset: TransactionId) -> Result<Markup, ApiError> {
    let held = unspent::list_by_asset(reader.query(), asset, reader.height, OWNERS_MAX)?;
    let decimals = reader.decimals(&asset)?;
    Ok(html! {
        small {
            @if held.outputs.is_empty() && held.is_complete { "Nobody has it here now." }
            @for (index, output) in held.outputs.iter().enumerate() {
                @if index > 0 { ", " } (layout::amount(decimals, output.amount)) " with " (reader.owners(&output.owners))
            }
            @if !held.is_complete { ", and more" }
        }
    })
}
