//! Compares a group with what some keys agree to give and get. The keys sign only plain transfers of their own outputs.

use std::collections::{BTreeMap, BTreeSet};

use super::{Member, Review, swap::without_terms};
use crate::{Condition, PublicKey, TransactionId};

/// The further terms of another party's member that leave the worth of its outputs alone.
const HARMLESS_TERMS: [&str; 3] = ["class", "idempotency", "issue"];

/// All that a group may do with one key.
#[derive(Clone, Debug)]
pub struct Agreement {
    /// The key.
    pub key: PublicKey,
    /// The sum that it pays to others, by asset.
    pub gives: BTreeMap<TransactionId, AgreedAmount>,
    /// The sum that others pay to it, by asset.
    pub gets: BTreeMap<TransactionId, AgreedAmount>,
}

/// The transfers of one asset from or to a key.
#[derive(Clone, Debug)]
pub struct AgreedAmount {
    /// Their sum, without change.
    pub amount: u64,
    /// The only recipient of what the key gives. With `None` it can be anybody.
    pub to: Option<PublicKey>,
    /// The metadata of each. With `None`, a transfer that the key signs has none, and one that it gets has any.
    pub metadata: Option<String>,
}

/// Whether a key pays or is paid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// It pays.
    Gives,
    /// It is paid.
    Gets,
}

/// Why a group is not what was agreed. A number is the index of a member.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Objection {
    /// A key would sign a CREATE.
    #[error("its transaction {0} would create, issue, attest or declare in the account's name")]
    Creation(usize),
    /// A member that concerns a key has this term.
    #[error("its transaction {0} is no plain transfer, because it has the term `{1}`")]
    Term(usize, String),
    /// A member spends an output of a key together with another, or one that the key does not own alone.
    #[error("its transaction {0} spends a hold, or shares that one account does not own alone")]
    SharedInput(usize),
    /// A member that concerns a key has an output that is not for one key, or lists another key than its owner.
    #[error("its transaction {0} has a joint output, or one that names another key than its owner")]
    SharedOutput(usize),
    /// No member needs one of the keys.
    #[error("none of its transactions is for these accounts to sign")]
    NothingToSign,
    /// The transfers of an asset differ from an agreement.
    #[error("it differs from the agreement about asset {asset}")]
    Differs {
        /// The index of the agreement.
        agreement: usize,
        /// Its part.
        direction: Direction,
        /// The asset.
        asset: TransactionId,
        /// The difference.
        found: Found,
    },
}

/// What a group has in place of the agreed value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    /// This sum, which can be 0.
    Amount(u128),
    /// This other recipient.
    Recipient(PublicKey),
    /// Other metadata, in the member with this index.
    Metadata(usize),
}

impl Review {
    /// Checks that the group does with these keys what they agree to, and nothing else. It returns the keys that they pay.
    pub(crate) fn check_agreements(
        &self,
        agreements: &[Agreement],
    ) -> Result<BTreeSet<PublicKey>, Objection> {
        let keys = Vec::from_iter(agreements.iter().map(|agreement| agreement.key));
        let mut recipients = BTreeSet::new();
        let mut signs_any = false;
        for (at, member) in self.group.members.iter().enumerate() {
            if let Some(payer) = self.check_member(at, member, &keys)? {
                signs_any = true;
                recipients.extend(recipients_of(member, payer));
            }
        }
        if !signs_any {
            return Err(Objection::NothingToSign);
        }
        for (index, agreement) in agreements.iter().enumerate() {
            for direction in [Direction::Gives, Direction::Gets] {
                if let Some((asset, found)) = self.difference(agreement, direction) {
                    return Err(Objection::Differs { agreement: index, direction, asset, found });
                }
            }
        }
        Ok(recipients)
    }

