//! The rules for transactions that are exempt from erasure.
//!
//! Declarations, elections, registrations of keys and upgrades are not erased, because the rules read their data. So
//! from protocol 4 on they may have only the fields that the rules need, which leaves less room for personal data. For
//! the same reason only a member of the federation may write a CREATE that looks like a registration or an upgrade.
//!
//! A declaration of notices can be erased all the same, and so can a registration or an upgrade whose block has not
//! changed the federation (`erasure/coverage.rs`). The checks here make no exception for them.
//!
//! Refusals are recorded, so they quote nothing of the transaction.

use super::{Checker, SIGNERS, View, spent_outputs};
use crate::{
    json::Value,
    refusal::{Refusal, SchemaFault},
    registry::Kind,
    transaction::{Parsed, RESERVED, Registration},
    upgrade::Upgrade,
};

/// The greatest length of `seed` and `node_id` in an election. BigchainDB has a UUID and 40 digits there.
const LABEL_BYTES_MAX: usize = 64;

/// The refusal of text in a transaction of this `kind`, beyond the `allowed` fields.
fn free_form_refusal(kind: &str, allowed: &str) -> Refusal {
    let message = format!("{kind} can never be erased, so it may have only {allowed}");
    Refusal::Schema { fault: SchemaFault::Value, message }
}

/// Whether each member of the metadata, except the reserved one, is allowed, and it names no files.
fn has_only_metadata(transaction: &Parsed, is_allowed: impl Fn(&str, &Value<'_>) -> bool) -> bool {
    let value = transaction.value();
    let members = value.get("metadata").and_then(Value::as_object).unwrap_or_default();
    transaction.terms().is_none_or(|terms| terms.files.is_empty())
        && members.iter().all(|(name, value)| name == RESERVED || is_allowed(name, value))
}

/// Whether a field of the metadata is a height. It is allowed so that a second attempt with the same data can have
/// another id than the first.
fn is_height(name: &str, value: &Value<'_>) -> bool {
    name == "height" && matches!(value, Value::Number(digits) if digits.parse::<u64>().is_ok())
}

pub(super) fn check_declaration(declaration: &Parsed) -> Result<(), Refusal> {
    if has_only_metadata(declaration, is_height) {
        return Ok(());
    }
    let allowed = "`height` and `$cairn` in its metadata, without `files`";
    Err(free_form_refusal("a declaration", allowed))
}

/// Whether a value is one word, such as a name, a key or an address.
fn is_label(value: &Value<'_>) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:[]".contains(&byte);
    value.as_str().is_some_and(|text| text.bytes().all(is_plain))
}

fn is_short_label(value: &Value<'_>) -> bool {
    is_label(value) && value.as_str().is_some_and(|text| text.len() <= LABEL_BYTES_MAX)
}

pub(super) fn check_election(election: &Parsed) -> Result<(), Refusal> {
    let value = election.value();
    let data = value.get("asset").and_then(|asset| asset.get("data"));
    let has_short_labels = ["seed", "node_id"]
        .into_iter()
        .all(|name| data.and_then(|data| data.get(name)).is_none_or(is_short_label));
    let is_allowed = |name: &str, value: &Value<'_>| {
        ["name", "member_key", "address", "chain_id"].contains(&name) && is_label(value)
    };
    if has_short_labels && has_only_metadata(election, is_allowed) {
        return Ok(());
    }
    let allowed = "`name`, `member_key`, `address` and `chain_id` in its metadata, and one word of at most 64 letters and digits as `seed` and as `node_id`";
    Err(free_form_refusal("an election", allowed))
}

impl Checker<'_, '_> {
    /// Checks a CREATE that may be the registration of a key, or an upgrade.
    pub(super) fn check_governance(&self, transaction: &Parsed) -> Result<(), Refusal> {
        let registration = Registration::from_transaction(transaction);
        let upgrade = Upgrade::from_transaction(transaction);
        // Only protocol 1 has no record of the federation, and it has neither registrations nor this check.
        let Some(federation) = self.electorate.record() else { return Ok(()) };
        if registration.is_none() && upgrade.is_none() {
            return Ok(());
        }
        let set = federation.set();
        let signer = self.signing_member(transaction);
        let member = set.validators().iter().find(|validator| Some(validator.member_key) == signer);
        let Some(member) = member else {
            return Err(Refusal::ElectionChange(format!(
                "`asset.data` has the form of a key's registration or of an upgrade, so `{SIGNERS}` must be the member key of one validator"
            )));
        };
        let is_own_registration = |registration: Registration| {
            registration.is_bound_in_data && registration.validator == member.name
        };
        // `Upgrade::check` ignores surplus consents, which could hold any text. So their number is compared too.
        let has_all_consents = |upgrade: Upgrade| {
            upgrade.consents.len() == set.validators().len() && upgrade.check(set).is_ok()
        };
        if !registration.is_none_or(is_own_registration) || !upgrade.is_none_or(has_all_consents) {
            let why = "a registration must name the signer's validator, the chain and the key that it replaces, and an upgrade needs the consent of each validator";
            return Err(Refusal::ElectionChange(why.to_owned()));
        }
        let is_allowed = |name: &str, value: &Value<'_>| {
            is_height(name, value) || (name == "recovery" && matches!(value, Value::Bool(true)))
        };
        if has_only_metadata(transaction, is_allowed) {
            return Ok(());
        }
        let allowed = "`height` and `recovery` in its metadata";
        Err(free_form_refusal("a registration or an upgrade", allowed))
    }

    /// Checks that a VOTE spends *ballots*: the shares that an election gives to the members.
    ///
    /// A member's vote that comes after the election has ended passes too. The state no longer lists that election, so
    /// such a vote is recognized by its inputs: members spend them straight from the transaction that made them.
    /// That also lets a member spend any asset without a class straight from its CREATE. Such a VOTE counts for no
    /// election, and it can be erased like a TRANSFER.
    pub(super) fn check_ballots(&mut self, view: &View, vote: &Parsed) -> Result<(), Refusal> {
        let election = vote.asset();
        let electorate = self.electorate;
        let mut open_elections =
            electorate.record().into_iter().flat_map(|federation| federation.elections());
        if open_elections.any(|open| open.id == election) {
            return Ok(());
        }
        let mut owners = vote.inputs().iter().flat_map(|input| &input.owners_before);
        let is_late_vote = spent_outputs(vote).all(|spent| spent.transaction == election)
            && owners.all(|key| electorate.contains(key))
            && matches!(self.registry.kind(view, election), Kind::Plain);
        if is_late_vote {
            return Ok(());
        }
        let why = "a VOTE must spend ballots of an open election: send other shares by a TRANSFER";
        Err(Refusal::ElectionChange(why.to_owned()))
    }
}
