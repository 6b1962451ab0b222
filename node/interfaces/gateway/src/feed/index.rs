//! The rows of the feed in an LSM tree, whose memory does not grow with them.
//!
//! | key, after the byte of its family | value |
//! |---|---|
//! | `ROW`: shard, position | the row |
//! | `LIST`: scope, facet, shard, position | nothing |
//! | `REFERENCED`: transaction, shard, position | nothing; it finds the references that an erasure removes |
//! | `ACCOUNT`: key | the account |
//! | `NAMED`: height, beginning of the key | the key |
//! | `PROGRESS` | how far the builder has come, and for which release and keys |
//! | `HELD`: an asset, by its id on a shard, of which an account was party to a hold | `null` |
//!
//! A *facet* is what a filter asks for. It is hashed with a salt from the secret, as the prefix of a [`Scope`] is, so the
//! files alone cannot confirm a guess of a name or a reference.
//!
//! After a crash, the tree has all writes up to some point. So it never has a progress without the rows before that.

#[cfg(test)]
use std::sync::atomic::AtomicUsize;
use std::{
    fmt::Display,
    fs,
    ops::Bound,
    path::PathBuf,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use cairn_client::{ErrorCode, PublicKey, TransactionId, directory::Nameless};
use cairn_store::sorted::partitioned_options;
use fjall::{Database, Keyspace, PersistMode};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use sha2::{Digest, Sha256};

use super::{
    cursor::{Named, Position},
    home::Home,
    rows::Row,
};
use crate::{directory::Scope, rejection::Rejection};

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
const PROGRESS: &[u8] = b"p";
const HELD: &[u8] = b"h";

type Result<T> = std::result::Result<T, Rejection>;

/// The salted hash of a facet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Tag(u128);

/// A property by which rows are listed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Facet<'a> {
    All,
    Asset(TransactionId),
    Counterparty(PublicKey),
    Reference(&'a str),
    /// See [`Index::group`].
    Group(Tag),
    /// The reference is sealed.
    Sealed,
    /// The reference is sealed for none of the gateway's accounts.
    Closed,
}

/// An account that was opened.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Account {
    pub(super) key: PublicKey,
    /// The height of the first shard at which its name was first kept.
    pub(super) named: u64,
    /// See [`Scope::all_of`].
    pub(super) scopes: Vec<Scope>,
}

pub(super) struct Index {
    tree: Keyspace,
    database: Database,
    /// It is dropped after the tree.
    files: Files,
    salt: u128,
    /// The number of keys that were read.
    #[cfg(test)]
    pub(super) reads: AtomicUsize,
}

/// The directory of an index, which is removed with a void one.
struct Files {
    path: PathBuf,
    is_void: AtomicBool,
}

impl Account {
    pub(super) fn of(account: &Nameless, named: u64) -> Self {
        Self { key: account.key, named, scopes: Scope::all_of(account).collect() }
    }
}

impl Index {
    /// An empty index.
    pub(super) fn create(home: &Home, salt: u128) -> Result<Self> {
        Self::open(home.new_path().map_err(failed)?, salt)
    }

    /// The index that an earlier process has saved for this salt and this purpose, with its progress. It removes all others.
    pub(super) fn reopen<T: DeserializeOwned>(
        home: &Home,
        salt: u128,
        purpose: &str,
    ) -> Option<(Self, T)> {
        let mut found = None;
        for path in home.paths().ok()? {
            let Ok(index) = Self::open(path, salt) else { continue };
            match index.get::<(Tag, T)>(PROGRESS) {
                Ok(Some((tag, progress)))
                    if found.is_none() && tag == index.hash(b'p', purpose.as_bytes()) =>
                {
                    found = Some((index, progress));
                }
                _ => index.discard(),
            }
        }
        found
    }

    fn open(path: PathBuf, salt: u128) -> Result<Self> {
        let files = Files { path, is_void: AtomicBool::new(true) };
        let builder = Database::builder(&files.path).cache_size(CACHE_BYTES);
        let builder = builder.max_journaling_size(JOURNAL_BYTES).manual_journal_persist(true);
        let database =
            builder.max_cached_files(Some(64)).worker_threads(1).open().map_err(failed)?;
        let options =
            || partitioned_options().max_memtable_size(MEMTABLE_BYTES).manual_journal_persist(true);
        let tree = database.keyspace("feed", options).map_err(failed)?;
        files.is_void.store(false, Relaxed);
        Ok(Self {
            tree,
            database,
            files,
            salt,
            #[cfg(test)]
            reads: AtomicUsize::new(0),
        })
    }

