//! Finds the genesis: the published ConfigMap, else the document that the federation agreed on
//! or that a restored validator has, else one made from the validators' keys. It must belong to the chain that the status, the spec
//! and the volumes name.

use cairn_ledger::{
    genesis::{Genesis, PROTOCOLS, Validator},
    ids::PublicKey,
    protocol::Protocol,
};
use kube::ResourceExt;
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::{Refusal, can_change, volumes};
use crate::{
    crd::{BlockchainCluster, ValidatorSpec},
    manifest::Kind,
    names::{ANNOTATION_RETURNS, ClusterName, GENESIS_KEY},
    observe::{NodeReport, Observed},
};

/// What is known of the genesis.
pub(super) struct GenesisState {
    /// The genesis, published or ready to be published.
    pub(super) genesis: Option<Genesis>,
    /// Whether it was published at any time.
    pub(super) founded: bool,
    /// What it waits for.
    pub(super) waiting_for: String,
}

/// Finds the genesis.
pub(super) fn resolve(
    cluster: &BlockchainCluster,
    name: &ClusterName,
    observed: &Observed,
) -> Result<GenesisState, Vec<Refusal>> {
    let pinned = cluster.status.as_ref().and_then(|status| status.chain_id.clone());
    let published = observed.objects.get(&(Kind::ConfigMap, name.genesis()));
    let known = pinned.clone().or_else(|| known_to_volumes(cluster, name, observed));
    let expected = known.as_ref().or(cluster.spec.chain.chain_id.as_ref()).map(String::as_str);
    let (genesis, waiting_for) = match published {
        Some(live) => (Some(read_published(name, live)?), String::new()),
        None => match create(cluster, name, observed, expected)? {
            Ok(genesis) => (Some(genesis), String::new()),
            Err(waiting_for) => (None, waiting_for),
        },
    };
    let chain = genesis.as_ref().map(|genesis| genesis.chain().to_string());
    let source = if published.is_some() {
        format!("the ConfigMap {}", name.genesis())
    } else {
        "the document".into()
    };
    if let Some(chain) = &chain {
        let wanted = cluster.spec.chain.chain_id.as_ref();
        for (field, wanted) in [("status.chainId", pinned.as_ref()), ("spec.chain.chainId", wanted)]
        {
            if let Some(wanted) = wanted.filter(|wanted| *wanted != chain) {
                return Err(vec![mismatch(
                    field,
                    format!(
                        "{source} is the genesis of chain {chain}, but this cluster runs chain {wanted}: restore the document of {wanted}"
                    ),
                )]);
            }
        }
    }
    // The chain exists, but its document is missing. A new document would start another chain.
    if published.is_none()
        && let Some(known) = known
        && !chain.as_ref().is_some_and(|chain| chain.starts_with(&known))
    {
        return Err(vec![missing(name, &known)]);
    }
    Ok(GenesisState { genesis, founded: published.is_some() || pinned.is_some(), waiting_for })
}

/// Reads the published document. The operator writes it once and immutable, so a mutable one was
/// changed by someone else.
fn read_published(name: &ClusterName, live: &Value) -> Result<Genesis, Vec<Refusal>> {
    let config_map = name.genesis();
    let field = format!("ConfigMap {config_map}");
    let text = live.pointer(&format!("/data/{GENESIS_KEY}")).and_then(Value::as_str);
    let text = text.ok_or_else(|| vec![mismatch(&field, format!("it has no {GENESIS_KEY}"))])?;
    let genesis =
        Genesis::from_json(text).map_err(|error| vec![mismatch(&field, error.to_string())])?;
    if live.get("immutable") != Some(&Value::Bool(true)) {
        return Err(vec![mismatch(
            &field,
            "it is not immutable, so it is not the published one: set immutable: true if its document is right, or restore the right one".into(),
        )]);
    }
    Ok(genesis)
}

