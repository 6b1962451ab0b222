//! The payer's side of the ledger: it answers the review's questions, and pays.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet, HashMap},
    thread,
};

use cairn_base::{clock, exit::Failure};
use cairn_client::{
    Client, Difference, Error, Parsed, PaymentError, PublicKey, Seals, Share, SigningKey, Subject,
    TransactionId, Transfer,
    ledger::{class::Class, idempotency::IdempotencyKey},
    seal::free_form,
};
use cairn_tables::json::Json;
use sha2::{Digest, Sha256};

use super::{
    batch, references,
    review::{Asset, Committed, LastPayment, LastPayments, Ledger, Paid, last_among, unconfirmed},
    rows::{Payment, Status},
};
use crate::{
    asset::table::{self, Faults},
    console::print::harmless,
    context::{
        client::{failure, json_of},
        ledgers::Ledgers,
        names::{self, AssetName},
    },
};

/// The fields of an asset's data by which a file may name it.
const NAMING_FIELDS: [&str; 5] = ["name", "symbol", "ticker", "code", "currency"];

pub(super) struct Payer<'a> {
    ledgers: Ledgers,
    /// All shards, or the only ledger.
    shards: Vec<Client>,
    keys: Vec<&'a SigningKey>,
    owners: Vec<PublicKey>,
    seals: Seals,
    merge_metadata: String,
    is_batch: bool,
    accounts: HashMap<TransactionId, Account>,
    /// The transactions of the last [`Ledger::read_ahead`].
    read: RefCell<HashMap<TransactionId, Parsed>>,
}

/// Where an asset is paid.
struct Account {
    /// The ledger; of shards the asset's home, which has all its payments with idempotency keys.
    client: Client,
    class: Option<Class>,
    /// A transfer without recipients.
    template: Transfer,
    /// The tag of new payments. [`Payer::check_rules`] sets it.
    tag: Option<&'static str>,
}

