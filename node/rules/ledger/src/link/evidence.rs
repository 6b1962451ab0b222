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
    protocol::Protocol,
    recovery::is_recovery,
    transaction::{Admitted, Parsed},
    validator_set::ValidatorSet,
    vote::Certificate,
};

/// A header of another ledger, with all that verifying it needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certified {
    /// The header of the block.
    pub header: Header,
    /// The votes that have decided the block.
    pub certificate: Certificate,
    /// The validators to which the certificate refers.
    pub voters: ValidatorSet,
}

impl Certified {
    /// The certified header of a block on which `voters` have voted.
    pub fn of(block: &Block, voters: &ValidatorSet) -> Self {
        let header = block.header.clone();
        let certificate = block.certificate.clone();
        Self { header, certificate, voters: voters.clone() }
    }

    /// Whether a quorum of the voters has signed it, and the header names them. A recovery need not name
    /// them, because it may have taken back the block that elected them.
    pub fn holds(&self) -> bool {
        let Self { header, certificate, voters } = self;
        let Some(lineage) = lineage(header) else { return false };
        (lineage.voters == self.voters_hash() || is_recovery(header))
            && voters.chain() == header.chain
            && check_decided(header, certificate, voters).is_ok()
    }

    pub(super) fn voters_hash(&self) -> Hash {
        Hash(Sha256::digest(self.voters.encode()).into())
    }

    pub(super) fn encode_to(&self, writer: &mut Writer) {
        self.encode_without_voters(writer);
        writer.raw(&self.voters.encode());
    }

    pub(super) fn encode_without_voters(&self, writer: &mut Writer) {
        writer.raw(&self.header.encode()).bytes(&self.certificate.encode(VALIDATORS_MAX));
    }

    /// Reads the voters too, unless the caller has them.
    pub(super) fn decode_from(
        reader: &mut Reader<'_>,
        known_voters: Option<ValidatorSet>,
    ) -> Result<Self, DecodeError> {
        let header = Header::read(reader)?;
        let certificate = Certificate::decode(reader.bytes(usize::MAX)?, VALIDATORS_MAX)?;
        let voters = match known_voters {
            Some(voters) => voters,
            None => ValidatorSet::read(reader, header.chain)?,
        };
        Ok(Self { header, certificate, voters })
    }
}

/// Notices of one block of another ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evidence {
    /// The block that has committed the notices.
    pub block: Certified,
    /// Any of its notices.
    pub notices: Vec<ProvenNotice>,
}

impl Evidence {
    /// The binary form: header, certificate, voters, then the notices.
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        self.block.encode_to(&mut writer);
        let mut previous_path = &[][..];
        for proven in &self.notices {
            proven.encode_to(&mut writer, previous_path);
            previous_path = &proven.path;
        }
        writer.finish()
    }

    /// Reads the binary form, and checks that the header covers each notice. [`Certified::holds`] and
    /// [`super::Link::accepts`] check the header.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        Self::decode_by(bytes, Protocol::NEWEST)
    }

    /// Like [`Self::decode`], with only the kinds of notices that a protocol has.
    pub(super) fn decode_by(bytes: &[u8], rules: Protocol) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("proof", bytes);
        let block = Certified::decode_from(&mut reader, None)?;
        let mut notices = Vec::new();
        while !reader.is_done() {
            let previous_path = notices.last().map_or(&[][..], |last: &ProvenNotice| &last.path);
            let proven = ProvenNotice::decode_from(&mut reader, previous_path, rules)?;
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
    /// The fact that the transaction states.
    pub notice: Notice,
    /// The index of the notice among those of its transaction.
    notice_index: u8,
    /// The number of notices of its transaction.
    notice_count: u8,
    /// The Merkle path from the notice to the root over the notices of its transaction.
    notice_path: Vec<Hash>,
    hashes: TransactionHashes,
    /// The index of the transaction in its block.
    transaction_index: u32,
    /// The Merkle path from the leaf of the transaction to the header.
    path: Vec<Hash>,
}

/// The hashes that give the leaf of a transaction, together with the root over its notices.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct TransactionHashes {
    /// The hash of the transaction without its free-form data.
    rest: Hash,
    data: Hash,
    /// The hash of what an erasure keeps beside the notices.
    kept: Hash,
}

impl ProvenNotice {
    /// All notices of a committed transaction, which has this index and this Merkle path in its block.
    pub fn all_of(transaction: &Parsed, index: u32, path: &[Hash]) -> Vec<Self> {
        // The data of an erased transaction cannot be hashed again, so the hashes are read from its erased form.
        let hashes = if transaction.is_erased {
            PartHashes::of(transaction.bytes(), &Outcome::Committed)
        } else {
            transaction.part_hashes()
        };
        Self::prove_all(transaction, &hashes, index, path)
    }

