//! The rows of the feed in an LSM tree, whose memory does not grow with them.
//!
//! | key, after the byte of its family | value |
//! |---|---|
//! | `ROW`: shard, position | the row |
//! | `LIST`: scope, facet, shard, position | nothing |
//! | `REFERENCED`: transaction, shard, position | nothing; it finds the references that an erasure removes |
//! | `ACCOUNT`: key | the account |
//! | `NAMED`: height, beginning of the key | the key |
//! | `ENTRY`: the transaction that keeps its name | the key |
//! | `HELD`: an asset, by its id on a shard, of which an account was party to a hold | `null` |
//!
//! A *scope* is a name or one of its prefixes, and a *facet* is what a filter asks for. Both are hashed with a salt that
//! is only in memory, so the files alone cannot confirm a guess of a name or a reference.

#[cfg(test)]
use std::sync::atomic::AtomicUsize;
use std::{
    env,
    fmt::Display,
    ops::Bound,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use cairn_base::clock::random;
use cairn_client::{ErrorCode, PublicKey, TransactionId};
use cairn_store::sorted::partitioned_options;
use fjall::{Database, Keyspace};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use sha2::{Digest, Sha256};

use super::{
    cursor::{Named, Position},
    rows::Row,
    scratch::Scratch,
};
use crate::rejection::Rejection;

const CACHE_BYTES: u64 = 8 << 20;

/// The tree has at most five tables of this size in memory.
const MEMTABLE_BYTES: u64 = 4 << 20;

/// The least that the library takes.
const JOURNAL_BYTES: u64 = 64 << 20;

const ROW: &[u8] = b"r";
const LIST: &[u8] = b"l";
const REFERENCED: &[u8] = b"t";
const ACCOUNT: &[u8] = b"a";
const NAMED: &[u8] = b"n";
const ENTRY: &[u8] = b"e";
const HELD: &[u8] = b"h";

type Result<T> = std::result::Result<T, Rejection>;

/// The salted hash of a scope or a facet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tag(u128);

/// A property by which rows are listed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Facet<'a> {
    All,
    Asset(TransactionId),
    Counterparty(PublicKey),
    Reference(&'a str),
    /// The reference is sealed.
    Sealed,
    /// The reference is sealed for none of the gateway's accounts.
    Closed,
}

/// An account whose name is kept.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Account {
    pub(super) key: PublicKey,
    /// The height of the first shard at which its name was kept.
    pub(super) named: u64,
    /// Of its whole name, and then of each prefix.
    pub(super) scopes: Vec<Tag>,
}

pub(super) struct Index {
    tree: Keyspace,
    _database: Database,
    salt: [u8; 32],
    has_failed: AtomicBool,
    /// The number of keys that were read.
    #[cfg(test)]
    pub(super) reads: AtomicUsize,
}

impl Index {
    /// An empty index, whose files are removed with it.
    pub(super) fn create(scratch: &Scratch) -> Result<Self> {
        let builder = Database::builder(scratch.new_path().map_err(failed)?).temporary(true);
        let builder = builder.cache_size(CACHE_BYTES).max_journaling_size(JOURNAL_BYTES);
        let builder = builder.manual_journal_persist(true).max_cached_files(Some(64));
        let database = builder.worker_threads(1).open().map_err(failed)?;
        let options =
            || partitioned_options().max_memtable_size(MEMTABLE_BYTES).manual_journal_persist(true);
        Ok(Self {
            tree: database.keyspace("feed", options).map_err(failed)?,
            _database: database,
            salt: random(),
            has_failed: AtomicBool::new(false),
            #[cfg(test)]
            reads: AtomicUsize::new(0),
        })
    }

    /// Whether a read or a write has failed, as on a full disk. The index must then be built again.
    pub(super) fn has_failed(&self) -> bool {
        self.has_failed.load(Relaxed)
    }

    /// The tag of a name, or of a prefix that is empty or ends with `:`.
    pub(super) fn scope(&self, text: &str) -> Tag {
        self.hash(b's', text.as_bytes())
    }

    pub(super) fn facet(&self, facet: Facet<'_>) -> Tag {
        match facet {
            Facet::All => Tag(0),
            Facet::Sealed => Tag(1),
            Facet::Closed => Tag(2),
            Facet::Asset(id) => self.hash(b'a', &id.0),
            Facet::Counterparty(key) => self.hash(b'c', &key.0),
            Facet::Reference(text) => self.hash(b'r', text.as_bytes()),
        }
    }

