//! What a node reports about its clock. Both forms of the status have these fields beside those of their released
//! types, which can get no new field.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    attention::{Attention, Cause},
    time::period_in_words,
};

/// The fields of the status about time. Each is absent while it is 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClockStatus {
    /// How far this machine's clock has jumped, ahead or back. The node keeps its previous time meanwhile.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub clock_jump_seconds: u64,
    /// How far the time of the last block is ahead of the clock, if that is more than a minute.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub ledger_ahead_seconds: u64,
    /// For how much longer erasure and pruning by time ignore a gap in this node's time, such as a long stop.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub expiry_wait_seconds: u64,
}

/// A status with the fields about time.
#[derive(Debug, Serialize)]
pub struct WithClock<T> {
    /// Either form of the status.
    #[serde(flatten)]
    pub status: T,
    /// The further fields.
    #[serde(flatten)]
    pub clock: ClockStatus,
}

impl ClockStatus {
    /// What needs a person.
    pub fn needs_attention(&self) -> Vec<Attention> {
        let mut all = Vec::new();
        if self.clock_jump_seconds > 0 {
            let message = format!(
                "its clock has jumped by {}: correct the clock, and do not start the node before that, because a start takes the new time for good; if the new time is right, restart the node",
                roughly(self.clock_jump_seconds)
            );
            all.push(Attention::new(Cause::ClockJumped, message));
        }
        if self.ledger_ahead_seconds > 0 {
            let message = format!(
                "the ledger's time is {} ahead of the clock: correct the clock if it is behind; otherwise keep the ledger and count deadlines from its time, because a restore loses the later blocks",
                roughly(self.ledger_ahead_seconds)
            );
            all.push(Attention::new(Cause::LedgerTimeAhead, message));
        }
        all
    }

    /// The same for a stopped node, whose clock may have been corrected since.
    #[doc(hidden)]
    pub fn needs_attention_after_stop(&self) -> Vec<Attention> {
        let jump = (self.clock_jump_seconds > 0).then(|| {
            let message = format!(
                "its clock had jumped by {} when the node last ran: make sure that the clock is right before you start the node, because a start takes the clock's time for good",
                roughly(self.clock_jump_seconds)
            );
            Attention::new(Cause::ClockJumped, message)
        });
        jump.into_iter().chain(Self { clock_jump_seconds: 0, ..*self }.needs_attention()).collect()
    }
}

/// A period in its greatest unit, so that the operator's condition does not change every second.
fn roughly(seconds: u64) -> String {
    let unit = [86_400, 3600, 60].into_iter().find(|unit| seconds >= 2 * unit).unwrap_or(1);
    let rounded = seconds.saturating_add(unit / 2) / unit * unit;
    period_in_words(rounded.saturating_mul(1000))
}

fn is_zero(seconds: &u64) -> bool {
    *seconds == 0
}
