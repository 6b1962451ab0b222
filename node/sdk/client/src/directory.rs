//! The names of an organisation's accounts, which the ledger keeps encrypted.
//!
//! An *entry* is a statement by the *keeper*, a key from the secret, about itself. Its metadata has one encrypted name, and
//! nothing in it shows the account. The entries are the keeper's unspent outputs, so their list needs no search index.
//!
//! The idempotency key of an entry is a keyed hash of the account's key and a *generation*, so one lookup finds it. The
//! erasure of an entry has such a key too, and the name's next entry has the next generation. The *administrator*, another
//! key from the secret, declares the class of the entries and erases them.
//!
//! Before it erases a name, the administrator states the account's *remnant*, by which sums keep their past.
//!
//! A later secret is *in force* once its administrator has replaced the one before. It encrypts the new names. The addresses of
//! keeper and administrator, the class and the keyed hashes stay those of the first secret.
//!
//! A name counts only for the key that follows from it, so nobody can show a wrong one. A validator can hide one.

mod gaps;
mod keys;
mod known;
mod listing;
mod remnants;
mod secrets;

use std::{
    collections::HashMap,
    fmt,
    sync::{Arc, Mutex, RwLock},
};

use cairn_api_types::lookup::{LOOKUP_MAX, Lookup, LookupKey};
use cairn_ledger::{
    erasure::{Erasure, Ground, Target},
    idempotency::IdempotencyKey,
    terms::{Declares, Terms},
    transaction::build,
};

use self::{gaps::ErasedEntries, keys::DirectoryKeys, remnants::KnownRemnants};
pub use self::{
    gaps::Gaps,
    known::KnownEntries,
    listing::{ListPosition, ListedName, NameFilter, NameList},
    remnants::{Nameless, Remnants},
    secrets::SecretInForce,
};
use crate::{
    ClassDefinition, Client, Create, ErasureDefinition, ErrorCode, NamedRequest, PaymentError,
    PublicKey, Query, Result, Sent, Share, Subject, TermsError, TransactionId, Transient,
    keys::MasterSecret,
    terms::{text_of, value_of},
    writes::{Change, RequestEnd, Step, WriteRequest},
};

/// A name that was erased so often is not kept again. Otherwise a lying validator could prolong a lookup for ever.
const GENERATIONS_MAX: u32 = 256;

/// The names of one gateway. Each call takes the client of the first shard.
pub struct Directory {
    /// Those of the first secret.
    keys: Arc<DirectoryKeys>,
    /// Those of all secrets, the oldest first.
    all_keys: RwLock<Vec<Arc<DirectoryKeys>>>,
    erased: Mutex<ErasedEntries>,
    remnants: Mutex<KnownRemnants>,
}

/// Gives the key of the account with a name.
pub type KeyOf<'a> = &'a dyn Fn(&str) -> PublicKey;

/// The present generation of an account's entry.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Slot {
    /// The key of the account.
    pub account: PublicKey,
    generation: u32,
    /// The entry, if the name is kept.
    pub entry: Option<TransactionId>,
    /// The administrator's erasure of the generation before.
    erasure: Option<Sent>,
}

impl Directory {
    /// Derives its keys.
    pub fn new(secret: &MasterSecret) -> Self {
        let keys = Arc::new(DirectoryKeys::of(secret));
        Self {
            all_keys: RwLock::new(vec![Arc::clone(&keys)]),
            keys,
            erased: Mutex::default(),
            remnants: Mutex::default(),
        }
    }

    /// The slot of each account. It takes one request for 1,000 accounts, and another for each erased generation.
    pub fn slots(&self, client: &Client, accounts: &[PublicKey]) -> Result<Vec<Slot>> {
        let first = |&account| Slot { account, generation: 0, entry: None, erasure: None };
        let mut slots = Vec::from_iter(accounts.iter().map(first));
        for batch in slots.chunks_mut(LOOKUP_MAX / 2) {
            let mut open = Vec::from_iter(batch);
            while !open.is_empty() {
                open = self.look_up(client, open)?;
            }
        }
        Ok(slots)
    }

    /// The names of these accounts, as far as the validators have their entries.
    pub fn names(
        &self,
        client: &Client,
        accounts: &[PublicKey],
        key_of: KeyOf<'_>,
    ) -> Result<HashMap<PublicKey, String>> {
        let entries = self.slots(client, accounts)?.into_iter().filter_map(|slot| slot.entry);
        let ids = Vec::from_iter(entries);
        let mut in_bulk = client.transactions_in_bulk(&ids);
        let mut names = HashMap::new();
        for id in &ids {
            let entry = match in_bulk.remove(id).map_or_else(|| client.transaction(id), Ok) {
                Err(error) if error.needs_state() => continue,
                entry => entry?,
            };
            let text = String::from_utf8_lossy(entry.bytes());
            let metadata = value_of("transaction", &text)?.get("metadata").map(text_of);
            let name = metadata.map_or(Ok(None), |metadata| self.name_in(client, &metadata))?;
            names.extend(name.map(|name| (key_of(&name), name)));
        }
        Ok(names)
    }

