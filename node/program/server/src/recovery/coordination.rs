//! Makes a recovery document from the reports of all validators, and takes an approved one to its
//! certificate. Any validator can do that. None trusts the one that does.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    block::Body,
    ids::Height,
    json::Strictness,
    planted,
    recovery::{Document, Terms, next_round},
    transaction,
    vote::is_quorum,
};
use cairn_mesh::Peer;
use futures_util::{StreamExt, future::join_all, stream::FuturesUnordered};
use tokio::task::block_in_place;

use super::{
    ChainRecovery, RecoveryEpoch,
    peers::{Report, Request},
};
use cairn_api::RecoveryRequest;

/// How long storing the block may take.
const STORED_WITHIN: Duration = Duration::from_secs(10);

/// How long validators that have just started get to connect and to copy the last blocks.
const CAUGHT_UP_WITHIN: Duration = Duration::from_secs(8);
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(250);

/// The most blocks that one validator's report adds to a document.
const DISCARDS_MAX: usize = 64;

/// The risk of `--without`, and how to use it.
const LEAVE_OUT: &str = "Every validator is asked, because it may have a later block or go on voting. Start it with this version of the program, and with an empty volume if it lost its own. `--without NAME` leaves out one that is gone for good or lies: blocks that only it has are lost then, acknowledged ones too";

/// The reports of the validators that are not left out.
pub(super) type Reports = Vec<(Peer, Report)>;

impl RecoveryEpoch {
    fn name(&self, peer: Peer) -> &str {
        &self.set.validators()[usize::from(peer)].name
    }

    pub(super) fn is_quorum(&self, peers: impl Iterator<Item = Peer>) -> bool {
        let power = peers.map(|peer| self.set.validators()[usize::from(peer)].power).sum();
        is_quorum(power, self.set.total_power())
    }

    /// The validators whose names are wanted.
    fn peers(&self, is_wanted: impl Fn(&String) -> bool) -> Vec<Peer> {
        let all = (0..).zip(self.set.validators());
        all.filter(|(_, it)| is_wanted(&it.name)).map(|(peer, _)| peer).collect()
    }

    /// The validators that are not left out.
    fn asked(&self, without: &[String]) -> Result<Vec<Peer>, String> {
        let names: Vec<_> = self.set.validators().iter().map(|it| it.name.as_str()).collect();
        if let Some(unknown) = without.iter().find(|name| !names.contains(&name.as_str())) {
            return Err(format!(
                "no validator is named {unknown:?}; there are {}",
                names.join(", ")
            ));
        }
        let asked = self.peers(|name| !without.contains(name));
        if !self.is_quorum(asked.iter().copied()) {
            return Err(format!(
                "without {}, the others have no more than two thirds of the voting power: start a validator with the member key of one of them",
                without.join(", ")
            ));
        }
        Ok(asked)
    }
}

impl ChainRecovery {
    /// Asks every validator that is not left out. All must have the last block of this one.
    pub(super) async fn survey(&self, without: &[String]) -> Result<Reports, String> {
        if !self.query.history().rules().changes_validators() {
            return Err(cairn_ledger::recovery::RecoveryError::Protocol.to_string());
        }
        let since = Stopwatch::start();
        let request = Request::Report { without: without.to_vec() };
        loop {
            // The blocks that this validator copies meanwhile may change the validators.
            let epoch = self.epoch()?;
            let own = &epoch.own()?.name;
            let asked = epoch.asked(without)?;
            self.check_no_quorum(without).map_err(|why| format!("{own}: {why}"))?;
            let answers =
                join_all(asked.iter().map(|peer| self.ask(&epoch, *peer, &request))).await;
            let tip = self.store.tip();
            let mut reports = Reports::new();
            let mut missing = Vec::new();
            let mut stored = Vec::new();
            for (peer, answer) in asked.iter().zip(answers) {
                let name = epoch.name(*peer);
                if let Ok(Report { pruned_to, height, .. }) = &answer {
                    stored.push((name, *pruned_to, *height));
                }
                match answer {
                    Ok(Report { height, .. }) if height != tip.height => {
                        missing
                            .push(format!("{name} has {height} blocks, and {own} {}", tip.height));
                    }
                    Ok(Report { block, .. }) if block != tip.block => {
                        missing.push(format!("{name} has another block {} than {own}", tip.height));
                    }
                    Ok(report) => reports.push((*peer, report)),
                    Err(why) => missing.push(why),
                }
            }
            let ruled_out = self.check_unknown_peers(&epoch);
            if missing.is_empty() && ruled_out.is_ok() {
                return Ok(reports);
            }
            if since.elapsed() > CAUGHT_UP_WITHIN {
                // The missing validators may have been removed in blocks that this one lacks.
                ruled_out.map_err(|why| format!("{own}: {why}"))?;
                missing.extend(pruning_advice(&stored).filter(|_| !planted!(RecoveryHidesPruning)));
                return Err(format!("{}. {LEAVE_OUT}", missing.join("; ")));
            }
            tokio::time::sleep(ASK_AGAIN_AFTER).await;
        }
    }

