//! The changes that an election can make: it adds, changes or removes one validator.
//!
//! * A field that an election leaves out stays as it is.
//! * A change that concerns a third of the voting power or more is refused: if the new or changed
//!   validator does not run, the others still are a quorum.
//! * From protocol 3 on a change may always concern a power of 1. Otherwise a federation with a total
//!   power of 2 could never change. With a total of 3 or less, every member has to vote for it.

use std::collections::BTreeMap;

use super::{Details, Federation, Member};
use crate::{genesis::Validator, quorum::reaches_thirds, refusal::Refusal, transaction::Parsed};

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
        let values = |Self { validator, address }: &Self| {
            let Validator { power, consensus_key, member_key, .. } = validator;
            [power.to_string(), consensus_key.to_string(), member_key.to_string(), address.clone()]
        };
        let fields = ["power", "consensus_key", "member_key", "address"].into_iter();
        let all = fields.zip(before.map(values).unwrap_or_default()).zip(values(self));
        let all = all.map(|((field, before), after)| Difference { field, before, after });
        all.filter(|it| it.before != it.after).collect()
    }
}

impl Federation {
    /// What an election would change.
    ///
    /// # Errors
    /// Why it cannot be done.
    pub fn change(&self, election: &Parsed) -> Result<Member, Refusal> {
        if self.protocol.binds_governance_to_chain() {
            self.check_chain(election.named_chain())?;
        }
        let change = self.proposed(election).map_err(Refusal::ElectionChange)?;
        self.with(&change)?;
        Ok(change)
    }

    fn proposed(&self, election: &Parsed) -> Result<Member, String> {
        let proposal = election.proposal()?;
        let members: Vec<_> = self.members().collect();
        let known = members.iter().find(|member| match &proposal.name {
            Some(name) => member.validator.name == *name,
            None => member.validator.consensus_key == proposal.consensus_key,
        });
        // All removals of a validator are equal, whatever else they say.
        if let Some(Member { validator, address }) = known
            && proposal.power == 0
            && self.protocol.counts_votes_by_change()
        {
            let validator = Validator { power: 0, ..validator.clone() };
            return Ok(Member { validator, address: address.clone() });
        }
        let name = proposal.name.or_else(|| known.map(|it| it.validator.name.clone()));
        let name = name.ok_or(
            "no validator has that public_key: a new one also needs `name`, `member_key` and `address` in the metadata",
        )?;
        let member_key = proposal.member_key.or_else(|| known.map(|it| it.validator.member_key));
        let member_key = member_key
            .ok_or_else(|| format!("{name} is new: its `member_key` belongs in the metadata"))?;
        let address = proposal.address.clone().or_else(|| known.map(|it| it.address.clone()));
        let address = address
            .ok_or_else(|| format!("{name} is new: its `address` belongs in the metadata"))?;
        if !is_host_port(&address) && (proposal.address.is_some() || known.is_none()) {
            return Err("`address` in the metadata is not host:port".to_owned());
        }
        let consensus_key = proposal.consensus_key;
        let power = proposal.power;
        Ok(Member { validator: Validator { name, consensus_key, member_key, power }, address })
    }

    /// The record with one validator added, changed or removed.
    pub(super) fn with(&self, change: &Member) -> Result<Self, Refusal> {
        let refused = |why: &str| Err(Refusal::ElectionChange(why.to_owned()));
        let Validator { name, consensus_key, member_key, power } = &change.validator;
        let mut members: Vec<_> = self.members().zip(self.details.clone()).collect();
        let at = members.iter().position(|(member, _)| member.validator.name == *name);
        let before = at.map(|at| members[at].0.validator.clone());
        let mut left = None;
        let details = |old: Details| Details { address: change.address.clone(), ..old };
        match at {
            None if *power == 0 => return refused("there is no such validator to remove"),
            None => members.push((change.clone(), details(Details::default()))),
            Some(at) if *power == 0 => left = Some(members.remove(at).0),
            Some(at) => members[at] = (change.clone(), details(members[at].1.clone())),
        }
        if members.is_empty() {
            return refused("the last validator cannot be removed");
        }
        members.sort_by(|(a, _), (b, _)| a.validator.name.cmp(&b.validator.name));
        let (members, details): (Vec<_>, Vec<_>) = members.into_iter().unzip();
        let set = self.set_of(members.into_iter().map(|it| it.validator).collect());
        let set = set.map_err(Refusal::ElectionChange)?;
        let old_key = before.as_ref().map(|it| it.consensus_key);
        if *power > 0 && old_key != Some(*consensus_key) && self.retired.contains(consensus_key) {
            return refused("the consensus key was replaced once: make a new one");
        }
        // The power that may not vote, if the new validator or its new machine does not run.
        let concerned = match &before {
            Some(old) if *power > 0 => match (old.consensus_key, old.member_key) {
                keys if keys == (*consensus_key, *member_key) => old.power.abs_diff(*power),
                _ => old.power.max(*power),
            },
            Some(old) => old.power,
            None => *power,
        };
        let total = self.set.total_power().max(set.total_power());
        let is_smallest = concerned == 1 && self.protocol.allows_smallest_change();
        if reaches_thirds(concerned, total, 1) && !is_smallest {
            return Err(Refusal::PowerChange);
        }
        let elections = Vec::new();
        let proposals_restored = BTreeMap::new();
        let mut next = Self { set, details, elections, proposals_restored, left, ..self.clone() };
        if let Some(old) = old_key.filter(|old| *power == 0 || old != consensus_key) {
            next.retire(old);
        }
        Ok(next)
    }
}

fn is_host_port(address: &str) -> bool {
    let parts = address.rsplit_once(':').filter(|_| address.len() <= ADDRESS_BYTES_MAX);
    parts.is_some_and(|(host, port)| {
        let is_host = !host.is_empty() && host.chars().all(|it| it.is_ascii_graphic());
        is_host && port.parse::<u16>().is_ok_and(|port| port > 0)
    })
}
