//! Keeps the resume key in one entry of a Kubernetes Secret, which all validators of a ledger share.

use std::{
    env, fmt, fs,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
    time::Duration,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use cairn_base::{files::in_file, http};
use cairn_store::tikv::KeyPlace;
use serde_json::{Value, json};

const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// An erasure lets all validators write at once, and only one of them succeeds in each attempt.
const ATTEMPTS_MAX: usize = 16;

pub(super) struct SecretEntry {
    /// The URL of the API server; `None` outside a pod.
    server: Option<String>,
    /// The directory with the files `token`, `ca.crt` and `namespace`. They are read for each request, because they
    /// are renewed.
    account: PathBuf,
    secret: String,
    entry: String,
}

impl SecretEntry {
    /// An entry of a Secret in the namespace of this pod.
    pub(super) fn of_pod(secret: &str, entry: &str) -> Self {
        let host = env::var("KUBERNETES_SERVICE_HOST").ok();
        let address = host.zip(env::var("KUBERNETES_SERVICE_PORT").ok());
        Self {
            server: address.map(|(host, port)| server_url(&host, &port)),
            account: SERVICE_ACCOUNT.into(),
            secret: secret.to_owned(),
            entry: entry.to_owned(),
        }
    }

    /// Gets the Secret, after applying a merge patch if there is one. `None` if the patch names an earlier version.
    fn request(&self, patch: Option<&Value>) -> io::Result<Option<Value>> {
        let server = self.server.as_ref().ok_or_else(|| {
            io::Error::other("KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set")
        })?;
        let namespace = read_line(&self.account.join("namespace"))?;
        let bearer = format!("Bearer {}", read_line(&self.account.join("token"))?);
        let authorities = http::read_authorities(&self.account.join("ca.crt"))
            .map_err(|fault| io::Error::other(format!("ca.crt of the service account: {fault}")))?;
        let settings = http::admin_settings(http::tls(Some(&authorities)), ANSWER_WITHIN);
        let agent = settings.build().new_agent();
        let url = format!("{server}/api/v1/namespaces/{namespace}/secrets/{}", self.secret);
        let response = match patch {
            None => agent.get(&url).header("Authorization", &bearer).call(),
            Some(patch) => agent
                .patch(&url)
                .header("Authorization", &bearer)
                .content_type("application/merge-patch+json")
                .send(patch.to_string()),
        };
        let mut response = response.map_err(io::Error::other)?;
        let body = response.body_mut().read_to_vec().map_err(io::Error::other)?;
        match response.status().as_u16() {
            200 => Ok(Some(serde_json::from_slice(&body)?)),
            409 => Ok(None),
            404 => Err(io::Error::new(ErrorKind::NotFound, "it does not exist yet")),
            401 | 403 => {
                let why = "the pod's service account needs the rights get and patch for it";
                Err(io::Error::new(ErrorKind::PermissionDenied, why))
            }
            other => Err(io::Error::other(format!("the API server answers with status {other}"))),
        }
    }

    fn get(&self) -> io::Result<Value> {
        let secret = self.request(None)?.filter(|it| it["metadata"]["resourceVersion"].is_string());
        secret.ok_or_else(|| io::Error::other("the answer of the API server is no Secret"))
    }

    fn entry_in(&self, secret: &Value) -> io::Result<Option<Vec<u8>>> {
        let encoded = secret["data"][&self.entry].as_str();
        let decoded = encoded.map(|it| STANDARD.decode(it)).transpose();
        decoded.map_err(|_| io::Error::other("it is not in base64"))
    }
}

impl fmt::Display for SecretEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the entry {} of the Secret {}", self.entry, self.secret)
    }
}

impl KeyPlace for SecretEntry {
    fn read(&self) -> io::Result<Option<Vec<u8>>> {
        self.entry_in(&self.get()?)
    }

    fn replace(&self, expected: Option<&[u8]>, new: Option<&[u8]>) -> io::Result<()> {
        for _ in 0..ATTEMPTS_MAX {
            let secret = self.get()?;
            if self.entry_in(&secret)?.as_deref() != expected {
                return Err(io::Error::other("another process has just changed it"));
            }
            // With the version, a request that arrives late cannot replace a later key.
            let patch = json!({
                "metadata": {"resourceVersion": secret["metadata"]["resourceVersion"]},
                "data": {self.entry.as_str(): new.map(|it| STANDARD.encode(it))},
            });
            if self.request(Some(&patch))?.is_some() {
                return Ok(());
            }
        }
        Err(io::Error::other("the Secret changes all the time"))
    }

