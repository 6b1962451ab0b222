//! Answers a request for notices.

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
    time::Duration,
};

use cairn_api_types::links::{KnownClasses, KnownReplacements, NoticePage, NoticeRequest};
use cairn_base::clock::{Stopwatch, unix_ms};
use cairn_ledger::{
    block::Lineage,
    ids::{Hash, Height, OutputReference, TransactionId},
    link::{Certified, Evidence, LinkProof, Move, Notice},
    registry::{class_key, policy_key},
    signers::{Replacement, replacement_key},
};
use cairn_store::{Located, StoreError};
use tokio::time::timeout;

use crate::{Linker, evidence::weight, index::Topic, restate::Restatement};

/// Each of the four parts of a page has at most so many blocks, so that none displaces another.
const PART_BLOCKS_MAX: usize = NoticePage::BLOCKS_MAX / 4;

/// A part ends with the block that gives it so many notices of moves, or classes of that [`weight`].
const PART_NOTICES_MAX: usize = 1024;

/// Maximum number of classes and policies that one request gets.
const TEXTS_MAX: usize = 128;

/// Maximum number of blocks that are read for `from`.
const READ_BLOCKS_MAX: usize = 256;

impl Linker {
    /// The proofs that a request selects. With `from` it waits for one, for at most `wait`.
    ///
    /// # Errors
    /// When the state or a block from `from` on cannot be read.
    pub async fn notices(
        self: &Arc<Self>,
        mut request: NoticeRequest,
        wait: Duration,
    ) -> Result<NoticePage, StoreError> {
        let since = Stopwatch::start();
        loop {
            let scanned = self.scanned_now().await;
            let asked = request.clone();
            let (page, unproven) =
                self.blocking(move |it| PageBuilder::build(it, &asked, scanned)).await?;
            self.restate(unproven);
            let is_empty = page.changes.is_empty() && page.evidence.is_empty();
            if request.from.is_none()
                || !is_empty
                || page.next <= scanned
                || since.elapsed() >= wait
            {
                return Ok(page);
            }
            let mut from = page.next;
            let _ =
                timeout(wait.saturating_sub(since.elapsed()), self.pass_plain_blocks(&mut from))
                    .await;
            let NoticeRequest { to, height, recoveries, .. } = request;
            request =
                NoticeRequest { to, height, recoveries, from: Some(from), ..Default::default() };
        }
    }

    /// Advances to the next block that may have notices, and waits for it.
    async fn pass_plain_blocks(&self, from: &mut Height) {
        let mut scanned = self.scanned.subscribe();
        while scanned.wait_for(|it| it >= from).await.is_ok()
            && self.evidence.lock().is_without_notices(*from)
        {
            *from = from.next();
        }
    }

    pub(crate) fn height_of(&self, id: &TransactionId) -> Result<Option<Height>, StoreError> {
        Ok(match self.node.store.locate(id)? {
            Some(Located::Committed(place)) => Some(place.height),
            Some(Located::Refused(_)) | None => None,
        })
    }

    fn certified(&self, height: Height) -> Result<Certified, StoreError> {
        let block = self.node.query.block_to_copy(height)?;
        Ok(Certified::of(&block, &*self.voters_of(&block.header)?))
    }
}

struct PageBuilder<'a> {
    linker: &'a Linker,
    request: &'a NoticeRequest,
    scanned: Height,
    /// No block up to this one proves anything to any link: it is pruned, or has former validators.
    void_to: Height,
    /// The topics of the part that is being built, by the block that proves them.
    wanted: BTreeMap<Height, HashSet<Topic>>,
    page: NoticePage,
    unproven: Vec<Restatement>,
}

impl<'a> PageBuilder<'a> {
    fn build(
        linker: &'a Linker,
        request: &'a NoticeRequest,
        scanned: Height,
    ) -> Result<(NoticePage, Vec<Restatement>), StoreError> {
        let link = linker.link_to(request.to)?;
        let is_linked = link.as_ref().is_some_and(|it| it.is_open());
        let page = NoticePage {
            chain: linker.chain,
            next: scanned.next(),
            is_linked,
            ..Default::default()
        };
        let void_to = linker.node.store.pruned_to();
        let wanted = BTreeMap::new();
        let mut builder =
            Self { linker, request, scanned, void_to, wanted, page, unproven: Vec::new() };
        builder.add_changes()?;
        request.classes.iter().try_for_each(|known| builder.add_classes(known))?;
        builder.add_named()?;
        request.open_for_ms.iter().try_for_each(|age_ms| builder.add_open(*age_ms))?;
        match request.from {
            Some(from) => {
                let is_shard = link.as_ref().is_some_and(|it| it.shard);
                builder.add_from(from.max(Height(1)), is_shard)?;
            }
            None => builder.add_heads()?,
        }
        let Self { mut page, mut unproven, .. } = builder;
        page.evidence.sort_by_key(|it| it.block.header.height);
        // A node that lags cannot know whether a later block has the proof.
        unproven.retain(|_| link.is_some() && request.height <= scanned);
        Ok((page, unproven))
    }

