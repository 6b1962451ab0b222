//! Derives who gives and gets what in a group, and whether it can still be committed.

use std::collections::{BTreeMap, BTreeSet, btree_map::Entry};

use cairn_ledger::transaction::{admit, build::Spend, group::leading};

use super::{Direction, Group, Member};
use crate::{
    Client, Condition, Error, Fault, Height, Origin, OutputReference, PaymentError, PublicKey,
    Result, Sent, TermsError, TransactionId, Unspent, transfer::output_of, unspent::sum,
};

/// A group with its effects. They follow from its members and from transactions whose ids were checked,
/// or from the state where those are pruned.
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
    /// The outputs that it spends.
    inputs: BTreeMap<OutputReference, Unspent>,
}

/// The owners of inputs or outputs of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Party {
    /// One key, or several that own together.
    pub owners: Condition,
    /// Outputs less inputs, by asset and index of the member.
    changes: BTreeMap<(TransactionId, usize), i128>,
}

/// Whether a group can be committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupState {
    /// Its inputs are unspent, and its deadline is ahead.
    Open,
    /// It is committed, as these transactions.
    Committed(Vec<Sent>),
    /// Its deadline has passed by [`Client::ledger_time_ms`].
    Expired,
    /// Another transaction has spent this input.
    Stale(OutputReference),
}

impl Party {
    /// The amount of each asset that it loses. Change does not count.
    pub fn gives(&self) -> BTreeMap<TransactionId, u128> {
        self.net(i128::is_negative)
    }

    /// The amount of each asset that it gains, except assets that the group creates.
    pub fn gets(&self) -> BTreeMap<TransactionId, u128> {
        self.net(i128::is_positive)
    }

    /// The sum that it pays, or is paid, of each asset. What one member pays back does not lessen the payment of another.
    #[doc(hidden)]
    pub fn sums(&self, direction: Direction) -> BTreeMap<TransactionId, u128> {
        let sign = if direction == Direction::Gives { -1 } else { 1 };
        let mut sums = BTreeMap::new();
        for ((asset, _), change) in &self.changes {
            if change.signum() == sign {
                *sums.entry(*asset).or_default() += change.unsigned_abs();
            }
        }
        sums
    }

    fn net(&self, counts: fn(i128) -> bool) -> BTreeMap<TransactionId, u128> {
        let mut net = BTreeMap::new();
        for ((asset, _), change) in &self.changes {
            *net.entry(*asset).or_default() += change;
        }
        let counted = net.into_iter().filter(|(_, change)| counts(*change));
        counted.map(|(asset, change): (_, i128)| (asset, change.unsigned_abs())).collect()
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

    /// The amount of each asset of which one of these keys issues more.
    #[doc(hidden)]
    pub fn issued_by(&self, keys: &[PublicKey]) -> BTreeMap<TransactionId, u128> {
        let mut sums = BTreeMap::new();
        for member in &self.group.members {
            let mut signers = member.signers.iter().flat_map(Condition::keys);
            if let Some(asset) = member.terms.issue.filter(|_| signers.any(|it| keys.contains(&it)))
            {
                let amounts = member.outputs.iter().map(|share| u128::from(share.amount));
                *sums.entry(asset).or_default() += amounts.sum::<u128>();
            }
        }
        sums
    }

    /// The first transfer that no validator commits, because it has another sum than its inputs, or a signer who does
    /// not own them and acts for nobody.
    pub(crate) fn first_unfounded(&self) -> Option<usize> {
        self.group.members.iter().position(|member| {
            let spent: u128 = self.spent_in(member).map(|input| u128::from(input.amount)).sum();
            let paid: u128 = member.outputs.iter().map(|share| u128::from(share.amount)).sum();
            let acts_for_owners =
                member.further_terms.iter().any(|term| ["authority", "edit"].contains(&&**term));
            let is_owned =
                member.signers.iter().zip(self.spent_in(member)).all(|(claim, input)| {
                    claim.keys().iter().all(|key| input.spend.condition.keys().contains(key))
                });
            !member.spends.is_empty() && (spent != paid || !(is_owned || acts_for_owners))
        })
    }

    pub(super) fn spent_in(&self, member: &Member) -> impl Iterator<Item = &Unspent> {
        member.spends.iter().map(|output| &self.inputs[output])
    }
}

impl Client {
    /// Finds out what a group does. An open one loses the signatures that a key has made for another without the right.
    ///
    /// # Errors
    /// When it is for another chain, or spends an output that does not exist.
    pub fn review(&self, mut group: Group) -> Result<Review> {
        if self.chain_for_terms()? != group.chain {
            return Err(TermsError::OtherChain(group.chain).into());
        }
        self.current_height()?;
        let inputs = self.inputs_of(&group)?;
        let assets: BTreeSet<_> = group.members.iter().filter_map(|it| it.asset).collect();
        let origin = |id| {
            let spent = inputs.iter().filter(|it| it.asset == id);
            let owners: Vec<_> = spent.filter_map(|it| it.spend.owners.first().copied()).collect();
            match self.origin_or_state(&id, &owners) {
                // A member may revoke an attestation.
                Err(Error::Terms(cause)) if matches!(*cause, TermsError::NoShares(_)) => {
                    Ok((id, self.origin_of_attestation(&id)?.ok_or(Error::Terms(cause))?))
                }
                origin => Ok((id, origin?)),
            }
        };
        let assets = assets.into_iter().map(origin).collect::<Result<_>>()?;
        // Reads never go back, so in this order the group cannot be taken for its own rival.
        let spent = self.first_spent(&inputs)?;
        let state = match self.committed_members(&group)? {
            Some(members) => GroupState::Committed(members),
            None if group.until <= self.ledger_time_ms()? => GroupState::Expired,
            None => spent.map_or(GroupState::Open, GroupState::Stale),
        };
        if state == GroupState::Open {
            self.remove_false_signatures(&mut group)?;
        }
        let inputs = inputs.into_iter().map(|input| (input.spend.output, input)).collect();
        Ok(Review { parties: parties(&group, &inputs), group, assets, state, inputs })
    }

