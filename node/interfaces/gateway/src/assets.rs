//! Finds the asset that a field names, and its decimal places. A usual payment needs no request for either.

use std::{
    borrow::Borrow,
    collections::{HashMap, HashSet},
    hash::Hash,
    sync::Arc,
    time::Duration,
};

use cairn_base::clock::Stopwatch;
use cairn_client::{
    AssetName, Client, Decimals, Error, ErrorCode, Query, TermsError, TransactionId,
};
use parking_lot::Mutex;
use tokio::task::block_in_place;

use crate::{
    call::Call,
    lookup::SharedLookup,
    rejection::{NOT_POSSIBLE, Rejection},
    schema::Fields,
};

const REMEMBERED_MAX: usize = 10_000;

/// A longer name is looked up each time, which bounds the memory.
const REMEMBERED_NAME_BYTES_MAX: usize = 256;

/// An answer can be the word of one validator, so it is not believed for ever.
const REMEMBERED_FOR: Duration = Duration::from_secs(60);

/// The scales of assets, and the names that never mean another asset.
#[derive(Debug, Default)]
pub(crate) struct KnownAssets {
    scales: Remembered<TransactionId, Decimals>,
    /// Each with whether it can never become ambiguous.
    names: Remembered<String, (TransactionId, bool)>,
    /// By the text of the field, so that different assets are read at the same time.
    lookups: Mutex<HashMap<String, Arc<AssetLookup>>>,
}

type AssetLookup = SharedLookup<(), Result<(), Rejection>>;

#[derive(Debug)]
struct Remembered<K, V>(Mutex<HashMap<K, (V, Asked)>>);

/// When a value was asked for.
#[derive(Clone, Copy, Debug)]
struct Asked {
    at: Stopwatch,
    /// See [`Client::recoveries_noticed`].
    recoveries: u64,
}

impl Call<'_> {
    /// Reads what [`Self::asset`] needs for the body, together with other calls. Fails only if the ledger does not answer,
    /// and leaves any other fault to the plan.
    pub(crate) async fn remember_asset(&self) -> Result<(), Rejection> {
        let Some(lookup) = self.needed_lookup() else { return Ok(()) };
        let read = move || {
            // The answer must be younger than the requests of the other calls too.
            let latest = Call { began: Stopwatch::start(), ..self.clone() };
            latest.asset(&latest.body).map(drop)
        };
        let threads = &self.service.threads;
        match lookup.join(&[], move |_| threads.run(read)).await {
            Err(rejection) if rejection.is_transient() => Err(rejection),
            _ => Ok(()),
        }
    }

    pub(crate) fn scale(&self, asset: &TransactionId) -> Result<Decimals, Rejection> {
        let scales = &self.service.known_assets.scales;
        if let Some((scale, _)) = scales.get(asset, self.client) {
            return Ok(scale);
        }
        let asked = Asked::by(self.ledger.first());
        let scale = block_in_place(|| self.ledger.home(asset)?.decimals(asset))?;
        scales.insert(*asset, scale, asked);
        Ok(scale)
    }

    /// The field `asset` as in [`Self::asset_id`], and its scale.
    pub(crate) fn asset(
        &self,
        fields: &Fields<'_>,
    ) -> Result<(TransactionId, Decimals), Rejection> {
        let asset = self.asset_id(fields, "asset")?;
        let scale = self.scale(&asset);
        Ok((asset, scale.map_err(|rejection| rejection.blaming(&fields.path("asset")))?))
    }

    /// The id at its home of the asset that a field or a parameter names. The answer to a write must not need it,
    /// because the name may be gone when the request is repeated.
    pub(crate) fn asset_id(
        &self,
        fields: &Fields<'_>,
        field: &str,
    ) -> Result<TransactionId, Rejection> {
        let name = asset_name(fields, field)?;
        let id = self.resolve(&name).or_else(|error| match (&name, fields.text("from")) {
            (AssetName::OnlyOf(class), Some(payer)) if is_ambiguous(&error) => {
                block_in_place(|| self.only_asset_of(payer, class))?.ok_or(error)
            }
            _ => Err(error),
        });
        id.map_err(|error| of_name(error, &fields.path(field)))
    }

    /// The asset in the path, and its home. Reads there then see every write that any replica has answered.
    pub(crate) fn current_asset(&self) -> Result<(TransactionId, &Client), Rejection> {
        let id = self.asset_id(&self.parameters, "id")?;
        let home = self.ledger.home(&id)?;
        home.current_height()?;
        Ok((id, home))
    }

    /// [`Self::asset_id`] for a record that is updated or deleted. Its name must never have meant another record.
    pub(crate) fn record_to_change(
        &self,
        fields: &Fields<'_>,
        field: &str,
    ) -> Result<TransactionId, Rejection> {
        let name = asset_name(fields, field)?;
        let id = self.asset_id(fields, field)?;
        let checked = self.ledger.home(&id)?.check_never_reused(&name, id);
        checked.map(|()| id).map_err(|error| of_name(error, &fields.path(field)))
    }

    /// The first asset of a class that an account has got, unless it has another now. The class's name has meant that one
    /// in all its payments, and it can pay no other. So a further asset of the class does not stop them.
    fn only_asset_of(
        &self,
        account: &str,
        class: &str,
    ) -> cairn_client::Result<Option<TransactionId>> {
        let owner = self.service.accounts.public_key(account);
        let mut assets = HashSet::new();
        for shard in self.ledger.all() {
            shard.current_height()?;
            let outputs = || Query::new().owner(&owner).class(class);
            let first = shard.outputs(outputs().page_size(1)).items().take(1);
            let unspent = shard.outputs(outputs().spent(false).page_size(1_000)).items();
            let mut seen = HashSet::new();
            for output in first.chain(unspent) {
                let local = output?.asset_id;
                if seen.insert(local) {
                    assets.insert(self.ledger.id_at_home(&local)?);
                }
                if assets.len() > 1 {
                    return Ok(None);
                }
            }
        }
        Ok(assets.into_iter().next())
    }

    /// `None` if the field `asset` is invalid, is remembered, or cannot be.
    fn needed_lookup(&self) -> Option<Arc<AssetLookup>> {
        let known = &self.service.known_assets;
        let text = self.body.text("asset").filter(|it| it.len() <= REMEMBERED_NAME_BYTES_MAX)?;
        let id = match text.parse::<AssetName>().ok()? {
            AssetName::Id(id) => Some(id),
            name => self.remembered_id(&name.to_string()),
        };
        let is_known = id.is_some_and(|id| known.scales.get(&id, self.client).is_some());
        (!is_known).then(|| known.lookup(text))
    }

    /// A lookup that is younger than the request has seen every earlier write, so a list needs only one.
    fn remembered_id(&self, name: &str) -> Option<TransactionId> {
        let ((id, is_lasting), asked) = self.service.known_assets.names.get(name, self.client)?;
        (is_lasting || !self.began.until(&asked).is_zero()).then_some(id)
    }

    fn resolve(&self, name: &AssetName) -> cairn_client::Result<TransactionId> {
        if let AssetName::Id(id) = name {
            return self.ledger.id_at_home(id);
        }
        let names = &self.service.known_assets.names;
        let text = name.to_string();
        if let Some(id) = self.remembered_id(&text) {
            return Ok(id);
        }
        let asked = Asked::by(self.ledger.first());
        if let AssetName::OnlyOf(class) = name
            && !self.ledger.has_shards()
            && let Some(((id, _), _)) = names.get(&text, self.client)
            && block_in_place(|| self.ledger.first().is_still_only_asset(class, id))?
        {
            names.insert(text, (id, false), asked);
            return Ok(id);
        }
        let resolved = block_in_place(|| self.ledger.first().resolve_now(name))?;
        if !resolved.can_move && text.len() <= REMEMBERED_NAME_BYTES_MAX {
            names.insert(text, (resolved.id, resolved.is_lasting), asked);
        }
        Ok(resolved.id)
    }
}

