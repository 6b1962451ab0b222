//! The file that members pass around: a recovery, its terms, and the approvals and signatures so far.

use serde::{Deserialize, Serialize};

use super::{RecoveryError, is_recovery};
use crate::{
    block::{Block, Header, front},
    encoding::Writer,
    genesis::Validator,
    ids::{BlockId, ChainId, Height, PublicKey},
    json::Strictness,
    limits::VALIDATORS_MAX,
    signature::{self, Claim, Sign},
    transaction::parse_all,
    validator_set::ValidatorSet,
    vote::{Certificate, VoteKind, is_quorum, vote_sign_bytes},
};

/// Domain tag of an approval.
const APPROVAL_TAG: &[u8] = b"cairn/recovery-approval/1";

/// The version of the file that has no [`Terms`].
const FORMAT_1: u32 = 1;

/// The version of the file that has [`Terms`].
const FORMAT_2: u32 = 2;

/// A recovery on its way to a certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Document {
    format: u32,
    /// The chain that is recovered.
    pub chain_id: ChainId,
    /// The last block that the chain keeps.
    pub height: Height,
    /// The validators after the recovery, as the file states them. The methods count voting power by this list, so a
    /// validator compares it with its own chain before it approves.
    pub validators: Vec<Validator>,
    /// The block without its certificate, in hexadecimal digits.
    block: String,
    /// `None` in format 1, which has only signatures, of round 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    round: Option<Round>,
    /// An earlier round in which a quorum approved the same block.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    carries: Option<Round>,
    /// The signatures of the certificate.
    signatures: Vec<MemberSignature>,
}

/// What members accept beside the block.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Terms {
    /// The round of the recovery. A later round replaces an earlier one.
    pub round: u32,
    /// The validators that were not asked, and promise nothing.
    pub without: Vec<String>,
    /// Ordinary blocks of this height that a validator has precommitted. One of them may have been
    /// acknowledged.
    pub discards: Vec<BlockId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Round {
    terms: Terms,
    approvals: Vec<MemberSignature>,
}

/// A signature with the member key of a validator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct MemberSignature {
    validator: String,
    signature: String,
}

/// A signature that holds, with its validator.
struct ValidSignature<'a> {
    validator: &'a Validator,
    signature: &'a MemberSignature,
}

impl Document {
    /// The document for a block, without terms and signatures. `validators` are those after it.
    pub fn new(block: &Block, validators: &ValidatorSet) -> Self {
        let (unsigned_block, _) = block.encode_apart(validators.founders());
        Self {
            format: FORMAT_1,
            chain_id: block.header.chain,
            height: Height(block.header.height.0 - 1),
            validators: validators.validators().to_vec(),
            block: hex::encode(unsigned_block),
            round: None,
            carries: None,
            signatures: Vec::new(),
        }
    }

    /// The document for the same block on other terms, without approvals. It carries forward the round in which a
    /// quorum has approved this document.
    #[must_use]
    pub fn on_terms(self, terms: Terms) -> Self {
        let carries = if self.is_approved() { self.round } else { self.carries };
        let carries = carries.filter(|earlier| earlier.terms.round < terms.round);
        let round = Some(Round { terms, approvals: Vec::new() });
        Self { format: FORMAT_2, round, carries, signatures: Vec::new(), ..self }
    }

    /// The terms; `None` in a document of format 1.
    pub fn terms(&self) -> Option<&Terms> {
        self.round.as_ref().map(|round| &round.terms)
    }

    /// The block, with the valid signatures so far: one invalid signature would spoil the certificate.
    /// [`Document::is_certified`] says whether they suffice.
    ///
    /// # Errors
    /// When the document is damaged, or says something else than its block.
    pub fn block(&self) -> Result<Block, RecoveryError> {
        let expected_format = if self.round.is_some() { FORMAT_2 } else { FORMAT_1 };
        if self.format != expected_format {
            return Err(damaged("its format is that of a later version"));
        }
        if self.validators.len() > VALIDATORS_MAX {
            return Err(damaged("it has too many validators"));
        }
        let unsigned_block = self.unsigned_block()?;
        let header = front(&unsigned_block)?;
        let message = self.sign_bytes(&header);
        let mut signatures = Vec::new();
        for (index, validator) in (0..).zip(&self.validators) {
            let Some(signature) = find_signature(&self.signatures, validator) else { continue };
            let Some(bytes) = signature.bytes() else { continue };
            let claim = Claim { key: validator.member_key, message: &message, signature: bytes };
            if signature::holds(&claim) {
                signatures.push((index, bytes));
            }
        }
        let is_next_block =
            header.chain == self.chain_id && self.height.0.checked_add(1) == Some(header.height.0);
        if !is_recovery(&header) || !is_next_block {
            return Err(damaged("its block is no recovery of this chain at this height"));
        }
        let height = header.height;
        let round = self.round_number();
        let block = header.id();
        // From protocol 2 on, the bitmap of signers has this fixed width, however many validators there are.
        let certificate = Certificate { height, round, block, signatures }.encode(VALIDATORS_MAX);
        // The 0 stands for the number of founders. Only a block of protocol 1 needs it, and that is never a recovery.
        let block = Block::decode(&Block::join(&unsigned_block, &certificate)?, 0)?;
        for (name, key) in registrations(&block)? {
            let has_key =
                |validator: &Validator| validator.name == name && validator.consensus_key == key;
            if !self.validators.iter().any(has_key) {
                return Err(damaged("`validators` lacks a key that its block registers"));
            }
        }
        Ok(block)
    }

