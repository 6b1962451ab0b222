//! Finds the shard of an asset, a name or a transaction.

use std::{
    sync::{PoisonError, mpsc},
    thread,
};

use cairn_api_types::TransactionStatus;
use cairn_ledger::{class::Class, ids::ChainId, link::voucher_id};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::Shards;
use crate::{
    AssetName, Client, Error, NotFound, Result, ShardError, TermsError, TransactionId, terms_in,
};

/// The most assets whose home is remembered.
const HOMES_MAX: usize = 100_000;

/// What a shard has of an id, from the weakest claim to the strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Claim {
    Nothing,
    Uncommitted,
    /// Another shard can have a copy.
    Committed,
    /// The transaction names the chain of this shard.
    Exclusive,
}

impl Shards {
    /// The shard that has created an asset. For an asset of an outside ledger, it is the shard to which that has come.
    pub fn home(&self, asset: &TransactionId) -> Result<&Client> {
        Ok(self.locate(asset)?.0)
    }

    /// The id that an asset has on a shard: away from its home, that of its voucher.
    pub fn id_on(&self, shard: &Client, asset: &TransactionId) -> Result<TransactionId> {
        let (home, id) = self.locate(asset)?;
        if home.index() == shard.index() {
            return Ok(id);
        }
        let voucher = voucher_id(home.chain_for_terms()?, id);
        // No shard knows this id before the first arrival.
        self.remember(voucher, home, id);
        Ok(voucher)
    }

    /// The id of the only asset of all shards with a name. An id needs no request.
    pub fn resolve(&self, name: &AssetName) -> Result<TransactionId> {
        let class = match name {
            AssetName::Id(id) => return Ok(*id),
            AssetName::OnlyOf(class) | AssetName::Unique(class, _) => self.current_class(class)?,
        };
        if !class.unique.is_empty() || matches!(name, AssetName::Unique(..)) {
            return self.home_of_class(&class)?.resolve(name);
        }
        let found = self.each(|shard| match shard.class(&class.name)? {
            Some(_) => shard.first_two(&class),
            None => Ok(Vec::new()),
        });
        let assets: Vec<_> = found?.into_iter().flat_map(|it| it.value).take(2).collect();
        Err(Error::from(match assets[..] {
            [only] => return Ok(only),
            [] => TermsError::EmptyClass(class.name),
            _ => TermsError::AmbiguousName { name: class.name, assets, forms: Vec::new() },
        }))
    }

    /// The shard that has committed a transaction, or else holds or has refused it.
    ///
    /// # Errors
    /// [`NotFound::Transaction`] only if every shard has answered.
    pub fn having(&self, id: &TransactionId) -> Result<&Client> {
        match self.search(*id, false) {
            Err(Error::NotFound(_)) => self.search(*id, true).or_else(|error| match error {
                Error::NotFound(_) => self.check_complete().and(Err(error)),
                other => Err(other),
            }),
            found => found,
        }
    }

    /// The shard for a signed or prepared transaction: that of its chain, or of its first input. `None` if it has
    /// neither.
    pub fn for_signed(&self, transaction: &[u8]) -> Result<Option<&Client>> {
        if let Some(chain) = named_chain(transaction) {
            return self.of_chain(chain).map(Some);
        }
        let whole: serde_json::Value = serde_json::from_slice(transaction).unwrap_or_default();
        let maker = whole["inputs"][0]["fulfills"]["transaction_id"].as_str();
        maker.and_then(|id| id.parse().ok()).map(|id| self.having(&id)).transpose()
    }

    /// The current version of a class: from the first shard, or while that is down from another.
    pub fn current_class(&self, name: &str) -> Result<Class> {
        match self.first().current_class(name) {
            Err(error) if error.is_transient() => {
                let carried = self.0[1..].iter().find_map(|it| it.current_class(name).ok());
                carried.ok_or_else(|| self.first().needed(error))
            }
            found => found,
        }
    }

    /// The shard that creates all assets of a class with unique fields.
    #[doc(hidden)]
    pub fn home_of_class(&self, class: &Class) -> Result<&Client> {
        class.home.map_or(Ok(self.first()), |chain| self.of_chain(chain))
    }

