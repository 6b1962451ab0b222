//! Swaps: groups in which two keys exchange assets, and nothing else happens.

use std::{collections::BTreeMap, fmt::Display};

use cairn_base::clock;
use cairn_seal::free_form;

use super::{GroupState, Member, Party, Review, check_size};
use crate::{
    Client, Condition, Error, PaymentError, PublicKey, Result, Seals, Sent, SigningKey, TermsError,
    TransactionId, Transfer, Wait,
    ledger::{json, terms::add_salt},
    terms::value_of,
};

/// An exchange, for [`Client::offer`].
#[derive(Clone, Debug)]
#[must_use]
pub struct Swap {
    pub(crate) with: PublicKey,
    until: u64,
    pub(crate) gives: Vec<(TransactionId, u64)>,
    pub(crate) gets: Vec<(TransactionId, u64)>,
    pub(crate) metadata: BTreeMap<TransactionId, String>,
    seals: Seals,
}

impl Swap {
    /// A swap that `party` can accept before `until`, in milliseconds since 1970.
    pub fn with(party: PublicKey, until: u64) -> Self {
        let (metadata, seals) = Default::default();
        Self { with: party, until, gives: Vec::new(), gets: Vec::new(), metadata, seals }
    }

    /// Adds an amount that goes to the other party.
    pub fn give(mut self, asset: TransactionId, amount: u64) -> Self {
        self.gives.push((asset, amount));
        self
    }

    /// Adds an amount that comes from the other party.
    pub fn get(mut self, asset: TransactionId, amount: u64) -> Self {
        self.gets.push((asset, amount));
        self
    }

    /// Seals these fields in each of its transactions that has them.
    pub fn seals(self, seals: Seals) -> Self {
        Self { seals: self.seals.and(seals), ..self }
    }

    /// The metadata of the transfer of one of its assets: a JSON object.
    pub fn metadata(mut self, asset: TransactionId, metadata: impl Display) -> Self {
        self.metadata.insert(asset, metadata.to_string());
        self
    }

    /// The transfer of one of its assets.
    pub(crate) fn leg(&self, asset: TransactionId, amount: u64, to: PublicKey) -> Transfer {
        let metadata = self.metadata.get(&asset).map_or("null", String::as_str);
        let transfer = Transfer::of(asset).to(to, amount).metadata(metadata);
        transfer.seals(self.seals.within(&free_form("null", metadata)))
    }
}

impl Client {
    /// Chooses outputs of both parties, and signs the own side. The offer is [`Review::group`]. It
    /// reserves nothing, and becomes stale when either party spends one of those outputs.
    pub fn offer(&self, swap: &Swap, key: &SigningKey) -> Result<Review> {
        let own = key.public();
        let other = swap.with;
        if own == other {
            return Err(TermsError::OneParty(own).into());
        }
        check_size(swap.gives.len() + swap.gets.len())?;
        swap.seals
            .check_group(&Vec::from_iter(swap.metadata.values().map(|it| free_form("null", it))))?;
        let mut members = Vec::new();
        let mut assets = Vec::new();
        for (legs, from, to) in [(&swap.gives, own, other), (&swap.gets, other, own)] {
            for &(asset, amount) in legs {
                if assets.contains(&asset) {
                    return Err(TermsError::AssetTwice(asset).into());
                }
                assets.push(asset);
                let transfer = swap.leg(asset, amount, to);
                self.check_metadata(&asset, &transfer.metadata)?;
                members.push(self.prepare_member(&transfer, from)?);
            }
        }
        // Without salt, two equal offers would be one deal.
        let salt = add_salt("null", clock::random()).map_err(PaymentError::Build)?;
        members[0] = cairn_seal::with_terms(&members[0], &salt)?;
        let mut review = self.review(self.bind(&members, swap.until)?)?;
        review.side_of(own)?;
        review.check_state()?;
        review.group.try_sign(&[key])?;
        Ok(review)
    }

    /// Signs and sends an offer whose [`Review::side_of`] the caller agrees with. Accepting it again
    /// returns the same transactions.
    pub fn accept(&self, offer: &Review, key: &SigningKey) -> Result<Vec<Sent>> {
        offer.side_of(key.public())?;
        offer.check_state()?;
        if let GroupState::Committed(members) = &offer.state {
            return Ok(members.clone());
        }
        // One validator's word on the present signer is not enough to sign.
        check_keys_of(&offer.group.members, key.public(), Some(key.signer()))?;
        self.check_writable()?;
        let mut group = offer.group.clone();
        group.try_sign(&[key])?;
        self.send_group(&group.signed()?, Wait::Committed)
    }

    /// Otherwise only the other party would learn that the class refuses the offer.
    pub(crate) fn check_metadata(&self, asset: &TransactionId, metadata: &str) -> Result<()> {
        let schema = self.class_of_asset(asset)?.and_then(|class| class.metadata_schema);
        let Some(schema) = schema else { return Ok(()) };
        schema
            .check(&value_of("metadata", &without_terms(metadata)?)?, "metadata")
            .map_err(Error::refused)
    }
}

