//! The verification of signatures, which turns a [`Parsed`] transaction into an [`Admitted`] one.
//!
//! `admit` also hashes each text for the transaction's *leaf* in the Merkle tree of a block, so that this work is done
//! before a block waits for it. *Steps* measure the work of the rules: see [`crate::work`].

use std::{ops::Deref, sync::OnceLock};

use super::{Declaration, Parsed};
use crate::{
    block::PartHashes,
    condition::proxy_message,
    execution::Outcome,
    ids::Hash,
    signature::{self, Claim},
    work::StepCount,
};

/// Number of transactions whose leaves are hashed in one call. [`crate::merkle::hash_all`] hashes several texts at
/// once, which is fastest if they have similar lengths. The more texts a call has, the better it can match them.
const HASHED_TOGETHER: usize = 32;

/// A transaction whose signatures are valid. Only [`admit`] creates it, so the type proves the verification. In the
/// [replay](crate::execution::replayed) of an erased transaction, the certificate of its block proves that instead.
/// A signature by another key than its address proves nothing about that address before the rules have accepted it.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct Admitted {
    parsed: Parsed,
    hashes: PartHashes,
    steps: OnceLock<StepCount>,
}

impl Admitted {
    pub(super) fn new(parsed: Parsed, hashes: PartHashes) -> Self {
        Self { parsed, hashes, steps: OnceLock::new() }
    }

    /// Its [leaf](crate::block::leaf_of_parts) if a block commits it at `index`. [`admit`] has hashed the text.
    pub fn leaf(&self, index: u32) -> Hash {
        self.hashes.leaf(index, &Outcome::Committed)
    }

    /// The steps of its admission at this validator; zero if it was not checked against the state. No rule reads them.
    /// The mempool does, to keep its batches within their limit of steps, and to share blocks among clients.
    pub fn steps(&self) -> StepCount {
        self.steps.get().copied().unwrap_or_default()
    }

    /// Records the steps of its first check against the state. The steps of a whole group count for its first member.
    pub fn note_steps(&self, steps: StepCount) {
        self.steps.get_or_init(|| steps);
    }

    pub(crate) fn hashes(&self) -> &PartHashes {
        &self.hashes
    }
}

impl Deref for Admitted {
    type Target = Parsed;

    fn deref(&self) -> &Parsed {
        &self.parsed
    }
}

/// Verifies the signatures of many transactions in one batch. The results are in the order of
/// `parsed`. The certificates of other ledgers in a declaration count as signatures of its input.
///
/// A transaction with an invalid signature is returned as `Err`, so that the caller can still check
/// it against the state: BigchainDB reports some of those refusals first.
#[doc(hidden)]
pub fn admit(parsed: Vec<Parsed>) -> Vec<Result<Admitted, Parsed>> {
    let all_verdicts = verify_signatures(&parsed);
    let hash_chunk = |chunk: &[Parsed]| {
        PartHashes::of_all_committed(&Vec::from_iter(chunk.iter().map(Parsed::leaf_input)))
    };
    let all_hashes: Vec<_> = parsed.chunks(HASHED_TOGETHER).flat_map(hash_chunk).collect();

    let mut results = Vec::with_capacity(parsed.len());
    let mut remaining_verdicts = all_verdicts.as_slice();
    for (mut transaction, hashes) in parsed.into_iter().zip(all_hashes) {
        let (verdicts, rest) = remaining_verdicts.split_at(transaction.signatures.len());
        remaining_verdicts = rest;
        match first_unsigned_input(&transaction, verdicts) {
            None => results.push(Ok(Admitted::new(transaction, hashes))),
            Some(input) => {
                transaction.unsigned_input = Some(input);
                results.push(Err(transaction));
            }
        }
    }
    results
}

/// Returns for each signature of each transaction, in order, whether it is valid.
fn verify_signatures(transactions: &[Parsed]) -> Vec<bool> {
    let signatures = transactions.iter().flat_map(|Parsed { signatures, messages, .. }| {
        signatures.iter().map(|signed| (signed, &messages[signed.input]))
    });
    let of_proxies = signatures.clone().filter(|(signed, _)| signed.proxy.is_some());
    let proxy_messages =
        Vec::from_iter(of_proxies.map(|(signed, message)| proxy_message(message, &signed.key)));
    let mut proxy_messages = proxy_messages.iter();
    let claims = Vec::from_iter(signatures.map(|(signed, message)| {
        let own_message = signed.proxy.and_then(|_| proxy_messages.next());
        let message = own_message.map_or(message.as_slice(), Vec::as_slice);
        Claim { key: signed.signer(), message, signature: signed.signature }
    }));
    signature::all_hold(&claims)
}

/// `verdicts` says for each signature of the transaction whether it is valid.
fn first_unsigned_input(transaction: &Parsed, verdicts: &[bool]) -> Option<usize> {
    if let Some(index) = verdicts.iter().position(|is_valid| !is_valid) {
        return Some(transaction.signatures[index].input);
    }
    // The signed messages of an erased transaction are gone, so its signatures prove nothing. A declaration is a
    // CREATE, so an invalid certificate in it is blamed on its only input.
    if transaction.is_erased || transaction.declaration().is_some_and(Declaration::is_forged) {
        return Some(0);
    }
    None
}
