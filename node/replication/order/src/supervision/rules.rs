//! Decides when a member complains about the leader of the log, and when complaints depose it. It
//! reads no clock: times are durations since the log was opened.
//!
//! A deposed validator has a *ban*: it may not lead until the ban ends. Every other validator is *permitted*.

use std::{collections::BTreeMap, time::Duration};

use cairn_mesh::Peer;

/// The time that a leader has for an append, apart from round trips. A disk or a busy machine may
/// stall for a second or two.
pub(crate) const PATIENCE: Duration = Duration::from_secs(3);
/// An append takes two round trips: to the leader, and from there to a majority. Twice that is granted.
const ROUND_TRIPS: u32 = 4;
/// A longer round trip earns a leader no more time.
pub(super) const ROUND_TRIP_MAX: Duration = Duration::from_millis(500);
/// A complaint counts for this long.
const COMPLAINT_LIFETIME: Duration = Duration::from_secs(10);
/// The length of a leader's first ban. Each further ban is twice as long, up to [`BAN_MAX`].
pub(crate) const BAN_MIN: Duration = Duration::from_secs(30);
const BAN_MAX: Duration = Duration::from_secs(960);
/// A ban that ended this long ago does not lengthen the next ban.
const BAN_MEMORY: Duration = Duration::from_secs(3600);
/// All bans end after this time without a permitted leader. An election takes less than half of it.
const LEADERLESS_MAX: Duration = Duration::from_secs(6);

/// The last ban of a validator.
#[derive(Clone, Copy, Debug)]
struct Ban {
    until: Duration,
    length: Duration,
}

/// The complaints that one member has received, and the bans that follow from them.
#[derive(Debug)]
pub(super) struct Complaints {
    powers: Vec<u64>,
    /// The time of the last complaint about each leader, by each member.
    received: BTreeMap<Peer, BTreeMap<Peer, Duration>>,
    bans: BTreeMap<Peer, Ban>,
    /// The last time with a permitted leader, or of a ban.
    last_led: Duration,
}

impl Complaints {
    /// `powers` has the voting power of each validator.
    pub(super) fn new(powers: Vec<u64>) -> Self {
        Self { powers, received: BTreeMap::new(), bans: BTreeMap::new(), last_led: Duration::ZERO }
    }

    /// Counts a complaint. Returns the length of the ban, if it deposes the leader.
    pub(super) fn add(
        &mut self,
        complainant: Peer,
        leader: Peer,
        now: Duration,
    ) -> Option<Duration> {
        let are_validators = usize::from(complainant.max(leader)) < self.powers.len();
        if !are_validators || self.is_deposed(leader, now) {
            return None;
        }
        let received = self.received.entry(leader).or_default();
        received.insert(complainant, now);
        received.retain(|_, received_at| now < *received_at + COMPLAINT_LIFETIME);
        let complaining_power: u128 =
            received.keys().map(|peer| u128::from(self.powers[usize::from(*peer)])).sum();
        let total_power: u128 = self.powers.iter().copied().map(u128::from).sum();
        let has_successor = self.powers.len() > 1;
        if 3 * complaining_power > total_power && has_successor {
            Some(self.ban(leader, now))
        } else {
            None
        }
    }

    /// Records that the log has a leader at this time, or none. A deposed leader counts as none.
    pub(super) fn observe(&mut self, leader: Option<Peer>, now: Duration) {
        if leader.is_some_and(|leader| !self.is_deposed(leader, now)) {
            self.last_led = now;
        } else if now >= self.last_led + LEADERLESS_MAX {
            // Perhaps only a deposed validator can lead: the others may be down, be configured with another `order`,
            // or lack entries.
            for ban in self.bans.values_mut() {
                ban.until = ban.until.min(now);
            }
        }
    }

    pub(super) fn is_deposed(&self, peer: Peer, now: Duration) -> bool {
        self.bans.get(&peer).is_some_and(|ban| now < ban.until)
    }

