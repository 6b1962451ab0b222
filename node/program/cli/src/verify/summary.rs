//! Says in words what a verified receipt proves: who gave what to whom.
//!
//! `node/rules/verifier/js/summary.mjs` has the same sentences for browsers, and `e2e/suites/driver` compares both.

use std::collections::BTreeSet;

use cairn_client::{ErrorCode, Power};
use cairn_ledger::{
    json::Strictness,
    link::{Move, Payout},
    refusal::RecordedRefusal,
    register::{Act, Freeze, Handover, REASON, RegisterTerms, Revision},
    terms::{ClassReference, Declares, File, Subject, Terms},
    transaction::parse,
};
use cairn_tables::json::Json;

use crate::{
    asset::required_signers,
    context::{dates::utc, scales},
};

type Row = (&'static str, String);

/// The transaction in a verified receipt.
pub(super) struct Content {
    transaction: Json,
    refusal: Option<ErrorCode>,
    /// Whether the metadata is left out, on a chain where it can have terms.
    pub(super) hides_terms: bool,
    /// Whether the chain can have classes, and so decimals.
    has_terms: bool,
    pub(super) terms: Terms,
    register: RegisterTerms,
}

impl Content {
    pub(super) fn of(receipt: &Json) -> Self {
        let bytes = text(&receipt["transaction"]).as_bytes();
        let transaction = Json::parse(bytes).unwrap_or_default();
        let parsed = parse(bytes.into(), Strictness::Strict).ok();
        let register =
            parsed.as_ref().and_then(|it| it.register_terms().cloned()).unwrap_or_default();
        let terms = parsed.and_then(|parsed| parsed.terms().cloned());
        let refusal = receipt["outcome"]["refused"]["number"].as_u64().map(|number| {
            let number = number.try_into().unwrap_or(u16::MAX);
            ErrorCode::named(RecordedRefusal { number, text: String::new() }.code())
        });
        let has_terms = receipt["format"].as_u64() > Some(2);
        let hides_terms = !receipt["data_hash"].is_null() && has_terms;
        Self {
            transaction,
            refusal,
            hides_terms,
            has_terms,
            terms: terms.unwrap_or_default(),
            register,
        }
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
            "TRANSFER" => match (&self.register.authority, &self.register.revision) {
                (Some(act), _) => self.taken(act),
                (None, Some(revision)) => self.revised(revision),
                (None, None) => self.transferred(),
            },
            _ => Vec::new(),
        };
        rows.extend(self.register.repays.map(|refund| {
            let limit = "as its signer says; this receipt does not show that payment";
            ("repays", format!("payment {}, {limit}", refund.payment))
        }));
        if self.terms.class.is_some() && self.terms.has_shares() {
            let limit = "a receipt does not show a later withdrawal, expiry or freeze";
            rows.push(("now", format!("not known: {limit}")));
        }
        rows.extend(scales::unit_row(&self.transaction).filter(|_| self.has_terms));
        rows.extend(self.terms.parents.iter().map(|parent| {
            ("made from", format!("asset {parent}, of which the group retired shares"))
        }));
        rows.extend(self.terms.group.map(|group| {
            let size = group.size;
            let hash = group.hash;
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
        let terms = &self.terms;
        let asset = self.asset();
        let data = &self.transaction["asset"]["data"];
        let keys = keys(&self.transaction["inputs"].elements()[0]["owners_before"]);
        // Otherwise a threshold can name keys that have not signed.
        let all_signed = keys.len() == 1 || terms.class.is_some() || !terms.has_shares();
        let by = signers(&joined(&keys), all_signed);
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
            (None, Some(Subject::Asset(id))) => self.stated(&format!("asset {id}"), &by),
            (None, Some(Subject::Key(key))) => self.stated(&format!("key {key}"), &by),
            (None, None) if terms.issue.is_some() => {
                ("issued", format!("more of asset {asset}, by {by}"))
            }
            (None, None) => ("created", format!("asset {asset}, by {by}")),
        }];
        rows.extend(self.register.freeze.as_ref().and_then(|_| reason(data)));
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

    /// Only its terms make a statement a replacement, an allowance, a freeze or a handover.
    fn stated(&self, about: &str, by: &str) -> Row {
        if let Some(successor) = self.terms.successor {
            return ("replaced", format!("{about} by {successor}, which signs in its place"));
        }
        if let Some(allow) = &self.terms.allow {
            let limits = format!(
                "{} shares of asset {} until {}",
                allow.amount,
                allow.asset,
                utc(allow.until)
            );
            return (
                "allowed",
                format!(
                    "{about} to transfer {limits}, by {by}; a receipt does not show a later end"
                ),
            );
        }
        match (&self.register.freeze, &self.register.custody) {
            (Some(Freeze { class, frozen, .. }), _) => (
                if *frozen { "frozen" } else { "unfrozen" },
                format!(
                    "{about}, by {by} as the authority of the class {class}; a receipt does not show a later change"
                ),
            ),
            (None, Some(Handover { custodian, .. })) => (
                "handed over",
                format!(
                    "{about} to the custodian {custodian}, by {by}; a receipt does not show a later handover"
                ),
            ),
            (None, None) => (
                "statement",
                format!("by {by} about {about}; a receipt does not show a later revocation"),
            ),
        }
    }

    /// The inputs of a reassignment or a withdrawal list the keys of the authority that have signed.
    fn taken(&self, Act { act, from }: &Act) -> Vec<Row> {
        let from = Vec::from_iter(from.iter().map(ToString::to_string));
        let from = joined(&from.iter().map(String::as_str).collect());
        let by = self.givers();
        let mut rows = vec![
            ("asset", self.asset()),
            ("authority", format!("{by} signed for the class, in place of the owner")),
        ];
        rows.extend(self.outputs().map(|(at, output)| {
            let amount = text(&output["amount"]);
            let to = required_signers(&output["condition"]["details"]);
            if self.terms.retire == Some(at) {
                ("withdrawn", format!("{amount} from {from}"))
            } else if *act == Power::Withdraw || joined(&keys(&output["public_keys"])) == from {
                ("left", format!("{amount} to {to}"))
            } else {
                ("reassigned", format!("{amount} from {from} to {to}"))
            }
        }));
        rows.extend(
            self.register
                .revision
                .as_ref()
                .map(|it| ("deleted", format!("the record, as revision {}", it.number))),
        );
        rows.extend(reason(&self.transaction["metadata"]));
        rows
    }

    fn revised(&self, Revision { number, class }: &Revision) -> Vec<Row> {
        let from = self.givers();
        let inputs = self.transaction["inputs"].elements();
        let by = signers(&from, inputs.iter().all(|it| keys(&it["owners_before"]).len() == 1));
        let what = format!("record {}, as revision {number}, by {by}", self.asset());
        let mut rows = vec![
            (if self.terms.retire.is_some() { "deleted" } else { "updated" }, what),
            ("class", format!("{}, version {}", class.name, class.version)),
        ];
        let owners = self.outputs().filter(|_| self.terms.retire.is_none());
        rows.extend(owners.map(|(at, output)| self.given(at, output, "")));
        rows
    }

    /// The keys of all inputs.
    fn givers(&self) -> String {
        let inputs = self.transaction["inputs"].elements().iter();
        joined(&inputs.flat_map(|input| keys(&input["owners_before"])).collect())
    }

    fn transferred(&self) -> Vec<Row> {
        let inputs = self.transaction["inputs"].elements().iter();
        let owners: BTreeSet<_> = inputs.map(|input| keys(&input["owners_before"])).collect();
        let from = self.givers();
        // An output of several owners may need the signatures of only some.
        let by = signers(&from, owners.iter().all(|keys| keys.len() == 1));
        let by = match &self.terms.allowance {
            Some(used) => {
                format!("{from}, for whom {} signed by allowance {}", used.spender, used.id)
            }
            None => by,
        };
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
                let to = required_signers(&output["condition"]["details"]);
                let chain = lock.to;
                let until = utc(lock.until);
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
        let receiver = escrow.receiver.to_string();
        let until = utc(escrow.until);
        let other = keys(&output["public_keys"]).into_iter().find(|key| *key != receiver);
        let other = other.unwrap_or_default();
        ("in escrow", format!("{amount}{from} for {receiver} until {until}, then for {other}"))
    }

    fn outputs(&self) -> impl Iterator<Item = (u32, &Json)> {
        (0..).zip(self.transaction["outputs"].elements())
    }
}

/// Why the authority has acted, in its own words.
fn reason(of: &Json) -> Option<Row> {
    of[REASON].as_str().map(|words| ("its reason", words.to_owned()))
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
