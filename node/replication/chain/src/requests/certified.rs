//! A header with its certificate: the answer with which a peer proves which branch it is on.
//!
//! Peers compare these headers to find a fork. A *former member* is no longer in the federation; it may ask for nothing
//! else.

use bytes::Bytes;
use cairn_history::History;
use cairn_ledger::{
    block::{Block, Header},
    chain::check_decided,
    encoding::{Reader, Writer},
    ids::Height,
    limits::{FRAME_BYTES_MAX, VALIDATORS_MAX},
    validator_set::ValidatorSet,
    vote::Certificate,
};
use cairn_mesh::{FORMER_MEMBER, Peer};
use cairn_store::{Store, StoreError};

/// A header, and a certificate that is not verified yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertifiedHeader {
    /// The header that a peer has at the requested height, or its last one.
    pub header: Header,
    /// The certificate that a peer gave for it.
    pub certificate: Certificate,
}

impl CertifiedHeader {
    /// Leaves out the body and the outcomes.
    pub fn from_block(block: &Block) -> Self {
        Self { header: block.header.clone(), certificate: block.certificate.clone() }
    }

    /// Whether the certificate is for this header, and valid. `set` votes at its height.
    pub fn is_decided_by(&self, set: &ValidatorSet) -> bool {
        check_decided(&self.header, &self.certificate, set).is_ok()
    }

    /// The bytes that are sent to a peer. The certificate's bitmap has room for the largest set of validators, so the
    /// peer can decode it without knowing the validators of that height.
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        writer.bytes(&self.header.encode()).raw(&self.certificate.encode(VALIDATORS_MAX));
        writer.finish()
    }

    /// `None` if the bytes are malformed.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader::new("certified header", bytes);
        let header = Header::decode(reader.bytes(FRAME_BYTES_MAX).ok()?).ok()?;
        let certificate = Certificate::decode(reader.rest(), VALIDATORS_MAX).ok()?;
        Some(Self { header, certificate })
    }
}

/// The certified header at a height, or the last one if that is lower; no bytes without blocks. If that block is
/// pruned and the history has no copy, the last recovery before it stands in; without one, the request fails. A former
/// member gets no header above that of the last recovery: it only has to learn whether a recovery has abandoned its
/// branch.
pub(crate) fn answer(
    store: &dyn Store,
    history: &History,
    from: Peer,
    at_most: Height,
) -> Result<Bytes, StoreError> {
    let last = if from == FORMER_MEMBER {
        history.recoveries().last().copied().unwrap_or_default()
    } else {
        store.tip().height
    };
    let height = at_most.min(last);
    if height == Height(0) {
        return Ok(Bytes::new());
    }
    match history.block_to_compare(store, height)? {
        Some(block) => Ok(CertifiedHeader::from_block(&block).encode().into()),
        None => Ok(Bytes::new()),
    }
}