    /// Returns the payer of a member, if that is one of the keys.
    fn check_member(
        &self,
        at: usize,
        member: &Member,
        keys: &[PublicKey],
    ) -> Result<Option<PublicKey>, Objection> {
        let concerns = |owners: &Condition| owners.keys().iter().any(|key| keys.contains(key));
        // A signature does not cover the condition that it fulfils, so the claim of an input proves nothing.
        let spent = self.spent_in(member).map(|input| &input.spend.condition);
        let payers = Vec::from_iter(member.signers.iter().chain(spent));
        let pays = payers.iter().any(|owners| concerns(owners));
        let is_paid =
            member.asset.is_some() && member.outputs.iter().any(|share| concerns(&share.condition));
        if !pays && !is_paid {
            return Ok(None);
        }
        if pays && member.spends.is_empty() {
            return Err(Objection::Creation(at));
        }
        let is_harmful = |term: &&String| pays || !HARMLESS_TERMS.contains(&term.as_str());
        if let Some(term) = member.further_terms.iter().find(is_harmful) {
            return Err(Objection::Term(at, term.chars().take(40).collect()));
        }
        let is_joint = |owners: &Condition| !matches!(owners, Condition::Ed25519(_));
        let mut owners = member.outputs.iter().map(|share| &share.condition);
        if !member.lists_its_owners
            || owners.any(|owners| is_joint(owners) && (pays || concerns(owners)))
        {
            return Err(Objection::SharedOutput(at));
        }
        if !pays {
            return Ok(None);
        }
        match payers[0] {
            Condition::Ed25519(payer) if payers.iter().all(|other| *other == payers[0]) => {
                Ok(Some(*payer))
            }
            _ => Err(Objection::SharedInput(at)),
        }
    }

    /// The first asset whose transfers in one direction are not as agreed.
    fn difference(
        &self,
        agreement: &Agreement,
        direction: Direction,
    ) -> Option<(TransactionId, Found)> {
        let owner = Condition::Ed25519(agreement.key);
        let party = self.parties.iter().find(|party| party.owners == owner);
        let sums = party.map(|party| party.sums(direction)).unwrap_or_default();
        let agreed = match direction {
            Direction::Gives => &agreement.gives,
            Direction::Gets => &agreement.gets,
        };
        for asset in sums.keys().chain(agreed.keys()) {
            let sum = sums.get(asset).copied().unwrap_or(0);
            if sum != agreed.get(asset).map_or(0, |agreed| agreed.amount.into()) {
                return Some((*asset, Found::Amount(sum)));
            }
        }
        for (at, member) in self.group.members.iter().enumerate() {
            let Some(asset) = member.asset else { continue };
            let signs = member.signers.contains(&owner);
            let found = match (direction, agreed.get(&asset)) {
                // A payment to itself would put the other party's metadata into the key's statement.
                (Direction::Gives, _)
                    if signs && recipients_of(member, agreement.key).is_empty() =>
                {
                    Some(Found::Recipient(agreement.key))
                }
                (Direction::Gives, Some(agreed)) if signs => {
                    let mut recipients = recipients_of(member, agreement.key).into_iter();
                    let other = recipients.find(|key| agreed.to.is_some_and(|to| to != *key));
                    let metadata = agreed.metadata.as_deref().unwrap_or("null");
                    other.map(Found::Recipient).or_else(|| other_metadata(at, member, metadata))
                }
                (Direction::Gets, Some(AgreedAmount { metadata: Some(metadata), .. }))
                    if !signs && member.outputs.iter().any(|share| share.condition == owner) =>
                {
                    other_metadata(at, member, metadata)
                }
                _ => None,
            };
            if let Some(found) = found {
                return Some((asset, found));
            }
        }
        None
    }
}

fn recipients_of(member: &Member, payer: PublicKey) -> Vec<PublicKey> {
    let owners = member.outputs.iter().flat_map(|share| share.condition.keys());
    owners.filter(|key| *key != payer).collect()
}

fn other_metadata(at: usize, member: &Member, agreed: &str) -> Option<Found> {
    let found = without_terms(&member.metadata).ok();
    (found.is_none() || found != without_terms(agreed).ok()).then_some(Found::Metadata(at))
}