    pub(super) fn describe(&self, key: PublicKey, name: &str, named: u64) -> Account {
        let prefixes = name.match_indices(':').map(|(at, _)| &name[..=at]);
        let scopes = [name, ""].into_iter().chain(prefixes).map(|text| self.scope(text));
        Account { key, named, scopes: scopes.collect() }
    }

    pub(super) fn account(&self, key: &PublicKey) -> Result<Option<Account>> {
        self.get(&[ACCOUNT, &key.0].concat())
    }

    /// Adds an account after its rows.
    pub(super) fn add_account(&self, account: &Account, entry: TransactionId) -> Result<()> {
        self.put([NAMED, &Named::of(account).to_bytes()].concat(), &account.key)?;
        self.put([ENTRY, &entry.0].concat(), &account.key)?;
        self.put([ACCOUNT, &account.key.0].concat(), account)
    }

    /// The accounts from a place on, up to those that were named at a height.
    pub(super) fn accounts(
        &self,
        from: Named,
        height: u64,
    ) -> impl Iterator<Item = Result<Account>> {
        let first = [NAMED, &from.to_bytes()].concat();
        let last = [NAMED, &Named::end_of(height).to_bytes()].concat();
        let entries = (first <= last).then(|| self.tree.range(first..=last));
        let account = move |entry: fjall::Guard| -> Result<Option<Account>> {
            self.account(&self.decode(&entry.value().map_err(|it| self.fail(it))?)?)
        };
        entries.into_iter().flatten().filter_map(move |entry| account(entry).transpose())
    }

    pub(super) fn note_hold(&self, asset: TransactionId) -> Result<()> {
        self.put([HELD, &asset.0].concat(), &())
    }

    pub(super) fn had_hold(&self, asset: TransactionId) -> Result<bool> {
        Ok(self.get::<()>(&[HELD, &asset.0].concat())?.is_some())
    }

    pub(super) fn row(&self, shard: u8, position: Position) -> Result<Option<Row>> {
        self.get(&[ROW, &place(shard, position)].concat())
    }

    pub(super) fn add_row(
        &self,
        account: &Account,
        shard: u8,
        position: Position,
        row: &Row,
    ) -> Result<()> {
        let place = place(shard, position);
        self.put([ROW, &place].concat(), row)?;
        let keys = self.lasting_keys(account, &place, row);
        let mut keys = keys.into_iter().chain(self.reference_keys(account, &place, row));
        keys.try_for_each(|key| self.tree.insert(key, []).map_err(|it| self.fail(it)))
    }

    /// The positions of a list on one shard, after one position and up to another.
    pub(super) fn list(
        &self,
        scope: Tag,
        facet: Tag,
        shard: u8,
        after: Position,
        last: Position,
    ) -> impl Iterator<Item = Result<Position>> {
        let key = |position| list_key(scope, facet, &place(shard, position));
        let range = (Bound::Excluded(key(after)), Bound::Included(key(last)));
        let entries = (after < last).then(|| self.tree.range(range));
        entries.into_iter().flatten().map(move |entry| {
            self.count_read();
            Ok(place_in(&entry.key().map_err(|it| self.fail(it))?).1)
        })
    }

    /// Removes what follows from an erased transaction: its reference, or the account whose name it has kept. Returns
    /// whether it has removed an account.
    pub(super) fn erase(&self, id: TransactionId, shards: u8) -> Result<bool> {
        for entry in self.tree.prefix([REFERENCED, &id.0].concat()) {
            let (shard, position) = place_in(&entry.key().map_err(|it| self.fail(it))?);
            let Some(row) = self.row(shard, position)? else { continue };
            let Some(account) = self.account(&row.account)? else { continue };
            let place = place(shard, position);
            self.remove(self.reference_keys(&account, &place, &row))?;
            self.put([ROW, &place].concat(), &Row { reference: None, is_sealed: false, ..row })?;
        }
        let entry = [ENTRY, &id.0].concat();
        let Some(key) = self.get(&entry)? else { return Ok(false) };
        let account = self.account(&key)?;
        if let Some(account) = &account {
            self.remove_account(account, shards)?;
        }
        self.remove(vec![entry])?;
        Ok(account.is_some())
    }