    /// The validators that get new consensus keys.
    ///
    /// # Errors
    /// As [`Document::block`].
    pub fn changes(&self) -> Result<Vec<(String, PublicKey)>, RecoveryError> {
        registrations(&self.block()?)
    }

    /// The bytes that an approval signs: chain, height, block and terms.
    ///
    /// # Errors
    /// When the document is damaged, or has no terms.
    pub fn approval_bytes(&self) -> Result<Vec<u8>, RecoveryError> {
        let terms = self.terms().ok_or_else(|| damaged("it has no terms"))?;
        Ok(approval_bytes(&self.header()?, terms))
    }

    /// Adds the approval of a member. Only its validator may do that, after its [`super::Promise`] is
    /// durable.
    ///
    /// # Errors
    /// As [`Document::approval_bytes`], and when the key is not that of a member.
    pub fn approve(&mut self, member: &dyn Sign) -> Result<(), RecoveryError> {
        let approval = self.sign_as(member, &self.approval_bytes()?)?;
        if let Some(round) = &mut self.round {
            approval.insert_into(&mut round.approvals);
        }
        Ok(())
    }

    /// Adds the signature of a member to the certificate. Returns the name of its validator. Only the
    /// validator may do that, after its [`super::Promise`] is durable.
    ///
    /// # Errors
    /// As [`Document::block`], and when the key is not that of a member.
    pub fn sign(&mut self, member: &dyn Sign) -> Result<String, RecoveryError> {
        let signature = self.sign_as(member, &self.sign_bytes(&self.block()?.header))?;
        let name = signature.validator.clone();
        signature.insert_into(&mut self.signatures);
        Ok(name)
    }

    /// Adds the valid approvals and signatures of another copy.
    ///
    /// # Errors
    /// When it is for another block, or has other terms.
    pub fn merge(&mut self, other: Self) -> Result<(), RecoveryError> {
        let is_same_recovery = self.block == other.block
            && self.validators == other.validators
            && self.terms() == other.terms();
        if !is_same_recovery {
            return Err(damaged("the copies are of different recoveries"));
        }
        let header = self.header()?;
        for valid in other.valid_signatures(&other.signatures, &self.sign_bytes(&header)) {
            valid.signature.clone().insert_into(&mut self.signatures);
        }
        if let Some(own) = &mut self.round
            && let Some(Round { terms, approvals }) = &other.round
        {
            for valid in other.valid_signatures(approvals, &approval_bytes(&header, terms)) {
                valid.signature.clone().insert_into(&mut own.approvals);
            }
        }
        Ok(())
    }

    /// The voting power of the members that have approved, and the total power. In format 1 a signature counts as an
    /// approval.
    pub fn approved(&self) -> (u64, u64) {
        let power = match &self.round {
            Some(round) => power_of(self.approvers(round)),
            None => self.signed_power(),
        };
        (power, self.total_power())
    }

    /// Whether more than two thirds of the voting power have approved it.
    pub fn is_approved(&self) -> bool {
        self.round.as_ref().is_some_and(|round| self.has_quorum(round))
    }

    /// Whether more than two thirds of the voting power have signed the certificate.
    pub fn is_certified(&self) -> bool {
        is_quorum(self.signed_power(), self.total_power())
    }

    /// The latest round in which the document shows approvals of a quorum for its block.
    pub fn proven_round(&self) -> Option<u32> {
        let mut rounds = self.round.iter().chain(&self.carries);
        let proven = rounds.find(|round| self.has_quorum(round)).map(|round| round.terms.round);
        // The round is the document's own, which is approved, or a carried one. A carried round must be an earlier one.
        // `on_terms` makes sure of that, but a file may come from anybody.
        proven.filter(|round| *round < self.round_number() || self.is_approved())
    }

