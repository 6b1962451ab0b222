//! The cases of `--links`, and the faults that each stands for.

use std::{fmt, ops::RangeInclusive, str::FromStr, time::Duration};

use cairn_faults::{
    liar::Lie,
    network::{Cut, Network, SITES},
};

/// A condition of the links or of one member.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Case {
    /// Four validators at the four [`SITES`].
    Sites,
    /// The same round trip between all validators, in ms.
    RoundTrip(f64),
    /// All links of one validator share a bandwidth, in Mbit/s.
    Slow(Member, f64),
    /// The link between two validators is cut.
    Cut(Cut, Member, Member),
    /// One validator is killed.
    Dead(Member),
    /// The leader delays forwarded batches, or drops them if there is no delay.
    Liar { delay_ms: Option<f64>, only_follower: bool },
}

/// The others must be a quorum without the liar, and the order of their names that of their numbers.
const VALIDATORS_WITH_LIAR: RangeInclusive<u16> = 4..=10;

/// A validator, by its number or by its role in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Member {
    Number(u16),
    Leader,
    /// The validator after the leader.
    Follower,
}

/// A case in a running federation.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Layout {
    pub(super) network: Network,
    /// The validator that the case harms. It gets no load.
    pub(super) impaired: Option<(u16, Harm)>,
}

/// What happens to the impaired validator.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Harm {
    Slowed,
    Killed,
    ReplacedByLiar(Lie),
}

impl Case {
    /// Checks that a federation of this size and order can have the case.
    pub(crate) fn check(self, validators: u16, order: &str) -> Result<(), String> {
        let is_number = |member| matches!(member, Member::Number(_));
        let is_unknown = |member| matches!(member, Member::Number(it) if it >= validators);
        let wrong = match self {
            Self::Sites if usize::from(validators) != SITES.len() => "it needs four validators",
            Self::Slow(member, _)
            | Self::Dead(member)
            | Self::Cut(_, member, _)
            | Self::Cut(_, _, member)
                if is_unknown(member) =>
            {
                &format!("the validators are 0 to {}", validators - 1)
            }
            Self::Cut(_, one, other) if one == other => "it needs two different validators",
            // A number and a role may turn out to be the same validator.
            Self::Cut(_, one, other) if is_number(one) != is_number(other) => {
                "it needs two numbers, or leader and follower"
            }
            Self::Liar { .. } if order != "raft" => "it needs --order raft",
            Self::Liar { .. } if !VALIDATORS_WITH_LIAR.contains(&validators) => {
                let (least, most) = VALIDATORS_WITH_LIAR.into_inner();
                &format!("it needs {least} to {most} validators")
            }
            _ => return Ok(()),
        };
        Err(format!("{self}: {wrong}"))
    }

    /// The layout of the case while this validator leads.
    pub(super) fn layout(self, validators: u16, leader: u16) -> Layout {
        let number = |member| match member {
            Member::Number(number) => number,
            Member::Leader => leader,
            Member::Follower => (leader + 1) % validators,
        };
        let (network, impaired) = match self {
            Self::Sites => (Network::sites(), None),
            Self::RoundTrip(ms) => (Network::round_trip(validators, ms), None),
            Self::Slow(member, mbit) => {
                (Network::slow(number(member), mbit), Some((number(member), Harm::Slowed)))
            }
            Self::Cut(cut, one, other) => (Network::cut([(number(one), number(other))], cut), None),
            Self::Dead(member) => (Network::default(), Some((number(member), Harm::Killed))),
            Self::Liar { delay_ms, only_follower } => {
                let delay = delay_ms.map(|ms| Duration::from_secs_f64(ms / 1e3));
                let lie = Lie { delay, victim: only_follower.then(|| number(Member::Follower)) };
                (Network::default(), Some((leader, Harm::ReplacedByLiar(lie))))
            }
        };
        Layout { network, impaired }
    }

    /// Whether the case delays links.
    pub(super) fn has_delays(self) -> bool {
        matches!(self, Self::Sites | Self::RoundTrip(_))
    }

    /// The name of a validator's site.
    pub(super) fn site(self, validator: u16) -> String {
        match self {
            Self::Sites => SITES[usize::from(validator)].to_owned(),
            _ => format!("validator-{validator}"),
        }
    }
}

/// The time from a validator's proposal until it has a quorum of precommits, if only the delays take
/// time. All validators have the same power.
pub(super) fn three_steps(network: &Network, validators: u16, proposer: u16) -> Duration {
    let delay = |from, to| network.line(from, to).delay;
    let quorum_at = |to, sent: &dyn Fn(u16) -> Duration| {
        let mut arrivals: Vec<_> =
            (0..validators).map(|from| sent(from) + delay(from, to)).collect();
        arrivals.sort_unstable();
        arrivals[usize::from(validators) * 2 / 3]
    };
    let prevoted = |voter| delay(proposer, voter);
    quorum_at(proposer, &|voter| quorum_at(voter, &prevoted).max(prevoted(voter)))
}

