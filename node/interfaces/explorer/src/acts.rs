//! Freezes, handovers, replacements and allowances: the statements that the validators have checked, and that have an
//! effect.
//!
//! Only their terms make them such acts. So whatever the data of another statement says, it is shown as a quotation.

use std::collections::BTreeSet;

use cairn_api::{
    pages::ApiError,
    reads::{prominent::Prominent, stored::StoredTransaction},
};
use cairn_api_types::{
    Asset, Raw,
    signers::{AllowanceStatus, GivenAllowance},
};
use cairn_ledger::{
    class::Power,
    ids::{PublicKey, TransactionId},
    json::{self, Strictness},
    register::{Freeze, Handover, REASON, Series},
    terms::Subject,
};
use cairn_query::origin::{register_terms_in, terms_in};
use maud::{Markup, html};

use crate::{attestations, data, layout, passport, reader::Reader};

/// Acts of one series on the page of their subject.
const NEWEST: usize = 5;

/// A longer reason is cut. The page of its transaction has all of it.
const REASON_CHARS_MAX: usize = 200;

/// What a statement does.
pub(super) enum Act {
    Freeze(Freeze),
    /// The freeze of a recalled lot, or of a part of it.
    Recall(Freeze),
    Handover(Handover),
    /// The successor of the key that it is about.
    Replacement(PublicKey),
    /// With what is left of it after the last block.
    Allowance(Box<GivenAllowance>),
}

impl Act {
    /// `None` for any other statement.
    pub(super) fn of(reader: &Reader, statement: &Asset) -> Result<Option<Self>, ApiError> {
        let (Some(about), Some(text), true) =
            (statement.about, &statement.metadata, reader.has_registers())
        else {
            return Ok(None);
        };
        let metadata = json::parse(text.get().as_bytes(), Strictness::Lenient).ok();
        let (query, signing) = (reader.query(), terms_in(metadata.as_ref()));
        if let Some(successor) = signing.successor {
            return Ok(Some(Self::Replacement(successor)));
        } else if signing.allow.is_some() {
            let state =
                query.in_registry(|registry, view| registry.allowance(view, statement.id))?;
            let given = state.map(|it| GivenAllowance::at(it, reader.now_ms));
            return Ok(given.map(|it| Self::Allowance(Box::new(it))));
        }
        let terms = register_terms_in(metadata.as_ref());
        let Some(freeze) = terms.freeze else { return Ok(terms.custody.map(Self::Handover)) };
        // A linked ledger takes the freeze of an asset that has not arrived, from the authority of any class.
        let Subject::Asset(id) = about else { return Ok(Some(Self::Freeze(freeze))) };
        let standing = reader.standing(&id)?;
        let has_power = standing.rules.grants(Power::Freeze)
            && standing.class.is_some_and(|it| it.name == freeze.class)
            || !query.is_known(id, reader.height)?;
        let is_recall = freeze.frozen
            && (query.recall_of(&statement.id)?.is_some()
                || standing.frozen_by == Some(statement.id)
                    && passport::is_recalled_lot(reader, id)?);
        Ok(has_power.then_some(if is_recall { Self::Recall(freeze) } else { Self::Freeze(freeze) }))
    }

    pub(super) fn title(&self) -> &'static str {
        match self {
            Self::Freeze(Freeze { frozen: true, .. }) => "Frozen by the authority",
            Self::Freeze(_) => "Freeze ended",
            Self::Recall(_) => "Recalled by the authority",
            Self::Handover(_) => "Handed over",
            Self::Replacement(_) => "Key replaced",
            Self::Allowance(_) => "Allowance given",
        }
    }

    /// Who has done what, and why.
    pub(super) fn sentence(&self, reader: &Reader, statement: &Asset) -> Result<Markup, ApiError> {
        let Some(about) = statement.about else { return Ok(html! {}) };
        let subject = reader.subject(&about)?;
        Ok(match self {
            Self::Freeze(freeze) | Self::Recall(freeze) => html! {
                @let Freeze { class, number, frozen } = freeze;
                (authority(reader, class, &statement.issuers))
                @if matches!(self, Self::Recall(_)) { " recalled " } @else if *frozen { " froze " } @else { " ended the freeze of " } (subject)
                @let now = reader.query().freezes(class, about, reader.height)?;
                @if *frozen && !(now.frozen && now.number == *number) { ". " b { "This freeze has ended" } }
                ". " (reason(&statement.data, statement.erased.is_some()))
            },
            Self::Handover(Handover { custodian, owned_in, .. }) => html! {
                (reader.keys(&statement.issuers)) @if owned_in.is_some() { ", as the owner," } @else { ", as the custodian," }
                " handed " (subject) " over to the custodian " (reader.key(custodian)) ". Its owner stays the same."
            },
            Self::Replacement(successor) => html! {
                (subject) " was replaced by " (reader.key(successor)) ", which signs in its place from now on."
            },
            Self::Allowance(given) => allowance(reader, given)?,
        })
    }

    /// An item of a list of statements.
    pub(super) fn item(&self, reader: &Reader, statement: &Asset) -> Result<Markup, ApiError> {
        let Asset { id, data, erased, created, files, .. } = statement;
        Ok(html! {
            li.act {
                h3 { (self.title()) }
                p { (self.sentence(reader, statement)?) }
                @if matches!(self, Self::Handover(_)) && (data.is_some() || erased.is_some()) { (reader.data(id, data, erased.as_ref())) }
                (attestations::files(files))
                p.muted { (layout::time(created.time_ms)) " " (layout::transaction(id)) }
            }
        })
    }
}

