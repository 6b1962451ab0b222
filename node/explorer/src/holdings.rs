//! Sums of unspent outputs. A sum has all outputs at one height, and joint owners have a sum of their own.

use std::collections::BTreeMap;

use cairn_api::reads::{owners::Owners, unspent::Unspent};
use cairn_ledger::ids::{Height, TransactionId};
use maud::{Markup, html};

use crate::layout;

/// The shares of one asset that have the same owners.
pub(super) struct Holding {
    pub(super) asset: TransactionId,
    pub(super) owners: Owners,
    pub(super) amount: u128,
}

/// The holdings of a complete list of outputs, in the order of their first outputs.
pub(super) fn of(outputs: &[Unspent]) -> Vec<Holding> {
    let (mut holdings, mut known) = (Vec::new(), BTreeMap::new());
    for Unspent { asset, output, .. } in outputs {
        let owners = output.owners();
        let at = *known.entry((*asset, owners.sorted())).or_insert(holdings.len());
        if at == holdings.len() {
            holdings.push(Holding { asset: *asset, owners, amount: 0 });
        }
        holdings[at].amount += output.amount();
    }
    holdings
}

impl Holding {
    /// An item of a list. Its attributes have the exact values, for programs.
    pub(super) fn item(&self, content: &Markup) -> Markup {
        html! {
            li data-asset=(self.asset) data-owners=(layout::owners_text(&self.owners.sorted())) data-amount=(self.amount) {
                (content)
            }
        }
    }

    pub(super) fn amount(&self) -> Markup {
        html! { b.amount { (layout::grouped(&self.amount.to_string())) } }
    }
}

/// The link to the holdings after the first `shown`, at the same height.
pub(super) fn more(shown: usize, all: usize, as_of: Height) -> Markup {
    html! {
        @if shown < all {
            p { a.more href={ "?from=" (shown) "&as_of=" (as_of) } { "and " (layout::grouped(&(all - shown).to_string())) " more" } }
        }
    }
}

/// Replaces sums that are not known. `command` prints the holdings, and `query` selects their outputs.
pub(super) fn not_shown(command: &str, query: &str) -> Markup {
    html! {
        p.warning.not-shown {
            "The holdings are not shown, because there are too many transactions to add up here. "
            code { (command) } " lists them, and so does the API: "
            a href={ "/api/v2/outputs?spent=false&" (query) } { "unspent outputs, as JSON in pages" } "."
        }
    }
}
