//! The cases of `--links`, and the network that each stands for.

use std::{fmt, str::FromStr, time::Duration};

use crate::relay::{Line, Network};

/// The sites of validators 0 to 3.
const SITES: [&str; 4] = ["Oregon", "Iowa", "Belgium", "Taiwan"];

/// Two sites, their round trip in ms, and their bandwidth in Mbit/s. From Gupta, Hellings, Rahnama and
/// Sadoghi, "Building High Throughput Permissioned Blockchain Fabrics" (2020).
const BETWEEN_SITES: [(u16, u16, f64, f64); 6] = [
    (0, 1, 38.0, 669.0),
    (0, 2, 136.0, 194.0),
    (0, 3, 118.0, 188.0),
    (1, 2, 98.0, 243.0),
    (1, 3, 153.0, 144.0),
    (2, 3, 252.0, 79.0),
];

/// A condition of the links between the validators.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Case {
    /// Four validators at the four [`SITES`].
    Sites,
    /// The same round trip between all validators, in ms.
    RoundTrip(f64),
    /// All links of one validator share a bandwidth, in Mbit/s.
    Slow(Member, f64),
    /// The link between two validators is cut.
    Cut(Member, Member),
}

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
    pub(super) impaired: Option<u16>,
}

impl Case {
    /// Checks that a federation of this size can have the case.
    pub(crate) fn check(self, validators: u16) -> Result<(), String> {
        let is_number = |member| matches!(member, Member::Number(_));
        let is_unknown = |member| matches!(member, Member::Number(it) if it >= validators);
        let wrong = match self {
            Self::Sites if usize::from(validators) != SITES.len() => "it needs four validators",
            Self::Slow(member, _) | Self::Cut(member, _) | Self::Cut(_, member)
                if is_unknown(member) =>
            {
                &format!("the validators are 0 to {}", validators - 1)
            }
            Self::Cut(one, other) if one == other => "it needs two different validators",
            // A number and a role may turn out to be the same validator.
            Self::Cut(one, other) if is_number(one) != is_number(other) => {
                "it needs two numbers, or leader and follower"
            }
            _ => return Ok(()),
        };
        Err(format!("{self}: {wrong}"))
    }

    /// The layout of the case; `None` if it names a role and the log has no leader.
    pub(super) fn layout(self, validators: u16, leader: Option<u16>) -> Option<Layout> {
        let number = |member| match member {
            Member::Number(number) => Some(number),
            Member::Leader => leader,
            Member::Follower => Some((leader? + 1) % validators),
        };
        let mut layout = Layout::default();
        let mut link = |one, other, line| {
            layout.network.lines.extend([((one, other), line), ((other, one), line)]);
        };
        let line = |round_trip_ms: f64, mbit| Line {
            delay: Duration::from_secs_f64(round_trip_ms / 2e3),
            mbit,
            is_cut: false,
        };
        match self {
            Self::Sites => {
                for (one, other, ms, mbit) in BETWEEN_SITES {
                    link(one, other, line(ms, Some(mbit)));
                }
            }
            Self::RoundTrip(ms) => {
                pairs(validators).for_each(|(one, other)| link(one, other, line(ms, None)));
            }
            Self::Slow(member, mbit) => {
                layout.network.member_mbit.insert(number(member)?, mbit);
                layout.impaired = number(member);
            }
            Self::Cut(one, other) => {
                link(number(one)?, number(other)?, Line { is_cut: true, ..Line::default() });
                layout.impaired = number(other);
            }
        }
        Some(layout)
    }

    /// The name of a validator's site.
    pub(super) fn site(self, validator: u16) -> String {
        match self {
            Self::Sites => SITES[usize::from(validator)].to_owned(),
            _ => format!("validator-{validator}"),
        }
    }
}

/// Every pair of validators, once.
pub(super) fn pairs(validators: u16) -> impl Iterator<Item = (u16, u16)> {
    (0..validators).flat_map(move |one| (one + 1..validators).map(move |other| (one, other)))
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
        Ok(match text.split(':').collect::<Vec<_>>()[..] {
            ["sites"] => Self::Sites,
            ["rtt", ms] => Self::RoundTrip(number(ms, 2000.0, "ms")?),
            ["slow"] => Self::Slow(Member::Leader, 2.0),
            ["slow", member, mbit] => Self::Slow(member.parse()?, number(mbit, 1e4, "Mbit/s")?),
            ["cut"] => Self::Cut(Member::Leader, Member::Follower),
            ["cut", one, other] => Self::Cut(one.parse()?, other.parse()?),
            _ => {
                let known = "sites, rtt:MS, slow, slow:MEMBER:MBIT, cut, cut:MEMBER:MEMBER";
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
            Self::Cut(one, other) => write!(f, "cut:{one}:{other}"),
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

    fn layout(case: &str, leader: Option<u16>) -> Option<Layout> {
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
            let network = layout(case, Some(0)).unwrap().network;
            let micros = [0, 1, 2, 3].map(|site| three_steps(&network, 4, site).as_micros());
            assert_eq!(micros, expected, "{case}");
        }
    }

    #[test]
    fn roles_name_the_leader_and_the_validator_after_it() {
        let slow = layout("slow", Some(3)).unwrap();
        assert_eq!((slow.network.member_mbit, slow.impaired), ([(3, 2.0)].into(), Some(3)));
        let cut = layout("cut", Some(3)).unwrap();
        assert!(cut.network.line(0, 3).is_cut && cut.network.line(3, 0).is_cut);
        assert_eq!((cut.network.lines.len(), cut.impaired), (2, Some(0)));
        assert_eq!(layout("cut:3:0", None), Some(cut));
        assert_eq!(layout("cut", None), None);
    }
}
