//! Receives the batches of peers, and checks their transactions ahead of the votes.

use std::sync::Arc;

use bytes::Bytes;
use cairn_base::clock::Stopwatch;
use cairn_direct::SignedBatch;
use cairn_ledger::{execution::candidates, validator_set::ValidatorSet};
use cairn_mesh::{Peer, Service};
use cairn_telemetry::metrics::Metrics;
use tokio::{
    sync::{Semaphore, mpsc::UnboundedReceiver},
    task::JoinSet,
};

use super::DirectEvent;
use crate::shell::{Event, Inbox, reader::WORTH_A_THREAD};

/// The load of one peer's batches that may wait for the chain's thread. Further ones are acknowledged
/// later, which slows their sender.
const WAITING_LOAD_MAX: usize = 8 << 20;

/// The service of [`cairn_mesh::Channel::Batches`].
pub(super) struct BatchReceiver {
    set: Arc<ValidatorSet>,
    inbox: Inbox,
    room: Vec<Arc<Semaphore>>,
}

impl BatchReceiver {
    pub(super) fn new(set: Arc<ValidatorSet>, inbox: Inbox) -> Self {
        let room = set.validators().iter().map(|_| Arc::new(Semaphore::new(WAITING_LOAD_MAX)));
        Self { room: room.collect(), set, inbox }
    }
}

#[async_trait::async_trait]
impl Service for BatchReceiver {
    fn notify(&self, _from: Peer, _message: Bytes) {}

    async fn answer(&self, from: Peer, request: Bytes) -> Result<Bytes, String> {
        let room = self.room.get(usize::from(from)).ok_or("only validators send batches")?;
        let batch = SignedBatch::verify(request, &self.set)?;
        let load = u32::try_from(batch.load()).expect("a batch is far below 4 GiB");
        let place = Arc::clone(room).acquire_many_owned(load).await;
        let place = place.expect("the semaphore is never closed");
        self.inbox.put_direct(DirectEvent::Batch(from, Arc::new(batch)), place);
        Ok(Bytes::new())
    }
}

/// Checks the batches that the pool has taken, which bounds their number. What arrives during a check goes
/// into the next one, because it is cheaper to verify many signatures at once.
pub(super) async fn check(
    mut batches: UnboundedReceiver<Arc<SignedBatch>>,
    inbox: Inbox,
    metrics: Arc<Metrics>,
) {
    let workers = std::thread::available_parallelism().map_or(1, usize::from);
    let (mut waiting, mut running) = (Vec::<Arc<SignedBatch>>::new(), JoinSet::new());
    loop {
        let mut is_enough = waiting.iter().map(|it| it.load()).sum::<usize>() >= WORTH_A_THREAD;
        if running.is_empty() && !waiting.is_empty() || is_enough && running.len() < workers {
            let (taken, inbox, metrics) =
                (std::mem::take(&mut waiting), inbox.clone(), metrics.clone());
            running.spawn_blocking(move || check_now(&taken, &inbox, &metrics));
            is_enough = false;
        }
        tokio::select! {
            biased;
            batch = batches.recv(), if !is_enough => match batch {
                Some(batch) => waiting.push(batch),
                None => return,
            },
            _ = running.join_next(), if !running.is_empty() => {}
        }
    }
}

fn check_now(batches: &[Arc<SignedBatch>], inbox: &Inbox, metrics: &Metrics) {
    let watch = Stopwatch::start();
    let all: Vec<_> = batches.iter().flat_map(|batch| batch.transactions()).cloned().collect();
    let mut checked = candidates(&all, |_| None).into_iter();
    metrics.checked("log", all.len(), watch.seconds());
    let each = batches
        .iter()
        .map(|batch| (batch.id(), checked.by_ref().take(batch.transactions().len()).collect()));
    inbox.put(Event::Direct(DirectEvent::Checked(each.collect()), None));
}