    /// The class that makes entries erasable, which this call declares if necessary. `None` if the ledger allows none.
    pub fn class(&self, client: &Client, end: &RequestEnd) -> Result<Option<String>> {
        client.chain_for_terms()?;
        if self.has_own_class(client)?.is_none() && self.may_declare(client)? {
            let class = ClassDefinition {
                issuers: vec![self.keys.keeper.public()],
                erasure: Some(ErasureDefinition {
                    by: vec![Ground::Administrator],
                    retention_seconds: None,
                }),
                ..ClassDefinition::new(&self.keys.class, self.keys.administrator.public())
            };
            let draft = client.prepare_class(&class, &[self.keys.administrator.public()]);
            let administrator = self.administrator(client)?;
            RequestEnd::check(Some(end))?;
            // Another replica may be faster.
            if let Err(error) =
                draft.and_then(|draft| client.sign_and_send(draft, &[&administrator]))
                && self.has_own_class(client)?.is_none()
            {
                return Err(error);
            }
        }
        Ok(self.has_own_class(client)?.unwrap_or(false).then(|| self.keys.class.clone()))
    }

    /// The request that keeps a name in its empty slot. No policy forbids a statement without a class.
    pub fn entry(
        &self,
        name: &str,
        slot: &Slot,
        class: Option<&str>,
        secret: &SecretInForce,
    ) -> WriteRequest {
        let statement = Create::new(r#"{"keeps":"the name of an account"}"#)
            .metadata(format!(r#"{{"encrypted":"{}"}}"#, secret.keys.encrypt(name)))
            .about(Subject::Key(self.keys.keeper.public()));
        let statement = class.into_iter().fold(statement, Create::class);
        let step = Step::new(Change::Create(statement), Arc::clone(&secret.keeper));
        WriteRequest::new(vec![step], Some(NamedRequest::new(self.keys.slot_text(slot), "")))
    }

    /// Erases the name of an account, until two of several validators show no entry. Returns the last erasure, which may
    /// be an earlier one.
    ///
    /// # Errors
    /// [`TermsError::NotErasable`] for an entry without a class.
    pub fn erase(
        &self,
        client: &Client,
        name: &str,
        account: PublicKey,
        end: &RequestEnd,
    ) -> Result<Option<Sent>> {
        client.chain_for_terms()?;
        let current_slot = || {
            client.current_height()?;
            client.agreed("the entry of the name", |node| Ok(self.slots(node, &[account])?[0]))
        };
        let mut slot = current_slot()?;
        let mut own = None;
        while let Some(entry) = slot.entry {
            self.state_remnant(client, &self.nameless(name, account), entry, end)?;
            let outcome = self.erase_entry(client, &slot, entry, end);
            let later = current_slot();
            // Another replica may have been faster.
            if later.as_ref().is_ok_and(|later| later.generation > slot.generation) {
                (slot, own) = (later?, outcome.ok());
            } else {
                outcome?;
                return Err(later.err().unwrap_or(Transient::Unconfirmed("the erasure").into()));
            }
        }
        Ok(own.or(slot.erasure))
    }

    /// An id that changes with each erasure of a name: that of the administrator's newest output. `None` if that
    /// is pruned.
    pub fn erasure_mark(&self, client: &Client) -> Result<Option<TransactionId>> {
        let height = client.current_height()?;
        let query = outputs_of(&self.keys.administrator.public()).sort("-height").page_size(1);
        match client.outputs(query).at_least(height).items().next().transpose() {
            Err(error) if error.is_pruned() => Ok(None),
            newest => Ok(newest?.map(|listed| listed.output.transaction_id)),
        }
    }

    fn erase_entry(
        &self,
        client: &Client,
        slot: &Slot,
        entry: TransactionId,
        end: &RequestEnd,
    ) -> Result<Sent> {
        let administrator = self.keys.administrator.public();
        let erasure = Erasure::split(Ground::Administrator, vec![Target::new(entry, entry)], None);
        let terms = Terms::declaring(Declares::Erasure, client.writable_chain()?).add_to("null");
        let [_, key] = self.slot_keys(slot);
        let metadata = key.add_to(&terms.map_err(PaymentError::Build)?);
        let output = [Share::to(administrator, 1)];
        let draft =
            build::prepare_create(&erasure[0].to_json(), &metadata, &output, &[administrator]);
        let signer = self.administrator(client)?;
        RequestEnd::check(Some(end))?;
        match client.sign_and_send(draft.map_err(PaymentError::Build)?, &[&signer]) {
            Err(error) if error.code() == Some(&ErrorCode::ErasureGround) => {
                let why = format!(
                    "it has no class, so only an election of the members can erase it. Later names get a class once the policy has {administrator} among its `class_makers`"
                );
                Err(TermsError::NotErasable(entry, why).into())
            }
            outcome => outcome,
        }
    }

    /// Commits a statement of the administrator, unless it has made one under this text.
    fn state_once(
        &self,
        client: &Client,
        text: &str,
        metadata: &str,
        end: &RequestEnd,
    ) -> Result<()> {
        if self.has_stated(client, text)? {
            return Ok(());
        }
        let statement = Create::new(r#"{"keeps":"the accounts of a gateway"}"#)
            .metadata(metadata)
            .about(Subject::Key(self.keys.administrator.public()));
        let step = Step::new(Change::Create(statement), self.administrator(client)?);
        let key = NamedRequest::new(self.keys.statement_text(text), "");
        let mut request = WriteRequest::new(vec![step], Some(key));
        request.end = Some(end.clone());
        client.write(request).map(drop)
    }

    fn has_stated(&self, client: &Client, text: &str) -> Result<bool> {
        let payer = self.keys.administrator.public();
        let key = IdempotencyKey::of_text(payer, &self.keys.statement_text(text)).hash;
        let lookup = Lookup { ids: Vec::new(), idempotency_keys: vec![LookupKey { payer, key }] };
        Ok(client.look_up(&lookup)?.idempotency_keys.iter().any(Option::is_some))
    }

    /// Fills in the entries of slots. Returns the slots that have moved on to their next generation.
    fn look_up<'a>(&self, client: &Client, slots: Vec<&'a mut Slot>) -> Result<Vec<&'a mut Slot>> {
        let keys = slots.iter().flat_map(|slot| self.slot_keys(slot));
        let keys = keys.map(|key| LookupKey { payer: key.payer, key: key.hash });
        let found =
            client.look_up(&Lookup { ids: Vec::new(), idempotency_keys: keys.collect() })?;
        let mut moved = Vec::new();
        for (slot, [entry, erasure]) in slots.into_iter().zip(found.idempotency_keys.as_chunks().0)
        {
            let erasure = erasure.as_ref().and_then(|report| {
                Some(Sent { resubmitted: true, ..Sent::committed(report.id?, report.id?, report) })
            });
            // An election erases without the idempotency key.
            let is_erased = entry.as_ref().is_some_and(|report| report.erased.is_some());
            if erasure.is_none() && !is_erased {
                slot.entry = entry.as_ref().and_then(|report| report.id);
            } else {
                (slot.generation, slot.erasure) = (slot.generation + 1, erasure);
                moved.extend((slot.generation < GENERATIONS_MAX).then_some(slot));
            }
        }
        Ok(moved)
    }

    /// The idempotency keys of a slot's entry and of its erasure.
    fn slot_keys(&self, slot: &Slot) -> [IdempotencyKey; 2] {
        let text = self.keys.slot_text(slot);
        let payers = [self.keys.keeper.public(), self.keys.administrator.public()];
        payers.map(|payer| IdempotencyKey::of_text(payer, &text))
    }

    /// Fails for an entry that a missing secret may open, because a list would silently lack it.
    fn name_in(&self, client: &Client, metadata: &str) -> Result<Option<String>> {
        let Ok(metadata) = value_of("metadata", metadata) else { return Ok(None) };
        let Some(text) = metadata.get("encrypted").and_then(|it| it.as_str()) else {
            return Ok(None);
        };
        if let Some(name) = self.all_keys().iter().find_map(|keys| keys.decrypt(text)) {
            return Ok(Some(name));
        }
        let payer = || metadata.get("$cairn")?.get("idempotency")?.get("payer")?.as_str();
        if payer() == Some(self.keys.keeper.public().to_string().as_str()) {
            self.check_secrets(client)?;
        }
        Ok(None)
    }

    /// `None` if the class is not declared, and `false` if a stranger has taken its name or the members have closed it.
    fn has_own_class(&self, client: &Client) -> Result<Option<bool>> {
        if client.current_if_absent(|| client.class(&self.keys.class))?.is_none() {
            return Ok(None);
        }
        let class = client.current_class(&self.keys.class)?;
        Ok(Some(
            class.administrators == [self.keys.administrator.public()]
                && class.issuers == [self.keys.keeper.public()]
                && class.erasure.allows(Ground::Administrator)
                && class.erasure.retention_seconds.is_none(),
        ))
    }

    /// A refusal needs two validators if they answer, because it makes entries harder to erase.
    fn may_declare(&self, client: &Client) -> Result<bool> {
        let allows = |node: &Client| -> Result<bool> {
            let makers = node.policy()?.policy.class_makers;
            Ok(makers.is_none_or(|makers| makers.contains(&self.keys.administrator.public())))
        };
        Ok(allows(client)? || client.agreed("the policy", allows).unwrap_or(false))
    }
}

impl fmt::Debug for Directory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Directory").field("class", &self.keys.class).finish_non_exhaustive()
    }
}

/// Selects the statements and declarations of a key, and what strangers have given it.
fn outputs_of(key: &PublicKey) -> Query {
    Query::new().owner(key).spent(false).parameter("kind", "any")
}
