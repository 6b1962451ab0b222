//! The surroundings of the chain in a validator's process: mesh, log, mempool, files and clocks.

use std::io::{self, Write};

use cairn_base::clock;
use cairn_consensus::message::Evidence;
use cairn_ledger::{federation::FederationTip, ids::Position};
use cairn_mesh::Contact;
use cairn_telemetry::traces::DecisionTimes;

use super::*;
use crate::{
    executor::Stored,
    fetch::{BlockSource, MANY_BLOCKS},
};

/// The clocks of this machine.
#[derive(Debug)]
pub(super) struct SystemClock(pub(super) Stopwatch);

impl Clock for SystemClock {
    fn now(&self) -> Duration {
        self.0.elapsed()
    }

    fn unix_ms(&self) -> u64 {
        clock::unix_ms()
    }
}

/// Connects the chain's thread to the other components. Tasks do whatever has to wait.
pub(super) struct ProcessHost {
    pub(super) set: Arc<ValidatorSet>,
    pub(super) mesh: Arc<Mesh>,
    pub(super) order: Arc<dyn Order>,
    pub(super) mempool: Arc<Mempool>,
    pub(super) on_stored: super::OnStored,
    pub(super) evidence: PathBuf,
    pub(super) may_fetch: watch::Receiver<bool>,
    pub(super) inbox: Inbox,
    pub(super) runtime: Handle,
    pub(super) tip: watch::Sender<Tip>,
    pub(super) ahead: reader::Ahead,
    pub(super) bodies: ProposedBodies,
    /// Set if the chain has the direct path.
    pub(super) direct: Option<direct::tasks::DirectTasks>,
    /// Set before the chain starts.
    pub(super) status: Option<watch::Sender<ChainStatus>>,
}

impl Host for ProcessHost {
    fn broadcast(&mut self, message: &Message) {
        self.mesh.broadcast(Channel::Chain, message.encode().into());
    }

    fn will_precommit(&mut self, height: Height) {
        if let Some(status) = &self.status {
            status.send_modify(|it| it.precommitted = it.precommitted.max(height));
        }
    }

    fn send(&mut self, to: Peer, message: &Message) {
        self.mesh.send(to, Channel::Chain, message.encode().into());
    }

    fn direct(&mut self, action: cairn_consensus::direct::Action) {
        if let Some(tasks) = &self.direct {
            tasks.run(action);
        }
    }

    fn fetch_body(&mut self, from: Peer, header: Header) {
        let mesh = self.mesh.clone();
        let inbox = self.inbox.clone();
        self.runtime.spawn(peers::fetch_body(mesh, inbox, header, from));
    }

    fn fetch_blocks(&mut self, from: Peer, height: Height) {
        let mesh = self.mesh.clone();
        let inbox = self.inbox.clone();
        let set = self.set.clone();
        let mut may_fetch = self.may_fetch.clone();
        self.runtime.spawn(async move {
            let _ = may_fetch.wait_for(|may| *may).await;
            let blocks = mesh.blocks(from, height, MANY_BLOCKS, &set).await;
            inbox.put(Event::Blocks { from, height, blocks });
        });
    }

    fn serve_body(&mut self, block: BlockId, body: Body) {
        self.bodies.put(block, body);
    }

    fn admit_guests(&mut self, federation: &FederationTip) {
        self.mesh.set_guests(guests(federation));
    }

    fn is_log_durable(&self) -> bool {
        self.order.is_durable_here()
    }

    fn release_log(&mut self, up_to: Position) {
        let order = self.order.clone();
        self.runtime.spawn(async move { order.release(up_to).await });
    }

    fn stored(&mut self, stored: &Stored, times: &DecisionTimes, waiting_bytes: usize) {
        self.bodies.clear();
        self.direct.iter().for_each(direct::tasks::DirectTasks::block_stored);
        self.ahead.store(waiting_bytes, Ordering::Relaxed);
        self.tip.send_replace(stored.tip.clone());
        self.mempool.apply_block(&stored.block, &stored.ids, times);
        (self.on_stored)(stored);
    }

    fn keep_evidence(&mut self, evidence: &Evidence) -> io::Result<()> {
        let line = line_of(evidence);
        let mut file =
            std::fs::OpenOptions::new().create(true).append(true).open(&self.evidence)?;
        writeln!(file, "{line}")
    }
}

/// Those that may connect without being validators.
pub fn guests(federation: &FederationTip) -> Vec<Contact> {
    let guests = federation.record().guests().into_iter();
    guests.map(|guest| Contact::new(guest.validator, guest.address)).collect()
}

/// A line of the evidence file, with both messages in encoded form.
fn line_of(evidence: &Evidence) -> String {
    let (kind, first, second) = match evidence {
        Evidence::Votes(two) => {
            ("votes", Message::Vote(two.0.clone()), Message::Vote(two.1.clone()))
        }
        Evidence::Proposals(two) => (
            "proposals",
            Message::Proposal(Box::new(two.0.clone())),
            Message::Proposal(Box::new(two.1.clone())),
        ),
    };
    let first = hex::encode(first.encode());
    let second = hex::encode(second.encode());
    format!(r#"{{"kind":"{kind}","first":"{first}","second":"{second}"}}"#)
}
