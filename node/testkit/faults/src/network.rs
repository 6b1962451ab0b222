//! The delay, bandwidth and state of the lines between members, which are numbered from 0.

use std::{collections::BTreeMap, time::Duration};

/// The sites of members 0 to 3 in [`Network::sites`].
pub const SITES: [&str; 4] = ["Oregon", "Iowa", "Belgium", "Taiwan"];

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

/// How a cut line behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    /// It delivers nothing and closes nothing. Its bytes arrive after it is restored.
    Silent,
    /// Its connections are closed, and new ones too.
    Closed,
}

/// One direction between two members. The default is as fast as loopback.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Line {
    /// The one-way delay.
    pub delay: Duration,
    /// The bandwidth in Mbit/s, above zero; `None` is unlimited.
    pub mbit: Option<f64>,
    /// `None` if the line delivers.
    pub cut: Option<Cut>,
}

impl Line {
    fn of_round_trip(ms: f64, mbit: Option<f64>) -> Self {
        Self { delay: Duration::from_secs_f64(ms / 2e3), mbit, cut: None }
    }
}

/// The lines between all members. The default slows nothing down.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Network {
    /// Lines by sender and receiver.
    pub lines: BTreeMap<(u16, u16), Line>,
    /// The bandwidth in Mbit/s that all lines of a member share, in each direction.
    pub member_mbit: BTreeMap<u16, f64>,
}

impl Network {
    /// Four members at the four [`SITES`].
    pub fn sites() -> Self {
        let connection =
            |(one, other, ms, mbit)| ((one, other), Line::of_round_trip(ms, Some(mbit)));
        Self::of_connections(BETWEEN_SITES.map(connection))
    }

    /// The same round trip between all members.
    pub fn round_trip(members: u16, ms: f64) -> Self {
        Self::of_connections(pairs(members).map(|pair| (pair, Line::of_round_trip(ms, None))))
    }

    /// All connections of one member share a bandwidth.
    pub fn slow(member: u16, mbit: f64) -> Self {
        Self { member_mbit: [(member, mbit)].into(), ..Self::default() }
    }

    /// The connections between these pairs are cut.
    pub fn cut(pairs: impl IntoIterator<Item = (u16, u16)>, cut: Cut) -> Self {
        let line = Line { cut: Some(cut), ..Line::default() };
        Self::of_connections(pairs.into_iter().map(|pair| (pair, line)))
    }

    /// Only the connections of one member deliver, so that no other member can win an election.
    pub fn star(members: u16, centre: u16) -> Self {
        let others = pairs(members).filter(|(one, other)| ![*one, *other].contains(&centre));
        Self::cut(others, Cut::Silent)
    }

    /// The line from one member to another.
    pub fn line(&self, from: u16, to: u16) -> Line {
        self.lines.get(&(from, to)).copied().unwrap_or_default()
    }

    fn of_connections(connections: impl IntoIterator<Item = ((u16, u16), Line)>) -> Self {
        let both = |((one, other), line)| [((one, other), line), ((other, one), line)];
        Self { lines: connections.into_iter().flat_map(both).collect(), ..Self::default() }
    }
}

/// Every pair of members, once.
pub fn pairs(members: u16) -> impl Iterator<Item = (u16, u16)> {
    (0..members).flat_map(move |one| (one + 1..members).map(move |other| (one, other)))
}
