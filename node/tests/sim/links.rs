//! Faults that the direct path must bear for good: they do not end when the other faults of a run do.

use std::collections::BTreeMap;

use cairn_mesh::Peer;
use cairn_testing::Random;

/// The first seed with such faults.
pub(crate) const DIRECT: u64 = 2_000_000;

/// A thin link carries so many bytes in a millisecond, which is 2 Mbit/s.
const THIN_BYTES_PER_MS: u64 = 250;

/// What has to wait longer for a thin link is not sent.
const QUEUE_MS_MAX: u64 = 1000;

/// What is wrong with the link between two nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Link {
    /// Both know that they have no connection.
    Closed,
    /// The connection seems to be there.
    Silent,
    Thin,
}

/// What the leader of the log does with references.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Leader {
    Drops,
    DropsThoseOf(Peer),
    Delays,
    /// It repeats them, and adds some of batches that do not exist.
    Forges,
}

/// Which nodes have a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Orders {
    #[default]
    Log,
    Direct,
    /// Each node chooses at each start, and nodes are restarted for that.
    Changing,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct LastingFaults {
    pub(crate) link: Option<(Link, [Peer; 2])>,
    pub(crate) leader: Option<Leader>,
    pub(crate) orders: Orders,
    /// A member that sends more than blocks take.
    pub(crate) flooder: Option<Peer>,
    /// Until when each direction of the thin link is busy.
    pub(super) busy_ms: BTreeMap<Peer, u64>,
}

impl LastingFaults {
    pub(crate) fn of(random: &mut Random, validators: u8, liar: Option<Peer>) -> Self {
        let count = Peer::from(validators);
        let below =
            |random: &mut Random, end: Peer| Peer::try_from(random.below(end.into())).unwrap();
        let one = below(random, count);
        let ends = [one, (one + 1 + below(random, count - 1)) % count];
        let kind = random.pick(&[Link::Closed, Link::Silent, Link::Thin]);
        let leader = random.pick(&[
            Leader::Drops,
            Leader::DropsThoseOf(one),
            Leader::Delays,
            Leader::Forges,
        ]);
        Self {
            link: random.permille(600).then_some((kind, ends)),
            leader: random.permille(600).then_some(leader),
            orders: random.pick(&[Orders::Log, Orders::Log, Orders::Direct, Orders::Changing]),
            // Full blocks take most of the time of the simulation.
            flooder: random.permille(30).then(|| liar.unwrap_or(one)),
            busy_ms: BTreeMap::new(),
        }
    }

    pub(crate) fn between(&self, one: Peer, other: Peer) -> Option<Link> {
        self.link.filter(|(_, ends)| *ends == [one, other] || *ends == [other, one]).map(|it| it.0)
    }

    /// How long some bytes take beside the usual delay; `None` if they are lost.
    pub(crate) fn transfer_ms(
        &mut self,
        ends: [Peer; 2],
        bytes: usize,
        now_ms: u64,
    ) -> Option<u64> {
        match self.between(ends[0], ends[1]) {
            None => Some(0),
            Some(Link::Closed | Link::Silent) => None,
            Some(Link::Thin) => {
                let busy = self.busy_ms.entry(ends[0]).or_default();
                let waits = Some(busy.saturating_sub(now_ms)).filter(|ms| *ms < QUEUE_MS_MAX)?;
                *busy = now_ms + waits + bytes as u64 / THIN_BYTES_PER_MS;
                Some(*busy - now_ms)
            }
        }
    }
}
