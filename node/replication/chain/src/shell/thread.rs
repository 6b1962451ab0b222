//! The thread of the chain: waits for the next event or deadline, and publishes the status.

use std::sync::mpsc::{Receiver, RecvTimeoutError};

use super::*;
use cairn_telemetry::metrics::value_of;

/// What the chain's thread owns.
pub(super) struct ChainThread {
    pub(super) chain: Chain<ProcessHost>,
    pub(super) waiting: Arc<peers::QueuedMessages>,
    pub(super) status: watch::Sender<ChainStatus>,
}

impl ChainThread {
    /// Runs the chain on a new thread. `closed` is set when it has ended, and `runs` is dropped.
    pub(super) fn spawn(
        self,
        events: Receiver<Event>,
        closed: Arc<AtomicBool>,
        runs: watch::Sender<()>,
    ) -> std::thread::JoinHandle<Result<End, Fatal>> {
        let run = move || {
            let ended = self.run(&events);
            closed.store(true, Ordering::Relaxed);
            drop(runs);
            ended
        };
        let thread = std::thread::Builder::new().name("chain".to_owned());
        thread.spawn(run).expect("the operating system starts a thread")
    }

    /// Runs until [`Event::Stop`], until the validators change, or until continuing could violate a
    /// guarantee.
    fn run(mut self, events: &Receiver<Event>) -> Result<End, Fatal> {
        self.chain.start()?;
        while !self.chain.is_over() {
            let event = match self.chain.next_deadline() {
                Some(wait) => events.recv_timeout(wait),
                None => events.recv().map_err(|_| RecvTimeoutError::Disconnected),
            };
            let event = match event {
                Ok(Event::Stop) | Err(RecvTimeoutError::Disconnected) => {
                    return self.chain.sync().map(|()| End::Stopped);
                }
                Ok(Event::DuplicateGone) => return self.chain.sync().map(|()| End::DuplicateGone),
                Ok(event) => Some(event),
                Err(RecvTimeoutError::Timeout) => None,
            };
            if let Some(Event::Messages(messages)) = &event {
                messages.iter().for_each(|received| self.waiting.remove(received.from, 1));
            } else if let Some(Event::Direct(DirectEvent::Note(from, note), _)) = &event {
                self.waiting.remove(*from, note.weight());
            }
            self.chain.turn(event)?;
            self.report();
        }
        Ok(End::ValidatorsChanged)
    }

    fn report(&self) {
        let status = self.chain.status();
        let metrics = &self.chain.metrics;
        metrics.round.set(status.round.map_or(0, i64::from));
        metrics.best_peer_height.set(value_of(status.best_peer.0));
        self.status.send_if_modified(|now| {
            let changed = *now != status;
            *now = status;
            changed
        });
    }
}
