//! Starts the tasks of the direct path in a validator's process, and runs the chain's actions with them.

use std::sync::Arc;

use cairn_consensus::direct::Action;
use cairn_mesh::{Channel, Mesh};
use tokio::{runtime::Handle, sync::mpsc, task::JoinHandle};

use super::{
    checks::Checks,
    lines::Lines,
    receiver::BatchReceiver,
    references,
    sender::{Sender, Window},
};
use crate::shell::{Chain, Parts, ProcessHost};

/// The number of own references that may wait for the log.
const REFERENCES_MAX: usize = 256;

/// The way from the chain's thread to the tasks.
pub(in crate::shell) struct DirectTasks {
    mesh: Arc<Mesh>,
    lines: Arc<Lines>,
    window: Arc<Window>,
    checks: Arc<Checks>,
}

impl DirectTasks {
    pub(in crate::shell) fn block_stored(&self) {
        self.checks.block_stored();
    }

    pub(in crate::shell) fn run(&self, action: Action) {
        match action {
            Action::Note(to, note) => _ = self.mesh.send(to, Channel::Chain, note.encode().into()),
            Action::Batch(to, batch) => self.lines.send(to, &batch, false),
            Action::WantedBatch(to, batch) => self.lines.send(to, &batch, true),
            Action::Check(batch) => self.checks.push(&batch),
            Action::CheckFirst(id) => self.checks.move_to_front(id),
            Action::Ended(id) => self.window.ended(id),
            Action::Oversized(id) => self.window.oversized(id),
            Action::Window(load) => self.window.resize(load),
            Action::EmptyBatch => self.window.ask_for_empty_batch(),
        }
    }
}

/// Starts the tasks for a chain that has the direct path, and registers its service at the mesh.
pub(in crate::shell) fn start(
    parts: &Parts,
    chain: &mut Chain<ProcessHost>,
    runtime: &Handle,
) -> Vec<JoinHandle<()>> {
    let Parts { mesh, order, metrics, .. } = parts;
    let inbox = chain.host.inbox.clone();
    let window = Arc::<Window>::default();
    mesh.serve(Channel::Batches, Arc::new(BatchReceiver::new(parts.set().clone(), inbox.clone())));
    let checks = Checks::new(Arc::clone(parts.mempool.checks()), inbox.clone(), metrics.clone());
    let mut tasks = Vec::new();
    let references = (!order.is_absent()).then(|| {
        let (references, own) = mpsc::channel(REFERENCES_MAX);
        tasks.push(runtime.spawn(references::append(order.clone(), own, metrics.clone())));
        tasks.push(runtime.spawn(references::read(order.clone(), inbox.clone())));
        references
    });
    let sender = Sender {
        set: parts.set().clone(),
        me: parts.me,
        credential: parts.credential.clone(),
        mempool: parts.mempool.clone(),
        window: window.clone(),
        tip: chain.host.tip.subscribe(),
        reports: chain.reports().clone(),
        inbox,
        references,
        metrics: metrics.clone(),
    };
    tasks.push(runtime.spawn(sender.run()));
    let lines = Lines::new(mesh.clone(), runtime.clone());
    chain.host.direct = Some(DirectTasks { mesh: mesh.clone(), lines, window, checks });
    tasks
}