/// The chain id that a validator or the label of its volume reports.
fn known_to_volumes(
    cluster: &BlockchainCluster,
    name: &ClusterName,
    observed: &Observed,
) -> Option<String> {
    let of = |validator: &str| {
        let claim = volumes::claim(name, validator, observed).and_then(volumes::label);
        let report = observed.nodes.get(validator).and_then(|report| report.as_ref().ok());
        let report =
            report.map(|report| report.chain_id.as_str()).filter(|chain| !chain.is_empty());
        claim.or(report).map(str::to_owned)
    };
    cluster.spec.validators.iter().find_map(|validator| of(&validator.name))
}

/// A genesis that can be published, or what it waits for. `expected` is the beginning of the id of a chain that
/// exists already.
fn create(
    cluster: &BlockchainCluster,
    name: &ClusterName,
    observed: &Observed,
    expected: Option<&str>,
) -> Result<Result<Genesis, String>, Vec<Refusal>> {
    if cluster.spec.bootstrap.restore.is_some() {
        let mut restored = observed.nodes.values().flatten().flat_map(|report| &report.genesis);
        let genesis = restored.find_map(|text| Genesis::from_json(text).ok());
        return Ok(genesis.ok_or_else(|| "a validator to restore the backup".to_owned()));
    }
    if let Some(reference) = &cluster.spec.bootstrap.genesis_ref {
        let Some(text) = &observed.genesis_reference else {
            return Ok(Err(format!(
                "the ConfigMap {} with the federation's genesis in {}",
                reference.name, reference.key
            )));
        };
        let genesis = Genesis::from_json(text).map_err(|error| {
            let message = format!("ConfigMap {}, {}: {error}", reference.name, reference.key);
            vec![mismatch("spec.bootstrap.genesisRef", message)]
        })?;
        let waiting_for = agree(cluster, name, observed, &genesis)?;
        return Ok(waiting_for.map_or_else(|| supported(cluster, observed, genesis), Err));
    }
    let collected = collect(cluster, observed, expected)?;
    Ok(collected.and_then(|genesis| supported(cluster, observed, genesis)))
}

/// Holds a genesis back from programs that would overlook its protocol, and begin the chain with other rules. This
/// is no refusal, because a new image must still reach the pods.
fn supported(
    cluster: &BlockchainCluster,
    observed: &Observed,
    genesis: Genesis,
) -> Result<Genesis, String> {
    let protocol = genesis.rules();
    let earlier = without_support(cluster, observed, protocol);
    if earlier.is_empty() || genesis.without_later_protocol().is_none() {
        return Ok(genesis);
    }
    Err(format!(
        "an image that supports protocol {protocol} on {}: set a later image, or found the chain with protocol 3",
        earlier.join(", ")
    ))
}

/// The validators that have answered, and do not report that their program supports a protocol.
fn without_support<'a>(
    cluster: &'a BlockchainCluster,
    observed: &Observed,
    protocol: Protocol,
) -> Vec<&'a str> {
    let lacks = |report: &NodeReport| {
        report.newest_protocol.is_none_or(|newest| !Protocol::of(newest).includes(protocol))
    };
    let names = cluster.spec.validators.iter().map(|it| it.name.as_str());
    names.filter(|name| with_keys(observed, name).is_some_and(lacks)).collect()
}

/// The protocol of a new chain. For earlier images the default is the one that they were released with.
fn first_protocol(cluster: &BlockchainCluster, observed: &Observed) -> Protocol {
    let is_supported = without_support(cluster, observed, Protocol::DEFAULT).is_empty();
    let default = if is_supported { Protocol::DEFAULT } else { Protocol::V3 };
    cluster.spec.approved_protocol().unwrap_or(default)
}