    /// The validators that may not lead. At least one validator always may.
    pub(super) fn deposed(&self, now: Duration) -> Vec<Peer> {
        self.bans.keys().copied().filter(|peer| self.is_deposed(*peer, now)).collect()
    }

    /// Bans a leader, and returns the length of the ban.
    fn ban(&mut self, leader: Peer, now: Duration) -> Duration {
        let is_last_permitted = self.deposed(now).len() + 1 == self.powers.len();
        // One validator must be able to lead, so the ban that would end first ends now.
        if is_last_permitted {
            let running = self.bans.values_mut().filter(|ban| now < ban.until);
            let first_to_end = running.min_by_key(|ban| ban.until);
            first_to_end.expect("there is another validator").until = now;
        }
        let last = self.bans.get(&leader).filter(|ban| now < ban.until + BAN_MEMORY);
        let length = last.map_or(BAN_MIN, |ban| (2 * ban.length).min(BAN_MAX));
        self.bans.insert(leader, Ban { until: now + length, length });
        self.received.remove(&leader);
        self.last_led = now;
        length
    }
}

/// The time that a leader has for an append. It grows with the number of deposed leaders, so that a
/// load which no leader can serve does not depose one leader after the other.
pub(super) fn patience(round_trip: Duration, deposed: usize) -> Duration {
    let leaders = u32::try_from(deposed + 1).unwrap_or(u32::MAX);
    (PATIENCE + ROUND_TRIPS * round_trip.min(ROUND_TRIP_MAX)).saturating_mul(leaders)
}

/// How long one leader has left a member's appends unserved. Time without a leader does not count.
#[derive(Debug, Default)]
pub(super) struct UnservedTime {
    /// The age of the append in progress.
    pending_age: Option<Duration>,
    /// The time since the first of the appends that have failed in a row began.
    failing_for: Option<Duration>,
    /// The value of `failing_for` at the last failure. The leader may have been idle since.
    failing_at_last_failure: Duration,
}

impl UnservedTime {
    /// Adds time during which the leader was in office.
    pub(super) fn advance(&mut self, time: Duration) {
        for age in [&mut self.pending_age, &mut self.failing_for].into_iter().flatten() {
            *age += time;
        }
    }

    /// Records that an append begins.
    pub(super) fn begin(&mut self) {
        self.pending_age = Some(Duration::ZERO);
    }

    /// Records that the append is in this member's copy of the log, or that it has failed.
    pub(super) fn end(&mut self, is_served: bool) {
        let age = self.pending_age.take();
        self.failing_for = if is_served { None } else { self.failing_for.max(age) };
        self.failing_at_last_failure = self.failing_for.unwrap_or_default();
    }

