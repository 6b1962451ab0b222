//! Services and ServiceAccounts.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{belonging, owned, unless_empty};
use crate::{
    check::Checked,
    crd::ServiceSpec,
    manifest::{Kind, Manifest},
    names::{COMPONENT_VALIDATOR, LABEL_COMPONENT, PORT_ADMIN, PORT_API, PORT_EVENTS, PORT_MESH},
};

pub(super) fn all(checked: &Checked) -> Vec<Manifest> {
    let mut manifests = vec![client_service(checked)];
    let validators = belonging(checked);
    let names = validators.iter().map(|validator| &validator.name);
    for validator in names.chain(&checked.membership.left_out) {
        manifests.push(account(checked, validator));
        manifests.push(peer_service(checked, validator));
    }
    for validator in validators {
        let spec = validator.mesh_service.as_ref();
        manifests.extend(spec.map(|spec| mesh_service(checked, &validator.name, spec)));
    }
    manifests
}

/// The account of a validator's pod. It has no permissions, and its token is not mounted.
fn account(checked: &Checked, validator: &str) -> Manifest {
    let mut rest = json!({ "automountServiceAccountToken": false });
    let spec = checked.spec.validators.iter().find(|it| it.name == validator);
    if let Some(signer) = spec.and_then(|it| it.member_key_signer.as_ref()) {
        rest["metadata"]["annotations"] = unless_empty(&signer.service_account_annotations);
    }
    owned(checked, Kind::ServiceAccount, checked.name.validator(validator), Some(validator), rest)
}

/// The address of a validator for its peers. It includes pods that are not ready, because
/// validators must connect to become ready.
fn peer_service(checked: &Checked, validator: &str) -> Manifest {
    let rest = json!({
        "spec": {
            "clusterIP": "None",
            "ipFamilyPolicy": checked.spec.api.service.ip_family_policy,
            "publishNotReadyAddresses": true,
            "selector": checked.name.validator_selector(validator),
            "ports": [
                { "name": "mesh", "port": PORT_MESH, "targetPort": "mesh", "protocol": "TCP" },
                { "name": "admin", "port": PORT_ADMIN, "targetPort": "admin", "protocol": "TCP" },
            ],
        }
    });
    owned(checked, Kind::Service, checked.name.validator(validator), Some(validator), rest)
}

/// The address of a validator for other organisations. It includes pods that are not ready, too.
fn mesh_service(checked: &Checked, validator: &str, spec: &ServiceSpec) -> Manifest {
    let mut rest = exposed(checked, spec);
    rest["spec"]["publishNotReadyAddresses"] = true.into();
    rest["spec"]["selector"] = json!(checked.name.validator_selector(validator));
    rest["spec"]["ports"] =
        json!([{ "name": "mesh", "port": PORT_MESH, "targetPort": "mesh", "protocol": "TCP" }]);
    owned(checked, Kind::Service, checked.name.mesh_service(validator), Some(validator), rest)
}

/// The client API of the validators that are ready, except those whose label `plan::endpoints` has changed.
/// Without validators, that of the observers.
fn client_service(checked: &Checked) -> Manifest {
    let mut selector = checked.name.selector();
    selector.insert(LABEL_COMPONENT.into(), COMPONENT_VALIDATOR.into());
    if checked.is_without_validators() {
        selector = checked.name.observer_selector();
    }
    let rest = of_api(checked, &checked.spec.api.service, &selector);
    owned(checked, Kind::Service, checked.name.api(), None, rest)
}

/// The fields of a Service for the client API of these pods.
pub(super) fn of_api(
    checked: &Checked,
    service: &ServiceSpec,
    selector: &BTreeMap<String, String>,
) -> Value {
    let protocol = if checked.spec.api.tls.is_some() { "https" } else { "http" };
    let mut rest = exposed(checked, service);
    rest["spec"]["selector"] = json!(selector);
    rest["spec"]["ports"] = json!([
        { "name": "http", "port": PORT_API, "targetPort": "api", "protocol": "TCP", "appProtocol": protocol },
        { "name": "events", "port": PORT_EVENTS, "targetPort": "events", "protocol": "TCP", "appProtocol": protocol },
    ]);
    rest
}

/// The fields of a Service that users choose.
fn exposed(checked: &Checked, service: &ServiceSpec) -> Value {
    json!({
        "metadata": { "annotations": unless_empty(&service.annotations) },
        "spec": {
            "type": service.kind,
            "externalTrafficPolicy": service.external_traffic_policy,
            "loadBalancerClass": service.load_balancer_class,
            "loadBalancerSourceRanges": unless_empty(&service.load_balancer_source_ranges),
            "ipFamilyPolicy": service.ip_family_policy.or(checked.spec.api.service.ip_family_policy),
        }
    })
}