impl KnownAssets {
    fn lookup(&self, text: &str) -> Arc<AssetLookup> {
        let mut lookups = self.lookups.lock();
        if lookups.len() >= REMEMBERED_MAX {
            lookups.clear();
        }
        Arc::clone(lookups.entry(text.to_owned()).or_default())
    }
}

impl Asked {
    /// The client of a list answers from a snapshot, which may be older than other requests.
    fn by(client: &Client) -> Self {
        Self { at: client.asked_at(), recoveries: client.recoveries_noticed() }
    }
}

impl<K, V> Default for Remembered<K, V> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Eq + Hash, V: Copy> Remembered<K, V> {
    /// A value, and when it was asked for.
    fn get<Q: Eq + Hash + ?Sized>(&self, key: &Q, client: &Client) -> Option<(V, Stopwatch)>
    where
        K: Borrow<Q>,
    {
        let (value, Asked { at, recoveries }) = *self.0.lock().get(key)?;
        let holds = at.elapsed() < REMEMBERED_FOR && recoveries == client.recoveries_noticed();
        holds.then_some((value, at))
    }

    fn insert(&self, key: K, value: V, asked: Asked) {
        let mut known = self.0.lock();
        if known.len() >= REMEMBERED_MAX {
            known.clear();
        }
        known.insert(key, (value, asked));
    }
}

fn asset_name(fields: &Fields<'_>, field: &str) -> Result<AssetName, Rejection> {
    let name = fields.required(field)?.parse::<AssetName>();
    name.map_err(|error| fields.rejection(field, ErrorCode::FieldValue, &error.to_string()))
}

fn is_ambiguous(error: &Error) -> bool {
    matches!(error, Error::Terms(cause) if matches!(**cause, TermsError::AmbiguousName { .. }))
}

/// A name that no asset has is answered like an id that none has.
fn of_name(error: Error, path: &str) -> Rejection {
    use TermsError::{EmptyClass, NoUniqueField, UnknownClass, UnknownName};
    match &error {
        Error::Terms(cause)
            if matches!(
                **cause,
                UnknownName(_) | UnknownClass(_) | EmptyClass(_) | NoUniqueField(_)
            ) =>
        {
            Rejection::new(ErrorCode::NotFound, error).in_field(path)
        }
        _ if error.code() == Some(&ErrorCode::SearchOff) => {
            let why = "the validators prune or keep no search index, so they cannot list a class: give the id, or `CLASS/VALUE`";
            Rejection::own(NOT_POSSIBLE, why).in_field(path)
        }
        _ => Rejection::from(error).blaming(path),
    }
}
