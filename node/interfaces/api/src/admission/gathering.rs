//! Decides which requests are queued together.
//!
//! Transactions that are checked together also leave in one batch, which each peer receives, verifies and
//! acknowledges once. So a single transaction whose client waits for a block anyway may wait for others.
//! A list never waits, nor does a client that asks only for admission: such a request ends the wait of the others.

use std::time::Duration;

use cairn_mempool::Load;
use tokio::{
    sync::mpsc::Receiver,
    time::{Instant, timeout_at},
};

use super::AdmissionRequest;

/// The wait ends at the latest with this many transactions.
const TRANSACTIONS_MAX: usize = 512;

/// The wait ends when the gathered transactions are a quarter of those that were pending at the last block. A proposer
/// waits for three quarters of that number, so holding back one quarter does not delay its block. With up to four
/// pending transactions the quarter is one, and no request waits.
const PENDING_DIVISOR: usize = 4;

/// The wait ends after the time that the last commit took, divided by this, and at the latest after [`WAIT_MAX`].
const LATENCY_DIVISOR: u32 = 4;
const WAIT_MAX: Duration = Duration::from_millis(10);

/// Returns the requests that are queued together, in the order of their arrival.
pub(super) async fn gather(
    first: AdmissionRequest,
    arriving: &mut Receiver<AdmissionRequest>,
    load: Load,
) -> Vec<AdmissionRequest> {
    let deadline = Instant::now() + (load.latency / LATENCY_DIVISOR).min(WAIT_MAX);
    let enough_transactions = load.pending.div_ceil(PENDING_DIVISOR);
    let mut requests = Vec::new();
    let mut transactions = 0;
    let mut may_wait = true;
    let mut next = Some(first);
    while let Some(request) = next {
        transactions += request.items.as_slice().len();
        if !request.may_wait || transactions >= enough_transactions {
            may_wait = false;
        }
        requests.push(request);
        if transactions >= TRANSACTIONS_MAX {
            break;
        }
        next = if may_wait {
            // The gathering ends at the deadline, and when the channel is closed.
            timeout_at(deadline, arriving.recv()).await.unwrap_or(None)
        } else {
            arriving.try_recv().ok()
        };
    }
    requests
}

#[cfg(test)]
mod tests {
    use cairn_mempool::ClientId;
    use tokio::sync::{mpsc, oneshot};

    use super::{super::Items, *};

    #[tokio::test(start_paused = true)]
    async fn requests_wait_for_others_only_among_many_clients_that_wait_for_a_block() {
        #[rustfmt::skip]
        let table: [(_, _, &[bool], _, _, _); _] = [
            // pending, latency in ms, whether each request may wait; gathered, after so many ms
            (   0,   0, &[true],              1,    0, "an idle validator"),
            (   4, 300, &[true],              1,    0, "few clients"),
            (  12,  20, &[true; 2],           2,    5, "a part of the latency"),
            (  12, 300, &[true; 2],           2,   10, "a distant quorum"),
            (  12,  20, &[true; 3],           3,    0, "enough have come"),
            (  12,  20, &[true; 9],           9,    0, "all that are queued"),
            (  64,  20, &[true, false, true], 3,    0, "one of them must not wait"),
            (9000,  20, &[true; 600],         512,  0, "the most that wait"),
        ];
        for (pending, latency_ms, requests, count, waited_ms, why) in table {
            let (sender, mut queue) = mpsc::channel(requests.len());
            for &may_wait in requests {
                let items = Items::Single([0].into());
                let reply = oneshot::channel().0;
                let request = AdmissionRequest {
                    client: ClientId::Node,
                    items,
                    earlier: Vec::new(),
                    may_wait,
                    reply,
                };
                assert!(sender.try_send(request).is_ok());
            }
            let load = Load { pending, latency: Duration::from_millis(latency_ms) };
            let began = Instant::now();
            let gathered = gather(queue.try_recv().unwrap(), &mut queue, load).await;
            assert_eq!((gathered.len(), began.elapsed().as_millis()), (count, waited_ms), "{why}");
        }
    }
}