    fn remove_account(&self, account: &Account, shards: u8) -> Result<()> {
        let (own, all) = (account.scopes[0], self.facet(Facet::All));
        for shard in 0..shards {
            for position in self.list(own, all, shard, Position::START, Position::end_of(u64::MAX))
            {
                let position = position?;
                let Some(row) = self.row(shard, position)? else { continue };
                let place = place(shard, position);
                self.remove(self.reference_keys(account, &place, &row))?;
                self.remove(self.lasting_keys(account, &place, &row))?;
                self.remove(vec![[ROW, &place].concat()])?;
            }
        }
        let named = [NAMED, &Named::of(account).to_bytes()].concat();
        self.remove(vec![named, [ACCOUNT, &account.key.0].concat()])
    }

    /// The keys of a row that no erasure of its transaction removes.
    fn lasting_keys(&self, account: &Account, place: &[u8], row: &Row) -> Vec<Vec<u8>> {
        let parties = row.counterparties.iter().copied().map(Facet::Counterparty);
        let facets = [Facet::All, Facet::Asset(row.asset)].into_iter().chain(parties);
        list_keys(account, facets.map(|facet| self.facet(facet)), place)
    }

    fn reference_keys(&self, account: &Account, place: &[u8], row: &Row) -> Vec<Vec<u8>> {
        let sealed = row.is_sealed.then(|| self.facet(Facet::Sealed));
        let readable = row.reference.or_else(|| sealed.map(|_| self.facet(Facet::Closed)));
        let mut keys = list_keys(account, readable.into_iter().chain(sealed), place);
        if readable.is_some() {
            let sources = row.origins.iter().chain([&row.transaction]);
            keys.extend(sources.map(|id| [REFERENCED, &id.0, place].concat()));
        }
        keys
    }

    fn hash(&self, kind: u8, bytes: &[u8]) -> Tag {
        let hash = Sha256::new().chain_update(self.salt).chain_update([kind]).chain_update(bytes);
        Tag(u128::from_be_bytes(*hash.finalize().first_chunk().expect("it has 32 bytes")))
    }

    fn get<T: DeserializeOwned>(&self, key: &[u8]) -> Result<Option<T>> {
        self.count_read();
        self.tree.get(key).map_err(|it| self.fail(it))?.map(|value| self.decode(&value)).transpose()
    }

    fn put(&self, key: Vec<u8>, value: &impl Serialize) -> Result<()> {
        self.tree
            .insert(key, serde_json::to_vec(value).map_err(|it| self.fail(it))?)
            .map_err(|it| self.fail(it))
    }

    fn remove(&self, keys: Vec<Vec<u8>>) -> Result<()> {
        keys.into_iter().try_for_each(|key| self.tree.remove(key).map_err(|it| self.fail(it)))
    }

    fn decode<T: DeserializeOwned>(&self, value: &[u8]) -> Result<T> {
        serde_json::from_slice(value).map_err(|it| self.fail(it))
    }

    fn fail(&self, error: impl Display) -> Rejection {
        self.has_failed.store(true, Relaxed);
        failed(error)
    }

    fn count_read(&self) {
        #[cfg(test)]
        self.reads.fetch_add(1, Relaxed);
    }
}

fn place(shard: u8, position: Position) -> Vec<u8> {
    [&[shard][..], &position.to_bytes()].concat()
}

/// The shard and the position with which a key ends.
fn place_in(key: &[u8]) -> (u8, Position) {
    let (rest, position) = key.split_last_chunk().expect("the key ends with a position");
    (rest[rest.len() - 1], Position::from_bytes(*position))
}

fn list_key(scope: Tag, facet: Tag, place: &[u8]) -> Vec<u8> {
    [LIST, &scope.0.to_be_bytes(), &facet.0.to_be_bytes(), place].concat()
}

fn list_keys(account: &Account, facets: impl Iterator<Item = Tag>, place: &[u8]) -> Vec<Vec<u8>> {
    let keys = |facet| account.scopes.iter().map(move |scope| list_key(*scope, facet, place));
    facets.flat_map(keys).collect()
}

fn failed(error: impl Display) -> Rejection {
    let why = format!(
        "the gateway cannot keep the index of its feed in {}: {error}. Set TMPDIR to a directory with room",
        env::temp_dir().display()
    );
    Rejection::new(ErrorCode::StoreUnavailable, why)
}
