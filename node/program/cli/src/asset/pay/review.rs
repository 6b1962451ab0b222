//! Decides which rows of a table are due, and which stop the command. It pays nothing.

use std::{collections::HashMap, path::Path, rc::Rc};

use cairn_base::exit::Failure;
use cairn_client::{Decimals, Difference, Height, TransactionId, ledger::condition::Fingerprint};
use cairn_tables::{Plan, RowRange, UnitColumn, json::Json};

use super::{
    batch, other_flags, references,
    rows::{Payment, Status},
};
use crate::{
    asset::table::{self, Faults},
    context::names::AssetName,
};

/// The most values of `--asset-column`. Each takes several requests.
const ASSETS_MAX: usize = 200;

/// The earlier payments of so many rows are in memory at once.
pub(super) const ROWS_READ: usize = 1000;

/// What a review reads. The payer is given.
pub(super) trait Ledger {
    /// The id of the asset with a name.
    fn resolve(&self, name: &AssetName) -> Result<TransactionId, Failure>;

    /// The same for a value of the file. The inner error says that no single asset has the name.
    fn find_asset(&self, name: &AssetName) -> Result<Result<TransactionId, String>, Failure>;

    /// The asset with an id that was returned for this name.
    fn open(&mut self, id: TransactionId, name: &AssetName) -> Result<Asset, Failure>;

    /// How many shards there are; 1 for a single ledger. Each knows only its own idempotency keys.
    fn shards(&self) -> usize;

    /// Whether the payer has all its former keys. Only their secrets find the references that they have sealed.
    fn has_former_keys(&self) -> Result<bool, Failure>;

    /// For each idempotency key, the transaction that has used it on a shard.
    fn find(&self, shard: usize, keys: &[&str]) -> Result<Vec<Option<Committed>>, Failure>;

    /// Reads such transactions in bulk. Until the next call, [`Self::paid_by`] and [`Self::compare`] need no request for
    /// them, unless they are erased or pruned.
    fn read_ahead(&self, committed: &[Committed]);

    /// The first output of such a transaction. `None` if its block is pruned. Fails if it has another key.
    fn paid_by(&self, committed: Committed, key: &str) -> Result<Option<Paid>, Failure>;

    /// The metadata of such a transaction, if it is among those that were read ahead.
    fn metadata_of(&self, committed: Committed) -> Option<Json>;

    /// Each element of `recipients` has the rows of one asset and recipient.
    fn last_payments(&self, recipients: &[Vec<&Payment>]) -> Result<Vec<LastPayments>, Failure>;

    /// Compares a payment with the transaction that has used its idempotency key at the home of its asset. Fails if the
    /// ledger contradicts the lookup.
    fn compare(
        &self,
        payment: &Payment,
        committed: Committed,
    ) -> Result<Option<Difference>, Failure>;
}

/// An asset that the file pays.
pub(super) struct Asset {
    /// Its id at its home.
    pub(super) id: TransactionId,
    /// The index of the shard on which it is paid.
    pub(super) home: usize,
    pub(super) decimals: Decimals,
    /// The name that the user gave, then those that the ledger has.
    pub(super) names: Vec<String>,
}

#[derive(Clone, Copy)]
pub(super) struct Committed {
    pub(super) id: TransactionId,
    pub(super) height: Option<Height>,
    pub(super) shard: usize,
}

/// Who got how much by an earlier payment.
#[derive(Clone, Copy)]
pub(super) struct Paid {
    pub(super) asset: TransactionId,
    pub(super) recipient: Fingerprint,
    pub(super) amount: u64,
}

/// What an earlier payment shows of its flags.
#[derive(Clone)]
pub(super) struct LastPayment {
    pub(super) amount: u64,
    /// Its reference, or the name of its batch. `None` if that is sealed.
    pub(super) reference: Option<String>,
    /// Whether it has [`batch::TAG`]. The batches of earlier releases lack it.
    pub(super) is_tagged: bool,
    /// Whether it has [`references::SEALED_TAG`]. The payments of earlier releases lack it.
    pub(super) has_sealed_reference: bool,
}

/// For each row of a recipient, the last payment of its amount, the last of one of its other amounts, and the last of all.
pub(super) type LastPayments = Vec<[Option<LastPayment>; 3]>;

/// What the flags say beyond the reading of the file.
pub(super) struct Request<'a> {
    pub(super) file: &'a Path,
    /// `None` if a column names the assets.
    pub(super) asset: Option<&'a AssetName>,
    pub(super) is_batch: bool,
    /// Whether `--only` may have left out the rows of other assets.
    pub(super) chooses_rows: bool,
    /// The rows that are due although they resemble paid ones.
    pub(super) new: &'a [RowRange],
    /// The present year.
    pub(super) year: i16,
}

pub(super) struct Review {
    pub(super) assets: Vec<Rc<Asset>>,
    pub(super) payments: Vec<Payment>,
}

/// The failure if the ledger does not show the payment that a lookup has named.
pub(super) fn unconfirmed(id: TransactionId) -> Failure {
    Failure::general(format!(
        "a validator names transaction {id} as an earlier payment, which further answers contradict; \
         nothing was paid: try again, or with another --url"
    ))
}

/// Chooses among the payments with references that the recipient of the rows has got.
pub(super) fn last_among(newest_first: &[LastPayment], rows: &[&Payment]) -> LastPayments {
    let of_row = |row: &&Payment| {
        let own = newest_first.iter().find(|it| it.amount == row.amount);
        let other = newest_first.iter().find(|it| row.other_amounts.contains(&it.amount));
        [own, other, newest_first.first()].map(Option::<&_>::cloned)
    };
    rows.iter().map(of_row).collect()
}

