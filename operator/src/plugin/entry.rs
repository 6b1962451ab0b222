//! `kubectl cairn members entry`: this organisation's validators, for the manifests of the others.

use clap::Args;

use super::{
    kubectl::Kubectl,
    validators::{position, reported},
};
use crate::crd::{BlockchainCluster, MemberSpec, ServiceKind, ValidatorSpec};

#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// The BlockchainCluster
    ledger: String,
    /// Only this validator
    validator: Option<String>,
    /// The name of this organisation [default: spec.federation.adminDomain]
    #[arg(long, value_name = "NAME")]
    admin_domain: Option<String>,
}

/// Prints all entries or none: a validator that a list lacks would be voted out.
pub(super) fn print(kubectl: &Kubectl, arguments: &Arguments) -> Result<(), String> {
    let cluster = kubectl.ledger(&arguments.ledger)?;
    check_current(&cluster)?;
    // In another organisation's manifest, the default would name that organisation.
    let own = cluster.spec.federation.as_ref().map(|it| &it.admin_domain);
    let domain = arguments.admin_domain.as_ref().or(own.filter(|it| *it != "self")).ok_or(
        "this organisation has no name: set spec.federation.adminDomain, or give --admin-domain",
    )?;
    let validators = match &arguments.validator {
        Some(name) => std::slice::from_ref(&cluster.spec.validators[position(&cluster, name)?]),
        None => &cluster.spec.validators,
    };
    let entries = validators.iter().map(|it| entry(&cluster, it, domain));
    let entries = entries.collect::<Result<Vec<_>, _>>()?;
    print!("{}", serde_saphyr::to_string(&entries).map_err(|error| error.to_string())?);
    Ok(())
}

/// Fails until the operator has seen the present spec.
pub(super) fn check_current(cluster: &BlockchainCluster) -> Result<(), String> {
    if cluster.status.as_ref().and_then(|it| it.observed_generation) != cluster.metadata.generation
    {
        return Err("the status does not describe the present spec yet: try again".into());
    }
    Ok(())
}

/// It has the address that this organisation proposes, so that all vote in the same election.
pub(super) fn entry(
    cluster: &BlockchainCluster,
    validator: &ValidatorSpec,
    domain: &str,
) -> Result<MemberSpec, String> {
    let ValidatorSpec { name, power, mesh_service, .. } = validator;
    let status = reported(cluster).iter().find(|it| it.name == *name).cloned().unwrap_or_default();
    let Some((consensus_key, member_key)) = status.consensus_key.zip(status.member_key) else {
        return Err(format!("{name} has not reported its keys: its pod has to run"));
    };
    let is_local = mesh_service.as_ref().is_none_or(|it| it.kind != ServiceKind::LoadBalancer);
    let local = cluster.cluster_name().mesh(name);
    let endpoint = validator.endpoint.clone().or(status.endpoint);
    let endpoint = endpoint.or_else(|| is_local.then(|| local.clone()));
    let endpoint =
        endpoint.ok_or_else(|| format!("the load balancer of {name} has no address yet"))?;
    if endpoint == local {
        eprintln!(
            "Warning: {local} is reached only inside this Kubernetes cluster; for members elsewhere, set spec.validators[].endpoint"
        );
    }
    let name = name.clone();
    let admin_domain = domain.to_owned();
    Ok(MemberSpec { name, consensus_key, member_key, power: *power, endpoint, admin_domain })
}
