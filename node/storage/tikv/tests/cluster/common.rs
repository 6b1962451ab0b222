//! Shared by these tests: a PD with three stores that no test kills, and clients for it.

use std::{fs, path::PathBuf, sync::OnceLock, time::Duration};

use cairn_testing::tikv::Servers;
use cairn_tikv::{Client, Settings};
use tokio::time;

/// Time limit of everything that the tests wait for.
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);

const LOOK_EVERY: Duration = Duration::from_millis(50);

/// The address of the shared PD. Tests may use its servers concurrently, but not stop them. They
/// end with this process.
pub(crate) fn shared_pd() -> String {
    static SERVERS: OnceLock<Servers> = OnceLock::new();
    let servers = SERVERS.get_or_init(|| {
        // Nothing runs after the last test, so each run removes the files of the previous one.
        let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("cluster");
        let _ = fs::remove_dir_all(&path);
        Servers::start(&path)
    });
    servers.pd.clone()
}

/// A client with a long time limit, for busy machines.
pub(crate) fn client_of(pd: String) -> Client {
    Client::open(Settings { call_timeout: Duration::from_secs(30), ..Settings::new(vec![pd]) })
        .unwrap()
}

pub(crate) async fn client() -> Client {
    // Starting the servers blocks for seconds.
    let pd = tokio::task::spawn_blocking(shared_pd).await.unwrap();
    client_of(pd)
}

/// A key that only this test uses.
pub(crate) fn key(test: &str, number: usize) -> Vec<u8> {
    format!("{test}/{number:08}").into_bytes()
}

/// Repeats `look` until it returns a value.
pub(crate) async fn until<T>(what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    let looking = async {
        loop {
            if let Some(found) = look().await {
                return found;
            }
            time::sleep(LOOK_EVERY).await;
        }
    };
    time::timeout(DEADLINE, looking).await.unwrap_or_else(|_| panic!("timeout: {what}"))
}

/// The text of a page of PD or of a store.
pub(crate) fn fetch(address: &str, path: &str) -> String {
    ureq::get(format!("http://{address}/{path}"))
        .call()
        .unwrap()
        .body_mut()
        .read_to_string()
        .unwrap()
}
