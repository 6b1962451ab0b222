//! Leaders that do not serve, for the tests of both logs.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_ledger::{encoding::Writer, ids::ChainId};
use cairn_mesh::{AskError, Peer};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::{
    Order,
    contract::{TIMEOUT, batch},
    forward::{AppendOutcome, FORWARD},
};

/// What a leader does with a forwarded batch.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    /// It does not answer.
    Drops,
    /// It appends nothing, and answers that the outcome is unknown, as a leader does after a failed write.
    Rejects,
    /// It claims this position.
    Claims(u64),
    /// It appends another batch in its place.
    Replaces,
}

impl Fault {
    pub(crate) const ALL: [Self; 5] =
        [Self::Drops, Self::Rejects, Self::Claims(1), Self::Claims(1 << 30), Self::Replaces];

    /// Applies the fault of the leader `to` to a request. `Ok` has the request to pass on to the real leader, and
    /// `Err` the outcome that the sender gets in its place.
    pub(crate) async fn apply(
        faults: &Mutex<BTreeMap<Peer, Self>>,
        to: Peer,
        request: Bytes,
        within: Duration,
    ) -> Result<Bytes, Result<Bytes, AskError>> {
        // The type of a request follows the 32 bytes of the id of the chain.
        let fault = faults.lock().get(&to).copied().filter(|_| request.get(32) == Some(&FORWARD));
        let Some(fault) = fault else { return Ok(request) };
        match fault {
            Self::Drops => {
                sleep(within).await;
                Err(Err(AskError::Silent(to)))
            }
            Self::Rejects => Err(Ok(AppendOutcome::Unknown.encode())),
            Self::Claims(position) => Err(Ok(AppendOutcome::Appended(position).encode())),
            Self::Replaces => {
                let chain = ChainId(request[..32].try_into().unwrap());
                Ok(crate::forward::encode_request(&chain, &batch(0, 1, 1).encode()))
            }
        }
    }
}

/// A complaint about a leader.
pub(crate) fn complaint(chain: &ChainId, leader: Peer) -> Bytes {
    let mut writer = Writer::tagged(chain.as_bytes());
    writer.u8(crate::supervision::COMPLAINT).u16(leader);
    writer.finish().into()
}

/// Appends at one member until it has deposed a leader. Returns the deposed leaders.
pub(crate) async fn append_until_deposed(view: &Arc<dyn Order>) -> Vec<Peer> {
    let busy = async {
        while view.deposed().is_empty() {
            drop(view.append(&batch(7, 1, 45)).await);
            sleep(Duration::from_millis(200)).await;
        }
    };
    timeout(TIMEOUT, busy).await.expect("the leader is deposed");
    view.deposed()
}
