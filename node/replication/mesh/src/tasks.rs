//! The tasks of one mesh, which end together.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::task::{AbortHandle, JoinSet};

/// Clones share the tasks.
#[derive(Clone, Default)]
pub(super) struct Tasks(Arc<Mutex<TaskSet>>);

#[derive(Default)]
struct TaskSet {
    tasks: JoinSet<()>,
    is_stopped: bool,
}

impl Tasks {
    /// Starts a task. After [`Tasks::stop`] it starts none, and returns `None`.
    pub(super) fn spawn(
        &self,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> Option<AbortHandle> {
        let mut set = self.0.lock();
        if set.is_stopped {
            return None;
        }
        // A finished task takes memory until it is joined.
        while set.tasks.try_join_next().is_some() {}
        Some(set.tasks.spawn(task))
    }

    /// Aborts all tasks and waits until they have ended.
    pub(super) async fn stop(&self) {
        let mut tasks = {
            let mut set = self.0.lock();
            set.is_stopped = true;
            std::mem::take(&mut set.tasks)
        };
        tasks.shutdown().await;
    }
}
