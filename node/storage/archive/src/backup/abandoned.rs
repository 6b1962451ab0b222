//! Finds what a restore takes back: the blocks of a backup after the last one that is restored.

use std::{collections::HashSet, ops::RangeInclusive};

use cairn_ledger::{
    block::Block,
    chain::parse_committed,
    federation::ObserverAction,
    ids::{Height, PublicKey, TransactionId},
    link::LinkState,
    signers::Replacement,
    transaction::Declaration,
};

use super::{
    Blocks,
    certified::CertifiedChain,
    reader::{content, pairs},
};
use crate::{Error, Monitor, monitor::check_interrupt};

/// The blocks that a restore leaves out. Their files match the manifest; their certificates are not checked.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Abandoned {
    /// The number of blocks.
    pub blocks: u64,
    /// The number of them that could not be read. The other fields say nothing about those.
    pub unread: u64,
    /// The number of committed transactions.
    pub transactions: u64,
    /// The erasures.
    pub erasures: Vec<AbandonedErasure>,
    /// The keys of the observers that were revoked.
    pub revoked_observers: Vec<PublicKey>,
    /// The replacements of keys, also those that came from the first shard.
    pub replacements: Vec<Replacement>,
    /// The allowances of restored blocks that were revoked.
    pub revoked_allowances: Vec<TransactionId>,
    /// The transactions that locked shares for another ledger, or paid them out.
    pub moves: Vec<TransactionId>,
    /// The versions of links, each as the name of its link and its state.
    pub links: Vec<(String, LinkState)>,
    /// The versions of classes, each with the name of its class.
    pub classes: Vec<(String, u32)>,
    /// The blocks with an election, a vote, a new key or a change of the observers.
    pub federation_changes: Vec<Height>,
}

/// An erasure in a block that is not restored.
#[derive(Debug, PartialEq, Eq)]
pub struct AbandonedErasure {
    /// Its id.
    pub id: TransactionId,
    /// The transactions that it erased.
    pub targets: Vec<TransactionId>,
}

impl Blocks<'_> {
    /// Reads the later blocks of the backup. A damaged file is no error, because it may be why they are left out.
    pub fn abandoned(&self, monitor: &dyn Monitor) -> Result<Abandoned, Error> {
        let last = self.backup.manifest().height;
        let blocks = last - self.height;
        let mut abandoned = Abandoned { blocks, unread: blocks, ..Abandoned::default() };
        let mut retired = HashSet::new();
        self.each_block(self.height + 1..=last, monitor, |it| abandoned.add(it, &mut retired))?;
        // A revocation looks like the retirement of any single share. Only its statement shows an allowance.
        if !retired.is_empty() {
            self.each_block(1..=self.height, monitor, |block| {
                let committed = parse_committed(block);
                let terms =
                    committed.iter().flatten().filter_map(|it| Some((it.id(), it.terms()?)));
                let revoked = terms.filter(|(id, it)| it.allow.is_some() && retired.contains(id));
                abandoned.revoked_allowances.extend(revoked.map(|(id, _)| id));
            })?;
        }
        Ok(abandoned)
    }

    fn each_block(
        &self,
        heights: RangeInclusive<u64>,
        monitor: &dyn Monitor,
        mut visit: impl FnMut(&Block),
    ) -> Result<(), Error> {
        let place = self.backup.place();
        let chain = CertifiedChain::founded((**self.trusted.genesis()).clone());
        let (mut next, last) = heights.into_inner();
        while next <= last {
            check_interrupt(monitor)?;
            let later = next..=last;
            // The blocks of a file that cannot be read stay counted as unread.
            let _ = self.backup.live.read(place, |now| {
                let file = now.file_with(*later.start()).expect("a live manifest only grows");
                next = file.last + 1;
                let records = content(place, file)?;
                let pairs = (file.first..).zip(pairs(&records)).filter(|it| later.contains(&it.0));
                pairs.flat_map(|(_, pair)| chain.decode(pair)).for_each(|it| visit(&it));
                Ok(())
            });
        }
        Ok(())
    }
}

impl Abandoned {
    /// `retired` gets the assets of which a single share is retired straight from their creation.
    fn add(&mut self, block: &Block, retired: &mut HashSet<TransactionId>) {
        self.unread -= 1;
        let header = &block.header;
        self.federation_changes.extend(header.changes_federation().then_some(header.height));
        let committed = parse_committed(block);
        self.transactions += committed.len() as u64;
        for transaction in committed.iter().flatten() {
            let id = transaction.id();
            let asset = transaction.asset();
            if let ([input], [output]) = (transaction.inputs(), transaction.outputs())
                && transaction.retired().is_some()
                && output.amount == 1
                && input.spends.is_some_and(|spent| spent.transaction == asset)
            {
                retired.insert(asset);
            }
            let is_move = transaction.moved().is_some() || transaction.payout().is_some();
            self.moves.extend(is_move.then_some(id));
            self.replacements
                .extend(transaction.entries().iter().filter_map(Replacement::in_entry));
            match transaction.declaration() {
                Some(Declaration::Erasure(erasure)) => {
                    let targets = erasure.targets.iter().map(|it| it.transaction).collect();
                    self.erasures.push(AbandonedErasure { id, targets });
                }
                Some(Declaration::Observer(change))
                    if !matches!(change.action, ObserverAction::Admit(_)) =>
                {
                    self.revoked_observers.push(change.key);
                }
                Some(Declaration::Class(class)) => {
                    self.classes.push((class.name.clone(), class.version));
                }
                Some(Declaration::Link(link, _) | Declaration::LinkProof(link, _)) => {
                    self.links.push((link.name.clone(), link.state));
                }
                _ => {}
            }
        }
    }
}
