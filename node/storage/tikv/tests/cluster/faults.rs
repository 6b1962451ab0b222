//! Servers are killed and paused while clients write.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use cairn_testing::{Scratch, tikv::Servers};
use cairn_tikv::{CallError, Client, Inserted, Settings, Write};
use tokio::{task::JoinSet, time};

use super::common::{DEADLINE, key, until};

const WRITERS: usize = 4;
const STORES: [&str; 3] = ["store-1", "store-2", "store-3"];

/// Tasks that write rows in all four ways until they are stopped.
struct Load {
    client: Client,
    stop: Arc<AtomicBool>,
    done: Arc<AtomicUsize>,
    writers: JoinSet<Vec<Vec<u8>>>,
}

impl Load {
    fn start(client: &Client) -> Self {
        Self::of(client, WRITERS)
    }

    fn of(client: &Client, writers: usize) -> Self {
        let mut load = Self {
            client: client.clone(),
            stop: Arc::default(),
            done: Arc::default(),
            writers: JoinSet::new(),
        };
        for writer in 0..writers {
            let client = client.clone();
            let stop = Arc::clone(&load.stop);
            let done = Arc::clone(&load.done);
            load.writers.spawn(async move { write(client, writer, &stop, &done).await });
        }
        load
    }

    async fn progress(&self, more: usize) {
        let enough = self.done.load(Ordering::SeqCst) + more;
        until("writes are acknowledged", async || {
            (self.done.load(Ordering::SeqCst) >= enough).then_some(())
        })
        .await;
    }

    /// Stops the writers and checks that every acknowledged write can be read.
    async fn stop(mut self) {
        self.stop.store(true, Ordering::SeqCst);
        let mut keys = vec![];
        while let Some(written) = self.writers.join_next().await {
            keys.extend(written.unwrap());
        }
        let found =
            until("all keys can be read", async || self.client.get_many(keys.clone()).await.ok())
                .await;
        let lost: Vec<_> = keys.iter().filter(|key| !found.contains_key(*key)).collect();
        assert!(lost.is_empty(), "{} of {} lost", lost.len(), keys.len());
    }
}

async fn write(
    client: Client,
    writer: usize,
    stop: &AtomicBool,
    done: &AtomicUsize,
) -> Vec<Vec<u8>> {
    let mut acknowledged = vec![];
    let mut number = 0;
    while !stop.load(Ordering::SeqCst) {
        let key = key(&format!("load-{writer}"), number);
        let written = time::timeout(DEADLINE, write_one(&client, &key, number)).await;
        match written.expect("every call ends") {
            Ok(()) => {
                acknowledged.push(key);
                number += 1;
                done.fetch_add(1, Ordering::SeqCst);
            }
            Err(CallError::Unreachable(_)) => {}
            Err(error) => panic!("{error:?}"),
        }
    }
    acknowledged
}

/// Writes one row. After an error the caller repeats it with the same arguments, which each kind of
/// write must allow.
async fn write_one(client: &Client, key: &[u8], number: usize) -> Result<(), CallError> {
    let value = number.to_string().into_bytes();
    match number % 4 {
        0 => match client.insert(key.to_vec(), value).await? {
            Inserted::Written => {}
            Inserted::Taken(there) => panic!("no other client writes {key:?}: {there:?}"),
        },
        1 => client.put_each(vec![(key.to_vec(), value)]).await?,
        2 => client.write(vec![Write::Put(key.to_vec(), value)]).await?,
        _ => {
            let own = key.to_vec();
            let decide = move |_: &[Option<Vec<u8>>]| {
                Ok::<_, ()>((vec![Write::Put(own.clone(), value.clone())], ()))
            };
            client.update(vec![key.to_vec()], decide).await?.unwrap();
        }
    }
    Ok(())
}

fn open(servers: &Servers) -> Client {
    let settings = Settings::new(vec![servers.pd.clone()]);
    Client::open(Settings { call_timeout: Duration::from_secs(5), ..settings }).unwrap()
}

