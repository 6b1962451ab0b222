//! Decides which order each validator gets while `spec.order` changes. A validator keeps its order
//! until chain and images are known to allow a change, and all pass through `Direct` between two logs.

use std::collections::BTreeMap;

use cairn_ledger::protocol::Protocol;
use serde_json::Value;

use super::{
    Checked, Refusal, image,
    written::{applied_config, config, config_hash, config_text, named, template},
};
use crate::{
    crd::{BlockchainClusterSpec, OrderKind, StoreKind, TikvSpec, TikvTlsSpec, ValidatorSpec},
    names::{ANNOTATION_CONFIG, CONTAINER, VOLUME_TIKV_TLS},
    observe::Observed,
};

/// The order and the store of a validator, and the TiKV cluster that they use.
#[derive(Clone, Debug, PartialEq)]
pub struct Backend {
    /// What orders its transactions.
    pub order: OrderKind,
    /// Where it keeps blocks and state.
    pub store: StoreKind,
    /// Its TiKV cluster.
    pub tikv: Option<TikvSpec>,
}

/// The progress of the validators towards `spec.order`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct OrderChange {
    /// The validators that get another backend than the spec has, for now.
    pub interim: BTreeMap<String, Backend>,
    /// The order that all validators ran last. `None` until they have been ready once.
    pub completed: Option<OrderKind>,
    /// Endpoints of PD that validators are configured with, although the spec has no TiKV.
    pub remaining_pd_endpoints: Vec<String>,
}

impl Backend {
    /// The backend that the spec describes.
    pub(super) fn of(spec: &BlockchainClusterSpec) -> Self {
        Self { order: spec.order.kind, store: spec.store.kind, tikv: spec.tikv.clone() }
    }

    /// Whether both have the same log, or none. Another prefix or keyspace in TiKV is another log.
    fn has_order_of(&self, other: &Self) -> bool {
        let both = self.tikv.as_ref().zip(other.tikv.as_ref());
        let is_same_range = both.is_some_and(|(a, b)| a.key_range() == b.key_range());
        self.order == other.order && (self.order != OrderKind::TiKV || is_same_range)
    }

    /// This order beside the store of the spec. The store's TiKV follows the spec at any time.
    fn with_store_of(&self, spec: &BlockchainClusterSpec) -> Self {
        let tikv = match spec.store.kind {
            StoreKind::TiKV => spec.tikv.clone(),
            StoreKind::Embedded => self.tikv.clone().filter(|_| self.order == OrderKind::TiKV),
        };
        Self { order: self.order, store: spec.store.kind, tikv }
    }
}

/// Refuses to found a chain with an order that its protocol lacks.
pub(super) fn refusal_to_found(spec: &BlockchainClusterSpec, founded: bool) -> Option<Refusal> {
    let protocol = Protocol::of(spec.protocol().into());
    // An existing chain may have a later protocol than its genesis.
    let is_new =
        !founded && spec.bootstrap.genesis_ref.is_none() && spec.bootstrap.restore.is_none();
    (is_new && spec.order.kind == OrderKind::Direct && !protocol.has_direct_path()).then(|| Refusal {
        reason: "SpecInvalid",
        condition: "SpecValid",
        field: "spec.order.type".into(),
        message: format!(
            "Direct needs protocol 3, and spec.chain.protocol is {protocol}: choose Raft or TiKV, or protocol 3"
        ),
    })
}

