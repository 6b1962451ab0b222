//! Certified reads: offline proofs that a question to the API had a result after a block, and that this
//! block was the latest at a time. `docs/reference/trust.md` describes the checks in words.
//!
//! The result needs signatures of more than a third of the power, because one correct signer suffices for it. The time
//! needs confirmations of a quorum: a single correct validator may be cut off and miss later blocks, and former
//! validators keep their keys. A quorum that confirms the time shares a correct validator with the quorum that decides
//! the next block.

mod expected;
mod file;
mod question;
mod signed;

use serde_json::{Value, json};

use self::file::ReadFile;
pub use self::{
    expected::{Expected, MaxAge},
    file::SignedBy,
    question::Question,
    signed::{Confirmation, ReadClaim},
};
use crate::{Trust, VerifyError, certificate, changes, genesis::Validators, recoveries};

/// Maximum size of a certified read, in bytes.
pub const READ_BYTES_MAX: usize = 16 << 20;

/// What a verified read proves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProvenRead {
    /// The human-readable name of the chain.
    pub chain: String,
    /// The question, its result, the height and the time.
    pub claim: ReadClaim,
    /// The cursor of the next page, if the result is a page and not the last.
    pub next_cursor: Option<String>,
    /// The names of the validators that signed the result.
    pub signers: Vec<String>,
    /// Their voting power.
    pub signed_power: u64,
    /// The total voting power.
    pub total_power: u64,
}

impl Trust {
    /// Verifies the file of a certified read.
    ///
    /// # Errors
    /// The first check that fails. The file proves nothing then.
    pub fn verify_read(&self, file: &[u8], expected: &Expected) -> Result<ProvenRead, VerifyError> {
        // 1. The file has every field once, in the right form, and no other field.
        let file = ReadFile::read(file)?;
        let ReadFile { claim, signatures, confirmations, .. } = &file;

        // 2. The blocks lead from the trust file to the validators after the latest block.
        self.check_latest(claim)?;
        let validators = changes::follow(&file.blocks, &file.headers, "read.blocks", self)?;

        // 3. More than a third of their power signed the claim.
        let message = claim.sign_bytes();
        let signed_power =
            check_signed("read.signatures", signatures, &validators, 1, |()| message.clone())?;

        // 4. More than two thirds had no later block at the time.
        let sign_bytes = |confirmation: &Confirmation| confirmation.sign_bytes(&claim.chain_id);
        if !planted!(TimeUnconfirmed) {
            check_signed("read.confirmations", confirmations, &validators, 2, sign_bytes)?;
        }
        if !planted!(AnyConfirmation) {
            check_covered(&file)?;
        }

        // 5. The trust file names the recoveries on the way.
        if !planted!(ReadOfAnyBranch) {
            self.check_recoveries(&file)?;
        }

        // 6. The question, the height and the age are as required.
        if !planted!(AnyRead) {
            expected.check(claim)?;
        }
        Ok(ProvenRead {
            chain: self.genesis.name().to_owned(),
            next_cursor: read_next_cursor(claim)?,
            signers: signatures.iter().map(|signature| signature.validator.clone()).collect(),
            signed_power,
            total_power: validators.total_power(),
            claim: file.claim,
        })
    }

    /// Checks that the read is of this chain, and not from before a block that the trust file names. A read from before
    /// such a block may be signed by validators that have been replaced since.
    fn check_latest(&self, claim: &ReadClaim) -> Result<(), VerifyError> {
        let ReadClaim { chain_id, latest, .. } = claim;
        if *chain_id != self.genesis.chain_id() {
            let wanted = "of another chain than the genesis: take the genesis of that chain";
            return Err(VerifyError::field("read.chain_id", wanted));
        }
        let recovery = self.recoveries.last().copied();
        for (field, named) in
            [("trust.checkpoint", self.checkpoint()), ("trust.recoveries", recovery)]
        {
            if let Some(named) = named
                && named.height >= latest.height
                && named != *latest
            {
                let wanted =
                    format!("the read is of block {latest}, which does not follow {named}");
                return Err(VerifyError::field(field, wanted));
            }
        }
        Ok(())
    }

    fn check_recoveries(&self, file: &ReadFile) -> Result<(), VerifyError> {
        // The last header is that of the latest block, and the others are those of changes. An empty chain has none.
        let Some((last, before)) = file.headers.split_last() else { return Ok(()) };
        recoveries::check_confirmed(before, last, "read", "blocks", self)?;
        Ok(())
    }
}