    /// Like [`Self::all_of`], without hashing the text of the transaction again.
    pub fn all_of_admitted(transaction: &Admitted, index: u32, path: &[Hash]) -> Vec<Self> {
        Self::prove_all(transaction, transaction.hashes(), index, path)
    }

    /// The most bytes that it adds to [`Evidence::encode`].
    pub fn size(&self) -> usize {
        let mut writer = Writer::with_capacity(1024);
        self.encode_to(&mut writer, &[]);
        writer.len()
    }

    fn prove_all(transaction: &Parsed, parts: &PartHashes, index: u32, path: &[Hash]) -> Vec<Self> {
        let notices = transaction.notices();
        let kept = transaction.kept_hashes().hash_without_notices(transaction.kept_metadata());
        let hashes = TransactionHashes { rest: Hash(parts.rest), data: parts.data, kept };
        let tree = Tree::of(notices.iter().map(Notice::leaf).collect());
        let proven = notices.iter().enumerate().map(|(notice_index, notice)| Self {
            notice: notice.clone(),
            notice_index: notice_index as u8,
            notice_count: notices.len() as u8,
            notice_path: tree.path(notice_index),
            hashes,
            transaction_index: index,
            path: path.to_vec(),
        });
        proven.collect()
    }

    /// Whether the paths lead to the header, and its chain is the one that can state the notice.
    fn is_in(&self, header: &Header) -> bool {
        self.outcomes_root(header.transactions) == Some(header.outcomes_root)
            && self.notice.author().is_none_or(|author| author == header.chain)
    }

    /// The root to which the paths lead in a block with so many transactions. `None` if a path has the wrong length.
    fn outcomes_root(&self, transaction_count: u32) -> Option<Hash> {
        let notices_root = merkle::climb(
            self.notice.leaf(),
            self.notice_index.into(),
            self.notice_count.into(),
            &self.notice_path,
        )?;
        let TransactionHashes { rest, data, kept } = self.hashes;
        let kept = Some(kept_with_notices(kept, notices_root));
        let parts = PartHashes { rest: rest.0, data, kept };
        let leaf = parts.leaf(self.transaction_index, &Outcome::Committed);
        merkle::climb(leaf, self.transaction_index, transaction_count, &self.path)
    }

    /// Leaves out the end of its path that the path of the previous notice has too. Neighbours in a block share nearly
    /// all of their paths.
    fn encode_to(&self, writer: &mut Writer, previous_path: &[Hash]) {
        let shared_length = common_suffix_length(&self.path, previous_path);
        let own_path = &self.path[..self.path.len() - shared_length];
        writer.raw(&self.notice.encode());
        writer.u8(self.notice_index).u8(self.notice_count).u32(self.transaction_index);
        writer.u8(self.notice_path.len() as u8).u8(own_path.len() as u8).u8(shared_length as u8);
        writer.raw(&self.hashes.rest.0).raw(&self.hashes.data.0).raw(&self.hashes.kept.0);
        for hash in self.notice_path.iter().chain(own_path) {
            writer.raw(&hash.0);
        }
    }

    fn decode_from(
        reader: &mut Reader<'_>,
        previous_path: &[Hash],
        rules: Protocol,
    ) -> Result<Self, DecodeError> {
        let notice = Notice::decode_from(reader, rules)?;
        let [notice_index, notice_count] = reader.array::<2>()?;
        let transaction_index = reader.u32()?;
        let [notice_path_length, own_length, shared_length] = reader.array::<3>()?.map(usize::from);
        let hashes = TransactionHashes {
            rest: Hash(reader.array()?),
            data: Hash(reader.array()?),
            kept: Hash(reader.array()?),
        };
        let notice_path = decode_hashes(reader, notice_path_length)?;
        let mut path = decode_hashes(reader, own_length)?;
        path.extend_from_slice(&previous_path[previous_path.len().saturating_sub(shared_length)..]);
        // A proof has one encoding: the one that shares as much as it can.
        if common_suffix_length(&path, previous_path) != shared_length {
            return Err(reader.malformed());
        }
        Ok(Self {
            notice,
            notice_index,
            notice_count,
            notice_path,
            hashes,
            transaction_index,
            path,
        })
    }
}

fn decode_hashes(reader: &mut Reader<'_>, count: usize) -> Result<Vec<Hash>, DecodeError> {
    (0..count).map(|_| reader.array().map(Hash)).collect()
}

fn common_suffix_length(left: &[Hash], right: &[Hash]) -> usize {
    left.iter().rev().zip(right.iter().rev()).take_while(|(left, right)| left == right).count()
}
