//! The tree over the ids of all blocks up to a position, from which a sink computes digests.

use cairn_ledger::{
    block::{BlockReference, Header},
    digest::Frontier,
    ids::Hash,
};
use serde::{Deserialize, de::DeserializeOwned};

use crate::{Ledger, Position, SinkError, Transport, ledger::request, transport::rejection};

const NO_DIGEST: &str =
    "it has no digest, because digests begin with the first block of protocol 4";

/// The part of a certified digest that opens the state root of its header.
#[derive(Deserialize)]
struct Opening {
    header: String,
    state_hash: Hash,
    path: Vec<Hash>,
}

#[derive(Deserialize)]
struct Inclusion {
    path: Vec<Hash>,
}

impl Ledger {
    /// The tree over the blocks up to a position, which is not the beginning. A certified header commits to it.
    ///
    /// # Errors
    /// If no source proves it, as before the first block of protocol 4.
    pub async fn tree_up_to(&self, position: &Position) -> Result<Frontier, SinkError> {
        let block = BlockReference { height: position.height, block_id: position.block };
        let mut faults = Vec::new();
        for at in self.sources_from(0) {
            let transport = &*self.sources[at].transport;
            match self.tree_from(transport, block).await {
                Ok(tree) => return Ok(tree),
                Err(SinkError::Retry(why)) => faults.push(format!("{}: {why}", transport.name())),
                Err(error) => return Err(error),
            }
        }
        let faults = faults.join("; ");
        Err(SinkError::retry(format!(
            "no source proves the digest of block {}: {faults}",
            block.height
        )))
    }

    /// A node opens only its last header. The path of inclusion leads from that tree to the earlier one.
    async fn tree_from(
        &self,
        transport: &dyn Transport,
        block: BlockReference,
    ) -> Result<Frontier, SinkError> {
        let invalid = || SinkError::retry("its proof is invalid");
        let opening: Opening = get(transport, "/api/v2/digest").await?;
        let header = hex::decode(&opening.header).map_err(|_| invalid())?;
        let header = Header::decode(&header).map_err(|_| invalid())?;
        let latest = Frontier::of_header(&header, opening.state_hash, &opening.path);
        let latest = latest.ok_or_else(invalid)?;
        if header.height < block.height {
            return Err(SinkError::retry("it is behind"));
        }
        if self.position_at(header.height).await?.block != header.id() {
            return Err(SinkError::retry("its last block is not one of the chain"));
        }
        let path =
            format!("/api/v2/digest/inclusion?height={}&size={}", block.height, header.height);
        let inclusion: Inclusion = get(transport, &path).await?;
        latest.up_to(block, &inclusion.path).ok_or_else(invalid)
    }
}

async fn get<T: DeserializeOwned>(transport: &dyn Transport, path: &str) -> Result<T, SinkError> {
    match transport.send(request(path, None)).await.map_err(SinkError::retry)? {
        (200, body) => {
            serde_json::from_slice(&body).map_err(|_| SinkError::retry("its answer is no proof"))
        }
        (404, _) => Err(SinkError::retry(NO_DIGEST)),
        (status, body) => Err(SinkError::Retry(rejection(status, &body))),
    }
}
