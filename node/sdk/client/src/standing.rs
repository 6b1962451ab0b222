//! What the rules of a register say about an asset, and the handovers between its custodians.

use cairn_api_types::registers::{Admissions, AssetState, AssetStatus, Standing};
use cairn_base::clock;
use cairn_ledger::{
    protocol::Protocol,
    refusal::Rule,
    register::{Handover, RegisterTerms},
    terms::{ClassReference, Terms, add_salt},
    transaction::build,
};
use serde::{Deserialize, de::IgnoredAny};

use crate::{
    Client, Condition, Decimals, Error, FreezeTarget, Height, PaymentError, Power, Prepared,
    PublicKey, Result, Sent, Share, SigningKey, Subject, TermsError, TransactionId,
    classes::make_set, moves::public_keys, sending::has_members,
};

/// An answer for an asset.
#[derive(Deserialize)]
struct Shown {
    state: Option<AssetState>,
    /// A validator that gives it leaves out only a state that is empty.
    status: Option<AssetStatus>,
    class: Option<IgnoredAny>,
    kind: Option<String>,
    #[serde(default)]
    parents: Vec<IgnoredAny>,
    #[serde(default)]
    holders: Vec<IgnoredAny>,
    holders_complete: Option<bool>,
    last_transaction: Option<Last>,
}

#[derive(Deserialize)]
struct Last {
    id: TransactionId,
    metadata: Option<Metadata>,
}

#[derive(Deserialize)]
struct Metadata {
    #[serde(default, rename = "$cairn")]
    terms: RegisterTerms,
}

impl Shown {
    fn is(&self, kind: &str) -> bool {
        self.kind.as_deref() == Some(kind)
    }

    /// Whether all its outputs are spent.
    fn is_gone(&self) -> bool {
        self.holders.is_empty() && self.holders_complete != Some(false)
    }

    /// A certified answer before protocol 6 has no status. It overlooks withdrawn ancestors, other shards, and the expiry of an attestation.
    fn is_unchecked(&self) -> bool {
        let may_expire = self.class.is_some() && self.is("statement");
        self.status.is_none() && (may_expire || !self.parents.is_empty())
    }

    /// An answer without a status does not tell retired shares from moved ones. Both precede registers.
    fn may_be_retired(&self, state: &AssetState) -> bool {
        let has_ended = state.withdrawn_by.is_some() || state.deleted;
        self.status.is_none() && self.is("asset") && self.is_gone() && !has_ended
    }

    /// The last transaction, if it has withdrawn all that was left.
    fn withdrawal(&self) -> Option<TransactionId> {
        let last = self.last_transaction.as_ref()?;
        let act = last.metadata.as_ref()?.terms.authority.as_ref()?.act;
        (act == Power::Withdraw && self.is_gone()).then_some(last.id)
    }
}

impl Client {
    /// Whether an asset is frozen or expired, and which powers an authority has over it. Look at that before you accept
    /// it. Before protocol 4 nothing stops an asset, and the result is the default.
    ///
    /// # Errors
    /// [`crate::Error::NotFound`] says what has this id, if no asset does.
    pub fn standing(&self, asset: &TransactionId) -> Result<Standing> {
        if !self.has_registers()? {
            return Ok(Standing::default());
        }
        let path = format!("/api/v2/assets/{asset}/standing");
        let found = self.current_if_absent(|| self.read_found(&path, Height(0)))?;
        found.ok_or_else(|| self.missing_asset(asset))?.json()
    }

    /// The state of an asset or an attestation, from which [`AssetState::status`] follows, and who wrote
    /// its present data. It is one validator's word. Look at it before you rely on the asset's data or files.
    pub fn asset_state(&self, asset: &TransactionId) -> Result<AssetState> {
        match self.state_from_blocks(asset) {
            Err(error) if error.needs_blocks() || error.is_store_unavailable() => {
                self.state_without_blocks(asset)
            }
            state => state,
        }
    }

    /// The part of [`Self::asset_state`] that is not in blocks, so its parents are unchecked.
    #[doc(hidden)]
    pub fn state_without_blocks(&self, asset: &TransactionId) -> Result<AssetState> {
        self.state_by_standing(asset, None)
    }

    /// As [`Self::asset_state`], but fails if the validators cannot read the asset's blocks.
    #[doc(hidden)]
    pub fn state_from_blocks(&self, asset: &TransactionId) -> Result<AssetState> {
        if !self.has_registers()? && !self.status_with_protocol()?.rules().has_terms() {
            return Ok(AssetState::default());
        }
        let read = || Ok(Some(self.read_asset(asset)?).filter(|answer| answer.status != 404));
        let Some(answer) = self.current_if_absent(read)? else {
            return self.state_without_blocks(asset);
        };
        let mut shown: Shown = answer.json()?;
        let mut state = match shown.state.take() {
            Some(state) => state,
            None if shown.class.is_none() || shown.status.is_some() => AssetState::default(),
            None => self.state_by_standing(asset, Some(&shown))?,
        };
        if shown.status.is_none() && shown.is("statement") && state.withdrawn_by.is_none() {
            state.retired |= shown.is_gone();
        }
        state.parents_unchecked |=
            shown.may_be_retired(&state) || shown.is_unchecked() && self.has_registers()?;
        // Its home does not see a withdrawal on another shard.
        if state.moved_away && shown.status == Some(AssetStatus::Unchecked) {
            state.parents_unchecked = state.parents_unchecked || !self.circulates_elsewhere(asset);
        }
        Ok(state)
    }