    /// The time for which the leader is known to have served no append.
    pub(super) fn total(&self) -> Duration {
        self.pending_age.unwrap_or_default().max(self.failing_at_last_failure)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// Lets the first two validators complain. Returns the seconds of the ban.
    fn depose(complaints: &mut Complaints, leader: Peer, now: u64) -> Option<u64> {
        let first = complaints.add(0, leader, at(now));
        first.or(complaints.add(1, leader, at(now))).map(|ban| ban.as_secs())
    }

    /// The powers, who complains about validator 0 at which second, whether that deposes it, and why.
    type Row = (&'static [u64], &'static [(Peer, u64)], bool, &'static str);

    #[test]
    fn complaints_of_more_than_a_third_of_the_power_depose() {
        #[rustfmt::skip]
        let table: &[Row] = &[
            (&[1, 1, 1, 1], &[(1, 0), (2, 9)],         true,  "two of four"),
            (&[1, 1, 1, 1], &[(1, 0), (2, 10)],        false, "the first complaint has expired"),
            (&[1, 1, 1, 1], &[(1, 0), (1, 1), (1, 2)], false, "a liar counts once"),
            (&[1, 1, 1, 1], &[(1, 0), (4, 0), (5, 0)], false, "guests have no power"),
            (&[1, 1, 1],    &[(1, 0)],                 false, "exactly a third"),
            (&[3, 3, 1, 1], &[(2, 0), (3, 0)],         false, "half of the heads"),
            (&[3, 3, 1, 1], &[(1, 0)],                 true,  "three of eight"),
            (&[1],          &[(0, 0)],                 false, "no other validator can lead"),
        ];
        for (powers, received, deposes, why) in table {
            let mut complaints = Complaints::new(powers.to_vec());
            for (by, now) in *received {
                complaints.add(*by, 0, at(*now));
            }
            assert_eq!(complaints.is_deposed(0, at(10)), *deposes, "{why}");
        }
    }

    #[test]
    fn bans_grow_up_to_a_limit_and_are_forgotten() {
        let mut complaints = Complaints::new(vec![1; 4]);
        let mut now = 0;
        for expected in [30, 60, 120, 240, 480, 960, 960] {
            assert_eq!(depose(&mut complaints, 3, now), Some(expected));
            now += expected;
            assert_eq!(depose(&mut complaints, 3, now - 1), None, "a ban is not renewed");
            assert!(complaints.deposed(at(now)).is_empty());
        }
        assert_eq!(depose(&mut complaints, 3, now + 3600), Some(30));
    }

    #[test]
    fn bans_end_when_no_permitted_validator_leads() {
        for (leader, remains) in [(Some(2), true), (Some(3), false), (None, false)] {
            let mut complaints = Complaints::new(vec![1; 4]);
            depose(&mut complaints, 3, 100);
            complaints.observe(leader, at(105));
            assert!(complaints.is_deposed(3, at(105)), "an election takes time");
            complaints.observe(leader, at(106));
            assert_eq!(complaints.is_deposed(3, at(106)), remains, "{leader:?}");
        }
    }

    #[test]
    fn liars_depose_nobody_and_all_members_never_depose_all() {
        for seed in 1..300_u64 {
            let mut state = seed;
            let mut roll = |below: u16| {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                u16::try_from((state >> 33) % u64::from(below)).unwrap()
            };
            let count = 1 + roll(7);
            let powers: Vec<u64> = (0..count).map(|_| u64::from(1 + roll(4))).collect();
            let total: u64 = powers.iter().sum();
            let is_liar =
                |peer: Peer| 3 * powers[..=usize::from(peer)].iter().sum::<u64>() <= total;
            let mut lies = Complaints::new(powers.clone());
            let mut all = Complaints::new(powers.clone());
            for step in 0..400 {
                let by = roll(count);
                let leader = roll(count + 1);
                let now = at(step / 4);
                if is_liar(by) {
                    assert_eq!(lies.add(by, leader, now), None, "seed {seed}");
                }
                all.add(by, leader, now);
                assert!(all.deposed(now).len() < powers.len(), "seed {seed}");
            }
        }
    }

    #[test]
    fn patience_follows_the_round_trip_and_the_deposed_leaders() {
        for (round_trip, deposed, seconds) in [(0, 0, 3), (250, 0, 4), (9_000, 0, 5), (0, 2, 9)] {
            assert_eq!(patience(Duration::from_millis(round_trip), deposed), at(seconds));
        }
    }

    #[test]
    fn a_leader_is_blamed_until_it_serves_and_not_while_it_is_idle() {
        // An append begins with `(`, and is served with `)` or fails with `!`. A dot is a second.
        let table = [
            ("(...", 3, "it hangs"),
            ("(...)", 0, "it was served"),
            ("(..!(.!", 3, "failures add up"),
            ("(!.(!.(!.(!", 3, "also quick ones"),
            ("(!....(.", 1, "one failure, and then nothing to do"),
            ("(..!(.)(.!", 1, "a served append ends the row"),
        ];
        for (script, seconds, why) in table {
            let mut wait = UnservedTime::default();
            for step in script.bytes() {
                match step {
                    b'(' => wait.begin(),
                    b')' | b'!' => wait.end(step == b')'),
                    _ => wait.advance(at(1)),
                }
            }
            assert_eq!(wait.total(), at(seconds), "{why}");
        }
    }
}
