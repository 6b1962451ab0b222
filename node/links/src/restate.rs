//! Announces facts again whose blocks are pruned, or were certified by former validators.
//!
//! A request with the right to read causes this, so whatever a reader could cause without end has a rate.

use std::sync::Arc;

use cairn_base::clock::{Stopwatch, unix_ms};
use cairn_ledger::link::Notice;

use crate::{Linker, deliver::decided};

/// The rate of the notices that are limited, and how many of them pass at once.
const NOTICES_PER_SECOND: f64 = 16.0;
const NOTICES_AT_ONCE: f64 = 4096.0;

/// A true fact that a request needs in a later block.
pub(crate) struct Restatement {
    pub(crate) notice: Notice,
    /// Whether only the height in the request excludes its block.
    pub(crate) is_provable: bool,
}

impl Restatement {
    /// The others are bounded by the moves under way and the classes.
    fn is_limited(&self) -> bool {
        self.is_provable || matches!(&self.notice, Notice::Arrived(it) if it.until < unix_ms())
    }
}

#[derive(Default)]
pub(crate) struct Allowance {
    is_announcing: bool,
    used: f64,
    since: Option<Stopwatch>,
}

impl Allowance {
    fn take(&mut self) -> bool {
        let seconds = self.since.replace(Stopwatch::start()).map_or(0.0, |it| it.seconds());
        self.used = (self.used - seconds * NOTICES_PER_SECOND).max(0.0);
        let is_allowed = self.used + 1.0 <= NOTICES_AT_ONCE;
        self.used += f64::from(is_allowed);
        is_allowed
    }
}

impl Linker {
    /// Does nothing while earlier announcements are pending. The request will be repeated.
    pub(crate) fn restate(self: &Arc<Self>, facts: Vec<Restatement>) {
        let mut allowance = self.allowance.lock();
        if facts.is_empty() || allowance.is_announcing || !self.can_write() {
            return;
        }
        let allowed = facts.into_iter().filter(|it| !it.is_limited() || allowance.take());
        let (notices, linker): (Vec<_>, _) =
            (allowed.map(|it| it.notice).collect(), Arc::clone(self));
        allowance.is_announcing = true;
        tokio::spawn(async move {
            let announce = move |it: &Self| it.submit(it.key().author().announce(&notices));
            if let Ok(submitted) = linker.blocking(announce).await {
                decided(submitted).await;
                linker.scanned_now().await;
            }
            linker.allowance.lock().is_announcing = false;
        });
    }
}
