//! Confirmations of erasures. They use the connections and the key of certified reads. None is stored, so
//! each says what is true when it is asked for.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_api_types::erasures::{ConfirmationRequest, ErasureConfirmation, ErasureValidator};
use cairn_base::clock::steady_ms;
use cairn_erasure::Confirmers;
use cairn_ledger::ids::PublicKey;
use cairn_mesh::{AskError, Decline, Peer};
use futures_util::future::join_all;

use super::{
    Certifier,
    messages::ReadRequest,
    signer::{ReadSignError, ReadSigner},
};

const ANSWER_WITHIN: Duration = Duration::from_secs(3);

/// Why there is no confirmation of a validator.
#[derive(Debug, thiserror::Error)]
enum ConfirmationError {
    /// The validator is this process.
    #[error(transparent)]
    Own(#[from] ReadSignError),
    #[error("this node has no connections")]
    NoConnections,
    #[error("it is not connected")]
    Disconnected,
    #[error("it does not answer")]
    Silent,
    #[error("{0:.300}")]
    Declined(Decline),
    #[error("its answer is malformed")]
    Malformed,
}

#[async_trait::async_trait]
impl Confirmers for Certifier {
    async fn ask_all(&self, request: ConfirmationRequest) -> Vec<ErasureValidator> {
        let set = Arc::clone(&self.query.history().epoch().set);
        let mut asked = Vec::new();
        for (peer, it) in (0..).zip(set.validators()) {
            asked.push(async move {
                let answer = self.ask_one(peer, it.consensus_key, request).await;
                request.judge(&it.name, it.consensus_key, answer.map_err(|error| error.to_string()))
            });
        }
        join_all(asked).await
    }
}

impl Certifier {
    async fn ask_one(
        &self,
        peer: Peer,
        key: PublicKey,
        request: ConfirmationRequest,
    ) -> Result<ErasureConfirmation, ConfirmationError> {
        let is_me = self.signer.voter.read().as_ref().is_some_and(|it| it.key.public() == key);
        let answer = if is_me {
            self.signer.confirm_erasure(request).await?
        } else {
            let connections =
                self.connections.read().clone().ok_or(ConfirmationError::NoConnections)?;
            let asked =
                connections.ask(peer, ReadRequest::Erasure(request).encode(), ANSWER_WITHIN);
            asked.await.map_err(|error| match error {
                AskError::Declined { reason, .. } => ConfirmationError::Declined(reason),
                AskError::Disconnected(_) => ConfirmationError::Disconnected,
                AskError::Silent(_) => ConfirmationError::Silent,
            })?
        };
        serde_json::from_slice(&answer).map_err(|_| ConfirmationError::Malformed)
    }
}

impl ReadSigner {
    pub(super) async fn confirm_erasure(
        &self,
        request: ConfirmationRequest,
    ) -> Result<Bytes, ReadSignError> {
        let voter = self.voter.read().clone().ok_or(ReadSignError::NoConsensusKey)?;
        let time_ms = steady_ms();
        let height = self.eraser.carried_out(&request).await.map_err(ReadSignError::NotErased)?;
        let confirmation = request.confirm(height, time_ms, &voter.key);
        Ok(serde_json::to_vec(&confirmation).expect("it has plain fields").into())
    }
}
