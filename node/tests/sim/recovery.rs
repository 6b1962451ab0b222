//! A recovery with a lying member, while the volumes that are said to be lost go on voting.
//!
//! The liar approves and signs everything, and offers two recoveries to the others in turns. At most one
//! may get a certificate, and afterwards the others must complete one without the liar.

use std::collections::BTreeMap;

use cairn_ledger::{
    block::Body,
    genesis::Validator,
    ids::BlockId,
    planted,
    recovery::{Document, Promise, Terms, next_round},
    vote::is_quorum,
};
use cairn_mesh::Peer;

use crate::{
    changes::{new_key, registration},
    federation::member_key,
    node::{Node, Scene},
    roster::node_of,
};

/// The rounds in which the liar makes the documents.
const LYING_ROUNDS: u32 = 3;

/// The part of an honest validator.
#[derive(Default)]
struct Signer {
    promise: Promise,
    lock: Option<Document>,
    /// Whether it is a replacement, so that its promise does not bind the old volume.
    is_replacement: bool,
}

struct Recovery {
    liar: Validator,
    signers: BTreeMap<Peer, Signer>,
    certified: Option<BlockId>,
}

/// Returns the certified document; `None` if the powers allow no such run.
pub(crate) fn recover_beside_a_liar(nodes: &mut [Node], scene: &mut Scene<'_>) -> Option<Document> {
    let set = std::sync::Arc::clone(scene.invariants.federation().set());
    let byzantine = |it: &&Validator| scene.invariants.byzantine == Some(node_of(it));
    let weakest = set.validators().iter().min_by_key(|it| it.power);
    let liar = set.validators().iter().find(byzantine).or(weakest)?.clone();
    let mut honest: Vec<_> = set.validators().iter().filter(|it| **it != liar).collect();
    let mut replaced = vec![node_of(&liar)];
    let mut unbound = liar.power;
    while is_quorum(set.total_power() - unbound, set.total_power()) {
        let lost = honest.pop()?;
        unbound += lost.power;
        replaced.push(node_of(lost));
    }
    if is_quorum(unbound, set.total_power()) || liar.power * 3 >= set.total_power() {
        return None;
    }
    let drafts = [(); 2].map(|()| draft(&replaced, node_of(honest[0]), nodes, scene));
    let signers = set.validators().iter().filter(|it| **it != liar).map(|it| {
        let is_replacement = replaced.contains(&node_of(it));
        (node_of(it), Signer { is_replacement, ..Signer::default() })
    });
    let mut recovery = Recovery { signers: signers.collect(), liar, certified: None };
    let mut offered = drafts.clone();
    for round in 0..LYING_ROUNDS {
        for document in &mut offered {
            let terms = recovery.terms(round);
            *document = document.clone().on_terms(terms);
            document.approve(&member_key(node_of(&recovery.liar))).unwrap();
            document.sign(&member_key(node_of(&recovery.liar))).unwrap();
            // The liar chooses who sees the document in each step.
            let reached = scene.network.random.pick(&[0, 500, 1000, 1000]);
            recovery.offer(document, (reached, 400), nodes, scene);
        }
    }
    let [first, _] = drafts;
    let mut document = recovery.next_document(first);
    recovery.offer(&mut document, (1000, 1000), nodes, scene);
    assert!(document.is_certified(), "the honest members cannot continue the chain");
    Some(document)
}

/// A recovery that gives new keys to these nodes. They keep their old ones.
fn draft(replaced: &[Peer], by: Peer, nodes: &mut [Node], scene: &mut Scene<'_>) -> Document {
    let register = |node: &Peer| {
        let key = new_key(&mut nodes[usize::from(*node)], scene);
        let bytes = registration(*node, key, scene);
        scene.invariants.admit(&bytes);
        bytes
    };
    let registrations: Body = replaced.iter().map(register).collect();
    let (block, after) = nodes[usize::from(by)].executor().build_recovery(&registrations).unwrap();
    Document::new(&block, after.set())
}

impl Recovery {
    fn terms(&self, round: u32) -> Terms {
        Terms { round, without: vec![self.liar.name.clone()], discards: Vec::new() }
    }

    /// Asks so many thousandths of the signers to approve, and to sign.
    fn offer(
        &mut self,
        document: &mut Document,
        (approving, signing): (u64, u64),
        nodes: &mut [Node],
        scene: &mut Scene<'_>,
    ) {
        let certificate = document.block().unwrap().certificate;
        let round = certificate.round;
        let block = certificate.block;
        let proven = document.proven_round();
        for (node, signer) in &mut self.signers {
            if scene.network.random.permille(approving)
                && signer.promise.approve(round, block, proven).is_ok()
            {
                if !signer.is_replacement && !planted!(VotesAfterApproval) {
                    nodes[usize::from(*node)].abstain(scene);
                }
                document.approve(&member_key(*node)).unwrap();
            }
        }
        if !document.is_approved() || !document.awaited().is_empty() {
            return;
        }
        for (node, signer) in &mut self.signers {
            if scene.network.random.permille(signing) && signer.promise.sign(round, block).is_ok() {
                signer.lock = Some(document.clone());
                document.sign(&member_key(*node)).unwrap();
            }
        }
        if document.is_certified() {
            let first = *self.certified.get_or_insert(block);
            assert_eq!(first, block, "two recoveries of one height have certificates");
        }
    }

    /// The document that an honest validator makes. The liar reports the last round.
    fn next_document(&self, draft: Document) -> Document {
        let rounds = self.signers.values().map(|signer| signer.promise.round());
        let round = next_round(rounds.chain([Some(u32::MAX)]));
        let locks = self.signers.values().filter_map(|signer| signer.lock.clone());
        let newest = locks.max_by_key(Document::proven_round);
        let newest = newest.filter(|_| !planted!(NothingCarriedForward));
        newest.unwrap_or(draft).on_terms(self.terms(round))
    }
}
