//! Payments through the gateway that the guide has installed.

use std::time::Duration;

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use super::RELEASE;
use crate::{cluster::host_and_port, guide::Guide, scenario::Scenario, validator::text};

const PORT: u16 = 9980;

/// Payments of one point, before a replica is deleted and again while it stops.
const ROUND: usize = 10;

/// The gateway's Service, as the guide's shop uses it.
pub(super) struct Gateway<'a> {
    scenario: &'a Scenario<'a>,
    url: String,
    api_key: String,
}

/// The asset, and the first answer to each payment.
pub(super) struct Payments {
    asset: String,
    answers: Vec<Value>,
}

impl<'a> Gateway<'a> {
    pub(super) fn of(scenario: &'a Scenario<'a>, guide: &Guide) -> anyhow::Result<Self> {
        let name = format!("{RELEASE}-gateway");
        let url = match scenario.cluster.proxy() {
            Some(proxy) => proxy.url(&scenario.namespace, "services", ("http", &name, PORT)),
            None => {
                let address = text(&scenario.object("service", &name)?["spec"]["clusterIP"])?;
                format!("http://{}", host_and_port(&address, PORT))
            }
        };
        let api_key = guide.shell("jq -r .key shop.json")?.trim().to_owned();
        Ok(Self { scenario, url, api_key })
    }

    pub(super) fn pay_while_a_replica_is_replaced(&self) -> anyhow::Result<Payments> {
        self.scenario.until("the gateway refuses a caller without a key", || {
            let request = agent().get(format!("{}/v1/accounts/treasury", self.url));
            let status = request.call()?.status();
            ensure!(status == 401, "it answers {status}");
            Ok(())
        })?;
        let points = json!({"issuer": "treasury", "data": {"name": "Points"}, "amount": "1000"});
        let asset = text(&self.write("/v1/assets", "points", &points)?["asset_id"])?;
        let mut answers = Vec::new();
        for order in 0..2 * ROUND {
            if order == ROUND {
                self.delete_a_replica()?;
            }
            answers.push(self.pay(&asset, order)?);
        }
        Ok(Payments { asset, answers })
    }

    /// Repeats every payment, pays once more, and compares the balance.
    pub(super) fn check_each_is_paid_once(&self, payments: &Payments) -> anyhow::Result<()> {
        for (order, first) in payments.answers.iter().enumerate() {
            let again = self.pay(&payments.asset, order)?;
            ensure!(again == *first, "order {order} was answered with {first}, and now {again}");
        }
        self.pay(&payments.asset, payments.answers.len())?;
        let paid = (payments.answers.len() + 1).to_string();
        self.scenario.until(&format!("the customer has {paid} points"), || {
            let request = agent().get(format!("{}/v1/accounts/customers:4711/balances", self.url));
            let balances = json_of(request.header("Cairn-Key", &self.api_key).call()?)?;
            ensure!(balances["items"][0]["amount"] == paid.as_str(), "{balances}");
            Ok(())
        })
    }

    fn delete_a_replica(&self) -> anyhow::Result<()> {
        let selector = "--selector=app.kubernetes.io/name=cairn-gateway";
        let pods = self.scenario.kubectl_quiet(&["get", "pods", selector, "--output=name"])?;
        let pod = pods.lines().next().context("the gateway has no pod")?;
        self.scenario.kubectl(&["delete", pod, "--wait=false"]).map(drop)
    }

    fn pay(&self, asset: &str, order: usize) -> anyhow::Result<Value> {
        let body =
            json!({"asset": asset, "from": "treasury", "to": "customers:4711", "amount": "1"});
        self.write("/v1/transfers", &format!("order-{order}"), &body)
    }

    /// Repeats a write with its idempotency key until it succeeds, as an application does.
    fn write(&self, path: &str, key: &str, body: &Value) -> anyhow::Result<Value> {
        self.scenario.until(&format!("the gateway has written {key}"), || {
            let request = agent()
                .post(format!("{}{path}", self.url))
                // The proxy of the API server removes `Authorization`.
                .header("Cairn-Key", &self.api_key)
                .header("Idempotency-Key", key)
                .header("Content-Type", "application/json");
            json_of(request.send(body.to_string())?)
        })
    }
}

/// A client without open connections, so that the Service chooses a replica for each request.
fn agent() -> ureq::Agent {
    ureq::Agent::config_builder()
        .http_status_as_error(false)
        .timeout_connect(Some(Duration::from_secs(5)))
        .timeout_global(Some(Duration::from_secs(60)))
        .build()
        .into()
}

fn json_of(mut response: ureq::http::Response<ureq::Body>) -> anyhow::Result<Value> {
    let body = response.body_mut().read_to_string()?;
    ensure!(response.status() == 200, "{}: {body}", response.status());
    Ok(serde_json::from_str(&body)?)
}