impl FromStr for Case {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let number = |text: &str, most: f64, unit: &str| {
            let number = text.parse().ok().filter(|number| (0.1..=most).contains(number));
            number.ok_or_else(|| format!("{text:?} is no number between 0.1 and {most} {unit}"))
        };
        let only_follower = text.ends_with(":follower");
        Ok(match text.split(':').collect::<Vec<_>>()[..] {
            ["sites"] => Self::Sites,
            ["rtt", ms] => Self::RoundTrip(number(ms, 2000.0, "ms")?),
            ["slow"] => Self::Slow(Member::Leader, 2.0),
            ["slow", member, mbit] => Self::Slow(member.parse()?, number(mbit, 1e4, "Mbit/s")?),
            ["cut"] => Self::Cut(Cut::Silent, Member::Leader, Member::Follower),
            ["cut", one, other] => Self::Cut(Cut::Silent, one.parse()?, other.parse()?),
            ["closed"] => Self::Cut(Cut::Closed, Member::Leader, Member::Follower),
            ["closed", one, other] => Self::Cut(Cut::Closed, one.parse()?, other.parse()?),
            ["dead"] => Self::Dead(Member::Leader),
            ["dead", member] => Self::Dead(member.parse()?),
            ["drop"] | ["drop", "follower"] => Self::Liar { delay_ms: None, only_follower },
            ["delay", ms] | ["delay", ms, "follower"] => {
                Self::Liar { delay_ms: Some(number(ms, 1e4, "ms")?), only_follower }
            }
            _ => {
                let known = "sites, rtt:MS, slow[:MEMBER:MBIT], cut[:MEMBER:MEMBER], \
                    closed[:MEMBER:MEMBER], dead[:MEMBER], drop[:follower], delay:MS[:follower]";
                return Err(format!("it is none of {known}"));
            }
        })
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sites => write!(f, "sites"),
            Self::RoundTrip(ms) => write!(f, "rtt:{ms}"),
            Self::Slow(member, mbit) => write!(f, "slow:{member}:{mbit}"),
            Self::Cut(Cut::Silent, one, other) => write!(f, "cut:{one}:{other}"),
            Self::Cut(Cut::Closed, one, other) => write!(f, "closed:{one}:{other}"),
            Self::Dead(member) => write!(f, "dead:{member}"),
            Self::Liar { delay_ms, only_follower } => {
                let victim = if *only_follower { ":follower" } else { "" };
                match delay_ms {
                    Some(ms) => write!(f, "delay:{ms}{victim}"),
                    None => write!(f, "drop{victim}"),
                }
            }
        }
    }
}

impl FromStr for Member {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "leader" => Ok(Self::Leader),
            "follower" => Ok(Self::Follower),
            _ => text.parse().map(Self::Number).map_err(|_| {
                format!("{text:?} is neither a validator's number, leader nor follower")
            }),
        }
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => write!(f, "{number}"),
            Self::Leader => write!(f, "leader"),
            Self::Follower => write!(f, "follower"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(case: &str, leader: u16) -> Layout {
        case.parse::<Case>().unwrap().layout(4, leader)
    }

    #[test]
    fn three_steps_to_a_quorum_follow_from_the_delays() {
        #[rustfmt::skip]
        let table = [
            ("sites",  [136_000, 136_000, 136_000, 154_500]),
            ("rtt:30", [45_000; 4]),
            ("slow",   [0; 4]),
        ];
        for (case, expected) in table {
            let network = layout(case, 0).network;
            let micros = [0, 1, 2, 3].map(|site| three_steps(&network, 4, site).as_micros());
            assert_eq!(micros, expected, "{case}");
        }
    }

    #[test]
    fn roles_name_the_leader_and_the_validator_after_it() {
        let liar = |delay, victim| Some((3, Harm::ReplacedByLiar(Lie { delay, victim })));
        let whole = Network::default;
        let second = Some(Duration::from_secs(1));
        #[rustfmt::skip]
        let table = [
            ("slow:leader:2",          Network::slow(3, 2.0),               Some((3, Harm::Slowed))),
            ("cut:leader:follower",    Network::cut([(0, 3)], Cut::Silent), None),
            ("closed:1:2",             Network::cut([(1, 2)], Cut::Closed), None),
            ("dead:follower",          whole(),                             Some((0, Harm::Killed))),
            ("drop",                   whole(),                             liar(None, None)),
            ("drop:follower",          whole(),                             liar(None, Some(0))),
            ("delay:1000",             whole(),                             liar(second, None)),
            ("delay:1000:follower",    whole(),                             liar(second, Some(0))),
        ];
        for (case, network, impaired) in table {
            assert_eq!(layout(case, 3), Layout { network, impaired }, "{case}");
            assert_eq!(case.parse::<Case>().unwrap().to_string(), case);
        }
    }
}
