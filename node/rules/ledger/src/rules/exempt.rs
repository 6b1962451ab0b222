//! No erasure removes the data that the rules read. So from protocol 4 on, a transaction with such data has no room
//! for other text, and only a member writes in the forms of governance.
//!
//! Refusals are recorded, so they quote nothing of the transaction.

use super::{Checker, SIGNERS, View, spent};
use crate::{
    json::Value,
    refusal::{Refusal, SchemaFault},
    registry::Kind,
    transaction::{Parsed, RESERVED, Registration},
    upgrade::Upgrade,
};

/// The length of `seed` and `node_id` in an election. BigchainDB has a UUID and 40 digits there.
const LABEL_BYTES_MAX: usize = 64;

fn free_form(what: &str, allowed: &str) -> Refusal {
    let message = format!("{what} can never be erased, so it may have only {allowed}");
    Refusal::Schema { fault: SchemaFault::Value, message }
}

/// Whether each member of the metadata, except the reserved one, is allowed, and it names no files.
fn has_only(transaction: &Parsed, is_allowed: impl Fn(&str, &Value<'_>) -> bool) -> bool {
    let value = transaction.value();
    let members = value.get("metadata").and_then(Value::as_object).unwrap_or_default();
    transaction.terms().is_none_or(|terms| terms.files.is_empty())
        && members.iter().all(|(name, value)| name == RESERVED || is_allowed(name, value))
}

/// A height gives a later attempt another id.
fn is_height(name: &str, value: &Value<'_>) -> bool {
    name == "height" && matches!(value, Value::Number(digits) if digits.parse::<u64>().is_ok())
}

pub(super) fn check_declaration(declaration: &Parsed) -> Result<(), Refusal> {
    let refusal =
        || free_form("a declaration", "`height` and `$cairn` in its metadata, without `files`");
    has_only(declaration, is_height).then_some(()).ok_or_else(refusal)
}

pub(super) fn check_election(election: &Parsed) -> Result<(), Refusal> {
    let is_label = |value: &Value<'_>| {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:[]".contains(&byte);
        value.as_str().is_some_and(|text| text.bytes().all(is_plain))
    };
    let value = election.value();
    let labels = ["seed", "node_id"].map(|name| value.get("asset")?.get("data")?.get(name));
    let is_short = |it: &Value<'_>| it.as_str().is_some_and(|it| it.len() <= LABEL_BYTES_MAX);
    let is_known = |name: &str, value: &Value<'_>| {
        ["name", "member_key", "address", "chain_id"].contains(&name) && is_label(value)
    };
    if labels.into_iter().flatten().all(|it| is_label(it) && is_short(it))
        && has_only(election, is_known)
    {
        return Ok(());
    }
    let allowed = "`name`, `member_key`, `address` and `chain_id` in its metadata, and one word of at most 64 letters and digits as `seed` and as `node_id`";
    Err(free_form("an election", allowed))
}

impl Checker<'_, '_> {
    /// Checks a CREATE that may be the registration of a key, or an upgrade.
    pub(super) fn check_governance(&self, transaction: &Parsed) -> Result<(), Refusal> {
        let registration = Registration::of(transaction);
        let upgrade = Upgrade::of(transaction);
        let Some(record) = self.electorate.record() else { return Ok(()) };
        if registration.is_none() && upgrade.is_none() {
            return Ok(());
        }
        let set = record.set();
        let signer = self.signing_member(transaction);
        let Some(member) = set.validators().iter().find(|it| Some(it.member_key) == signer) else {
            return Err(Refusal::ElectionChange(format!(
                "`asset.data` has the form of a key's registration or of an upgrade, so `{SIGNERS}` must be the member key of one validator"
            )));
        };
        let is_own = |it: Registration| it.is_bound_in_data && it.validator == member.name;
        let is_agreed =
            |it: Upgrade| it.consents.len() == set.validators().len() && it.check(set).is_ok();
        if !registration.is_none_or(is_own) || !upgrade.is_none_or(is_agreed) {
            let why = "a registration must name the signer's validator, the chain and the key that it replaces, and an upgrade needs the consent of each validator";
            return Err(Refusal::ElectionChange(why.to_owned()));
        }
        let is_allowed = |name: &str, value: &Value<'_>| {
            is_height(name, value) || name == "recovery" && matches!(value, Value::Bool(true))
        };
        let refusal =
            || free_form("a registration or an upgrade", "`height` and `recovery` in its metadata");
        has_only(transaction, is_allowed).then_some(()).ok_or_else(refusal)
    }

    /// Checks that a VOTE spends ballots. The state forgets an election that has ended, so a member's vote that comes
    /// too late is known by its shape.
    pub(super) fn check_ballots(&mut self, view: &View, vote: &Parsed) -> Result<(), Refusal> {
        let election = vote.asset();
        let electorate = self.electorate;
        let mut open = electorate.record().into_iter().flat_map(|record| record.elections());
        let mut owners = vote.inputs().iter().flat_map(|input| &input.owners_before);
        if open.any(|it| it.id == election)
            || spent(vote).all(|it| it.transaction == election)
                && owners.all(|key| electorate.contains(key))
                && matches!(self.registry.kind(view, election), Kind::Plain)
        {
            return Ok(());
        }
        let why = "a VOTE must spend ballots of an open election: send other shares by a TRANSFER";
        Err(Refusal::ElectionChange(why.to_owned()))
    }
}