/// Makes the genesis from the keys that the validators report.
fn collect(
    cluster: &BlockchainCluster,
    observed: &Observed,
    expected: Option<&str>,
) -> Result<Result<Genesis, String>, Vec<Refusal>> {
    let mut validators = Vec::new();
    let mut missing_keys = Vec::new();
    for spec in &cluster.spec.validators {
        let Some((consensus_key, member_key)) = with_keys(observed, &spec.name).and_then(keys)
        else {
            missing_keys.push(spec.name.as_str());
            continue;
        };
        let name = spec.name.clone();
        let power = u64::from(spec.power);
        validators.push(Validator { name, consensus_key, member_key, power });
    }
    for member in cluster.spec.federation.iter().flat_map(|federation| &federation.members) {
        let field = format!("spec.federation.members[{}]", member.name);
        let key = |text: &str| {
            text.parse::<PublicKey>().map_err(|error| vec![invalid(&field, error.to_string())])
        };
        validators.push(Validator {
            name: member.name.clone(),
            consensus_key: key(&member.consensus_key)?,
            member_key: key(&member.member_key)?,
            power: u64::from(member.power),
        });
    }
    if !missing_keys.is_empty() {
        return Ok(Err(format!("the public keys of {}", missing_keys.join(", "))));
    }
    let name = cluster.spec.chain.name.clone().unwrap_or_else(|| cluster.name_any());
    // The salt depends on the object's uid alone: after a crash before publishing, the same
    // document is made again.
    let uid = cluster.uid().unwrap_or_default();
    let hash = Sha256::digest([b"cairn/salt".as_slice(), uid.as_bytes()].concat());
    let mut salt = [0; 16];
    salt.copy_from_slice(&hash[..16]);
    let make = |protocol| Genesis::of_protocol(protocol, name.clone(), salt, validators.clone());
    // A lost document has the protocol of its day, whatever the spec and the default are now.
    let again = expected.and_then(|expected| {
        let mut all = PROTOCOLS.filter_map(|protocol| make(protocol).ok());
        all.find(|genesis| genesis.chain().to_string().starts_with(expected))
    });
    let genesis = again
        .map_or_else(|| make(first_protocol(cluster, observed).number()), Ok)
        .map_err(|error| vec![invalid("spec.validators", error.to_string())])?;
    Ok(Ok(genesis))
}

/// Compares the federation's document with the validators. `Some`: whose keys are not known yet. Only a founding
/// needs the validators of the genesis: those of a running chain may have changed since.
fn agree(
    cluster: &BlockchainCluster,
    name: &ClusterName,
    observed: &Observed,
    genesis: &Genesis,
) -> Result<Option<String>, Vec<Refusal>> {
    if cluster.spec.has_only_observers() {
        return Ok(None);
    }
    if !can_change(genesis, cluster, observed) {
        return compare(cluster, observed, genesis);
    }
    let founder = |name: &str| genesis.validators().iter().find(|it| it.name == name);
    let here = || cluster.spec.validators.iter().filter_map(|it| Some((it, founder(&it.name)?)));
    // The genesis has the keys of earlier volumes, so it was made before this object. Without founders, it joins.
    let is_new = |it: &ValidatorSpec| {
        it.member_key_secret.is_some() && volumes::claim(name, &it.name, observed).is_none()
    };
    let chain = genesis.chain().to_string();
    let is_declared = cluster.annotations().get(ANNOTATION_RETURNS) == Some(&chain);
    if is_declared || here().all(|(it, _)| is_new(it)) {
        return Ok(None);
    }
    let silent = here().map(|(it, _)| it.name.as_str());
    let silent: Vec<_> = silent.filter(|it| with_keys(observed, it).is_none()).collect();
    if !silent.is_empty() {
        return Ok(Some(format!("the public keys of {}", silent.join(", "))));
    }
    let all = |holds: &dyn Fn(&NodeReport, &Validator) -> bool| {
        here()
            .all(|(it, founder)| with_keys(observed, &it.name).is_some_and(|it| holds(it, founder)))
    };
    if all(&|report, _| report.chain_id == chain) {
        return Ok(None);
    }
    if !all(&|report, founder| report.consensus_key != founder.consensus_key.to_string()) {
        return compare(cluster, observed, genesis);
    }
    compare(cluster, observed, genesis).map_err(|mut refusals| {
        let message = format!(
            "only if this member returns to a running chain, set {ANNOTATION_RETURNS} to {chain}"
        );
        refusals.push(mismatch("metadata.annotations", message));
        refusals
    })
}