    /// The document of the next round. Nothing is promised yet.
    pub(super) async fn draft(
        &self,
        reports: &Reports,
        RecoveryRequest { mut without, discard_undecided }: RecoveryRequest,
    ) -> Result<Document, String> {
        let epoch = self.epoch()?;
        let names = |is_meant: fn(&Report) -> bool| {
            let meant = reports.iter().filter(|(_, report)| is_meant(report));
            meant.map(|(peer, _)| epoch.name(*peer)).collect::<Vec<_>>().join(", ")
        };
        if !epoch.is_quorum(reports.iter().filter(|(_, it)| !it.quorum).map(|(peer, _)| *peer)) {
            let names = names(|report| report.quorum);
            return Err(format!(
                "{names}: it sees a quorum: the federation goes on without a recovery"
            ));
        }
        let discards = reports.iter().flat_map(|(_, it)| it.precommitted.iter().take(DISCARDS_MAX));
        let discards: Vec<_> = discards.copied().collect::<BTreeSet<_>>().into_iter().collect();
        if !discards.is_empty() && !discard_undecided {
            return Err(format!(
                "{} precommitted a block {}, which a lost validator may have acknowledged. If a lost volume can come back, start it. Otherwise `cairn federation recover --discard-undecided` gives that block up: its transactions are submitted again, but may get other outcomes, and its receipts are void",
                names(|report| !report.precommitted.is_empty()),
                self.query.height().next()
            ));
        }
        let lost = names(|report| report.lost_blocks);
        if !lost.is_empty() && !discard_undecided {
            return Err(format!(
                "{lost} once stored later blocks than any asked validator has, and they may have been acknowledged. `cairn status` shows how many. Restore them if you can, also from a validator that you have left out. Otherwise `cairn federation recover --discard-undecided` gives them up. If the report is a lie, `--without NAME` leaves out its validator"
            ));
        }
        let round = next_round(reports.iter().map(|(_, report)| report.round));
        let locks = reports.iter().filter_map(|(_, report)| report.lock.as_ref());
        let locks = locks.filter(|lock| block_in_place(|| self.examine(lock).is_ok()));
        let newest = locks.filter(|lock| lock.is_approved()).max_by_key(|lock| lock.proven_round());
        let document = match newest {
            Some(lock) => lock.clone(),
            None => self.new_block(&epoch, reports).await?,
        };
        without.sort();
        without.dedup();
        // Two validators may have named one key.
        document.block().map_err(|_| {
            let names = names(|report| report.registration.is_some());
            format!("two of {names} register the same key, so one of them lies. {LEAVE_OUT}")
        })?;
        Ok(document.on_terms(Terms { round, without, discards }))
    }

    /// A block with new keys for all that cannot sign. If the rules need more new keys, intact validators
    /// register spare ones. The same reports give the same block, whoever asks and however often.
    async fn new_block(
        &self,
        epoch: &RecoveryEpoch,
        reports: &Reports,
    ) -> Result<Document, String> {
        let mut registrations = Body::new();
        let mut intact = Vec::new();
        for (peer, report) in reports {
            match &report.registration {
                Some(text) => registrations.push(self.registration_of(epoch, *peer, text)?),
                None if report.can_sign => intact.push(*peer),
                None => registrations.push(self.spare_of(epoch, *peer).await?),
            }
        }
        let mut intact = intact.into_iter();
        loop {
            registrations.sort();
            let why = match block_in_place(|| self.executor().build_recovery(&registrations)) {
                Ok((block, after)) => return Ok(Document::new(&block, after.set())),
                Err(fault) => fault.to_string(),
            };
            registrations.push(self.spare_of(epoch, intact.next().ok_or(why)?).await?);
        }
    }

    async fn spare_of(&self, epoch: &RecoveryEpoch, peer: Peer) -> Result<Arc<[u8]>, String> {
        let spare: String = self.ask(epoch, peer, &Request::Spare).await?;
        self.registration_of(epoch, peer, &spare)
    }

    /// The transaction, if it gives that validator a new key.
    fn registration_of(
        &self,
        epoch: &RecoveryEpoch,
        peer: Peer,
        text: &str,
    ) -> Result<Arc<[u8]>, String> {
        let name = epoch.name(peer);
        let federation = self.query.history().tip();
        let read = || {
            let parsed =
                transaction::parse(hex::decode(text).ok()?.into(), Strictness::Strict).ok()?;
            let admitted = transaction::admit(vec![parsed]).pop()?.ok()?;
            let has_effect = federation.registers(self.query.height().next(), &admitted);
            (admitted.registration()?.0 == name && has_effect).then(|| Arc::clone(admitted.bytes()))
        };
        read().ok_or_else(|| format!("{name}: its registration of a key is invalid. {LEAVE_OUT}"))
    }

