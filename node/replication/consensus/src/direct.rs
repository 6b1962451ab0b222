//! The direct path: how transactions reach a block without depending on the ordered log,
//! on its leader, or on any one connection.
//!
//! A validator signs a *batch* of the transactions that it has accepted, and sends it to all others. It
//! is the batch's *origin*. The log gets only the batch's hash. Each validator checks the batch ahead of
//! the vote and keeps it in its *pool*. A proposer takes the batches that the log has ordered, and then
//! those that the log has not ordered in time; it tells the others their hashes. A voter that lacks one
//! asks for it. If that fails, it fetches the block's body.
//!
//! Nothing here bears on safety: the header commits to the transactions, and each voter executes them.
//!
//! The crate reads no clock and does no I/O. [`DirectPath`] takes events and collects [`Action`]s, so a
//! validator and the simulation run the same code. Read in this order:
//!
//! | module | has |
//! |---|---|
//! | `batch` | a signed batch, its bytes and its limits |
//! | `note` | the small messages about batches |
//! | `pool` | the batches that are in no block yet; in `selection`, which of them a proposer takes |
//! | `run` | the batches that skip the log, because only one origin sends |
//! | `recent` | the blocks and batches that the pool remembers |
//! | `quotas` | the quota of a block that each origin gets |
//! | `overrun` | the batches that stay when they take too many steps together |
//! | `contents` | the batches of proposed blocks, and the wait for missing ones |
//! | `erased` | the batches of a block that arrives after an erasure |
//! | `relays` | the way around a connection that is cut or slow |
//! | `path` | all of it for one validator |
//!
//! # What one liar gains
//!
//! An origin's *window* limits its batches that are in no block yet ([`Limits`]). *Steps* measure the work of
//! checking transactions. A *tick* comes every 250 ms while there is work. The named messages are [`Note`]s.
//!
//! | message | gain |
//! |---|---|
//! | its own batches | Its quota of each block, and what the others leave unused. Twice its window of memory, and its turns at the checks. With too many steps, two needless executions of each block by its proposer. If it sends one to some validators only, the others get it from them, which delays that block by 25 ms and up to two round trips. If it calls one alone, that is due at once, and comes after those that the log has ordered. |
//! | batches of others | None: it cannot change them, and one that is in a block is dropped. |
//! | an entry of the log | A batch comes earlier or later within a block, and by at most [`PathStart::log_wait`] later into one. |
//! | `Contents` | One needless execution or wait, and then the body is fetched. The proposer's own note has precedence. |
//! | `Holds` | One request to itself. |
//! | `Wants`, `Relay` | One copy of each batch for a tick or block, as far as its connection takes them. |
//! | proposals and votes through a relay | One of each kind in a round. |
//! | silence as a relay | A delay, until the next relay has its turn or peers say what they hold. |

mod batch;
mod contents;
mod erased;
mod note;
mod overrun;
mod path;
mod pool;
mod quotas;
mod recent;
mod relays;
mod run;
#[cfg(test)]
mod tests;

pub use batch::{BatchError, BatchId, Limits, Origin, SignedBatch};
pub use note::Note;
pub use path::{Action, DirectPath, PathStart, VotingState};
pub use pool::{Ending, LIFETIME, LOG_WAIT_DEFAULT, LOG_WAIT_MAX, Selection};
pub use run::sequence_of;