impl Review {
    /// Checks that the amounts which two keys give and get are all that the group does.
    ///
    /// # Errors
    /// [`TermsError::NoSwap`].
    pub fn check_swap(&self) -> Result<()> {
        let is_key = |party: &Party| matches!(party.owners, Condition::Ed25519(_));
        let why = match &self.parties[..] {
            _ if !self.group.members.iter().all(is_plain_transfer) => {
                "a member creates or retires, or has an escrow, a file, a revision or an idempotency key"
            }
            parties if !parties.iter().all(is_key) => "it spends or makes a joint output",
            [a, b] if a.gives() != b.gets() || b.gives() != a.gets() => "its amounts do not add up",
            [a, b] if a.gets().is_empty() || b.gets().is_empty() => "one party gets nothing",
            [_, _] => return Ok(()),
            _ => "it is not between two keys",
        };
        Err(TermsError::NoSwap(why).into())
    }

    /// Checks that the transfers of an asset have exactly this metadata, which the other party has chosen.
    ///
    /// # Errors
    /// [`TermsError::OtherMetadata`].
    pub fn check_metadata(&self, asset: &TransactionId, metadata: impl Display) -> Result<()> {
        let wanted = without_terms(&metadata.to_string())?;
        let other = |found| Err(TermsError::OtherMetadata(*asset, found).into());
        if !self.assets.contains_key(asset) {
            return other("it has no such asset".to_owned());
        }
        self.group.members.iter().filter(|it| it.asset == Some(*asset)).try_for_each(|member| {
            let found = without_terms(&member.metadata)?;
            if found == wanted { Ok(()) } else { other(found) }
        })
    }

    /// What a key gives and gets, if the group is a swap and the key one of its parties.
    pub fn side_of(&self, key: PublicKey) -> Result<&Party> {
        self.check_swap()?;
        check_keys_of(&self.group.members, key, None)?;
        let keys = || self.parties.iter().flat_map(|party| party.owners.keys()).collect();
        let side = self.parties.iter().find(|party| party.owners == Condition::Ed25519(key));
        side.ok_or_else(|| TermsError::NoParty(keys()).into())
    }
}

/// The canonical text of the caller's part of metadata.
pub(super) fn without_terms(metadata: &str) -> Result<String> {
    let mut members = value_of("metadata", metadata)?.as_object().unwrap_or_default().to_vec();
    let mut text = Vec::new();
    members.retain(|(name, _)| name != "$cairn");
    json::write_canonical(&json::Value::Object(members), &mut text);
    Ok(String::from_utf8_lossy(&text).into_owned())
}

/// An idempotency key would be used up in the name of the party that accepts, and a revision would change what it gets.
/// The key of a member that has all its signatures is the maker's own.
fn is_plain_transfer(member: &Member) -> bool {
    let is_makers_key =
        |term: &String| term == "idempotency" && member.prepared.missing().is_none();
    !member.spends.is_empty() && member.further_terms.iter().all(is_makers_key)
}

/// Fails if signing for `address` would use up an idempotency key, unless `signer`, or else any key, has done so before.
fn check_keys_of(members: &[Member], address: PublicKey, signer: Option<PublicKey>) -> Result<()> {
    let is_signed = |member: &Member| {
        let signers = member.prepared.signers();
        signers.iter().any(|it| it.0 == address && signer.is_none_or(|signer| it.1 == signer))
    };
    let takes_key = |member: &Member| {
        member.further_terms.iter().any(|term| term == "idempotency")
            && member.signers.iter().any(|owners| owners.keys().contains(&address))
            && !is_signed(member)
    };
    if members.iter().any(takes_key) {
        return Err(TermsError::NoSwap("it would use up an idempotency key of this party").into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use cairn_ledger::transaction::build::{self, Spend};

    use super::*;
    use crate::{OutputReference, Share};

    #[test]
    fn a_stranger_cannot_pass_an_idempotency_key_off_as_the_makers() {
        let [own, stranger] = [1, 2].map(|seed| SigningKey::from_seed([seed; 32]));
        let (address, asset) = (own.public(), TransactionId([7; 32]));
        let spends = [Spend::of(address, OutputReference { transaction: asset, index: 0 })];
        let term = format!(r#"{{"key":"{asset}","payer":"{address}"}}"#);
        let metadata = format!(r#"{{"$cairn":{{"idempotency":{term}}}}}"#);
        for (signer, is_own) in [(stranger.signing_for(address), false), (own, true)] {
            let to = [Share::to(address, 1)];
            let mut prepared = build::prepare(asset, &metadata, &spends, &to).unwrap();
            prepared.sign(&[&signer]);
            let members = [Member::read(0, prepared).unwrap()];
            assert_eq!(check_keys_of(&members, address, Some(address)).is_ok(), is_own);
            assert!(check_keys_of(&members, stranger.public(), None).is_ok(), "another party");
        }
    }

    #[test]
    fn a_transfer_that_also_updates_its_record_is_no_side_of_a_swap() {
        let key = SigningKey::from_seed([1; 32]).public();
        let asset = TransactionId([7; 32]);
        let output = OutputReference { transaction: asset, index: 0 };
        let spends = [Spend { output, condition: Condition::Ed25519(key), owners: vec![key] }];
        let revision = r#""revision":{"class":{"name":"car","version":1},"number":2},"#;
        for (term, is_plain) in [("", true), (revision, false)] {
            let metadata = format!(r#"{{"$cairn":{{{term}"until":5}},"document":{{"km":1}}}}"#);
            let prepared = build::prepare(asset, &metadata, &spends, &[Share::to(key, 1)]).unwrap();
            assert_eq!(is_plain_transfer(&Member::read(0, prepared).unwrap()), is_plain, "{term}");
        }
    }
}
