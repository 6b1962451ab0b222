//! Chooses the shard of a write. A write that can be repeated gets the same shard each time, because each shard has
//! idempotency keys of its own.

use std::{thread, time::Duration};

use cairn_base::clock::{self, Stopwatch};
use cairn_ledger::class::Class;

use super::{OnShard, Shards, list::candidates};
use crate::{
    Client, Create, PublicKey, Result, Review, Sent, ShardError, SigningKey, Split, Subject, Swap,
    TransactionId, create::Creation, moves::PAUSE,
};

/// How often a payment chooses its shard. Each time another payment of the same keys has taken the shares.
pub(super) const CHOICES_MAX: usize = 20;
/// How long a creation waits for its class to reach the shard.
const CLASS_WITHIN: Duration = Duration::from_secs(30);
/// What two validators confirm before a call chooses its shard.
pub(super) const EARLIER_RUN: &str = "whether this has run before";

impl Shards {
    /// Creates an asset on the shard of [`Shards::for_create`].
    pub fn create(&self, asset: &Create, issuer: &SigningKey) -> Result<OnShard<Sent>> {
        let shard = self.for_create(asset, issuer)?;
        shard.create(asset, issuer).map(|sent| shard.answered(sent))
    }

    /// The shard of a new asset: that of the asset or the class that it depends on, or else one that follows from
    /// its idempotency key, or else any that answers.
    pub fn for_create(&self, asset: &Create, issuer: &SigningKey) -> Result<&Client> {
        if let Some(shard) = self.needed_for(asset, |class| self.home_if_unique(class))? {
            return Ok(shard);
        }
        let Some(text) = asset.idempotency_key.as_deref().or(asset.is_deterministic.then_some(""))
        else {
            return Ok(self.any(|shard| shard.writable_chain().is_ok()));
        };
        let (chosen, others) = self.for_key(&issuer.public(), text);
        for shard in others {
            if has_created(shard, asset, issuer).map_err(|it| shard.needed(it))? {
                return Ok(shard);
            }
        }
        Ok(chosen)
    }

