//! Reads a part of a [list of unspent outputs](super). If the lists cannot be read at the wanted height, because they
//! are being built, are far behind it, or the height is too old, the read *passes the history*: it looks at every
//! output that the owner or the asset ever had, and checks whether it is spent.

use std::ops::RangeInclusive;

use cairn_ledger::ids::{Height, OutputReference};

use super::{Lists, SECTION, list_key, without_pairs};
use crate::{
    OutputPlace, StoreError, UnspentList, UnspentOutput, UnspentPart, UnspentRange,
    index::{
        Index,
        entry::{
            Entries, Entry, Family, id_key, merge_sorted, owner_key, position, position_bounds,
            positions,
        },
        lists::with_creation,
        row::TransactionRow,
    },
};

/// The most outputs of a part. Blocks are not added to the lists while its entries are read.
const PART_MAX: usize = 2048;
/// The most outputs of a part that is only counted.
const COUNTED_MAX: usize = if cfg!(test) { 5 } else { 32 * 1024 };
/// A part that passes the history ends after so many transactions.
const HISTORY_TRANSACTIONS_MAX: usize = if cfg!(test) { 7 } else { 16 * 1024 };

/// A part of a list that was only counted.
struct CountedPart {
    count: usize,
    /// The place of its last output.
    last: Option<OutputPlace>,
}

impl Index {
    /// See [`crate::StoreReader::unspent_outputs`].
    pub(in crate::index) fn unspent_outputs(
        &self,
        range: &UnspentRange,
    ) -> Result<UnspentPart, StoreError> {
        let as_of = range.as_of.min(self.height());
        let range = UnspentRange { as_of, most: range.most.clamp(1, PART_MAX), ..*range };
        match self.read_entries(&range, |entries| entries.collect::<Result<Vec<_>, _>>())? {
            Some(entries) => self.outputs_of_entries(&range, &entries),
            None => self.pass_history(&range),
        }
    }

    /// See [`crate::StoreReader::unspent_count`]. It reads no rows, so it also counts the entries of another list with
    /// the same key.
    pub(in crate::index) fn unspent_count(
        &self,
        list: UnspentList,
        as_of: Height,
    ) -> Result<Option<usize>, StoreError> {
        let as_of = as_of.min(self.height());
        let mut range = UnspentRange::first(list, as_of, COUNTED_MAX);
        let mut count = 0;
        loop {
            let Some(part) = self.read_entries(&range, count_entries)? else { return Ok(None) };
            count += part.count;
            if part.count < range.most {
                return Ok(Some(count));
            }
            range.after = part.last;
        }
    }

