//! The rules of a register in words: the authority of a class, and its other rules.

use cairn_api::reads::owners::Owners;
use cairn_ledger::{
    class::{Authority, Class, Comparison, Power, Receivers, RegisterRules, UniqueField},
    ids::PublicKey,
};
use maud::{Markup, html};

use crate::{data, layout, reader::Reader};

/// Who must sign, and what they may do.
pub(super) fn authority(reader: &Reader, authority: &Authority) -> Markup {
    let keys = authority.keys.iter().map(|it| Owners::Key { public_key: it.to_string() });
    let signers = Owners::Joint { threshold: authority.needed(), subconditions: keys.collect() };
    html! {
        @if authority.may.is_empty() { "It has no power." }
        @else {
            @if let [only] = &authority.keys[..] { (reader.key(only)) }
            @else { (layout::owners_with(&signers, &|key| reader.key(&key), usize::MAX)) }
            " may, without the consent of the owner:"
            ul.powers { @for it in &authority.may { li { (power(*it)) } } }
        }
        @if !authority.dropped.is_empty() {
            div { "It has given up for ever: " (Vec::from_iter(authority.dropped.iter().map(|it| it.name())).join(", ")) "." }
        }
    }
}

fn power(power: Power) -> &'static str {
    match power {
        Power::Freeze => "freeze an asset or a key, so that nothing is transferred",
        Power::Reassign => "reassign an asset to another owner",
        Power::Withdraw => "withdraw an asset from circulation",
        other => other.name(),
    }
}

/// The entries of a description list, for the rules that a class has.
pub(super) fn rules(reader: &Reader, class: &Class, rules: &RegisterRules) -> Markup {
    html! {
        @if let Some(it) = &rules.authority {
            dt { "Authority" }
            dd {
                (authority(reader, it))
                small {
                    "The administrators can replace its keys" @if reader.has_living_registers() { " with its consent, and so can a vote of the members" }
                    ". It has no power over assets that were created before it got that power" @if rules.records && reader.has_living_registers() { ", unless their owners accept that" } "."
                }
            }
        }
        @if rules.records {
            dt { "Records" }
            dd { @if rules.editors.is_some() { "An editor of a record" } @else { "The owner of an asset" } " can update its data, or delete it. The history has every revision." }
        }
        @if let Some(it) = &rules.editors { (editors(reader, &it.all(class))) }
        @if !rules.decimals.is_zero() {
            dt { "Amounts" }
            dd { "They have " (layout::count(rules.decimals.0, "decimal place", "decimal places")) ". The smallest is " (rules.decimals.text(1)) "." }
        }
        @if let Some(path) = &rules.expires_field {
            dt { "Expiry" } dd { "An asset is valid until the day or time in " (field(path)) ". After that it cannot get another owner." }
        }
        @if let Some(path) = &rules.conserved_field {
            dt { "Conserved" } dd { "The parts of a split together have at most the " (field(path)) " of what they are made from." }
        }
        @if rules.conserved_amounts {
            dt { "Conserved" } dd { "The parts of a split together have at most the amount of what they are made from." }
        }
        @match &rules.receivers {
            Receivers::Signing => { dt { "Receivers" } dd { "Nobody gets an asset without signing for it." } }
            Receivers::Attested(class) => { dt { "Receivers" } dd { "Only keys with a statement in force of " (layout::class(class)) "." } }
            _ => {}
        }
        @if rules.admits { dt { "Admissions" } dd { "Its statements about keys admit them as receivers of other classes." } }
        @if rules.custody { dt { "Custody" } dd { "An asset can have a custodian, who has it in care. That gives no right to transfer it." } }
    }
}

/// The entry of a description list with those who may revise a record.
pub(super) fn editors(reader: &Reader, keys: &[PublicKey]) -> Markup {
    html! {
        dt { "Editors" }
        dd { @if keys.is_empty() { "Nobody may edit." } @for key in keys { div { (reader.key(key)) } } }
    }
}

/// The unique fields of a class with this comparison.
pub(super) fn unique(fields: &[String], compare: Comparison) -> Markup {
    html! {
        @for unique in fields.iter().map(|it| UniqueField::new(it, Some(compare))) {
            div {
                @for (at, path) in unique.paths().enumerate() { @if at > 0 { " together with " } (field(path)) }
                @if unique.is_optional() { ", if it is given" }
            }
        }
        small {
            @match compare {
                Comparison::Exact => "Values are compared character by character.",
                Comparison::Compact => "Values that differ only in case, spaces, kinds of hyphens or invisible characters count as one.",
                _ => {
                    "Values that differ only in case, invisible characters, or the kind and number of spaces count as one"
                    @if compare == Comparison::Looks2 { ", and so do all kinds of hyphens" } ". A B and AB differ."
                }
            }
        }
    }
}

fn field(path: &str) -> Markup {
    html! { code { bdi { (data::visible(path)) } } }
}
