use super::{
    ObserverAction::{Revoke, RevokeOrphaned},
    *,
};

fn admit(name: &str) -> ObserverAction {
    ObserverAction::Admit(name.to_owned())
}

impl Chain {
    fn signed_change(&self, by: u8, action: ObserverAction, key: u8) -> Vec<u8> {
        let previous = self.federation.record().last_observer_change(&member(by).public());
        let change = ObserverChange { action, key: consensus(key), previous };
        change.signed(self.federation.set().chain(), self.height, &member(by))
    }

    /// Decides one block. Returns the codes of its refusals.
    fn codes(&mut self, all: &[Vec<u8>]) -> String {
        self.height = self.height.next();
        let body: Vec<Arc<[u8]>> = all.iter().map(|it| it.clone().into()).collect();
        let all = crate::execution::candidates(&body, |_| None);
        self.ledger.electorate = self.federation.electorate();
        let outcomes = self.ledger.block(&all).outcomes;
        self.federation = self.federation.after(self.height, committed(&all, &outcomes)).0;
        let code = |it: &Outcome| if let Outcome::Refused(why) = it { why.code() } else { "" };
        outcomes.iter().map(code).collect()
    }

    fn change(&mut self, by: u8, action: ObserverAction, key: u8) -> String {
        self.codes(&[self.signed_change(by, action, key)])
    }

    /// Each enrolment as `member/name`, with `!` if the member has left.
    fn admitted(&self) -> String {
        let shown = self.federation.record().observers().iter().map(|it| {
            format!("{}/{}{}", it.member, it.name, if it.member_left { "!" } else { "" })
        });
        shown.collect::<Vec<_>>().join(" ")
    }
}

#[test]
fn a_member_changes_only_its_own_enrolments() {
    let mut chain = Chain::of(3, &[1; 4]);
    let founded = Arc::clone(chain.federation.record());
    #[rustfmt::skip]
    let table = [
        (0, admit("a"),     50, "",                 "v0/a",           "one member is enough"),
        (9, admit("b"),     51, "OBSERVER_MEMBER",  "v0/a",           "a stranger"),
        (0, admit("a"),     51, "OBSERVER_EXISTS",  "v0/a",           "its own name again"),
        (0, admit("b"),     50, "OBSERVER_EXISTS",  "v0/a",           "its own key again"),
        (0, admit("b"),     2,  "OBSERVER_EXISTS",  "v0/a",           "a validator's key"),
        (0, admit("B\"\n"), 51, "FIELD_VALUE",      "v0/a",           "no DNS label"),
        (1, Revoke,         50, "OBSERVER_UNKNOWN", "v0/a",           "another's admission"),
        (1, RevokeOrphaned, 50, "OBSERVER_UNKNOWN", "v0/a",           "its member is still there"),
        (1, admit("a"),     51, "",                 "v0/a v1/a",      "another's name"),
        (2, admit("c"),     50, "",                 "v0/a v1/a v2/c", "another's key"),
        (0, Revoke,         50, "",                 "v1/a v2/c",      "the other admission stays"),
    ];
    for (by, action, key, code, admitted, why) in table {
        assert_eq!([chain.change(by, action, key), chain.admitted()], [code, admitted], "{why}");
    }
    assert!(chain.federation.record().has_members_of(&founded), "the epoch goes on");
    assert_eq!(Chain::of(2, &[1]).change(0, admit("a"), 50), "KEY_NAME");
    let foreign = Chain::of(3, &[2; 4]).signed_change(3, admit("a"), 50);
    assert_eq!(chain.codes(&[foreign]), "CHAIN_MISMATCH");
}

#[test]
fn no_earlier_signature_undoes_a_revocation() {
    let mut chain = Chain::of(3, &[1; 4]);
    let [first, held] = ["a", "b"].map(|name| chain.signed_change(0, admit(name), 50));
    assert_eq!(chain.codes(&[first.clone(), held.clone()]), "OBSERVER_STALE");
    assert_eq!(chain.change(0, Revoke, 50), "");
    chain.elect(&founder(0, 0), &[1, 2, 3]);
    let mut returned = founder(0, 1);
    returned.validator.consensus_key = consensus(20);
    chain.elect(&returned, &[1, 2, 3]);
    assert_eq!(chain.codes(&[first]), "TX_DUPLICATE");
    assert_eq!([chain.codes(&[held]), chain.admitted()], ["OBSERVER_STALE", ""]);
}

