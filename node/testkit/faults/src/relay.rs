//! A TCP relay on loopback that makes connections between members behave like long lines.
//!
//! Bytes wait in a queue until they are due, so a delay does not limit throughput and the order is
//! kept. The relay stops reading from a sender when the line is busy, when the receiver does not read,
//! or when the queue is full. The [`Network`] can be replaced while connections are open.

use std::{
    collections::{BTreeMap, VecDeque},
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpListener, TcpSocket, TcpStream},
    sync::watch,
    task::JoinSet,
    time::Instant,
};

use crate::network::{Cut, Network};

#[cfg(test)]
mod tests;

/// Relays connections until it is dropped.
#[derive(Default)]
pub struct Relay {
    network: watch::Sender<Network>,
    busy_until: Arc<Mutex<BTreeMap<Bottleneck, Instant>>>,
    listeners: JoinSet<io::Result<()>>,
}

impl Relay {
    /// Replaces the network. Bytes that are under way keep their due time.
    pub fn set(&self, network: Network) {
        self.network.send_replace(network);
    }

    /// Returns the address at which member `from` reaches `target`, a port of member `to`.
    pub fn route(&mut self, from: u16, to: u16, target: SocketAddr) -> io::Result<SocketAddr> {
        let (address, accepting) = self.listen(from, to, target)?;
        self.listeners.spawn(accepting);
        Ok(address)
    }

    /// Rewrites the configuration of member `from`, so that it reaches the other members through the
    /// relay. `meshes` has the mesh addresses of all members.
    pub fn reroute(
        &mut self,
        config: &str,
        from: u16,
        meshes: &[SocketAddr],
    ) -> io::Result<String> {
        let mut config = config.to_owned();
        for (to, mesh) in (0..).zip(meshes).filter(|(to, _)| *to != from) {
            let direct = format!("\"{mesh}\"");
            if !config.contains(&direct) {
                return Err(io::Error::other(format!("member {from} has no peer at {mesh}")));
            }
            config = config.replace(&direct, &format!("\"{}\"", self.route(from, to, *mesh)?));
        }
        Ok(config)
    }

    /// The shortest of some round trips of one byte over a route between two members. The line must
    /// not be cut.
    pub async fn round_trip(&self, from: u16, to: u16) -> io::Result<Duration> {
        let echo = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let (address, accepting) = self.listen(from, to, echo.local_addr()?)?;
        let pinging = async {
            let mut near = TcpStream::connect(address).await?;
            let (mut far, _) = echo.accept().await?;
            let mut shortest = Duration::MAX;
            for _ in 0..PINGS {
                let start = Instant::now();
                near.write_u8(0).await?;
                let byte = far.read_u8().await?;
                far.write_u8(byte).await?;
                near.read_u8().await?;
                shortest = shortest.min(start.elapsed());
            }
            Ok(shortest)
        };
        tokio::select! {
            shortest = pinging => shortest,
            Err(error) = accepting => Err(error),
        }
    }

    /// Opens a port, and returns it with the future that relays its connections.
    fn listen(
        &self,
        from: u16,
        to: u16,
        target: SocketAddr,
    ) -> io::Result<(SocketAddr, impl Future<Output = io::Result<()>> + use<>)> {
        let socket = socket()?;
        socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
        let listener = socket.listen(BACKLOG)?;
        let directions = [self.direction(from, to), self.direction(to, from)];
        Ok((listener.local_addr()?, accept(listener, target, directions)))
    }

    fn direction(&self, from: u16, to: u16) -> Direction {
        let network = self.network.subscribe();
        let busy_until = Arc::clone(&self.busy_until);
        Direction { from, to, network, busy_until }
    }
}

const BACKLOG: u32 = 128;
const PINGS: usize = 3;

/// The kernel's own choice grows to megabytes, which hides a thin line from the sender.
const RECEIVE_BUFFER_BYTES: u32 = 128 << 10;

/// The most bytes under way in one direction of a connection: 7 Gbit/s at a round trip of 150 ms.
const QUEUE_BYTES_MAX: usize = 64 << 20;

/// How far ahead of a busy line the relay reads, so that a late wake-up wastes no bandwidth.
const READ_AHEAD: Duration = Duration::from_millis(20);

/// A chunk occupies its line for about this long, so that connections share a thin line evenly.
const CHUNK_SECONDS: f64 = 0.002;
const CHUNK_BYTES_MIN: usize = 1500;
const CHUNK_BYTES_MAX: usize = 64 << 10;

const BYTES_PER_MBIT: f64 = 125_000.0;

/// A place that sends one chunk at a time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Bottleneck {
    Upload(u16),
    Line(u16, u16),
    Download(u16),
}

/// The bandwidths in Mbit/s that limit one direction.
fn limits(network: &Network, from: u16, to: u16) -> impl Iterator<Item = (Bottleneck, f64)> {
    let limits = [
        (Bottleneck::Upload(from), network.member_mbit.get(&from).copied()),
        (Bottleneck::Line(from, to), network.line(from, to).mbit),
        (Bottleneck::Download(to), network.member_mbit.get(&to).copied()),
    ];
    limits.into_iter().filter_map(|(bottleneck, mbit)| Some((bottleneck, mbit?)))
}

/// One direction of a connection.
#[derive(Clone)]
struct Direction {
    from: u16,
    to: u16,
    network: watch::Receiver<Network>,
    busy_until: Arc<Mutex<BTreeMap<Bottleneck, Instant>>>,
}

