//! What transactions say about the validators: proposals of elections, and registrations of
//! consensus keys. They are read again from the bytes, because few transactions have them.
//!
//! A validator has two keys. Its *member key* signs transactions, such as elections and votes, and its *consensus key*
//! signs blocks. A *registration* is a CREATE by which the member key names a new consensus key. Its *binding* is
//! `chain_id` and `replaces`, which say on which chain, and in place of which key, it counts.

use super::{Operation, Parsed, free_form::asset_data, operation::proposed_key};
use crate::{
    ids::{ChainId, PublicKey},
    json::{self, Strictness, Value},
    upgrade::Upgrade,
};

/// The content of a `VALIDATOR_ELECTION`. BigchainDB's format has the consensus key and the power;
/// the rest is in the metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// The consensus key: `asset.data.public_key`.
    pub consensus_key: PublicKey,
    /// The voting power; 0 removes the validator.
    pub power: u64,
    /// `metadata.name`.
    pub name: Option<String>,
    /// `metadata.member_key`.
    pub member_key: Option<PublicKey>,
    /// `metadata.address`.
    pub address: Option<String>,
}

/// The content of a transaction that registers a consensus key.
pub(crate) struct Registration {
    /// The name of the validator.
    pub(crate) validator: String,
    /// The new consensus key.
    pub(crate) key: PublicKey,
    /// The chain for which it is meant.
    pub(crate) chain: Option<ChainId>,
    /// The consensus key that it replaces.
    pub(crate) replaces: Option<PublicKey>,
    /// Whether `chain` and `replaces` are in `asset.data`, as from protocol 3 on, or in the metadata.
    pub(crate) is_bound_in_data: bool,
    /// Whether its metadata has `recovery`: its member wants it only in a recovery.
    pub(crate) is_for_recovery: bool,
}

impl Registration {
    /// The registration in a transaction, if it has that form. Who signed it is not checked here.
    pub(crate) fn from_transaction(transaction: &Parsed) -> Option<Self> {
        // A transaction with `$cairn` is never a registration. Members sign the block of a recovery, with its
        // registrations, in advance. Terms depend on the state, which could refuse the transaction and so void that
        // block.
        if transaction.earliest_protocol().has_terms() {
            return None;
        }
        let transaction = transaction.value();
        let data = asset_data(&transaction)?;
        let metadata = transaction.get("metadata");
        // The data has exactly `validator` and `consensus_key`, or these two and the binding.
        let is_bound_in_data = match data.as_object()?.len() {
            2 => false,
            4 => true,
            _ => return None,
        };
        let binding = if is_bound_in_data { Some(data) } else { metadata };
        let registration = Self {
            validator: parse_member(data, "validator")?,
            key: parse_member(data, "consensus_key")?,
            chain: binding.and_then(|binding| parse_member(binding, "chain_id")),
            replaces: binding.and_then(|binding| parse_member(binding, "replaces")),
            is_bound_in_data,
            is_for_recovery: metadata.is_some_and(|metadata| metadata.get("recovery").is_some()),
        };
        if is_bound_in_data && (registration.chain.is_none() || registration.replaces.is_none()) {
            return None;
        }
        Some(registration)
    }
}

#[doc(hidden)]
impl Parsed {
    /// The content of a validator election.
    ///
    /// # Errors
    /// That it is no validator election, or which field of the metadata is invalid.
    pub fn proposal(&self) -> Result<Proposal, String> {
        // `proposed_key` relies on the shape that the parser checks only for this operation.
        if self.operation() != Operation::ValidatorElection {
            return Err("it is not a validator election".to_owned());
        }
        let transaction = self.value();
        let consensus_key = asset_data(&transaction).and_then(|data| proposed_key(data).ok());
        let consensus_key = consensus_key.ok_or("`asset.data.public_key` is missing")?;
        let metadata = transaction.get("metadata");
        let text = |name: &str| match metadata.and_then(|metadata| metadata.get(name)) {
            None => Ok(None),
            Some(value) => match value.as_str() {
                Some(text) => Ok(Some(text.to_owned())),
                None => Err(format!("`{name}` in the metadata is not a text")),
            },
        };
        let member_key = text("member_key")?.map(|key| key.parse());
        Ok(Proposal {
            consensus_key: PublicKey(consensus_key),
            // The parser has set the power of every validator election.
            power: self.proposed_power().unwrap_or_default(),
            name: text("name")?,
            member_key: member_key
                .transpose()
                .map_err(|_| "`member_key` in the metadata is not a public key")?,
            address: text("address")?,
        })
    }

    /// The chain that `metadata.chain_id` names.
    pub(crate) fn named_chain(&self) -> Option<ChainId> {
        parse_member(self.value().get("metadata")?, "chain_id")
    }

    /// The validator and the consensus key, when the transaction registers one: its `asset.data` is
    /// `{"validator": NAME, "consensus_key": KEY}`, from protocol 3 on with `chain_id` and `replaces`.
    /// Who signed it, and for which chain, is not checked here.
    pub fn registration(&self) -> Option<(String, PublicKey)> {
        let Registration { validator, key, .. } = Registration::from_transaction(self)?;
        Some((validator, key))
    }

    /// Whether it is a CREATE in the form of a registration, or of an upgrade of the protocol, whoever has signed it.
    pub(crate) fn has_governance_form(&self) -> bool {
        self.may_govern
            && self.operation() == Operation::Create
            && (self.registration().is_some() || Upgrade::from_transaction(self).is_some())
    }

    /// Parses its JSON again.
    pub(crate) fn value(&self) -> Value<'_> {
        json::parse(self.bytes(), Strictness::Lenient).expect("it was parsed before")
    }
}

fn parse_member<T: std::str::FromStr>(object: &Value<'_>, name: &str) -> Option<T> {
    object.get(name)?.as_str()?.parse().ok()
}