    /// Whether another shard answers that it has shares of an asset.
    fn circulates_elsewhere(&self, asset: &TransactionId) -> bool {
        let Some(shards) = self.shards() else { return false };
        let has_shares = |shard: &Self| -> Result<bool> {
            let answer = shard.read_asset(&shards.id_on(shard, asset)?)?;
            if answer.status == 404 {
                return Ok(false);
            }
            let shown: Shown = answer.json()?;
            Ok(!shown.is_gone())
        };
        let mut others = shards.all().iter().filter(|shard| shard.index() != self.index());
        others.any(|shard| has_shares(shard).unwrap_or(false))
    }

    /// Whether the attestations of a class with `admits` admit a key.
    pub fn admissions(&self, class: &str, key: &PublicKey) -> Result<Admissions> {
        let path = format!("/api/v2/classes/{}/admissions", self.newest_class(class)?.name);
        self.current_height()?;
        self.read_object(&path, crate::Query::new().owner(key))
    }

    /// The state for a validator that does not tell it. `shown` is its answer for the asset, if it has the blocks.
    fn state_by_standing(
        &self,
        asset: &TransactionId,
        shown: Option<&Shown>,
    ) -> Result<AssetState> {
        let standing = self.standing(asset)?;
        let mut state = AssetState::default();
        state.decimals = standing.rules.decimals;
        state.frozen_by = standing.frozen_by;
        state.expires_ms = standing.expires_ms;
        state.deleted = standing.deleted;
        state.revision = standing.revision_id.map(|_| standing.revision);
        state.revision_id = standing.revision_id;
        state.withdrawn_by = shown.and_then(Shown::withdrawal);
        // Only the CREATE names the parents.
        state.parents_unchecked = shown.is_none() && self.has_registers()?;
        if standing.revision > 0 && shown.is_some() {
            state.written_by = self.record(asset)?.signers;
        }
        Ok(state)
    }

    /// The decimal places of an asset's amounts. A false scale would multiply a payment, so two of several validators
    /// must have any but 0, or one must prove them.
    pub fn decimals(&self, asset: &TransactionId) -> Result<Decimals> {
        match self.standing(asset)?.rules.decimals {
            listed if listed.is_zero() || self.is_certified() => Ok(listed),
            listed if !self.can_confirm() => Ok(listed),
            _ => {
                // The CREATE names the chain that a proof must be of.
                drop(self.origin(asset));
                self.agreed_or_proven("the decimal places of the asset", |node| {
                    node.require(Protocol::V4)?;
                    Ok(node.standing(asset)?.rules.decimals)
                })
            }
        }
    }

    /// Names the next custodian of an asset, with the keys of its owners or the key of its present custodian. `data` is
    /// the JSON of the statement, or `null`. Returns `None` if that key is the custodian already.
    pub fn hand_over(
        &self,
        asset: &TransactionId,
        custodian: PublicKey,
        data: &str,
        keys: &[&SigningKey],
    ) -> Result<Option<Sent>> {
        let draft = self.prepare_handover(asset, custodian, data, &public_keys(keys)?)?;
        draft.map(|draft| self.sign_and_send(draft, keys)).transpose()
    }

    /// The same without signatures.
    #[doc(hidden)]
    pub fn prepare_handover(
        &self,
        asset: &TransactionId,
        custodian: PublicKey,
        data: &str,
        signers: &[PublicKey],
    ) -> Result<Option<Prepared>> {
        self.writable_chain()?;
        self.current_height()?;
        has_members("data", data)?;
        let standing = self.standing(asset)?;
        let is_custodian = |node: &Self| Ok(node.standing(asset)?.custodian == Some(custodian));
        if standing.custodian == Some(custodian)
            && self.agreed_or_proven("the custodian", is_custodian)?
        {
            return Ok(None);
        }
        self.check_not_frozen(&standing, signers)?;
        let Some(held) = self.only_output(asset)? else {
            let why = "is withdrawn or retired, and gets no other custodian";
            return Err(Error::refused(Rule::OutputRetired.at("asset", why)));
        };
        let owned_in = Some(held.spend.output.transaction);
        let mut terms = RegisterTerms::default();
        terms.custody = Some(Handover { number: standing.handovers + 1, custodian, owned_in });
        terms.custody_class = standing.class.map(|it| ClassReference { unique: Vec::new(), ..it });
        self.numbered_statement(Subject::Asset(*asset), &terms, data, signers).map(Some)
    }