    /// A recovery is followed by the proof of the validators after it, which only a new link needs.
    fn add_changes(&mut self) -> Result<(), StoreError> {
        let history = self.linker.node.query.history();
        let own = Lineage::of(&history.epoch().set, history.tip().recoveries());
        let knows_recoveries = self.request.recoveries == Some(own.recoveries);
        for change in history.changes_between(Height(0), Height(u64::MAX)) {
            let height = change.height();
            let is_recovery = history.recoveries().contains(&height);
            let next = history.at(height.next());
            if !is_recovery && history.at(height) == next {
                continue;
            }
            self.void_to = self.void_to.max(height);
            let is_news =
                if is_recovery { !knows_recoveries } else { height > self.request.height };
            if is_news && self.page.changes.len() + 2 <= NoticePage::BLOCKS_MAX {
                let block = self.linker.certified(height)?;
                let validators = Lineage::of(next, &[]).voters;
                self.page.changes.extend(is_recovery.then(|| LinkProof::Recovery(block.clone())));
                self.page.changes.push(LinkProof::Change {
                    block,
                    validators,
                    rest: change.rest(),
                });
            }
        }
        Ok(())
    }

    fn add_heads(&mut self) -> Result<(), StoreError> {
        let differing = self.request.compare.filter(|other| {
            matches!(self.linker.node.store.header(other.height), Ok(Some(own)) if own.id() != other.block_id)
        });
        for height in
            [self.scanned].into_iter().chain(differing.map(|it| it.height)).filter(|it| it.0 > 0)
        {
            self.page.heads.push(self.linker.certified(height)?);
        }
        let next = self.linker.node.query.validators_at(self.scanned.next());
        let are_new = self.page.heads.first().is_none_or(|it| it.voters != *next);
        self.page.validators = are_new.then(|| Arc::unwrap_or_clone(next));
        Ok(())
    }

    /// Only a shard gets replacements. Another ledger has no use for them, and its program may not know them.
    fn add_from(&mut self, from: Height, is_shard: bool) -> Result<(), StoreError> {
        let to = self.request.to;
        let mut blocks = 0;
        let mut notices = 0;
        self.page.next = from;
        for height in (from.0..=self.scanned.0).map(Height).take(READ_BLOCKS_MAX) {
            let added = self.add_block(height, |it| {
                it.audience().is_none_or(|chain| chain == to)
                    && (is_shard || !matches!(it, Notice::Replaced(_)))
            })?;
            (blocks, notices) = (blocks + added.min(1), notices + added);
            self.page.next = height.next();
            if blocks == PART_BLOCKS_MAX || notices >= PART_NOTICES_MAX {
                break;
            }
        }
        Ok(())
    }

    /// Returns the [`weight`] of the notices that it has added.
    fn add_block(
        &mut self,
        height: Height,
        is_wanted: impl Fn(&Notice) -> bool,
    ) -> Result<usize, StoreError> {
        let Some(all) = self.linker.evidence_at(height)? else { return Ok(0) };
        // Anybody can fill a block with copies of one notice, which would exceed the size of a page.
        let mut seen = HashSet::new();
        let wanted = all.notices.iter().filter(|it| is_wanted(&it.notice));
        let notices: Vec<_> =
            wanted.filter(|it| seen.insert(it.notice.encode())).cloned().collect();
        let count = weight(&notices);
        self.page
            .evidence
            .extend((count > 0).then(|| Evidence { block: all.block.clone(), notices }));
        Ok(count)
    }

    fn end_part(&mut self) {
        for (height, topics) in std::mem::take(&mut self.wanted) {
            // A block that cannot be read holds up no other. Another node has it.
            let _ =
                self.add_block(height, |it| Topic::of(it).is_some_and(|it| topics.contains(&it)));
        }
    }

    fn add_named(&mut self) -> Result<(), StoreError> {
        let NoticeRequest { about, moves, .. } = self.request;
        about.iter().try_for_each(|id| self.want_move(*id, None))?;
        moves.iter().try_for_each(|record| self.want_move(record.id(), Some(record)))?;
        self.end_part();
        Ok(())
    }

    fn add_open(&mut self, age_ms: u64) -> Result<(), StoreError> {
        let (index, now_ms) = (self.linker.index.lock(), unix_ms());
        let due = index.open_to(self.request.to).filter(|(_, it)| {
            it.height >= self.request.open_from && now_ms.abs_diff(it.time_ms) >= age_ms
        });
        let mut due: Vec<_> = due.map(|(id, it)| (it.height, *id)).collect();
        drop(index);
        due.sort_unstable();
        let mut count = 0;
        for of_block in due.chunk_by(|one, other| one.0 == other.0) {
            if count >= PART_NOTICES_MAX || self.wanted.len() >= PART_BLOCKS_MAX {
                self.page.next_open = of_block[0].0;
                break;
            }
            of_block.iter().try_for_each(|(_, id)| self.want_move(*id, None))?;
            count += of_block.len();
        }
        self.end_part();
        Ok(())
    }

