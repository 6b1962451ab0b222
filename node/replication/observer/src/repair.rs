//! Replaces the damaged blocks of an observer with those of validators.

use std::{sync::Arc, time::Duration};

use cairn_chain::shell::{StoreRepaired, decode_blocks};
use cairn_ledger::ids::Height;
use tokio::{task::block_in_place, time::sleep};

use crate::{LOG_TARGET, LocalLedger, Upstream, wire::Request};

const LOOK_EVERY: Duration = Duration::from_secs(1);

const ANSWER_WITHIN: Duration = Duration::from_secs(10);

/// The number of blocks in one request. Those after a damaged one are often damaged too.
const BLOCKS: u16 = 256;

/// Runs until the future is dropped.
pub async fn repair(upstream: Arc<Upstream>, write: StoreRepaired) {
    loop {
        let mut goes_on = false;
        for (peer, address) in upstream.validators(|_| true) {
            let Some(from) = missing(&upstream.ledger).into_iter().min() else { break };
            let request = Request::Blocks { from, most: BLOCKS };
            let Some(Ok(answer)) = upstream.ask(&address, &request, ANSWER_WITHIN).await else {
                continue;
            };
            match block_in_place(|| replace(&upstream.ledger, &write, &answer)) {
                Ok(0) => {}
                Ok(blocks) => {
                    goes_on = true;
                    tracing::info!(target: LOG_TARGET, height = from.0, blocks, peer, "damaged blocks were replaced with a peer's");
                }
                Err(error) => {
                    tracing::warn!(target: LOG_TARGET, %error, height = from.0, peer, "a damaged block could not be replaced");
                }
            }
        }
        if !goes_on {
            sleep(LOOK_EVERY).await;
        }
    }
}

/// The damaged blocks, and the first one before a snapshot if the data directory began with one.
fn missing(LocalLedger { store, .. }: &LocalLedger) -> Vec<Height> {
    let absent = store.snapshots().and_then(|it| it.first_absent());
    store.damaged().into_iter().chain(absent).collect()
}

/// Returns the number of replaced blocks.
fn replace(
    ledger: &LocalLedger,
    write: &StoreRepaired,
    answer: &[u8],
) -> Result<usize, Box<dyn std::error::Error>> {
    let (history, mut count) = (ledger.query.history(), 0);
    for block in decode_blocks(answer, history.epoch().set.founders())? {
        if missing(ledger).contains(&block.header.height) {
            history.verify(&block)?;
            write(&block)?;
            count += 1;
        }
    }
    Ok(count)
}
