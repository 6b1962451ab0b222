//! Carries the bytes of TCP connections between machines, with delays and cuts.
//!
//! Each end of a connection is a Unix socket whose peer the simulator holds. Unix sockets have no timers, and a write
//! can be read at once, so the real kernel adds nothing that differs between runs.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, VecDeque},
    fs::File,
    io::{self, ErrorKind, Read},
    net::{Ipv4Addr, Shutdown, SocketAddrV4},
    os::{fd::AsRawFd, unix::fs::MetadataExt},
};

use cairn_testing::Random;
use mio::{Interest, Registry, Token, unix::SourceFd};
use socket2::{Domain, SockAddr, SockRef, Socket, Type};

use crate::kernel::{MICROSECOND, MILLISECOND, MachineId, Time};

/// The ends of connections are numbered from here, and threads below. The two ends differ in the lowest bit.
pub(crate) const FIRST_TOKEN: usize = 1 << 32;

/// The delay within one machine. It also applies between machines until a test injects another.
const LOCAL_DELAY: Time = 50 * MICROSECOND;

/// The most bytes under way in one direction. Beyond that the sender has to wait.
const WINDOW_BYTES: usize = 4 << 20;

/// After this time the network tries again to give bytes to a receiver that did not read.
const RETRY_AFTER: Time = 5 * MILLISECOND;

/// The ports that are chosen for a program.
const CHOSEN_PORTS: std::ops::Range<u16> = 40_000..60_000;

#[derive(Clone, Copy)]
pub(crate) struct Addresses {
    pub(crate) local: SocketAddrV4,
    pub(crate) peer: Option<SocketAddrV4>,
}

/// One end of a connection, with the bytes that it has sent.
struct End {
    socket: Socket,
    machine: MachineId,
    /// Pieces with the times of their arrival. An empty piece is the end of the stream.
    under_way: VecDeque<(Time, Vec<u8>)>,
    /// The end of the stream was read.
    is_drained: bool,
}

pub(crate) struct Network {
    pub(crate) delay: Time,
    /// The beginning of the abstract names of its Unix sockets.
    name: String,
    registry: Registry,
    random: Random,
    /// Every connecting socket is connected to this listener.
    relay: Socket,
    /// The simulated sockets by inode.
    sockets: HashMap<u64, Addresses>,
    /// The machine that has last bound each port.
    ports: BTreeMap<u16, MachineId>,
    ends: BTreeMap<usize, End>,
    /// When to look at the bytes of which end.
    deliveries: BTreeSet<(Time, usize)>,
    cuts: BTreeSet<[MachineId; 2]>,
    next_token: usize,
    next_port: u16,
}

fn abstract_name(network: &str, part: impl std::fmt::Display) -> io::Result<SockAddr> {
    SockAddr::unix(format!("\0{network}-{part}"))
}

impl Network {
    pub(crate) fn new(name: &str, registry: Registry, random: Random) -> io::Result<Self> {
        let relay = Socket::new(Domain::UNIX, Type::STREAM, None)?;
        relay.bind(&abstract_name(name, "relay")?)?;
        relay.listen(1)?;
        Ok(Self {
            delay: LOCAL_DELAY,
            name: name.to_owned(),
            registry,
            random,
            relay,
            sockets: HashMap::new(),
            ports: BTreeMap::new(),
            ends: BTreeMap::new(),
            deliveries: BTreeSet::new(),
            cuts: BTreeSet::new(),
            next_token: FIRST_TOKEN,
            next_port: CHOSEN_PORTS.start,
        })
    }

