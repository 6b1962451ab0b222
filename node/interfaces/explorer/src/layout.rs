//! The frame of all pages, and what several pages show in the same way.

use cairn_api::{Api, pages::ApiError, reads::owners::Owners};
use cairn_api_types::{address::address_of, time::Zone};
use cairn_ledger::{
    class::Decimals,
    ids::{Height, PublicKey, TransactionId},
};
use maud::{DOCTYPE, Markup, html};

use crate::Page;

/// Most owners, outputs or inputs that are shown for one transaction.
pub(super) const PARTIES_MAX: usize = 8;

/// The whole document.
pub(super) fn frame(api: &Api, Page { title, height, content, asked, notice }: &Page) -> Markup {
    let chain = api.query.genesis().name();
    let status = api.status.borrow();
    let access = api.settings.access.settings();
    let person = cairn_api::pages::signed_in().map(|it| it.to_string());
    let has_keys = access.keys.is_some() || access.oidc.is_some();
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                title { (title) " · " (chain) }
                link rel="icon" href="/explorer/files/icon.svg";
                link rel="stylesheet" href="/explorer/files/style.css";
                script type="module" src="/explorer/files/script.js" {}
            }
            body data-person=[person.as_ref()] {
                a.skip href="#content" { "Skip to content" }
                header {
                    a.chain href="/explorer" { img src="/explorer/files/icon.svg" alt="" width="22" height="22"; (chain) }
                    form action="/explorer/search" role="search" {
                        input type="search" name="q" aria-label="Search the ledger" maxlength="4096"
                            placeholder="Search: words, number, id, field = value" value=(asked) autocomplete="off" spellcheck="false";
                    }
                    nav aria-label="Pages" {
                        a href="/explorer/assets" { "Assets" }
                        a href="/explorer/classes" { "Classes" }
                        a href="/explorer/transactions" { "Transactions" }
                        a href="/explorer/blocks" { "Blocks" }
                        a href="/explorer/federation" { "Federation" }
                        @if !status.ledger_links.is_empty() { a href="/explorer/links" { "Links" } }
                        a href="/explorer/verify" { "Verify" }
                        @if access.explorer_try { a href="/explorer/try" { "Try" } }
                        @if person.is_some() { (super::session::sign_out()) } @else if has_keys { a href="/explorer/sign-in" { "Sign in" } }
                        a href="/api/v2/docs/" { "API" }
                    }
                }
                main id="content" {
                    @if let Some(notice) = notice { p.notice #index { (notice) } }
                    (content)
                }
                footer {
                    "Answered by " b { (status.validator) } " at block " (height) ". "
                    "Other validators of the federation have the same ledger."
                }
            }
        }
    }
}

/// A page about a failure.
pub(super) fn failure(api: &Api, failure: &ApiError) -> Markup {
    let needs_key = matches!(failure, ApiError::Unauthorized(_) | ApiError::BadToken(_));
    let title = match failure {
        ApiError::NotFound | ApiError::Missing { .. } | ApiError::NotAnAsset { .. } => "Not found",
        ApiError::Pruned(_) => "Pruned history",
        _ if needs_key => "Sign in",
        _ => "That did not work",
    };
    let content = html! {
        h1 { (title) }
        @if needs_key {
            (super::session::form(matches!(failure, ApiError::BadToken(_))))
        } @else if matches!(failure, ApiError::NotFound | ApiError::Missing { .. }) {
            p { "This ledger has nothing at this address. If it was made a moment ago, try again." }
        } @else if let ApiError::NotAnAsset { id, asset } = failure {
            p { (transaction(id)) " is a transaction, not an asset. " a href={ "/explorer/assets/" (asset) } { "Show its asset" } }
        } @else {
            p { (failure.detail()) }
        }
    };
    frame(api, &Page::new(title, api.query.height(), content))
}

/// A time as people read it, in UTC.
pub(super) fn time(ms: u64) -> Markup {
    time_in(Zone::UTC, ms)
}

/// The same in any zone.
pub(super) fn time_in(zone: Zone, ms: u64) -> Markup {
    let time = zone.at(ms - ms % 1000);
    html! { time datetime=(time.to_string()) { (time.in_words()) } }
}

/// A link to a block.
pub(super) fn block(height: Height) -> Markup {
    html! { a href={ "/explorer/blocks/" (height) } { "block " (height) } }
}

/// A shortened id that links to its transaction.
pub(super) fn transaction(id: &TransactionId) -> Markup {
    let text = id.to_string();
    html! { a.id href={ "/explorer/transactions/" (text) } title=(text) { (short_id(id)) } }
}

/// The beginning and the end of an id. The search finds it by them.
pub(super) fn short_id(id: &TransactionId) -> String {
    format!("{}…{}", hex::encode(&id.0[..4]), hex::encode(&id.0[30..]))
}

/// A link to a class.
pub(super) fn class(name: &str) -> Markup {
    html! { a.tag href={ "/explorer/classes/" (name) } title="Class" { (name) } }
}

