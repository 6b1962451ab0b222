use cairn_ledger::{
    block::{FederationLink, Lineage},
    encoding::Reader,
    federation::hash_of_parts,
    ids::Hash,
    link::LinkState,
    recovery::MARK,
};
use cairn_store::{memory::MemoryStore, testing::Federation};

use super::*;
use crate::index::Index;

const NEXT: Hash = Hash([1; 32]);

fn link_to(set: &ValidatorSet, height: u64) -> Link {
    let Lineage { voters: validators, recoveries } = Lineage::of(set, &[]);
    Link {
        name: "other".to_owned(),
        chain: set.chain(),
        number: 1,
        urls: Vec::new(),
        validators,
        recoveries,
        height: Height(height),
        cap: None,
        state: LinkState::Open,
        shard: false,
        classes: false,
    }
}

fn signed(by: &Federation, height: u64, edit: impl FnOnce(&mut FederationLink)) -> Certified {
    let mut header = by.decide(&MemoryStore::new(&by.genesis), &[]).0.header.clone();
    header.height = Height(height);
    edit(header.federation.as_mut().unwrap());
    let voters = ValidatorSet::clone(by.genesis.set());
    Certified { certificate: by.certify(&header), header, voters }
}

/// The page of a node of the original branch.
fn heads(by: &Federation, heights: &[u64]) -> NoticePage {
    let heads = heights.iter().map(|height| signed(by, *height, |_| {})).collect();
    NoticePage { heads, ..NoticePage::default() }
}

fn changing(by: &Federation, height: u64) -> NoticePage {
    let block = signed(by, height, |it| it.next = hash_of_parts(NEXT, NEXT));
    let changes = vec![LinkProof::Change { block, validators: NEXT, rest: NEXT }];
    NoticePage { changes, ..NoticePage::default() }
}

#[test]
fn a_shorter_branch_is_found_also_if_it_changes_the_validators() {
    let other = Federation::newest(4);
    let link = link_to(other.genesis.set(), 0);
    let shorter =
        NoticePage { heads: vec![signed(&other, 7, |it| it.next = NEXT)], ..NoticePage::default() };
    for page in [shorter, changing(&other, 7)] {
        let mut seen = SeenHeaders::default();
        let many = heads(&other, &Vec::from_iter(100..100 + HEADERS_MAX as u64));
        // The last source is stuck before the fork.
        for (source, page) in [many, page, heads(&other, &[3])].iter().enumerate() {
            assert_eq!(seen.check(&link, None, page).ok().flatten(), None);
            seen.note_head(source, &link, page);
        }
        assert!((0..3).any(|drawn| seen.compared(drawn).unwrap().height == Height(7)));
        let proof = seen.check(&link, None, &heads(&other, &[200, 7])).unwrap().unwrap();
        assert_eq!(link.after(&proof).unwrap().state, LinkState::Frozen);
    }
}

#[test]
fn a_later_block_of_former_validators_only_delays_their_change() {
    let other = Federation::newest(4);
    let link = link_to(other.genesis.set(), 0);
    let change = changing(&other, 7);
    for (head, is_doubted) in [(6, false), (8, true)] {
        let mut seen = SeenHeaders::default();
        seen.check(&link, None, &heads(&other, &[head])).unwrap();
        assert_eq!(seen.check(&link, None, &change).is_err(), is_doubted);
        seen.doubted.iter_mut().for_each(|(_, wait)| wait.period = Duration::ZERO);
        assert_eq!(seen.check(&link, None, &change).unwrap().as_ref(), change.changes.first());
    }
}

#[test]
fn a_recovery_that_takes_back_the_validators_freezes_the_link_after_a_restart() {
    let other = Federation::newest(4);
    let five = Federation::newest(5).genesis.set().encode();
    let later = ValidatorSet::read(&mut Reader::new("set", &five), other.genesis.chain()).unwrap();
    let link = link_to(&later, 9);
    let mut index = Index::default();
    index.note_validators(&link, &NoticePage { validators: Some(later), ..heads(&other, &[9]) });
    let index: Index = serde_json::from_slice(&serde_json::to_vec(&index).unwrap()).unwrap();

    let restored = heads(&other, &[6]);
    assert!(check_head(&link, &restored).unwrap_err().to_string().contains("before block 9"));
    let members = Federation { keys: (0..4).map(|at| other.member(at)).collect(), ..other };
    let changes = vec![LinkProof::Recovery(signed(&members, 5, |it| it.extension = MARK))];
    let page = NoticePage { changes, ..restored };
    let proof = |trusted| SeenHeaders::default().check(&link, trusted, &page).unwrap();
    let kept = index.validators_of(link.chain);
    assert_eq!(proof(None), None);
    assert_eq!(link.after(&proof(kept.as_ref()).unwrap()).unwrap().state, LinkState::Frozen);
}
