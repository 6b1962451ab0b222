//! What stays of an account whose name is erased: its key, and keyed hashes of the name's prefixes, both encrypted.
//!
//! The secret alone confirms a guess of a whole name, with or without a remnant. A remnant also confirms a guess of a
//! prefix, which grants need.

use std::{
    collections::{HashMap, HashSet},
    fmt,
    str::FromStr,
    sync::{Arc, PoisonError},
};

use super::{Directory, known::NEWEST, listing::PAGE_SIZE, outputs_of};
use crate::{
    Client, Height, PublicKey, Result, TransactionId, terms::value_of, writes::RequestEnd,
};

/// An account without its name.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Nameless {
    /// Its key.
    pub key: PublicKey,
    /// The [`Directory::tag`] of the empty prefix, and of each one that ends with `:`.
    pub prefixes: Vec<u128>,
}

/// The remnants of a directory. The name of one may still be kept, or be kept again.
#[derive(Clone, Debug, Default)]
pub struct Remnants {
    /// By the entry that was to be erased. An account is only at the first of its entries.
    entries: HashMap<TransactionId, Option<Nameless>>,
    keys: HashSet<PublicKey>,
}

#[derive(Default)]
pub(super) struct KnownRemnants {
    remnants: Arc<Remnants>,
    /// It has all remnants up to this height.
    height: Height,
    /// See [`Client::recoveries_noticed`].
    recoveries: u64,
}

impl Remnants {
    /// Whether this account has one.
    pub fn has(&self, account: &PublicKey) -> bool {
        self.keys.contains(account)
    }

    pub(super) fn has_entry(&self, entry: &TransactionId) -> bool {
        self.entries.contains_key(entry)
    }

    /// The account that is listed in the place of this entry.
    pub(super) fn at(&self, entry: &TransactionId) -> Option<&Nameless> {
        self.entries.get(entry)?.as_ref()
    }
}

impl Directory {
    /// A hash of a text, which only the first secret gives.
    pub fn tag(&self, text: &str) -> u128 {
        self.keys.tag(text)
    }

    /// The account with this name and key.
    pub fn nameless(&self, name: &str, key: PublicKey) -> Nameless {
        let prefixes = name.match_indices(':').map(|(at, _)| &name[..=at]);
        let prefixes = [""].into_iter().chain(prefixes).map(|text| self.tag(text)).collect();
        Nameless { key, prefixes }
    }

    /// All that were stated before this call. It reads each one once.
    pub fn remnants(&self, client: &Client) -> Result<Arc<Remnants>> {
        let height = client.current_height()?;
        let mut known = self.remnants.lock().unwrap_or_else(PoisonError::into_inner);
        let recoveries = client.recoveries_noticed();
        if known.recoveries != recoveries {
            *known = KnownRemnants { recoveries, ..KnownRemnants::default() };
        }
        if known.height < height {
            for (entry, account) in self.remnants_after(client, known.height, height)? {
                let all = Arc::make_mut(&mut known.remnants);
                let is_first = all.keys.insert(account.key);
                all.entries.entry(entry).or_insert(is_first.then_some(account));
            }
            known.height = height;
        }
        Ok(Arc::clone(&known.remnants))
    }

    /// It has no class, so no erasure of a name takes it along.
    pub(super) fn state_remnant(
        &self,
        client: &Client,
        account: &Nameless,
        entry: TransactionId,
        end: &RequestEnd,
    ) -> Result<()> {
        let text = self.secret_in_force(client)?.keys.encrypt(&format!("{entry} {account}"));
        self.state_once(
            client,
            &format!("remnant {entry}"),
            &format!(r#"{{"remnant":"{text}"}}"#),
            end,
        )
    }

    /// Those above one height, and at least up to another, the oldest first.
    fn remnants_after(
        &self,
        client: &Client,
        after: Height,
        height: Height,
    ) -> Result<Vec<(TransactionId, Nameless)>> {
        let query = outputs_of(&self.keys.administrator.public()).sort("-height");
        let mut pages = client.outputs(query.page_size(NEWEST)).at_least(height);
        let mut found = Vec::new();
        while let Some(page) = pages.next().transpose()? {
            let count = page.items.partition_point(|output| output.created.height > after);
            for metadata in page.items[..count].iter().filter_map(|it| it.metadata.as_ref()) {
                found.extend(self.remnant_in(client, metadata.get())?);
            }
            if count < page.items.len() {
                break;
            }
            pages.set_page_size(PAGE_SIZE);
        }
        found.reverse();
        Ok(found)
    }

    /// Anybody can give the administrator an output with a copy, but not under the administrator's idempotency key.
    fn remnant_in(
        &self,
        client: &Client,
        metadata: &str,
    ) -> Result<Option<(TransactionId, Nameless)>> {
        let Ok(metadata) = value_of("metadata", metadata) else { return Ok(None) };
        let payer = || metadata.get("$cairn")?.get("idempotency")?.get("payer")?.as_str();
        let is_own = payer() == Some(self.keys.administrator.public().to_string().as_str());
        let Some(text) = metadata.get("remnant").and_then(|it| it.as_str()).filter(|_| is_own)
        else {
            return Ok(None);
        };
        let clear = self.all_keys().iter().find_map(|keys| keys.decrypt(text));
        let Some(clear) = clear else { return self.check_secrets(client).map(|()| None) };
        let parts = clear.split_once(' ');
        Ok(parts.and_then(|(entry, account)| Some((entry.parse().ok()?, account.parse().ok()?))))
    }
}

impl fmt::Display for Nameless {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.key)?;
        self.prefixes.iter().try_for_each(|tag| write!(f, " {tag:032x}"))
    }
}

impl FromStr for Nameless {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (key, tags) = text.split_once(' ').ok_or(())?;
        let tag =
            |digits: &str| u128::from_str_radix(digits, 16).ok().filter(|_| digits.len() == 32);
        let prefixes = tags.split(' ').map(tag).collect::<Option<_>>().ok_or(())?;
        Ok(Self { key: key.parse().map_err(drop)?, prefixes })
    }
}
