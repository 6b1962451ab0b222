//! Stops at the rows that an earlier import has written with other flags or columns. Their transactions differ, so they
//! are compared with the issuer's assets that no row accounts for. An erased asset has only its fingerprint. If no row
//! has that, it is certainly of another file only if this one has all its fields.

use std::{
    cell::{LazyCell, OnceCell},
    collections::{BTreeMap, HashMap, HashSet},
    iter::Peekable,
};

use cairn_base::exit::Failure;
use cairn_client::{ErrorCode, Height, Query, Result as Answer, TransactionId, api::Asset};
use cairn_ledger::ids::Hash;
use cairn_tables::{Column, Imported, Lookalikes};

use super::{
    Arguments,
    fingerprint::{self, Fingerprint},
    issuer::{Draft, owners},
    survey::{Existing, Survey, Surveyed},
};
use crate::{
    asset::table::Faults,
    console::progress::Progress,
    context::client::{failure, json_of},
};

/// The most that API v2 allows.
const PAGE_ROWS: u64 = 1000;

const REMEDY: &str = "--again ROWS imports the rows as further assets";
const SKIPPED: &str = "it resembles this asset, and is not written again";

/// The issuer's assets, except those of another class than that of the import. A run may have forgotten `--class`.
pub(super) struct EarlierAssets(Peekable<Box<dyn Iterator<Item = Answer<Asset>>>>);

/// The erased assets that no row accounts for.
#[derive(Default)]
struct ErasedAssets {
    by_values: HashMap<u64, Vec<ErasedAsset>>,
    /// The shapes of the file's rows.
    shapes: HashSet<u64>,
    /// The last block with an asset of such a shape.
    last_import: Option<Height>,
}

struct ErasedAsset {
    id: TransactionId,
    shape: u64,
    /// An import after this block has confirmed the file's columns. Retention erases daily, so there the block of the
    /// asset counts, and otherwise that of its erasure.
    doubtful_to: Height,
    /// The results of [`own_amount`] and [`own_owner`].
    amount: Option<String>,
    owner: OnceCell<Option<String>>,
    has_row: bool,
}

impl ErasedAssets {
    /// Takes each asset of the issuer, oldest first.
    fn note(
        &mut self,
        asset: &Asset,
        is_accounted: bool,
        survey: &Survey<'_>,
        arguments: &Arguments,
    ) {
        let metadata = asset.metadata.as_deref().map(json_of).unwrap_or_default();
        let key =
            metadata["$cairn"]["idempotency"]["key"].as_str().and_then(|key| key.parse().ok());
        let Fingerprint { values, shape } = match key {
            Some(key) => self.fingerprint_in(&key, asset, survey),
            // Once imports write keys, an asset without one is no row.
            None if self.last_import.is_some() => return,
            None => Fingerprint { values: 0, shape: u64::MAX },
        };
        if self.shapes.contains(&shape) {
            self.last_import = Some(asset.created.height);
        }
        let Some(erasure) = asset.erased.as_ref().filter(|_| !is_accounted) else { return };
        let is_retention = erasure.ground.as_deref() == Some("retention");
        self.by_values.entry(values).or_default().push(ErasedAsset {
            id: asset.id,
            shape,
            doubtful_to: if is_retention { asset.created.height } else { erasure.height },
            amount: own_amount(asset, survey, arguments),
            owner: OnceCell::new(),
            has_row: false,
        });
    }

    /// Only the key that has imported an asset reads its fingerprint. Any other gives random numbers.
    fn fingerprint_in(&self, key: &Hash, asset: &Asset, survey: &Survey<'_>) -> Fingerprint {
        let issuer = &survey.issuer;
        let mut readings = issuer.keys().map(|signer| Fingerprint::in_key(key, signer));
        readings.find(|it| self.shapes.contains(&it.shape)).unwrap_or_else(|| {
            let is_doubtful = asset.erased.is_some() && issuer.keys().count() > 1;
            let client = survey.client.filter(|_| is_doubtful);
            let creation = client.and_then(|it| it.library().transaction(&asset.id).ok());
            Fingerprint::in_key(key, creation.map_or(&issuer.key, |it| issuer.key_of(&it)))
        })
    }

