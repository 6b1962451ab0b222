//! The blocks that have to be executed to know the federation.
//!
//! Most changes of the record are proposals, votes and admissions. They change only open elections and
//! observers, so a [`Checkpoint`] of these replaces all such blocks before it. The steps are the blocks that
//! changed more, and the last change of any kind. An election that ended without a result leaves no step.

use cairn_ledger::{block::Header, federation::FederationTip, ids::Height, recovery::is_recovery};

/// The open elections and the observers after a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Checkpoint {
    /// The block, which changed only these.
    pub(super) height: Height,
    /// The last block before it that changed more; 0 if there is none.
    pub(super) base: Height,
    /// In the form of `Federation::encode_elections`.
    pub(super) elections: Vec<u8>,
}

/// A block that changed the federation.
#[derive(Clone, Debug)]
pub(super) struct Step {
    pub(super) height: Height,
    /// `None` if no block changed the federation since the step before.
    pub(crate) before: Option<Checkpoint>,
    /// Whether it changed more than a checkpoint has.
    lasts: bool,
}

/// The steps, oldest first. All but the last one last.
#[derive(Clone, Debug, Default)]
pub(super) struct Steps(Vec<Step>);

impl Steps {
    /// Adds a block, unless it is the last step already. Returns the step that it replaces.
    pub(super) fn add(
        &mut self,
        header: &Header,
        before: &FederationTip,
        after: &FederationTip,
    ) -> Option<Step> {
        if self.0.last().is_some_and(|last| last.height == header.height) {
            return None;
        }
        let replaced = self.0.pop_if(|last| !last.lasts);
        let base = self.0.last().map_or(Height(0), |last| last.height);
        let checkpoint = (before.changed() > base).then(|| Checkpoint {
            height: before.changed(),
            base,
            elections: before.record().encode_elections(),
        });
        let lasts =
            is_recovery(header) || !before.record().differs_only_in_elections(after.record());
        self.0.push(Step { height: header.height, before: checkpoint, lasts });
        replaced
    }

    pub(crate) fn all(&self) -> &[Step] {
        &self.0
    }

    /// The first step after a height.
    pub(crate) fn after(&self, height: Height) -> Option<&Step> {
        self.0.get(self.0.partition_point(|step| step.height <= height))
    }
}
