//! Lets the reads for the rows of a page share their calls to TiKV.
//!
//! A *rehearsal* runs these reads in advance, and drops their results. A read that needs TiKV notes what it lacks, and
//! fails. All of that is fetched together, and the failed reads run again. So the number of calls is the depth of the
//! deepest read. The thread keeps what was fetched until its [`ReadScope`] ends, and the real reads find it there. They
//! fetch themselves what a rehearsal has left out, and only they report errors.

use std::{
    cell::RefCell,
    collections::{HashMap, HashSet},
    io,
    marker::PhantomData,
    sync::Arc,
};

use super::{Pager, batch::Caching, extent::Page};
use crate::{
    StoreError, StoreReader,
    tikv::{BlockPart, BlockParts, RemoteBlocks},
};

/// The items whose reads are worth one rehearsal. A longer list is rehearsed in chunks, or its data may not be kept.
pub const REHEARSED_MAX: usize = 1024;
/// The pages that a scope keeps: 16 MiB.
const PAGES_MAX: usize = 1024;
/// Reads that are deeper go on alone.
const ROUNDS_MAX: usize = 24;

thread_local! {
    static KEPT: RefCell<Option<Kept>> = const { RefCell::new(None) };
    static ROUND: RefCell<Option<Round>> = const { RefCell::new(None) };
}

#[derive(Default)]
struct Kept {
    pages: HashMap<Page, Vec<u8>>,
    parts: BlockParts,
}

/// What the reads of one round lack, in their order.
#[derive(Default)]
struct Round {
    pages: Option<(Arc<Pager>, Vec<Page>)>,
    parts: Option<(Arc<RemoteBlocks>, Vec<BlockPart>)>,
    misses: usize,
}

/// While it exists, this thread keeps what its rehearsals fetch. It serves one store. Nested scopes are one.
#[derive(Debug)]
#[must_use = "what was fetched is dropped with the scope"]
pub struct ReadScope {
    is_outermost: bool,
    of_this_thread: PhantomData<*const ()>,
}

impl ReadScope {
    /// Begins a scope on this thread.
    pub fn enter() -> Self {
        let is_outermost = KEPT.with_borrow(Option::is_none);
        if is_outermost {
            KEPT.set(Some(Kept::default()));
        }
        Self { is_outermost, of_this_thread: PhantomData }
    }
}

impl Drop for ReadScope {
    fn drop(&mut self) {
        if self.is_outermost {
            KEPT.set(None);
        }
    }
}

/// Fetches together what `read` needs from TiKV for these items. It does nothing for a store that is not in TiKV.
///
/// `read` may be called several times for an item, or never, and its reads may fail. So it must have no effect.
pub fn rehearse<T, R>(
    store: &dyn StoreReader,
    items: impl IntoIterator<Item = T>,
    mut read: impl FnMut(&T) -> R,
) -> ReadScope {
    let scope = ReadScope::enter();
    if store.pager().is_none() {
        return scope;
    }
    let items = Vec::from_iter(items);
    if is_rehearsing() {
        // The outer rehearsal fetches for this one.
        items.iter().for_each(|item| drop(read(item)));
        return scope;
    }
    let mut pending = Vec::from_iter(&items);
    let mut asked = Asked::default();
    for number in 0..ROUNDS_MAX {
        let round = Round::run(&mut pending, &mut |item| read(item));
        // What an earlier rehearsal has fetched stays, unless this one needs its room.
        if number == 0 && with_kept(|kept| kept.make_room_for(&round)) == Some(true) {
            pending = Vec::from_iter(&items);
            continue;
        }
        if !matches!(asked.fetch(round), Some(true)) {
            break;
        }
    }
    scope
}

/// Whether this thread runs a read whose result is dropped.
pub fn is_rehearsing() -> bool {
    ROUND.with_borrow(Option::is_some)
}

fn with_kept<R>(work: impl FnOnce(&mut Kept) -> R) -> Option<R> {
    KEPT.with_borrow_mut(|kept| kept.as_mut().map(work))
}

