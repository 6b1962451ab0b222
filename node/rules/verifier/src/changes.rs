//! The way from the trusted validators to the signers of a receipt.
//!
//! The verifier trusts one set of validators at a time: first that of the checkpoint, or else of the
//! genesis. A header counts if its signers hold more than two thirds of that set, even if the validators have changed
//! in blocks that the receipt omits. A *change* in the receipt is such a header, and names the next set to trust.
//!
//! A header names that set through the hash of the federation's *record*, which has two parts: the validators, and the
//! rest, such as open elections and observers.

use sha2::{Digest, Sha256};

use crate::{
    Trust, VerifyError,
    certificate::{self, Certificate, Signers, is_quorum},
    genesis::{Validator, Validators},
    header::{Header, take},
};

/// Domain tag of the federation's record.
const TAG: &[u8] = b"cairn/federation/1";
/// Domain tag of the part of the record that has the validators.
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
pub(crate) fn read_headers(
    changes: &[Change],
    path: &str,
    chain_id: [u8; 32],
    end: u64,
) -> Result<Vec<Header>, VerifyError> {
    let mut headers = Vec::new();
    let mut previous_height = 0;
    for (index, change) in changes.iter().enumerate() {
        let field = format!("{path}[{index}].header");
        let header = Header::read(&change.header, &field)?;
        if header.next_federation.is_none() || header.chain_id != chain_id {
            let wanted = "not a header of this chain that names the next validators";
            return Err(VerifyError::field(&field, wanted));
        }
        if header.height <= previous_height || header.height >= end {
            let wanted = "changes are in the order of the chain, and before the block";
            return Err(VerifyError::field(&field, wanted));
        }
        previous_height = header.height;
        headers.push(header);
    }
    Ok(headers)
}

/// Verifies each change after the checkpoint, and returns the validators after the last one. `headers` are those of the
/// changes, and `path` names their list in errors.
pub(crate) fn follow(
    changes: &[Change],
    headers: &[Header],
    path: &str,
    trust: &Trust,
) -> Result<Validators, VerifyError> {
    let mut trusted = trust.validators().clone();
    for (index, (change, header)) in changes.iter().zip(headers).enumerate() {
        if header.height <= trust.checkpoint_height() {
            continue;
        }
        let field = |name: &str| format!("{path}[{index}].{name}");
        // A change has no list of its voters, so its certificate is checked against the trusted validators alone.
        certificate::check(&change.certificate, header, &trusted, &field("certificate"))?;
        let record_hash = Sha256::new()
            .chain_update(TAG)
            .chain_update(Sha256::digest(&change.validators))
            .chain_update(change.rest);
        if header.next_federation != Some(record_hash.finalize().into()) {
            return Err(other_validators(&field("validators")));
        }
        trusted = decode_validators(&change.validators)
            .ok_or_else(|| other_validators(&field("validators")))?;
    }
    Ok(trusted)
}

/// Follows the changes of a file, whose headers are `change_headers`, and checks the certificate of the file's own
/// `header`. `file` is the first part of the paths in errors.
pub(crate) fn check_signers(
    decision: &Decision,
    change_headers: &[Header],
    header: &Header,
    file: &str,
    trust: &Trust,
) -> Result<Signers, VerifyError> {
    let trusted = follow(&decision.changes, change_headers, &format!("{file}.changes"), trust)?;
    let path = format!("{file}.certificate");
    let Some(lineage) = &header.lineage else {
        return certificate::check(&decision.certificate, header, &trusted, &path);
    };

    // From protocol 3 on, the header names its voters, and the signers must be a quorum of two sets. The first is these
    // voters, because precommits of former validators do not decide a block.
    let voters = match &decision.voters {
        Some(bytes) if lineage.voters == *Sha256::digest(bytes) => decode_validators(bytes),
        _ => None,
    };
    let voters = voters.ok_or_else(|| other_validators(&format!("{file}.voters")))?;
    let signers = certificate::check(&decision.certificate, header, &voters, &path)?;

    // The second is the trusted validators, because a forged header can name any voters. Here a signer counts with its
    // trusted power, and only if it has signed with its trusted key.
    let mut have = 0_u64;
    for name in &signers.names {
        if let Some((_, trusted_validator)) = trusted.find(name)
            && let Some((_, voter)) = voters.find(name)
            && trusted_validator.key_for(header) == voter.key_for(header)
        {
            have = have.saturating_add(trusted_validator.power);
        }
    }
    let total = trusted.total_power();
    if !is_quorum(have, total) {
        let wanted = format!(
            "signers hold {have} of the {total} voting power that is trusted, more than two thirds are needed"
        );
        return Err(VerifyError::field(&format!("{path}.signatures"), wanted));
    }
    Ok(signers)
}

fn other_validators(field: &str) -> VerifyError {
    VerifyError::field(field, "not the validators that the header names")
}

/// Reads domain tag, number of validators, and for each its name, consensus key, member key and
/// power.
fn decode_validators(bytes: &[u8]) -> Option<Validators> {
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