/// The time in the header of the latest block of a file. It is proven only if [`Trust::verify_read`] accepts the file.
#[doc(hidden)]
pub fn latest_block_time_ms(file: &[u8]) -> Option<u64> {
    Some(ReadFile::read(file).ok()?.headers.last()?.time_ms)
}

impl ProvenRead {
    /// Whether the question has no cursor: the result is the first page of a list, or no list at all.
    pub fn is_first_page(&self) -> bool {
        self.claim.question.parameter("cursor").is_none()
    }

    /// Whether this is the page after another one of the same list.
    pub fn continues(&self, before: &Self) -> bool {
        let list = |page: &Self| page.claim.question.without(&["cursor", "limit"]);
        !self.is_first_page()
            && self.claim.question.parameter("cursor") == before.next_cursor.as_deref()
            && list(self) == list(before)
            && self.claim.height == before.claim.height
    }

    /// The result as JSON, with `"valid": true`.
    pub fn to_json(&self) -> Value {
        let Self { chain, claim, next_cursor, signers, signed_power, total_power } = self;
        json!({
            "valid": true,
            "chain": chain,
            "chain_id": hex::encode(claim.chain_id),
            "question": claim.question.to_string(),
            "result": claim.result,
            "height": claim.height,
            "latest_height": claim.latest.height,
            "block_id": hex::encode(claim.latest.block_id),
            "time_ms": claim.time_ms,
            "next_cursor": next_cursor,
            "signers": signers,
            "signed_power": signed_power,
            "total_power": total_power,
        })
    }
}

/// As [`crate::verdict`], for a certified read and the JSON of [`Expected::read`].
pub fn read_verdict(read: &[u8], trust: &[u8], expected: &[u8]) -> String {
    let result =
        Trust::read(trust).and_then(|trust| trust.verify_read(read, &Expected::read(expected)?));
    match result {
        Ok(proven) => proven.to_json().to_string(),
        Err(error) => error.to_json().to_string(),
    }
}

/// Checks that the signers in `list` hold more than `thirds`/3 of the voting power, and returns their power. `path`
/// names `list` in errors.
fn check_signed<T>(
    path: &str,
    list: &[SignedBy<T>],
    validators: &Validators,
    thirds: u128,
    sign_bytes: impl Fn(&T) -> Vec<u8>,
) -> Result<u64, VerifyError> {
    let mut remaining = validators.list.iter();
    let mut have = 0_u64;
    for (index, SignedBy { validator, statement, signature }) in list.iter().enumerate() {
        // The search consumes the iterator, so no signer counts twice.
        let Some(signer) = remaining.find(|candidate| candidate.name == *validator) else {
            let wanted = "signers must be validators after the block, in their order and each once";
            return Err(VerifyError::field(&format!("{path}[{index}].validator"), wanted));
        };
        if !certificate::holds(&signer.consensus_key, &sign_bytes(statement), signature) {
            let wanted = format!("{validator} has not signed this");
            return Err(VerifyError::field(&format!("{path}[{index}].signature"), wanted));
        }
        have = have.saturating_add(signer.power);
    }
    let total = validators.total_power();
    if u128::from(have) * 3 <= u128::from(total) * thirds {
        let wanted =
            format!("signers hold {have} of {total} voting power, more than {thirds}/3 is needed");
        return Err(VerifyError::field(path, wanted));
    }
    Ok(have)
}

/// Checks that each confirmation supports the height and the time of the claim.
fn check_covered(ReadFile { claim, confirmations, .. }: &ReadFile) -> Result<(), VerifyError> {
    for (index, confirmation) in confirmations.iter().enumerate() {
        if !confirmation.statement.covers(claim.latest.height, claim.time_ms) {
            let wanted = "it has a later block or an earlier time than the read";
            return Err(VerifyError::field(&format!("read.confirmations[{index}]"), wanted));
        }
    }
    Ok(())
}

/// The member `next_cursor` of the result, which is a JSON object on every route that can be certified. An object
/// without that member is no page, or the last one, and gives `None`.
fn read_next_cursor(claim: &ReadClaim) -> Result<Option<String>, VerifyError> {
    #[derive(serde::Deserialize)]
    struct Page {
        next_cursor: Option<String>,
    }
    let Some(result) = &claim.result else { return Ok(None) };
    match serde_json::from_str::<Page>(result) {
        Ok(page) => Ok(page.next_cursor),
        Err(_) => Err(VerifyError::field("read.result", "must be JSON")),
    }
}
