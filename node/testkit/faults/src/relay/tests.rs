use tokio::{
    io::{DuplexStream, duplex},
    time::{sleep_until, timeout},
};

use super::*;
use crate::network::Line;

const HOUR: Duration = Duration::from_secs(3600);

/// A relay with this line from member 0 to member 1.
fn relay(delay_ms: u64, mbit: Option<f64>, cut: Option<Cut>) -> Relay {
    let line = Line { delay: Duration::from_millis(delay_ms), mbit, cut };
    let relay = Relay::default();
    relay.set(Network { lines: [((0, 1), line)].into(), ..Network::default() });
    relay
}

/// The sender's and the receiver's end of one direction, on Tokio's clock.
fn ends(relay: &Relay, from: u16, to: u16) -> (DuplexStream, DuplexStream) {
    let (sender, input) = duplex(CHUNK_BYTES_MAX);
    let (output, receiver) = duplex(CHUNK_BYTES_MAX);
    tokio::spawn(relay.direction(from, to).carry(input, output, |until| async move {
        sleep_until(until).await;
        Ok(())
    }));
    (sender, receiver)
}

/// Sends bytes, checks that they arrive in order, and returns the milliseconds that it took.
async fn transfer((mut sender, mut receiver): (DuplexStream, DuplexStream), bytes: usize) -> u128 {
    let sent: Vec<u8> = (0..bytes).map(|at| (at % 251) as u8).collect();
    let start = Instant::now();
    let mut received = Vec::new();
    let sending = async { sender.write_all(&sent).await.and(sender.shutdown().await) };
    tokio::try_join!(sending, receiver.read_to_end(&mut received)).unwrap();
    assert!(received == sent);
    start.elapsed().as_millis()
}

#[tokio::test(start_paused = true)]
async fn a_transfer_takes_the_delay_once_and_its_bytes_at_the_bandwidth() {
    #[rustfmt::skip]
    let table = [ // delay, Mbit/s, direction, bytes, ms
        (75, None,        (0, 1),         1,   75),
        (75, None,        (0, 1), 4_000_000,   75),
        ( 0, Some(2.0),   (0, 1),   250_000, 1000),
        (75, Some(100.0), (0, 1), 2_500_000,  275),
        (75, Some(2.0),   (1, 0),   250_000,    0),
    ];
    for (delay, mbit, (from, to), bytes, expected) in table {
        let relay = relay(delay, mbit, None);
        let took = transfer(ends(&relay, from, to), bytes).await;
        assert!(took.abs_diff(expected) <= 1, "{delay} {mbit:?} {from} {bytes}: {took}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_connections_of_a_member_share_its_bandwidth_in_each_direction() {
    let relay = Relay::default();
    relay.set(Network::slow(0, 2.0));
    let send = |from, to| transfer(ends(&relay, from, to), 250_000);
    let took = tokio::join!(send(0, 1), send(0, 2), send(3, 0), send(1, 2));
    assert!(took.0.abs_diff(2000) < 50 && took.1.abs_diff(2000) < 50, "{took:?}");
    assert!(took.2.abs_diff(1000) <= 1 && took.3 == 0, "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn a_sender_is_held_back() {
    #[rustfmt::skip]
    let table = [ // delay, Mbit/s, the most bytes that are taken in a second
        (     0, None,      0,               "the receiver does not read"),
        (10_000, Some(2.0), 250_000,         "the line is busy"),
        (10_000, None,      QUEUE_BYTES_MAX, "the queue is full"),
    ];
    for (delay, mbit, most, why) in table {
        let relay = relay(delay, mbit, None);
        let (mut sender, _receiver) = ends(&relay, 0, 1);
        let bytes = vec![0; most + 4 * CHUNK_BYTES_MAX];
        assert!(timeout(Duration::from_secs(1), sender.write_all(&bytes)).await.is_err(), "{why}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_cut_line_delivers_nothing_until_it_is_restored() {
    let relay = relay(0, None, Some(Cut::Silent));
    let (mut sender, mut receiver) = ends(&relay, 0, 1);
    sender.write_u8(7).await.unwrap();
    assert!(timeout(HOUR, receiver.read_u8()).await.is_err());
    relay.set(Network::default());
    assert_eq!(receiver.read_u8().await.unwrap(), 7);
}

#[tokio::test(start_paused = true)]
async fn bytes_keep_their_order_when_the_delay_ends() {
    let relay = relay(75, None, None);
    let (mut sender, mut receiver) = ends(&relay, 0, 1);
    sender.write_u8(1).await.unwrap();
    tokio::time::sleep(Duration::from_millis(1)).await;
    relay.set(Network::default());
    sender.write_u8(2).await.unwrap();
    assert_eq!(receiver.read_u16().await.unwrap(), 0x0102);
}

#[tokio::test]
async fn a_route_carries_both_directions_and_the_end_of_the_stream() -> io::Result<()> {
    let mut relay = relay(1, None, None);
    let target = TcpListener::bind("127.0.0.1:0").await?;
    let mut near = TcpStream::connect(relay.route(0, 1, target.local_addr()?)?).await?;
    let (mut far, _) = target.accept().await?;
    near.write_all(b"there").await?;
    near.shutdown().await?;
    let mut received = String::new();
    far.read_to_string(&mut received).await?;
    far.write_all(b" and back").await?;
    drop(far);
    near.read_to_string(&mut received).await?;
    assert_eq!(received, "there and back");
    Ok(())
}

#[tokio::test]
async fn a_closed_line_ends_open_connections_and_new_ones() -> io::Result<()> {
    let mut relay = Relay::default();
    let target = TcpListener::bind("127.0.0.1:0").await?;
    let address = relay.route(0, 1, target.local_addr()?)?;
    let near = TcpStream::connect(address).await?;
    let (far, _) = target.accept().await?;
    relay.set(Network::cut([(1, 0)], Cut::Closed));
    for mut end in [near, far, TcpStream::connect(address).await?] {
        assert!(timeout(Duration::from_secs(30), end.read_u8()).await?.is_err());
    }
    Ok(())
}
