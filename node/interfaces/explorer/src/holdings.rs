//! Who holds an asset, and what a key holds. A sum has all outputs at one height, and joint owners and escrows
//! have sums of their own.
//!
//! The index of accounts has the sums for a history of any length. Only the outputs have the whole conditions
//! of joint owners, so pages read those where that takes bounded work.

use std::collections::BTreeMap;

use cairn_accounts::Listed;
use cairn_api::{
    pages::ApiError,
    reads::{
        owners::Owners,
        unspent::{self, Unspent},
    },
};
use cairn_api_types::{
    Asset, OutputEscrow,
    accounts::{self, Amounts, Balance},
};
use cairn_ledger::{
    class::Decimals,
    ids::{PublicKey, TransactionId},
};
use maud::{Markup, html};

use crate::{
    effect, endorsement, layout, passport,
    reader::{self, Reader},
};

/// Owners of a page.
pub(super) const OWNERS_MAX: usize = if cfg!(test) { 100 } else { 500 };

/// The page of an asset or a key with more unspent outputs has only the sums of the index, if that is available.
const SUMMED_OUTPUTS_MAX: usize = if cfg!(test) { 250 } else { 1000 };

/// The holdings that a line names.
const BRIEF_HOLDINGS_MAX: usize = 3;

/// The outputs that are summed for such a line. A page has dozens of them.
const BRIEF_OUTPUTS_MAX: usize = 100;

/// More owners are folded.
const OWNERS_UNFOLDED: usize = 12;

/// The shares of one asset that have the same owners.
struct Holding {
    asset: TransactionId,
    owners: Owners,
    escrow: Option<OutputEscrow>,
    amount: u128,
}

/// The owners of an asset, the largest first, without the first `from`. `None` if finding them takes too much
/// work.
pub(super) fn largest(
    reader: &Reader,
    asset: &Asset,
    from: usize,
    has_index: bool,
) -> Result<Option<Markup>, ApiError> {
    // A list that has begun without the index goes on without it.
    let most = if has_index && from == 0 { SUMMED_OUTPUTS_MAX } else { usize::MAX };
    let most = most.min(reader.api.settings.unspent_outputs_max);
    let unspent::AssetOutputs { outputs, is_complete } =
        unspent::list_by_asset(reader.query(), asset.id, reader.height, most)?;
    if !is_complete {
        return Ok(None);
    }
    let mut all = sums(&outputs);
    all.sort_by_key(|holding| std::cmp::Reverse(holding.amount));
    let rules = reader.rules(&asset.id)?;
    let items = all.iter().skip(from).take(OWNERS_MAX).map(|holding| {
        let keys = keys_of(&holding.owners);
        let content = html! {
            @match &holding.escrow { Some(escrow) => { "In " (effect::escrow(reader, escrow)) } None => (reader.owners(&holding.owners)) }
            (passport::tag_of_owners(reader, &asset.id, &keys)?)
            (addresses(&keys))
        };
        Ok(holding.item(&content, rules.decimals))
    });
    let items = items.collect::<Result<Vec<_>, ApiError>>()?;
    let next = Some(from.saturating_add(OWNERS_MAX)).filter(|next| *next < all.len());
    Ok(Some(html! {
        @if all.is_empty() { p { @if reader.query().is_linked()? { "Nobody on this ledger." } @else if rules.records || rules.authority.is_some() { "Nobody: none of it is in circulation." } @else { "Nobody: all of it is retired." } } }
        @if from > 0 { p.muted { "Without the " (layout::count(from, "largest owner", "largest owners")) ":" } }
        (folded(&items, &more(reader, "from", next.map(|it| it as u64))))
    }))
}

/// The largest holdings of an asset, in one line. It has no amounts if it could not sum all outputs.
pub(super) fn in_brief(reader: &Reader, asset: TransactionId) -> Result<Markup, ApiError> {
    let held = unspent::list_by_asset(reader.query(), asset, reader.height, BRIEF_OUTPUTS_MAX)?;
    if !held.is_complete {
        return Ok(html! { "Its page lists its holders." });
    }
    let mut all = sums(&held.outputs);
    all.sort_by_key(|holding| std::cmp::Reverse(holding.amount));
    let decimals = reader.decimals(&asset)?;
    Ok(html! {
        @if all.is_empty() { "Nobody has it here now." }
        @for (at, holding) in all.iter().take(BRIEF_HOLDINGS_MAX).enumerate() {
            @if at > 0 { "; " }
            (layout::amount(decimals, holding.amount))
            @match &holding.escrow { Some(escrow) => { " in " (effect::escrow(reader, escrow)) } None => { " with " (reader.owners(&holding.owners)) } }
        }
        @if all.len() > BRIEF_HOLDINGS_MAX { "; and " (layout::count(all.len() - BRIEF_HOLDINGS_MAX, "smaller holding", "smaller holdings")) }
    })
}

/// The addresses of the owners that a line names.
fn addresses(keys: &[String]) -> Markup {
    html! { @for key in keys.iter().take(layout::PARTIES_MAX) { (layout::address(key)) } }
}

fn keys_of(owners: &Owners) -> Vec<String> {
    match owners {
        Owners::Key { public_key } => vec![public_key.clone()],
        Owners::Joint { subconditions, .. } => subconditions.iter().flat_map(keys_of).collect(),
    }
}

