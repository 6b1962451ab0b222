//! Lists the names of a directory, the oldest first: from the `known` entries, or else by reading one page at a time.

use std::{fmt, ops::RangeInclusive, str::FromStr};

use super::{
    Directory, KeyOf, Nameless,
    known::{Entry, KnownEntries, NEWEST},
    outputs_of,
};
use crate::{Client, Error, Height, PublicKey, Result, TransactionId};

/// The entries of one request.
pub(super) const PAGE_SIZE: u64 = 1000;

/// A call reads at most so many pages, however few names they have.
const PAGES_MAX: usize = 200;

/// A name that is kept.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ListedName {
    /// The name. It is empty if the account is listed by its remnant.
    pub name: String,
    /// That remnant.
    pub remnant: Option<Nameless>,
    /// The key of its account.
    pub key: PublicKey,
    /// The transaction that keeps it.
    pub entry: TransactionId,
    /// The height of that transaction.
    pub height: Height,
}

/// A part of the list.
#[derive(Debug)]
#[non_exhaustive]
pub struct NameList {
    /// Its names.
    pub names: Vec<ListedName>,
    /// The height at which the first part was read.
    pub height: Height,
    /// Where the list goes on; `None` at its end.
    pub next: Option<ListPosition>,
}

/// A place in the list. As text it is a cursor.
#[derive(Clone, Debug)]
pub struct ListPosition {
    height: Height,
    /// The last entry that was returned already. It is on the page, or on a later one.
    after: Option<TransactionId>,
    /// The validators' cursor of the page; empty for the first.
    page: String,
}

/// The accounts that a list has.
#[derive(Clone, Copy)]
pub struct NameFilter<'a> {
    /// Tests a name.
    pub name: &'a dyn Fn(&str) -> bool,
    /// With this test, an account that has a remnant is listed by that, in the place of its first entry. So neither an
    /// erasure nor a new entry changes the list.
    pub remnant: Option<&'a dyn Fn(&Nameless) -> bool>,
}

/// Selects the names of one call.
struct Wanted<'a> {
    limit: usize,
    /// Later entries are left out, so that a list that grows has an end.
    height: Height,
    filter: NameFilter<'a>,
    key_of: KeyOf<'a>,
}

impl Directory {
    /// Up to `limit` names that pass a test. `None` if the list lacks the position.
    ///
    /// # Errors
    /// [`crate::Error::is_pruned`] if no validator has an entry any more.
    pub fn list(
        &self,
        client: &Client,
        known: &KnownEntries,
        from: Option<ListPosition>,
        limit: usize,
        filter: NameFilter<'_>,
        key_of: KeyOf<'_>,
    ) -> Result<Option<NameList>> {
        client.chain_for_terms()?;
        let current = client.current_height()?;
        let from =
            from.unwrap_or(ListPosition { height: current, after: None, page: String::new() });
        let wanted = Wanted { limit, height: from.height, filter, key_of };
        if from.page.is_empty()
            && let Some(entries) = self.all_entries(client, known, current)?
        {
            let Some(entries) = following(&entries, from.after) else { return Ok(None) };
            let mut names = Vec::new();
            self.add_names(client, entries, &wanted, &mut names)?;
            let next =
                cut(&mut names, limit).map(|last| ListPosition { after: Some(last), ..from });
            return Ok(Some(NameList { names, height: wanted.height, next }));
        }
        self.list_by_pages(client, from, &wanted, current)
    }

    /// Visits the accounts that were opened at these heights, also those with a remnant: a page at a time, the newest first.
    pub fn visit_kept<E: From<Error>>(
        &self,
        client: &Client,
        heights: RangeInclusive<Height>,
        key_of: KeyOf<'_>,
        visit: &mut dyn FnMut(Vec<ListedName>) -> Result<(), E>,
    ) -> Result<(), E> {
        client.chain_for_terms()?;
        let filter = NameFilter { name: &|_| true, remnant: Some(&|_| true) };
        let wanted = Wanted { limit: usize::MAX, height: *heights.end(), filter, key_of };
        let query = outputs_of(&self.keys.keeper.public()).sort("-height").page_size(NEWEST);
        let mut pages = client.outputs(query).at_least(wanted.height);
        while let Some(page) = pages.next().transpose()? {
            let outputs = page.items.iter().filter(|it| heights.contains(&it.created.height));
            let entries =
                outputs.map(|output| self.entry_in(client, output)).collect::<Result<Vec<_>>>()?;
            let mut names = Vec::new();
            self.add_names(client, &entries, &wanted, &mut names)?;
            visit(names)?;
            if page.items.last().is_some_and(|it| it.created.height < *heights.start()) {
                break;
            }
            pages.set_page_size(PAGE_SIZE);
        }
        Ok(())
    }

