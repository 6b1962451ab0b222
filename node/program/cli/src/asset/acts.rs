//! Names what a transaction does in a register. Only its terms count: anybody can write any data.

use std::collections::BTreeSet;

use cairn_base::exit::Failure;
use cairn_client::{
    Power, PublicKey, Query, TransactionId,
    api::RegisterChange,
    ledger::register::{REASON, RegisterTerms},
};
use cairn_tables::json::Json;

use crate::context::{
    client::{Client, failure, json_of, text},
    pages::Item,
    scales::has_registers,
};

/// An act of the authority, a later revision of a record, or a handover.
pub(crate) struct Deed {
    change: RegisterChange,
    /// One word for it.
    pub(crate) name: &'static str,
}

/// The terms of a register in a transaction or a statement; `None` if they are malformed.
pub(crate) fn terms(of: &Json) -> Option<RegisterTerms> {
    match &of["metadata"]["$cairn"] {
        Json::Null => Some(RegisterTerms::default()),
        terms => serde_json::from_str(&terms.to_string()).ok(),
    }
}

/// Why the authority has acted, in quotes. `None` for any other transaction, and after an erasure.
pub(crate) fn reason(transaction: &Json) -> Option<String> {
    let reason = match terms(transaction)? {
        RegisterTerms { authority: Some(_), .. } => &transaction["metadata"][REASON],
        RegisterTerms { freeze: Some(_), .. } => &transaction["asset"]["data"][REASON],
        _ => return None,
    };
    (!reason.is_null()).then(|| reason.to_string())
}

/// A committed transaction, for a remark about it. It is null if it cannot be read, as after pruning.
pub(crate) fn fetch(client: &Client, id: &TransactionId) -> Json {
    client.transaction(id).ok().and_then(|it| Json::parse(it.bytes()).ok()).unwrap_or_default()
}

/// The ids of the statements that their terms give an effect, such as freezes. The list of statements has no terms.
pub(crate) struct Numbered(BTreeSet<String>);

impl Numbered {
    /// Reads the first `most` of them.
    pub(crate) fn among(client: &Client, query: &Query, most: usize) -> Result<Self, Failure> {
        if !has_registers(client.library())? {
            return Ok(Self(BTreeSet::new()));
        }
        let fields = ["freeze.number", "custody.number", "successor", "allow.amount"];
        let filter = &fields.map(|it| format!(r#"exists metadata."$cairn".{it}"#)).join(" or ");
        let pages =
            client.library().pages::<Item>("/api/v2/statements", query.clone().filter(filter));
        let ids = pages.items().take(most).map(|it| it.map(|it| text(&json_of(&it)["id"])));
        ids.collect::<Result<_, _>>().map(Self).map_err(failure)
    }

    /// Adds that term to such a statement, as an event has it. Returns false for any other.
    pub(crate) fn complete(&self, client: &Client, statement: &mut Json) -> bool {
        let id = text(&statement["id"]);
        let Some(id) = self.0.get(&id).and_then(|it| it.parse().ok()) else { return false };
        let terms = &fetch(client, &id)["metadata"]["$cairn"];
        for name in ["freeze", "custody", "successor", "allow"]
            .into_iter()
            .filter(|it| !terms[*it].is_null())
        {
            statement.set(name, terms[name].clone());
        }
        true
    }
}

impl Deed {
    /// That of a transaction, or of an item with its metadata.
    pub(crate) fn of(transaction: &Json) -> Option<Self> {
        let retires = !transaction["metadata"]["$cairn"]["retire"].is_null();
        Self::new(RegisterChange::of(terms(transaction)?, None), retires)
    }

    /// That of an event, or of a statement after [`Numbered::complete`].
    pub(crate) fn of_event(event: &Json) -> Option<Self> {
        Self::new(serde_json::from_str(&event.to_string()).ok()?, event["action"] == "retire")
    }

    fn new(change: RegisterChange, retires: bool) -> Option<Self> {
        let name = match &change {
            RegisterChange { authority: Some(it), .. } if it.act == Power::Withdraw => "withdraw",
            RegisterChange { authority: Some(_), .. } => "reassign",
            RegisterChange { freeze: Some(it), .. } if it.frozen => "freeze",
            RegisterChange { freeze: Some(_), .. } => "unfreeze",
            RegisterChange { custody: Some(_), .. } => "handover",
            RegisterChange { revision: Some(2..), .. } if retires => "delete",
            RegisterChange { revision: Some(2..), .. } => "update",
            _ => return None,
        };
        Some(Self { change, name })
    }

    /// Whether the authority signs it, and so gives a reason.
    pub(crate) fn is_of_authority(&self) -> bool {
        self.change.authority.is_some() || self.change.freeze.is_some()
    }

    /// A phrase that says who acts. `keys` shows keys.
    pub(crate) fn described(&self, keys: fn(&[PublicKey]) -> String) -> String {
        let RegisterChange { authority, freeze, custody, revision, .. } = &self.change;
        let name = self.name;
        let number = revision.unwrap_or_default();
        match (authority, freeze, custody) {
            (Some(act), ..) => {
                let deletion =
                    revision.map(|it| format!(", and deletes the record as revision {it}"));
                format!(
                    "the authority {name}s from {}{}",
                    keys(&act.from),
                    deletion.unwrap_or_default()
                )
            }
            (_, Some(freeze), _) => {
                let what = if freeze.frozen { "freeze" } else { "end of a freeze" };
                format!("{what} by the authority of class {}", freeze.class)
            }
            (.., Some(handover)) => {
                format!("handover to the custodian {}", keys(&[handover.custodian]))
            }
            _ if name == "delete" => format!("deletion of the record, as revision {number}"),
            _ => format!("update of the record to revision {number}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_terms_make_a_statement_a_freeze() {
        let freeze = json!({ "freeze": { "class": "kwh", "number": 1, "frozen": true } });
        let real = json!({ "metadata": { "$cairn": freeze } });
        let imitation = json!({ "data": { "$cairn": freeze }, "metadata": freeze });
        let names = [real, imitation].map(|it| Deed::of(&it.into()).map(|it| it.name));
        assert_eq!(names, [Some("freeze"), None]);
    }
}
