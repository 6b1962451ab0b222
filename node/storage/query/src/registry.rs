//! Reads of the registry. They need the state alone, so a validator that has just joined answers them.
//!
//! The *registry* is the part of the state with classes, policies, votes and unique values. Its keys have the form of
//! outputs, and the transaction that takes a key is stored as the spender of that output. So [`Query::spenders`] reads
//! entries at any height.

use cairn_api_types::{
    ClassVersion, MotionVotes, PolicyInForce, PolicyVoter, PolicyVotes, VoteCount,
};
use cairn_ledger::{
    class::UniqueField,
    ids::{ChainId, Height, OutputReference, PublicKey, TransactionId},
    motion::Motion,
    policy::Policy,
    registry::{Kind, Registry, class_key, policy_key, vote_key},
    rules::View,
    terms::ClassReference,
};
use cairn_store::StoreReader;

use crate::{At, Query, StoreError, as_of::last_where};

impl Query {
    /// The transaction that had taken a key of the registry at `as_of`.
    pub fn entry(
        &self,
        key: OutputReference,
        as_of: Height,
    ) -> Result<Option<TransactionId>, StoreError> {
        Ok(self.spenders(vec![key], as_of)?.pop().flatten())
    }

    /// A version of a class; by default the one that was current at `as_of`.
    pub fn class(
        &self,
        name: &str,
        version: Option<u32>,
        as_of: Height,
    ) -> Result<Option<ClassVersion>, StoreError> {
        let current_version = self.class_version_at(name, as_of)?;
        let version = version.unwrap_or(current_version);
        let Some(id) = self.entry(class_key(name, version), as_of)? else { return Ok(None) };
        let text =
            self.in_registry(|registry, view| registry.text(view, class_key(name, version)))?;
        let definition = serde_json::from_slice(&text.unwrap_or_default()).map_err(|error| {
            let what = format!("version {version} of the class {name}: {error}");
            StoreError::Corrupt { path: "the registry".to_owned(), at: 0, what }
        })?;
        Ok(Some(ClassVersion {
            name: name.to_owned(),
            version,
            current_version,
            id,
            definition,
            as_of,
        }))
    }

    /// The version of a class that was current at `as_of`; 0 if there was none.
    pub fn class_version_at(&self, name: &str, as_of: Height) -> Result<u32, StoreError> {
        let newest = self.in_registry(|registry, view| registry.version(view, name))?;
        let is_declared = |version: u64| -> Result<bool, StoreError> {
            Ok(self.entry(class_key(name, version as u32), as_of)?.is_some())
        };
        // Most reads are of the latest state, so the newest version is tried before a binary search.
        if newest == 0 || is_declared(u64::from(newest))? {
            return Ok(newest);
        }
        Ok(last_where(newest.into(), is_declared)? as u32)
    }

    /// The version of the class under which an asset was created. It needs no block.
    pub fn class_of_asset(
        &self,
        asset: TransactionId,
        as_of: Height,
    ) -> Result<Option<ClassVersion>, StoreError> {
        if !self.is_known(asset, as_of)? {
            return Ok(None);
        }
        let Some(class) = self.class_reference(asset)? else { return Ok(None) };
        self.class(&class.name, Some(class.version), as_of)
    }

    /// The name of the class under which an asset was created, and the number of the version.
    pub fn class_reference(
        &self,
        asset: TransactionId,
    ) -> Result<Option<ClassReference>, StoreError> {
        self.in_registry(|registry, view| {
            registry.class_of(view, asset).map(|class| class.reference())
        })
    }

    /// Whether a transaction or a voucher had this id at `as_of`. It needs no block.
    pub fn is_known(&self, id: TransactionId, as_of: Height) -> Result<bool, StoreError> {
        Ok(self.committed_at(&id, as_of)?.is_some() || self.has_arrived(id, as_of)?)
    }

    /// Whether this is a voucher whose first arrival was at or before `as_of`.
    fn has_arrived(&self, asset: TransactionId, as_of: Height) -> Result<bool, StoreError> {
        if self.home_of(asset)?.is_none() {
            return Ok(false);
        }
        match self.store.transactions_of(&asset, 1) {
            // The first arrival is in a pruned block.
            Err(StoreError::Pruned { to }) if to <= as_of => Ok(true),
            Err(error) => Err(error),
            Ok(places) => Ok(places.first().is_none_or(|first| first.height <= as_of)),
        }
    }

    /// Whether the members have ever elected a link.
    pub fn is_linked(&self) -> Result<bool, StoreError> {
        self.in_registry(|registry, view| registry.link_count(view) > 0)
    }

    /// Whether the version of an asset's class lets issuers add shares.
    pub fn is_reissuable(&self, asset: TransactionId) -> Result<bool, StoreError> {
        let kind = self.in_registry(|registry, view| registry.kind(view, asset))?;
        Ok(matches!(kind, Kind::OfClass(class) if class.reissuable))
    }

