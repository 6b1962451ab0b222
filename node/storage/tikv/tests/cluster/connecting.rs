//! Three PDs of which one is silent, TLS, and keyspaces.

use std::{fs, time::Duration};

use cairn_testing::{Scratch, tikv::Servers};
use cairn_tikv::{CallError, Client, Inserted, Settings, TlsFiles};

use super::common::{key, until};

async fn writes(client: &Client, key: Vec<u8>, when: &str) {
    let insert = async || {
        client
            .insert(key.clone(), vec![1])
            .await
            .inspect_err(|error| println!("{when}: {error}"))
            .ok()
    };
    assert_eq!(until(when, insert).await, Inserted::Written);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_of_three_pds_may_be_silent() {
    let scratch = Scratch::new("silent-pd");
    let servers = Servers::with_one_store(&scratch.0, &["--pds", "3"]);
    let open = || Client::open(Settings::new(servers.endpoints())).unwrap();
    let running = open();
    let names = ["pd", "pd-2", "pd-3"];
    // Unistore keeps reporting to a silent PD, so the next leader knows only the regions that it has copied.
    until("both followers copy the regions", async || {
        let logs =
            names.map(|it| fs::read_to_string(scratch.0.join(it).with_extension("log")).unwrap());
        logs.concat().matches("establish sync region stream").nth(1).map(drop)
    })
    .await;
    for silent in names {
        writes(&running, key(silent, 0), "a client writes while all answer").await;
        servers.pause(silent);
        writes(&running, key(silent, 1), &format!("a client goes on without {silent}")).await;
        writes(&open(), key(silent, 2), &format!("a client starts without {silent}")).await;
        let all = key(silent, 0)..key(silent, 3);
        let keys = until("it scans", async || running.scan_keys(all.clone(), 9).await.ok()).await;
        assert_eq!(keys.len(), 3);
        servers.resume(silent);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mistake_with_tls_is_named() {
    let scratch = Scratch::new("tls");
    let servers = Servers::with_one_store(&scratch.0, &["--tls"]);
    let files = |authority: &str, holder: &str| {
        let file = |name: &str, kind| scratch.0.join("tls").join(name).with_extension(kind);
        Some(TlsFiles {
            authority: file(authority, "pem"),
            certificate: file(holder, "pem"),
            key: file(holder, "key"),
        })
    };
    let open = |host: &str, tls| {
        let pd = vec![servers.pd.replace("127.0.0.1", host)];
        Client::open(Settings { tls, call_timeout: Duration::from_secs(2), ..Settings::new(pd) })
            .unwrap()
    };
    writes(&open("127.0.0.1", files("ca", "client")), key("tls", 0), "the right files work").await;
    for (host, tls, cause) in [
        ("127.0.0.1", files("stranger", "client"), "ca_file lacks the authority"),
        ("localhost", files("ca", "client"), "does not have this host name"),
        ("127.0.0.1", files("ca", "stranger"), "check that PD trusts certificate_file"),
        ("127.0.0.1", None, "set [tikv.tls]"),
    ] {
        let client = open(host, tls);
        let message = until(cause, async || {
            let message = client.now_ms().await.unwrap_err().to_string();
            eprintln!("{message}");
            message.contains(cause).then_some(message)
        });
        assert!(!message.await.contains(".rs:"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn keyspaces_share_no_keys_and_a_wrong_one_is_refused() {
    let scratch = Scratch::new("keyspaces");
    let servers = Servers::with_one_store(&scratch.0, &["--keyspaces"]);
    let open = |keyspace: Option<&str>| {
        let keyspace = keyspace.map(str::to_owned);
        let within = Duration::from_secs(30);
        Client::open(Settings {
            keyspace,
            call_timeout: within,
            ..Settings::new(servers.endpoints())
        })
        .unwrap()
    };
    for (number, name) in ["DEFAULT", "other"].into_iter().enumerate() {
        let client = open(Some(name));
        writes(&client, key("gold", number), name).await;
        let keys = client.scan_keys(key("gold", 0)..key("gold", 9), 9).await.unwrap();
        assert_eq!(keys, [key("gold", number)]);
    }
    for (keyspace, remedy) in [(None, "set tikv.keyspace"), (Some("typo"), "keyspace create typo")]
    {
        let outcome = open(keyspace).insert(key("gold", 5), vec![1]).await;
        assert!(
            matches!(&outcome, Err(CallError::Refused(why)) if why.contains(remedy)),
            "{outcome:?}"
        );
    }
}
