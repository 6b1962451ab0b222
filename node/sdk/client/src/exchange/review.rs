//! Derives who gives and gets what in a group, and whether it can still be committed.

use std::collections::{BTreeMap, BTreeSet, btree_map::Entry};

use cairn_base::clock;
use cairn_ledger::transaction::{admit, group::leading};

use super::Group;
use crate::{
    Client, Condition, Error, Fault, Origin, OutputReference, PaymentError, PublicKey, Result,
    Sent, TermsError, TransactionId, Unspent, transfer::output_of,
};

/// A group with its effects. They follow from its members and from transactions whose ids were checked.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Review {
    /// The group.
    pub group: Group,
    /// The owners of its inputs and outputs.
    pub parties: Vec<Party>,
    /// The assets that it transfers, retires or issues.
    pub assets: BTreeMap<TransactionId, Origin>,
    /// Its state, which is the word of one validator.
    pub state: GroupState,
}

/// The owners of inputs or outputs of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Party {
    /// One key, or several that own together.
    pub owners: Condition,
    /// Outputs less inputs, by asset.
    changes: BTreeMap<TransactionId, i128>,
}

/// Whether a group can be committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupState {
    /// Its inputs are unspent, and its deadline is ahead.
    Open,
    /// It is committed, as these transactions.
    Committed(Vec<Sent>),
    /// Its deadline has passed by the clock of this machine.
    Expired,
    /// Another transaction has spent this input.
    Stale(OutputReference),
}

impl Party {
    /// The amount of each asset that it loses. Change does not count.
    pub fn gives(&self) -> BTreeMap<TransactionId, u128> {
        self.changes(i128::is_negative)
    }

    /// The amount of each asset that it gains, except assets that the group creates.
    pub fn gets(&self) -> BTreeMap<TransactionId, u128> {
        self.changes(i128::is_positive)
    }

    fn changes(&self, counts: fn(i128) -> bool) -> BTreeMap<TransactionId, u128> {
        let changes = self.changes.iter().filter(|(_, change)| counts(**change));
        changes.map(|(asset, change)| (*asset, change.unsigned_abs())).collect()
    }
}

impl Review {
    /// Fails if the group is expired or stale.
    pub fn check_state(&self) -> Result<()> {
        match self.state {
            GroupState::Open | GroupState::Committed(_) => Ok(()),
            GroupState::Expired => Err(TermsError::DeadlinePassed(self.group.until).into()),
            GroupState::Stale(output) => Err(TermsError::Stale(output).into()),
        }
    }
}

impl Client {
    /// Finds out what a group does.
    ///
    /// # Errors
    /// When it is for another chain, or spends an output that does not exist.
    pub fn review(&self, group: Group) -> Result<Review> {
        if self.chain_for_terms()? != group.chain {
            return Err(TermsError::OtherChain(group.chain).into());
        }
        self.current_height()?;
        let inputs = self.inputs_of(&group)?;
        let assets: BTreeSet<_> = group.members.iter().filter_map(|it| it.asset).collect();
        let assets =
            assets.into_iter().map(|id| Ok((id, self.origin(&id)?))).collect::<Result<_>>()?;
        // Reads never go back, so in this order the group cannot be taken for its own rival.
        let spent = self.first_spent(&inputs)?;
        let state = match self.committed_members(&group)? {
            Some(members) => GroupState::Committed(members),
            None if group.until <= clock::unix_ms() => GroupState::Expired,
            None => spent.map_or(GroupState::Open, GroupState::Stale),
        };
        Ok(Review { parties: parties(&group, &inputs), group, assets, state })
    }

    /// The spent outputs as their own transactions have them.
    fn inputs_of(&self, group: &Group) -> Result<Vec<Unspent>> {
        let (mut makers, mut seen, mut inputs) = (BTreeMap::new(), BTreeSet::new(), Vec::new());
        for member in &group.members {
            let Some(asset) = member.asset else { continue };
            for output in &member.spends {
                if !seen.insert(output) {
                    return Err(TermsError::InputTwice(*output).into());
                }
                if let Entry::Vacant(new) = makers.entry(output.transaction) {
                    new.insert(self.transaction(&output.transaction)?);
                }
                inputs.push(output_of(&makers[&output.transaction], output.index, asset)?);
            }
        }
        Ok(inputs)
    }

    fn first_spent(&self, inputs: &[Unspent]) -> Result<Option<OutputReference>> {
        let mut lists = BTreeMap::<(PublicKey, TransactionId), BTreeSet<_>>::new();
        for Unspent { asset, spend, .. } in inputs {
            let owner = spend.owners.first().ok_or(PaymentError::NoSuchOutput(spend.output))?;
            lists.entry((*owner, *asset)).or_default().insert(spend.output);
        }
        for ((owner, asset), mut wanted) in lists {
            let mut listed = self.unspent(&owner, Some(&asset));
            while let Some(first) = wanted.first().copied() {
                let Some(output) = listed.next() else { return Ok(Some(first)) };
                wanted.remove(&output?.spend.output);
            }
        }
        Ok(None)
    }

    /// A validator has to show each member with its signatures. These reads need no search index.
    fn committed_members(&self, group: &Group) -> Result<Option<Vec<Sent>>> {
        let body = group.members[0].prepared.body_hash();
        let Some(report) = self.committed_body(&body)? else { return Ok(None) };
        let unproven = || Error::invalid(self.url(), Fault::UnprovenGroup);
        let steps = self.group(&report.id.ok_or_else(unproven)?).items();
        let (mut members, mut transactions) = (Vec::new(), Vec::new());
        for step in steps.take(group.members.len()) {
            let step = step?;
            let transaction = self.transaction(&step.id)?;
            members.push(Sent {
                id: step.id,
                asset: transaction.asset(),
                is_committed: true,
                height: Some(step.decided.height),
                index: Some(step.decided.index),
                resubmitted: true,
            });
            transactions.push(transaction);
        }
        let first = transactions.first().ok_or_else(unproven)?;
        let is_proven = first.group().is_some_and(|it| it.hash == group.hash)
            && leading(&transactions).is_some()
            && admit(transactions.into_iter().filter(|it| it.mark().is_none()).collect())
                .iter()
                .all(Result::is_ok);
        if is_proven { Ok(Some(members)) } else { Err(unproven()) }
    }
}

fn parties(group: &Group, inputs: &[Unspent]) -> Vec<Party> {
    let mut parties: Vec<Party> = Vec::new();
    let mut add = |owners: &Condition, asset, change: i128| match parties
        .iter_mut()
        .find(|party| party.owners == *owners)
    {
        Some(party) => *party.changes.entry(asset).or_default() += change,
        None => parties.push(Party { owners: owners.clone(), changes: [(asset, change)].into() }),
    };
    for input in inputs {
        add(&input.spend.condition, input.asset, -i128::from(input.amount));
    }
    for member in &group.members {
        let Some(asset) = member.asset else { continue };
        for (_, output) in (0..).zip(&member.outputs).filter(|it| member.terms.retire != Some(it.0))
        {
            add(&output.condition, asset, output.amount.into());
        }
    }
    parties
}
