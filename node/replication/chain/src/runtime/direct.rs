//! The tasks of the direct path in a validator's process. They run the [`Action`]s of the chain.
//!
//! [`cairn_consensus::direct`] explains the path, and makes its decisions. A *reference* names a batch in the
//! ordered log; one entry of the log may hold several.
//!
//! | module | does |
//! |---|---|
//! | `sender` | makes this validator's batches from its mempool |
//! | `flow_control` | sends batches to peers |
//! | `receiver` | receives the batches of peers |
//! | `checks` | checks their transactions |
//! | `references` | writes the hashes of batches to the ordered log, and reads them from it |

mod checks;
mod flow_control;
mod receiver;
mod references;
mod sender;

use std::sync::Arc;

use cairn_consensus::direct::Action;
use cairn_mesh::{Channel, Mesh};
use tokio::{runtime::Handle, sync::mpsc, task::JoinHandle};

use self::{
    checks::BatchChecks,
    flow_control::{Priority, SendQueues},
    receiver::BatchReceiver,
    sender::{BatchSender, UndecidedBatches},
};
use super::{ChainParts, process_host::ProcessHost};
use crate::deterministic::Chain;

/// The number of own references that may wait for the log.
const REFERENCES_MAX: usize = 256;

/// The way from the chain's thread to the tasks.
pub(super) struct DirectTasks {
    mesh: Arc<Mesh>,
    send_queues: Arc<SendQueues>,
    undecided: Arc<UndecidedBatches>,
    checks: Arc<BatchChecks>,
}

impl DirectTasks {
    pub(super) fn run(&self, action: Action) {
        match action {
            Action::Note(to, note) => {
                self.mesh.send(to, Channel::Chain, note.encode().into());
            }
            Action::Batch(to, batch) => self.send_queues.send(to, &batch, Priority::Normal),
            Action::WantedBatch(to, batch) => self.send_queues.send(to, &batch, Priority::Wanted),
            Action::Check(batch) => self.checks.push(&batch),
            Action::CheckFirst(id) => self.checks.make_urgent(id),
            Action::Ended(id) => self.undecided.remove(id),
            Action::Oversized(id) => self.undecided.remove_oversized(id),
            Action::Window(load) => self.undecided.set_load_max(load),
            Action::LongRun(is_long) => self.undecided.set_long_run(is_long),
            Action::EmptyBatch => self.undecided.request_empty_batch(),
        }
    }

    /// Lets the next small batch be checked on the thread of the chain. Call it for each stored block.
    pub(super) fn announce_block(&self) {
        self.checks.allow_inline_check();
    }
}

/// Starts the tasks, connects the chain's host with them, and registers their service at the mesh.
pub(super) fn start(
    parts: &ChainParts,
    chain: &mut Chain<ProcessHost>,
    runtime: &Handle,
) -> Vec<JoinHandle<()>> {
    let ChainParts { mesh, order, mempool, metrics, .. } = parts;
    let inbox = chain.host().inbox.clone();
    mesh.serve(Channel::Batches, Arc::new(BatchReceiver::new(parts.set().clone(), inbox.clone())));
    let checks =
        BatchChecks::register(Arc::clone(mempool.checks()), inbox.clone(), metrics.clone());

    let mut tasks = Vec::new();
    let mut own_references = None;
    if !order.is_absent() {
        let (sender, receiver) = mpsc::channel(REFERENCES_MAX);
        own_references = Some(sender);
        tasks.push(runtime.spawn(references::append(order.clone(), receiver, metrics.clone())));
        tasks.push(runtime.spawn(references::read(order.clone(), inbox.clone())));
    }

    let undecided = Arc::new(UndecidedBatches::default());
    let sender = BatchSender {
        set: parts.set().clone(),
        me: parts.me,
        credential: parts.credential.clone(),
        mempool: mempool.clone(),
        undecided: undecided.clone(),
        tip: chain.host().tip.subscribe(),
        reports: chain.reports().clone(),
        inbox,
        references: own_references,
        metrics: metrics.clone(),
    };
    tasks.push(runtime.spawn(sender.run()));

    let send_queues = SendQueues::new(mesh.clone(), runtime.clone());
    let direct = DirectTasks { mesh: mesh.clone(), send_queues, undecided, checks };
    chain.host().direct = Some(direct);
    tasks
}