    fn list_by_pages(
        &self,
        client: &Client,
        mut position: ListPosition,
        wanted: &Wanted<'_>,
        current: Height,
    ) -> Result<Option<NameList>> {
        let height = position.height;
        let mut query = outputs_of(&self.keys.keeper.public()).page_size(PAGE_SIZE);
        if !position.page.is_empty() {
            query = query.cursor(&position.page);
        }
        let mut names = Vec::new();
        for page in client.outputs(query).at_least(current).take(PAGES_MAX) {
            let page = page?;
            let entries = page
                .items
                .iter()
                .map(|it| self.entry_in(client, it))
                .collect::<Result<Vec<_>>>()?;
            if let Some(entries) = following(&entries, position.after) {
                self.add_names(client, entries, wanted, &mut names)?;
                // Names of earlier pages are fewer than the limit, so the last one that stays is of this page.
                position.after = cut(&mut names, wanted.limit);
                if position.after.is_some() {
                    break;
                }
            }
            let Some(next) = page.next_cursor else {
                return Ok(position.after.is_none().then_some(NameList {
                    names,
                    height,
                    next: None,
                }));
            };
            position.page = next;
            if names.len() == wanted.limit {
                break;
            }
        }
        Ok(Some(NameList { names, height, next: Some(position) }))
    }

    /// Adds names until there is one more than the limit. Each must have its slot, because it may be erased, and because
    /// anybody can give the keeper an output with a copy of an entry's metadata.
    fn add_names(
        &self,
        client: &Client,
        entries: &[Entry],
        wanted: &Wanted<'_>,
        names: &mut Vec<ListedName>,
    ) -> Result<()> {
        let entries = entries.iter().take_while(|entry| entry.height <= wanted.height);
        let NameFilter { name: is_wanted, remnant: is_wanted_remnant } = wanted.filter;
        let mut candidates = entries
            .filter(|entry| entry.name.as_deref().map_or(is_wanted_remnant.is_some(), is_wanted));
        // The parts grow, so that many copies cost few requests.
        let mut size = wanted.limit.saturating_add(1);
        while names.len() <= wanted.limit {
            let part = Vec::from_iter(candidates.by_ref().take(size));
            if part.is_empty() {
                break;
            }
            let keys = part.iter().filter_map(|entry| entry.name.as_deref()).map(wanted.key_of);
            let mut slots = self.slots(client, &Vec::from_iter(keys))?.into_iter();
            // A remnant precedes its erasure, so these have every account that the slots have lost.
            let remnants = is_wanted_remnant.map(|_| self.remnants(client)).transpose()?;
            let remnants = remnants.unwrap_or_default();
            for &Entry { id: entry, height, ref name } in part {
                let named = name.as_deref().and_then(|name| Some((name, slots.next()?)));
                if let Some(account) = remnants.at(&entry) {
                    if is_wanted_remnant.is_some_and(|test| test(account)) {
                        let (key, remnant) = (account.key, Some(account.clone()));
                        names.push(ListedName { name: String::new(), remnant, key, entry, height });
                    }
                } else if let Some((name, slot)) = named
                    && slot.entry == Some(entry)
                    && !remnants.has(&slot.account)
                {
                    let (name, key) = (name.to_owned(), slot.account);
                    names.push(ListedName { name, remnant: None, key, entry, height });
                }
            }
            size = size.saturating_mul(2);
        }
        Ok(())
    }
}

/// `None` if the entries lack the one that is named.
fn following(entries: &[Entry], after: Option<TransactionId>) -> Option<&[Entry]> {
    let Some(after) = after else { return Some(entries) };
    Some(&entries[entries.iter().position(|entry| entry.id == after)? + 1..])
}

/// Removes the names beyond the limit. If there were any, it returns the last entry that stays.
fn cut(names: &mut Vec<ListedName>, limit: usize) -> Option<TransactionId> {
    let is_longer = names.len() > limit;
    names.truncate(limit);
    names.last().filter(|_| is_longer).map(|listed| listed.entry)
}

impl fmt::Display for ListPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let after = self.after.map(|entry| entry.to_string()).unwrap_or_default();
        write!(f, "{}.{after}.{}", self.height, self.page)
    }
}

impl FromStr for ListPosition {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (height, rest) = text.split_once('.').ok_or(())?;
        let (after, page) = rest.split_once('.').ok_or(())?;
        let after = (!after.is_empty()).then(|| after.parse()).transpose().map_err(drop)?;
        Ok(Self { height: Height(height.parse().map_err(drop)?), after, page: page.to_owned() })
    }
}