    /// The home of an asset or a voucher, and its id there.
    pub(super) fn locate(&self, asset: &TransactionId) -> Result<(&Client, TransactionId)> {
        let homes = || self.set().homes.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((index, id)) = homes().get(asset).copied() {
            return Ok((&self.0[index], id));
        }
        let (home, id) = match self.having(asset) {
            Err(Error::NotFound(_)) => self.locate_voucher(asset)?,
            found => (found?, *asset),
        };
        home.check_asset(&id)?;
        self.remember(*asset, home, id);
        Ok((home, id))
    }

    fn remember(&self, asset: TransactionId, home: &Client, id: TransactionId) {
        let mut homes = self.set().homes.lock().unwrap_or_else(PoisonError::into_inner);
        if homes.len() >= HOMES_MAX {
            homes.clear();
        }
        homes.insert(asset, (home.index(), id));
    }

    fn locate_voucher(&self, asset: &TransactionId) -> Result<(&Client, TransactionId)> {
        let mut found = Vec::new();
        for shard in &self.0 {
            let id = shard.linked_asset(asset)?;
            let Some(home) = shard.voucher(&id)? else { continue };
            match self.of_chain(home.chain_id) {
                Ok(client) => return Ok((client, home.asset_id)),
                Err(_) => found.push((shard, id)),
            }
        }
        match found[..] {
            [] => Err(NotFound::Asset(*asset).into()),
            [only] => Ok(only),
            _ => {
                Err(ShardError::Ambiguous(*asset, found.iter().map(|it| it.0.label()).collect())
                    .into())
            }
        }
    }

    /// Asks all shards at once. An exclusive claim ends the search, so a slow shard holds up no other.
    fn search(&self, id: TransactionId, is_thorough: bool) -> Result<&Client> {
        let (sender, receiver) = mpsc::channel();
        for shard in &self.0 {
            let shard = shard.clone();
            let sender = sender.clone();
            thread::spawn(move || {
                drop(sender.send((shard.index(), claim(&shard, &id, is_thorough))))
            });
        }
        drop(sender);
        let mut claims = vec![Claim::Nothing; self.0.len()];
        let mut failure = None;
        for (index, answer) in receiver {
            match answer {
                Ok(Claim::Exclusive) => return Ok(&self.0[index]),
                Ok(claim) => claims[index] = claim,
                Err(error) => failure = Some(self.0[index].needed(error)),
            }
        }
        let best = claims.iter().copied().fold(Claim::Uncommitted, Claim::max);
        let found: Vec<_> = self.0.iter().filter(|it| claims[it.index()] == best).collect();
        match (&found[..], failure) {
            (_, Some(error)) => Err(error),
            ([], None) => Err(NotFound::Transaction(id).into()),
            ([only], None) => Ok(only),
            _ => Err(ShardError::Ambiguous(id, found.iter().map(|it| it.label()).collect()).into()),
        }
    }
}

/// A thorough answer sees every decided block, and transactions that are not committed.
fn claim(shard: &Client, id: &TransactionId, is_thorough: bool) -> Result<Claim> {
    let chain = shard.chain_for_terms()?;
    let found = if is_thorough { shard.current_transaction(id) } else { shard.transaction(id) };
    Ok(match found.map(|it| it.terms().and_then(|terms| terms.chain)) {
        Ok(Some(named)) if named == chain => Claim::Exclusive,
        Ok(Some(_)) => Claim::Nothing,
        Ok(None) => Claim::Committed,
        Err(error) if error.needs_state() => Claim::Committed,
        Err(Error::NotFound(_)) if !is_thorough => Claim::Nothing,
        Err(Error::NotFound(_)) => match shard.report(id)?.map(|it| it.status) {
            Some(TransactionStatus::Committed) => Claim::Committed,
            Some(_) => Claim::Uncommitted,
            None => Claim::Nothing,
        },
        Err(error) => return Err(error),
    })
}

fn named_chain(transaction: &[u8]) -> Option<ChainId> {
    #[derive(Deserialize)]
    struct OnlyMetadata {
        metadata: Box<RawValue>,
    }
    terms_in(serde_json::from_slice::<OnlyMetadata>(transaction).ok()?.metadata.get())?.chain
}