impl Ledger for Payer<'_> {
    fn resolve(&self, name: &AssetName) -> Result<TransactionId, Failure> {
        self.ledgers.resolve(name)
    }

    fn find_asset(&self, name: &AssetName) -> Result<Result<TransactionId, String>, Failure> {
        match self.shards[0].resolve_now(&name.0) {
            Ok(resolved) => Ok(Ok(resolved.id)),
            Err(unknown @ Error::Terms(_)) => Ok(Err(failure(unknown).message)),
            Err(error) => Err(failure(error)),
        }
    }

    fn open(&mut self, mut id: TransactionId, name: &AssetName) -> Result<Asset, Failure> {
        let decimals = self.ledgers.decimals(&id)?;
        let mut client = self.ledgers.first()?.library().clone();
        if let Some(shards) = client.shards() {
            client = shards.home(&id).map_err(failure)?.clone();
            id = shards.id_on(&client, &id).map_err(failure)?;
        }
        let class = client.class_of_asset(&id).map_err(failure)?;
        let mut names = vec![name.to_string(), id.to_string()];
        names.extend(class.as_ref().map(|class| class.name.clone()));
        // The data may be pruned.
        let data =
            client.origin(&id).ok().and_then(|origin| Json::parse(origin.data.as_bytes()).ok());
        let data = data.unwrap_or_default();
        names.extend(
            NAMING_FIELDS.iter().filter_map(|field| Some(data[*field].as_str()?.to_owned())),
        );
        let home = self.shards.iter().position(|shard| shard.shard_name() == client.shard_name());
        let home = home.expect("the home is one of the shards");
        let template = Transfer::of(id)
            .seals(self.seals.clone())
            .merge_metadata(&self.merge_metadata)
            .reviewed();
        self.accounts.insert(id, Account { client, class, template, tag: None });
        Ok(Asset { id, home, decimals, names })
    }

    fn shards(&self) -> usize {
        self.shards.len()
    }

    fn has_former_keys(&self) -> Result<bool, Failure> {
        self.shards[0].has_former_keys(self.keys[0]).map_err(failure)
    }

    fn find(&self, shard: usize, keys: &[&str]) -> Result<Vec<Option<Committed>>, Failure> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let client = &self.shards[shard];
        let forms = Vec::from_iter(keys.iter().flat_map(|key| self.forms_of(key)));
        let forms = Vec::from_iter(forms.iter().map(String::as_str));
        let reports = client.find_idempotency_keys(self.owners[0], &forms).map_err(failure)?;
        let committed = reports.chunks(forms.len() / keys.len()).map(|of_key| {
            let report = of_key.iter().flatten().next()?;
            Some(Committed { id: report.id?, height: report.height, shard })
        });
        Ok(committed.collect())
    }

    fn read_ahead(&self, committed: &[Committed]) {
        let mut read = self.read.borrow_mut();
        read.clear();
        for (shard, client) in self.shards.iter().enumerate() {
            let own = committed.iter().filter(|committed| committed.shard == shard);
            read.extend(client.signed_transactions(&Vec::from_iter(own.map(|own| own.id))));
        }
    }

    fn paid_by(&self, committed: Committed, key: &str) -> Result<Option<Paid>, Failure> {
        let read = self.read.borrow().get(&committed.id).cloned();
        let read = read.map_or_else(|| self.shards[committed.shard].transaction(&committed.id), Ok);
        let transaction = match read {
            Err(error) if error.is_pruned() => return Ok(None),
            found => found.map_err(failure)?,
        };
        let forms = self.forms_of(key);
        let forms =
            Vec::from_iter(forms.iter().map(|it| IdempotencyKey::of_text(self.owners[0], it)));
        if !transaction.idempotency_key().is_some_and(|used| forms.contains(used)) {
            return Err(unconfirmed(committed.id));
        }
        Ok(transaction.outputs().first().map(|output| Paid {
            asset: transaction.asset(),
            recipient: output.condition.fingerprint(),
            amount: output.amount,
        }))
    }

    fn metadata_of(&self, committed: Committed) -> Option<Json> {
        let whole = Json::parse(self.read.borrow().get(&committed.id)?.bytes()).ok()?;
        Some(whole["metadata"].clone())
    }

    fn last_payments(&self, recipients: &[Vec<&Payment>]) -> Result<Vec<LastPayments>, Failure> {
        let mut all = vec![Vec::new(); recipients.len()];
        for (home, shard) in self.shards.iter().enumerate() {
            let here = (0..recipients.len()).filter(|at| recipients[*at][0].asset.home == home);
            let here = Vec::from_iter(here);
            let read = shard.read_each(&here, |client, at| self.last_to(client, &recipients[*at]));
            for (at, last) in here.into_iter().zip(read) {
                all[at] = last.map_err(failure)?;
            }
        }
        Ok(all)
    }

    fn compare(
        &self,
        payment: &Payment,
        committed: Committed,
    ) -> Result<Option<Difference>, Failure> {
        let account = &self.accounts[&payment.asset.id];
        let read = self.read.borrow();
        let compare = |tag: Option<&str>| {
            let transfer = account.transfer(payment, tag);
            let error = match account.client.has_committed(
                &transfer,
                &self.keys,
                read.get(&committed.id),
            ) {
                Ok(true) => return Ok(None),
                Ok(false) => return Err(unconfirmed(committed.id)),
                Err(error) => error,
            };
            if let Error::Payment(cause) = &error
                && let PaymentError::IdempotencyKeyUsed { difference, .. } = **cause
            {
                return Ok(Some(difference));
            }
            Err(failure(error))
        };
        // The payments of earlier releases have no tag.
        let tag = if self.is_batch { batch::TAG } else { references::SEALED_TAG };
        match compare(None)? {
            Some(Difference::Metadata) if compare(Some(tag))?.is_none() => Ok(None),
            difference => Ok(difference),
        }
    }
}

impl<'a> Payer<'a> {
    /// Reads what the recipient of some rows has got.
    fn last_to(&self, client: &Client, rows: &[&Payment]) -> Result<LastPayments, Error> {
        let Payment { asset, recipient, .. } = rows[0];
        let keys = recipient.keys();
        let owners = BTreeSet::from_iter(keys.iter().map(ToString::to_string));
        let payer = self.owners[0].to_string();
        let [of_batch, of_sealed] =
            [batch::TAG, references::SEALED_TAG].map(|tag| hex::encode(Sha256::digest(tag)));
        let mut newest_first = Vec::new();
        for output in client.last_received(&keys[0], &asset.id)? {
            let metadata = output.metadata.as_deref().map(json_of).unwrap_or_default();
            let (term, reference) = (&metadata["$cairn"]["idempotency"], &metadata["reference"]);
            if output.output.output_index == 0
                && term["payer"].as_str() == Some(payer.as_str())
                && BTreeSet::from_iter(output.public_keys) == owners
                && (reference.as_str().is_some() || !reference["sealed"].is_null())
                && let Ok(amount) = output.amount.parse()
            {
                newest_first.push(LastPayment {
                    amount,
                    reference: reference.as_str().map(str::to_owned),
                    is_tagged: term["request"].as_str() == Some(of_batch.as_str()),
                    has_sealed_reference: term["request"].as_str() == Some(of_sealed.as_str()),
                });
            }
        }
        Ok(last_among(&newest_first, rows))
    }