/// A page of the owners of an asset from the index: the largest first if the page has them all, or else the oldest.
pub(super) fn indexed(
    reader: &Reader,
    asset: TransactionId,
    page: Option<Listed<accounts::Holding>>,
    is_first: bool,
) -> Result<Markup, ApiError> {
    let Some(Listed { mut items, next }) = page else {
        return Ok(reader::not_indexed("The owners"));
    };
    let is_whole = is_first && next.is_none();
    if is_whole {
        items.sort_by_key(|held| std::cmp::Reverse(held.amount));
    }
    let decimals = reader.decimals(&asset)?;
    let items = items.iter().map(|held| {
        let keys: Vec<_> = held.public_keys.iter().map(ToString::to_string).collect();
        let holding =
            Holding { asset, owners: Owners::all_of(&keys), escrow: None, amount: held.amount };
        let owners = reader.owners(&holding.owners);
        let tag = html! { (passport::tag_of_owners(reader, &asset, &keys)?) (addresses(&keys)) };
        Ok(match held.escrow_receiver {
            Some(receiver) => item(
                &html! { "In escrow for " (reader.key(&receiver)) (tag) },
                decimals,
                held.amount,
            ),
            None if usize::from(held.signatures) == keys.len() => {
                holding.item(&html! { (owners) (tag) }, decimals)
            }
            None => item(
                &html! { (owners) ", of whom at least " (held.signatures) " must sign" (tag) },
                decimals,
                held.amount,
            ),
        })
    });
    let items = items.collect::<Result<Vec<_>, ApiError>>()?;
    Ok(html! {
        @if !is_whole { p.muted { "The oldest holding is first." } }
        (folded(&items, &more(reader, "holders", next)))
    })
}

/// A page of the balances of a key.
pub(super) fn of_key(
    reader: &Reader,
    key: &PublicKey,
    balances: &Listed<Balance>,
) -> Result<Markup, ApiError> {
    let outputs = if balances.items.iter().any(|it| it.amounts.joint > 0) {
        unspent::list_by_key(reader.query(), key, reader.height, SUMMED_OUTPUTS_MAX)?
    } else {
        None
    };
    let mut shared = sums(&outputs.unwrap_or_default());
    shared.retain(|it| it.owners.is_joint() && it.escrow.is_none());
    let alone = Owners::all_of(&[key.to_string()]);
    Ok(html! {
        @if balances.items.is_empty() { p { "It holds nothing. Upper and lower case matter in keys." } }
        ul.holdings {
            @for &Balance { asset_id: asset, amounts, .. } in &balances.items {
                @let Amounts { own, joint, escrow_in, escrow_out } = amounts;
                @let (title, decimals) = (html! { (reader.asset(&asset)?) (passport::tags(reader, &asset)?) (endorsement::tag(reader, &[&*reader.present(&asset)?])?) }, reader.decimals(&asset)?);
                @if own > 0 { (Holding { asset, owners: alone.clone(), escrow: None, amount: own.unsigned_abs() }.item(&title, decimals)) }
                @for holding in shared.iter().filter(|it| it.asset == asset) {
                    (holding.item(&html! { (title) (jointly(reader, &holding.owners)) }, decimals))
                }
                @let joint = if shared.is_empty() { joint } else { 0 };
                @for (how, amount) in APART.into_iter().zip([joint, escrow_in, escrow_out]) {
                    @if amount > 0 { (item(&html! { (title) span.muted { " " (how) } }, decimals, amount.unsigned_abs())) }
                }
            }
        }
        (more(reader, "from", balances.next))
    })
}

/// The words for the amounts of a key other than its own.
pub(super) const APART: [&str; 3] = ["with others", "incoming escrow", "outgoing escrow"];

pub(super) fn jointly(reader: &Reader, owners: &Owners) -> Markup {
    html! { span.muted.joint { " with others: " (reader.owners(owners)) } }
}

/// The link that continues a list at the same height.
pub(super) fn more(reader: &Reader, parameter: &str, next: Option<u64>) -> Markup {
    html! { @if let Some(next) = next { p { a.more href={ "?" (parameter) "=" (next) "&as_of=" (reader.height) } { "More" } } } }
}

/// The holdings of a complete list of outputs, in the order of their first outputs.
fn sums(outputs: &[Unspent]) -> Vec<Holding> {
    let mut holdings = Vec::new();
    let mut known = BTreeMap::new();
    for Unspent { asset, amount, owners, escrow, .. } in outputs {
        let lock = escrow.map(|it| (it.receiver, it.until_ms));
        let at = *known.entry((*asset, owners.sorted(), lock)).or_insert(holdings.len());
        if at == holdings.len() {
            holdings.push(Holding {
                asset: *asset,
                owners: owners.clone(),
                escrow: *escrow,
                amount: 0,
            });
        }
        holdings[at].amount += u128::from(*amount);
    }
    holdings
}

impl Holding {
    /// An item of a list. Its attributes have the exact values, for programs.
    fn item(&self, content: &Markup, decimals: Decimals) -> Markup {
        html! {
            li data-asset=(self.asset) data-owners=(layout::owners_text(&self.owners.sorted())) data-amount=(self.amount) {
                span { (content) } " " (layout::amount(decimals, self.amount))
            }
        }
    }
}

pub(super) fn item(content: &Markup, decimals: Decimals, amount: u128) -> Markup {
    html! { li { span { (content) } " " (layout::amount(decimals, amount)) } }
}

fn folded(items: &[Markup], more: &Markup) -> Markup {
    let list = |items: &[Markup]| html! { ul.owners.holdings { @for item in items { (item) } } };
    let (first, rest) = items.split_at(items.len().min(OWNERS_UNFOLDED));
    html! {
        (list(first))
        @if rest.is_empty() { (more) } @else { details { summary { "More owners" } (list(rest)) (more) } }
    }
}