/// The next step towards `spec.order`, and why the change is held, if it is. `recorded` is `status.order`.
pub(super) fn next_step(
    checked: &Checked,
    recorded: Option<OrderKind>,
    observed: &Observed,
) -> (OrderChange, Option<Refusal>) {
    if !checked.founded {
        return (OrderChange::default(), None);
    }
    let spec = &checked.spec;
    let wanted = Backend::of(spec);
    let completed = common_order(checked, observed).or(recorded);
    let present = present_backends(checked, completed, observed);
    let has_other_log = |it: &Backend| it.order != OrderKind::Direct && !it.has_order_of(&wanted);
    let is_other_log_in_use = active(checked, observed)
        .any(|validator| present.get(&validator.name).is_some_and(has_other_log))
        || completed.is_some_and(|order| order != OrderKind::Direct && order != wanted.order);
    let obstacle =
        protocol_obstacle(checked, observed).or_else(|| image_obstacle(checked, observed));
    // A validator with `Direct` on an earlier protocol does not start, and any log mends that.
    let can_run_direct = checked.rules().is_some_and(Protocol::has_direct_path);
    let mut change = OrderChange { completed, ..OrderChange::default() };
    let mut held = None;
    for (validator, has) in &present {
        if spec.tikv.is_none() {
            let endpoints = has.tikv.iter().flat_map(|tikv| &tikv.pd_endpoints);
            change.remaining_pd_endpoints.extend(endpoints.cloned());
        }
        if has.has_order_of(&wanted) || (has.order == OrderKind::Direct && !can_run_direct) {
            continue;
        }
        let needs_direct = is_other_log_in_use || has_other_log(has);
        let interim = if let Some(obstacle) = &obstacle {
            held = Some(hold(has.order, obstacle));
            has
        } else if needs_direct && wanted.order != OrderKind::Direct {
            &Backend { order: OrderKind::Direct, store: has.store, tikv: None }
        } else {
            continue;
        };
        change.interim.insert(validator.clone(), interim.with_store_of(spec));
    }
    (change, held)
}

fn hold(kept: OrderKind, obstacle: &str) -> Refusal {
    Refusal {
        reason: "OrderChangeHeld",
        condition: "SpecValid",
        field: "spec.order.type".into(),
        message: format!("validators keep the order {kept:?}, because {obstacle}"),
    }
}

/// Before protocol 3 blocks depend on the log. A validator that lacks the block of the upgrade counts too.
fn protocol_obstacle(checked: &Checked, observed: &Observed) -> Option<String> {
    if let Some(rules) = checked.rules().filter(|rules| !rules.has_direct_path()) {
        return Some(format!(
            "the chain has protocol {rules} and another order needs 3: upgrade it with a current image and spec.chain.protocol: 3, or put the order back"
        ));
    }
    // A validator reports 0 until it has opened its chain.
    let mut reports = observed.nodes.values().flatten().filter(|report| report.protocol > 0);
    let behind = reports.find(|report| !Protocol::of(report.protocol).has_direct_path())?;
    Some(format!(
        "{} has not reached protocol 3: the change continues when it has caught up",
        behind.validator
    ))
}

/// Only running the chain shows that an image knows its protocol, so a new image comes first.
pub(super) fn image_obstacle(checked: &Checked, observed: &Observed) -> Option<String> {
    let changeable = active(checked, observed).filter(|it| !checked.barred.contains_key(&it.name));
    changeable.into_iter().find_map(|validator| {
        let name = &validator.name;
        let wanted = checked.spec.pod_overrides.as_ref().and_then(image_in);
        let wanted = wanted.map_or_else(|| checked.image_of(validator), str::to_owned);
        let containers = observed.pods.get(name).and_then(|pod| pod.spec.as_ref());
        let mut containers = containers.into_iter().flat_map(|spec| &spec.containers);
        let runs = containers.find(|it| it.name == CONTAINER).and_then(|it| it.image.as_deref());
        let runs = runs.or_else(|| image_in(template(checked, name, observed)?))?;
        (!image::is_same(runs, &wanted)).then(|| {
            format!(
                "not all of them run {wanted} yet: the change continues after that update, or when the image is put back"
            )
        })
    })
}

/// The validators that run, or are about to.
fn active<'a>(
    checked: &'a Checked,
    observed: &'a Observed,
) -> impl Iterator<Item = &'a ValidatorSpec> {
    checked.spec.validators.iter().filter(|ValidatorSpec { name, .. }| {
        let is_lost = checked.barred.contains_key(name) && !observed.pods.contains_key(name);
        !is_lost && !checked.spec.fenced_validators.contains(name)
    })
}