fn allowance(reader: &Reader, given: &GivenAllowance) -> Result<Markup, ApiError> {
    let GivenAllowance { owner, spender, allow, left, status, .. } = given;
    let shares = |asset: TransactionId, amount: u64| -> Result<Markup, ApiError> {
        let amount = layout::amount(reader.decimals(&asset)?, amount);
        Ok(html! { (amount) "\u{a0}× " (reader.subject(&Subject::Asset(asset))?) })
    };
    Ok(html! {
        (reader.key(owner)) " allowed " (reader.key(spender)) " to transfer " (shares(allow.asset, allow.amount)?) " until " (layout::time(allow.until))
        @if let Some(price) = allow.price { ", for " (shares(price.asset, price.amount)?) } ". "
        @if *status == AllowanceStatus::InForce { "Now " (layout::amount(reader.decimals(&allow.asset)?, left)) " of that is left." }
        @else { span.bad { "Now it is " (status.words()) "." } }
    })
}

/// The subject of a sentence about an act of an authority.
pub(super) fn authority(reader: &Reader, class: &str, signers: &[String]) -> Markup {
    html! { "The authority of " (layout::class(class)) ", " (reader.keys(signers)) "," }
}

/// The sentence with the reason in the data of a freeze, or in the metadata of a reassignment or a withdrawal.
pub(super) fn reason(content: &Raw, is_erased: bool) -> Markup {
    html! {
        @match data::member(content, REASON).and_then(|it| data::one_line(&it, REASON_CHARS_MAX)) {
            Some(text) => { "Reason: " q.reason { bdi { (text) } } }
            None => @if is_erased { "The reason was erased." },
        }
    }
}

/// By whom and when.
pub(super) fn source(
    reader: &Reader,
    signers: &[String],
    time_ms: u64,
    id: &TransactionId,
) -> Markup {
    html! { p.by { "By " (reader.keys(signers)) " on " (layout::time(time_ms)) " " (layout::transaction(id)) } }
}

/// The classes that may have frozen a key: those of the `held` assets, and those that the search index finds. The
/// flag says whether the search has found all.
pub(super) fn freezing_classes(
    reader: &Reader,
    key: PublicKey,
    held: impl Iterator<Item = TransactionId>,
) -> Result<(BTreeSet<String>, bool), ApiError> {
    if !reader.has_registers() {
        return Ok((BTreeSet::new(), true));
    }
    let found = Prominent::find_by(r#"metadata."$cairn".freeze.class"#, String::clone, |search| {
        attestations::in_force(reader, Subject::Key(key), &search, |row| {
            let stored = StoredTransaction::read(reader.query(), row.place, row.body.as_ref())?;
            Ok(stored.register.freeze.map(|it| it.class).unwrap_or_default())
        })
    })?;
    let mut classes: BTreeSet<_> = found.statements().cloned().collect();
    for asset in held {
        if reader.rules(&asset)?.grants(Power::Freeze) {
            classes.extend(reader.standing(&asset)?.class.map(|it| it.name));
        }
    }
    Ok((classes, found.is_complete))
}

/// The newest acts of each series, from the state, so that no number of other statements hides them.
pub(super) fn newest<'s>(
    reader: &Reader,
    all: impl IntoIterator<Item = Series<'s>>,
) -> Result<Vec<TransactionId>, ApiError> {
    let query = reader.query();
    let mut found = Vec::new();
    for series in all {
        let last = query.last_series_entry(series, reader.height)?.map_or(0, |it| it.number);
        for number in (1..=last).rev().take(NEWEST) {
            found.extend(query.series_entry(series, number, reader.height)?);
        }
    }
    found.sort_by_key(|it| std::cmp::Reverse((it.place.height, it.place.index)));
    Ok(found.into_iter().map(|it| it.id).collect())
}

/// The part of a page with the [`newest`] acts. Empty without any.
pub(super) fn section(reader: &Reader, acts: &[TransactionId]) -> Result<Markup, ApiError> {
    let item = |id| match reader.created(id) {
        Err(ApiError::Pruned(_)) => Ok(
            html! { li.act { p { (layout::transaction(id)) " is in a block that this node has pruned." } } },
        ),
        Err(ApiError::NotFound) if !reader.shows(id)? => {
            Ok(html! { li.act { p { (layout::transaction(id)) " is not shown." } } })
        }
        found => {
            let statement = found?;
            Act::of(reader, &statement)?.map_or(Ok(html! {}), |it| it.item(reader, &statement))
        }
    };
    Ok(html! {
        @if !acts.is_empty() {
            h2 { "Freezes and handovers" }
            p.muted { "The validators have checked that their signers had the right. The newest is first." }
            ul.statements.acts { @for id in acts { (item(id)?) } }
        }
    })
}
