//! The erased form of a transaction: JSON whose last member is `erased`.
//!
//! No sender can forge a mark. A transaction with the member `erased` is never committed, but a block may record it as
//! refused. So the form of a refused copy has two shapes, and the recorded refusal says which one counts as erased. A
//! sender who submits either shape gets a refusal that calls for the other one: see `refused_text`.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Erasable, Uncovered, claimed_ids, coverage::parse_erasable};
use crate::{
    block::{Block, PartHashes, with_metadata},
    execution::Outcome,
    ids::{Hash, Height, TransactionId},
    link::kept_with_notices,
    refusal::RecordedRefusal,
};

/// The text before the value of the member `erased`.
const MEMBER: &[u8] = br#","erased":"#;

/// Which erasure has removed the data of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Mark {
    /// The id of its declaration.
    pub erasure: TransactionId,
    /// The block that has committed the declaration.
    pub height: Height,
    /// The time of that block, in milliseconds since 1970.
    pub time_ms: u64,
}

/// The hashes over erased data that a replay needs. `body_hash` and `member_hash` are those of the `Parsed`
/// transaction, and `unique` has the keys of its unique values in the registry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeptHashes {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) body_hash: Option<Hash>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) member_hash: Option<Hash>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) unique: Vec<Hash>,
    /// The encoded [`crate::class::Figures`] of an asset.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) figures: Option<Hash>,
    /// The Merkle root over its notices.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) notices: Option<Hash>,
}

impl KeptHashes {
    /// The hash by which the leaf covers these hashes and the metadata that stays; `None` if nothing stays.
    pub(crate) fn hash_with(&self, metadata: &[u8]) -> Option<Hash> {
        if metadata == b"null" && *self == Self::default() {
            return None;
        }
        let hash = self.hash_without_notices(metadata);
        Some(self.notices.map_or(hash, |root| kept_with_notices(hash, root)))
    }

    pub(crate) fn hash_without_notices(&self, metadata: &[u8]) -> Hash {
        let mut hash = blake3::Hasher::new();
        for list in [self.body_hash.as_slice(), self.member_hash.as_slice(), &self.unique] {
            hash.update(&(list.len() as u32).to_be_bytes());
            for element in list {
                hash.update(&element.0);
            }
        }
        // No metadata begins with a zero byte, so this byte keeps figures from being taken for metadata.
        if let Some(figures) = self.figures {
            hash.update(&[0]).update(&figures.0);
        }
        Hash(hash.update(metadata).finalize().into())
    }
}

/// The value of the member `erased`.
#[derive(Serialize, Deserialize)]
pub(crate) struct ErasedMember {
    erasure: TransactionId,
    height: u64,
    time_ms: u64,
    pub(crate) data_hash: Hash,
    /// The asset that a refused copy has claimed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) asset: Option<TransactionId>,
    #[serde(flatten)]
    pub(crate) kept: KeptHashes,
}

/// An erased form that was read.
pub(crate) struct ErasedForm {
    /// The text without the last member.
    pub(crate) text: Vec<u8>,
    pub(crate) erased: ErasedMember,
}

impl ErasedForm {
    /// Accepts only the spelling that [`ErasedForm::write`] has, so that a form has no room for other text.
    pub(crate) fn read(bytes: &[u8], outcome: &Outcome) -> Option<Self> {
        // The value of `erased` has no nested object. So it begins at the last `{`, and ends before the last `}`.
        let unclosed = bytes.trim_ascii_end().strip_suffix(b"}}")?;
        let value_start = unclosed.iter().rposition(|byte| *byte == b'{')?;
        let value_end = unclosed.len() + 1;
        let front = unclosed[..value_start].strip_suffix(MEMBER)?;
        let form = Self {
            text: [front, &bytes[value_end..]].concat(),
            erased: serde_json::from_slice(&bytes[value_start..value_end]).ok()?,
        };
        if let Outcome::Refused(why) = outcome {
            let has_only_id = form.text == refused_text(form.refused_id(), why);
            if !has_only_id || form.erased.kept != KeptHashes::default() {
                return None;
            }
        }
        // Only the leaf of a refused copy with an id covers the member `asset`.
        if form.erased.asset.is_some()
            && (*outcome == Outcome::Committed || form.refused_id().is_none())
        {
            return None;
        }
        (form.write() == bytes).then_some(form)
    }

