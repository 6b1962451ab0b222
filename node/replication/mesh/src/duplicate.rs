//! Two processes with the member key of one validator: how a peer detects them, and the notices that it
//! sends.
//!
//! Each process has a random incarnation, which its hello carries. When a process connects while a
//! connection to another incarnation of the same validator stands, the one with the greater
//! [`Rank`](super::key_proof::Rank) gets the connection. So an old machine or an empty replacement takes
//! nothing from the process with the chain's consensus key, which gets no notice.
//!
//! Otherwise the earlier process is sent a request. An answer proves that both run: the earlier process
//! was connected before the newer one began its handshake, and answered after the newer one had sent its
//! hello. A process that a restart has replaced cannot answer, so its connection is closed and the newer
//! process takes its place.
//!
//! Of two processes that both run, the earlier one keeps its connection. The newer one gets a notice and no
//! connection. The earlier one gets a notice only if both have the same consensus key, as on a copied data
//! directory. The newer one keeps trying, and each attempt renews the notices; they expire when it is gone.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv6Addr},
    time::Duration,
};

use bytes::Bytes;
use cairn_base::clock::Stopwatch;
use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt},
    sync::{Notify, watch},
    time::{sleep, timeout},
};

use super::{
    Channel, Peer,
    frame::{self, Frame, Kind},
};

/// The longest pause before a refused process tries again, in milliseconds.
pub(super) const REFUSED_MS: u64 = 3000;

/// A notice that was not renewed for this long is dropped.
const EXPIRES_AFTER: Duration = Duration::from_millis(4 * REFUSED_MS);

/// How long the earlier process may take to answer. One that is slower loses its connection and is
/// detected when it connects again.
pub(super) const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// How long a process that gets no connection may take to read the notice.
const READ_WITHIN: Duration = Duration::from_secs(1);

/// Bytes of a notice's frame are below this, with everything that may come before it.
const NOTICE_BYTES_MAX: usize = 1024;

/// Peers that report another process of this validator, and the address at which each sees it.
pub type DuplicateReports = BTreeMap<Peer, IpAddr>;

/// What a peer knows of the other process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Other {
    /// It has, or may have, the same consensus key.
    Duplicate,
    /// It has another consensus key, and the connection.
    Preferred,
}

impl Other {
    /// What its notice begins with.
    fn tag(self) -> &'static [u8; 16] {
        match self {
            Self::Duplicate => b"cairn/duplicate\0",
            Self::Preferred => b"cairn/preferred\0",
        }
    }
}

/// The notices of peers that have not expired.
#[derive(Default)]
pub(super) struct Notices {
    duplicate: watch::Sender<DuplicateReports>,
    preferred: watch::Sender<DuplicateReports>,
    renewed: Mutex<BTreeMap<(Peer, Other), Stopwatch>>,
    added: Notify,
}

impl Notices {
    pub(super) fn of(&self, other: Other) -> &watch::Sender<DuplicateReports> {
        match other {
            Other::Duplicate => &self.duplicate,
            Other::Preferred => &self.preferred,
        }
    }

    pub(super) fn add(&self, by: Peer, Notice(other, address): Notice) {
        let mut renewed = self.renewed.lock();
        renewed.insert((by, other), Stopwatch::start());
        self.of(other).send_if_modified(|reports| reports.insert(by, address) != Some(address));
        self.added.notify_one();
    }

    /// Whether that peer has reported another process of this validator.
    pub(super) fn has_one_of(&self, peer: Peer) -> bool {
        self.renewed.lock().keys().any(|(by, _)| *by == peer)
    }

    /// Drops each notice when it expires.
    pub(super) async fn expire(&self) {
        loop {
            match self.drop_expired() {
                Some(next) => sleep(next).await,
                None => self.added.notified().await,
            }
        }
    }

    /// Returns the time until the next notice expires.
    fn drop_expired(&self) -> Option<Duration> {
        let mut renewed = self.renewed.lock();
        for ((by, other), _) in renewed.extract_if(.., |_, since| since.elapsed() >= EXPIRES_AFTER)
        {
            self.of(other).send_if_modified(|reports| reports.remove(&by).is_some());
        }
        renewed.values().map(|since| EXPIRES_AFTER.saturating_sub(since.elapsed())).min()
    }
}

