//! The thread of the chain: waits for the next event or deadline, and publishes the status.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc::{Receiver, RecvTimeoutError},
    },
    thread::{self, JoinHandle},
};

use cairn_telemetry::metrics::{Metrics, value_of};
use tokio::sync::watch;

use super::{
    ChainEnd,
    inbox::{Delivery, QueuedMessages},
    process_host::ProcessHost,
};
use crate::{
    deterministic::{Chain, ChainStatus, DirectEvent, Event},
    fatal::Fatal,
};

/// The state that the chain's thread owns.
pub(super) struct ChainThread {
    pub(super) chain: Chain<ProcessHost>,
    pub(super) queued: Arc<QueuedMessages>,
    pub(super) status: watch::Sender<ChainStatus>,
    pub(super) metrics: Arc<Metrics>,
}

impl ChainThread {
    /// Runs the chain on a new thread. At its end, the thread sets `is_closed` and drops `running`. A panic only drops
    /// `running`; the tasks then end when `RunningChain::stop` aborts them.
    pub(super) fn spawn(
        self,
        deliveries: Receiver<Delivery>,
        is_closed: Arc<AtomicBool>,
        running: watch::Sender<()>,
    ) -> JoinHandle<Result<ChainEnd, Fatal>> {
        let run = move || {
            let result = self.run(&deliveries);
            is_closed.store(true, Ordering::Relaxed);
            drop(running);
            result
        };
        let builder = thread::Builder::new().name("chain".to_owned());
        builder.spawn(run).expect("the operating system starts a thread")
    }

    /// Runs until [`Delivery::End`], until the validators change, or until continuing could violate a
    /// guarantee.
    fn run(mut self, deliveries: &Receiver<Delivery>) -> Result<ChainEnd, Fatal> {
        self.chain.start()?;
        while !self.chain.is_over() {
            let delivery = match self.chain.next_deadline() {
                Some(timeout) => deliveries.recv_timeout(timeout),
                None => deliveries.recv().map_err(|_| RecvTimeoutError::Disconnected),
            };
            match delivery {
                Ok(Delivery::Event(event, permit)) => {
                    self.uncount_messages(&event);
                    self.chain.turn(Some(event))?;
                    // The event counts against the limit of its source until it is handled.
                    drop(permit);
                }
                Err(RecvTimeoutError::Timeout) => self.chain.turn(None)?,
                Ok(Delivery::End(reason)) => return self.end(reason),
                // This does not happen: the chain's own host holds a sender of the queue.
                Err(RecvTimeoutError::Disconnected) => return self.end(ChainEnd::Stopped),
            }
            self.publish_status();
        }
        Ok(ChainEnd::ValidatorsChanged)
    }

    /// Syncs the records that were waiting for the next signature, so that the next chain can replay them. Safety does
    /// not need this sync.
    fn end(&mut self, reason: ChainEnd) -> Result<ChainEnd, Fatal> {
        self.chain.sync_journal()?;
        Ok(reason)
    }

    /// Makes room in the queue for further messages of the same peers.
    fn uncount_messages(&self, event: &Event) {
        match event {
            Event::Messages(messages) => {
                for received in messages {
                    self.queued.remove(received.from, 1);
                }
            }
            Event::Direct(DirectEvent::Note(from, note)) => {
                self.queued.remove(*from, note.weight())
            }
            // Only messages and notes are counted when they are queued.
            _ => {}
        }
    }

    fn publish_status(&self) {
        let status = self.chain.status();
        self.metrics.round.set(status.round.map_or(0, i64::from));
        self.metrics.best_peer_height.set(value_of(status.best_peer.0));
        self.status.send_if_modified(|published| {
            let has_changed = *published != status;
            *published = status;
            has_changed
        });
    }
}