    /// Passes the entries of a range to `read`. `None` if the lists do not have its height.
    fn read_entries<T>(
        &self,
        range: &UnspentRange,
        read: impl FnOnce(Entries<'_>) -> Result<T, StoreError>,
    ) -> Result<Option<T>, StoreError> {
        if !self.prepare_lists(range.as_of)? {
            return Ok(None);
        }
        let lists = self.unspent.lists.read();
        // The height may be too old. The lists may also have been discarded since they were prepared.
        if lists.unscanned.is_some() || !(lists.oldest..=lists.height).contains(&range.as_of) {
            return Ok(None);
        }
        let result = read(self.entries_in(&lists, range));
        if self.passes_too_much(&lists) {
            self.unspent.request_work();
        }
        drop(lists);
        self.unless_lists_are_damaged(result)
    }

    fn entries_in<'a>(&'a self, lists: &'a Lists, range: &'a UnspentRange) -> Entries<'a> {
        let key = list_key(&range.list);
        let backwards = range.newest_first;
        let (first, last) = positions_of(range).into_inner();
        // `BTreeSet::range` panics on a reversed range.
        if first > last {
            return Box::new(std::iter::empty());
        }
        let bounds = position_bounds(key, first..=last);
        // An output that was spent after the height has two entries, which cancel. A third one brings it back.
        let spent_later = lists.spent.iter().rev().take_while(|spent| spent.height > range.as_of);
        let mut restored: Vec<_> =
            spent_later.map(|spent| spent.entry).filter(|entry| entry.is_in(&bounds)).collect();
        restored.sort_unstable();
        let start = Entry { key, position: first, row: 0 };
        let recent = lists.recent.range(start..=Entry { key, position: last, row: u64::MAX });
        let mut sources = vec![in_order(restored.into_iter(), backwards)];
        sources.push(in_order(recent.copied(), backwards));
        for run in &lists.runs {
            sources.push(run.within(SECTION, bounds.clone(), backwards));
        }
        let entries = without_pairs(merge_sorted(sources, backwards), &self.unspent.passed);
        // The bounds include the whole transaction of `range.after`, also its outputs that an earlier part has.
        let is_wanted = move |entry: &Result<Entry, StoreError>| match entry {
            Ok(entry) => range.follows_start(place_of(entry)),
            Err(_) => true,
        };
        Box::new(entries.filter(is_wanted).take(range.most))
    }

    fn outputs_of_entries(
        &self,
        range: &UnspentRange,
        entries: &[Entry],
    ) -> Result<UnspentPart, StoreError> {
        let next = if entries.len() == range.most { entries.last().map(place_of) } else { None };
        let mut outputs = Vec::with_capacity(entries.len());
        let by_transaction: Vec<_> = entries.chunk_by(|a, b| a.position == b.position).collect();
        let rows = self.find_together(&by_transaction, |lookup, entries| {
            // In place of a row, these entries have the key of their output, which begins with that of its transaction.
            lookup.transaction_at(entries[0].row >> 16, entries[0].place())
        })?;
        for (entries, row) in by_transaction.into_iter().zip(rows) {
            let Some(row) = row else {
                // Only a precaution: the lists are made from the index's rows, which never change. This part is read
                // without the lists. They are kept, because no checksum has shown that their files are damaged.
                return self.pass_history(range);
            };
            outputs
                .extend(entries.iter().filter_map(|entry| output_of(range, &row, place_of(entry))));
        }
        Ok(UnspentPart { outputs, next, examined: entries.len() })
    }

    /// Reads a part without the lists: from all transactions of the owner or the asset, and the spender of each output.
    fn pass_history(&self, range: &UnspentRange) -> Result<UnspentPart, StoreError> {
        let positions = positions_of(range);
        let backwards = range.newest_first;
        let mut creation = None;
        let (family, key) = match &range.list {
            UnspentList::Owner(owner) | UnspentList::Holding(owner, _) => {
                (Family::Owners, owner_key(owner))
            }
            UnspentList::Asset(asset) => {
                // The family of assets has no entry for an asset's CREATE.
                creation = self.with_lookup(|lookup| lookup.transaction(asset))?;
                (Family::Assets, id_key(asset))
            }
        };
        let creation = creation.filter(|(place, _)| positions.contains(&position(*place)));
        let others = self.transactions(family, key, positions, backwards);
        let mut part = UnspentPart::default();
        for (passed, transaction) in (1..).zip(with_creation(creation.map(Ok), others, backwards)) {
            let (place, row) = transaction?;
            let listed =
                row.outputs().filter(|(_, output)| range.list.has(&row.asset, output.owners()));
            let mut listed: Vec<_> = listed.map(|(at, _)| at).collect();
            if backwards {
                listed.reverse();
            }
            for at in listed {
                let output = OutputPlace { transaction: place, index: at.index };
                part.examined += 1;
                if range.follows_start(output) && !self.is_spent(&at, range.as_of)? {
                    part.outputs.extend(output_of(range, &row, output));
                }
                if part.outputs.len() == range.most {
                    return Ok(UnspentPart { next: Some(output), ..part });
                }
            }
            if passed == HISTORY_TRANSACTIONS_MAX {
                // The next part begins after all outputs of this transaction.
                let index = if backwards { 0 } else { u32::MAX };
                let next = Some(OutputPlace { transaction: place, index });
                // Transactions without an output of the list count as work too, so that a request's limit ends it.
                return Ok(UnspentPart { next, examined: part.examined.max(passed), ..part });
            }
        }
        Ok(part)
    }
}

fn count_entries(entries: Entries<'_>) -> Result<CountedPart, StoreError> {
    let mut part = CountedPart { count: 0, last: None };
    for entry in entries {
        part.last = Some(place_of(&entry?));
        part.count += 1;
    }
    Ok(part)
}

/// The positions of the transactions that may have outputs in a range.
fn positions_of(range: &UnspentRange) -> RangeInclusive<u64> {
    let last = *positions(range.as_of..=range.as_of).end();
    match range.after.map(|after| position(after.transaction)) {
        Some(after) if range.newest_first => 0..=last.min(after),
        Some(after) => after..=last,
        None => 0..=last,
    }
}

/// In the lists, `entry.row` is the key of an output, whose last two bytes are its index.
fn place_of(entry: &Entry) -> OutputPlace {
    OutputPlace { transaction: entry.place(), index: u32::from(entry.row as u16) }
}

fn in_order<'a>(
    entries: impl DoubleEndedIterator<Item = Entry> + 'a,
    backwards: bool,
) -> Entries<'a> {
    if backwards { Box::new(entries.rev().map(Ok)) } else { Box::new(entries.map(Ok)) }
}

/// An output of a row, if it belongs to the list.
fn output_of(
    range: &UnspentRange,
    row: &TransactionRow,
    OutputPlace { transaction: place, index }: OutputPlace,
) -> Option<UnspentOutput> {
    let output =
        row.output(index).filter(|output| range.list.has(&output.asset, &output.owners))?;
    Some(UnspentOutput { place, at: OutputReference { transaction: row.id, index }, row: output })
}
