//! The applications that use the ledger during a seed, and what was acknowledged to them.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::Duration,
};

use cairn_base::clock;
use cairn_client::{
    Client, Create, Error, Move, PublicKey, Sent, SigningKey, Swap, TransactionId, Transfer,
    api::{TransactionStatus, erasures::PlanRequest},
};
use cairn_testing::Random;
use parking_lot::{Mutex, MutexGuard};
use serde_json::json;

use crate::{
    register::Register,
    story::{until, wait_ms},
};

/// The shares of each asset that is paid, swapped or moved.
pub(crate) const SUPPLY: u64 = 1000;

/// The deadline of a swap or a move.
pub(crate) const DEADLINE_MS: u64 = 30_000;

/// The key of a person. The shop is number 0.
pub(crate) fn key(number: u8) -> SigningKey {
    SigningKey::from_seed([number + 1; 32])
}

/// A word that no other data has.
pub(crate) fn word(random: &mut Random) -> String {
    (0..20).map(|_| char::from(b'a' + random.below(26) as u8)).collect()
}

/// What the ledger has promised.
#[derive(Clone, Default)]
pub(crate) struct Record {
    pub(crate) acknowledged: Vec<TransactionId>,
    pub(crate) balances: BTreeMap<(TransactionId, PublicKey), u64>,
    /// Words in the data of assets that were erased, and of those that expire.
    pub(crate) erased: Vec<String>,
    pub(crate) expiring: Vec<String>,
    /// The acknowledged revisions of the register's record, by their numbers.
    pub(crate) revisions: BTreeMap<u32, TransactionId>,
    /// Whether the register's permit is frozen.
    pub(crate) is_frozen: bool,
}

/// What all applications share.
#[derive(Default)]
pub(crate) struct Shared {
    pub(crate) record: Mutex<Record>,
    /// Reads each acknowledged write at once.
    pub(crate) observer: Mutex<Option<Client>>,
    is_held: AtomicBool,
}

pub(crate) enum Kind {
    /// Pays among three keys, each payment once.
    Payer(TransactionId),
    /// Creates assets of the class `order`, and erases the one before.
    Eraser(Option<(TransactionId, String)>),
    /// Creates assets of the class `note`, which expire.
    NoteWriter,
    /// Keys 1 and 2 swap one share of these assets for one.
    Swapper([TransactionId; 2]),
    /// Key 1 moves shares to the other ledger, and back. The ids are those of its asset on north and on south.
    Mover { ids: [TransactionId; 2], south: Client },
    /// Updates the record, as another clerk does at the same time.
    Clerk(Register),
    /// Freezes the permit or ends its freeze, and lets the owner try to transfer.
    Regulator(Register),
}

pub(crate) struct Application {
    pub(crate) kind: Kind,
    pub(crate) client: Client,
    pub(crate) shared: Arc<Shared>,
    random: Random,
}

/// The applications, each on a thread of its own.
#[derive(Default)]
pub(crate) struct Clients {
    pub(crate) shared: Arc<Shared>,
    applications: Vec<&'static Mutex<Application>>,
}

/// The applications between two of their steps. They go on when this is dropped.
pub(crate) type Held = Vec<MutexGuard<'static, Application>>;

impl Clients {
    pub(crate) fn start(&mut self, kind: Kind, client: Client, seed: u64) {
        let pause_ms_max = if matches!(kind, Kind::Payer(_)) { 1000 } else { 4000 };
        let shared = Arc::clone(&self.shared);
        let random = Random::new(seed);
        // Its thread runs until the process ends.
        let application =
            &*Box::leak(Box::new(Mutex::new(Application { kind, client, shared, random })));
        self.applications.push(application);
        thread::spawn(move || {
            loop {
                let mut application = application.lock();
                if !application.shared.is_held.load(Ordering::Relaxed) {
                    // Any step may fail during a fault. The last one must succeed.
                    let _ = application.step();
                }
                let pause = application.random.below(pause_ms_max);
                drop(application);
                wait_ms(pause);
            }
        });
    }

    /// Waits until no application is within a step.
    pub(crate) fn hold(&self) -> Held {
        self.shared.is_held.store(true, Ordering::Relaxed);
        let held = self.applications.iter().map(|it| it.lock()).collect();
        self.shared.is_held.store(false, Ordering::Relaxed);
        held
    }
}

/// Repeats a call with an idempotency key until its outcome is known.
pub(crate) fn until_known<T>(
    what: &str,
    mut call: impl FnMut() -> Result<T, Error>,
) -> Result<T, Error> {
    until(400, what, || match call() {
        Err(error) if error.is_transient() || matches!(error, Error::OutcomeUnknown { .. }) => {
            Err(error.to_string())
        }
        known => Ok(known),
    })
}

