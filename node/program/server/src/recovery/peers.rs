//! The requests that validators send each other in a recovery.
//!
//! What one liar gains, by a request or by an answer:
//!
//! | message | gain |
//! |---|---|
//! | any, from a guest | nothing: it is refused |
//! | `Report` | a false height or registration, or silence, stops the document and names the liar, who can be left out. A false round is capped. A lock counts only with approvals of a quorum. A false precommit makes the members confirm it |
//! | `Spare` | while there is no quorum, a registration that counts only in a recovery. In protocol 2 a liar can put it into a block, and the validator then uses that key |
//! | `Approve` | nothing without approvals of a quorum; where recovery is automatic and due, a promise not to vote in a chain that decides nothing, for the block that the validator would propose itself |
//! | `Sign` | nothing without the approvals of all who are not left out |

use std::time::Duration;

use bytes::Bytes;
use cairn_consensus::ValidatorIndex;
use cairn_ledger::{
    ids::{BlockId, Height},
    recovery::Document,
};
use cairn_mesh::{AskError, Channel, Decline, Peer, Service};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::task::block_in_place;

use super::{ChainRecovery, RecoveryEpoch, record::Approver};

const ANSWER_WITHIN: Duration = Duration::from_secs(12);

/// The longest reason of a peer that is passed on, in characters.
const REASON_CHARS_MAX: usize = 300;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Request {
    /// Answered with a [`Report`].
    Report { without: Vec<String> },
    /// Answered with the registration of a spare key, in hexadecimal digits.
    Spare,
    /// Answered with the document and one more approval.
    Approve(Document),
    /// Answered with the document and one more signature.
    Sign(Document),
}

/// The state of a validator, as far as a recovery depends on it.
#[derive(Serialize, Deserialize)]
pub(super) struct Report {
    /// Its last block.
    pub(super) height: Height,
    pub(super) block: BlockId,
    /// The last block that it has pruned. It only chooses the advice in an error.
    #[serde(default)]
    pub(super) pruned_to: Height,
    /// Whether it sees a quorum.
    pub(super) quorum: bool,
    /// The registration of its consensus key in hexadecimal digits, if the chain knows another one.
    pub(super) registration: Option<String>,
    /// Whether it can vote with the key that the chain knows.
    pub(super) can_sign: bool,
    /// Whether the chain has replaced its key, so that it may be an old machine.
    pub(super) is_retired: bool,
    /// Whether it once stored later blocks than it has.
    pub(super) lost_blocks: bool,
    /// The latest round of a recovery of the next block in which it took part.
    pub(super) round: Option<u32>,
    /// The last document whose certificate it signed.
    pub(super) lock: Option<Document>,
    /// The ordinary blocks that it has precommitted at the next height.
    pub(super) precommitted: Vec<BlockId>,
    /// Whether it approves a recovery without its member now.
    pub(super) is_due: bool,
}

/// Why a request is declined. The peer gets the message.
#[derive(Debug, thiserror::Error)]
enum RequestError {
    #[error("only validators take part in a recovery")]
    NotValidator,
    #[error("its program recovers in another way: install the same version")]
    UnknownRequest,
    /// The recovery cannot take this step. The text is advice for the members who run it.
    #[error("{0}")]
    Recovery(String),
}

impl ChainRecovery {
    /// Asks a validator, which may be this one. The error begins with its name.
    pub(super) async fn ask<T: DeserializeOwned>(
        &self,
        epoch: &RecoveryEpoch,
        peer: Peer,
        request: &Request,
    ) -> Result<T, String> {
        let name = &epoch.set.validators()[usize::from(peer)].name;
        let request = Bytes::from(serde_json::to_vec(request).expect("plain fields serialise"));
        let answer = if epoch.is_me(peer) {
            self.answer(peer, request).await.map_err(|reason| reason.to_string())
        } else {
            let answer = epoch.mesh.ask(peer, Channel::Recovery, request, ANSWER_WITHIN).await;
            answer.map_err(|error| match error {
                AskError::Declined { reason, .. } => {
                    let reason = reason.to_string();
                    reason.chars().filter(|it| !it.is_control()).take(REASON_CHARS_MAX).collect()
                }
                AskError::Disconnected(_) => match epoch.mesh.addresses(peer).as_slice() {
                    [] => "it is not connected".to_owned(),
                    tried => format!("it is not connected (tried at {})", tried.join(" and ")),
                },
                AskError::Silent(_) => "it does not answer".to_owned(),
            })
        };
        let answer = answer.map_err(|why| format!("{name}: {why}"))?;
        serde_json::from_slice(&answer).map_err(|_| format!("{name}: its answer is malformed"))
    }

    fn answer_request(&self, request: Request) -> Result<serde_json::Value, String> {
        let value = match request {
            Request::Report { without } => serde_json::to_value(self.report(&without)?),
            Request::Spare => serde_json::to_value(hex::encode(self.spare_registration()?)),
            Request::Approve(document) => {
                let by = match self.check_automatic(&document) {
                    Ok(()) => Approver::Member,
                    Err(_) if document.is_approved() => Approver::Quorum,
                    Err(why) => return Err(why),
                };
                serde_json::to_value(self.approve_here(document, by)?)
            }
            Request::Sign(document) => serde_json::to_value(self.sign_here(document)?),
        };
        value.map_err(|error| error.to_string())
    }
}

#[async_trait::async_trait]
impl Service for ChainRecovery {
    fn notify(&self, _from: Peer, _message: Bytes) {}

    async fn answer(&self, from: Peer, request: Bytes) -> Result<Bytes, Decline> {
        let epoch = self.epoch().map_err(RequestError::Recovery)?;
        if ValidatorIndex::from_peer(&epoch.set, from).is_none() {
            return Err(RequestError::NotValidator.into());
        }
        let request = serde_json::from_slice(&request).map_err(|_| RequestError::UnknownRequest)?;
        let answer = block_in_place(|| self.answer_request(request));
        Ok(answer.map_err(RequestError::Recovery)?.to_string().into())
    }
}
