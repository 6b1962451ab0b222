//! Plans an erasure: what it removes, on which ground, and by which declarations.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use cairn_api_types::erasures::{
    ErasurePlan, PLAN_TRANSACTIONS_MAX, PlanItem, PlanRequest, PlanState, PlannedErasure,
};
use cairn_base::clock::steady_ms;
use cairn_ledger::{
    block::{Header, Place},
    class::Power,
    erasure::{Erasure, Ground, Request, Target, mark_of, refused_names},
    execution::Outcome,
    ids::{Height, OutputReference, PublicKey, TransactionId},
    register::Series,
    registry::{Kind, Registry, class_key},
    rules::{OutputState, Reads, View},
    terms::Subject,
    transaction::parse_stored,
};
use cairn_query::{
    LIST_MAX,
    registers::{read_entry, read_last_entry},
    unreadable,
};
use cairn_store::{Spent, StoreError};
use serde_json::value::RawValue;

use crate::{Eraser, catalog::refused, contents::Contents, periods::period_of};

const FIELDS_MAX: usize = 32;
const SIGNERS_MAX: usize = 32;

/// The number of blocks that one plan searches for refused transactions.
const BLOCKS_MAX: usize = 2 * PLAN_TRANSACTIONS_MAX;

/// Why there is no plan.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    /// The request is invalid.
    #[error("the request {0}")]
    Request(String),
    /// The store cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl Eraser {
    /// The plan after a block that [`Eraser::reaches`].
    pub fn plan(&self, request: &PlanRequest, as_of: Height) -> Result<ErasurePlan, PlanError> {
        let invalid = |why: &str| PlanError::Request(why.to_owned());
        if !self.query.history().rules().has_erasure() {
            return Err(invalid("asks for an erasure, which needs protocol 3"));
        } else if request.signers.len() > SIGNERS_MAX {
            return Err(invalid(&format!("must have at most {SIGNERS_MAX} signers")));
        }
        let unknown = || {
            invalid("must have issuer, owner, administrator, retention or election as its ground")
        };
        let ground = request.ground.as_deref().map(|it| Ground::named(it).ok_or_else(unknown));
        let ground = ground.transpose()?;
        let ids = self.transactions_in(request, as_of)?;
        let (owned, groups) = Default::default();
        let mut planner =
            Planner { eraser: self, signers: &request.signers, ground, as_of, owned, groups };
        let items: Result<Vec<_>, _> = Registry::with(
            |reads| self.store.view(reads),
            |registry| ids.iter().map(|id| planner.item(*id, registry)).collect(),
        )?;
        let items = items?;
        let declarations = planner.declarations(&items)?;
        let refused_transfers = &self.refused_transfers(&request.assets, as_of)? - &ids;
        Ok(ErasurePlan {
            items,
            declarations,
            refused_transfers: Vec::from_iter(refused_transfers),
            as_of,
        })
    }

    fn transactions_in(
        &self,
        request: &PlanRequest,
        as_of: Height,
    ) -> Result<BTreeSet<TransactionId>, PlanError> {
        let mut ids: BTreeSet<_> = request.transactions.iter().copied().collect();
        for asset in BTreeSet::from_iter(&request.assets) {
            if ids.len() > PLAN_TRANSACTIONS_MAX {
                break;
            }
            let places = self.store.transactions_of(asset, PLAN_TRANSACTIONS_MAX + 1)?;
            if places.first().is_none_or(|it| it.height > as_of) {
                return Err(PlanError::Request(format!("names {asset}, which is no asset")));
            }
            for place in places.into_iter().filter(|it| it.height <= as_of) {
                let id = Contents::of(&self.query.body_of(place)?).id;
                ids.insert(id.ok_or_else(|| unreadable(place, "it has no id"))?);
            }
        }
        let why = || {
            format!(
                "must name at most {PLAN_TRANSACTIONS_MAX} transactions, those of its assets included"
            )
        };
        (ids.len() <= PLAN_TRANSACTIONS_MAX).then_some(ids).ok_or_else(|| PlanError::Request(why()))
    }

    /// The transfers of these assets that were never committed, and have data that no other id covers.
    fn refused_transfers(
        &self,
        assets: &[TransactionId],
        as_of: Height,
    ) -> Result<BTreeSet<TransactionId>, StoreError> {
        let assets = BTreeSet::from_iter(assets);
        let mut found = BTreeSet::new();
        let mut heights = BTreeSet::new();
        for asset in &assets {
            heights.extend(self.catalog.refused_transfers(**asset)?);
        }
        for height in heights.split_off(&self.store.pruned_to().next()).into_iter().take(BLOCKS_MAX)
        {
            let block = self.query.block_to_copy(height)?;
            for (_, bytes, outcome) in refused(&block) {
                let contents = Contents::of(bytes);
                if contents.transferred().is_some_and(|it| assets.contains(&it))
                    && !contents.fields().is_empty()
                    && let [id] = refused_names(bytes, outcome)[..]
                    && self.query.committed_at(&id, as_of)?.is_none()
                {
                    found.insert(id);
                }
            }
        }
        Ok(found)
    }

    /// A transaction where it was committed, or else where it was last refused.
    fn find(&self, id: TransactionId, as_of: Height) -> Result<Option<StoredCopy>, StoreError> {
        if let Some(place @ Place { height, .. }) = self.query.committed_at(&id, as_of)? {
            let header =
                self.query.header(height)?.ok_or_else(|| unreadable(place, "it has no header"))?;
            return Ok(Some((header, self.query.body_of(place)?, Outcome::Committed)));
        }
        for height in self.catalog.refusals(id)?.into_iter().rev() {
            let block = self.query.stored_block(height)?;
            let copy =
                refused(&block).find(|(_, bytes, why)| refused_names(bytes, why).contains(&id));
            if let Some((_, bytes, why)) = copy {
                return Ok(Some((block.header.clone(), bytes.into(), why.clone())));
            }
        }
        Ok(None)
    }
}