    /// One that had the values of a row. It counts for each such row, because nothing shows which it was.
    fn asset_of(&mut self, draft: &Draft<'_>, survey: &Survey<'_>) -> Option<TransactionId> {
        if self.by_values.is_empty() {
            return None;
        }
        let number = |amount: &Option<String>| amount.as_ref()?.parse::<f64>().ok();
        let (amount, owner) = (number(&draft.asset.amount), draft.owner());
        let mut found = None;
        for values in fingerprint::possible_values(draft.asset) {
            for erased in self.by_values.get_mut(&values).into_iter().flatten() {
                // An owner that cannot be read may be that of the row.
                let read = || own_owner(&erased.id, survey).ok().flatten();
                let is_other = |own: &String| {
                    erased.owner.get_or_init(read).as_ref().is_some_and(|it| it != own)
                };
                if number(&erased.amount).is_none_or(|it| Some(it) == amount)
                    && !owner.as_ref().is_some_and(is_other)
                {
                    erased.has_row = true;
                    found.get_or_insert(erased.id);
                }
            }
        }
        found
    }

    /// One that may be a row although no row has its values: other rows were imported in another form, or nothing shows
    /// that the file has its fields, as after a column was removed, or if an earlier release wrote it.
    fn suspect(&self, rows: &[Surveyed<'_>], has_lookalikes: bool) -> Option<TransactionId> {
        let possible =
            LazyCell::new(|| fingerprint::possible_shapes(rows.iter().map(|it| it.0.asset)));
        let is_doubtful = |erased: &ErasedAsset| {
            self.last_import <= Some(erased.doubtful_to)
                && !self.shapes.contains(&erased.shape)
                && !possible.contains(&erased.shape)
        };
        let without_row = self.by_values.values().flatten().filter(|erased| !erased.has_row);
        without_row.filter(|it| has_lookalikes || is_doubtful(it)).map(|it| it.id).min()
    }
}

impl EarlierAssets {
    /// `None` if there are none. The list ends before the rows are looked up, so the assets that a simultaneous run
    /// makes of them are either not in it, or accounted for.
    pub(super) fn list(survey: &Survey<'_>) -> Result<Option<Self>, Failure> {
        let Some(client) = survey.client.map(|client| client.library()) else { return Ok(None) };
        client.current_height().map_err(failure)?;
        let query =
            Query::new().parameter("issuer", survey.issuer.key.public()).page_size(PAGE_ROWS);
        let class = survey.class.map(|class| class.rules.name.clone());
        let is_of_other_class = move |asset: &Asset| {
            asset.class.as_ref().zip(class.as_ref()).is_some_and(|(own, name)| own.name != *name)
        };
        let assets = client.assets(query.allow_partial()).items();
        let assets: Box<dyn Iterator<Item = Answer<Asset>>> =
            Box::new(assets.filter(move |asset| !asset.as_ref().is_ok_and(&is_of_other_class)));
        let mut assets = assets.peekable();
        let has_any = assets.peek().is_some();
        Ok(has_any.then_some(Self(assets)))
    }

