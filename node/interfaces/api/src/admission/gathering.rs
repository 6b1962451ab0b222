//! Decides which requests are queued together.
//!
//! Transactions that are checked together also leave in one batch, which each peer receives, verifies and
//! acknowledges once. So a single transaction whose client waits for a block anyway may wait for others.
//! A list never waits, nor does a client that asks only for admission.

use std::time::Duration;

use cairn_mempool::Load;
use tokio::{
    sync::mpsc::Receiver,
    time::{Instant, timeout_at},
};

use super::AdmissionRequest;

/// The wait ends at the latest with this many transactions.
const TRANSACTIONS_MAX: usize = 512;

/// The wait ends with one in so many of the transactions that were pending at the last block. A proposer
/// waits for three quarters of them, so the rest does not delay it. Up to four clients never wait.
const PART_OF_PENDING: usize = 4;

/// The wait ends after this part of the time that the last commit took, and after [`WAIT_MAX`].
const PART_OF_LATENCY: u32 = 4;
const WAIT_MAX: Duration = Duration::from_millis(10);

/// The requests that are queued together, in the order of their arrival.
pub(super) async fn gather(
    first: AdmissionRequest,
    queue: &mut Receiver<AdmissionRequest>,
    load: Load,
) -> Vec<AdmissionRequest> {
    let until = Instant::now() + (load.latency / PART_OF_LATENCY).min(WAIT_MAX);
    let enough = load.pending.div_ceil(PART_OF_PENDING);
    let mut requests = Vec::new();
    let mut transactions = 0;
    let mut may_wait = true;
    let mut next = Some(first);
    while let Some(request) = next {
        transactions += request.items.as_slice().len();
        may_wait &= request.may_wait && transactions < enough;
        requests.push(request);
        next = match may_wait {
            _ if transactions >= TRANSACTIONS_MAX => None,
            true => timeout_at(until, queue.recv()).await.ok().flatten(),
            false => queue.try_recv().ok(),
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
                let items = Items::One([0].into());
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
