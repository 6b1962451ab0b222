//! Runs the scan and the work as two tasks, so that lists and plans stay current while blocks are rewritten.
//!
//! The scan has its own loop over the store, because it skips a damaged block and returns to it later. An index must
//! wait for such a block.

use std::{panic::resume_unwind, sync::Arc, time::Duration};

use cairn_base::clock::{Stopwatch, unix_ms};
use tokio::{sync::watch, task::spawn_blocking, time::sleep};

use crate::{Eraser, ErasureHost};

/// The pause after a round of the scan. The blocks of that time are still in the store's cache.
const SCAN_PAUSE: Duration = Duration::from_millis(50);

/// The interval between attempts, and between looks at the clock.
const TICK: Duration = Duration::from_secs(1);

/// Work begins when no more has come for this long, because each round rewrites whole files.
const QUIET: Duration = Duration::from_millis(250);

/// It begins after this time in any case.
const GATHER_MAX: Duration = Duration::from_secs(5);

impl Eraser {
    /// Works until `stop` changes. A round in progress ends when the store stops.
    pub async fn run(self: Arc<Self>, host: Arc<dyn ErasureHost>, mut stop: watch::Receiver<bool>) {
        tokio::select! {
            () = self.keep_scanning(&host) => {}
            () = self.keep_working(&host) => {}
            _ = stop.changed() => {}
        }
    }

    async fn keep_scanning(self: &Arc<Self>, host: &Arc<dyn ErasureHost>) {
        let mut tips = self.store.tips();
        // The time may go back, which ends this pause too.
        let mut pause_ms = 0..0;
        loop {
            tips.mark_unchanged();
            let has_more = self.round(host, |it, host| it.scan_round(host.is_current())).await;
            let has_expiring = !self.scan.lock().notes.expiring_from.is_empty();
            if !has_more && has_expiring && !pause_ms.contains(&host.expiry_ms()) {
                let expire = |eraser: &Self, host: &dyn ErasureHost| {
                    let now_ms = host.expiry_ms();
                    now_ms..eraser.expire(host, now_ms)
                };
                pause_ms = self.round(host, expire).await;
            }
            let _ = tokio::time::timeout(SCAN_PAUSE, self.end_pause.notified()).await;
            let needs_timer = self.scan.lock().needs_timer();
            let needs_timer = needs_timer || self.backlog.lock().jobs().next().is_some();
            if !has_more {
                tokio::select! {
                    Ok(()) = tips.changed() => {}
                    () = self.wake_scan.notified() => {}
                    () = sleep(TICK), if needs_timer => {}
                }
            }
        }
    }

    async fn keep_working(self: &Arc<Self>, host: &Arc<dyn ErasureHost>) {
        loop {
            let until_check = self.recheck.lock().pause(unix_ms()).max(QUIET);
            tokio::select! {
                biased;
                () = self.wake_work.notified() => self.gather_work().await,
                () = sleep(until_check), if self.catalog.may_have_erasures() => {}
            }
            while self.round(host, |it, host| it.work_round(host)).await {
                sleep(TICK).await;
            }
        }
    }

    async fn gather_work(&self) {
        let since = Stopwatch::start();
        while since.elapsed() < GATHER_MAX
            && tokio::time::timeout(QUIET, self.wake_work.notified()).await.is_ok()
        {}
    }

    /// Runs a round on a thread that may block, and shows the progress.
    async fn round<T: Send + 'static>(
        self: &Arc<Self>,
        host: &Arc<dyn ErasureHost>,
        round: fn(&Self, &dyn ErasureHost) -> T,
    ) -> T {
        let eraser = Arc::clone(self);
        let its_host = Arc::clone(host);
        let result = match spawn_blocking(move || round(&eraser, &*its_host)).await {
            Ok(result) => result,
            Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
            // The runtime ends.
            Err(_) => std::future::pending().await,
        };
        host.show(self.progress());
        result
    }
}
