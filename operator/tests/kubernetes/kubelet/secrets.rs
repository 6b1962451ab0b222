//! Runs the pods of the Job that makes Secrets: the real task, in this process, as the pod's account.

use std::{fs, path::Path};

use cairn_operator::{components::secrets::SecretsRequest, task::secrets::provide};
use cairn_testing::Scratch;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::{Api, Client, ResourceExt, client::Body};
use serde_json::json;

use super::{Inner, merge};

impl Inner {
    pub(super) async fn run_secrets_task(&self, pods: &Api<Pod>, pod: &Pod) -> kube::Result<()> {
        let is_new = self.lock().ended_tasks.insert(pod.uid().unwrap());
        if !is_new {
            return Ok(());
        }
        let spec = pod.spec.as_ref().unwrap();
        let container = &spec.containers[0];
        let argument = container.args.as_ref().unwrap()[2].strip_prefix("--request=").unwrap();
        let request: SecretsRequest = serde_json::from_str(argument).unwrap();
        let mounts = Scratch::new("secrets-task");
        let volumes = spec.volumes.iter().flatten();
        let names = volumes.filter_map(|volume| volume.secret.as_ref()?.secret_name.clone());
        mount(&self.client, &self.namespace, names.collect(), &mounts.0).await;
        let client =
            as_account(&self.client, &self.namespace, spec.service_account_name.as_ref().unwrap());
        let (phase, code, message) =
            match provide(client, &request, mounts.0.clone(), Timestamp::now()).await {
                Ok(report) => ("Succeeded", 0, json!(report).to_string()),
                Err(error) => ("Failed", 1, error.to_string()),
            };
        let exit = json!({ "exitCode": code, "message": message, "finishedAt": Timestamp::now().to_string() });
        let status = json!({
            "phase": phase,
            "containerStatuses": [{
                "name": container.name, "image": container.image, "imageID": "", "ready": false,
                "restartCount": 0, "state": { "terminated": exit },
            }],
        });
        merge(pods, &pod.name_any(), &status).await
    }
}

/// Writes the entries of those Secrets that exist, as optional volumes have them.
pub(crate) async fn mount(client: &Client, namespace: &str, names: Vec<String>, folder: &Path) {
    let secrets: Api<Secret> = Api::namespaced(client.clone(), namespace);
    for name in names {
        let directory = folder.join(&name);
        fs::create_dir_all(&directory).unwrap();
        let data = secrets.get_opt(&name).await.unwrap().and_then(|secret| secret.data);
        for (entry, bytes) in data.unwrap_or_default() {
            fs::write(directory.join(entry), bytes.0).unwrap();
        }
    }
}

/// An administrator's client that has only the permissions of a ServiceAccount.
pub(crate) fn as_account(client: &Client, namespace: &str, account: &str) -> Client {
    let user = format!("system:serviceaccount:{namespace}:{account}");
    let client = client.clone();
    let service = tower::service_fn(move |mut request: hyper::Request<Body>| {
        request.headers_mut().insert("Impersonate-User", user.parse().unwrap());
        let client = client.clone();
        async move { client.send(request).await }
    });
    Client::new(service, namespace)
}
