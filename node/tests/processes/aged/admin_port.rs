//! Stands in for a validator's admin port, from which `cairn backup create` takes the generated blocks.

use std::sync::Arc;

use axum::response::IntoResponse;
use cairn_ledger::{block::Block, encoding::Writer, erasure::ErasureSet, genesis::Genesis};
use parking_lot::Mutex;

use crate::mock::MockServer;

pub(super) struct AdminStandIn {
    server: MockServer,
    /// From the last block of the backup on.
    blocks: Arc<Mutex<Vec<Block>>>,
}

impl AdminStandIn {
    pub(super) fn start(genesis: Arc<Genesis>) -> Self {
        let blocks = Arc::<Mutex<Vec<Block>>>::default();
        let served = Arc::clone(&blocks);
        let server = MockServer::start(move |path| {
            let blocks = served.lock();
            let body = match path.strip_prefix("/blocks?from=") {
                Some(first) => records(&blocks, first.parse().unwrap(), &genesis),
                None => genesis.to_json().into_bytes(),
            };
            let height = blocks.last().map_or(0, |it| it.header.height.0);
            ([("cairn-height", height.to_string())], body).into_response()
        });
        Self { server, blocks }
    }

    pub(super) fn url(&self) -> &str {
        &self.server.url
    }

    /// Adds a block, and applies its erasures to the `reach` blocks before it, as a validator does.
    pub(super) fn add(&self, block: Block, reach: usize) {
        let mut blocks = self.blocks.lock();
        let mut erasures = ErasureSet::default();
        erasures.add(block.erasures());
        for earlier in blocks.iter_mut().rev().take(reach) {
            erasures.apply(earlier);
        }
        blocks.push(block);
    }

    /// Keeps only the last block, with which the next run compares the backup.
    pub(super) fn drop_backed_up(&self) {
        let mut blocks = self.blocks.lock();
        let last = blocks.len() - 1;
        blocks.drain(..last);
    }
}

fn records(blocks: &[Block], first: u64, genesis: &Genesis) -> Vec<u8> {
    let mut records = Writer::default();
    for block in blocks.iter().filter(|it| it.header.height.0 >= first) {
        let (chain, certificate) = block.encode_apart(genesis.validators().len());
        records.bytes(&chain).bytes(&certificate);
    }
    records.finish()
}
