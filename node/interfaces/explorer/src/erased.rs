//! That data was erased, when and on whose word; and who may ask for it.

use cairn_api_types::{Raw, erasures::Erased, time::period_in_words};
use cairn_ledger::{
    class::ErasureRule,
    erasure::{Erasure, Ground},
    ids::TransactionId,
};
use maud::{Markup, html};

use crate::{layout, reader::Reader};

/// Takes the place of the data.
pub(super) fn notice(reader: &Reader, erased: &Erased) -> Markup {
    let signers: Vec<_> = erased.signers.iter().map(ToString::to_string).collect();
    html! {
        p.notice.erased {
            @if let Some(ground) = erased.ground.as_deref().and_then(Ground::named) {
                b { "The data was erased" } " on " (layout::time(erased.time_ms))
                ", at the request of " (reader.keys(&signers)) " " (reason(ground)) ". "
                a href={ "/explorer/transactions/" (erased.erasure) } { "See the erasure" }
            } @else {
                b { "The data is missing, and its erasure is not proven." }
                " The transaction claims an erasure on " (layout::time(erased.time_ms)) ", which this node does not have."
            }
        }
    }
}

/// The predicate of an erasure with this data.
pub(super) fn predicate(data: &Raw) -> Markup {
    html! {
        @if let Some(Erasure { ground, targets, .. }) = erasure(data) {
            " had the data of " (layout::count(targets.len(), "transaction", "transactions")) " erased " (reason(ground))
        }
    }
}

/// The part of an erasure's page that lists its transactions.
pub(super) fn targets(id: &TransactionId, data: &Raw) -> Markup {
    html! {
        h2 { "Transactions that it names" }
        p.pages { @for target in erasure(data).iter().flat_map(|it| &it.targets) { (layout::transaction(&target.transaction)) } }
        p.muted {
            "Their owners, amounts and times stay. Each validator removes its own copies, and "
            code { "cairn erasure status " (id) } " verifies which have confirmed that."
        }
    }
}

/// Who may have the data of a class erased.
pub(super) fn rule(rule: &ErasureRule) -> Markup {
    html! {
        @for ground in &rule.by { div { "At the request of an " (ground) } }
        @if let Some(seconds) = rule.retention_seconds { div { "At anybody's request after " (period_in_words(seconds.saturating_mul(1000))) } }
        div { "By an election of the members" }
    }
}

fn erasure(data: &Raw) -> Option<Erasure> {
    Erasure::parse(data.as_ref()?.get().as_bytes()).ok()
}

fn reason(ground: Ground) -> &'static str {
    match ground {
        Ground::Issuer => "as an issuer of the class",
        Ground::Owner => "as the owner",
        Ground::Administrator => "as an administrator of the class",
        Ground::Retention => "after the period of retention",
        Ground::Election => "after an election of the members",
    }
}
