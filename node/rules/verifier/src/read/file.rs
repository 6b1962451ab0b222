//! The fields of a certified read.

use serde_json::{Value, json};

use super::{Confirmation, Question, READ_BYTES_MAX, ReadClaim};
use crate::{
    BlockReference, VerifyError,
    changes::{self, Change},
    header::Header,
    json::Field,
    receipt::read_change,
};

/// The version of the file's format.
const FORMAT: u16 = 1;

/// A statement with the signature of a validator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedBy<T> {
    /// The name of the validator.
    pub validator: String,
    /// A [`Confirmation`], or nothing for the claim of the file.
    pub statement: T,
    /// The signature by its consensus key.
    pub signature: [u8; 64],
}

impl ReadClaim {
    /// The file of a certified read. `signatures` and `confirmations` must be in the order of the validators. `blocks`
    /// is the JSON list of the changes of the validators, followed by the latest block in the same form.
    pub fn to_file(
        &self,
        signatures: &[SignedBy<()>],
        confirmations: &[SignedBy<Confirmation>],
        blocks: &Value,
    ) -> Value {
        let confirmations = confirmations.iter().map(|confirmation| {
            let mut entry = confirmation.to_json();
            entry["height"] = confirmation.statement.height.into();
            entry["time_ms"] = confirmation.statement.time_ms.into();
            entry
        });
        json!({
            "format": FORMAT,
            "chain_id": hex::encode(self.chain_id),
            "question": self.question.to_string(),
            "height": self.height,
            "time_ms": self.time_ms,
            "status": self.status(),
            "result": self.result.as_deref().unwrap_or_default(),
            "signatures": signatures.iter().map(SignedBy::to_json).collect::<Value>(),
            "confirmations": confirmations.collect::<Value>(),
            "blocks": blocks,
        })
    }
}

impl<T> SignedBy<T> {
    fn to_json(&self) -> Value {
        json!({ "validator": self.validator, "signature": hex::encode(self.signature) })
    }

    fn read(validator: &Field, statement: T, signature: &Field) -> Result<Self, VerifyError> {
        let validator = validator.text("must be the name of a validator")?.to_owned();
        Ok(Self { validator, statement, signature: signature.bytes()? })
    }
}

/// A parsed file. Only the form of its fields is checked.
pub(super) struct ReadFile {
    pub(super) claim: ReadClaim,
    pub(super) signatures: Vec<SignedBy<()>>,
    pub(super) confirmations: Vec<SignedBy<Confirmation>>,
    /// The changes of the validators, and then the latest block in the form of a change. Empty on a chain without
    /// blocks.
    pub(super) blocks: Vec<Change>,
    /// The header of each of the `blocks`.
    pub(super) headers: Vec<Header>,
}

impl ReadFile {
    pub(super) fn read(text: &[u8]) -> Result<Self, VerifyError> {
        #[rustfmt::skip]
        let [format, chain_id, question, height, time_ms, status, result, signatures, confirmations, blocks] =
            Field::read_up_to(READ_BYTES_MAX, "read", text)?.members([
                "format", "chain_id", "question", "height", "time_ms", "status", "result", "signatures",
                "confirmations", "blocks",
            ])?;
        if format.number::<u16>()? != FORMAT {
            return Err(format.wrong("must be 1, the format that this version reads"));
        }
        let chain_id = chain_id.bytes()?;
        let blocks = read_list(blocks, read_change)?;
        // The list ends with the latest block itself, so no later block limits the heights.
        let headers = changes::read_headers(&blocks, "read.blocks", chain_id, u64::MAX)?;
        let genesis = BlockReference { height: 0, block_id: chain_id };
        let claim = ReadClaim {
            chain_id,
            latest: headers.last().map_or(genesis, Header::reference),
            time_ms: time_ms.number()?,
            question: read_question(&question)?,
            height: height.number()?,
            result: match (status.number::<u16>()?, result.text("must be text")?) {
                (200, body) => Some(body.to_owned()),
                (404, "") => None,
                _ => return Err(status.wrong("must be 200, or 404 with an empty result")),
            },
        };
        if claim.height > claim.latest.height {
            return Err(height.wrong("must not be above the last of the blocks"));
        }
        let signatures = read_list(signatures, |entry| {
            let [validator, signature] = entry.members(["validator", "signature"])?;
            SignedBy::read(&validator, (), &signature)
        })?;
        let confirmations = read_list(confirmations, read_confirmation)?;
        Ok(Self { claim, signatures, confirmations, blocks, headers })
    }
}

/// Reads a question, which must be written exactly as validators sign it: see [`Question::signed`].
fn read_question(field: &Field) -> Result<Question, VerifyError> {
    let wanted = "must be a path with sorted and percent-encoded parameters";
    let text = field.text(wanted)?;
    let question = Question::parse(text).filter(|question| question.signed().to_string() == text);
    question.ok_or_else(|| field.wrong(wanted))
}

fn read_confirmation(entry: Field) -> Result<SignedBy<Confirmation>, VerifyError> {
    let [validator, height, time_ms, signature] =
        entry.members(["validator", "height", "time_ms", "signature"])?;
    let confirmation = Confirmation { height: height.number()?, time_ms: time_ms.number()? };
    SignedBy::read(&validator, confirmation, &signature)
}

fn read_list<T>(
    list: Field,
    read: fn(Field) -> Result<T, VerifyError>,
) -> Result<Vec<T>, VerifyError> {
    list.list()?.into_iter().map(read).collect()
}
