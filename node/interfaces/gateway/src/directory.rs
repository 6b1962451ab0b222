//! Keeps the names of accounts on the ledger, and finds the name of an address. It remembers which names are kept, so
//! that a write between known names needs no request.
//!
//! With one secret, a write blocks here only in its turn, so the directory takes none of the calls' threads.

mod erased_remnants;
mod for_feed;
mod scopes;
mod whole;

use std::{
    collections::HashMap,
    fmt,
    future::ready,
    path::PathBuf,
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use cairn_base::clock::Stopwatch;
use cairn_client::{
    Client, Error, ErrorCode, PaymentError, PublicKey, Sent, TransactionId,
    directory::{self, KnownEntries, NameFilter, NameList, Remnants, SecretInForce, Slot},
    keys::MasterSecret,
};
use parking_lot::Mutex;
use tokio::task::block_in_place;

use self::erased_remnants::ErasedRemnants;
pub(crate) use self::{scopes::Scope, whole::note_export};
use crate::{
    Accounts, LOG_TARGET,
    accounts::{ACCOUNTS_REMEMBERED, cache::Cache},
    call::Call,
    lookup::SharedLookup,
    rejection::{LEDGER_UNAVAILABLE, Rejection},
    signers::moves::KeyPair,
    threads::block_on,
};

/// A replica asks so often whether a name was erased. An erasure is answered after this time, when all replicas know it.
const ERASURES_CHECKED_EVERY: Duration = Duration::from_secs(5);

/// Calls wait so long for that answer, because a payment on another shard does not need the first one.
const CHECK_WITHIN: Duration = Duration::from_secs(2);

/// Pruning can hide an erasure, and the members can change the policy or close the class.
const REMEMBERED_FOR: Duration = Duration::from_secs(3600);

pub(crate) struct Directory {
    entries: Arc<directory::Directory>,
    /// See [`note_export`].
    exports_file: PathBuf,
    memory: Mutex<CheckedMemory>,
    erased_remnants: Mutex<ErasedRemnants>,
    slots: SharedLookup<PublicKey, Result<Slots, NotKept>>,
    /// The turn to ask whether a name was erased.
    checking: tokio::sync::Mutex<()>,
    /// The turn to read or declare the class.
    declaring: tokio::sync::Mutex<()>,
}

/// Each with whether it is empty, and its account has a remnant.
type Slots = Arc<HashMap<PublicKey, (Slot, bool)>>;

/// An error of the library, in a form that several calls can have.
#[derive(Clone)]
struct NotKept {
    rejection: Rejection,
    /// Its text, if it says nothing about the names.
    outage: Option<String>,
}

/// What was read from the ledger since the last erasure of a name.
struct Memory {
    names: Cache<PublicKey, Arc<str>>,
    entries: KnownEntries,
    /// The class of new entries, once it is read.
    class: Mutex<Option<Class>>,
    age: Stopwatch,
}

#[derive(Clone)]
struct Class(Option<String>);

struct CheckedMemory {
    memory: Arc<Memory>,
    erasure_mark: ErasureMark,
    /// See [`Client::recoveries_noticed`].
    recoveries: u64,
    /// The time since the mark was asked for.
    checked: Option<Stopwatch>,
    /// The answer to that request, if it is overdue.
    awaited: Option<mpsc::Receiver<ErasureMark>>,
}

/// See [`directory::Directory::erasure_mark`].
type ErasureMark = Option<TransactionId>;

impl Directory {
    pub(crate) fn new(accounts: &Accounts, exports_file: PathBuf) -> Self {
        let entries = Arc::new(directory::Directory::new(accounts.secret()));
        entries.set_later_secrets(&accounts.later().secrets);
        let memory = CheckedMemory {
            memory: Memory::empty(),
            erasure_mark: None,
            recoveries: 0,
            checked: None,
            awaited: None,
        };
        Self {
            entries,
            exports_file,
            memory: Mutex::new(memory),
            erased_remnants: Mutex::default(),
            slots: SharedLookup::default(),
            checking: tokio::sync::Mutex::new(()),
            declaring: tokio::sync::Mutex::new(()),
        }
    }

    pub(crate) fn set_later_secrets(&self, secrets: &[MasterSecret]) {
        self.entries.set_later_secrets(secrets);
    }

    /// It asks the ledger only if the gateway has later secrets.
    pub(crate) fn secret_in_force(&self, client: &Client) -> Result<SecretInForce, Rejection> {
        Ok(self.entries.secret_in_force(client)?)
    }

    /// Fails unless the gateway has every secret that has been in force.
    pub(crate) fn check_secrets(&self, client: &Client) -> Result<(), Rejection> {
        Ok(self.entries.check_secrets(client)?)
    }

    /// The replacements that put a later secret in force. With `moves_all`, no replica then keeps a name whose account an
    /// earlier secret controls.
    pub(crate) fn moves_to(
        &self,
        call: &Call<'_>,
        secret: usize,
        moves_all: bool,
    ) -> Result<Vec<KeyPair>, Rejection> {
        let pairs = self.entries.moves_to(call.client, secret, moves_all)?;
        for [_, new] in &pairs {
            if call.client.present_signer(&new.signer())? != new.signer() {
                let why = "is that of a secret that is replaced already: list `later_secret_files` in the order in \
                           which they came into force";
                return Err(Rejection::at("fingerprint", ErrorCode::FieldValue, why));
            }
        }
        Ok(pairs)
    }

    /// Commits those of these names which the ledger lacks. A write waits for that, so no shares go to a name that is lost,
    /// and no sum lacks an account.
    ///
    /// It leaves out the erased names, and returns them: the write may be a repetition or be refused, and sums have those
    /// accounts by their remnants.
    pub(crate) async fn keep<'n>(
        &self,
        call: &Call<'_>,
        names: &[&'n str],
    ) -> Result<Vec<&'n str>, Rejection> {
        let why = "nothing was sent, because the name of a new account was not kept";
        let mut erased = Vec::new();
        let outcome = self.commit_missing(call, names, Some(&mut erased)).await;
        match outcome {
            Ok(_) => Ok(erased),
            // The outcome of an entry says nothing about that of the write.
            Err(NotKept { outage: Some(error), .. }) => {
                Err(Rejection::own(LEDGER_UNAVAILABLE, format!("{why}: {error}")))
            }
            Err(NotKept { mut rejection, .. }) => {
                rejection.0.detail = format!("{why}: {}", rejection.0.detail);
                (rejection.0.field, rejection.0.id) = (None, None);
                Err(rejection)
            }
        }
    }

    /// Keeps erased names again, after a new write has named them. That write stands whatever becomes of this.
    pub(crate) async fn keep_again(&self, call: &Call<'_>, names: &[&str]) {
        if names.is_empty() {
            return;
        }
        if let Err(NotKept { rejection, .. }) = self.commit_missing(call, names, None).await {
            let (request_id, code) = (call.request_id, rejection.0.code.as_str());
            tracing::warn!(target: LOG_TARGET, request_id, code, "an erased name was not kept again");
        }
    }

    /// The names of those keys that are accounts which the credential of the call may know.
    pub(crate) fn names(
        &self,
        call: &Call<'_>,
        keys: &[PublicKey],
    ) -> Result<HashMap<PublicKey, String>, Rejection> {
        let accounts = &call.service.accounts;
        let spelled = call.spelled_names().into_iter().chain(accounts.names_with_files());
        let mut names: HashMap<_, _> =
            spelled.map(|name| (accounts.public_key(name), name.to_owned())).collect();
        let mut unknown =
            Vec::from_iter(keys.iter().filter(|key| !names.contains_key(key)).copied());
        if !unknown.is_empty() {
            unknown.sort_unstable();
            unknown.dedup();
            names.extend(self.kept_names(call, unknown)?);
        }
        let named = keys.iter().filter_map(|key| names.remove_entry(key));
        Ok(named.filter(|(_, name)| call.may_know(name)).collect())
    }

    /// Whether the ledger has the name of an account. Any replica may have kept it just now.
    pub(crate) fn is_kept(&self, call: &Call<'_>, key: PublicKey) -> Result<bool, Rejection> {
        if self.memory(call.client).names.get(&key).is_some() {
            return Ok(true);
        }
        match call.client.chain_for_terms() {
            Err(error) if error.needs_upgrade() => return Ok(false),
            result => result?,
        };
        call.client.current_height()?;
        Ok(self.entries.slots(call.client, &[key])?[0].entry.is_some())
    }

    /// Keeps these names, and returns the new entries.
    pub(crate) fn enter(&self, call: &Call<'_>, names: &[&str]) -> Result<Vec<Sent>, Rejection> {
        call.request.add_debt(names.len().saturating_sub(1));
        block_on(self.commit_missing(call, names, None)).map_err(|failure| failure.rejection)
    }

    /// Up to `limit` names that pass a test, from the parameter `cursor` on.
    pub(crate) fn list(
        &self,
        call: &Call<'_>,
        limit: usize,
        filter: NameFilter<'_>,
    ) -> Result<NameList, Rejection> {
        let invalid =
            || Rejection::at("cursor", ErrorCode::CursorInvalid, "is no `next` of this list");
        let from = call.parameters.text("cursor").map(str::parse).transpose();
        let from = from.map_err(|()| invalid())?;
        let key_of = |name: &str| call.service.accounts.public_key(name);
        let memory = self.memory(call.client);
        self.entries
            .list(call.client, &memory.entries, from, limit, filter, &key_of)?
            .ok_or_else(invalid)
    }

    /// Erases the name of an account. Returns its last erasure.
    pub(crate) fn erase(&self, call: &Call<'_>, name: &str) -> Result<Option<Sent>, Rejection> {
        let key = call.service.accounts.public_key(name);
        let erasure = self.entries.erase(call.client, name, key, call.end)?;
        if erasure.is_some() {
            thread::sleep(ERASURES_CHECKED_EVERY);
        }
        Ok(erasure)
    }

    /// With `erased`, the erased names go there, and not to the ledger.
    async fn commit_missing<'n>(
        &self,
        call: &Call<'_>,
        names: &[&'n str],
        mut erased: Option<&mut Vec<&'n str>>,
    ) -> Result<Vec<Sent>, NotKept> {
        let client = call.client;
        let memory = self.memory_for_task(client).await;
        let mut unknown = HashMap::new();
        for name in names {
            let key = call.service.accounts.public_key(name);
            if memory.names.get(&key).is_none() {
                unknown.insert(key, *name);
            }
        }
        if unknown.is_empty() {
            return Ok(Vec::new());
        }
        let keys = Vec::from_iter(unknown.keys().copied());
        let read = move |keys| ready(block_in_place(|| self.read_slots(client, keys)));
        let slots = self.slots.join(&keys, read).await?;
        let mut missing = Vec::new();
        for (key, name) in unknown {
            let (slot, has_remnant) = slots[&key];
            match (slot.entry, erased.as_mut()) {
                (Some(_), _) => memory.names.insert(key, name.into()),
                (None, Some(erased)) if has_remnant => erased.push(name),
                (None, _) => missing.push((name, slot)),
            }
        }
        if let Some(erased) = erased.filter(|erased| !erased.is_empty()) {
            self.secret_for(call, erased).await?;
        }
        if missing.is_empty() {
            return Ok(Vec::new());
        }
        missing.sort_unstable_by_key(|(name, _)| *name);
        let mut outcome = self.commit(call, &memory, &missing).await;
        // The members may have closed the class, or another secret may be in force.
        if outcome.as_ref().is_err_and(|failure| failure.outage.is_none()) {
            *memory.class.lock() = None;
            outcome = self.commit(call, &memory, &missing).await;
        }
        outcome
    }

    fn read_slots(&self, client: &Client, mut keys: Vec<PublicKey>) -> Result<Slots, NotKept> {
        keys.sort_unstable();
        keys.dedup();
        client.chain_for_terms()?;
        let slots = self.entries.slots(client, &keys)?;
        let mut remnants = Arc::<Remnants>::default();
        if slots.iter().any(|slot| slot.entry.is_none()) {
            // With one secret nothing else asks the ledger, and a replaced secret must encrypt no new name.
            if self.entries.only_secret().is_some() {
                self.entries.check_secrets(client)?;
            }
            match self.entries.remnants(client) {
                Err(error) if error.is_pruned() => {}
                read => remnants = read?,
            }
        }
        let marked = |slot: Slot| (slot, slot.entry.is_none() && remnants.has(&slot.account));
        Ok(Arc::new(keys.into_iter().zip(slots.into_iter().map(marked)).collect()))
    }

    /// The secret in force. Once a change has moved all accounts, these move to it now, before anything is paid to them.
    async fn secret_for(&self, call: &Call<'_>, names: &[&str]) -> Result<SecretInForce, NotKept> {
        let threads = &call.service.threads;
        let secret = match self.entries.only_secret() {
            Some(secret) => secret,
            None => threads.run(|| self.entries.secret_in_force(call.client)).await?,
        };
        if secret.moves_all {
            let moved = call.move_all(names, secret.number).await;
            moved.map_err(|rejection| NotKept { rejection, outage: None })?;
        }
        Ok(secret)
    }

    /// The entries of all waiting calls share a round of the client. Once a change has moved all accounts, a new one moves
    /// first, and the ledger refuses its entry if another such change comes between.
    async fn commit(
        &self,
        call: &Call<'_>,
        memory: &Memory,
        missing: &[(&str, Slot)],
    ) -> Result<Vec<Sent>, NotKept> {
        let names = Vec::from_iter(missing.iter().map(|(name, _)| *name));
        let secret = self.secret_for(call, &names).await?;
        let Class(class) = self.class(call, memory).await?;
        let mut requests = Vec::new();
        for (name, slot) in missing {
            let mut request = self.entries.entry(name, slot, class.as_deref(), &secret);
            request.end = Some(call.end.clone());
            requests.push(request);
        }
        let outcomes = call.submit_each(requests).await;
        let mut sent = Vec::new();
        for ((name, slot), outcome) in missing.iter().zip(outcomes) {
            sent.extend(outcome?);
            memory.names.insert(slot.account, (*name).into());
        }
        Ok(sent)
    }

    fn kept_names(
        &self,
        call: &Call<'_>,
        keys: Vec<PublicKey>,
    ) -> cairn_client::Result<HashMap<PublicKey, String>> {
        let client = call.client;
        let mut names = HashMap::new();
        match client.chain_for_terms() {
            Err(error) if error.needs_upgrade() => return Ok(names),
            result => result?,
        };
        let memory = self.memory(client);
        let mut unknown = Vec::new();
        for key in keys {
            match memory.names.get(&key) {
                Some(name) => drop(names.insert(key, name.to_string())),
                None => unknown.push(key),
            }
        }
        let key_of = |name: &str| call.service.accounts.public_key(name);
        for (key, name) in self.entries.names(client, &unknown, &key_of)? {
            memory.names.insert(key, name.as_str().into());
            names.insert(key, name);
        }
        Ok(names)
    }

    async fn class(&self, call: &Call<'_>, memory: &Memory) -> cairn_client::Result<Class> {
        let _turn = self.declaring.lock().await;
        let known = memory.class.lock().clone();
        if let Some(class) = known {
            return Ok(class);
        }
        if call.end.has_come() {
            return Err(PaymentError::RequestEnded.into());
        }
        let class = Class(block_in_place(|| self.entries.class(call.client, call.end))?);
        *memory.class.lock() = Some(class.clone());
        Ok(class)
    }

    /// [`Self::memory`], for which only one call blocks.
    async fn memory_for_task(&self, client: &Client) -> Arc<Memory> {
        if let Some(memory) = self.recent_memory(client) {
            return memory;
        }
        let _turn = self.checking.lock().await;
        self.recent_memory(client).unwrap_or_else(|| block_in_place(|| self.memory(client)))
    }

    fn recent_memory(&self, client: &Client) -> Option<Arc<Memory>> {
        let mut last = self.memory.try_lock()?;
        (!last.is_due(Duration::ZERO)).then(|| last.since_last_recovery(client))
    }

    /// The memory, which has no name whose erasure was answered before this call, unless the first shard does not answer.
    fn memory(&self, client: &Client) -> Arc<Memory> {
        let waited = Stopwatch::start();
        let mut last = self.memory.lock();
        if last.is_due(waited.elapsed()) {
            let (reply, answer) = mpsc::channel();
            let (entries, client) = (Arc::clone(&self.entries), client.clone());
            thread::spawn(move || match entries.erasure_mark(&client) {
                Ok(mark) => reply.send(mark).unwrap_or(()),
                Err(error) => {
                    tracing::warn!(target: LOG_TARGET, %error, "it is unknown whether a name was erased")
                }
            });
            last.checked = Some(Stopwatch::start());
            last.awaited = Some(answer);
            last.receive_mark(CHECK_WITHIN);
        }
        last.since_last_recovery(client)
    }
}

