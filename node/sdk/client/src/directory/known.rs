//! Remembers the entries of a directory, so that a list reads only the new ones. The ledger cannot select names by their
//! beginning, because it has them encrypted.

use std::sync::{Arc, Mutex, PoisonError};

use cairn_api_types::Output;

use super::{Directory, listing::PAGE_SIZE, outputs_of};
use crate::{Client, Height, Result, TransactionId};

/// A larger directory is read for each list. An entry takes about 100 bytes.
const ENTRIES_MAX: usize = 200_000;

/// Pages of large rows are shorter.
const PAGES_MAX: usize = 250;

/// The size of the first page of new entries. Mostly there is none.
pub(super) const NEWEST: u64 = 8;

/// The entries that were read. They may be erased since, and a recovery makes them void.
#[derive(Debug, Default)]
pub struct KnownEntries(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    /// All entries up to `height`, the oldest first.
    entries: Arc<Vec<Entry>>,
    height: Option<Height>,
    are_too_many: bool,
}

/// An output of the keeper.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) id: TransactionId,
    pub(super) height: Height,
    /// `None` if it is erased, or a stranger's.
    pub(super) name: Option<Box<str>>,
}

impl Directory {
    /// The entries up to a height at least. `None` if they are too many. One call reads them, and the others wait.
    pub(super) fn all_entries(
        &self,
        client: &Client,
        known: &KnownEntries,
        height: Height,
    ) -> Result<Option<Arc<Vec<Entry>>>> {
        let mut known = known.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !known.are_too_many && known.height < Some(height) {
            match self.new_entries(client, &known, height)? {
                Some(new) => {
                    if !new.is_empty() {
                        Arc::make_mut(&mut known.entries).extend(new);
                    }
                    known.height = Some(height);
                }
                None => *known = Known { are_too_many: true, ..Known::default() },
            }
        }
        Ok((!known.are_too_many).then(|| Arc::clone(&known.entries)))
    }

    pub(super) fn entry_in(&self, client: &Client, output: &Output) -> Result<Entry> {
        // A statement is never listed without its metadata, unless it is erased.
        let name =
            output.metadata.as_ref().map_or(Ok(None), |it| self.name_in(client, it.get()))?;
        Ok(Entry {
            id: output.output.transaction_id,
            height: output.created.height,
            name: name.map(String::into_boxed_str),
        })
    }

    /// The entries after the known ones, up to a height. `None` if there is no room for them.
    fn new_entries(
        &self,
        client: &Client,
        known: &Known,
        height: Height,
    ) -> Result<Option<Vec<Entry>>> {
        let query = outputs_of(&self.keys.keeper.public()).sort("-height").page_size(NEWEST);
        let mut pages = client.outputs(query).at_least(height);
        let is_new = |output: &Output| Some(output.created.height) > known.height;
        let mut new: Vec<Entry> = Vec::new();
        for _ in 0..PAGES_MAX {
            let outputs = pages.next().transpose()?.map(|page| page.items);
            let count = outputs.as_ref().map_or(0, |outputs| outputs.partition_point(is_new));
            for output in outputs.iter().flatten().take(count) {
                new.push(self.entry_in(client, output)?);
            }
            if known.entries.len() + new.len() > ENTRIES_MAX {
                break;
            }
            if outputs.is_none_or(|outputs| count < outputs.len()) {
                new.retain(|entry| entry.height <= height);
                new.reverse();
                return Ok(Some(new));
            }
            pages.set_page_size(PAGE_SIZE);
        }
        Ok(None)
    }
}
