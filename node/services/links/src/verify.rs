//! Checks a page of notices against the link. Nothing else of a page leads to a transaction.

use std::{collections::BTreeMap, time::Duration};

use cairn_api_types::links::NoticePage;
use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    block::BlockReference,
    ids::Height,
    link::{Certified, Link, LinkProof},
    validator_set::ValidatorSet,
};

use crate::CarryError;

const HEADERS_MAX: usize = 64;

/// After this time the link follows a doubtful change.
const DOUBT: Duration = Duration::from_secs(15);

/// The last verified headers of the other ledger. A second header at one of their heights proves a fork.
#[derive(Default)]
pub(crate) struct SeenHeaders {
    by_height: BTreeMap<Height, Certified>,
    /// The last block of each source. Only those of a shorter branch have a counterpart on the other one.
    heads: BTreeMap<usize, Certified>,
    /// The block of a change that is not followed yet, and the wait since it was first shown.
    doubted: Option<(Certified, Wait)>,
}

#[derive(Clone, Copy)]
struct Wait {
    since: Stopwatch,
    period: Duration,
}

impl SeenHeaders {
    /// The block that the next node is asked to compare with its own. A random number chooses it, so that no
    /// source hides another.
    pub(crate) fn compared(&self, drawn: usize) -> Option<BlockReference> {
        let head = || self.heads.values().nth(drawn.checked_rem(self.heads.len())?);
        self.doubted.as_ref().map(|(it, _)| it).or_else(head).map(|it| it.header.reference())
    }

    /// Notes the last block of a source, if [`Self::check`] has verified it.
    pub(crate) fn note_head(&mut self, source: usize, link: &Link, page: &NoticePage) {
        let head = page.heads.first().filter(|it| link.is_open() && link.accepts(&it.header));
        self.heads.extend(head.map(|it| (source, it.clone())));
    }

    /// The next proof in a page that advances or freezes the link. Without one, the certificate of each block
    /// that the link accepts is valid. `trusted` are the validators of the link.
    pub(crate) fn check(
        &mut self,
        link: &Link,
        trusted: Option<&ValidatorSet>,
        page: &NoticePage,
    ) -> Result<Option<LinkProof>, CarryError> {
        self.by_height.retain(|_, seen| link.accepts(&seen.header));
        self.heads.retain(|_, seen| link.accepts(&seen.header));
        self.doubted.take_if(|(it, _)| !link.accepts(&it.header));
        let shown = page.heads.iter().chain(page.changes.iter().map(LinkProof::block));
        if let Some(fork) = shown.filter(|it| link.accepts(&it.header)).find_map(|it| self.fork(it))
        {
            return Ok(Some(fork));
        }
        if let Some(proof) = change(link, trusted, &page.changes) {
            return self.doubt(&proof).map(|()| Some(proof));
        }
        let blocks = page.heads.iter().chain(page.evidence.iter().map(|it| &it.block));
        for block in blocks.filter(|it| link.accepts(&it.header)) {
            let height = block.header.height;
            match self.by_height.get(&height) {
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
                _ => drop(self.by_height.insert(height, block.clone())),
            }
            if self.by_height.len() > HEADERS_MAX {
                self.by_height.pop_first();
            }
        }
        Ok(None)
    }

    fn fork(&self, block: &Certified) -> Option<LinkProof> {
        let height = block.header.height;
        let mut compared = self.heads.values().chain(self.doubted.as_ref().map(|(it, _)| it));
        let seen = self.by_height.get(&height).or(compared.find(|it| it.header.height == height))?;
        (seen.header != block.header && block.holds())
            .then(|| LinkProof::Fork(seen.clone(), Box::new(block.clone())))
    }

    /// Validators that sign after their last block have forked, unless they were elected again. A fork can be
    /// proven only until the link has followed the change, so other nodes are asked first.
    fn doubt(&mut self, change: &LinkProof) -> Result<(), CarryError> {
        let LinkProof::Change { block, .. } = change else { return Ok(()) };
        let height = block.header.height;
        let is_overtaken = self.by_height.keys().next_back().is_some_and(|last| *last > height);
        let new_wait = Wait { since: Stopwatch::start(), period: DOUBT };
        let wait = self.doubted.as_ref().map_or(new_wait, |(_, wait)| *wait);
        if !is_overtaken || wait.since.elapsed() >= wait.period {
            return Ok(());
        }
        self.doubted = Some((block.clone(), wait));
        Err(CarryError::Page(format!(
            "its block {height} replaces validators that have signed later blocks"
        )))
    }
}

fn change(link: &Link, trusted: Option<&ValidatorSet>, changes: &[LinkProof]) -> Option<LinkProof> {
    // After a restore, a recovery can have other voters than the link has.
    let by_trusted = changes.iter().filter_map(|proof| {
        let LinkProof::Recovery(block) = proof else { return None };
        Some(LinkProof::Recovery(cairn_moves::known_to(block, trusted?)))
    });
    changes.iter().cloned().chain(by_trusted).find(|it| link.after(it).is_some() && it.holds())
}

/// Checks that the node of a page is on the branch that an open link follows.
pub(crate) fn check_head(link: &Link, page: &NoticePage) -> Result<(), CarryError> {
    let height = page.head().map_or(Height(0), |it| it.height);
    let why = match page.head() {
        _ if !link.is_open() => return Ok(()),
        _ if height < link.height => format!("is before block {} of the link", link.height),
        Some(head) if height > link.height && !link.accepts(head) => {
            "has other validators or recoveries than the link".to_owned()
        }
        Some(_) | None => return Ok(()),
    };
    Err(CarryError::Page(format!(
        "its last block {height} {why}, and no proof leads there: if that ledger was restored, run `cairn link freeze`, `check` and `reopen`"
    )))
}

#[cfg(test)]
mod tests;
