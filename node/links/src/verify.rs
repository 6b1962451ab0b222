//! Checks a page of notices against the link. Nothing else of a page leads to a transaction.

use std::collections::BTreeMap;

use cairn_api_types::links::NoticePage;
use cairn_ledger::{
    block::BlockReference,
    ids::Height,
    link::{Certified, Link, LinkProof},
};

use crate::CarryError;

const HEADERS_MAX: usize = 64;

/// The last verified headers of the other ledger. A second header at one of their heights proves a fork.
#[derive(Default)]
pub(crate) struct SeenHeaders(BTreeMap<Height, Certified>);

impl SeenHeaders {
    pub(crate) fn last(&self) -> Option<BlockReference> {
        self.0.values().next_back().map(|it| it.header.reference())
    }

    /// The next proof in a page that advances or freezes the link. Without one, the certificate of each block
    /// that the link accepts is valid.
    pub(crate) fn check(
        &mut self,
        link: &Link,
        page: &NoticePage,
    ) -> Result<Option<LinkProof>, CarryError> {
        self.0.retain(|_, seen| link.accepts(&seen.header));
        if let Some(proof) = self.change(link, &page.changes) {
            return Ok(Some(proof));
        }
        let blocks = page.heads.iter().chain(page.evidence.iter().map(|it| &it.block));
        for block in blocks.filter(|it| link.accepts(&it.header)) {
            let height = block.header.height;
            match self.0.get(&height) {
                Some(seen) if seen == block => {}
                _ if height == Height(u64::MAX) => {
                    return Err(CarryError::Page(format!("no chain reaches its block {height}")));
                }
                _ if !block.holds() => {
                    return Err(CarryError::Page(format!(
                        "its certificate of block {height} is false"
                    )));
                }
                Some(seen) if seen.header != block.header => {
                    return Ok(Some(LinkProof::Fork(seen.clone(), Box::new(block.clone()))));
                }
                _ => drop(self.0.insert(height, block.clone())),
            }
            if self.0.len() > HEADERS_MAX {
                self.0.pop_first();
            }
        }
        Ok(None)
    }

    fn change(&self, link: &Link, changes: &[LinkProof]) -> Option<LinkProof> {
        // After a restore, a recovery can have other voters than the link has.
        let by_trusted = changes.iter().filter_map(|proof| match (proof, self.0.values().next()) {
            (LinkProof::Recovery(block), Some(seen)) => {
                Some(LinkProof::Recovery(cairn_moves::known_to(block, &seen.voters)))
            }
            _ => None,
        });
        changes.iter().cloned().chain(by_trusted).find(|it| link.after(it).is_some() && it.holds())
    }
}
