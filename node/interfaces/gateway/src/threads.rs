//! Lends threads to calls. A call is a task, and has a thread only while it is in a function that can block.
//!
//! Such a function runs in [`block_in_place`], which gives the worker's other tasks to a further thread. A permit makes
//! sure that the runtime has one.

use std::cell::Cell;

use tokio::{runtime::Handle, sync::Semaphore, task::block_in_place};

/// The most calls that block at once; others wait.
pub const THREADS_MAX: usize = 512;

thread_local! {
    /// Whether the call on this thread has a permit. It must not wait for a second one, because all may do that.
    static HAS_PERMIT: Cell<bool> = const { Cell::new(false) };
}

#[derive(Debug)]
pub(crate) struct Threads(Semaphore);

/// Clears [`HAS_PERMIT`], also in a panic.
struct PermitMark;

impl Threads {
    pub(crate) fn new(count: usize) -> Self {
        Self(Semaphore::new(count))
    }

    /// Runs work that can block, or that takes long.
    pub(crate) async fn run<T>(&self, work: impl FnOnce() -> T) -> T {
        self.run_briefly(|| block_in_place(work)).await
    }

    /// Runs short work without a change of threads. Where it blocks after all, it calls [`block_in_place`] itself.
    pub(crate) async fn run_briefly<T>(&self, work: impl FnOnce() -> T) -> T {
        if HAS_PERMIT.get() {
            return work();
        }
        let _permit = self.0.acquire().await.expect("it is never closed");
        HAS_PERMIT.set(true);
        let _mark = PermitMark;
        work()
    }
}

/// Waits for a future within [`Threads::run`].
pub(crate) fn block_on<T>(future: impl Future<Output = T>) -> T {
    Handle::current().block_on(future)
}

impl Drop for PermitMark {
    fn drop(&mut self) {
        HAS_PERMIT.set(false);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, mpsc};

    use super::*;

    #[test]
    fn a_call_that_blocks_holds_up_no_task_and_needs_no_second_thread() {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).build().unwrap();
        let threads = Arc::new(Threads::new(1));
        let (begin, begun) = mpsc::channel();
        let (send, receive) = mpsc::channel();
        let call = runtime.spawn(async move {
            let threads = &*threads;
            let wait = move || begin.send(()).ok().and_then(|()| receive.recv().ok());
            threads.run(move || block_on(threads.run(wait))).await
        });
        begun.recv().unwrap();
        runtime.spawn(async move { send.send(7).unwrap() });
        assert_eq!(runtime.block_on(call).unwrap(), Some(7));
    }
}
