//! The connections over which a validator or an observer asks the validators.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_chain::shell::{CertifiedHeader, Request, SnapshotRequest, ask_blocks, decode_blocks};
use cairn_ledger::{block::Block, ids::Height, validator_set::ValidatorSet};
use cairn_mesh::{AskError, Channel, Mesh, Peer};
use cairn_observer::{Upstream, wire};

use super::Ask;

const ANSWER_WITHIN: Duration = Duration::from_secs(20);

pub(crate) enum Links {
    Mesh(Arc<Mesh>),
    Upstream(Arc<Upstream>),
}

impl Links {
    /// The first block that a validator sends for a height. It is not verified.
    pub(super) async fn block(
        &self,
        set: &Arc<ValidatorSet>,
        from: Height,
        peer: Peer,
    ) -> Option<Block> {
        let blocks = match self {
            Self::Mesh(mesh) => ask_blocks(mesh, Arc::clone(set), from, peer).await,
            Self::Upstream(upstream) => {
                let request = wire::Request::Blocks { from, most: 1 };
                let answer = upstream.ask_validator(peer, &request, ANSWER_WITHIN).await.ok()?;
                decode_blocks(&answer, set.founders()).ok()?
            }
        };
        blocks.into_iter().next()
    }

    /// The same for a header, which a validator also has of a pruned change of the federation.
    pub(super) async fn header(
        &self,
        set: &Arc<ValidatorSet>,
        height: Height,
        peer: Peer,
    ) -> Option<CertifiedHeader> {
        let answer = match self {
            Self::Mesh(mesh) => {
                mesh.ask(
                    peer,
                    Channel::Blocks,
                    Request::CertifiedHeader(height).encode(),
                    ANSWER_WITHIN,
                )
                .await
            }
            Self::Upstream(upstream) => {
                upstream
                    .ask_validator(peer, &wire::Request::CertifiedHeader(height), ANSWER_WITHIN)
                    .await
            }
        };
        match answer {
            // Earlier programs send whole blocks only.
            Err(AskError::Declined { .. }) => {
                Some(CertifiedHeader::of(&self.block(set, height, peer).await?))
            }
            answer => CertifiedHeader::decode(&answer.ok()?),
        }
    }

    /// The connections of an observer outlive a join.
    pub(super) async fn stop(&self) {
        if let Self::Mesh(mesh) = self {
            mesh.stop().await;
        }
    }
}

impl Ask for Links {
    fn reachable(&self) -> Vec<Peer> {
        match self {
            Self::Mesh(mesh) => mesh.connected(),
            Self::Upstream(upstream) => upstream.reachable(),
        }
    }

    async fn request(&self, to: Peer, request: SnapshotRequest) -> Result<Bytes, AskError> {
        match self {
            Self::Mesh(mesh) => mesh.request(to, request).await,
            Self::Upstream(upstream) => {
                upstream.ask_validator(to, &wire::Request::Snapshot(request), ANSWER_WITHIN).await
            }
        }
    }
}