/// Creates an asset whose shares all belong to a key.
pub(crate) fn create_for(client: &Client, owner: u8, name: &str) -> TransactionId {
    let asset =
        Create::new(json!({ "name": name })).to(key(owner).public(), SUPPLY).deterministic();
    until_known("an asset is created", || client.create(&asset, &key(owner))).unwrap().asset
}

impl Application {
    pub(crate) fn step(&mut self) -> Result<(), Error> {
        match &self.kind {
            Kind::Payer(asset) => {
                self.pay(*asset);
                Ok(())
            }
            Kind::Eraser(_) => self.erase(),
            Kind::NoteWriter => {
                let (_, word) = self.create("note")?;
                self.shared.record.lock().expiring.push(word);
                Ok(())
            }
            Kind::Swapper(assets) => self.swap(*assets),
            Kind::Clerk(register) => register.revise(self),
            Kind::Regulator(register) => register.regulate(self),
            Kind::Mover { .. } => {
                let goes_north = self.random.permille(500);
                self.move_shares(goes_north, DEADLINE_MS)
            }
        }
    }

    fn word(&mut self) -> String {
        word(&mut self.random)
    }

    pub(crate) fn acknowledge(&self, Sent { id, .. }: Sent) {
        self.shared.record.lock().acknowledged.push(id);
        let observer = self.shared.observer.lock().clone();
        if let Some(Ok(report)) = observer.map(|it| it.report(&id)) {
            let status = report.map(|it| it.status);
            assert_eq!(status, Some(TransactionStatus::Committed), "the observer denies {id}");
        }
    }

    fn pay(&mut self, asset: TransactionId) {
        let balance = |number| self.shared.record.lock().balances[&(asset, key(number).public())];
        let payers: Vec<_> = (1..=3).filter(|number| balance(*number) > 0).collect();
        let payer = self.random.pick(&payers);
        let from = key(payer);
        let to = key(payer % 3 + 1).public();
        let amount = 1 + self.random.below(balance(payer));
        let payment = Transfer::of(asset).to(to, amount).idempotency_key(self.word());
        match until_known("a payment is made", || self.client.transfer(&payment, &[&from])) {
            Ok(sent) => self.acknowledge(sent),
            // The first attempt was committed, and its block is pruned. The balances will show whether that is so.
            Err(error) => assert!(error.is_pruned(), "a payment failed: {error}"),
        }
        let balances = &mut self.shared.record.lock().balances;
        *balances.get_mut(&(asset, from.public())).unwrap() -= amount;
        *balances.get_mut(&(asset, to)).unwrap() += amount;
    }

    fn create(&mut self, class: &str) -> Result<(TransactionId, String), Error> {
        let word = self.word();
        let asset =
            Create::new(json!({ "customer": word })).class(class).idempotency_key(self.word());
        let sent = until_known("an asset is created", || self.client.create(&asset, &key(0)))?;
        self.acknowledge(sent);
        Ok((sent.id, word))
    }

    fn erase(&mut self) -> Result<(), Error> {
        let Kind::Eraser(Some((id, word))) = std::mem::replace(&mut self.kind, Kind::Eraser(None))
        else {
            self.kind = Kind::Eraser(Some(self.create("order")?));
            return Ok(());
        };
        let request = PlanRequest {
            transactions: vec![id],
            assets: Vec::new(),
            signers: vec![key(0).public()],
            ground: None,
        };
        until_known("an erasure is made", || {
            self.client.erase(&self.client.plan_erasure(&request)?, &[&key(0)])
        })?;
        self.shared.record.lock().erased.push(word);
        Ok(())
    }

    fn swap(&mut self, [gives, gets]: [TransactionId; 2]) -> Result<(), Error> {
        let swap =
            Swap::with(key(2).public(), clock::unix_ms() + DEADLINE_MS).give(gives, 1).get(gets, 1);
        let offer = self.client.offer(&swap, &key(1))?;
        self.client.accept(&offer, &key(2))?.into_iter().for_each(|sent| self.acknowledge(sent));
        Ok(())
    }

    /// Moves a share, if the source has one.
    pub(crate) fn move_shares(&mut self, goes_north: bool, within_ms: u64) -> Result<(), Error> {
        let owner = key(1);
        let word = self.word();
        let Kind::Mover { ids, south } = &self.kind else { return Ok(()) };
        let (client, asset, to) =
            if goes_north { (south, ids[1], "north") } else { (&self.client, ids[0], "south") };
        let held = client.unspent(&owner.public(), None).collect::<Result<Vec<_>, _>>()?;
        let shares: u64 = held.iter().filter(|it| it.asset == asset).map(|it| it.amount).sum();
        if shares == 0 {
            return Ok(());
        }
        let wanted = Move::of(asset, to, owner.public()).amount(shares.div_ceil(50));
        let wanted = wanted.until(clock::unix_ms() + within_ms).timeout(Duration::from_secs(10));
        client.move_asset(&wanted.idempotency_key(word), &[&owner]).map(drop)
    }
}
