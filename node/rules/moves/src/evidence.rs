//! Takes proofs from blocks and receipts.

use std::sync::Arc;

use cairn_ledger::{
    block::{Block, Header, Lineage, leaf_in},
    encoding::Reader,
    execution::{Candidate, Outcome},
    federation::Federation,
    ids::Hash,
    link::{Certified, Evidence, LinkProof, Notice, ProvenNotice},
    merkle::Tree,
    recovery::is_recovery,
    transaction::{Parsed, parse_stored},
    validator_set::ValidatorSet,
    vote::Certificate,
};
use serde::Deserialize;
use sha2::{Digest, Sha256};

/// The notices of a block, in its order.
pub fn notices_of_block(block: &Block) -> Vec<Notice> {
    stating(block).iter().flat_map(|(_, it)| it.notices()).cloned().collect()
}

/// Proves all notices of a block on which `voters` have voted; `None` if it has none. This hashes the block.
pub fn evidence_of_block(block: &Block, voters: &ValidatorSet) -> Option<Evidence> {
    let stating = stating(block);
    let stating = stating.iter().map(|(index, it)| (*index, it));
    evidence((block, voters), stating, ProvenNotice::all_of, || block.leaves())
}

/// The same from the `candidates` of the block, which are parsed and hashed already.
pub fn evidence_of_executed(
    block: &Block,
    voters: &ValidatorSet,
    candidates: &[Candidate],
) -> Option<Evidence> {
    let all = || (0..).zip(candidates.iter().zip(&block.outcomes));
    let stating = all().filter_map(|(index, decided)| match decided {
        (Candidate::Admitted(it), Outcome::Committed) if !it.notices().is_empty() => {
            Some((index, &**it))
        }
        _ => None,
    });
    let leaves = all().map(|(index, decided)| match decided {
        (Candidate::Admitted(it), Outcome::Committed) => it.leaf(index),
        (it, outcome) => leaf_in(block.header.federation.as_ref(), index, it.bytes(), outcome),
    });
    evidence((block, voters), stating, ProvenNotice::all_of_admitted, || leaves.collect())
}

/// Proves the notices of a committed transaction by its receipt, which must have the data. The caller checks the
/// header, as after [`Evidence::decode`].
pub fn evidence_of_receipt(json: &[u8]) -> Option<Evidence> {
    let receipt: ReceiptFile = serde_json::from_slice(json).ok()?;
    let header = Header::decode(&hex::decode(receipt.header).ok()?).ok()?;
    let voters = hex::decode(receipt.voters).ok()?;
    let voters = ValidatorSet::read(&mut Reader::new("voters", &voters), header.chain).ok()?;
    let CertificateField { round, signatures } = receipt.certificate;
    let signatures = (0..).zip(voters.validators()).filter_map(|(index, voter)| {
        let own = signatures.iter().find(|it| it.validator == voter.name)?;
        Some((index, hex::decode(&own.signature).ok()?.try_into().ok()?))
    });
    let height = header.height;
    let block = header.id();
    let signatures = signatures.collect();
    let certificate = Certificate { height, round, block, signatures };
    let transaction = parse_stored(receipt.transaction.as_bytes().into()).ok()?;
    let notices = ProvenNotice::all_of(&transaction, receipt.index, &receipt.path);
    let evidence = Evidence { block: Certified { header, certificate, voters }, notices };
    Evidence::decode(&evidence.encode()).ok().filter(|it| !it.notices.is_empty())
}

/// Proves that a block is a recovery, or changes the validators. `next` is the record after it.
pub fn proof_of_block(
    block: &Block,
    voters: &ValidatorSet,
    next: &Federation,
) -> Option<LinkProof> {
    if is_recovery(&block.header) {
        return Some(LinkProof::Recovery(Certified::of(block, voters)));
    }
    (voters.validators() != next.set().validators()).then(|| LinkProof::Change {
        block: Certified::of(block, voters),
        validators: Lineage::of(next.set(), &[]).voters,
        rest: Hash(Sha256::digest(next.encode_rest()).into()),
    })
}

/// A recovery with the signatures of the members among `trusted`, the validators of a link. It is needed if the
/// recovery has taken back the block that elected them.
pub fn known_to(recovery: &Certified, trusted: &ValidatorSet) -> Certified {
    let member =
        |index: u16| Some(recovery.voters.validators().get(usize::from(index))?.member_key);
    let signatures = (0..).zip(trusted.validators()).filter_map(|(index, validator)| {
        let mut signed = recovery.certificate.signatures.iter();
        Some((index, signed.find(|it| member(it.0) == Some(validator.member_key))?.1))
    });
    let certificate = Certificate { signatures: signatures.collect(), ..recovery.certificate };
    Certified { header: recovery.header.clone(), certificate, voters: trusted.clone() }
}

fn evidence<T>(
    (block, voters): (&Block, &ValidatorSet),
    stating: impl Iterator<Item = (u32, T)>,
    prove: impl Fn(T, u32, &[Hash]) -> Vec<ProvenNotice>,
    leaves: impl FnOnce() -> Vec<Hash>,
) -> Option<Evidence> {
    let mut stating = stating.peekable();
    let tree = stating.peek().map(|_| Tree::of(leaves()))?;
    let prove = |(index, it): (u32, T)| prove(it, index, &tree.path(index as usize));
    Some(Evidence {
        block: Certified::of(block, voters),
        notices: stating.flat_map(prove).collect(),
    })
}

/// The committed transactions that have notices, with their indexes. An escape can hide the name of a term.
fn stating(block: &Block) -> Vec<(u32, Parsed)> {
    let has_term = |text: &str| {
        ["\"move\"", "\"declares\"", "\"successor\"", "\\u00"].iter().any(|it| text.contains(it))
    };
    (0..)
        .zip(block.body.iter().zip(&block.outcomes))
        .filter(|(_, (it, outcome))| {
            **outcome == Outcome::Committed && str::from_utf8(it).is_ok_and(has_term)
        })
        .filter_map(|(index, (it, _))| Some((index, parse_stored(Arc::clone(it)).ok()?)))
        .filter(|(_, it)| !it.notices().is_empty())
        .collect()
}

#[derive(Deserialize)]
struct ReceiptFile {
    transaction: String,
    index: u32,
    path: Vec<Hash>,
    header: String,
    certificate: CertificateField,
    voters: String,
}

#[derive(Deserialize)]
struct CertificateField {
    round: u32,
    signatures: Vec<SignatureField>,
}

#[derive(Deserialize)]
struct SignatureField {
    validator: String,
    signature: String,
}