    fn want_move(&mut self, id: Hash, record: Option<&Move>) -> Result<(), StoreError> {
        let linker = self.linker;
        let topic = Topic::Move(id);
        let state = linker.in_registry(|registry, view| registry.move_state(view, id))?;
        let kind: fn(Move) -> Notice = match (state.lock, state.arrival) {
            (Some(_), _) if state.is_open() => Notice::Locked,
            (Some(_), _) => return Ok(()),
            (None, Some(_)) => Notice::Arrived,
            // This counts only if a block has announced it.
            (None, None) => Notice::Expired,
        };
        self.want(topic, state.lock.or(state.arrival), |stated_at| {
            let open = || Some(linker.index.lock().open.get(&id)?.record.clone());
            let stated = || {
                let evidence = linker.evidence_at(stated_at).ok()??;
                evidence
                    .notices
                    .iter()
                    .filter_map(|it| it.notice.record())
                    .find(|it| it.id() == id)
                    .cloned()
            };
            record.cloned().or_else(open).or_else(stated).map(kind)
        })
    }

    fn add_classes(&mut self, known: &KnownClasses) -> Result<(), StoreError> {
        let linker = self.linker;
        // A class in a block that was pruned before the first link is found once the other shard names it.
        let unlisted =
            known.versions.keys().filter(|it| !linker.index.lock().classes.contains_key(*it));
        for name in unlisted.take(TEXTS_MAX) {
            let version = linker.in_registry(|registry, view| registry.version(view, name))?;
            if version > 0 {
                linker.index.lock().add_class(name.clone(), version);
            }
        }
        let policy = linker.in_registry(|registry, view| registry.policy(view).number)?;
        let policies: Vec<_> =
            (known.policy..policy).map(|it| policy_key(it + 1)).take(TEXTS_MAX).collect();
        let index = linker.index.lock();
        let classes = index.classes.iter().flat_map(|(name, current)| {
            (known.versions.get(name).copied().unwrap_or(0)..*current)
                .map(|it| class_key(name, it + 1))
        });
        let classes: Vec<_> = classes.take(TEXTS_MAX - policies.len()).collect();
        self.page.has_all_classes =
            classes.is_empty() && policies.is_empty() && index.unread.is_empty();
        drop(index);
        policies.into_iter().try_for_each(|key| self.want_text(key, Notice::Policy))?;
        classes.into_iter().try_for_each(|key| self.want_text(key, Notice::Class))?;
        known.replacements.iter().try_for_each(|known| self.add_replacements(known))?;
        self.end_part();
        Ok(())
    }

    fn add_replacements(&mut self, known: &KnownReplacements) -> Result<(), StoreError> {
        let linker = self.linker;
        let listed = linker.index.lock().replaced_after(known.after);
        self.page.has_all_classes &= listed.as_ref().is_some_and(Vec::is_empty);
        self.page.replaced = listed.unwrap_or_default();
        for key in known.lacking.iter().take(KnownReplacements::KEYS_MAX) {
            let entry = replacement_key(key);
            let (statement, successor) =
                linker.in_registry(|it, view| (it.get(view, entry), it.successor(view, key)))?;
            let notice = successor.map(|it| Notice::Replaced(Replacement::new(*key, it)));
            self.want(Topic::Text(entry), statement, |_| notice)?;
        }
        Ok(())
    }

    fn want_text(
        &mut self,
        key: OutputReference,
        kind: fn(Vec<u8>) -> Notice,
    ) -> Result<(), StoreError> {
        let linker = self.linker;
        let declaration = linker.in_registry(|registry, view| registry.get(view, key))?;
        self.want(Topic::Text(key), declaration, |_| {
            linker.in_registry(|registry, view| registry.text(view, key)).ok()?.map(kind)
        })
    }

    /// Chooses the last block that states a topic. If that proves nothing any more, `notice` gives the fact.
    ///
    /// A full part keeps the topics that were wanted first: the next version of a class can be in its latest block.
    fn want(
        &mut self,
        topic: Topic,
        first: Option<TransactionId>,
        notice: impl FnOnce(Height) -> Option<Notice>,
    ) -> Result<(), StoreError> {
        let first = first.map(|id| self.linker.height_of(&id)).transpose()?.flatten();
        let Some(last) = first.max(self.linker.index.lock().announced(topic)) else {
            return Ok(());
        };
        if last <= self.void_to.max(self.request.height) {
            let proven_at = (last > self.void_to).then_some(last);
            self.unproven.extend(notice(last).map(|notice| Restatement { notice, proven_at }));
        } else if self.wanted.len() < PART_BLOCKS_MAX || self.wanted.contains_key(&last) {
            self.wanted.entry(last).or_default().insert(topic);
        }
        Ok(())
    }
}