    /// The names of the validators that have not approved, and are not left out.
    pub fn awaited(&self) -> Vec<&str> {
        let Some(round) = &self.round else { return Vec::new() };
        let approvers = self.approvers(round);
        let awaited = self.validators.iter().filter(|validator| {
            !approvers.contains(validator) && !round.terms.without.contains(&validator.name)
        });
        awaited.map(|validator| validator.name.as_str()).collect()
    }

    fn round_number(&self) -> u32 {
        self.terms().map_or(0, |terms| terms.round)
    }

    fn unsigned_block(&self) -> Result<Vec<u8>, RecoveryError> {
        hex::decode(&self.block).map_err(|_| damaged("`block` is not hexadecimal"))
    }

    fn header(&self) -> Result<Header, RecoveryError> {
        Ok(front(&self.unsigned_block()?)?)
    }

    fn sign_bytes(&self, header: &Header) -> Vec<u8> {
        let Header { chain, height, .. } = header;
        let round = self.round_number();
        vote_sign_bytes(chain, VoteKind::Precommit, *height, round, Some(header.id()))
    }

    fn total_power(&self) -> u64 {
        power_of(&self.validators)
    }

    fn signed_power(&self) -> u64 {
        let Ok(header) = self.header() else { return 0 };
        let signatures = self.valid_signatures(&self.signatures, &self.sign_bytes(&header));
        power_of(signatures.iter().map(|valid| valid.validator))
    }

    fn has_quorum(&self, round: &Round) -> bool {
        is_quorum(power_of(self.approvers(round)), self.total_power())
    }

    fn approvers<'a>(&'a self, round: &'a Round) -> Vec<&'a Validator> {
        let Ok(header) = self.header() else { return Vec::new() };
        let message = approval_bytes(&header, &round.terms);
        let approvals = self.valid_signatures(&round.approvals, &message);
        approvals.iter().map(|valid| valid.validator).collect()
    }

    /// The signatures in a list that hold for a message. Only the first signature of each validator counts.
    fn valid_signatures<'a>(
        &'a self,
        signatures: &'a [MemberSignature],
        message: &[u8],
    ) -> Vec<ValidSignature<'a>> {
        let mut valid = Vec::new();
        for validator in self.validators.iter().take(VALIDATORS_MAX) {
            if let Some(signature) = find_signature(signatures, validator)
                && let Some(bytes) = signature.bytes()
                && signature::holds(&Claim { key: validator.member_key, message, signature: bytes })
            {
                valid.push(ValidSignature { validator, signature });
            }
        }
        valid
    }

    fn sign_as(&self, member: &dyn Sign, message: &[u8]) -> Result<MemberSignature, RecoveryError> {
        let key = member.public();
        let validator = self.validators.iter().find(|validator| validator.member_key == key);
        let validator = validator.ok_or(RecoveryError::Stranger(key))?.name.clone();
        Ok(MemberSignature { validator, signature: hex::encode(member.sign(message)) })
    }
}

impl MemberSignature {
    fn bytes(&self) -> Option<[u8; 64]> {
        let mut bytes = [0; 64];
        hex::decode_to_slice(&self.signature, &mut bytes).ok()?;
        Some(bytes)
    }

    /// Adds it to a list, in place of an earlier one of its validator.
    fn insert_into(self, list: &mut Vec<Self>) {
        list.retain(|earlier| earlier.validator != self.validator);
        list.push(self);
    }
}

fn find_signature<'a>(
    signatures: &'a [MemberSignature],
    validator: &Validator,
) -> Option<&'a MemberSignature> {
    signatures.iter().find(|signature| signature.validator == validator.name)
}

/// The sum saturates, because the validators of a document are not checked.
fn power_of<'a>(validators: impl IntoIterator<Item = &'a Validator>) -> u64 {
    validators.into_iter().fold(0, |sum, validator| sum.saturating_add(validator.power))
}

fn approval_bytes(header: &Header, Terms { round, without, discards }: &Terms) -> Vec<u8> {
    let mut writer = Writer::tagged(APPROVAL_TAG);
    writer.raw(&header.chain.0).u64(header.height.0).u32(*round).raw(&header.id().0);
    writer.u64(without.len() as u64);
    for name in without {
        writer.bytes(name.as_bytes());
    }
    for block in discards {
        writer.raw(&block.0);
    }
    writer.finish()
}

fn damaged(why: &str) -> RecoveryError {
    RecoveryError::Damaged(why.to_owned())
}

/// The consensus keys that a recovery registers, with the names of their validators.
fn registrations(block: &Block) -> Result<Vec<(String, PublicKey)>, RecoveryError> {
    let results = parse_all(&block.body, Strictness::Strict);
    let registrations = results.into_iter().map(|result| result.ok()?.registration());
    let registrations: Option<Vec<_>> = registrations.collect();
    registrations.ok_or_else(|| damaged("a transaction of its block registers no key"))
}
