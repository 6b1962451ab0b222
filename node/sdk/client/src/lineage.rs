//! What was made from an asset, what it was made from, and the recall of a lot with all that was made from it.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use cairn_api_types::{
    AssetNow,
    registers::{Relative, recall_in_reason},
};
use cairn_ledger::register::REASON;

use crate::{
    BATCH_MAX, Client, Error, FreezeTarget, Pages, PaymentError, Query, Result, Sent, Shards,
    SigningKey, TransactionId,
    writes::{Change, RequestEnd, Step, WriteRequest},
};

/// How often a recall looks for parts that were made while it froze the others.
const ROUNDS_MAX: usize = 10;

/// The descendants of a recalled asset, after [`Client::recall`] or [`Client::end_recall`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Recall {
    /// Those that are frozen.
    pub frozen: Vec<TransactionId>,
    /// After a recall, those that still have shares, and that these keys may not freeze. Their owners can sell them.
    pub unreached: Vec<TransactionId>,
    /// The freezes, or their ends, that this call has committed.
    pub sent: Vec<Sent>,
}

/// A recall, or the end of one.
#[derive(Clone, Copy, Debug)]
pub struct RecallRequest<'a> {
    /// `false` ends a recall.
    pub frozen: bool,
    /// The reason, which is published.
    pub reason: &'a str,
    /// The keys of the authority.
    pub keys: &'a [Arc<SigningKey>],
    /// As in [`WriteRequest::end`].
    pub end: Option<&'a RequestEnd>,
}

type Assets = HashSet<TransactionId>;

/// For each asset, its parents or its children.
type Edges = HashMap<TransactionId, Vec<TransactionId>>;

/// The assets that the end of a recall has read.
#[derive(Default)]
struct Lineage {
    parents: Edges,
    /// Those that keep their descendants frozen.
    stopping: Vec<TransactionId>,
}

#[derive(Clone, Copy)]
enum Direction {
    Descendants,
    Ancestors,
}

impl Client {
    /// All that was made from an asset on this ledger, with the present holders.
    pub fn descendants(&self, asset: &TransactionId, query: Query) -> Pages<Relative> {
        self.pages_of_asset(asset, "descendants", query)
    }

    /// All that an asset was made from on this ledger, the newest first.
    pub fn ancestors(&self, asset: &TransactionId, query: Query) -> Pages<Relative> {
        self.pages_of_asset(asset, "ancestors", query)
    }

    /// All current [`Client::descendants`]. With shards it has those of all, and names each asset by its id at home.
    pub fn all_descendants(&self, asset: &TransactionId) -> Result<Vec<Relative>> {
        self.whole_lineage(asset, Direction::Descendants)
    }

    /// The same for [`Client::ancestors`].
    pub fn all_ancestors(&self, asset: &TransactionId) -> Result<Vec<Relative>> {
        self.whole_lineage(asset, Direction::Ancestors)
    }

    /// Freezes an asset and all that was made from it, on all shards, with the keys of the authority. Look at
    /// [`Recall::unreached`]. After an error, the same call completes the recall.
    pub fn recall(
        &self,
        asset: &TransactionId,
        reason: &str,
        keys: &[Arc<SigningKey>],
    ) -> Result<Recall> {
        self.change_with_descendants(
            asset,
            &RecallRequest { frozen: true, reason, keys, end: None },
        )
    }

    /// Ends the freeze of an asset, and those of a recall on its descendants. One stays frozen if it was frozen by
    /// itself, or was also made from another asset that is frozen or withdrawn.
    pub fn end_recall(
        &self,
        asset: &TransactionId,
        reason: &str,
        keys: &[Arc<SigningKey>],
    ) -> Result<Recall> {
        self.check_recall_can_end(asset)?;
        let request = RecallRequest { frozen: false, reason, keys, end: None };
        self.change_with_descendants(asset, &request)
    }

    /// Fails if the asset was made from a frozen one, whose recall may rely on this freeze.
    #[doc(hidden)]
    pub fn check_recall_can_end(&self, asset: &TransactionId) -> Result<()> {
        let ancestors = self.all_ancestors(asset)?;
        match ancestors.iter().find(|ancestor| ancestor.state.frozen_by.is_some()) {
            Some(frozen) => Err(crate::TermsError::FrozenAncestor(frozen.asset.id).into()),
            None => Ok(()),
        }
    }