    /// The shard of the asset or the class that a new asset depends on. `class_home` is [`Self::home_if_unique`].
    pub(super) fn needed_for<'a>(
        &'a self,
        asset: &Create,
        class_home: impl FnOnce(&str) -> Result<Option<&'a Client>>,
    ) -> Result<Option<&'a Client>> {
        if let Some(chain) = asset.terms.chain {
            return self.of_chain(chain).map(Some);
        }
        if let Some(allowance) = &asset.terms.allow {
            return self.home(&allowance.asset).map(Some);
        }
        match (asset.terms.about, asset.terms.issue) {
            (Some(Subject::Key(_)), _) => return Ok(Some(self.first())),
            (Some(Subject::Asset(id)), _) | (_, Some(id)) => return self.home(&id).map(Some),
            (None, None) => {}
        }
        match asset.class.as_deref().map_or(Ok(None), class_home)? {
            None => asset.terms.parents.first().map(|parent| self.home(parent)).transpose(),
            home => Ok(home),
        }
    }

    /// The shard that creates all assets of a class, if that has unique fields or needs admissions.
    #[doc(hidden)]
    pub fn home_if_unique(&self, class: &str) -> Result<Option<&Client>> {
        let class = self.current_class(class)?;
        let rules = self.0.iter().find_map(|shard| shard.listed_rules(&class).ok());
        let has_home =
            !class.unique.is_empty() || rules.is_some_and(|rules| rules.needs_first_shard());
        has_home.then(|| self.home_of_class(&class)).transpose()
    }

    /// The shard of a creation with an idempotency key, and those that it gets with other values of `keyed_shards`.
    pub(super) fn for_key(&self, issuer: &PublicKey, text: &str) -> (&Client, Vec<&Client>) {
        let all = candidates(issuer, text, self.0.len());
        let chosen =
            all.iter().copied().rfind(|at| *at < self.set().list.keyed_shards).unwrap_or(0);
        (
            &self.0[chosen],
            all.into_iter().filter(|at| *at != chosen).map(|at| &self.0[at]).collect(),
        )
    }

    /// A random shard, if possible one that answers.
    pub(super) fn any(&self, answers: impl Fn(&Client) -> bool) -> &Client {
        let (before, after) = self.0.split_at(usize::from_le_bytes(clock::random()) % self.0.len());
        after.iter().chain(before).find(|shard| answers(shard)).unwrap_or(&after[0])
    }

    /// The same as [`Client::offer`], on the named shard or on one where the other party has its side. The own side
    /// moves there first.
    pub fn offer(
        &self,
        swap: &Swap,
        key: &SigningKey,
        shard: Option<&str>,
    ) -> Result<OnShard<Review>> {
        let shard = self.for_swap(swap, key.public(), shard)?;
        let mut local = swap.clone();
        for &(asset, amount) in &swap.gives {
            let _ =
                self.gather(&swap.leg(asset, amount, swap.with), shard, &[key.public()], &[key])?;
        }
        for (asset, _) in local.gives.iter_mut().chain(&mut local.gets) {
            let metadata = local.metadata.remove(asset);
            *asset = self.id_on(shard, asset)?;
            local.metadata.extend(metadata.map(|text| (*asset, text)));
        }
        shard.offer(&local, key).map(|review| shard.answered(review))
    }

    /// The same as [`Client::split`], on the shard that creates the parts. The shares move there first.
    pub fn split(
        &self,
        split: &Split,
        owner: &SigningKey,
        issuer: &SigningKey,
    ) -> Result<OnShard<Vec<Sent>>> {
        let (home, parent) = self.locate(&split.parent)?;
        let class = home.class_of_asset(&parent)?;
        let (retire, parts) =
            split.inheriting(home, owner.public(), class.as_ref())?.members(owner.public());
        let shard = parts.first().map_or(Ok(self.first()), |part| self.for_create(part, issuer))?;
        let mut local = split.clone();
        local.parent = self.id_on(shard, &split.parent)?;
        let parents = local.parts.iter_mut().flat_map(|part| &mut part.terms.parents);
        parents.filter(|id| **id == split.parent).for_each(|id| *id = local.parent);
        if !parts.is_empty() {
            let _ = self.gather(&retire, shard, &[owner.public()], &[owner])?;
        }
        shard.split(&local, owner, issuer).map(|members| shard.answered(members))
    }

    /// The shard of [`Self::offer`].
    #[doc(hidden)]
    pub fn for_swap(&self, swap: &Swap, own: PublicKey, named: Option<&str>) -> Result<&Client> {
        let named = named.map(|name| self.shard(name)).transpose()?;
        let sides = self.ask_all(|shard| {
            let has = |key, legs: &[(TransactionId, u64)]| {
                legs.iter().try_fold(true, |all, leg| {
                    Result::<_>::Ok(all && self.covers(shard, &[key], *leg)?)
                })
            };
            Ok((has(swap.with, &swap.gets)?, has(own, &swap.gives)?))
        })?;
        let possible = named
            .map_or(self.all(), std::slice::from_ref)
            .iter()
            .filter(|it| sides[it.index()].value.0);
        Ok(possible.min_by_key(|it| !sides[it.index()].value.1).ok_or(ShardError::NoCommonShard)?)
    }
}

#[doc(hidden)]
impl Client {
    /// The current version of a class. A later shard waits until it has that of the first, unless the first is down.
    pub fn newest_class(&self, name: &str) -> Result<Class> {
        if self.index() > 0
            && let Ok(Some(newest)) = self.first_shard().class(name)
        {
            let since = Stopwatch::start();
            let shard = self.without_view();
            while shard.class(name)?.is_none_or(|own| own.version < newest.version) {
                if since.elapsed() > CLASS_WITHIN {
                    return Err(ShardError::ClassBehind(self.label(), name.to_owned()).into());
                }
                thread::sleep(PAUSE);
            }
            return shard.current_class(name);
        }
        self.current_class(name)
    }
}

/// Whether a shard has the first run of a creation that can be repeated. One validator could hide it, or show that of
/// another shard.
fn has_created(shard: &Client, asset: &Create, issuer: &SigningKey) -> Result<bool> {
    if let Some(text) = &asset.idempotency_key {
        return shard.agreed_or_proven(EARLIER_RUN, |it| it.has_used(issuer.public(), text));
    }
    let creation = Creation::of(shard, asset, issuer)?;
    shard.agreed(EARLIER_RUN, |it| Ok(creation.earlier(it)?.is_some()))
}