/// A peer's message that another process runs as this validator, at that address.
///
/// It is a one-way message on the channel for blocks, where programs that do not know it ignore it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Notice(pub(super) Other, pub(super) IpAddr);

impl Notice {
    pub(super) fn frame(self) -> Frame {
        let address = match self.1 {
            IpAddr::V4(address) => address.to_ipv6_mapped(),
            IpAddr::V6(address) => address,
        };
        let payload = Bytes::from([&self.0.tag()[..], &address.octets()].concat());
        Frame { channel: Channel::Blocks, kind: Kind::OneWay, id: 0, payload }
    }

    /// Whether the first bytes that a peer sent are those of a notice.
    pub(super) fn begins(bytes: &[u8]) -> bool {
        let head = Self(Other::Duplicate, Ipv6Addr::UNSPECIFIED.into()).frame().head();
        bytes.iter().zip(head).all(|(sent, expected)| *sent == expected)
    }

    /// The notice in a frame, if it is one.
    pub(super) fn read(frame: &Frame) -> Option<Self> {
        if (frame.channel, frame.kind) != (Channel::Blocks, Kind::OneWay) {
            return None;
        }
        [Other::Duplicate, Other::Preferred].into_iter().find_map(|other| {
            let address = <[u8; 16]>::try_from(frame.payload.strip_prefix(other.tag())?).ok()?;
            Some(Self(other, Ipv6Addr::from(address).to_canonical()))
        })
    }

    /// Sends the notice to a process that gets no connection, and closes the stream.
    pub(super) async fn refuse(self, mut stream: impl AsyncRead + AsyncWrite + Unpin) {
        let refuse = async {
            self.frame().write(&mut stream).await?;
            stream.shutdown().await?;
            // Closing a socket with unread bytes resets the connection, which may destroy the notice.
            tokio::io::copy(&mut stream, &mut tokio::io::sink()).await
        };
        let _ = timeout(READ_WITHIN, refuse).await;
    }

    /// Reads what a peer sends before it closes the stream: nothing, or a notice.
    pub(super) async fn await_from(mut stream: impl AsyncRead + Unpin) -> Option<Self> {
        Self::read(&frame::read(&mut stream, NOTICE_BYTES_MAX).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_notice_survives_the_wire_and_nothing_else_is_one() {
        for address in ["10.0.0.7", "::1", "2001:db8::7"] {
            for other in [Other::Duplicate, Other::Preferred] {
                let notice = Notice(other, address.parse().unwrap());
                assert_eq!(Notice::read(&notice.frame()), Some(notice));
            }
        }
        let frame = Notice(Other::Duplicate, IpAddr::V6(Ipv6Addr::LOCALHOST)).frame();
        #[rustfmt::skip]
        let table = [
            (Frame { channel: Channel::Chain, ..frame.clone() },         "another channel"),
            (Frame { kind: Kind::Request, ..frame.clone() },             "a request"),
            (Frame { payload: Bytes::new(), ..frame.clone() },           "empty"),
            (Frame { payload: frame.payload.slice(..31), ..frame.clone() }, "cut off"),
            (Frame { payload: frame.payload.slice(1..), ..frame },       "without its tag"),
        ];
        for (frame, why) in table {
            assert_eq!(Notice::read(&frame), None, "{why}");
        }
    }

    #[tokio::test]
    async fn a_refused_process_reads_the_notice() {
        let (here, there) = tokio::io::duplex(NOTICE_BYTES_MAX);
        let notice = Notice(Other::Duplicate, "10.0.0.7".parse().unwrap());
        let ((), read) = tokio::join!(notice.refuse(here), Notice::await_from(there));
        assert_eq!(read, Some(notice));
        let (here, there) = tokio::io::duplex(NOTICE_BYTES_MAX);
        drop(here);
        assert_eq!(Notice::await_from(there).await, None, "an older peer closes at once");
    }
}
