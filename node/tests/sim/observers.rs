//! A correct member admits and revokes observers. The malicious one replays a signature that it has held back,
//! revokes what is not its own, and takes the same name for other keys.

use std::collections::BTreeSet;

use cairn_ledger::{
    federation::{Federation, ObserverAction, ObserverChange},
    ids::{Height, PublicKey},
    signature::SigningKey,
};

use crate::{federation::member_key, roster::node_of};

/// The seeds of keys: one that stays admitted, one that comes and goes, and one whose enrolment was held back.
const KEPT: u8 = 90;
const REVOKED: u8 = 91;
const HELD_BACK: u8 = 92;

fn key(seed: u8) -> PublicKey {
    SigningKey::from_seed([seed; 32]).public()
}

/// The next change of a correct member, and the lies beside it.
pub(crate) fn changes(record: &Federation, liar: &SigningKey, seed: u64) -> Vec<Vec<u8>> {
    let correct = record.set().validators().iter().find(|it| it.member_key != liar.public());
    let Some(correct) = correct.filter(|_| record.rules().has_observers()) else {
        return Vec::new();
    };
    let correct = &member_key(node_of(correct));
    let last = |member: &SigningKey| record.last_observer_change(&member.public());
    let signed = |action, of, previous, member: &SigningKey| {
        let change = ObserverChange { action, key: key(of), previous };
        change.signed(record.set().chain(), Height(seed), member)
    };
    let next = |action, of, member: &SigningKey| signed(action, of, last(member), member);
    let admit = |name: &str| ObserverAction::Admit(name.to_owned());
    if last(correct).is_none() {
        return vec![next(admit("kept"), KEPT, correct)];
    }
    let is_admitted = record.observer(&key(REVOKED)).is_some();
    vec![
        signed(admit("held-back"), HELD_BACK, None, correct),
        next(if is_admitted { ObserverAction::Revoke } else { admit("revoked") }, REVOKED, correct),
        next(ObserverAction::Revoke, KEPT, liar),
        next(admit("kept"), 93, liar),
        next(admit("kept"), 94, liar),
    ]
}

/// Checks that no lie had an effect, and that elections and recoveries have ended no enrolment.
pub(crate) fn check(record: &Federation) {
    let mut members = record.set().validators().iter();
    if members.all(|it| record.last_observer_change(&it.member_key).is_none()) {
        return;
    }
    assert!(record.observer(&key(KEPT)).is_some(), "an observer lost its admission");
    assert!(record.observer(&key(HELD_BACK)).is_none(), "a stale signature admitted an observer");
    let mut names = BTreeSet::new();
    for observer in record.observers().iter().filter(|it| !it.member_left) {
        assert!(names.insert((&observer.member, &observer.name)), "{observer:?} has a taken name");
    }
}