impl Kept {
    /// Returns whether it has dropped anything.
    fn make_room_for(&mut self, round: &Round) -> bool {
        let drops_pages = round.pages.is_some() && self.pages.len() > PAGES_MAX / 2;
        if drops_pages {
            self.pages.clear();
        }
        let drops_parts = round.parts.is_some() && self.parts.make_room();
        drops_pages || drops_parts
    }
}

impl Round {
    /// Leaves the items whose reads lack something.
    fn run<T, R>(pending: &mut Vec<T>, read: &mut impl FnMut(&T) -> R) -> Self {
        /// Ends the round also after a panic.
        struct Leave;
        impl Drop for Leave {
            fn drop(&mut self) {
                ROUND.set(None);
            }
        }
        let _leave = Leave;
        ROUND.set(Some(Self::default()));
        let misses = || ROUND.with_borrow(|round| round.as_ref().map(|round| round.misses));
        pending.retain(|item| {
            let before = misses();
            drop(read(item));
            misses() != before
        });
        ROUND.take().unwrap_or_default()
    }

    /// Notes what a read lacks, and fails it, if this thread rehearses.
    fn miss(note: impl FnOnce(&mut Self)) -> Result<(), StoreError> {
        ROUND.with_borrow_mut(|round| {
            let Some(round) = round else { return Ok(()) };
            round.misses += 1;
            note(round);
            Err(StoreError::Unreachable("a read is being rehearsed".to_owned()))
        })
    }
}

/// What a rehearsal has asked TiKV for. It asks for nothing twice.
#[derive(Default)]
struct Asked {
    pages: HashSet<Page>,
    parts: HashSet<BlockPart>,
}

impl Asked {
    /// Returns whether it has asked for anything; `None` if TiKV has failed.
    fn fetch(&mut self, round: Round) -> Option<bool> {
        let mut has_asked = false;
        if let Some((pager, mut pages)) = round.pages {
            pages.retain(|page| self.pages.insert(*page));
            pages.truncate(with_kept(|kept| PAGES_MAX - kept.pages.len())?);
            has_asked |= !pages.is_empty();
            for (page, content) in pages.iter().zip(pager.fetch(&pages, Caching::On).ok()?) {
                content.inspect(|content| keep_page(page, content));
            }
        }
        if let Some((blocks, mut parts)) = round.parts {
            parts.retain(|part| self.parts.insert(*part));
            has_asked |= !parts.is_empty();
            blocks.fetch_parts(&parts, &kept_parts()?).ok()?;
        }
        Some(has_asked)
    }
}

pub(super) fn has_kept_pages() -> bool {
    with_kept(|kept| !kept.pages.is_empty()) == Some(true)
}

/// A page of this thread's scope, or else of `cached`. A rehearsal keeps that too, as the cache may lose it.
pub(super) fn kept_page(page: &Page, cached: impl FnOnce() -> Option<Vec<u8>>) -> Option<Vec<u8>> {
    let kept = with_kept(|kept| kept.pages.get(page).cloned()).flatten();
    kept.or_else(|| {
        let content = cached()?;
        if is_rehearsing() {
            keep_page(page, &content);
        }
        Some(content)
    })
}

fn keep_page(page: &Page, content: &[u8]) {
    with_kept(|kept| {
        if kept.pages.len() < PAGES_MAX {
            kept.pages.insert(*page, content.to_vec());
        }
    });
}

/// The parts of blocks in this thread's scope.
pub(crate) fn kept_parts() -> Option<BlockParts> {
    with_kept(|kept| kept.parts.clone())
}

/// Fails in a rehearsal, which then fetches the pages.
pub(super) fn defer_pages(pager: &Arc<Pager>, pages: &[Page]) -> io::Result<()> {
    let note = |round: &mut Round| {
        round.pages.get_or_insert_with(|| (Arc::clone(pager), Vec::new())).1.extend(pages);
    };
    Round::miss(note).map_err(io::Error::other)
}

/// Fails in a rehearsal, which then fetches the part.
pub(crate) fn defer_part(blocks: &Arc<RemoteBlocks>, part: BlockPart) -> Result<(), StoreError> {
    Round::miss(|round| {
        round.parts.get_or_insert_with(|| (Arc::clone(blocks), Vec::new())).1.push(part);
    })
}