    /// Anybody can sign in the place of an address, which would look like its approval.
    fn remove_false_signatures(&self, group: &mut Group) -> Result<()> {
        for Member { prepared, terms, .. } in &mut group.members {
            for (address, signer) in prepared.signers() {
                let holder = terms.allowance.as_ref().map_or(address, |it| it.spender);
                if signer != address && signer != self.present_signer(&holder)? {
                    prepared.remove_signatures(address, signer);
                }
            }
        }
        Ok(())
    }

    /// The spent outputs as their own transactions have them, or else as the state has.
    fn inputs_of(&self, group: &Group) -> Result<Vec<Unspent>> {
        let mut seen = BTreeSet::new();
        if let Some(output) =
            group.members.iter().flat_map(|it| &it.spends).find(|it| !seen.insert(*it))
        {
            return Err(TermsError::InputTwice(*output).into());
        }
        let mut makers = BTreeMap::new();
        let mut inputs = Vec::new();
        for member in &group.members {
            let Some(asset) = member.asset else { continue };
            let made = member.spends.iter().map(|output| {
                if let Entry::Vacant(new) = makers.entry(output.transaction) {
                    new.insert(self.transaction(&output.transaction)?);
                }
                output_of(&makers[&output.transaction], output.index, asset)
            });
            // An input that does not exist must not hide behind one that is pruned.
            let mut made: Vec<_> = made.collect();
            made.sort_by_key(|it| it.as_ref().is_err_and(Error::needs_state));
            inputs.extend(match made.into_iter().collect::<Result<Vec<_>>>() {
                Err(error) if error.needs_state() => {
                    self.inputs_from_state(member, asset)?.ok_or(error)?
                }
                made => made?,
            });
        }
        Ok(inputs)
    }

    /// The inputs of a member, as two of several nodes list them. The state lacks a spent one. The group is then
    /// committed or stale, and the member shows what it spends if that has one owner: the ledger checks the sum.
    fn inputs_from_state(
        &self,
        member: &Member,
        asset: TransactionId,
    ) -> Result<Option<Vec<Unspent>>> {
        let keys: BTreeSet<_> =
            member.signers.iter().filter_map(|it| it.keys().first().copied()).collect();
        let listed =
            self.agreed("the inputs of the group", |node| {
                let mut found = BTreeMap::new();
                for key in &keys {
                    for page in node.unspent_pages(key, Some(&asset), Height(0)) {
                        let wanted = page?
                            .into_iter()
                            .filter(|it| member.spends.contains(&it.output.spend.output));
                        found.extend(wanted.map(|it| {
                            (it.output.spend.output, it.has_condition.then_some(it.output))
                        }));
                    }
                }
                Ok(Some(Vec::from_iter(found.into_values()))
                    .filter(|it| it.len() == member.spends.len()))
            })?;
        let claimed = claimed_inputs(member, asset);
        let Some(listed) = listed else { return Ok(claimed) };
        let Some(listed) = listed.into_iter().collect::<Option<Vec<_>>>() else { return Ok(None) };
        // The only node is believed where a lie would just get the group refused.
        let is_as_claimed = claimed.is_some_and(|claimed| {
            sum(&listed) == sum(&claimed)
                && listed.iter().all(|it| it.spend.condition == claimed[0].spend.condition)
        });
        Ok(Some(listed).filter(|_| is_as_claimed || self.can_confirm()))
    }