/// A number of shares, in the decimals of their class.
pub(super) fn amount(decimals: Decimals, shares: impl ToString) -> Markup {
    html! { b.amount { (grouped(&decimals.text(shares))) } }
}

/// A public key, shortened, with a mark of its own colour.
pub(super) fn key(key: &str) -> Markup {
    html! {
        a.key href={ "/explorer/keys/" (key) } title=(key) {
            (dot(key)) (shortened(key))
        }
    }
}

/// The whole address of a key on a line of its own. People know each other by it.
pub(super) fn address(key: &str) -> Markup {
    html! { @if let Ok(key) = key.parse::<PublicKey>() { code.address { (address_of(&key)) } } }
}

/// A mark in the colour of a key.
pub(super) fn dot(key: &str) -> Markup {
    html! { svg.dot viewBox="0 0 8 8" aria-hidden="true" { circle cx="4" cy="4" r="4" fill=(colour(key)) {} } }
}

/// Owners with all keys in full. Keys have only letters and digits, so nothing in it is escaped.
pub(super) fn owners_text(owners: &Owners) -> String {
    owners_with(owners, &|key| html! { (key) }, usize::MAX).into_string()
}

/// The owners of an output, and how many of them have to sign.
pub(super) fn owners_with(
    owners: &Owners,
    show_key: &dyn Fn(&str) -> Markup,
    most: usize,
) -> Markup {
    let (threshold, parts) = match owners {
        Owners::Key { public_key } => return show_key(public_key),
        Owners::Joint { threshold, subconditions } => (*threshold, subconditions),
    };
    let between = if threshold == parts.len() { " and " } else { ", " };
    html! {
        @if threshold == 1 { "any of " } @else if threshold < parts.len() { (threshold) " of " }
        @for (at, part) in parts.iter().take(most).enumerate() {
            @if at > 0 { (between) }
            @let shown = owners_with(part, show_key, most);
            @if part.is_joint() { "(" (shown) ")" } @else { (shown) }
        }
        @if parts.len() > most { " and " (parts.len() - most) " more" }
    }
}

/// A whole id or key, with a button that copies it.
pub(super) fn copied(text: &str) -> Markup {
    html! { p.whole { code { (text) } button type="button" data-copy=(text) hidden { "Copy" } } }
}

/// A number of things: `1 share`, `2 shares`.
pub(super) fn count(number: impl std::fmt::Display, one: &str, many: &str) -> String {
    let number = number.to_string();
    if number == "1" { format!("1 {one}") } else { format!("{} {many}", grouped(&number)) }
}

/// A number whose digits before the point are in groups of three.
pub(super) fn grouped(number: &str) -> String {
    let (digits, fraction) = number.split_at(number.find('.').unwrap_or(number.len()));
    let first = digits.len() % 3;
    let (head, rest) = digits.split_at_checked(first).unwrap_or((digits, ""));
    let mut text = head.to_owned();
    for (at, digit) in rest.chars().enumerate() {
        if at % 3 == 0 && !text.is_empty() {
            text.push('\u{202f}');
        }
        text.push(digit);
    }
    text + fraction
}

/// An amount in a table, whose line may break between its groups if it is long.
pub(super) fn breakable(decimals: Decimals, shares: impl ToString) -> Markup {
    let number = decimals.text(shares);
    let is_long = number.find('.').unwrap_or(number.len()) > 7 || number.len() > 12;
    html! {
        @for (at, group) in grouped(&number).split_inclusive('\u{202f}').enumerate() {
            @if at > 0 && is_long { wbr; }
            (group)
        }
    }
}

/// The beginning and the end of a key.
pub(super) fn shortened(text: &str) -> String {
    let letters: Vec<char> = text.chars().collect();
    match letters.len() {
        0..=14 => text.to_owned(),
        all => {
            let part = |range: std::ops::Range<usize>| letters[range].iter().collect::<String>();
            format!("{}…{}", part(0..6), part(all - 4..all))
        }
    }
}

/// The colour of a key, the same on every page.
pub(super) fn colour(key: &str) -> String {
    let hash =
        key.bytes().fold(7_u32, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
    let hash = hash.wrapping_mul(2_654_435_761) >> 16;
    // Neighbours among 18 hues and 3 tones are told apart.
    format!("hsl({} {}% {}%)", hash % 18 * 20, 50 + hash / 18 % 2 * 30, 40 + hash / 36 % 3 * 12)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_grouped_from_the_right() {
        let table = [
            ("1", "1"),
            ("999", "999"),
            ("1000", "1 000"),
            ("1000.5000", "1 000.5000"),
            ("1234567", "1 234 567"),
        ];
        for (digits, wanted) in table {
            assert_eq!(grouped(digits).replace('\u{202f}', " "), wanted);
        }
        assert_eq!(
            (count(1, "share", "shares"), count(0, "share", "shares")),
            ("1 share".into(), "0 shares".into())
        );
    }

    #[test]
    fn texts_of_any_length_are_shortened_between_characters() {
        assert_eq!(shortened("short"), "short");
        assert_eq!(shortened(&"ü".repeat(44)), "üüüüüü…üüüü");
    }
}
