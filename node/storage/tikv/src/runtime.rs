//! Runtimes and tasks that end when their owner drops them.

use tokio::{
    runtime::{Builder, Handle, Runtime},
    task::{JoinError, JoinHandle},
    time::{Instant, Sleep},
};

/// A runtime that may be dropped on any thread, including its own.
pub(crate) struct OwnedRuntime(Option<Runtime>);

impl OwnedRuntime {
    pub(crate) fn start(name: &'static str) -> std::io::Result<Self> {
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(2).thread_name(name).enable_all();
        Ok(Self(Some(builder.build()?)))
    }

    pub(crate) fn handle(&self) -> &Handle {
        self.0.as_ref().expect("only drop takes the runtime").handle()
    }

    /// A timer that works on any runtime, including one without timers.
    pub(crate) fn sleep_until(&self, deadline: Instant) -> Sleep {
        let _entered = self.handle().enter();
        tokio::time::sleep_until(deadline)
    }

    /// The output of `future`, or `None` when it is not ready at `deadline`.
    pub(crate) async fn timeout_at<F: Future>(
        &self,
        deadline: Instant,
        future: F,
    ) -> Option<F::Output> {
        let timer = self.sleep_until(deadline);
        tokio::select! {
            biased;
            output = future => Some(output),
            () = timer => None,
        }
    }
}

impl Drop for OwnedRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

/// A task that is aborted when this handle is dropped.
pub(crate) struct AbortOnDrop<T> {
    handle: JoinHandle<T>,
}

impl<T> AbortOnDrop<T> {
    pub(crate) fn new(handle: JoinHandle<T>) -> Self {
        Self { handle }
    }

    pub(crate) async fn result(mut self) -> Result<T, JoinError> {
        (&mut self.handle).await
    }
}

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.handle.abort();
    }
}