    /// [`Client::recall`] or [`Client::end_recall`], for an asset that has its new state already. It adds what it commits
    /// to `sent`, also before an error, and leaves [`Recall::sent`] empty.
    #[doc(hidden)]
    pub fn change_descendants(
        &self,
        asset: &TransactionId,
        request: &RecallRequest<'_>,
        sent: &mut Vec<Sent>,
    ) -> Result<Recall> {
        let ledgers = self.shards().map_or_else(|| vec![self.clone()], |it| it.all().to_vec());
        for ledger in ledgers {
            // After an upgrade, a note in the reason no longer marks a recall. So no remembered status will do.
            if !ledger.has_recalls()? {
                ledger.current_status()?;
            }
        }
        if request.frozen {
            self.freeze_descendants(asset, request, sent)
        } else {
            self.unfreeze_descendants(asset, request, sent)
        }
    }

    fn change_with_descendants(
        &self,
        asset: &TransactionId,
        request: &RecallRequest<'_>,
    ) -> Result<Recall> {
        let mut sent = Vec::new();
        self.write_freezes(&[*asset], request, None, &mut sent)?;
        let recall = self.change_descendants(asset, request, &mut sent)?;
        Ok(Recall { sent, ..recall })
    }

    fn freeze_descendants(
        &self,
        asset: &TransactionId,
        request: &RecallRequest<'_>,
        sent: &mut Vec<Sent>,
    ) -> Result<Recall> {
        let at_home = |shards: &Shards| shards.id_on(shards.home(asset)?, asset);
        let lot = self.shards().map_or(Ok(*asset), |shards| at_home(&shards))?;
        let mut powers = Powers { client: self, keys: request.keys, of_classes: HashMap::new() };
        for _ in 0..ROUNDS_MAX {
            RequestEnd::check(request.end)?;
            let mut recall = Recall::default();
            let mut due = Vec::new();
            for descendant in self.all_descendants(asset)? {
                let (id, state) = (descendant.asset.id, &descendant.state);
                if state.frozen_by.is_some() && self.is_frozen_on_other_shards(&descendant)? {
                    recall.frozen.push(id);
                } else if powers.may_freeze(&descendant)? {
                    due.push(id);
                } else if !descendant.holders.is_empty() || !descendant.holders_complete {
                    recall.unreached.push(id);
                }
            }
            if due.is_empty() {
                return Ok(recall);
            }
            self.write_freezes(&due, request, Some(lot), sent)?;
        }
        Err(PaymentError::Contended(ROUNDS_MAX).into())
    }

    fn unfreeze_descendants(
        &self,
        asset: &TransactionId,
        request: &RecallRequest<'_>,
        sent: &mut Vec<Sent>,
    ) -> Result<Recall> {
        RequestEnd::check(request.end)?;
        let descendants = self.all_descendants(asset)?;
        let recalled = self.recalled_among(&descendants, request.keys)?;
        let stopped = self.stopped_by_others(&descendants, &recalled)?;
        let mut recall = Recall::default();
        let mut due = Vec::new();
        for Relative { asset, state, .. } in &descendants {
            if recalled.contains(&asset.id) && !stopped.contains(&asset.id) {
                due.push(asset.id);
            } else if state.frozen_by.is_some() {
                recall.frozen.push(asset.id);
            }
        }
        self.write_freezes(&due, request, None, sent)?;
        Ok(recall)
    }

    /// Those that a recall has frozen, and that these keys may unfreeze.
    fn recalled_among(&self, descendants: &[Relative], keys: &[Arc<SigningKey>]) -> Result<Assets> {
        let mut powers = Powers { client: self, keys, of_classes: HashMap::new() };
        let mut frozen = Vec::new();
        for descendant in descendants {
            if let Some(freeze) = descendant.state.frozen_by
                && powers.may_freeze(descendant)?
            {
                frozen.push((descendant.asset.id, freeze));
            }
        }
        let recalled = self.read_each(&frozen, |client, (id, freeze)| -> Result<_> {
            Ok(client.home_of(id)?.is_of_a_recall(id, freeze)?.then_some(*id))
        });
        recalled.into_iter().filter_map(Result::transpose).collect()
    }

    /// Has each recalled asset with an ancestor that is withdrawn, or frozen and not recalled. The state of a part names
    /// only its nearest ancestors, so this walks the whole lineage, once.
    fn stopped_by_others(&self, descendants: &[Relative], recalled: &Assets) -> Result<Assets> {
        let mut lineage = Lineage::default();
        descendants.iter().for_each(|descendant| lineage.add(descendant, recalled));
        let upward = reachable(recalled.iter().copied(), &lineage.parents);
        // The newest first, because its ancestors may include the others.
        let mut seen = Assets::new();
        let parts = descendants.iter().rev().filter(|part| upward.contains(&part.asset.id));
        let mut outside = Vec::from_iter(parts.flat_map(|part| &part.asset.parents).copied());
        outside.retain(|id| !lineage.parents.contains_key(id) && seen.insert(*id));
        let states = self.read_each(&outside, |client, id| client.home_of(id)?.asset_state(id));
        for (id, state) in outside.into_iter().zip(states) {
            if lineage.parents.contains_key(&id) {
                continue;
            }
            let state = state?;
            let is_tainted =
                !state.frozen_parents.is_empty() || !state.withdrawn_parents.is_empty();
            if is_tainted || state.frozen_by.is_some() || state.withdrawn_by.is_some() {
                lineage.stopping.push(id);
            } else if state.parents_unchecked {
                let ancestors = self.all_ancestors(&id)?;
                ancestors.iter().for_each(|ancestor| lineage.add(ancestor, recalled));
                lineage.parents.insert(id, ancestors.iter().map(|it| it.asset.id).collect());
            }
        }
        Ok(lineage.made_from_stopping())
    }