impl Direction {
    /// Copies bytes until the end of the stream has arrived.
    async fn carry<Sleep: Future<Output = io::Result<()>>>(
        mut self,
        mut sender: impl AsyncRead + Unpin,
        mut receiver: impl AsyncWrite + Unpin,
        sleep_until: fn(Instant) -> Sleep,
    ) -> io::Result<()> {
        // Chunks with their due times. An empty chunk is the end of the stream.
        let mut queue: VecDeque<(Instant, Vec<u8>)> = VecDeque::new();
        let mut buffer = vec![0; CHUNK_BYTES_MAX];
        let mut queued_bytes = 0;
        let mut has_ended = false;
        let mut read_at = Instant::now();
        loop {
            self.until(None).await?;
            let now = Instant::now();
            let due = queue.front().map(|(due, _)| *due);
            if due.is_some_and(|due| due <= now)
                && let Some((_, chunk)) = queue.pop_front()
            {
                if chunk.is_empty() {
                    return receiver.shutdown().await;
                }
                receiver.write_all(&chunk).await?;
                queued_bytes -= chunk.len();
                continue;
            }
            let may_read = !has_ended && queued_bytes < QUEUE_BYTES_MAX && read_at <= now;
            let wake_at = due.into_iter().chain((read_at > now).then_some(read_at)).min();
            let chunk = &mut buffer[..self.chunk_bytes()];
            tokio::select! {
                biased;
                read = sender.read(chunk), if may_read => {
                    // A reset ends the stream too, after the bytes before it.
                    let length = read.unwrap_or(0);
                    let (sent, due) = self.reserve(length);
                    queue.push_back((due, chunk[..length].to_vec()));
                    queued_bytes += length;
                    has_ended = length == 0;
                    read_at = sent.checked_sub(READ_AHEAD).unwrap_or(now);
                }
                slept = sleep_until(wake_at.unwrap_or(now)), if wake_at.is_some() => slept?,
            }
        }
    }

    /// Waits until the line has this state. Fails if the relay is dropped meanwhile.
    async fn until(&mut self, cut: Option<Cut>) -> io::Result<()> {
        let from = self.from;
        let to = self.to;
        let reached = self.network.wait_for(|network| network.line(from, to).cut == cut).await;
        reached.map(drop).map_err(io::Error::other)
    }

    fn chunk_bytes(&self) -> usize {
        let network = self.network.borrow();
        let limits = limits(&network, self.from, self.to);
        let mbit = limits.map(|(_, mbit)| mbit).fold(f64::INFINITY, f64::min);
        ((mbit * BYTES_PER_MBIT * CHUNK_SECONDS) as usize).clamp(CHUNK_BYTES_MIN, CHUNK_BYTES_MAX)
    }

    /// Occupies the line with a chunk. Returns when its last byte is sent, and when it arrives.
    fn reserve(&self, bytes: usize) -> (Instant, Instant) {
        let network = self.network.borrow();
        let now = Instant::now();
        let mut busy_until = self.busy_until.lock().unwrap_or_else(PoisonError::into_inner);
        let mut sent = now;
        for (bottleneck, mbit) in limits(&network, self.from, self.to) {
            let until = busy_until.entry(bottleneck).or_insert(now);
            let takes = Duration::from_secs_f64(bytes as f64 / (mbit * BYTES_PER_MBIT));
            *until = now.max(*until) + takes;
            sent = sent.max(*until);
        }
        (sent, sent + network.line(self.from, self.to).delay)
    }
}

fn socket() -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES)?;
    Ok(socket)
}

async fn accept(
    listener: TcpListener,
    target: SocketAddr,
    directions: [Direction; 2],
) -> io::Result<()> {
    let mut connections = JoinSet::new();
    loop {
        let (stream, _) = listener.accept().await?;
        // A failed connection is closed, which is how its ends learn of the failure.
        while connections.try_join_next().is_some() {}
        let mut there = directions[0].clone();
        let relayed = connect(stream, target, directions.clone());
        connections.spawn(async move {
            tokio::select! {
                biased;
                closed = there.until(Some(Cut::Closed)) => closed,
                ended = relayed => ended,
            }
        });
    }
}

async fn connect(
    mut near: TcpStream,
    target: SocketAddr,
    [mut there, back]: [Direction; 2],
) -> io::Result<()> {
    there.until(None).await?;
    let mut far = socket()?.connect(target).await?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    let (from_near, to_near) = near.split();
    let (from_far, to_far) = far.split();
    let (there, back) = tokio::join!(
        there.carry(from_near, to_far, sleep_precisely),
        back.carry(from_far, to_near, sleep_precisely)
    );
    there.and(back)
}

/// Sleeps on a timer of the kernel. Tokio's timers round up to milliseconds, which would triple a round
/// trip of 1 ms.
#[cfg(target_os = "linux")]
async fn sleep_precisely(until: Instant) -> io::Result<()> {
    use rustix::time::{
        Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
        timerfd_settime,
    };
    use tokio::net::unix::pipe;

    let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
    let timer = timerfd_create(TimerfdClockId::Monotonic, flags)?;
    // Zero would disarm the timer.
    let left = until.saturating_duration_since(Instant::now()).max(Duration::from_nanos(1));
    let it_value = Timespec::try_from(left).map_err(io::Error::other)?;
    let once = Itimerspec { it_interval: Timespec::default(), it_value };
    timerfd_settime(&timer, TimerfdTimerFlags::empty(), &once)?;
    // An expired timer is readable, like a pipe.
    pipe::Receiver::from_owned_fd_unchecked(timer)?.readable().await
}

/// Other kernels have no `timerfd`, so delays are rounded up there.
#[cfg(not(target_os = "linux"))]
async fn sleep_precisely(until: Instant) -> io::Result<()> {
    tokio::time::sleep_until(until).await;
    Ok(())
}