type StoredCopy = (Header, Arc<[u8]>, Outcome);

/// Targets that can be in one erasure.
struct TargetGroup {
    ground: Ground,
    targets: Vec<Target>,
    before_ms: Option<u64>,
}

struct Planner<'a> {
    eraser: &'a Eraser,
    signers: &'a [PublicKey],
    ground: Option<Ground>,
    as_of: Height,
    /// The unspent outputs of the signers by asset, once they are needed.
    owned: Option<HashMap<TransactionId, BTreeSet<OutputReference>>>,
    /// By the name of the ground, and the period of retention.
    groups: BTreeMap<(&'static str, Option<u64>), TargetGroup>,
}

impl Planner<'_> {
    fn item(
        &mut self,
        id: TransactionId,
        registry: &mut Registry<'_>,
    ) -> Result<PlanItem, StoreError> {
        let Some((header, bytes, outcome)) = self.eraser.find(id, self.as_of)? else {
            return Ok(impossible(id, "no block has a transaction with this id"));
        };
        let erasable = match self.eraser.query.erasable(&header, &bytes, &outcome) {
            Ok(erasable) => erasable,
            Err(why) => return Ok(impossible(id, why)),
        };
        // If a restore has abandoned the erasure of a mark, other nodes may still have the data.
        let is_marked = mark_of(&bytes, &outcome).is_some();
        let mut item = described(id, bytes, &outcome);
        item.erasure = self.eraser.catalog.cover(&[id], &erasable)?.map(|it| it.erasure);
        item.state = match item.erasure {
            Some(_) => PlanState::Erased,
            None if item.fields.is_empty() && !item.refused && !is_marked => PlanState::NoData,
            None => PlanState::Erasable,
        };
        let target = Target::new(item.asset_id.unwrap_or(id), id);
        if self.ground == Some(Ground::Election) && item.state != PlanState::NoData {
            // What is erased stays among the targets, so that the votes still count for the other parts.
            self.add(Ground::Election, target, None);
            item.ground = Some(Ground::Election.to_string());
        } else if item.state == PlanState::Erasable {
            let chosen = if item.refused {
                Err("it was refused, so no rule of a class applies".to_owned())
            } else {
                self.choose(&target, header.time_ms, registry)?
            };
            match chosen {
                Ok(ground) => item.ground = Some(ground.to_string()),
                Err(why) => (item.state, item.reason) = (PlanState::NeedsElection, Some(why)),
            }
        }
        Ok(item)
    }

    /// Adds a target on the first ground that holds. The inner error says why none does.
    fn choose(
        &mut self,
        target: &Target,
        block_ms: u64,
        registry: &mut Registry<'_>,
    ) -> Result<Result<Ground, String>, StoreError> {
        let view = View::default();
        let time_ms = self.eraser.query.tip().next_time(steady_ms());
        let Some(class) = registry.erasing_class(&view, target.asset, Ground::Issuer) else {
            return Ok(Err("its asset has no class".to_owned()));
        };
        let period = period_of(registry, target.asset);
        let allowed = class.erasure.by.iter().copied().chain(period.map(|_| Ground::Retention));
        let mut reasons = Vec::new();
        for ground in self.ground.map_or_else(|| allowed.collect(), |it| vec![it]) {
            let mut target = target.clone();
            if ground == Ground::Owner {
                target.outputs = self.outputs_of(target.asset)?;
            }
            let mut before_ms = None;
            if ground == Ground::Retention {
                let Some(start_ms) = self.period_start_ms(&target, block_ms, registry)? else {
                    reasons.push("it is the present revision of a record, whose period of retention has not begun".to_owned());
                    continue;
                };
                before_ms = Some(start_ms + 1);
            }
            let request = Request { ground, signers: self.signers, before_ms, time_ms };
            // The rules do not know the longer period that a record has accepted.
            let is_retained = period
                .zip(before_ms)
                .is_some_and(|(seconds, before_ms)| before_ms + 1000 * seconds > time_ms);
            if is_retained || request.check(registry, &view, &target).is_err() {
                let is_allowed = if ground == Ground::Retention {
                    period.is_some()
                } else {
                    class.erasure.allows(ground)
                };
                reasons.push(if is_allowed {
                    obstacle(ground).to_owned()
                } else {
                    format!("the class `{}` does not allow the ground `{ground}`", class.name)
                });
                continue;
            }
            if self.is_frozen(&class.name, target.asset, ground, registry)? {
                reasons
                    .push("the authority of its class has frozen the asset or a signer".to_owned());
                continue;
            }
            if ground == Ground::Retention && self.lacks_validator(&target, registry) {
                reasons.push("it is a replaced revision whose period of retention has ended, so the validators erase it by themselves".to_owned());
                continue;
            }
            self.add(ground, target, period.zip(before_ms));
            return Ok(Ok(ground));
        }
        reasons.extend(self.unaccepted_rule(target.asset, registry));
        reasons.extend(
            reasons
                .is_empty()
                .then(|| format!("the class `{}` has no rule for erasure", class.name)),
        );
        Ok(Err(reasons.join("; ")))
    }

    /// Says so if the current version of a record's class has a ground that its owner has not accepted.
    fn unaccepted_rule(&self, asset: TransactionId, registry: &mut Registry<'_>) -> Option<String> {
        let view = View::default();
        let is_record = registry.rules_of(&view, asset)?.records;
        let accepted = registry.erasing_class(&view, asset, Ground::Issuer)?;
        let version = registry.version(&view, &accepted.name);
        let current = registry.class(&view, class_key(&accepted.name, version))?;
        let is_wider = current.erasure.by.iter().any(|it| !accepted.erasure.allows(*it));
        let can_accept = is_record && self.eraser.query.history().rules().has_living_registers();
        (can_accept && is_wider).then(|| {
            format!(
                "the rule for erasure in version {version} of `{}` applies to this record once its owner has run cairn record accept",
                accepted.name
            )
        })
    }

    /// When the period of retention of a target begins: with its block, or with the revision that has replaced it.
    fn period_start_ms(
        &self,
        target: &Target,
        block_ms: u64,
        registry: &mut Registry<'_>,
    ) -> Result<Option<u64>, StoreError> {
        let query = &self.eraser.query;
        let series = Series::Revisions(target.asset);
        if registry.is_present_revision(&View::default(), target.asset, target.transaction) {
            return Ok(None);
        }
        let Some(place) = query.committed_at(&target.transaction, self.as_of)? else {
            return Ok(Some(block_ms));
        };
        let own = read_last_entry(&*self.eraser.store, series, place)?
            .filter(|it| it.id == target.transaction);
        let next =
            own.map(|it| read_entry(&*self.eraser.store, series, it.number + 1)).transpose()?;
        next.flatten().map_or(Ok(block_ms), |it| query.time_of(it.place.height)).map(Some)
    }

    /// Whether only a validator may declare that the period of a target has ended, and none signs.
    fn lacks_validator(&self, target: &Target, registry: &mut Registry<'_>) -> bool {
        let history = self.eraser.query.history();
        let validators = history.epoch().set.validators();
        history.rules().has_living_registers()
            && registry.is_replaced_revision(&View::default(), target.asset, target.transaction)
            && !validators.iter().any(|it| self.signers.contains(&it.member_key))
    }

    /// Whether a freeze stops the signers from erasing an asset's data on a ground.
    fn is_frozen(
        &self,
        class: &str,
        asset: TransactionId,
        ground: Ground,
        registry: &mut Registry<'_>,
    ) -> Result<bool, StoreError> {
        let query = &self.eraser.query;
        let view = View::default();
        let owns_shares =
            ground == Ground::Owner && matches!(registry.kind(&view, asset), Kind::OfClass(_));
        let can_stop = match ground {
            _ if owns_shares => {
                registry.accepted_rules(&view, asset).is_some_and(|it| it.grants(Power::Freeze))
            }
            Ground::Owner | Ground::Issuer | Ground::Administrator => {
                query.history().rules().has_living_registers()
            }
            Ground::Retention | Ground::Election => false,
        };
        if !can_stop {
            return Ok(false);
        }
        let owned = owns_shares.then_some(Subject::Asset(asset));
        for subject in self.signers.iter().copied().map(Subject::Key).chain(owned) {
            if query.freezes(class, subject, self.as_of)?.frozen {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn add(&mut self, ground: Ground, target: Target, retention: Option<(u64, u64)>) {
        let (period, before_ms) = retention.unzip();
        let group = self.groups.entry((ground.name(), period));
        let group = group.or_insert(TargetGroup { ground, targets: Vec::new(), before_ms });
        group.targets.push(target);
        group.before_ms = group.before_ms.max(before_ms);
    }

    fn outputs_of(&mut self, asset: TransactionId) -> Result<Vec<OutputReference>, StoreError> {
        if self.owned.is_none() {
            let store = &self.eraser.store;
            let owned = self.owned.insert(HashMap::new());
            for signer in BTreeSet::from_iter(self.signers) {
                let outputs = store.outputs_of(signer, Spent::No, LIST_MAX)?;
                for (at, state) in store.view(&Reads { transactions: Vec::new(), outputs })?.outputs
                {
                    if let OutputState::Unspent(row) = state {
                        owned.entry(row.asset).or_default().insert(at);
                    }
                }
            }
        }
        Ok(self.owned.iter().filter_map(|it| it.get(&asset)).flatten().copied().collect())
    }

    fn declarations(mut self, items: &[PlanItem]) -> Result<Vec<PlannedErasure>, StoreError> {
        let open = items.iter().filter(|it| it.state == PlanState::Erasable);
        let open: BTreeSet<_> = open.map(|it| it.transaction_id).collect();
        let groups = std::mem::take(&mut self.groups).into_values();
        let all = groups.flat_map(|it| Erasure::split(it.ground, it.targets, it.before_ms));
        let needed = all.filter(|it| it.targets.iter().any(|it| open.contains(&it.transaction)));
        let planned = needed.map(|erasure| {
            let data = RawValue::from_string(erasure.to_json()).expect("it was written as JSON");
            let voters = if erasure.ground == Ground::Election {
                self.eraser.query.voters(|member| erasure.vote_key(member), self.as_of)?
            } else {
                Vec::new()
            };
            Ok(PlannedErasure { ground: erasure.ground.to_string(), data, voters })
        });
        planned.collect()
    }
}

fn impossible(transaction_id: TransactionId, why: impl ToString) -> PlanItem {
    let (asset_id, ground, erasure, salted, refused, fields, unique) = Default::default();
    let state = PlanState::Impossible;
    let reason = Some(why.to_string());
    PlanItem {
        transaction_id,
        asset_id,
        state,
        ground,
        reason,
        erasure,
        salted,
        refused,
        fields,
        unique,
    }
}

fn described(id: TransactionId, bytes: Arc<[u8]>, outcome: &Outcome) -> PlanItem {
    let fields = Contents::of(&bytes).fields().into_iter().take(FIELDS_MAX).collect();
    let parsed = parse_stored(bytes).ok();
    let refused = *outcome != Outcome::Committed;
    let committed = parsed.as_ref().filter(|_| !refused);
    // The unique values of a revision stay as hashes, like those of a CREATE. A deletion has none.
    let class = committed.filter(|it| it.retired().is_none()).and_then(|it| {
        it.terms()?.class.as_ref().or_else(|| Some(&it.register_terms()?.revision.as_ref()?.class))
    });
    PlanItem {
        asset_id: committed.map(|it| it.asset()),
        reason: None,
        salted: parsed.as_ref().is_some_and(|it| it.is_salted()),
        refused,
        fields,
        unique: class.map(|it| it.unique.clone()).unwrap_or_default(),
        ..impossible(id, "")
    }
}

/// Why a ground that the class allows does not hold.
fn obstacle(ground: Ground) -> &'static str {
    match ground {
        Ground::Issuer => "no issuer of its class signs",
        Ground::Owner => "the signers do not own all shares that were created",
        Ground::Administrator => "too few administrators of its class sign",
        Ground::Retention => "its period of retention has not ended",
        Ground::Election => "too few members have voted",
    }
}