    /// Whether enough keys of the present authority are among the signers, by the word of one validator.
    ///
    /// # Errors
    /// The code `AUTHORITY_POWER`, or [`TermsError::NoPower`], if the class has no authority.
    #[doc(hidden)]
    pub fn is_authority_over(&self, target: &FreezeTarget, signers: &[PublicKey]) -> Result<bool> {
        self.writable_chain()?;
        let is_met = || -> Result<bool> {
            let authority = match target {
                FreezeTarget::Asset(id) => {
                    self.standing(id)?.authority.ok_or(TermsError::NoPower(Power::Freeze, *id))?
                }
                FreezeTarget::Key(name, _) => {
                    let class = self.class(name)?;
                    let class = class.ok_or_else(|| TermsError::UnknownClass(name.clone()))?;
                    let why = "has no authority";
                    let authority = class.register_rules().ok().and_then(|rules| rules.authority);
                    authority
                        .ok_or_else(|| Error::refused(Rule::AuthorityPower.at("class", why)))?
                }
            };
            let signing = authority.keys.iter().filter(|key| signers.contains(key)).count();
            Ok(signing >= authority.needed().max(1))
        };
        match is_met() {
            Err(error) if error.is_transient() => Err(error),
            Ok(true) => Ok(true),
            // The validator may lack the latest version.
            Ok(false) | Err(_) => self.current_height().and_then(|_| is_met()),
        }
    }

    /// A frozen key hands nothing over. This says so before the others sign.
    fn check_not_frozen(&self, standing: &Standing, signers: &[PublicKey]) -> Result<()> {
        let may_freeze =
            standing.authority.as_ref().is_some_and(|it| it.may.contains(&Power::Freeze));
        let Some(class) = standing.class.as_ref().filter(|_| may_freeze) else { return Ok(()) };
        for key in signers {
            if self.freezes(&class.name, Subject::Key(*key))?.frozen {
                let why = format_args!("is {key}, which the authority has frozen");
                return Err(Error::refused(Rule::Frozen.at("signer", why)));
            }
        }
        Ok(())
    }

    /// A freeze or a handover, which all of `signers` sign. It has salt, so that its data can be erased.
    pub(crate) fn numbered_statement(
        &self,
        about: Subject,
        own: &RegisterTerms,
        data: &str,
        signers: &[PublicKey],
    ) -> Result<Prepared> {
        let mut signers = signers.to_vec();
        make_set(&mut signers);
        signers.first().ok_or(PaymentError::NoKey)?;
        let metadata =
            self.with_terms("null", &Terms { about: Some(about), ..Terms::default() })?;
        let output = [Share { amount: 1, condition: Condition::all_of(&signers) }];
        let metadata = own.add_to(&metadata).and_then(|it| add_salt(&it, clock::random()));
        Ok(metadata
            .and_then(|it| build::prepare_create(data, &it, &output, &signers))
            .map_err(PaymentError::Build)?)
    }
}

#[cfg(test)]
mod tests {
    use cairn_testing::stub::Stub;

    use super::*;
    use crate::{client_of, status_of};

    #[test]
    fn an_asset_that_a_lagging_validator_lacks_is_read_again() {
        let (status, shown) = (status_of(6, true), r#"{"status":"in_force"}"#);
        let status = (200, status.as_str());
        // After a 404 the client checks that the URL is that of an API, and then asks for the current height.
        let stub = Stub::start(vec![status, (404, "{}"), status, status, (200, shown)]);
        let asset = "1".repeat(64).parse().unwrap();
        assert_eq!(client_of(&[&stub]).asset_state(&asset).unwrap(), AssetState::default());
        assert!(stub.asked()[4].contains("holders=0"), "{:?}", stub.asked());
    }

    #[test]
    fn what_a_validator_without_statuses_overlooks_is_unchecked() {
        let (status, asset) = (status_of(5, true), "1".repeat(64).parse().unwrap());
        let state = serde_json::to_string(&AssetState::default()).unwrap();
        for (fields, is_unchecked) in [
            (r#""parents":["a"]"#, true),
            (r#""kind":"statement","class":{}"#, true),
            (r#""parents":["a"],"status":"in_force""#, false),
            (r#""kind":"asset","class":{},"holders_complete":false"#, false),
            (r#""kind":"asset","holders_complete":true"#, true),
        ] {
            let shown = format!(r#"{{"state":{state},{fields}}}"#);
            let stub = Stub::start(vec![(200, &status), (200, &shown)]);
            let state = client_of(&[&stub]).asset_state(&asset).unwrap();
            assert_eq!(state.parents_unchecked, is_unchecked, "{fields}");
        }
    }

    #[test]
    fn an_asset_may_be_retired_on_a_chain_without_registers() {
        let (status, asset) = (status_of(3, true), "1".repeat(64).parse().unwrap());
        let shown = r#"{"kind":"asset","holders_complete":true}"#;
        let stub = Stub::start(vec![(200, &status), (200, shown), (200, &status)]);
        assert!(client_of(&[&stub]).asset_state(&asset).unwrap().parents_unchecked);
    }
}