    /// The id in the form of a refused copy, which is its second string.
    pub(crate) fn refused_id(&self) -> Option<TransactionId> {
        str::from_utf8(&self.text).ok()?.split('"').nth(3)?.parse().ok()
    }

    fn write(&self) -> Vec<u8> {
        let (front, back) = self.text.split_at(self.text.trim_ascii_end().len() - 1);
        let value = serde_json::to_vec(&self.erased).expect("all names are texts");
        [front, MEMBER, &value, back].concat()
    }
}

/// The erased form of a refused copy, without the member `erased`.
///
/// Sent as a transaction, the shape with `id` is refused as `TX_ID_MISMATCH` or `FIELD_UNKNOWN`, and the shape with
/// `claimed_id` never is. Each refusal gets the shape that cannot cause it.
fn refused_text(id: Option<TransactionId>, why: &RecordedRefusal) -> Vec<u8> {
    const TX_ID_MISMATCH: u16 = 6;
    const FIELD_UNKNOWN: u16 = 8;
    let name =
        if matches!(why.number, TX_ID_MISMATCH | FIELD_UNKNOWN) { "claimed_id" } else { "id" };
    serde_json::json!({ name: id }).to_string().into_bytes()
}

/// The mark of a transaction of a block, if it is erased.
pub fn mark_of(bytes: &[u8], outcome: &Outcome) -> Option<Mark> {
    let ErasedMember { erasure, height, time_ms, .. } = ErasedForm::read(bytes, outcome)?.erased;
    Some(Mark { erasure, height: Height(height), time_ms })
}

/// A transaction of a block without its data. An erased one gets the new mark. The caller checks that the
/// erasure [covers](super::Erasure::covers) it.
///
/// # Errors
/// When no erasure can cover it.
pub fn erased_form(bytes: &[u8], outcome: &Outcome, mark: Mark) -> Result<Arc<[u8]>, Uncovered> {
    let mut asset = None;
    let mut kept = KeptHashes::default();
    let text = match outcome {
        Outcome::Refused(why) => {
            let claimed = claimed_ids(bytes, outcome);
            asset = claimed.and_then(|claimed| claimed.asset);
            refused_text(claimed.map(|claimed| claimed.id), why)
        }
        Outcome::Committed => {
            let parsed = parse_erasable(bytes)?;
            kept = parsed.kept_hashes();
            match ErasedForm::read(bytes, outcome) {
                Some(earlier) => earlier.text,
                None => with_metadata(bytes, parsed.kept_metadata()),
            }
        }
    };
    let Mark { erasure, height: Height(height), time_ms } = mark;
    let data_hash = PartHashes::of(bytes, outcome).data;
    let erased = ErasedMember { erasure, height, time_ms, data_hash, asset, kept };
    Ok(ErasedForm { text, erased }.write().into())
}

impl Block {
    /// Puts the [`erased_form`] in the place of a transaction. Returns whether that changed the block.
    ///
    /// # Errors
    /// When no erasure can cover it.
    pub fn erase(&mut self, index: u32, mark: Mark) -> Result<bool, Uncovered> {
        Erasable::at(self, index)?;
        let bytes = &mut self.body[index as usize];
        let outcome = &self.outcomes[index as usize];
        let erased = erased_form(bytes, outcome, mark)?;
        let is_changed = erased != *bytes;
        *bytes = erased;
        Ok(is_changed)
    }

    /// The index and the mark of each erased transaction.
    pub fn marks(&self) -> impl Iterator<Item = (u32, Mark)> {
        let transactions = (0..).zip(self.body.iter().zip(&self.outcomes));
        transactions.filter_map(|(index, (bytes, outcome))| Some((index, mark_of(bytes, outcome)?)))
    }
}