    /// Takes a new Unix socket as a TCP socket.
    pub(crate) fn open(&mut self, socket: &File) -> io::Result<()> {
        self.set_addresses(socket, SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0), None)
    }

    /// `None`: the file is no simulated socket.
    pub(crate) fn addresses(&self, socket: &File) -> Option<Addresses> {
        let metadata =
            socket.metadata().ok().filter(|it| it.mode() & libc::S_IFMT == libc::S_IFSOCK)?;
        self.sockets.get(&metadata.ino()).copied()
    }

    fn set_addresses(
        &mut self,
        socket: &File,
        local: SocketAddrV4,
        peer: Option<SocketAddrV4>,
    ) -> io::Result<()> {
        self.sockets.insert(socket.metadata()?.ino(), Addresses { local, peer });
        Ok(())
    }

    fn choose_address(&mut self) -> SocketAddrV4 {
        let next = self.next_port + 1;
        self.next_port = if CHOSEN_PORTS.contains(&next) { next } else { CHOSEN_PORTS.start };
        SocketAddrV4::new(Ipv4Addr::LOCALHOST, self.next_port)
    }

    pub(crate) fn bind(
        &mut self,
        socket: &File,
        mut address: SocketAddrV4,
        machine: MachineId,
    ) -> io::Result<()> {
        if address.port() == 0 {
            address.set_port(self.choose_address().port());
        }
        SockRef::from(socket).bind(&abstract_name(&self.name, address.port())?)?;
        self.ports.insert(address.port(), machine);
        self.set_addresses(socket, address, None)
    }

    pub(crate) fn connect(
        &mut self,
        socket: &File,
        to: SocketAddrV4,
        machine: MachineId,
    ) -> io::Result<()> {
        let far = Socket::new(Domain::UNIX, Type::STREAM.nonblocking(), None)?;
        let connected = far.connect(&abstract_name(&self.name, to.port())?);
        connected.map_err(|_| io::Error::from_raw_os_error(libc::ECONNREFUSED))?;
        SockRef::from(socket).connect(&abstract_name(&self.name, "relay")?)?;
        let (near, _) = self.relay.accept()?;
        near.set_nonblocking(true)?;
        for (socket, machine) in [(near, machine), (far, self.ports[&to.port()])] {
            let token = self.next_token;
            self.next_token += 1;
            self.registry.register(
                &mut SourceFd(&socket.as_raw_fd()),
                Token(token),
                Interest::READABLE,
            )?;
            self.ends.insert(
                token,
                End { socket, machine, under_way: VecDeque::new(), is_drained: false },
            );
        }
        let local = self.choose_address();
        self.set_addresses(socket, local, Some(to))
    }

    /// Takes note of an accepted socket, and returns an address for its peer.
    pub(crate) fn accept(
        &mut self,
        socket: &File,
        local: SocketAddrV4,
    ) -> io::Result<SocketAddrV4> {
        let peer = self.choose_address();
        self.set_addresses(socket, local, Some(peer))?;
        Ok(peer)
    }

    pub(crate) fn cut(&mut self, [one, other]: [MachineId; 2]) {
        self.cuts.extend([[one, other], [other, one]]);
    }

    pub(crate) fn mend(&mut self, [one, other]: [MachineId; 2], now: Time) {
        self.cuts.retain(|cut| *cut != [one, other] && *cut != [other, one]);
        self.deliveries.extend(self.ends.keys().map(|token| (now, *token)));
    }

    pub(crate) fn next_delivery(&self) -> Option<Time> {
        self.deliveries.first().map(|(at, _)| *at)
    }

    /// Takes what a program has sent at this end.
    pub(crate) fn collect(&mut self, token: usize, now: Time) -> io::Result<()> {
        let Some(receiver) = self.ends.get(&(token ^ 1)).map(|it| it.machine) else {
            return Ok(());
        };
        let Some(end) = self.ends.get_mut(&token) else { return Ok(()) };
        let delay = if end.machine == receiver { LOCAL_DELAY } else { self.delay };
        let room = WINDOW_BYTES.saturating_sub(end.under_way.iter().map(|(_, it)| it.len()).sum());
        if end.is_drained || room == 0 {
            return Ok(());
        }
        let mut bytes = Vec::new();
        // A reset ends the stream too, after the bytes before it.
        end.is_drained = match (&end.socket).take(room as u64).read_to_end(&mut bytes) {
            Ok(length) => length < room,
            Err(error) => error.kind() != ErrorKind::WouldBlock,
        };
        let pieces =
            (!bytes.is_empty()).then_some(bytes).into_iter().chain(end.is_drained.then(Vec::new));
        for piece in pieces {
            let arrival = now + delay + self.random.below(delay / 4);
            let arrival = end.under_way.back().map_or(arrival, |(before, _)| arrival.max(*before));
            end.under_way.push_back((arrival, piece));
            self.deliveries.insert((arrival, token));
        }
        Ok(())
    }

    /// Gives the receivers the bytes that have arrived.
    pub(crate) fn deliver(&mut self, now: Time) -> io::Result<()> {
        while let Some((_, token)) = self.deliveries.first().copied().filter(|(at, _)| *at <= now) {
            self.deliveries.pop_first();
            let Some(mut sender) = self.ends.remove(&token) else { continue };
            let receiver = &self.ends[&(token ^ 1)];
            let was_full =
                sender.under_way.iter().map(|(_, it)| it.len()).sum::<usize>() >= WINDOW_BYTES;
            if !self.cuts.contains(&[sender.machine, receiver.machine])
                && !sender.pass_to(receiver, now)
            {
                self.deliveries.insert((now + RETRY_AFTER, token));
            }
            if sender.is_done() && receiver.is_done() {
                self.ends.remove(&(token ^ 1));
                continue;
            }
            self.ends.insert(token, sender);
            if was_full {
                self.collect(token, now)?;
            }
        }
        Ok(())
    }
}

impl End {
    /// Returns false if the receiver has no room for all that has arrived.
    fn pass_to(&mut self, receiver: &End, now: Time) -> bool {
        while let Some((_, piece)) = self.under_way.front_mut().filter(|(at, _)| *at <= now) {
            let sent = if piece.is_empty() {
                receiver.socket.shutdown(Shutdown::Write).map(|()| 0)
            } else {
                receiver.socket.send_with_flags(piece, libc::MSG_NOSIGNAL)
            };
            match sent {
                Ok(length) => drop(piece.drain(..length)),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return false,
                // The receiver has closed its socket. The sender's next write fails, as after a reset.
                Err(_) => {
                    let _ = self.socket.shutdown(Shutdown::Read);
                    piece.clear();
                }
            }
            if piece.is_empty() {
                self.under_way.pop_front();
            }
        }
        true
    }

    fn is_done(&self) -> bool {
        self.is_drained && self.under_way.is_empty()
    }
}