impl Asset {
    pub(super) fn name(&self) -> &str {
        &self.names[0]
    }
}

impl Request<'_> {
    pub(super) fn calls_new(&self, row: u64) -> bool {
        self.new.iter().any(|rows| rows.contains(row))
    }
}

impl Review {
    /// What is wrong with single rows is added to `faults`. Nothing may be paid unless those stay empty.
    pub(super) fn of(
        plan: &Plan,
        request: &Request<'_>,
        ledger: &mut impl Ledger,
        faults: &mut Faults,
    ) -> Result<Self, Failure> {
        let mut review = Self { assets: Vec::new(), payments: Vec::new() };
        let assets = review.open_assets(plan, request, ledger)?;
        review.check_units(plan, &assets, request)?;
        for (row, asset) in plan.assets.iter().zip(assets) {
            match asset.and_then(|asset| Payment::of(row, asset, &plan.payout)) {
                Ok(payment) => review.payments.push(payment),
                Err(why) => faults.add(row.row, why),
            }
        }
        if request.is_batch {
            batch::mark_paid(&mut review.payments, &plan.payout, request, ledger, faults)?;
        } else {
            references::mark_paid(&mut review, request, ledger, faults)?;
        }
        other_flags::check(&review, &plan.payout, request, ledger, faults)?;
        Ok(review)
    }

    pub(super) fn due_in(&self, asset: &Asset) -> Vec<&Payment> {
        self.rows(asset, Status::Due).collect()
    }

    /// The sum of an asset's rows with a status, in its decimals.
    pub(super) fn total(&self, asset: &Asset, status: Status) -> String {
        let amounts = self.rows(asset, status).map(|payment| u128::from(payment.amount));
        asset.decimals.text(amounts.sum::<u128>())
    }

    pub(super) fn summary(&self, asset: &Asset) -> String {
        let describe = |status| {
            let count = self.rows(asset, status).count();
            let total = self.total(asset, status);
            format!("{total} in {count} {}", if count == 1 { "row" } else { "rows" })
        };
        let due = format!("to pay: {}, of {}", describe(Status::Due), asset.name());
        if self.rows(asset, Status::PaidEarlier).next().is_none() {
            return due;
        }
        format!("{due}; paid earlier: {}", describe(Status::PaidEarlier))
    }

    fn rows(&self, asset: &Asset, status: Status) -> impl Iterator<Item = &Payment> {
        let id = asset.id;
        self.payments.iter().filter(move |row| row.asset.id == id && row.status == status)
    }

    /// The asset of each row, or why it has none.
    fn open_assets(
        &mut self,
        plan: &Plan,
        request: &Request<'_>,
        ledger: &mut impl Ledger,
    ) -> Result<Vec<Result<Rc<Asset>, String>>, Failure> {
        if let Some(name) = request.asset {
            let id = ledger.resolve(name)?;
            let asset = self.add(ledger.open(id, name)?);
            return Ok(vec![Ok(asset); plan.assets.len()]);
        }
        let column = plan.payout.units.iter().find(|column| column.names_assets);
        let column = column.expect("without --asset, --asset-column names a column");
        assert_eq!(column.values.len(), plan.assets.len(), "each row has a value");
        let mut known = HashMap::<&str, Result<Rc<Asset>, String>>::new();
        for (_, value) in &column.values {
            if known.contains_key(value.as_str()) {
                continue;
            }
            if known.len() == ASSETS_MAX {
                let many = format!("column {:?} names more than {ASSETS_MAX} assets", column.name);
                return Err(table::stop(request.file, &[format!("{many}: divide the file")]));
            }
            let named = named_asset(value, ledger)?;
            let asset = match named {
                Ok((id, name)) => Ok(self.add(ledger.open(id, &name)?)),
                Err(why) => Err(format!(
                    "the asset {value:?}: {why}; --only {} --asset ASSET pays these rows in any asset",
                    cairn_tables::quoted(&format!("{}={value}", column.name))
                )),
            };
            known.insert(value, asset);
        }
        Ok(column.values.iter().map(|(_, value)| known[value.as_str()].clone()).collect())
    }

    /// Two names may mean one asset.
    fn add(&mut self, asset: Asset) -> Rc<Asset> {
        let known = self.assets.iter().find(|other| other.id == asset.id).cloned();
        known.unwrap_or_else(|| {
            let asset = Rc::new(asset);
            self.assets.push(Rc::clone(&asset));
            asset
        })
    }

    /// Fails if the file says that rows are in another currency or asset than the one that they would pay.
    fn check_units(
        &self,
        plan: &Plan,
        assets: &[Result<Rc<Asset>, String>],
        request: &Request<'_>,
    ) -> Result<(), Failure> {
        let mut doubts = Vec::new();
        for column in plan.payout.units.iter().filter(|column| !column.names_assets) {
            for asset in &self.assets {
                let cells = column.values.iter().zip(assets);
                let cells =
                    cells.filter(|(_, own)| own.as_ref().is_ok_and(|own| own.id == asset.id));
                let cells = Vec::from_iter(cells.map(|((row, value), _)| (*row, value.as_str())));
                doubts.extend(column.check(&cells, &asset.names).err());
            }
        }
        if doubts.is_empty() { Ok(()) } else { Err(table::stop(request.file, &doubts)) }
    }
}

/// The asset that a value of the file names, or why it names none.
fn named_asset(
    value: &str,
    ledger: &impl Ledger,
) -> Result<Result<(TransactionId, AssetName), String>, Failure> {
    match UnitColumn::asset_name(value).parse::<AssetName>() {
        Ok(name) => Ok(ledger.find_asset(&name)?.map(|id| (id, name))),
        Err(why) => Ok(Err(why)),
    }
}