    /// Fails if a freeze finds only that of a recall, which [`Client::end_recall`] would end.
    pub(crate) fn check_outlasts_recalls(
        &self,
        asset: TransactionId,
        freeze: &TransactionId,
    ) -> Result<()> {
        match self.is_of_a_recall(&asset, freeze) {
            Ok(true) => Err(crate::TermsError::Recalled(asset).into()),
            Err(error) if !error.is_pruned() => Err(error),
            _ => Ok(()),
        }
    }

    /// Whether the ledger has the term `recall`.
    pub(crate) fn has_recalls(&self) -> Result<bool> {
        Ok(self.status_with_protocol()?.rules().has_recalls())
    }

    fn is_of_a_recall(&self, asset: &TransactionId, freeze: &TransactionId) -> Result<bool> {
        let transaction = self.transaction(freeze)?;
        if transaction.register_terms().is_some_and(|terms| terms.recall.is_some()) {
            return Ok(true);
        }
        let whole: serde_json::Value =
            serde_json::from_slice(transaction.bytes()).unwrap_or_default();
        let has_note = whole["asset"]["data"][REASON].as_str().and_then(recall_in_reason).is_some();
        // Only the validator knows whether the note is older than the upgrade.
        Ok(has_note && (!self.has_recalls()? || self.asset_state(asset)?.recall.is_some()))
    }