    /// The asset that had each value in a unique field at `as_of`.
    pub fn unique_assets(
        &self,
        class: &str,
        field: &str,
        values: &[String],
        as_of: Height,
    ) -> Result<Vec<Option<TransactionId>>, StoreError> {
        // The rules of the first version decide how values are compared, and whether the assets are records.
        let rules = self.rules_of_class(class, 1)?;
        let field = UniqueField::new(field, rules.compare);
        let keys = values.iter().map(|value| unique_key(class, &field, value));
        if rules.records {
            keys.map(|key| self.record_with(key, as_of)).collect()
        } else {
            self.spenders(keys.collect(), as_of)
        }
    }

    /// For each value in a unique field, the record that took it last if `back` is 1, the one before that if it is 2,
    /// and so on.
    pub fn former_records(
        &self,
        class: &str,
        field: &str,
        values: &[String],
        back: u32,
        as_of: Height,
    ) -> Result<Vec<Option<TransactionId>>, StoreError> {
        let field = UniqueField::new(field, self.rules_of_class(class, 1)?.compare);
        let keys = values.iter().map(|value| unique_key(class, &field, value));
        keys.map(|key| self.former_record_with(key, back, as_of)).collect()
    }

    /// The policy in force.
    pub fn policy(&self) -> Result<PolicyInForce, StoreError> {
        let At { height, found: (policy, id) } = self.read_at_tip(|| {
            self.in_registry(|registry, view| {
                let policy = Policy::clone(&registry.policy(view));
                let id = registry.get(view, policy_key(policy.number));
                (policy, id)
            })
        })?;
        Ok(PolicyInForce { policy: policy.into(), id, as_of: height })
    }

    /// The number of the policy on which members could vote after `as_of`.
    pub fn next_policy_number(&self, as_of: Height) -> Result<u32, StoreError> {
        let is_declared = |number| Ok(self.entry(policy_key(number as u32), as_of)?.is_some());
        let newest = self.policy()?.policy.number;
        let in_force = last_where(newest.into(), is_declared)? as u32;
        Ok(in_force + 1)
    }

    /// The votes for a policy of those who were members after `as_of`.
    pub fn policy_votes(&self, policy: &Policy, as_of: Height) -> Result<PolicyVotes, StoreError> {
        let text = policy.to_json();
        let members = self.validators_at(as_of.next());
        let voters = self.voters(|member| vote_key(&text, member), as_of)?;
        Ok(PolicyVotes {
            policy: policy.clone().into(),
            power: VoteCount::of(&voters).power(),
            needed_power: VoteCount::of(&voters).needed(),
            voters,
            total_power: members.total_power(),
            as_of,
        })
    }

    /// The motion that has frozen the link to a chain, if that made the current version of the link. Otherwise the
    /// motion that would freeze it next. `None` without a link.
    pub fn freeze_motion(&self, chain: ChainId) -> Result<Option<Motion>, StoreError> {
        self.in_registry(|registry, view| {
            let link = registry.link(view, chain)?;
            let number = registry.freezes(view, chain);
            let last = Motion::FreezeLink { chain, number };
            let is_in_force =
                registry.get(view, last.result_key()) == registry.get(view, link.key());
            Some(if is_in_force { last } else { Motion::FreezeLink { chain, number: number + 1 } })
        })
    }

    /// The votes for a motion of those who were members after `as_of`.
    pub fn motion_votes(&self, motion: Motion, as_of: Height) -> Result<MotionVotes, StoreError> {
        let voters = self.voters(|member| motion.vote_key(member), as_of)?;
        let result = self.entry(motion.result_key(), as_of)?;
        Ok(MotionVotes::new(motion, voters, result, as_of))
    }

    /// The members after `as_of`, with their votes. `vote_key_of` gives the key of a member's vote in the registry.
    pub fn voters(
        &self,
        vote_key_of: impl Fn(&PublicKey) -> OutputReference,
        as_of: Height,
    ) -> Result<Vec<PolicyVoter>, StoreError> {
        let members = self.validators_at(as_of.next());
        let keys = members.validators().iter().map(|member| vote_key_of(&member.member_key));
        let votes = self.spenders(keys.collect(), as_of)?;
        let voters = members.validators().iter().zip(votes).map(|(member, vote)| PolicyVoter {
            name: member.name.clone(),
            member_key: member.member_key,
            power: member.power,
            vote,
        });
        Ok(voters.collect())
    }

    /// Reads the registry of the latest state.
    pub fn in_registry<T>(
        &self,
        read: impl FnOnce(&mut Registry<'_>, &View) -> T,
    ) -> Result<T, StoreError> {
        in_registry(&*self.store, read)
    }
}

/// Reads the registry in the latest state of a store.
pub(crate) fn in_registry<T>(
    store: &dyn StoreReader,
    read: impl FnOnce(&mut Registry<'_>, &View) -> T,
) -> Result<T, StoreError> {
    Registry::with(|reads| store.view(reads), |registry| read(registry, &View::default()))
}

/// The key of a unique value in the registry. A blank value gets a key that no asset has.
fn unique_key(class: &str, field: &UniqueField<'_>, value: &str) -> OutputReference {
    field.key(class, &field.form_of_text(value).unwrap_or_default())
}
