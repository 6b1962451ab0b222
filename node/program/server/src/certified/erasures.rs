//! Confirmations of erasures. They use the connections and the key of certified reads. None is stored, so
//! each says what is true when it is asked for.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_api_types::erasures::{ConfirmationRequest, ErasureConfirmation, ErasureValidator};
use cairn_base::clock::unix_ms;
use cairn_erasure::Confirmers;
use cairn_ledger::ids::PublicKey;
use cairn_mesh::{AskError, Peer};
use futures_util::future::join_all;

use super::{Certifier, messages::ReadRequest, signer::ReadSigner};

const ANSWER_WITHIN: Duration = Duration::from_secs(3);

#[async_trait::async_trait]
impl Confirmers for Certifier {
    async fn ask_all(&self, request: ConfirmationRequest) -> Vec<ErasureValidator> {
        let set = Arc::clone(&self.query.history().epoch().set);
        let mut asked = Vec::new();
        for (peer, it) in (0..).zip(set.validators()) {
            asked.push(async move {
                let answer = self.ask_one(peer, it.consensus_key, request).await;
                request.judge(&it.name, it.consensus_key, answer)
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
    ) -> Result<ErasureConfirmation, String> {
        let is_me = self.signer.voter.read().as_ref().is_some_and(|it| it.key.public() == key);
        let answer = if is_me {
            self.signer.confirm_erasure(request).await?
        } else {
            let connections =
                self.connections.read().clone().ok_or("this node has no connections")?;
            let asked =
                connections.ask(peer, ReadRequest::Erasure(request).encode(), ANSWER_WITHIN);
            asked.await.map_err(|error| match error {
                AskError::Declined { reason, .. } => format!("{reason:.300}"),
                AskError::Disconnected(_) => "it is not connected".to_owned(),
                AskError::Silent(_) => "it does not answer".to_owned(),
            })?
        };
        serde_json::from_slice(&answer).map_err(|_| "its answer is malformed".to_owned())
    }
}

impl ReadSigner {
    pub(super) async fn confirm_erasure(
        &self,
        request: ConfirmationRequest,
    ) -> Result<Bytes, String> {
        let voter = self.voter.read().clone().ok_or("it lacks its consensus key")?;
        let time_ms = unix_ms();
        let height = self.eraser.carried_out(&request).await?;
        let confirmation = request.confirm(height, time_ms, &voter.key);
        Ok(serde_json::to_vec(&confirmation).expect("it has plain fields").into())
    }
}
