//! `cairn-operator render`: prints every object that the operator would write for a cluster,
//! without connecting to one. For review before an installation, and for comparison after a change.

use std::{
    collections::BTreeMap,
    fs,
    io::Read,
    path::{Path, PathBuf},
};

use cairn_ledger::genesis::Genesis;
use jiff::Timestamp;
use kube::Resource;
use serde_json::Value;

use crate::{
    check::Checked,
    components::{OWN_IMAGE, ObservedComponents, Write, backup_schedule, gateway, secrets, tikv},
    crd::{BlockchainCluster, BlockchainClusterStatus, SecretsStatus},
    manifest::Manifest,
    objects::{
        MissingVotes, claim, config, genesis, managed_validators, stateful_set, supporting_objects,
    },
};

/// Larger than any BlockchainCluster or genesis document, so that a wrong file fails quickly.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// Prints every object that would be written for a cluster, as YAML.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// File with one BlockchainCluster, `-` for standard input
    #[arg(short, long, value_name = "FILE")]
    filename: PathBuf,
    /// Genesis document: prints the cluster as it is once its genesis is published
    #[arg(long, value_name = "FILE")]
    genesis: Option<PathBuf>,
    /// Image of validators if the cluster sets none
    #[arg(long, env = "CAIRN_DEFAULT_IMAGE", default_value = concat!("cairn:", env!("CARGO_PKG_VERSION")))]
    default_image: String,
}

impl Arguments {
    /// Returns the text to print.
    ///
    /// # Errors
    /// One sentence with the name of the file.
    pub fn run(&self) -> Result<String, String> {
        let text = read(&self.filename)?;
        let named = |error: &dyn std::fmt::Display| {
            let error = error.to_string();
            let first = error.lines().next().unwrap_or_default().to_owned();
            format!("{}: {first}", shown(&self.filename))
        };
        let cluster = parse(&text).map_err(|error| named(&error))?;
        let document = self.genesis.as_deref().map(|path| {
            Genesis::from_json(&read(path)?).map_err(|error| format!("{}: {error}", path.display()))
        });
        let text = render(&cluster, document.transpose()?, &self.default_image);
        text.map_err(|error| named(&error))
    }
}

/// Parses a BlockchainCluster from YAML.
///
/// # Errors
/// What is wrong with it, with line and column.
pub fn parse(text: &str) -> Result<BlockchainCluster, String> {
    // Converts to JSON first, as the API server does: Kubernetes' types do not deserialize from
    // YAML.
    let value: serde_json::Value =
        serde_saphyr::from_str(text).map_err(|error| error.to_string())?;
    let wanted = (BlockchainCluster::api_version(&()), BlockchainCluster::kind(&()));
    let found = |field: &str| value[field].as_str().unwrap_or_default().to_owned();
    if (found("apiVersion").as_str(), found("kind").as_str()) != (&*wanted.0, &*wanted.1) {
        return Err(format!(
            "it contains a {:?} of {:?}; a {} of {} is needed",
            found("kind"),
            found("apiVersion"),
            wanted.1,
            wanted.0
        ));
    }
    let cluster: BlockchainCluster =
        serde_json::from_value(value).map_err(|error| error.to_string())?;
    if cluster.spec.validators.is_empty() && cluster.spec.observers.is_none() {
        return Err("its spec has neither validators nor observers".into());
    }
    Ok(cluster)
}

/// Every manifest of a cluster, in the order in which they are first applied.
#[must_use]
pub fn manifests(checked: &Checked) -> Vec<Manifest> {
    let mut all = supporting_objects(checked, &MissingVotes::default());
    all.extend(checked.genesis.as_ref().map(|document| genesis(checked, document)));
    for validator in managed_validators(checked) {
        all.push(config(checked, validator));
        all.push(claim(checked, validator));
        all.push(stateful_set(checked, validator));
    }
    all.sort_by(|a, b| (a.kind.rank(), &a.name).cmp(&(b.kind.rank(), &b.name)));
    all
}