    /// Hands a progress, and all writes before it, to the operating system.
    pub(super) fn save(&self, purpose: &str, progress: &impl Serialize) -> Result<()> {
        self.put(PROGRESS.to_vec(), &(self.hash(b'p', purpose.as_bytes()), progress))?;
        self.database.persist(PersistMode::Buffer).map_err(|it| self.fail(it))
    }

    pub(super) fn discard(&self) {
        self.files.is_void.store(true, Relaxed);
    }

    /// Whether it is discarded, or a read or a write has failed, as on a full disk. It must then be built again.
    pub(super) fn is_void(&self) -> bool {
        self.files.is_void.load(Relaxed)
    }

    /// The rows of a group have the same asset and the same counterparties.
    pub(super) fn group(&self, row: &Row) -> Tag {
        let parties = row.counterparties.iter().flat_map(|key| key.0);
        self.hash(b'g', &Vec::from_iter(row.asset.0.into_iter().chain(parties)))
    }

    pub(super) fn facet(&self, facet: Facet<'_>) -> Tag {
        match facet {
            Facet::All => Tag(0),
            Facet::Sealed => Tag(1),
            Facet::Closed => Tag(2),
            Facet::Asset(id) => self.hash(b'a', &id.0),
            Facet::Counterparty(key) => self.hash(b'c', &key.0),
            Facet::Reference(text) => self.hash(b'r', text.as_bytes()),
            Facet::Group(tag) => tag,
        }
    }

    pub(super) fn account(&self, key: &PublicKey) -> Result<Option<Account>> {
        self.get(&[ACCOUNT, &key.0].concat())
    }

    /// Adds an account after its rows.
    pub(super) fn add_account(&self, account: &Account) -> Result<()> {
        self.put([NAMED, &Named::of(account).to_bytes()].concat(), &account.key)?;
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
        scope: Scope,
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

    /// Removes the references that follow from an erased transaction.
    pub(super) fn erase(&self, id: TransactionId) -> Result<()> {
        for entry in self.tree.prefix([REFERENCED, &id.0].concat()) {
            let (shard, position) = place_in(&entry.key().map_err(|it| self.fail(it))?);
            let Some(row) = self.row(shard, position)? else { continue };
            let Some(account) = self.account(&row.account)? else { continue };
            let place = place(shard, position);
            self.remove(self.reference_keys(&account, &place, &row))?;
            self.put([ROW, &place].concat(), &Row { reference: None, is_sealed: false, ..row })?;
        }
        Ok(())
    }

    /// The keys of a row that no erasure of its transaction removes.
    fn lasting_keys(&self, account: &Account, place: &[u8], row: &Row) -> Vec<Vec<u8>> {
        let parties = row.counterparties.iter().copied().map(Facet::Counterparty);
        let facets = [Facet::All, Facet::Asset(row.asset), Facet::Group(self.group(row))];
        let facets = facets.into_iter().chain(parties);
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
        let hash = Sha256::new()
            .chain_update(self.salt.to_be_bytes())
            .chain_update([kind])
            .chain_update(bytes);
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
        self.discard();
        failed(error)
    }

    fn count_read(&self) {
        #[cfg(test)]
        self.reads.fetch_add(1, Relaxed);
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        if *self.is_void.get_mut() {
            // Ignore errors: the next process removes what is left.
            let _ = fs::remove_dir_all(&self.path);
        }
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

fn list_key(scope: Scope, facet: Tag, place: &[u8]) -> Vec<u8> {
    [LIST, &scope.0.to_be_bytes(), &facet.0.to_be_bytes(), place].concat()
}

fn list_keys(account: &Account, facets: impl Iterator<Item = Tag>, place: &[u8]) -> Vec<Vec<u8>> {
    let keys = |facet| account.scopes.iter().map(move |scope| list_key(*scope, facet, place));
    facets.flat_map(keys).collect()
}

fn failed(error: impl Display) -> Rejection {
    let why = format!(
        "the gateway cannot keep the index of its feed: {error}. Repeat the request, or set `index_dir` to a directory with room"
    );
    Rejection::new(ErrorCode::StoreUnavailable, why)
}
