//! Lists the names of a directory, the oldest first. It holds one page of entries at a time.

use std::{fmt, str::FromStr};

use cairn_api_types::Output;

use super::{Directory, KeyOf, outputs_of};
use crate::{Client, Height, PublicKey, Result, TransactionId};

/// The entries of one request.
const PAGE_SIZE: u64 = 1000;

/// A call reads at most so many pages, however few names they have.
const PAGES_MAX: usize = 200;

/// A name that is kept.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ListedName {
    /// The name.
    pub name: String,
    /// The key of its account.
    pub key: PublicKey,
    entry: TransactionId,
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
    /// The last entry of the page that was returned already.
    after: Option<TransactionId>,
    /// The validators' cursor of the page; empty for the first.
    page: String,
}

impl Directory {
    /// Up to `limit` names that pass a test. `None` if the list lacks the position.
    ///
    /// # Errors
    /// [`crate::Error::is_pruned`] if no validator has an entry any more.
    pub fn list(
        &self,
        client: &Client,
        from: Option<ListPosition>,
        limit: usize,
        is_wanted: impl Fn(&str) -> bool,
        key_of: KeyOf<'_>,
    ) -> Result<Option<NameList>> {
        client.chain_for_terms()?;
        let current = client.current_height()?;
        let ListPosition { height, mut after, page: mut cursor } =
            from.unwrap_or(ListPosition { height: current, after: None, page: String::new() });
        let mut query = outputs_of(&self.keys.keeper.public()).page_size(PAGE_SIZE);
        if !cursor.is_empty() {
            query = query.cursor(&cursor);
        }
        let mut names = Vec::new();
        for page in client.outputs(query).at_least(current).take(PAGES_MAX) {
            let page = page?;
            let mut outputs = page.items.iter();
            if let Some(after) = after.take()
                && !outputs.any(|listed| listed.output.transaction_id == after)
            {
                return Ok(None);
            }
            names.extend(self.kept_names(client, outputs.as_slice(), &is_wanted, key_of)?);
            if names.len() > limit {
                // Names of earlier pages are fewer than the limit, so the last one that stays is of this page.
                names.truncate(limit);
                after = names.last().map(|listed| listed.entry);
                break;
            }
            let Some(next) = page.next_cursor else {
                return Ok(Some(NameList { names, height, next: None }));
            };
            cursor = next;
            if names.len() == limit {
                break;
            }
        }
        let next = Some(ListPosition { height, after, page: cursor });
        Ok(Some(NameList { names, height, next }))
    }

    /// Anybody can give the keeper an output with a copy of an entry's metadata, so each name must have its slot.
    fn kept_names(
        &self,
        client: &Client,
        outputs: &[Output],
        is_wanted: &impl Fn(&str) -> bool,
        key_of: KeyOf<'_>,
    ) -> Result<Vec<ListedName>> {
        let mut names = Vec::new();
        // A statement is never listed without its metadata, unless it is erased.
        for listed in outputs {
            let name = listed.metadata.as_ref().and_then(|metadata| self.name_in(metadata.get()));
            if let Some(name) = name.filter(|name| is_wanted(name)) {
                let entry = listed.output.transaction_id;
                names.push(ListedName { key: key_of(&name), name, entry });
            }
        }
        let slots = self.slots(client, &Vec::from_iter(names.iter().map(|listed| listed.key)))?;
        let kept = names.into_iter().zip(slots);
        let kept = kept.filter(|(listed, slot)| slot.entry == Some(listed.entry));
        Ok(kept.map(|(listed, _)| listed).collect())
    }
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
