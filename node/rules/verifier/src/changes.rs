//! The way from the trusted validators to the signers of a receipt.
//!
//! The verifier trusts one set of validators at a time: first that of the checkpoint, or else of the
//! genesis. A header counts if its signers hold more than two thirds of that set, whichever changes lie
//! between. A change in the receipt is such a header, and names the next set to trust.

use sha2::{Digest, Sha256};

use crate::{
    BlockReference, Trust, VerifyError,
    certificate::{self, Certificate, Signers, is_quorum},
    genesis::{Validator, Validators},
    header::{Header, take},
};

/// Domain tags of the federation's record, and of the part with the validators.
const TAG: &[u8] = b"cairn/federation/1";
const SET_TAG: &[u8] = b"cairn/validators/1";

/// The fields of a receipt or a certified digest which prove that its header was decided.
pub(crate) struct Decision {
    pub(crate) certificate: Certificate,
    /// The validators that voted on the block. Only with a header of version 3.
    pub(crate) voters: Option<Vec<u8>>,
    /// Empty with a header of version 1.
    pub(crate) changes: Vec<Change>,
}

/// A block that changed the validators.
pub(crate) struct Change {
    pub(crate) header: Vec<u8>,
    pub(crate) certificate: Certificate,
    /// The first part of the record after the block: the validators.
    pub(crate) validators: Vec<u8>,
    /// The hash of the second part, which a receipt does not need.
    pub(crate) rest: [u8; 32],
}

/// Reads the headers of the changes, and checks that they lie in order below the height `end`.
pub(crate) fn headers(
    changes: &[Change],
    path: &str,
    chain_id: [u8; 32],
    end: u64,
) -> Result<Vec<Header>, VerifyError> {
    let mut headers: Vec<Header> = Vec::new();
    for (at, change) in changes.iter().enumerate() {
        let field = format!("{path}[{at}].header");
        let made = Header::read(&change.header, &field)?;
        if made.next_federation.is_none() || made.chain_id != chain_id {
            let wanted = "not a header of this chain that names the next validators";
            return Err(VerifyError::field(&field, wanted));
        }
        if made.height <= headers.last().map_or(0, |it| it.height) || made.height >= end {
            let wanted = "changes are in the order of the chain, and before the block";
            return Err(VerifyError::field(&field, wanted));
        }
        headers.push(made);
    }
    Ok(headers)
}

/// The validators after the last of these changes, whose headers are `made`. Changes up to the checkpoint
/// are skipped.
pub(crate) fn follow(
    (changes, made): (&[Change], &[Header]),
    path: &str,
    trust: &Trust,
) -> Result<Validators, VerifyError> {
    let mut trusted = trust.validators().clone();
    let from = trust.checkpoint().map_or(0, |BlockReference { height, .. }| height);
    let changes = changes.iter().zip(made).enumerate();
    for (at, (change, made)) in changes.filter(|(_, (_, made))| made.height > from) {
        let field = |name: &str| format!("{path}[{at}].{name}");
        certificate::check(&change.certificate, made, &trusted, &field("certificate"))?;
        let hash = Sha256::new()
            .chain_update(TAG)
            .chain_update(Sha256::digest(&change.validators))
            .chain_update(change.rest);
        let is_named = made.next_federation == Some(hash.finalize().into());
        trusted = is_named.then(|| read(&change.validators)).flatten().ok_or_else(|| {
            VerifyError::field(&field("validators"), "not the validators that the header names")
        })?;
    }
    Ok(trusted)
}

/// Follows the changes after the checkpoint, whose headers are `made`, and checks the certificate of the
/// file's own header. `file` is the first part of the paths in errors.
pub(crate) fn signers(
    decision: &Decision,
    (made, header): (&[Header], &Header),
    file: &str,
    trust: &Trust,
) -> Result<Signers, VerifyError> {
    let trusted = follow((&decision.changes, made), &format!("{file}.changes"), trust)?;
    let path = format!("{file}.certificate");
    let check = |voters| certificate::check(&decision.certificate, header, voters, &path);
    let Some(lineage) = &header.lineage else { return check(&trusted) };

    // Precommits of former validators do not make a decision: the voters of the block must be a
    // quorum too.
    let voters = decision.voters.as_ref().filter(|it| lineage.voters == *Sha256::digest(it));
    let voters = voters.and_then(|bytes| read(bytes)).ok_or_else(|| {
        VerifyError::field(&format!("{file}.voters"), "not the validators that the header names")
    })?;
    let signers = check(&voters)?;
    let trusted_power = |name: &String| {
        let (_, then) = trusted.find(name)?;
        let (_, now) = voters.find(name)?;
        (then.key_for(header) == now.key_for(header)).then_some(then.power)
    };
    let have = signers.names.iter().filter_map(trusted_power).fold(0, u64::saturating_add);
    let total = trusted.total_power();
    if !is_quorum(have, total) {
        let wanted = format!(
            "signers hold {have} of the {total} voting power that is trusted, more than two thirds are needed"
        );
        return Err(VerifyError::field(&format!("{path}.signatures"), wanted));
    }
    Ok(signers)
}

/// Reads domain tag, number of validators, and for each its name, consensus key, member key and
/// power.
fn read(bytes: &[u8]) -> Option<Validators> {
    let rest = &mut bytes.strip_prefix(SET_TAG)?;
    let mut validators = Vec::new();
    for _ in 0..u32::from_be_bytes(take(rest)?) {
        let length = usize::try_from(u32::from_be_bytes(take(rest)?)).ok()?;
        let (name, left) = rest.split_at_checked(length)?;
        *rest = left;
        validators.push(Validator {
            name: std::str::from_utf8(name).ok()?.to_owned(),
            consensus_key: take(rest)?,
            member_key: take(rest)?,
            power: u64::from_be_bytes(take(rest)?),
        });
    }
    rest.is_empty().then(|| Validators::new(validators))
}
