//! The proof of notices: a certified header, and a Merkle path for each.

use sha2::{Digest, Sha256};

use super::{Notice, kept_with_notices, lineage};
use crate::{
    block::{Block, Header, PartHashes},
    chain::check_decided,
    encoding::{DecodeError, Reader, Writer},
    execution::Outcome,
    ids::Hash,
    limits::VALIDATORS_MAX,
    merkle::{self, Tree},
    recovery::is_recovery,
    transaction::{Admitted, Parsed},
    validator_set::ValidatorSet,
    vote::Certificate,
};

/// A header of another ledger, with all that verifying it needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certified {
    /// The header.
    pub header: Header,
    /// Its certificate.
    pub certificate: Certificate,
    /// The validators to which the certificate refers.
    pub voters: ValidatorSet,
}

impl Certified {
    /// That of a block on which `voters` have voted.
    pub fn of(block: &Block, voters: &ValidatorSet) -> Self {
        let header = block.header.clone();
        let certificate = block.certificate.clone();
        Self { header, certificate, voters: voters.clone() }
    }

    /// Whether a quorum of the voters has signed it, and the header names them. A recovery need not, because it
    /// may have taken back the block that elected them.
    pub fn holds(&self) -> bool {
        let Self { header, certificate, voters } = self;
        lineage(header).is_some_and(|it| it.voters == self.voters_hash() || is_recovery(header))
            && voters.chain() == header.chain
            && check_decided(header, certificate, voters).is_ok()
    }

    pub(super) fn voters_hash(&self) -> Hash {
        Hash(Sha256::digest(self.voters.encode()).into())
    }

    pub(super) fn put(&self, writer: &mut Writer) {
        self.put_signed(writer);
        writer.raw(&self.voters.encode());
    }

    pub(super) fn put_signed(&self, writer: &mut Writer) {
        writer.raw(&self.header.encode()).bytes(&self.certificate.encode(VALIDATORS_MAX));
    }

    /// Reads the voters too, unless they are `known`.
    pub(super) fn take(
        reader: &mut Reader<'_>,
        known: Option<ValidatorSet>,
    ) -> Result<Self, DecodeError> {
        let header = Header::read(reader)?;
        let certificate = Certificate::decode(reader.bytes(usize::MAX)?, VALIDATORS_MAX)?;
        let voters = known.map_or_else(|| ValidatorSet::read(reader, header.chain), Ok)?;
        Ok(Self { header, certificate, voters })
    }
}

/// Notices of one block of another ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evidence {
    /// The block.
    pub block: Certified,
    /// Any of its notices.
    pub notices: Vec<ProvenNotice>,
}

impl Evidence {
    /// The binary form: header, certificate, voters, then the notices.
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        self.block.put(&mut writer);
        let mut before = &[][..];
        for proven in &self.notices {
            proven.put(&mut writer, before);
            before = &proven.path;
        }
        writer.finish()
    }

    /// Reads the binary form, and checks that the header covers each notice. [`Certified::holds`] and
    /// [`super::Link::accepts`] check the header.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("proof", bytes);
        let block = Certified::take(&mut reader, None)?;
        let mut notices = Vec::new();
        while !reader.is_done() {
            let before = notices.last().map_or(&[][..], |it: &ProvenNotice| &it.path);
            let proven = ProvenNotice::take(&mut reader, before)?;
            if !proven.is_in(&block.header) && !planted!(PathIgnored) {
                return Err(DecodeError { what: "Merkle path", at: reader.at() });
            }
            notices.push(proven);
        }
        Ok(Self { block, notices })
    }
}

/// A notice with the hashes that lead from it to a header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProvenNotice {
    /// The notice.
    pub notice: Notice,
    /// Its index among the notices of its transaction, and their number.
    position: [u8; 2],
    inner_path: Vec<Hash>,
    /// The hashes of the transaction's rest, of its data, and of what an erasure keeps beside the notices.
    parts: [Hash; 3],
    /// The index of the transaction in its block.
    index: u32,
    path: Vec<Hash>,
}