/// The manifests as YAML documents.
///
/// # Errors
/// What could not be written as YAML.
pub fn render(
    cluster: &BlockchainCluster,
    genesis: Option<Genesis>,
    image: &str,
) -> Result<String, String> {
    // A new ledger gets the default requests for CPU and memory. A cluster without a genesis is taken to be new.
    let has_default_requests = genesis.is_none();
    let checked = Checked { has_default_requests, ..Checked::assumed(cluster, genesis, image) };
    let mut text = String::new();
    let of_nodes = manifests(&checked).into_iter().map(|manifest| manifest.value);
    for mut object in of_nodes.chain(component_objects(cluster, &checked)) {
        // Garbage collection would delete an object whose owner does not exist.
        if checked.uid.is_empty()
            && let Some(metadata) = object["metadata"].as_object_mut()
        {
            metadata.remove("ownerReferences");
        }
        let document = document(&object);
        text.push_str("---\n");
        text.push_str(
            &document.map_err(|error| format!("{}: {error}", object["metadata"]["name"]))?,
        );
    }
    Ok(text)
}

/// The objects of a new ledger's components. Only the Job knows the fingerprint of a gateway's secret that it makes.
fn component_objects(cluster: &BlockchainCluster, checked: &Checked) -> Vec<Value> {
    let mut cluster = cluster.clone();
    cluster.metadata.namespace = Some(checked.name.namespace.clone());
    cluster.metadata.uid = Some(checked.uid.clone());
    let made =
        SecretsStatus { gateway_fingerprint: Some("0".repeat(16)), ..SecretsStatus::default() };
    let mut with_secrets = cluster.clone();
    with_secrets.status =
        Some(BlockchainClusterStatus { secrets: Some(made), ..Default::default() });
    let observed = ObservedComponents {
        now: Timestamp::UNIX_EPOCH,
        cluster: &cluster,
        objects: vec![],
        node_objects: vec![],
        has_pod_monitors: true,
        own_image: OWN_IMAGE,
        default_image: &checked.default_image,
        pod_defaults: &checked.pod_defaults,
    };
    let writes = [
        secrets::plan(&observed, &secrets::Probe::default()).writes,
        tikv::plan(&observed, Err("nothing runs"), &tikv::Zones::new()).writes,
        backup_schedule::plan(&observed).writes,
        gateway::plan(&ObservedComponents { cluster: &with_secrets, ..observed }).writes,
    ];
    let applied = |write| if let Write::Apply(object) = write { Some(object) } else { None };
    writes.into_iter().flatten().filter_map(applied).collect()
}

/// Writes an object as YAML, with apiVersion, kind and metadata first.
fn document(value: &Value) -> Result<String, serde_saphyr::ser::Error> {
    const FIRST: [&str; 3] = ["apiVersion", "kind", "metadata"];
    let fields = value.as_object().into_iter().flatten();
    let mut fields: Vec<_> = fields.collect();
    // 9 is above every position in `FIRST`, so the other fields follow in their present order.
    fields.sort_by_key(|(key, _)| FIRST.iter().position(|first| first == key).unwrap_or(9));
    let mut text = String::new();
    for (key, value) in fields {
        text.push_str(serde_saphyr::to_string(&BTreeMap::from([(key, value)]))?.trim_end());
        text.push('\n');
    }
    Ok(text)
}

/// The name of a file in messages.
fn shown(path: &Path) -> String {
    if path == Path::new("-") { "standard input".into() } else { path.display().to_string() }
}

fn read(path: &Path) -> Result<String, String> {
    let fail = |error: &dyn std::fmt::Display| format!("{}: {error}", shown(path));
    let mut text = String::new();
    let read = if path == Path::new("-") {
        std::io::stdin().take(FILE_BYTES_MAX).read_to_string(&mut text)
    } else {
        fs::File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_string(&mut text))
    };
    read.map_err(|error| fail(&error))?;
    Ok(text)
}
