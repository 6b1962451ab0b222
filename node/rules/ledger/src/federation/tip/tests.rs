use super::*;
use crate::{
    genesis::tests::{founders_of, member},
    ids::{BlockId, Position},
    json::Strictness,
    signature::SigningKey,
    transaction::parse,
    upgrade::{Consent, Upgrade},
};

fn parsed(bytes: Vec<u8>) -> Parsed {
    parse(bytes.into(), Strictness::Strict).unwrap()
}

/// A header that says nothing true but its height and its link.
fn header(tip: &FederationTip, height: u64, federation: Option<FederationLink>) -> Header {
    Header {
        chain: tip.set().chain(),
        height: Height(height),
        parent: BlockId::default(),
        time_ms: height,
        proposer: 0,
        order_from: Position(0),
        order_to: Position(0),
        transactions: 0,
        committed: 0,
        outcomes_root: Hash::default(),
        state_root: Hash::default(),
        federation,
    }
}

/// Decides a recovery that replaces the keys of these validators.
fn recover(tip: &mut FederationTip, height: u64, lost: &[u8]) -> Header {
    let register = |at: &u8| {
        let key = SigningKey::from_seed([at + 50; 32]).public();
        parsed(tip.record().registration(&key, Height(height), &member(*at)).unwrap())
    };
    let registrations: Vec<_> = lost.iter().map(register).collect();
    let (_, link) = tip.recovered(Height(height), &registrations).unwrap();
    let header = header(tip, height, Some(link));
    *tip = tip.follow(&header, &registrations).unwrap();
    header
}

#[test]
fn headers_of_protocol_3_commit_to_all_recoveries_also_from_before_the_upgrade() {
    let mut tip = FederationTip::founded(&founders_of(2, &[1; 4]).0);
    let first = recover(&mut tip, 1, &[0, 1]);
    let consents = (0..4).map(|at| Consent::new(first.chain, 3, true, &member(at))).collect();
    let upgrade = [parsed(Upgrade { protocol: 3, consents }.transaction(Height(1), &member(0)))];
    let (upgraded, link) = tip.after(Height(2), &upgrade);
    assert_eq!((upgraded.rules(), link.unwrap().lineage), (Protocol::V3, None));

    tip = upgraded;
    assert!(tip.recovered(Height(3), []).is_err(), "a recovery replaces a key");
    let second = recover(&mut tip, 3, &[2]);
    assert!(recovery::is_recovery(&second) && second.changes_federation());
    assert_eq!(Header::decode(&second.encode()).as_ref(), Ok(&second));
    let link = tip.after(Height(4), []).1.unwrap();
    assert_eq!(link.changed, Height(3));
    let first = first.reference();
    let second = second.reference();
    for (recoveries, is_valid) in
        [(Some(&[first, second][..]), true), (Some(&[second]), false), (None, false)]
    {
        let lineage = recoveries.map(|recoveries| Lineage::of(tip.set(), recoveries));
        let header = header(&tip, 4, Some(FederationLink { lineage, ..link.clone() }));
        assert_eq!(tip.follow(&header, []).is_some(), is_valid, "{recoveries:?}");
    }
}

#[test]
fn a_registration_of_a_recovery_counts_in_no_other_block() {
    for (protocol, counts_in_a_block) in [(2, true), (3, false)] {
        let tip = FederationTip::founded(&founders_of(protocol, &[1; 4]).0);
        let key = SigningKey::from_seed([50; 32]).public();
        let registration = tip.record().registration_for_recovery(&key, Height(0), &member(1));
        let registration = parsed(registration.unwrap());
        assert!(tip.registers(Height(1), &registration));
        assert!(tip.record().admits(Height(1), &registration).is_err());
        assert_eq!(tip.after(Height(1), [&registration]).0.set() != tip.set(), counts_in_a_block);
    }
}
