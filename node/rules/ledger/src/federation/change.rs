//! The changes that an election can make: it adds, changes or removes one validator.
//!
//! * A field that an election leaves out stays as it is.
//! * A change that concerns a third of the voting power or more is refused: if the new or changed
//!   validator does not run, the others still are a quorum.
//! * From protocol 3 on a change may always concern a power of 1. Otherwise a federation with a total
//!   power of 2 could never change. With a total of 3 or less, every member has to vote for it.

use std::{collections::BTreeMap, sync::Arc};

use super::{Federation, Member, ValidatorDetails};
use crate::{
    genesis::Validator,
    quorum::reaches_thirds,
    refusal::Refusal,
    transaction::{Parsed, Proposal},
};

/// Maximum length of an address, in bytes: a DNS name and a port.
pub(super) const ADDRESS_BYTES_MAX: usize = 260;

/// A field of a validator that an election changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The name of the field in the API.
    pub field: &'static str,
    /// Its value now; empty if it has none.
    pub before: String,
    /// Its value after the election.
    pub after: String,
}

impl Member {
    /// The fields that differ from those of the validator as it is, if it exists.
    pub fn differences(&self, before: Option<&Self>) -> Vec<Difference> {
        const FIELDS: [&str; 4] = ["power", "consensus_key", "member_key", "address"];
        let old_values = before.map(Self::field_values).unwrap_or_default();
        let mut differences = Vec::new();
        for ((field, before), after) in FIELDS.into_iter().zip(old_values).zip(self.field_values())
        {
            if before != after {
                differences.push(Difference { field, before, after });
            }
        }
        differences
    }

    fn field_values(&self) -> [String; 4] {
        let Validator { power, consensus_key, member_key, .. } = &self.validator;
        [power.to_string(), consensus_key.to_string(), member_key.to_string(), self.address.clone()]
    }
}

impl Federation {
    /// The validator as it would be after an election, with the power 0 if the election removes it.
    ///
    /// # Errors
    /// When the change is not possible.
    pub fn change(&self, election: &Parsed) -> Result<Member, Refusal> {
        if self.protocol.binds_governance_to_chain() {
            self.check_chain(election.named_chain())?;
        }
        let change = self.read_change(election).map_err(Refusal::ElectionChange)?;
        self.with_change(&change)?;
        Ok(change)
    }

    /// Reads the proposal of an election, and takes the fields that it leaves out from the current validator.
    fn read_change(&self, election: &Parsed) -> Result<Member, String> {
        let Proposal { consensus_key, power, name, member_key, address } = election.proposal()?;
        let current = self.members().find(|member| match &name {
            Some(name) => member.validator.name == *name,
            None => member.validator.consensus_key == consensus_key,
        });
        let Some(mut member) = current else {
            let name = name.ok_or(
                "no validator has that public_key: a new one also needs `name`, `member_key` and `address` in the metadata",
            )?;
            let member_key = member_key.ok_or_else(|| {
                format!("{name} is new: its `member_key` belongs in the metadata")
            })?;
            let address = address
                .ok_or_else(|| format!("{name} is new: its `address` belongs in the metadata"))?;
            check_address(&address)?;
            let validator = Validator { name, consensus_key, member_key, power };
            return Ok(Member { validator, address });
        };
        member.validator.power = power;
        // All removals of a validator are equal, whatever else they say.
        if power == 0 && self.protocol.counts_votes_by_change() {
            return Ok(member);
        }
        member.validator.consensus_key = consensus_key;
        if let Some(member_key) = member_key {
            member.validator.member_key = member_key;
        }
        if let Some(address) = address {
            check_address(&address)?;
            member.address = address;
        }
        Ok(member)
    }

    /// The record with one validator added, changed or removed.
    pub(super) fn with_change(&self, change: &Member) -> Result<Self, Refusal> {
        let refuse = |why: &str| Err(Refusal::ElectionChange(why.to_owned()));
        let new = &change.validator;
        let is_removal = new.power == 0;
        let mut validators = self.set.validators().to_vec();
        let mut details = self.details.clone();
        let mut left = None;
        // The validators are sorted by name, and the details are in their order.
        let old = match validators.binary_search_by(|validator| validator.name.cmp(&new.name)) {
            Err(_) if is_removal => return refuse("there is no such validator to remove"),
            Err(index) => {
                validators.insert(index, new.clone());
                let address = change.address.clone();
                details.insert(index, ValidatorDetails { address, ..ValidatorDetails::default() });
                None
            }
            Ok(index) if is_removal => {
                let address = details.remove(index).address;
                left = Some(Member { validator: validators.remove(index), address });
                Some(&self.set.validators()[index])
            }
            Ok(index) => {
                validators[index] = new.clone();
                details[index].address.clone_from(&change.address);
                Some(&self.set.validators()[index])
            }
        };
        if validators.is_empty() {
            return refuse("the last validator cannot be removed");
        }
        let set = self.set.with(validators).map_err(Refusal::ElectionChange)?;

        let keeps_key = old.is_some_and(|old| old.consensus_key == new.consensus_key);
        if !is_removal && !keeps_key && self.is_retired(&new.consensus_key) {
            return refuse("the consensus key was replaced once: make a new one");
        }
        let concerned = concerned_power(old, new);
        // The larger total is the one that includes the concerned power: after an addition, and before a removal.
        let total = self.set.total_power().max(set.total_power());
        let is_smallest = concerned == 1 && self.protocol.allows_smallest_change();
        if reaches_thirds(concerned, total, 1) && !is_smallest {
            return Err(Refusal::PowerChange);
        }

        let mut next = Self {
            set: Arc::new(set),
            details,
            elections: Vec::new(),
            proposals_restored: BTreeMap::new(),
            left,
            ..self.clone()
        };
        if let Some(old) = old
            && (is_removal || !keeps_key)
        {
            next.retire(old.consensus_key);
        }
        Ok(next)
    }
}

/// The power that may not vote after a change, if the new validator or its new machine does not run.
fn concerned_power(old: Option<&Validator>, new: &Validator) -> u64 {
    let Some(old) = old else { return new.power };
    let keeps_keys = old.consensus_key == new.consensus_key && old.member_key == new.member_key;
    if keeps_keys { old.power.abs_diff(new.power) } else { old.power.max(new.power) }
}

fn check_address(address: &str) -> Result<(), String> {
    if address.len() <= ADDRESS_BYTES_MAX
        && let Some((host, port)) = address.rsplit_once(':')
        && !host.is_empty()
        && host.chars().all(|character| character.is_ascii_graphic())
        && port.parse::<u16>().is_ok_and(|port| port > 0)
    {
        return Ok(());
    }
    Err("`address` in the metadata is not host:port".to_owned())
}