    /// An earlier call may have reached only some shards.
    fn is_frozen_on_other_shards(&self, relative: &Relative) -> Result<bool> {
        let (Some(shards), Some(class)) = (self.shards(), &relative.asset.class) else {
            return Ok(true);
        };
        if self.home_of(&relative.asset.id)?.standing(&relative.asset.id)?.rules.stays_at_home() {
            return Ok(true);
        }
        for shard in shards.all() {
            let subject = crate::Subject::Asset(shards.id_on(shard, &relative.asset.id)?);
            if !shard.freezes(&class.name, subject)?.frozen {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn home_of(&self, asset: &TransactionId) -> Result<Self> {
        self.shards().map_or(Ok(self.clone()), |shards| shards.home(asset).cloned())
    }

    /// The freezes share requests and blocks. It adds those that are committed to `sent`.
    fn write_freezes(
        &self,
        assets: &[TransactionId],
        &RecallRequest { frozen, reason, keys, end }: &RecallRequest<'_>,
        recall: Option<TransactionId>,
        sent: &mut Vec<Sent>,
    ) -> Result<()> {
        let request = |asset: &TransactionId| {
            let (target, reason) = (FreezeTarget::Asset(*asset), reason.to_owned());
            let change = Change::Freeze { target, frozen, reason, recall, otherwise: None };
            let steps = vec![Step { change, signers: keys.to_vec() }];
            WriteRequest { end: end.cloned(), ..WriteRequest::new(steps, None) }
        };
        keys.first().ok_or(PaymentError::NoKey)?;
        for chunk in assets.chunks(BATCH_MAX) {
            RequestEnd::check(end)?;
            let requests = chunk.iter().map(request).collect();
            let outcomes = match self.shards() {
                Some(shards) => shards.write_each(requests),
                None => self.write_each(requests),
            };
            sent.extend(outcomes.iter().flatten().flatten());
            outcomes.into_iter().try_for_each(|outcome| outcome.map(drop))?;
        }
        Ok(())
    }

    fn whole_lineage(&self, asset: &TransactionId, direction: Direction) -> Result<Vec<Relative>> {
        match self.shards() {
            Some(shards) => shards.lineage(asset, direction),
            None => {
                self.check_no_other_shards().and_then(|()| self.current_lineage(asset, direction))
            }
        }
    }

    fn current_lineage(
        &self,
        asset: &TransactionId,
        direction: Direction,
    ) -> Result<Vec<Relative>> {
        let height = self.current_height()?;
        let query = Query::new().page_size(1000);
        let pages = match direction {
            Direction::Descendants => self.descendants(asset, query),
            Direction::Ancestors => self.ancestors(asset, query),
        };
        pages.at_least(height).items().collect()
    }
}

impl Lineage {
    fn add(&mut self, Relative { asset, state, .. }: &Relative, recalled: &Assets) {
        self.parents.insert(asset.id, asset.parents.clone());
        if state.withdrawn_by.is_some()
            || state.frozen_by.is_some() && !recalled.contains(&asset.id)
        {
            self.stopping.push(asset.id);
        }
    }

    fn made_from_stopping(&self) -> Assets {
        let mut children = Edges::new();
        for (child, parents) in &self.parents {
            parents.iter().for_each(|parent| children.entry(*parent).or_default().push(*child));
        }
        let first = self.stopping.iter().filter_map(|id| children.get(id)).flatten().copied();
        reachable(first, &children)
    }
}

/// These assets, and all to which edges lead from them.
fn reachable(first: impl Iterator<Item = TransactionId>, edges: &Edges) -> Assets {
    let mut found = Assets::new();
    let mut pending = Vec::from_iter(first);
    while let Some(id) = pending.pop() {
        if found.insert(id) {
            pending.extend(edges.get(&id).into_iter().flatten());
        }
    }
    found
}

/// Whether some keys may freeze the assets of each version of a class.
struct Powers<'a> {
    client: &'a Client,
    keys: &'a [Arc<SigningKey>],
    of_classes: HashMap<(String, u32), bool>,
}

impl Powers<'_> {
    fn may_freeze(&mut self, relative: &Relative) -> Result<bool> {
        let Some(class) = &relative.asset.class else { return Ok(false) };
        let version = (class.name.clone(), class.version);
        if let Some(known) = self.of_classes.get(&version) {
            return Ok(*known);
        }
        let id = &relative.asset.id;
        let authority = self.client.home_of(id)?.standing(id)?.authority;
        let may_freeze = authority.is_some_and(|authority| {
            let signs = |key: &&_| self.keys.iter().any(|own| own.public() == **key);
            authority.may.contains(&crate::Power::Freeze)
                && authority.keys.iter().filter(signs).count() >= authority.needed()
        });
        self.of_classes.insert(version, may_freeze);
        Ok(may_freeze)
    }
}

impl Shards {
    /// A shard knows only its own splits, and a voucher's parents stay at its home. So the walk continues elsewhere from
    /// each asset that it finds.
    fn lineage(&self, root: &TransactionId, direction: Direction) -> Result<Vec<Relative>> {
        let at_home = |id: &TransactionId| self.id_on(self.home(id)?, id);
        let root = at_home(root)?;
        let mut found = Vec::<Relative>::new();
        let mut seen = HashSet::from([root]);
        // Each with the shard that has walked on from it already.
        let mut pending = vec![(root, None)];
        while let Some((asset, walked_on)) = pending.pop() {
            let home = self.home(&asset)?.index();
            for shard in self.all().iter().filter(|shard| Some(shard.index()) != walked_on) {
                if matches!(direction, Direction::Ancestors) && shard.index() != home {
                    continue;
                }
                let relatives = match shard.current_lineage(&self.id_on(shard, &asset)?, direction)
                {
                    Err(Error::NotFound(_)) if shard.index() != home => continue,
                    relatives => relatives.map_err(|error| shard.needed(error))?,
                };
                for relative in relatives {
                    let id = at_home(&relative.asset.id)?;
                    if seen.insert(id) {
                        pending.push((id, Some(shard.index())));
                        found.push(self.completed(relative, id, shard)?);
                    }
                }
            }
        }
        Ok(found)
    }

    /// A relative that a shard has listed, as its home has it, with its holders on all shards.
    fn completed(
        &self,
        mut relative: Relative,
        id: TransactionId,
        lister: &Client,
    ) -> Result<Relative> {
        let home = self.home(&id)?;
        for shard in self.all().iter().filter(|shard| shard.index() != lister.index()) {
            let path = format!("/api/v2/assets/{}", self.id_on(shard, &id)?);
            let answer =
                shard.read(&path, Query::new().parameter("holders", 100), shard.seen_height());
            let answer = answer.map_err(|error| shard.needed(error))?;
            if answer.status == 404 {
                continue;
            }
            let AssetNow { asset, holders, holders_complete, .. } = answer.json()?;
            relative.holders.extend(holders);
            relative.holders_complete &= holders_complete;
            // Only the shard that has listed it names those who have retired shares.
            relative.more_used_by = true;
            if shard.index() == home.index() {
                relative.asset = crate::api::Asset { state: None, status: None, ..asset };
                relative.state = shard.asset_state(&id)?;
                relative.status = relative.state.status(cairn_base::clock::unix_ms());
            }
        }
        for parent in &mut relative.asset.parents {
            *parent = self.id_on(self.home(parent)?, parent)?;
        }
        Ok(relative)
    }
}