    /// Adds a fault for each new row that resembles one of them, or with `--skip-changed` marks it as skipped. Adds
    /// one for all other new rows if an erased asset may be among them.
    pub(super) fn compare(
        self,
        rows: &mut [Surveyed<'_>],
        columns: &[Column],
        survey: &Survey<'_>,
        arguments: &Arguments,
        faults: &mut Faults,
    ) -> Result<(), Failure> {
        let accounted: HashSet<_> =
            rows.iter().filter_map(|(_, existing)| Some(existing.as_ref()?.id)).collect();
        let is_confirmed = |row: u64| arguments.again.iter().any(|rows| rows.contains(row));
        let new = rows.iter().filter(|(_, existing)| existing.is_none()).map(|(draft, _)| draft);
        let new = Vec::from_iter(new.filter(|draft| !is_confirmed(draft.asset.row)));
        if new.is_empty() {
            return Ok(());
        }
        // A unique field finds the asset of a row without a search, and after an erasure.
        let has_unique_field = survey.class.is_some_and(|class| !class.rules.unique.is_empty());
        let mut lookalikes = Lookalikes::new(columns, survey.class.is_some());
        for draft in &new {
            lookalikes.add(draft.asset, draft.owner().as_deref());
        }
        let progress = Progress::counted("comparing", "assets");
        let mut found = BTreeMap::new();
        let shapes = rows.iter().map(|(draft, _)| Fingerprint::of(draft.asset).shape).collect();
        let mut erased = ErasedAssets { shapes, ..ErasedAssets::default() };
        for (count, asset) in (1..).zip(self.0) {
            progress.at(count);
            let asset = match asset {
                Err(error) if error.code() == Some(&ErrorCode::SearchOff) => {
                    if !has_unique_field {
                        let why = format!(
                            "this node has no search index, which shows whether the row was imported in another \
                             form: give the --url of a node that has one, or {REMEDY}"
                        );
                        new.iter().for_each(|draft| faults.add(draft.asset.row, why.clone()));
                    }
                    return Ok(());
                }
                asset => asset.map_err(failure)?,
            };
            erased.note(&asset, accounted.contains(&asset.id), survey, arguments);
            if !accounted.contains(&asset.id)
                && let Some(row) = row_of(&asset, &lookalikes, survey, arguments)?
            {
                lookalikes.remove(row);
                found.insert(row, asset.id);
            }
            if lookalikes.is_empty() {
                break;
            }
        }
        progress.done();
        for draft in new.iter().filter(|_| !has_unique_field) {
            if let Some(id) = erased.asset_of(draft, survey) {
                found.entry(draft.asset.row).or_insert(id);
            }
        }
        if let Some(id) = erased.suspect(rows, !found.is_empty()).filter(|_| !has_unique_field) {
            let why = format!(
                "an asset that you have issued was erased, such as {id}, and other flags or columns may have made it \
                 of the row: remove the erased rows from the file, and for the others {REMEDY}. \
                 That confirms these columns for later imports, which then write an erased row again if the file has it"
            );
            let others =
                new.iter().map(|draft| draft.asset.row).filter(|row| !found.contains_key(row));
            others.for_each(|row| faults.add(row, why.clone()));
        }
        let Some(first) = found.values().next() else { return Ok(()) };
        let why = format!(
            "an asset that you have issued has or had the same values, such as {first}, so other flags or columns may have \
             imported the row: --skip-changed imports only the other rows, {REMEDY}"
        );
        for (draft, existing) in rows {
            let Some(id) = found.get(&draft.asset.row) else { continue };
            if arguments.skip_changed {
                *existing = Some(Existing::skipped(*id, SKIPPED));
            } else {
                faults.add(draft.asset.row, why.clone());
            }
        }
        Ok(())
    }
}

/// The row that resembles an asset.
fn row_of(
    asset: &Asset,
    lookalikes: &Lookalikes,
    survey: &Survey<'_>,
    arguments: &Arguments,
) -> Result<Option<u64>, Failure> {
    let Some(data) = &asset.data else { return Ok(None) };
    let mut imported = Imported::new(data.get(), own_amount(asset, survey, arguments).as_deref());
    // A list does not have the first owner, so only a likely asset costs a request.
    if arguments.table.owner_column.is_some()
        && lookalikes.find(&imported).is_some()
        && let Some(owner) = own_owner(&asset.id, survey)?
    {
        imported.set_owner(&owner);
    }
    Ok(lookalikes.find(&imported))
}

/// The first amount, if the rows have their own. An import without such a column gives 1.
fn own_amount(asset: &Asset, survey: &Survey<'_>, arguments: &Arguments) -> Option<String> {
    let decimals = survey.class.map(|class| class.register.decimals).unwrap_or_default();
    let amount = decimals.text(asset.amount.parse::<u64>().ok()?);
    (arguments.table.amount_column.is_some() && amount.parse() != Ok(1.0)).then_some(amount)
}

/// The first owner. An import without such a column gives the issuer.
fn own_owner(id: &TransactionId, survey: &Survey<'_>) -> Result<Option<String>, Failure> {
    let Some(client) = survey.client else { return Ok(None) };
    let creation = client.library().transaction(id).map_err(failure)?;
    let first = creation.outputs().first().map(|output| &output.condition);
    Ok(first.filter(|owner| owner.keys()[..] != [survey.issuer.key.public()]).map(owners))
}
