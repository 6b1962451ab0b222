//! The request and the binary answer of `POST /api/v2/notices`.

use std::collections::BTreeMap;

use cairn_ledger::{
    block::{BlockReference, Header},
    encoding::{DecodeError, Reader, Writer},
    ids::{ChainId, Hash, Height, PublicKey},
    link::{Certified, Evidence, Link, LinkProof, Move},
    validator_set::ValidatorSet,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::schema;

const TAG: &[u8] = b"cairn/notices/1";

/// Stands in the place of `has_all_classes`, which is then false, and says that replaced keys follow.
const LISTS_KEYS: u8 = 2;

/// Selects proofs for another ledger.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NoticeRequest {
    /// The id of the chain that is to get the proofs.
    #[schema(value_type = schema::Hash)]
    pub to: ChainId,
    /// `height` of its link to this ledger. Later changes of the validators are proven, and notices by later blocks.
    #[serde(default)]
    #[schema(value_type = u64)]
    pub height: Height,
    /// `recoveries` of that link. Other recoveries are proven; by default all.
    #[schema(value_type = Option<schema::Hash>)]
    pub recoveries: Option<Hash>,
    /// Up to 1,024 ids of moves, in either direction.
    #[serde(default)]
    #[schema(value_type = Vec<schema::Hash>)]
    pub about: Vec<Hash>,
    /// Up to 1,024 records of moves. Unlike an id, a record suffices after pruning.
    #[serde(default)]
    #[schema(value_type = Vec<Object>)]
    pub moves: Vec<Move>,
    /// Adds the moves that have been locked here for at least so many milliseconds.
    pub open_for_ms: Option<u64>,
    /// Only those that were locked from this height on.
    #[serde(default)]
    #[schema(value_type = u64)]
    pub open_from: Height,
    /// Adds the classes and policies beyond these.
    pub classes: Option<KnownClasses>,
    /// Adds all notices from this height on.
    #[schema(value_type = Option<u64>)]
    pub from: Option<Height>,
    /// With `from`: how long to wait for a proof, up to 30,000 milliseconds.
    #[serde(default)]
    pub wait_ms: u64,
    /// `{height, block_id}` as another node has it. If this one has another block there, it adds its certified header.
    #[schema(value_type = Option<Object>)]
    pub compare: Option<BlockReference>,
}

impl NoticeRequest {
    /// Maximum length of `about`, and of `moves`.
    pub const MOVES_MAX: usize = 1024;

    /// Asks only for what advances or freezes `link`, which the chain `to` has.
    pub fn of(to: ChainId, link: &Link) -> Self {
        Self { to, height: link.height, recoveries: Some(link.recoveries), ..Self::default() }
    }
}

/// The classes and the policy that a shard has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct KnownClasses {
    /// The current version of each class.
    pub versions: BTreeMap<String, u32>,
    /// The number of the policy; 0 without one.
    pub policy: u32,
    /// Asks for the replacements of keys too, which a shard inherits from protocol 7 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub replacements: Option<KnownReplacements>,
}

/// How far a shard has come in the first shard's list of replaced keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownReplacements {
    /// It has all up to this one. The page lists the next ones.
    pub after: Option<ListedKey>,
    /// The listed keys whose replacements are to be proven.
    pub lacking: Vec<PublicKey>,
}

impl KnownReplacements {
    /// Maximum number of keys that a page lists, or proves.
    pub const KEYS_MAX: usize = 1024;
}

/// A replaced key. The list is in the order of these fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ListedKey {
    /// The block that has replaced it.
    pub height: Height,
    /// The old key.
    pub key: PublicKey,
}

