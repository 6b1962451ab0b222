//! The terms of a transaction in words. A co-signer reads them before signing.

use cairn_client::{Subject, terms_in};
use cairn_ledger::{
    motion::Motion,
    terms::{Declares, Escrow, Terms},
};
use cairn_tables::json::Json;

use crate::{
    asset::{
        acts::{self, Deed},
        signers_of,
    },
    class,
    context::{dates::utc, names},
};

/// The terms of a transaction; `None` if they are malformed.
pub(super) fn of(transaction: &Json) -> Option<Terms> {
    terms_in(&transaction["metadata"].to_string())
}

/// The terms that concern no single output.
pub(super) fn described(transaction: &Json) -> Vec<(&'static str, String)> {
    let Some(terms) = of(transaction) else {
        return vec![("warning", "the terms in `$cairn` cannot be read: do not sign".to_owned())];
    };
    let Terms {
        chain,
        until,
        group,
        class,
        issue,
        parents,
        about,
        declares,
        files,
        arrival,
        refund,
        successor,
        allow,
        allowance,
        lock: _,
        retire: _,
        escrow: _,
    } = terms;
    let about = about.map(|subject| match subject {
        Subject::Asset(id) => format!("about asset {id}"),
        Subject::Key(key) => format!("about the key {}", names::shown(&key)),
    });
    let declared = declares.map(|kind| match kind {
        Declares::Class => "a version of a class",
        Declares::PolicyVote => "a vote for a policy",
        Declares::Policy => "that a policy is in force",
        Declares::Observer => "the admission or revocation of an observer",
        Declares::Erasure => "an erasure, which cannot be undone",
        Declares::LinkVote => "a vote for a link to another ledger",
        Declares::Link => "that a version of a link is in force",
        Declares::LinkProof => "a change of validators, a recovery or a fork of a linked ledger",
        Declares::Notices => "facts for other ledgers",
        Declares::Delivery => "proven facts of a linked ledger",
        Declares::ErasureVote => "a vote for an erasure",
    });
    let single = [
        ("chain", chain.map(|it| it.to_string())),
        ("deadline", until.map(utc)),
        ("group", group.map(|it| format!("{}, member {} of {}", it.hash, it.index, it.size))),
        ("class", class.map(|it| format!("{}, version {}", it.name, it.version))),
        ("issues", issue.map(|it| format!("more of asset {it}"))),
        (
            "arrival",
            arrival.map(|it| format!("of move {} from chain {}", it.record.id(), it.record.from)),
        ),
        ("refund", refund.map(|it| format!("of move {}", it.record.id()))),
        ("statement", about),
        ("replaces", successor.map(|it| format!("that key by {}, for good", names::shown(&it)))),
        (
            "allows",
            allow.map(|it| {
                let price =
                    it.price.map(|it| format!(", for {} shares of asset {}", it.amount, it.asset));
                let limits =
                    format!("{} shares of asset {} until {}", it.amount, it.asset, utc(it.until));
                format!("that key to transfer {limits}{}", price.unwrap_or_default())
            }),
        ),
        (
            "allowance",
            allowance.map(|it| {
                format!(
                    "{}, use {}, signed by {} in the owner's place",
                    it.id,
                    it.number,
                    names::shown(&it.spender)
                )
            }),
        ),
        ("declares", declared.map(str::to_owned)),
        ("motion", motion(transaction)),
    ];
    let mut fields: Vec<_> =
        single.into_iter().filter_map(|(name, it)| Some((name, it?))).collect();
    if declares == Some(Declares::Class) {
        let definition = serde_json::from_str(&transaction["asset"]["data"].to_string());
        fields.extend(definition.iter().flat_map(class::described));
    }
    fields.extend(parents.iter().map(|parent| ("made from", parent.to_string())));
    fields.extend(
        files
            .iter()
            .map(|it| ("file", format!("{}, {} bytes, SHA-256 {}", it.name, it.size, it.sha256))),
    );
    fields
}

/// What it does in a register, and why.
pub(super) fn of_register(transaction: &Json) -> Vec<(&'static str, String)> {
    let Some(terms) = acts::terms(transaction) else {
        return vec![("warning", "the terms of a register cannot be read: do not sign".to_owned())];
    };
    let mut fields =
        Vec::from_iter(Deed::of(transaction).map(|it| ("action", it.described(names::all_shown))));
    fields.extend(acts::reason(transaction).map(|it| ("its reason", it)));
    fields.extend(terms.edit.as_ref().map(|it| {
        ("as editor", format!("of a record that stays with {}", names::all_shown(&it.from)))
    }));
    fields.extend(terms.accept.as_ref().map(|it| {
        let class = &it.class;
        let version = it.version;
        let powers = "whose editors, authority and rule of erasure then apply to this record";
        ("accepts", format!("version {version} of the class {class}, {powers}"))
    }));
    fields.extend(terms.unchanged.iter().map(|it| {
        ("only if", format!("record {} is still at revision {}", it.record, it.revision))
    }));
    fields
}

/// What a member votes for, or carries out, by signing.
fn motion(transaction: &Json) -> Option<String> {
    let term =
        Some(&transaction["metadata"]["$cairn"]["motion"]).filter(|it| **it != Json::Null)?;
    Some(match serde_json::from_str::<Motion>(&term.to_string()) {
        Ok(motion) => format!("to {motion}; a member's vote cannot be taken back"),
        Err(_) => "it cannot be read: do not sign".to_owned(),
    })
}

/// The line of an output, whose terms can matter more than its owners.
pub(super) fn output(
    terms: &Terms,
    index: u32,
    owners: &str,
    amount: &str,
) -> (&'static str, String) {
    if let Some(lock) = terms.lock.as_ref().filter(|lock| lock.output == index) {
        let chain = lock.to;
        let until = utc(lock.until);
        let refund = signers_of(&lock.refund);
        return (
            "moved",
            format!(
                "to {owners} on chain {chain}, amount {amount}; unless it arrives before {until}, to {refund}"
            ),
        );
    }
    match terms.escrow.iter().find(|escrow| escrow.output == index) {
        _ if terms.retire == Some(index) => ("retired", format!("amount {amount}, for ever")),
        Some(Escrow { receiver, until, .. }) => {
            let receiver = names::shown(receiver);
            let until = utc(*until);
            (
                "in escrow",
                format!(
                    "{owners}, amount {amount}: for {receiver} until {until}, then for the other"
                ),
            )
        }
        None => ("to", format!("{owners}, amount {amount}")),
    }
}