impl CheckedMemory {
    /// Whether the mark has to be asked for, by a call that has waited so long.
    fn is_due(&mut self, waited: Duration) -> bool {
        self.receive_mark(Duration::ZERO);
        let is_recent = |checked: Stopwatch| checked.elapsed() < ERASURES_CHECKED_EVERY + waited;
        self.awaited.is_none() && !self.checked.is_some_and(is_recent)
    }

    fn since_last_recovery(&mut self, client: &Client) -> Arc<Memory> {
        let recoveries = client.recoveries_noticed();
        if self.recoveries != recoveries {
            self.recoveries = recoveries;
            self.memory = Memory::empty();
        }
        Arc::clone(&self.memory)
    }

    /// Forgets everything if the awaited mark is another one.
    fn receive_mark(&mut self, within: Duration) {
        let Some(awaited) = &self.awaited else { return };
        match awaited.recv_timeout(within) {
            Ok(mark)
                if mark != self.erasure_mark || self.memory.age.elapsed() >= REMEMBERED_FOR =>
            {
                self.memory = Memory::empty();
                self.erasure_mark = mark;
            }
            Err(mpsc::RecvTimeoutError::Timeout) => return,
            Ok(_) | Err(mpsc::RecvTimeoutError::Disconnected) => {}
        }
        self.awaited = None;
    }
}

impl From<Error> for NotKept {
    fn from(error: Error) -> Self {
        let is_outage = error.is_transient() || matches!(error, Error::OutcomeUnknown { .. });
        let outage = is_outage.then(|| error.to_string());
        Self { rejection: error.into(), outage }
    }
}

impl Memory {
    fn empty() -> Arc<Self> {
        let names = Cache::new(ACCOUNTS_REMEMBERED);
        Arc::new(Self {
            names,
            entries: KnownEntries::default(),
            class: Mutex::new(None),
            age: Stopwatch::start(),
        })
    }
}

impl fmt::Debug for Directory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Directory").finish_non_exhaustive()
    }
}
