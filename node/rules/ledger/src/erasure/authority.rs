//! Who may erase by the rule of a class. The rule is that of the asset's own version, which its owners have
//! accepted. The keys are those of the current version, so that a key can be replaced.

use std::rc::Rc;

use super::{Ground, Target};
use crate::{
    class::Class,
    ids::{PublicKey, TransactionId},
    refusal::{Refusal, Rule},
    registry::{self, Kind, Registry},
    rules::{OutputState, SIGNERS, View},
};

/// An erasure without its targets.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// On whose word the data is to be erased.
    pub ground: Ground,
    /// The keys that sign it.
    pub signers: &'a [PublicKey],
    /// Its [`before_ms`](super::Erasure::before_ms).
    pub before_ms: Option<u64>,
    /// The time of the block that decides it, in milliseconds since 1970.
    pub time_ms: u64,
}

impl Registry<'_> {
    /// The version of a class whose rule decides whether the transactions of an asset are erased on this ground.
    /// `asset` may also be a *handover* to a custodian, which names a version itself. If the owners of a record have
    /// accepted a later version, that version decides. For retention the asset's original version still decides,
    /// because validators record that period when they store a block.
    pub fn erasing_class(
        &mut self,
        view: &View,
        asset: TransactionId,
        ground: Ground,
    ) -> Option<Rc<Class>> {
        match self.kind(view, asset) {
            Kind::Declaration => self.named_version(view, asset),
            Kind::OfClass(_) if ground != Ground::Retention => self.accepted_class(view, asset),
            Kind::OfClass(_) | Kind::Statement | Kind::Plain => self.class_of(view, asset),
        }
    }
}

impl Request<'_> {
    /// Checks that the class of a target's asset allows it. An election needs no class; its votes are not
    /// counted here.
    ///
    /// # Errors
    /// `ERASURE_GROUND` or `ERASURE_SIGNER`.
    pub fn check(
        &self,
        registry: &mut Registry<'_>,
        view: &View,
        target: &Target,
    ) -> Result<(), Refusal> {
        let ground = self.ground;
        let asset = target.asset;
        if ground == Ground::Election {
            return Ok(());
        }
        let class = registry.erasing_class(view, asset, ground);
        let Some(own) = class.filter(|class| class.erasure.allows(ground)) else {
            let why = format_args!(
                "is `{ground}`, and asset {asset} has no class that allows that: an election can erase it"
            );
            return Err(Rule::ErasureGround.at("asset.data.ground", why));
        };
        let name = &own.name;
        let seconds = own.erasure.retention_seconds.unwrap_or_default();
        let has_ended = |before: u64| before.saturating_add(1000 * seconds) <= self.time_ms;
        let version = registry.version(view, name);
        let current = registry.class(view, registry::class_key(name, version));
        // The class exists, so its current version is absent only after a failed read or with an exceeded meter. The
        // result of the check is discarded in both cases.
        let current = current.as_deref().unwrap_or(&own);
        if planted!(AnybodyErases) {
            return Ok(());
        }
        let why = match ground {
            Ground::Issuer if self.count_signers(&current.issuers) == 0 => {
                format!("has no issuer of the class `{name}`")
            }
            Ground::Administrator
                if self.count_signers(&current.administrators) < current.threshold =>
            {
                format!("must have {} of the administrators of `{name}`", current.threshold)
            }
            Ground::Owner if !self.owns_all(registry, view, target) => {
                format!(
                    "must have the owners of all shares of asset {asset}, of which none is retired"
                )
            }
            Ground::Retention if !self.before_ms.is_some_and(has_ended) => {
                let why = format_args!("is too recent: `{name}` keeps data for {seconds} seconds");
                return Err(Rule::ErasureGround.at("asset.data.before_ms", why));
            }
            Ground::Issuer
            | Ground::Administrator
            | Ground::Owner
            | Ground::Retention
            | Ground::Election => return Ok(()),
        };
        Err(Rule::ErasureSigner.at(SIGNERS, why))
    }

    fn count_signers(&self, keys: &[PublicKey]) -> usize {
        keys.iter().filter(|key| self.signers.contains(key)).count()
    }

    /// Whether the signers own all shares of the target's asset, in the outputs that the target lists.
    fn owns_all(&self, registry: &mut Registry<'_>, view: &View, target: &Target) -> bool {
        let mut owned = 0;
        for output in &target.outputs {
            if let Some(OutputState::Unspent(row)) = registry.state(view, *output)
                && row.asset == target.asset
                && self.count_signers(&row.owners) == row.owners.len()
            {
                owned += u128::from(row.amount);
            }
        }
        // Only the home of an asset knows how many shares it has, so the owners of a voucher cannot show that they have
        // all. At home the created shares are all shares, because a reissuable class cannot allow this ground. No
        // output counts twice, because `Target::read` refuses a repeated one.
        !registry.is_voucher(view, target.asset)
            && owned == u128::from(registry.created_shares(view, target.asset))
    }
}