    pub(super) fn new(
        ledgers: Ledgers,
        keys: &'a [SigningKey],
        seals: Seals,
        merge_metadata: String,
        is_batch: bool,
    ) -> Result<Self, Failure> {
        let first = ledgers.first()?.library().clone();
        let shards =
            first.shards().map_or_else(|| vec![first.clone()], |shards| shards.all().to_vec());
        let owners = keys.iter().map(SigningKey::public).collect();
        let keys = keys.iter().collect();
        Ok(Self {
            ledgers,
            shards,
            keys,
            owners,
            seals,
            merge_metadata,
            is_batch,
            accounts: HashMap::new(),
            read: RefCell::default(),
        })
    }

    /// Checks the due rows of an asset against its class, and that their metadata can be sealed. Chooses their tag.
    pub(super) fn check_rules(
        &mut self,
        asset: &Asset,
        due: &[&Payment],
        faults: &mut Faults,
    ) -> Result<(), Failure> {
        if due.is_empty() {
            return Ok(());
        }
        let Account { client, class, .. } = &self.accounts[&asset.id];
        let schema = class.as_ref().and_then(|class| class.metadata_schema.as_ref());
        let stop = self.stop(asset);
        let mut contents = Vec::new();
        for payment in due {
            contents.push(free_form("null", &payment.metadata));
            if let Err(why) = table::check_schema(schema, &payment.metadata, "metadata") {
                let remedy = "--field COLUMN=PATH adds a field, and --field COLUMN= leaves it out";
                faults.add(payment.row, format!("{why}; {remedy}"));
            }
            stop.iter().for_each(|why| faults.add(payment.row, why.clone()));
        }
        let protection =
            client.protection(&contents, class.as_ref(), &self.seals).map_err(failure)?;
        let seals_reference = protection.seals(&free_form("null", r#"{"reference":"any"}"#));
        let tag = if self.is_batch {
            Some(batch::TAG)
        } else {
            seals_reference.then_some(references::SEALED_TAG)
        };
        self.accounts.entry(asset.id).and_modify(|account| account.tag = tag);
        Ok(())
    }

    pub(super) fn check_balance(&self, asset: &Asset, due: &[&Payment]) -> Result<(), Failure> {
        let spendable = self.spendable(asset)?;
        if spendable >= due.iter().map(|payment| u128::from(payment.amount)).sum::<u128>() {
            return Ok(());
        }
        // Another run may have paid some of these rows since they were looked up.
        let found =
            self.find(asset.home, &Vec::from_iter(due.iter().map(|row| row.key.as_str())))?;
        let unpaid = due.iter().zip(found).filter(|(_, committed)| committed.is_none());
        let needed: u128 = unpaid.map(|(payment, _)| u128::from(payment.amount)).sum();
        if spendable >= needed {
            return Ok(());
        }
        Err(Failure::general(format!(
            "{} can spend {}, which is {} too little of {}; nothing was paid",
            names::shown(&self.owners[0]),
            asset.decimals.text(spendable),
            asset.decimals.text(needed - spendable),
            harmless(asset.name()),
        )))
    }

    /// Pays the rows of a round. Fails with the first error that is no refusal of a row.
    pub(super) fn pay(&self, payments: &mut [Payment], round: &[usize]) -> Result<(), Failure> {
        let mut by_asset = BTreeMap::<TransactionId, Vec<usize>>::new();
        round.iter().for_each(|&at| by_asset.entry(payments[at].asset.id).or_default().push(at));
        let mut calls = Vec::new();
        for (asset, due) in &by_asset {
            let account = &self.accounts[asset];
            let rows = due.iter().map(|at| &payments[*at]);
            self.gather(account, rows.clone().map(|row| u128::from(row.amount)).sum())?;
            let transfers = Vec::from_iter(rows.map(|row| account.transfer(row, account.tag)));
            calls.push((&account.client, transfers));
        }
        // One call pays its assets in turn. Calls at the same moment share requests and blocks, on each shard.
        let keys = &self.keys;
        let outcomes = thread::scope(|scope| {
            let threads = Vec::from_iter(calls.iter().map(|(client, transfers)| {
                scope.spawn(move || client.transfer_each(transfers, keys))
            }));
            Vec::from_iter(threads.into_iter().flat_map(|it| it.join().expect("no payment panics")))
        });
        let mut first_error = None;
        for (at, outcome) in by_asset.into_values().flatten().zip(outcomes) {
            let payment = &mut payments[at];
            match outcome {
                Ok(sent) => {
                    payment.status =
                        if sent.resubmitted { Status::PaidEarlier } else { Status::Paid };
                    payment.id = Some(sent.id);
                    payment.height = sent.height;
                }
                Err(error) if refuses_row(&error) => {
                    payment.status = Status::Refused;
                    payment.reason = Some(failure(error).message);
                }
                Err(error) => {
                    if matches!(error, Error::OutcomeUnknown { .. }) {
                        payment.status = Status::Unknown;
                    }
                    first_error.get_or_insert(error);
                }
            }
        }
        first_error.map_or(Ok(()), |error| Err(failure(error)))
    }

    fn forms_of(&self, key: &str) -> Vec<String> {
        self.shards[0].key_forms(self.keys[0], key)
    }

    /// Why the ledger would refuse every payment of an asset. A certified client cannot read all of it, and the
    /// ledger enforces it anyway, so a failed read stops nothing.
    fn stop(&self, asset: &Asset) -> Option<String> {
        let Account { client, class, .. } = &self.accounts[&asset.id];
        let class = class.as_ref()?;
        let standing = client.standing(&asset.id).ok()?;
        if let Some(freeze) = standing.frozen_by {
            return Some(format!("{} is frozen by transaction {freeze}", asset.name()));
        }
        if standing.is_expired(clock::unix_ms()) {
            return Some(format!("{} has expired", asset.name()));
        }
        let is_frozen = |owner: &&PublicKey| {
            client.freezes(&class.name, Subject::Key(**owner)).is_ok_and(|freezes| freezes.frozen)
        };
        let frozen = self.owners.iter().find(is_frozen)?;
        Some(format!("{} is frozen in the class {}", names::shown(frozen), class.name))
    }

    fn spendable(&self, asset: &Asset) -> Result<u128, Failure> {
        let client = &self.accounts[&asset.id].client;
        let Some(shards) = client.shards() else {
            return client.spendable(&self.owners, &asset.id).map(u128::from).map_err(failure);
        };
        let (owners, id) = (&self.owners, &asset.id);
        let on_shard = |shard: &Client| shard.spendable(owners, &shards.id_on(shard, id)?);
        let amounts = shards.each(on_shard).map_err(failure)?;
        Ok(amounts.iter().map(|amount| u128::from(amount.value)).sum())
    }

    /// On shards, moves to the home what the payer lacks there.
    fn gather(&self, account: &Account, amount: u128) -> Result<(), Failure> {
        let Account { client, template, .. } = account;
        let Some(shards) = client.shards().filter(|_| amount > 0) else { return Ok(()) };
        let whole = template.clone().to(self.owners[0], amount.try_into().unwrap_or(u64::MAX));
        shards.gather(&whole, client, &self.owners, &self.keys).map(drop).map_err(failure)
    }
}

impl Account {
    fn transfer(&self, payment: &Payment, tag: Option<&str>) -> Transfer {
        let share = Share { amount: payment.amount, condition: payment.recipient.clone() };
        let transfer = self.template.clone().share(share).metadata(&payment.metadata);
        let transfer = transfer.idempotency_key(&payment.key);
        tag.into_iter().fold(transfer, Transfer::with_request)
    }
}

/// Whether other rows can be paid after this error.
fn refuses_row(error: &Error) -> bool {
    match error {
        Error::Rejected(answer) => !matches!(answer.status, 401 | 403 | 408 | 429),
        Error::Payment(cause) => matches!(**cause, PaymentError::IdempotencyKeyUsed { .. }),
        _ => false,
    }
}