    fn first_spent(&self, inputs: &[Unspent]) -> Result<Option<OutputReference>> {
        let mut lists = BTreeMap::<(PublicKey, TransactionId), BTreeSet<_>>::new();
        for Unspent { asset, spend, .. } in inputs {
            let owner = spend.owners.first().ok_or(PaymentError::NoSuchOutput(spend.output))?;
            lists.entry((*owner, *asset)).or_default().insert(spend.output);
        }
        for ((owner, asset), mut wanted) in lists {
            // Also the output of an attestation, which a member may revoke.
            let mut pages = self.unspent_pages_where(&owner, Some(&asset), Height(0), |_| true);
            while let Some(first) = wanted.first().copied() {
                let Some(page) = pages.next() else { return Ok(Some(first)) };
                for listed in page? {
                    wanted.remove(&listed.output.spend.output);
                }
            }
        }
        Ok(None)
    }

    /// The members of a group follow each other in their block. The route for groups also shows what they spend,
    /// which may be pruned.
    fn ids_of_group(
        &self,
        first: &TransactionId,
        (height, index): (Height, u32),
        size: usize,
    ) -> Result<Vec<TransactionId>> {
        match self.group(first).items().take(size).map(|step| Ok(step?.id)).collect::<Result<_>>() {
            Err(error) if error.is_pruned() && !self.is_certified() => {
                // If its own block is pruned too, this error says that it is committed.
                self.report(first)?;
                let all = self.block(height)?.ok_or(error)?.transactions.into_iter();
                Ok(all.skip(index as usize).take(size).filter_map(|it| it.id).collect())
            }
            ids => ids,
        }
    }

    /// A validator has to show each member with its signatures. These reads need no search index.
    fn committed_members(&self, group: &Group) -> Result<Option<Vec<Sent>>> {
        let body = group.members[0].prepared.body_hash();
        let Some(report) = self.committed_body(&body)? else { return Ok(None) };
        let unproven = || Error::invalid(self.url(), Fault::UnprovenGroup);
        let (Some(first), Some(height), Some(index)) = (report.id, report.height, report.index)
        else {
            return Err(unproven());
        };
        let mut members = Vec::new();
        let mut transactions = Vec::new();
        for (index, id) in
            (index..).zip(self.ids_of_group(&first, (height, index), group.members.len())?)
        {
            let transaction = self.transaction(&id)?;
            members.push(Sent {
                id,
                asset: transaction.asset(),
                is_committed: true,
                height: Some(height),
                index: Some(index),
                resubmitted: true,
            });
            transactions.push(transaction);
        }
        let first = transactions.first().ok_or_else(unproven)?;
        let is_proven = first.group().is_some_and(|it| it.hash == group.hash)
            && leading(&transactions).is_some()
            && admit(transactions.into_iter().filter(|it| it.mark().is_none()).collect())
                .iter()
                .all(|member| member.as_ref().is_ok_and(|it| self.has_rightful_signers(it)));
        if is_proven { Ok(Some(members)) } else { Err(unproven()) }
    }
}

/// The inputs of a member whose inputs all claim one owner. The first has the amount of all.
fn claimed_inputs(member: &Member, asset: TransactionId) -> Option<Vec<Unspent>> {
    let condition = member.signers.first()?;
    let mut amount = member.outputs.iter().try_fold(0_u64, |sum, it| sum.checked_add(it.amount))?;
    let inputs = member.spends.iter().map(|&output| Unspent {
        asset,
        amount: std::mem::take(&mut amount),
        spend: Spend { output, condition: condition.clone(), owners: condition.keys() },
    });
    member.signers.iter().all(|it| it == condition).then(|| inputs.collect())
}

fn parties(group: &Group, inputs: &BTreeMap<OutputReference, Unspent>) -> Vec<Party> {
    let mut parties: Vec<Party> = Vec::new();
    let mut add = |owners: &Condition, place, change: i128| match parties
        .iter_mut()
        .find(|party| party.owners == *owners)
    {
        Some(party) => *party.changes.entry(place).or_default() += change,
        None => parties.push(Party { owners: owners.clone(), changes: [(place, change)].into() }),
    };
    for (at, member) in group.members.iter().enumerate() {
        for input in member.spends.iter().map(|output| &inputs[output]) {
            add(&input.spend.condition, (input.asset, at), -i128::from(input.amount));
        }
    }
    for (at, member) in group.members.iter().enumerate() {
        let Some(asset) = member.asset else { continue };
        let leaving = [member.terms.retire, member.terms.lock.as_ref().map(|lock| lock.output)];
        for (index, output) in (0..).zip(&member.outputs) {
            if !leaving.contains(&Some(index)) {
                add(&output.condition, (asset, at), output.amount.into());
            }
        }
    }
    parties
}