    /// The operator names the Secret after its ledger, and a namespace has one ledger of a name.
    fn is_inherited(&self) -> bool {
        true
    }
}

fn server_url(host: &str, port: &str) -> String {
    let is_ipv6 = host.contains(':');
    if is_ipv6 { format!("https://[{host}]:{port}") } else { format!("https://{host}:{port}") }
}

fn read_line(path: &Path) -> io::Result<String> {
    Ok(fs::read_to_string(path).map_err(in_file(path))?.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use axum::{
        Router,
        extract::State,
        http::{HeaderMap, Method, StatusCode},
        routing::any,
    };
    use cairn_testing::Scratch;
    use parking_lot::Mutex;
    use tokio::{net::TcpListener, task::block_in_place};

    use super::*;

    /// A stand-in for the API server, with at most one Secret.
    #[derive(Default)]
    struct StandIn {
        data: Option<Value>,
        version: u64,
        /// So many of the next patches come just after that of another validator.
        races: usize,
    }

    async fn answer(
        State(server): State<Arc<Mutex<StandIn>>>,
        method: Method,
        headers: HeaderMap,
        body: String,
    ) -> (StatusCode, String) {
        let StandIn { data, version, races } = &mut *server.lock();
        if headers["authorization"] != "Bearer current" {
            return (StatusCode::UNAUTHORIZED, String::new());
        }
        let Some(data) = data else { return (StatusCode::NOT_FOUND, String::new()) };
        if method == Method::PATCH {
            assert_eq!(headers["content-type"], "application/merge-patch+json");
            if *races > 0 {
                *races -= 1;
                *version += 1;
            }
            let patch: Value = serde_json::from_str(&body).unwrap();
            if patch["metadata"]["resourceVersion"].as_str() != Some(version.to_string().as_str()) {
                return (StatusCode::CONFLICT, String::new());
            }
            for (name, value) in patch["data"].as_object().unwrap() {
                data[name] = value.clone();
            }
            *version += 1;
        }
        let secret = json!({"metadata": {"resourceVersion": version.to_string()}, "data": data});
        (StatusCode::OK, secret.to_string())
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_validator_changes_only_its_own_entry_with_the_current_token() {
        let server = Arc::<Mutex<StandIn>>::default();
        let router = Router::new().route("/api/v1/namespaces/shop/secrets/keys", any(answer));
        let router = router.with_state(Arc::clone(&server));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, router).await });
        let account = Scratch::new("service-account");
        let write = |name: &str, text: &str| fs::write(account.0.join(name), text).unwrap();
        write("ca.crt", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n");
        write("namespace", "shop\n");
        write("token", "expired");
        let [alice, bob] = ["alice", "bob"].map(|name| SecretEntry {
            server: Some(url.clone()),
            account: account.0.clone(),
            secret: "keys".to_owned(),
            entry: name.to_owned(),
        });
        let (first, second) = (Some(&b"first"[..]), Some(&b"second"[..]));
        block_in_place(|| {
            assert_eq!(alice.read().unwrap_err().kind(), ErrorKind::PermissionDenied);
            write("token", "current");
            assert_eq!(alice.read().unwrap_err().kind(), ErrorKind::NotFound);
            server.lock().data = Some(Value::Null);
            assert_eq!(alice.read().unwrap(), None);
            server.lock().races = 3;
            alice.replace(None, first).unwrap();
            bob.replace(None, second).unwrap();
            assert!(alice.replace(None, second).is_err());
            assert_eq!(alice.read().unwrap().as_deref(), first);
            alice.replace(first, None).unwrap();
            assert_eq!(alice.read().unwrap(), None);
            assert_eq!(bob.read().unwrap().as_deref(), second);
        });
    }

    #[test]
    fn an_address_of_ipv6_gets_brackets() {
        assert_eq!(server_url("fd00::1", "443"), "https://[fd00::1]:443");
        assert_eq!(server_url("10.96.0.1", "443"), "https://10.96.0.1:443");
    }
}