async fn few_tasks(client: &Client) {
    until("abandoned tasks have ended", async || (client.tasks() < 40).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_writes_survive_when_stores_are_killed_or_paused() {
    let scratch = Scratch::new("stores");
    let servers = Servers::start(&scratch.0);
    let client = open(&servers);
    let load = Load::start(&client);
    for store in STORES {
        load.progress(50).await;
        servers.kill(store);
        // Other regions may have new leaders, so what a new client first learns may be outdated
        // soon.
        let new_client = open(&servers);
        until("a new client can write", async || {
            new_client.put_each(vec![(key(store, 0), vec![1])]).await.ok()
        })
        .await;
        load.progress(50).await;
        servers.revive();
    }
    load.progress(50).await;
    servers.pause(STORES[0]);
    load.progress(50).await;
    servers.resume(STORES[0]);
    load.progress(50).await;
    few_tasks(&client).await;
    load.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_client_reconnects_to_a_pd_that_was_killed_or_paused() {
    let scratch = Scratch::new("pd");
    let servers = Servers::start(&scratch.0);
    let client = open(&servers);
    let load = Load::start(&client);
    load.progress(50).await;
    servers.kill("pd");
    wait_for(&client, false).await;
    servers.revive();
    load.progress(50).await;

    servers.pause("pd");
    wait_for(&client, false).await;
    let now = time::timeout(DEADLINE, client.now_ms()).await.expect("every call ends");
    assert!(matches!(now, Err(CallError::Unreachable(_))), "{now:?}");
    servers.resume("pd");
    load.progress(50).await;
    wait_for(&client, true).await;
    few_tasks(&client).await;
    load.stop().await;
}

/// A commit whose store dies asks PD for another one. When PD is dead too, `tikv-client` reports
/// success. There are many writers, so that some commits are in this state.
#[tokio::test(flavor = "multi_thread")]
async fn a_commit_is_not_acknowledged_wrongly_when_stores_and_pd_are_killed() {
    const TIMES: usize = 3;
    let scratch = Scratch::new("all");
    let servers = Servers::start(&scratch.0);
    let client = open(&servers);
    let load = Load::of(&client, 64);
    for _ in 0..TIMES {
        load.progress(200).await;
        STORES.iter().for_each(|store| servers.kill(store));
        servers.kill("pd");
        servers.revive();
    }
    load.progress(200).await;
    load.stop().await;
}

async fn wait_for(client: &Client, reachable: bool) {
    let mut watch = client.reachability();
    let turned = watch.wait_for(|now| now.is_reachable() == reachable);
    time::timeout(DEADLINE, turned).await.expect("reachability changes in time").unwrap();
}

/// With more calls than may run at once and no stores, all calls fail, no tasks accumulate, and the
/// client notices when the stores are back.
#[tokio::test(flavor = "multi_thread")]
async fn without_stores_all_calls_end_and_leave_no_tasks() {
    let scratch = Scratch::new("none");
    let servers = Servers::start(&scratch.0);
    let client = open(&servers);
    client.put_each(vec![(key("kept", 0), vec![1])]).await.unwrap();
    STORES.iter().for_each(|store| servers.kill(store));
    let mut callers = JoinSet::new();
    for number in 0..300 {
        let client = client.clone();
        callers.spawn(async move {
            client.put_each(vec![(key("lost", number), vec![1; 1 << 10])]).await
        });
    }
    let mut ended = 0;
    while let Some(outcome) = time::timeout(DEADLINE, callers.join_next()).await.unwrap() {
        let outcome = outcome.unwrap();
        assert!(matches!(outcome, Err(CallError::Unreachable(_))), "{outcome:?}");
        ended += 1;
    }
    assert_eq!(ended, 300);
    wait_for(&client, false).await;
    few_tasks(&client).await;
    servers.revive();
    wait_for(&client, true).await;
    assert_eq!(client.get(key("kept", 0)).await.unwrap(), Some(vec![1]));
}