impl ProvenNotice {
    /// All notices of a committed transaction, which has this index and this Merkle path in its block.
    pub fn all_of(transaction: &Parsed, index: u32, path: &[Hash]) -> Vec<Self> {
        let hashes = if transaction.is_erased {
            PartHashes::of(transaction.bytes(), &Outcome::Committed)
        } else {
            transaction.part_hashes()
        };
        Self::all_with(transaction, &hashes, index, path)
    }

    /// The same without hashing its text again.
    pub fn all_of_admitted(transaction: &Admitted, index: u32, path: &[Hash]) -> Vec<Self> {
        Self::all_with(transaction, transaction.hashes(), index, path)
    }

    fn all_with(transaction: &Parsed, hashes: &PartHashes, index: u32, path: &[Hash]) -> Vec<Self> {
        let notices = transaction.notices();
        let (metadata, kept) = transaction.kept();
        let parts = [Hash(hashes.rest), hashes.data, kept.hash_without_notices(metadata)];
        let tree = Tree::of(notices.iter().map(Notice::leaf).collect());
        let proven = notices.iter().cloned().enumerate().map(|(at, notice)| {
            let position = [at as u8, notices.len() as u8];
            Self { notice, position, inner_path: tree.path(at), parts, index, path: path.to_vec() }
        });
        proven.collect()
    }

    /// The most bytes that it adds to [`Evidence::encode`].
    pub fn size(&self) -> usize {
        let mut writer = Writer::with_capacity(1024);
        self.put(&mut writer, &[]);
        writer.len()
    }

    fn is_in(&self, header: &Header) -> bool {
        let [at, count] = self.position.map(u32::from);
        let [Hash(rest), data, kept] = self.parts;
        let root =
            merkle::climb(self.notice.leaf(), at, count, &self.inner_path).and_then(|root| {
                let parts = PartHashes { rest, data, kept: Some(kept_with_notices(kept, root)) };
                let leaf = parts.leaf(self.index, &Outcome::Committed);
                merkle::climb(leaf, self.index, header.transactions, &self.path)
            });
        root == Some(header.outcomes_root)
            && self.notice.author().is_none_or(|it| it == header.chain)
    }

    /// Leaves out the end of its path that the notice `before` it has too. Of neighbours that is nearly all.
    fn put(&self, writer: &mut Writer, before: &[Hash]) {
        let (own, shared) = self.path.split_at(self.path.len() - shared_end(&self.path, before));
        writer.raw(&self.notice.encode()).raw(&self.position).u32(self.index);
        writer.u8(self.inner_path.len() as u8).u8(own.len() as u8).u8(shared.len() as u8);
        for hash in self.parts.iter().chain(&self.inner_path).chain(own) {
            writer.raw(&hash.0);
        }
    }

    fn take(reader: &mut Reader<'_>, before: &[Hash]) -> Result<Self, DecodeError> {
        let notice = Notice::take(reader)?;
        let position = reader.array()?;
        let index = reader.u32()?;
        let [inner, own, shared] = reader.array::<3>()?.map(usize::from);
        let mut hash = || reader.array().map(Hash);
        let parts = [hash()?, hash()?, hash()?];
        let mut hashes = |count| (0..count).map(|_| hash()).collect::<Result<Vec<_>, _>>();
        let inner_path = hashes(inner)?;
        let mut path = hashes(own)?;
        path.extend_from_slice(&before[before.len().saturating_sub(shared)..]);
        if shared_end(&path, before) != shared {
            return Err(reader.malformed());
        }
        Ok(Self { notice, position, inner_path, parts, index, path })
    }
}

fn shared_end(path: &[Hash], other: &[Hash]) -> usize {
    path.iter().rev().zip(other.iter().rev()).take_while(|(one, other)| one == other).count()
}