/// Checks that the genesis has exactly the validators of the spec. `Some`: whose keys are not known yet.
fn compare(
    cluster: &BlockchainCluster,
    observed: &Observed,
    genesis: &Genesis,
) -> Result<Option<String>, Vec<Refusal>> {
    let mut refusals = Vec::new();
    let mut missing_keys = Vec::new();
    let mut named = Vec::new();
    let founder = |name: &str| genesis.validators().iter().find(|v| v.name == name);
    let spec = &cluster.spec;
    for validator in &spec.validators {
        let name = &validator.name;
        let field = format!("spec.validators[{}]", validator.name);
        named.push(name);
        let Some(founder) = founder(name) else {
            refusals.push(mismatch(&field, format!("the agreed genesis does not name {name}")));
            continue;
        };
        refusals.extend(power_differs(&field, founder, validator.power));
        match with_keys(observed, name) {
            Some(report) => refusals.extend(keys_differ(
                &field,
                founder,
                &report.consensus_key,
                &report.member_key,
            )),
            None => missing_keys.push(name.as_str()),
        }
    }
    for member in spec.federation.iter().flat_map(|federation| &federation.members) {
        let name = &member.name;
        let field = format!("spec.federation.members[{}]", member.name);
        named.push(name);
        let Some(founder) = founder(name) else {
            refusals.push(mismatch(&field, format!("the agreed genesis does not name {name}")));
            continue;
        };
        refusals.extend(power_differs(&field, founder, member.power));
        refusals.extend(keys_differ(&field, founder, &member.consensus_key, &member.member_key));
    }
    for founder in genesis.validators().iter().filter(|v| !named.contains(&&v.name)) {
        let message = format!(
            "the agreed genesis names {}, which is neither in spec.validators nor in spec.federation.members",
            founder.name
        );
        refusals.push(mismatch("spec.federation.members", message));
    }
    if !refusals.is_empty() {
        return Err(refusals);
    }
    Ok((!missing_keys.is_empty())
        .then(|| format!("the public keys of {}", missing_keys.join(", "))))
}

fn power_differs(field: &str, founder: &Validator, power: u32) -> Option<Refusal> {
    (founder.power != u64::from(power)).then(|| {
        let message = format!("power is {power}, the agreed genesis gives {}", founder.power);
        mismatch(&format!("{field}.power"), message)
    })
}

/// The keys that are not those of the genesis.
fn keys_differ(field: &str, founder: &Validator, consensus: &str, member: &str) -> Vec<Refusal> {
    let differs = |what: &str, expected: PublicKey, got: &str| {
        (expected.to_string() != got).then(|| Refusal {
            reason: "KeyMismatch",
            condition: "KeysAvailable",
            field: field.to_owned(),
            message: format!(
                "the agreed genesis expects the {what} {expected} of {}, got {got}",
                founder.name
            ),
        })
    };
    [
        differs("consensus key", founder.consensus_key, consensus),
        differs("member key", founder.member_key, member),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// What a validator says once it has made its keys.
pub(super) fn with_keys<'a>(observed: &'a Observed, validator: &str) -> Option<&'a NodeReport> {
    let report = observed.nodes.get(validator)?.as_ref().ok()?;
    (!report.consensus_key.is_empty() && !report.member_key.is_empty()).then_some(report)
}

fn keys(report: &NodeReport) -> Option<(PublicKey, PublicKey)> {
    Some((report.consensus_key.parse().ok()?, report.member_key.parse().ok()?))
}

fn mismatch(field: &str, message: String) -> Refusal {
    Refusal {
        reason: "GenesisMismatch",
        condition: "Initialized",
        field: field.to_owned(),
        message,
    }
}

fn invalid(field: &str, message: String) -> Refusal {
    Refusal { reason: "SpecInvalid", condition: "SpecValid", field: field.to_owned(), message }
}

fn missing(name: &ClusterName, chain: &str) -> Refusal {
    Refusal {
        reason: "GenesisMissing",
        condition: "Initialized",
        field: "spec.bootstrap".into(),
        message: format!(
            "the ConfigMap {} with the genesis of chain {chain} is gone: put it back, with immutable: true; each validator of the chain shows the document at /genesis of its admin port",
            name.genesis()
        ),
    }
}