#[test]
fn an_enrolment_outlives_new_keys_a_recovery_and_its_member() {
    let mut chain = Chain::of(3, &[1; 4]);
    chain.change(0, admit("a"), 50);
    chain.change(3, admit("b"), 51);
    let mut rekeyed = founder(3, 1);
    rekeyed.validator.member_key = member(7).public();
    chain.elect(&rekeyed, &[0, 1, 2]);
    assert_eq!(chain.change(3, Revoke, 51), "OBSERVER_MEMBER");
    assert_eq!(chain.change(7, Revoke, 51), "");

    let registration = candidate(chain.registration(1, 21).into()).1;
    chain.federation = chain.federation.recovered(chain.height, registration.admitted()).unwrap().0;

    // The member's last enrolment follows the vote that removes it, in the same block.
    let election = chain.propose(1, &founder(0, 0)).unwrap();
    assert_eq!([1, 2].map(|by| chain.vote(election, by)), ["", ""]);
    let spend = Spend::of(member(7).public(), OutputReference { transaction: election, index: 3 });
    let vote = build::vote(election, &[spend], &[Share::vote_for(election, 1)], &[&member(7)]);
    assert_eq!(chain.codes(&[vote.unwrap(), chain.signed_change(0, admit("c"), 52)]), "");
    assert_eq!(chain.admitted(), "v0/a! v0/c!");
    assert_eq!(chain.change(0, Revoke, 50), "OBSERVER_MEMBER");
    chain.change(1, admit("a"), 50);
    assert_eq!([chain.change(2, RevokeOrphaned, 50), chain.admitted()], ["", "v0/c! v1/a"]);
}

#[test]
fn places_and_rate_are_each_members_own() {
    let mut chain = Chain::of(3, &[1; 4]);
    for key in (50..).take(OBSERVERS_PER_MEMBER_MAX) {
        assert_eq!(chain.change(0, admit(&format!("o{key}")), key), "");
    }
    assert_eq!(chain.change(0, admit("a"), 99), "OBSERVER_LIMIT");
    let is_late = (0..2 * ADMISSIONS_AT_ONCE).any(|_| {
        assert_eq!([Revoke, admit("a")].map(|it| chain.change(0, it, 50)), ["", ""]);
        chain.federation.changed() < chain.height
    });
    assert!(is_late && chain.federation.record().observer(&consensus(50)).is_none());
    let early = candidate(chain.signed_change(0, admit("a"), 50).into()).1;
    let admits = |at| chain.federation.record().admits(Height(at), early.admitted().unwrap());
    assert_eq!(admits(chain.height.0).unwrap_err().code(), "OBSERVER_LIMIT");
    assert!(admits(chain.height.0 + ADMISSION_BLOCKS).is_ok());
    chain.change(1, admit("a"), 50);
    assert!(chain.admitted().ends_with("v1/a"));
}

#[test]
fn a_checkpoint_has_the_observers_and_the_hash_covers_all_of_it() {
    let mut chain = Chain::of(3, &[1; 4]);
    let founded = chain.federation.clone();
    chain.change(0, admit("a"), 50);
    let record = chain.federation.record();
    assert!(record.differs_only_in_elections(founded.record()));
    let read = |bytes: &[u8]| founded.record().with_elections(bytes).ok();
    let bytes = record.encode_elections();
    assert_eq!(read(&bytes).as_ref(), Some(&**record));
    for at in 0..bytes.len() {
        let mut changed = bytes.clone();
        changed[at] ^= 1;
        for forged in [&changed[..], &bytes[..at]] {
            assert!(read(forged).is_none_or(|it| it.hash() != record.hash()), "byte {at}");
        }
    }
}