/// A page as it was received. No signature in it is verified, and its numbers and flags are the word of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NoticePage {
    /// The chain that answers.
    pub chain: ChainId,
    /// `from` of the next request.
    pub next: Height,
    /// `open_from` of the next request; 0 after the last open move.
    pub next_open: Height,
    /// Whether the answering ledger has an open link to the asking one.
    pub is_linked: bool,
    /// Whether the request has named all classes and the policy, and has reached the end of the replaced keys.
    pub has_all_classes: bool,
    /// The next replaced keys, if the request has [`KnownClasses::replacements`].
    pub replaced: Vec<ListedKey>,
    /// Without `from`: the last block, and the one that differs from `compare`.
    pub heads: Vec<Certified>,
    /// Changes of the validators and recoveries, the oldest first.
    pub changes: Vec<LinkProof>,
    /// Notices, by block.
    pub evidence: Vec<Evidence>,
    /// Without `from`: the validators after the last block, if that has changed them.
    pub validators: Option<ValidatorSet>,
}

impl NoticePage {
    /// Maximum size of a page, in bytes.
    pub const BYTES_MAX: usize = 16 << 20;
    /// Maximum length of each list.
    pub const BLOCKS_MAX: usize = 128;

    /// The header of the last block of the answering node.
    pub fn head(&self) -> Option<&Header> {
        self.heads.first().map(|head| &head.header)
    }

    /// The binary form.
    pub fn encode(&self) -> Vec<u8> {
        let mut page = Writer::tagged(TAG);
        page.raw(&self.chain.0).u64(self.next.0).u64(self.next_open.0);
        page.u8(self.is_linked.into());
        if self.replaced.is_empty() {
            page.u8(self.has_all_classes.into());
        } else {
            page.u8(LISTS_KEYS).u32(self.replaced.len() as u32);
            self.replaced.iter().for_each(|it| _ = page.u64(it.height.0).raw(&it.key.0));
        }
        write_list(&mut page, &self.heads, |head| {
            Evidence { block: head.clone(), notices: Vec::new() }.encode()
        });
        write_list(&mut page, &self.changes, LinkProof::encode);
        write_list(&mut page, &self.evidence, Evidence::encode);
        self.validators.iter().for_each(|it| _ = page.raw(&it.encode()));
        page.finish()
    }

    /// Reads the binary form, and checks the Merkle paths.
    ///
    /// # Errors
    /// When it is malformed, or exceeds a limit.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("page of notices", bytes);
        if reader.raw(TAG.len())? != TAG {
            return Err(reader.malformed());
        }
        let chain = ChainId(reader.array()?);
        let next = Height(reader.u64()?);
        let next_open = Height(reader.u64()?);
        let [is_linked, classes] = reader.array()?;
        let keys =
            if classes == LISTS_KEYS { reader.count(KnownReplacements::KEYS_MAX)? } else { 0 };
        let mut replaced = Vec::new();
        for _ in 0..keys {
            replaced
                .push(ListedKey { height: Height(reader.u64()?), key: PublicKey(reader.array()?) });
        }
        let mut page = Self {
            chain,
            next,
            next_open,
            is_linked: is_linked == 1,
            has_all_classes: classes == 1,
            replaced,
            heads: read_list(&mut reader, |bytes| Ok(Evidence::decode(bytes)?.block))?,
            changes: read_list(&mut reader, LinkProof::decode)?,
            evidence: read_list(&mut reader, Evidence::decode)?,
            validators: None,
        };
        if !reader.is_done() {
            page.validators = Some(ValidatorSet::read(&mut reader, page.chain)?);
        }
        reader.finish().map(|()| page)
    }
}

fn write_list<T>(page: &mut Writer, items: &[T], encode: impl Fn(&T) -> Vec<u8>) {
    page.u32(items.len() as u32);
    for item in items {
        page.bytes(&encode(item));
    }
}

fn read_list<T>(
    reader: &mut Reader<'_>,
    decode: impl Fn(&[u8]) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    let count = reader.count(NoticePage::BLOCKS_MAX)?;
    (0..count).map(|_| decode(reader.bytes(NoticePage::BYTES_MAX)?)).collect()
}