/// The order of all validators, if each is ready with its present configuration.
fn common_order(checked: &Checked, observed: &Observed) -> Option<OrderKind> {
    let mut orders = active(checked, observed).map(|ValidatorSpec { name, .. }| {
        let started_with =
            observed.pods.get(name)?.metadata.annotations.as_ref()?.get(ANNOTATION_CONFIG)?;
        let is_current = config_hash(template(checked, name, observed)?) == Some(started_with);
        let is_ready = observed.nodes.get(name)?.as_ref().is_ok_and(|report| report.ready);
        Some(configured(checked, name, observed).filter(|_| is_current && is_ready)?.order)
    });
    let first = orders.next()??;
    orders.all(|order| order == Some(first)).then_some(first)
}

/// The backend of each validator. Without a configuration of its own it has that of another validator,
/// or the order that all ran last.
pub(super) fn present_backends(
    checked: &Checked,
    completed: Option<OrderKind>,
    observed: &Observed,
) -> BTreeMap<String, Backend> {
    let names = checked.spec.validators.iter().map(|validator| &validator.name);
    let own: Vec<_> = names.map(|name| (name, configured(checked, name, observed))).collect();
    // Between the writes of a file and of its pod template, only that file names a store that is held.
    let applied = || {
        own.iter().find_map(|(name, _)| {
            backend_in(
                &applied_config(checked, name, observed)?,
                template(checked, name, observed)?,
            )
        })
    };
    // An edited file still names a TiKV that is being left.
    let left_tikv = || {
        own.iter().find_map(|(name, _)| {
            let config: Value = toml::from_str(config_text(checked, name, observed)?).ok()?;
            tikv_in(&config, template(checked, name, observed)?)
        })
    };
    let last = || {
        let Backend { store, tikv, .. } = applied().unwrap_or_else(|| Backend::of(&checked.spec));
        let of_log = || checked.spec.tikv.clone().filter(|_| completed == Some(OrderKind::TiKV));
        let tikv = tikv.or_else(of_log).or_else(left_tikv);
        Some(Backend { order: completed?, store, tikv })
    };
    let fallback = own.iter().find_map(|(_, backend)| backend.clone()).or_else(last);
    let known = |(name, own): (&String, Option<Backend>)| {
        Some((name.clone(), own.or_else(|| fallback.clone())?))
    };
    own.into_iter().filter_map(known).collect()
}

/// The backend in a validator's `cairn.toml`.
fn configured(checked: &Checked, validator: &str, observed: &Observed) -> Option<Backend> {
    backend_in(&config(checked, validator, observed)?, template(checked, validator, observed)?)
}

fn backend_in(config: &Value, template: &Value) -> Option<Backend> {
    let order = OrderKind::ALL.into_iter().find(|order| config["order"] == order.in_config())?;
    let store = [StoreKind::Embedded, StoreKind::TiKV]
        .into_iter()
        .find(|it| config["store"] == it.in_config())?;
    Some(Backend { order, store, tikv: tikv_in(config, template) })
}

fn tikv_in(config: &Value, template: &Value) -> Option<TikvSpec> {
    let tikv = config.get("tikv")?;
    let secret = named(&template["spec"]["volumes"], VOLUME_TIKV_TLS)
        .and_then(|volume| volume["secret"]["secretName"].as_str());
    Some(TikvSpec {
        pd_endpoints: serde_json::from_value(tikv["pd"].clone()).ok()?,
        key_prefix: tikv["prefix"].as_str()?.to_owned(),
        keyspace: tikv["keyspace"].as_str().map(str::to_owned),
        tls: secret.map(|name| TikvTlsSpec { secret_name: name.to_owned() }),
        plaintext: secret.is_none(),
    })
}

fn image_in(template: &Value) -> Option<&str> {
    named(&template["spec"]["containers"], CONTAINER)?["image"].as_str()
}
