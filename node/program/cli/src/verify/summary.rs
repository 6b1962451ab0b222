//! Says in words what a verified receipt proves: who gave what to whom.
//!
//! `node/rules/verifier/js/summary.mjs` has the same sentences for browsers, and `e2e/driver` compares both.

use std::collections::BTreeSet;

use cairn_client::ErrorCode;
use cairn_ledger::{
    json::Strictness,
    link::{Move, Payout},
    refusal::RecordedRefusal,
    terms::{ClassReference, Declares, File, Subject, Terms},
    transaction::parse,
};
use cairn_tables::json::Json;

use crate::{asset::required_signers, context::dates::utc};

type Row = (&'static str, String);

/// The transaction in a verified receipt.
pub(super) struct Content {
    transaction: Json,
    refusal: Option<ErrorCode>,
    /// Whether the metadata is left out, on a chain where it can have terms.
    pub(super) hides_terms: bool,
    pub(super) terms: Terms,
}

impl Content {
    pub(super) fn of(receipt: &Json) -> Self {
        let bytes = text(&receipt["transaction"]).as_bytes();
        let transaction = Json::parse(bytes).unwrap_or_default();
        let parsed = parse(bytes.into(), Strictness::Strict).ok();
        let terms = parsed.and_then(|parsed| parsed.terms().cloned());
        let refusal = receipt["outcome"]["refused"]["number"].as_u64().map(|number| {
            let number = number.try_into().unwrap_or(u16::MAX);
            ErrorCode::named(RecordedRefusal { number, text: String::new() }.code())
        });
        let hides_terms = !receipt["data_hash"].is_null() && receipt["format"].as_u64() > Some(2);
        Self { transaction, refusal, hides_terms, terms: terms.unwrap_or_default() }
    }

    /// The id of the asset.
    pub(super) fn asset(&self) -> String {
        let named = self.transaction["asset"]["id"].as_str();
        let named = named.unwrap_or_else(|| text(&self.transaction["id"]));
        self.terms.paid_asset().map_or_else(|| named.to_owned(), |asset| asset.to_string())
    }

    pub(super) fn rows(&self) -> Vec<Row> {
        if let Some(code) = &self.refusal {
            return self.refused(code);
        }
        if self.hides_terms {
            let hidden = "left out with the data: this receipt does not show a class, or whether shares \
                were paid, issued, retired, moved or put in escrow";
            return vec![("terms", hidden.to_owned())];
        }
        let mut rows = match text(&self.transaction["operation"]) {
            "CREATE" => self.created(),
            "TRANSFER" => self.transferred(),
            _ => Vec::new(),
        };
        rows.extend(self.terms.parents.iter().map(|parent| {
            ("made from", format!("asset {parent}, of which the group retired shares"))
        }));
        rows.extend(self.terms.group.map(|group| {
            let (size, hash) = (group.size, group.hash);
            ("group", format!("one of {size} transactions that were committed together, as {hash}"))
        }));
        rows.extend(self.terms.files.iter().map(|File { name, size, sha256 }| {
            ("attached", format!("{size} bytes with SHA-256 {sha256}, named {name}"))
        }));
        rows
    }

    fn refused(&self, code: &ErrorCode) -> Vec<Row> {
        let meaning = match (code, self.terms.until) {
            _ if self.transaction.is_null() => {
                "this receipt does not show which transaction was refused".to_owned()
            }
            (ErrorCode::Expired, Some(until)) => format!(
                "it expired at {}: this chain never committed it, with these or other signatures, and \
                 never will, unless a recovery takes blocks back",
                utc(until)
            ),
            (ErrorCode::TxDuplicate, _) => "it was committed before, and counts once".to_owned(),
            (ErrorCode::BodyDuplicate, _) => {
                "it was committed before with other signatures, and counts once".to_owned()
            }
            _ => "this attempt changed nothing; the receipt says nothing of other attempts"
                .to_owned(),
        };
        let mut rows = vec![("meaning", meaning)];
        if *code == ErrorCode::Expired && self.terms.group.is_some() {
            let limit =
                "it names a group, as anybody can: that group failed only if this is a true member";
            rows.push(("group", limit.to_owned()));
        }
        rows
    }

    /// The signer of an arrival or a refund is only its carrier.
    fn paid_out(&self, payout: &Payout) -> Vec<Row> {
        let Move { from, to, lock, home, asset, .. } = &payout.record;
        let step = match self.terms.arrival {
            Some(_) => (
                "arrived",
                format!("from chain {from}, where transaction {lock} locked the shares"),
            ),
            None => {
                ("refunded", format!("the shares that transaction {lock} locked for chain {to}"))
            }
        };
        let mut rows = vec![
            step,
            ("asset", format!("{asset} of chain {home}, which has its class and issuer")),
        ];
        rows.extend(self.outputs().map(|(at, output)| self.given(at, output, "")));
        rows
    }

    fn created(&self) -> Vec<Row> {
        if let Some(payout) = self.terms.arrival.as_ref().or(self.terms.refund.as_ref()) {
            return self.paid_out(payout);
        }
        let (terms, asset, data) = (&self.terms, self.asset(), &self.transaction["asset"]["data"]);
        let keys = keys(&self.transaction["inputs"].elements()[0]["owners_before"]);
        // Otherwise a threshold can name keys that have not signed.
        let all_signed = keys.len() == 1 || terms.class.is_some() || !terms.has_shares();
        let by = signers(&joined(&keys), all_signed);
        let stated = |about: String| {
            (
                "statement",
                format!("by {by} about {about}; a receipt does not show a later revocation"),
            )
        };
        let declared = |what: String| ("declared", format!("{what}, by {by}"));
        let mut rows = vec![match (terms.declares, terms.about) {
            (Some(Declares::Class), _) => declared(format!(
                "version {} of the class {}",
                data["version"],
                text(&data["name"])
            )),
            (Some(Declares::PolicyVote), _) => {
                declared(format!("a vote for policy {}", data["number"]))
            }
            (Some(Declares::Policy), _) => declared(format!("policy {}", data["number"])),
            (Some(Declares::Observer), _) => {
                let what = if data["action"] == "admit" { "admission" } else { "revocation" };
                declared(format!("the {what} of the observer {}", text(&data["public_key"])))
            }
            (Some(Declares::Erasure), _) => declared("an erasure".to_owned()),
            (Some(Declares::ErasureVote), _) => declared("a vote for an erasure".to_owned()),
            (Some(Declares::LinkVote), _) => declared(format!("a vote for {}", link_version(data))),
            (Some(Declares::Link | Declares::LinkProof), _) => {
                declared(link_version(&data["link"]))
            }
            (Some(Declares::Notices), _) => declared("notices for other ledgers".to_owned()),
            (Some(Declares::Delivery), _) => {
                declared("a delivery of notices from another ledger".to_owned())
            }
            (None, Some(Subject::Asset(id))) => stated(format!("asset {id}")),
            (None, Some(Subject::Key(key))) => stated(format!("key {key}")),
            (None, None) if terms.issue.is_some() => {
                ("issued", format!("more of asset {asset}, by {by}"))
            }
            (None, None) => ("created", format!("asset {asset}, by {by}")),
        }];
        if let Some(ClassReference { name, version, .. }) = &terms.class {
            rows.push((
                "class",
                format!("{name}, version {version}; an issuer of this class signed"),
            ));
        } else if terms.has_shares() {
            rows.push((
                "class",
                "no class: anybody can create an asset with the same data".to_owned(),
            ));
        }
        if terms.has_shares() {
            rows.extend(self.outputs().map(|(at, output)| self.given(at, output, "")));
        }
        rows
    }

    fn transferred(&self) -> Vec<Row> {
        let inputs = self.transaction["inputs"].elements().iter();
        let owners: BTreeSet<_> = inputs.map(|input| keys(&input["owners_before"])).collect();
        let from = joined(&owners.iter().flatten().copied().collect());
        // An output of several owners may need the signatures of only some.
        let by = signers(&from, owners.iter().all(|keys| keys.len() == 1));
        let lock_of = |at| self.terms.lock.as_ref().filter(|it| it.output == at);
        // A receipt lacks the amounts of inputs, so with several givers nothing is known to be change.
        let is_kept = |(at, output): (u32, &Json)| {
            owners.len() == 1
                && owners.contains(&keys(&output["public_keys"]))
                && self.terms.retire != Some(at)
                && lock_of(at).is_none()
                && self.terms.escrow.iter().all(|escrow| escrow.output != at)
        };
        let keeps_all = self.outputs().all(is_kept);
        let mut rows = vec![
            ("asset", self.asset()),
            ("class", "not shown: the receipt of the asset's id has class and issuer".to_owned()),
        ];
        rows.extend(self.outputs().map(|(at, output)| {
            let amount = text(&output["amount"]);
            if self.terms.retire == Some(at) {
                ("retired", format!("{amount} by {by}"))
            } else if let Some(lock) = lock_of(at) {
                let (to, chain, until) =
                    (required_signers(&output["condition"]["details"]), lock.to, utc(lock.until));
                let limit = "this receipt does not show whether they arrived or were refunded";
                (
                    "locked",
                    format!("{amount} by {by} for {to} on chain {chain} until {until}; {limit}"),
                )
            } else if keeps_all {
                ("kept", format!("{amount} by {from}, from own shares or from an escrow"))
            } else if is_kept((at, output)) {
                ("change", format!("{amount} back to {from}"))
            } else {
                self.given(at, output, &format!(" from {by}"))
            }
        }));
        rows
    }

    fn given(&self, at: u32, output: &Json, from: &str) -> Row {
        let amount = text(&output["amount"]);
        let Some(escrow) = self.terms.escrow.iter().find(|escrow| escrow.output == at) else {
            let to = required_signers(&output["condition"]["details"]);
            return ("given", format!("{amount}{from} to {to}"));
        };
        let (receiver, until) = (escrow.receiver.to_string(), utc(escrow.until));
        let other = keys(&output["public_keys"]).into_iter().find(|key| *key != receiver);
        let other = other.unwrap_or_default();
        ("in escrow", format!("{amount}{from} for {receiver} until {until}, then for {other}"))
    }

    fn outputs(&self) -> impl Iterator<Item = (u32, &Json)> {
        (0..).zip(self.transaction["outputs"].elements())
    }
}

fn link_version(link: &Json) -> String {
    let [name, chain, state] = ["name", "chain", "state"].map(|it| text(&link[it]));
    format!("version {} of the link {name} to chain {chain}, {state}", link["number"])
}

fn signers(keys: &str, all_signed: bool) -> String {
    if all_signed { keys.to_owned() } else { format!("some or all of {keys}") }
}

fn text(value: &Json) -> &str {
    value.as_str().unwrap_or_default()
}

fn keys(list: &Json) -> BTreeSet<&str> {
    list.elements().iter().map(text).collect()
}

fn joined(keys: &BTreeSet<&str>) -> String {
    Vec::from_iter(keys.iter().copied()).join(" and ")
}
