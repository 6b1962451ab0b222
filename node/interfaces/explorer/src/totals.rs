//! The totals of a class: the sums of the supplies of its assets.

use std::sync::Arc;

use cairn_api::{Api, pages::ApiError};
use cairn_api_types::AssetKind;
use cairn_ledger::{class::RegisterRules, ids::Height};
use cairn_search::{Label, Rows, Selection};
use maud::{Markup, html};

use crate::{layout, reader};

/// Each asset takes a read, so a larger class has totals only in SQL.
const ASSETS_MAX: u64 = 1000;

#[derive(Default)]
struct Totals {
    issued: u128,
    retired: u128,
    withdrawn: u128,
    circulating: u128,
}

/// Nothing for a class without assets, for one of records, and while an index is not complete.
pub(super) async fn of_class(
    api: &Arc<Api>,
    name: &str,
    height: Height,
) -> Result<Markup, ApiError> {
    let name = name.to_owned();
    let reading = reader::read(api, height, move |reader| {
        let rules = reader.query().rules_of_class(&name, 1)?;
        let labels = vec![Label::Class(name), Label::Kind(AssetKind::Asset)];
        let most = ASSETS_MAX as usize;
        let assets = Selection { labels, most, ..Selection::all(Rows::Assets, height) };
        let count = if rules.records { None } else { reader.count(assets.clone()) };
        let page = match count {
            Some(1..=ASSETS_MAX) => reader.select(assets)?,
            _ => None,
        };
        let ids =
            Vec::from_iter(page.iter().flat_map(|page| &page.rows).map(|row| row.transaction));
        Ok((rules, count, ids))
    });
    let (rules, count, assets) = reading.await?;
    if assets.is_empty() {
        let is_large = count > Some(ASSETS_MAX);
        return Ok(
            html! { @if is_large { p.muted { "It has too many assets for totals here. The SQL view " code { "supply" } " has them." } } },
        );
    }
    let summing = api.read_accounts(height, move |accounts| {
        let mut totals = Totals::default();
        for asset in &assets {
            let supply = accounts.supply(asset)?.unwrap_or_default();
            let withdrawn = accounts.withdrawn(asset)?;
            totals.issued += supply.issued;
            totals.retired += supply.retired - withdrawn;
            totals.withdrawn += withdrawn;
            totals.circulating += supply.circulating;
        }
        Ok(totals)
    });
    Ok(match summing.await {
        Err(ApiError::Pruned(_) | ApiError::NoAccounts) => html! {},
        totals => reader::available(totals)?
            .map_or_else(|| reader::not_indexed("Totals"), |totals| totals.shown(&rules)),
    })
}

impl Totals {
    fn shown(&self, rules: &RegisterRules) -> Markup {
        let Self { issued, retired, withdrawn, circulating } = *self;
        let figures = [
            ("Issued", issued, true),
            ("Retired", retired, true),
            ("Withdrawn", withdrawn, withdrawn > 0),
            (
                "Moved away",
                issued.saturating_sub(retired + withdrawn + circulating),
                issued > retired + withdrawn + circulating,
            ),
            ("Circulating", circulating, true),
        ];
        html! {
            dl.summary.supply aria-label="Totals" {
                @for (name, amount, _) in figures.into_iter().filter(|(_, _, is_shown)| *is_shown) {
                    div { dt { (name) } dd { (layout::breakable(rules.decimals, amount)) } }
                }
            }
        }
    }
}