    /// Gets the promises of all validators and the signatures of a quorum, and stores the block.
    pub(super) async fn complete(&self, mut document: Document) -> Result<Height, String> {
        let epoch = self.epoch()?;
        let header = document.block().map_err(|error| error.to_string())?.header;
        let height = header.height;
        let stored = block_in_place(|| self.store.header(height)).map_err(|it| it.to_string())?;
        if stored.as_ref() == Some(&header) {
            return Ok(height);
        }
        if !document.is_certified() {
            let without = block_in_place(|| self.examine(&document))?.without.clone();
            self.collect_approvals(&epoch, &mut document).await?;
            self.collect_signatures(&epoch, &epoch.asked(&without)?, &mut document).await?;
        }
        let block = document.block().map_err(|error| error.to_string())?;
        block_in_place(|| self.executor().check_recovery(&block)).map_err(|it| it.to_string())?;
        epoch.chain.offer_block(block);
        if self.query.reaches(height, STORED_WITHIN).await
            && block_in_place(|| self.store.header(height)).is_ok_and(|it| it == Some(header))
        {
            tracing::warn!(target: "cairn_node::node", height = height.0, "the chain was recovered: it continues with new consensus keys");
            return Ok(height);
        }
        Err("the block was not stored within 10 s: the log of the validator says why".to_owned())
    }

    /// Asks those that have not approved yet. One that waits for its member follows a quorum, so it is
    /// asked again when the others have made one.
    async fn collect_approvals(
        &self,
        epoch: &RecoveryEpoch,
        document: &mut Document,
    ) -> Result<(), String> {
        let mut refusals = Vec::new();
        loop {
            let awaited = document.awaited();
            let had_quorum = document.is_approved();
            let awaited = epoch.peers(|name| awaited.contains(&name.as_str()));
            let request = Request::Approve(document.clone());
            let answers =
                join_all(awaited.iter().map(|peer| self.ask(epoch, *peer, &request))).await;
            refusals.clear();
            for answer in answers {
                match answer {
                    // An answer for another document counts as none.
                    Ok(approved) => drop(document.merge(approved)),
                    Err(why) => refusals.push(why),
                }
            }
            if had_quorum || !document.is_approved() {
                break;
            }
        }
        if document.is_approved() && document.awaited().is_empty() {
            return Ok(());
        }
        Err(format!(
            "{} did not promise to stop voting{}. Apply the document again when all run, or make a new one. {LEAVE_OUT}",
            document.awaited().join(", "),
            reasons(&refusals)
        ))
    }

    async fn collect_signatures(
        &self,
        epoch: &RecoveryEpoch,
        signers: &[Peer],
        document: &mut Document,
    ) -> Result<(), String> {
        let request = Request::Sign(document.clone());
        let mut answers: FuturesUnordered<_> =
            signers.iter().map(|peer| self.ask(epoch, *peer, &request)).collect();
        let mut refusals = Vec::new();
        while let Some(answer) = answers.next().await {
            match answer {
                Ok(signed) => drop(document.merge(signed)),
                Err(why) => refusals.push(why),
            }
            if document.is_certified() {
                return Ok(());
            }
        }
        Err(format!(
            "too few validators signed the block{}. Let more members sign this document, or make a new one: it carries forward what may be complete",
            reasons(&refusals)
        ))
    }
}

fn reasons(refusals: &[String]) -> String {
    if refusals.is_empty() { String::new() } else { format!(" ({})", refusals.join("; ")) }
}

/// The way out if all validators that are ahead have pruned the next block of the one that is furthest behind.
/// `stored` has the name, the last pruned block and the last block of each.
fn pruning_advice(stored: &[(&str, Height, Height)]) -> Option<String> {
    let (behind, _, least) = stored.iter().copied().min_by_key(|it| it.2)?;
    let ahead = stored.iter().copied().filter(|it| it.2 > least);
    let (name, to, _) = ahead.min_by_key(|it| it.1).filter(|it| it.1 > least)?;
    Some(format!(
        "{name} reports that it has pruned up to block {to}, so {behind} needs a snapshot, which validators with more than a third of the voting power must offer. If too few have the chain, stop {behind} and run `cairn backup restore` there, with a backup that has block {to}. Without one, and if you trust {name}, stop both and copy the data directory of {name} to {behind}, without `member.key`, `consensus.key` and `journal`"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_names_pruning_if_all_peers_have_pruned_the_next_block() {
        let advice = |carol| {
            let stored = [("alice", 4, 20), ("bob", 0, 0), ("carol", 0, carol)];
            pruning_advice(&stored.map(|(name, to, last)| (name, Height(to), Height(last))))
        };
        let text = advice(0).unwrap();
        assert!(text.contains("pruned up to block 4, so bob"), "{text}");
        assert!(text.contains("cairn backup restore"), "{text}");
        assert!(text.contains("without `member.key`, `consensus.key`"), "{text}");
        assert_eq!(advice(20), None);
    }
}
